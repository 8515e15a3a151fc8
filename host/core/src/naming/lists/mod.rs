//! The instance list of a service: its construction, its snapshots, who gets calls, and when it is pushed.

pub(super) mod calls;
pub(super) mod capacity;
pub(super) mod change;
pub(super) mod draft;
pub(super) mod fallback;
pub(super) mod push;
pub(super) mod query;
pub(super) mod snapshot;
pub(super) mod times;
