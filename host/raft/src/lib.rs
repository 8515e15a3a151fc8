//! Durable, replicated rows: openraft over redb.
//!
//! A [`Store`] holds the rows of `muster_core::persist` in one file and changes them by one way only: a
//! [`Command`](muster_core::persist::Command) is proposed, committed to the Raft log, and applied. What a
//! command does to the rows is decided by [`muster_core::persist::apply`]; what happens afterwards, by whoever
//! reads the channel of [`Committed`] changes. This crate owns the file, the log, and their durability.
//!
//! # One write, step by step
//!
//! 1. [`Store::propose`] encodes the command, makes sure that it can be read back, and queues it.
//! 2. The proposer takes all that wait (up to 512) as one log entry. openraft 0.9 does one append per write
//!    and waits for it, so this is where writes come to share an fsync (group commit).
//! 3. The entry is appended to the log: one transaction, **durable** (fsync). With one voter this commits it.
//! 4. The entry is applied: rows and the id of the last applied entry change together, in memory. What many entries have
//!    changed is written in one transaction (`late`), **not durable** by itself (no fsync).
//! 5. The changes are sent to the channel, in log order, waiting for room; then the proposers are answered.
//!
//! # What is durable when, and why that is enough
//!
//! | what | commit | why |
//! |---|---|---|
//! | vote | fsync, before openraft goes on | a vote that is forgotten may be given twice |
//! | log append, truncation | fsync, before openraft goes on | an acknowledged write lives here |
//! | rows + last applied | none | repeated from the log |
//! | committed index | with the next append | only saves a restarted member some waiting |
//! | purge of the log | none | never goes beyond the rows; installing a snapshot purges in its own transaction |
//! | a snapshot, a file of its own | fsync, before it is made current | worth nothing until then |
//! | snapshot made current, snapshot installed | fsync | what was covered may be purged now |
//!
//! All but the snapshot is in one redb file, whose transactions are strictly one after the other, and a crash leaves the
//! file as it was after *some* transaction, never earlier than the last one with an fsync. So whatever is
//! missing after a crash is missing from the end: rows that lack the newest entries come with a last applied
//! id that lacks them too, and the log, written with an fsync before the rows were, still has them. Opening
//! applies them again before it answers. `tests/kill.rs` kills a writing process a few hundred times to see.
//!
//! # Failing
//!
//! openraft ends at the first error of the storage, and so does redb. The file is then opened again, as after a crash,
//! and Raft started anew on it, as often as that helps: a disk that was away for a moment or full for a day is no reason
//! to end a node whose ephemeral half needs no disk. Meanwhile [`Store::propose`] says what is wrong. Only what opening
//! does not heal (rows that cannot be decoded, a file that was deleted, a store that breaks again and again) makes
//! [`Store::failed`] answer, which the node takes as the end. A file that is in use, from a newer version or from another
//! node is refused by [`Store::open`] with an [`OpenError`] that names it and says what to do, and so is a damaged one.
//!
//! Before a disk is full the store takes no more data, so that votes and deletions always have room, and a leader lets a
//! member with more room lead: see `room`, `store::admission` and `store::cleanup`.
//!
//! A committed *command* that cannot be applied is its own fault, and does not stop the node: it is passed over, kept
//! in quarantine, logged as an error, and counted by [`Store::quarantined`]. The module `quarantine` says why nodes of
//! one release decide that alike, and what to do where releases differ.
//!
//! # Corruption
//!
//! | what | verified |
//! |---|---|
//! | every page, by redb | when the file is opened, before anything is served or written |
//! | every page, against a checksum in memory (`file::page_checksums`) | whenever it is read from the disk |
//! | rows and log entries with their keys (`checksum`) | whenever they are served, applied, sent or copied |
//! | the last commit before a crash (`file::commit_counter`) | when the file is opened |
//! | a snapshot file | before it is sent, and by the receiver as it is installed |
//!
//! A finding in the data file disables the store ([`Store::corruption`]) and is recorded beside the file, so that later starts
//! refuse it. A damaged snapshot file is made again from the rows.
//!
//! # Several nodes
//!
//! - Calls between nodes go over a [`Transport`] that the node brings along; what arrives is handed to
//!   [`Store::serve`]. Ids are for ever, addresses are not.
//! - Both ends of a new connection make sure of each other: [`Store::claim`], [`Store::recognise`]. A data directory that is
//!   a copy, or older than what the others have seen of it, takes part in nothing ([`Refusal`]; see `identity`).
//! - A [`Group`] is founded once, by [`Store::found`], and later nodes are let in by the leader, by
//!   [`Store::admit`]: first as a learner, then, when it has caught up, as a voter. One that comes empty to the address of
//!   another takes its place. Nobody leaves by himself: [`Store::expel`]. A node with rows of its own never joins another
//!   group.
//! - Who stands for election asks first whether he would win; a leader that goes hands over: see `elections`.
//! - [`Store::standing`] says whether a node had once what the group had committed when it came.
//! - [`Store::propose`] on a node that does not lead goes to the one that does, and waits until the write is in
//!   the rows here. While nobody leads it waits, and answers [`ProposeError::NoLeader`] at its deadline.
//! - Reads are local. [`Store::read_barrier`] makes the next one miss nothing that was acknowledged anywhere.
//! - Opening applies only what is known to be committed, and what the leader confirms later comes through the
//!   channel.
//! - Commands stay encoded in the log until they are applied, so that a node can receive and pass on what it
//!   cannot decode.
//! - A snapshot is a file that is made, sent and installed row by row, whatever its size.

pub mod backup;
mod consensus;
mod error;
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

pub use consensus::network::{CallError, Carried, Transport};
pub use consensus::options::RaftOptions;
pub use error::{Failure, MembersError, OpenError, ProposeError, ServeError, ShutdownError, SnapshotError};
pub use membership::group::Group;
pub use membership::identity::{Claim, Life, Presence, Refusal, Unrecognised};
pub use schema::records::Member;
pub use state::change_feed::{Committed, Feed, Follow};
pub use state::initial_rows::InitialRows;
pub use state::quarantine::{QuarantineError, Quarantined};
pub use storage::file::fsyncs;
pub use store::audit::Behalf;
pub use store::read::{GetError, PastPage, RowCheck};
pub use store::{Corruption, MeasureError, NotLoaded, Progress, RaftStatus, Role, Standing, Store};
