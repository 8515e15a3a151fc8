//! Which cluster a data directory belongs to, and which incarnation of which member it is.

pub(crate) mod group;
pub(crate) mod identity;
