//! Bindings generated from the newest released directory of `wit/`.
//!
//! Components built for an older directory with the same minor version link unchanged. An incompatible
//! version gets its own module, which reuses the unchanged types and converts the rest.

pub(crate) mod since_v0_1_8;
