//! The instance list of a service: how it is built, which of its instances get calls, and when it is pushed.
//!
//! A registration, a committed verdict or any other change passes through these files in this order:
//!
//! - `draft.rs` applies the change to the service's list, without rebuilding the list.
//! - `snapshot/` has the immutable `ServiceSnapshot` that is published for readers.
//! - `change.rs` compares the new snapshot with the previous snapshot, to find the subscribers that need a
//!   push.
//! - `push.rs` decides when that push is due.
//! - `times.rs` gives each list that a connection gets its `lastRefTime`.
//!
//! A query, or the content of a push, is computed from a snapshot:
//!
//! - `query.rs` has the types of parameters and results.
//! - `fallback.rs` chooses between this site's instances and the copies from other sites. `capacity.rs` tells
//!   it whether this site's instances have failed, and since when.
//! - `calls.rs` decides for each instance whether it is listed, and whether as healthy.
//!
//! This folder does not decide whether an instance is healthy (`model/listed/`), how long an instance stays
//! without a client (`naming/retention/`), or which subscribers a push goes to (`naming/clients/pushes.rs`).

pub(super) mod calls;
pub(super) mod capacity;
pub(super) mod change;
pub(super) mod draft;
pub(super) mod fallback;
pub(super) mod push;
pub(super) mod query;
pub(super) mod snapshot;
pub(super) mod times;
