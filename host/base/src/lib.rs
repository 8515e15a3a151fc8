//! Utilities shared by all crates of a node, independent of protocols and services.

pub mod atomic_file;
pub mod clock;
pub mod date;
pub mod escape;
pub mod histogram;
pub mod incident;
pub mod logs;
pub mod machine;
pub mod member;
pub mod secret;
pub mod self_connections;
pub mod status;
pub mod tally;
pub mod tasks;
pub mod text;
pub mod trust;
