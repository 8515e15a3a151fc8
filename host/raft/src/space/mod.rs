//! Disk space accounting: how much is free, and how much writes and snapshots will need.

pub(crate) mod free_space;
pub(crate) mod reservations;
pub(crate) mod snapshot_space;
