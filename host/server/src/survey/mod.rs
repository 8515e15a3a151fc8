//! The state of the whole cluster, for the console's overview and member list.
//!
//! Nothing here needs a quorum: every member is asked directly, and those that do not respond are named.

pub(crate) mod activity;
pub(crate) mod cluster;
pub(crate) mod problem;
mod stale;
pub(crate) mod status;
mod timeline;
