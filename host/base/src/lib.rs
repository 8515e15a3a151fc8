//! Utilities shared by all crates of a node, independent of protocols and services.

pub mod atomic_file;
pub mod clock;
pub mod date;
pub mod escape;
pub mod histogram;
pub mod log_limit;
pub mod machine;
pub mod request_trace;
pub mod secret;
pub mod self_connections;
pub mod shell;
pub mod status;
pub mod tasks;
pub mod text;
pub mod toml_hint;
pub mod units;
