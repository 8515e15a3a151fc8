//! Durable, replicated rows: openraft over redb.
//!
//! A [`Store`] holds the rows of `muster_core::persist` in one file. They change only when a
//! [`Command`](muster_core::persist::Command) is proposed, committed and applied by
//! [`muster_core::persist::apply`]. The rest of the node follows a channel of [`CommittedChanges`] changes.
//!
//! # Write path
//!
//! 1. [`Store::propose`] encodes the command, checks that it decodes, and queues it.
//! 2. The proposer puts up to 512 queued commands into one log entry, so that they share an fsync (group
//!    commit).
//! 3. The entry is appended in one transaction with an fsync, and meanwhile sent to the other members. It is
//!    committed once a quorum has synced it.
//! 4. Once it is also synced here, the entry is applied to a write-back cache, which later flushes rows and
//!    the last applied id together, without an fsync.
//! 5. The changes are sent to the channel in log order, with backpressure. Then the proposers get their
//!    results.
//!
//! # Durability
//!
//! - Votes and truncations are synced before openraft continues, and entries before they are acknowledged.
//! - Rows and the last applied id are not synced; they are replayed from the log.
//! - The commit index is written with the next append; it only shortens recovery.
//! - Purges are not synced and never pass the rows. Installing a snapshot purges in the same transaction.
//! - A snapshot file is synced before it becomes current, and that change is synced too.
//!
//! Everything but snapshots is in one redb file with serial transactions. A crash leaves the state after some
//! transaction no earlier than the last synced one, so only a suffix can be missing, and the log still has
//! it. `tests/kill.rs` verifies this by killing a writer a few hundred times.
//!
//! # Failures
//!
//! openraft and redb both stop at the first storage error. The store then reopens the file and restarts Raft,
//! so that a transient or full-disk error does not stop a node whose ephemeral data needs no disk. Meanwhile
//! [`Store::propose`] returns the error. [`Store::failed`] resolves, and the node exits, only for undecodable
//! rows, a deleted file or repeated failures. [`Store::open`] rejects a file that is locked, damaged, newer
//! or another node's with an [`OpenError`].
//!
//! The store rejects new data before the disk is full, so that votes and deletions always fit, and a leader
//! that is low on space transfers leadership.
//!
//! A committed command that cannot be applied does not stop the node. It is skipped, logged and counted by
//! [`Store::quarantined`]; see `quarantine`.
//!
//! # Corruption
//!
//! - redb verifies every page when the file is opened.
//! - Every page read from disk is compared with a checksum in memory.
//! - Rows and log entries have checksums that are verified whenever they are served, applied, sent or copied.
//! - A commit counter detects the loss of the last commit before a crash.
//! - A snapshot file is verified by both sender and receiver, and rebuilt if it is damaged.
//!
//! Corruption of the data file disables the store ([`Store::corruption`]) and leaves a marker file that
//! blocks later starts.
//!
//! # Clusters
//!
//! - Requests between members go over a [`Transport`] and are handled by [`Store::serve`]. Ids are permanent;
//!   addresses may change.
//! - Both ends of a connection verify each other ([`Store::claim`], [`Store::verify_peer`]). A copied or
//!   outdated data directory is excluded ([`IdentityRejection`]).
//! - A [`RaftGroupId`] is bootstrapped once by [`Store::bootstrap`]. [`Store::add_member`] adds a node as a
//!   learner and promotes it once it has caught up; an empty node at a member's address replaces that member.
//!   Members leave only through [`Store::remove_member`]. A node with its own rows never joins another group.
//! - Elections use pre-vote, and a leader that shuts down transfers leadership.
//! - [`Store::join_state`] reports whether a node has caught up with the group since it joined.
//! - [`Store::take_peer_progress`] reports how far the others are, and whether one of them is fit.
//! - On a follower, [`Store::propose`] forwards to the leader and waits until the write is applied locally.
//!   Without a leader it returns [`ProposeError::NoLeader`] at its deadline.
//! - Reads are local. After [`Store::read_barrier`] they include every acknowledged write.
//! - Opening applies only entries known to be committed; the rest arrive on the channel.
//! - Commands stay encoded until they are applied, so a member can replicate commands that it cannot decode.
//! - Snapshots are created, sent and installed row by row.

pub mod backup;
mod consensus;
mod error;
mod failures;
mod legacy;
mod membership;
pub mod offline;
mod schema;
mod space;
mod state;
mod storage;
mod store;
#[cfg(test)]
mod tests;
mod types;

pub use consensus::network::{CallError, CallFuture, Transport};
pub use consensus::options::RaftOptions;
pub use consensus::peer_progress::{LostQuorum, ProgressReport};
pub use error::{
    MembershipError, OpenError, ProposeError, ServeError, ShutdownError, SnapshotError, StoreFailure,
};
pub use failures::FailureKind;
pub use membership::group::{FormerGroup, RaftGroupId};
pub use membership::identity::{IdentityClaim, IdentityError, IdentityRejection, Incarnation, PeerGuard};
pub use schema::records::Member;
pub use state::change_feed::{ChangeFeed, CommittedChanges, RowObserver};
pub use state::initial_rows::InitialRows;
pub use state::quarantine::QuarantinedCommand;
pub use storage::file::fsyncs;
pub use store::audit::AuditContext;
pub use store::deletions::{DeletionFilter, Deletions};
pub use store::read::{GetError, HistoryPage, RowCheck};
pub use store::{
    Corruption, JoinState, LagCause, LeaderTerm, NotLoaded, RaftRole, RaftStatus, ReplicationStatus, Store,
};
