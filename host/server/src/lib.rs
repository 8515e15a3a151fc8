//! Assembles a node from the other crates of `host`, and serves its status, metrics
//! and administration routes.

mod http;
pub mod log_dedup;
pub mod node;
pub mod permissions;
mod status;
mod survey;
mod without_data;

pub use http::ConsoleFiles;
