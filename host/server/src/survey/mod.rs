//! The state and the problems of the whole cluster, for `muster status` and the console.
//!
//! Nothing here needs a quorum: every member is asked directly, and those that do not respond are named.

pub(crate) mod activity;
pub(crate) mod agreement;
pub(crate) mod changes;
pub(crate) mod cluster;
pub(crate) mod health;
pub(crate) mod problem;
pub(crate) mod rules;
pub(crate) mod services;
pub(crate) mod settings_rules;
pub(crate) mod site_gaps;
mod stale;
mod timeline;
pub(crate) mod unchecked;
