//! Muster's domain logic, without I/O.
//!
//! Decides the effect of a registration, a missed heartbeat, a verdict or a committed write. Functions take
//! `now` as an argument and return a list of effects; there is no runtime, socket, clock or lock. Nacos's
//! wire formats and status codes belong to the calling crates.

pub mod access;
pub mod base;
pub mod checks;
pub mod cluster;
pub mod config;
pub mod events;
pub mod incidents;
pub mod migration;
pub mod model;
pub mod naming;
pub mod persist;
pub mod primary;
pub mod rollout;
pub mod sites;
pub mod verdicts;
pub mod views;

pub use base::ids::{ClientId, ServiceKey};
pub use base::time::Millis;
pub use model::instance::{Instance, Metadata, Overlay};
pub use model::listed::Listed;
