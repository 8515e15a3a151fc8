//! The requests of clients: registrations, heartbeats and subscriptions, with their limits and timeouts.

pub(super) mod admission;
pub(super) mod expire;
pub(super) mod heartbeat;
pub(super) mod list_lead;
pub(super) mod param_limits;
pub(super) mod pushes;
pub(super) mod registration;
pub(super) mod repeats;
pub(super) mod subscriptions;
