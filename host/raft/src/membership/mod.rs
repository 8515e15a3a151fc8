//! Identity of a data directory: its Raft group, member id and incarnation.

pub(crate) mod group;
pub(crate) mod identity;
