//! Assembles a node from the other crates of `host`, and serves its status, metrics and administration routes.

mod http;
pub mod node;
mod overview;
pub mod permissions;
mod without_data;
