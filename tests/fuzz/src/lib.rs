//! Shared support for the fuzz targets: payload encoding, mutations and an in-process node.

pub mod inputs;
pub mod mutation;
pub mod node;
pub mod payload;
