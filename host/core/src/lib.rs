//! Muster's domain logic, without I/O.
//!
//! Decides the effect of a registration, a missed heartbeat, a verdict or a committed write. Functions take
//! `now` as an argument and return a list of effects; there is no runtime, socket, clock or lock. Nacos's
//! wire formats and status codes belong to the calling crates.
//!
//! # Folders
//!
//! From the ground up, these folders have the values that the rules work with:
//!
//! - [`base`]: identifiers, time, hashing, scopes, patterns and addresses.
//! - [`verdicts`]: what a health check says about an instance, and the record that all members keep of it.
//! - [`model`]: services and instances, as clients register them and as callers get them.
//! - [`checks`]: how health checks are configured, and which check an instance has.
//!
//! Each of these folders has the rules of one subject:
//!
//! - [`primary`]: the recorded primary of a service.
//! - [`rollout`]: plugin versions and their staged activation.
//! - [`cluster`]: membership, a member's fitness, and Distro's records and messages.
//! - [`sites`]: the copies of other sites' instances, and evacuations.
//! - [`config`]: configurations, their beta releases and proposals.
//! - [`access`]: users, permissions and logins.
//! - [`migration`]: the stored state of a migration from Nacos.
//!
//! Two state machines put those together:
//!
//! - [`persist`]: the durable rows, the Raft commands, and the function that applies a command.
//! - [`naming`]: one node's registry, with registrations, subscriptions, probes, lists and pushes.
//!
//! The last folders derive their results from that state:
//!
//! - [`views`]: reports for the API and the commands.
//! - [`events`]: events and the health history.
//! - [`incidents`]: failures and losses of instances that begin together.
//!
//! This is an order for reading, and a few imports go against it. For example, `model` reads the record of
//! `primary` to list a server.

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
