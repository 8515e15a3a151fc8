//! Exists only so that cargo resolves the `[build-dependencies]` of this crate.

fn main() {}
