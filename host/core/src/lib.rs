//! Muster's domain logic, without I/O.
//!
//! Decides the effect of a registration, a missed heartbeat, a verdict or a committed write. Functions take
//! `now` as an argument and return a list of effects; there is no runtime, socket, clock or lock. Nacos's
//! wire formats and status codes belong to the calling crates.

pub mod access;
pub mod approval;
pub mod audit;
pub mod check_binding;
pub mod check_profile;
pub mod check_state;
pub mod check_timing;
pub mod cluster;
pub mod concern;
pub mod config;
pub mod damping;
pub mod events;
pub mod facts;
pub mod fuzzy;
pub mod hash;
pub mod health;
pub mod host_drain;
pub mod host_rule;
pub mod ids;
mod ignored_settings;
pub mod import;
pub mod incidents;
pub mod instance;
mod instance_list;
pub mod listed;
mod metadata;
pub mod migration;
pub mod name_rules;
pub mod named_check;
pub mod naming;
pub mod network;
mod own_verdicts;
pub mod persist;
pub mod plugin;
pub mod plugin_failure;
pub mod primary;
mod published_facts;
pub mod readiness;
pub mod retirement;
pub mod roles;
pub mod rollout;
pub mod scope;
pub mod service;
pub mod site_views;
pub mod sites;
pub mod switches;
pub mod targets;
pub mod text;
pub mod time;
pub mod unchecked;
pub mod unmatched;
pub mod validate;
pub mod wheel;
mod wildcard;

pub use ids::{ClientId, ServiceKey};
pub use instance::{Instance, Metadata, Overlay};
pub use listed::Listed;
pub use time::Millis;
