//! Assembles a node from the other crates of `host`, and serves its status, metrics and administration routes.

mod http;
pub mod node;
mod overview;
pub mod permissions;
mod survey;
mod without_data;

pub use http::ConsoleFiles;
pub use survey::problem::{MAX_LAG_ENTRIES, MIN_FREE_BYTES};
