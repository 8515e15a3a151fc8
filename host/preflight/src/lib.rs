//! Has no code. Its build script checks that the WebAssembly target of the bundled plugins is installed.
//!
//! Cargo first compiles the crates that most others depend on, so `plugins/bundle` would notice a missing
//! target almost last. This check runs early because `core` and the other build scripts depend on it.
