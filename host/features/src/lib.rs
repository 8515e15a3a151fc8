//! Unifies the features of third-party crates across the workspace. It has no code; see `Cargo.toml`.
