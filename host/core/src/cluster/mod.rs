//! Membership and Distro replication, without networking.
//!
//! [`members`] tracks the member list, [`fitness`] decides whether a member serves, and [`owner`] assigns
//! each client to one that does. The rest is Distro, which replicates ephemeral data so that every node can
//! serve reads.
//!
//! The unit of replication is a *publication*: one client's instances in one service ([`record`]). Every
//! write has a [`version`] and the highest wins, so records may arrive late, twice or out of order. A removal
//! leaves a tombstone in the [`ledger`]. An [`outbox`] per member retransmits unacknowledged records, and
//! periodic comparison of digests (anti-entropy) repairs what was still lost. [`agreement`] checks that
//! the members end up equal.

pub mod agreement;
pub mod date;
pub mod fitness;
pub mod isolation;
pub mod lag;
pub mod ledger;
pub mod members;
pub mod merge;
pub mod message;
pub mod outbox;
pub mod owner;
pub mod plugin_failure;
pub mod quorum;
pub mod rebalance;
pub mod record;
pub mod sole_voter;
pub mod unchecked;
pub mod version;
pub mod write_failure;

pub use members::{MemberList, MemberState, ReportFailure};
pub use message::DistroMessage;
pub use owner::{MemberView, NodeId};
pub use record::{PublicationKey, PublicationRecord, PublicationState, RemovalReason};
pub use version::Version;

/// Offset of the cluster port from the main port. Source: Nacos `Constants.CLUSTER_GRPC_PORT_DEFAULT_OFFSET`.
pub const PORT_OFFSET: u16 = 1_001;
