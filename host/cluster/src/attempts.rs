//! Results of dialing one address of the member list, and the time of the next attempt.
//!
//! An address that is not the one that its node advertises leads there through DNS or a proxy, which may
//! change at any time. Such an address is therefore checked again even while the node is connected.

use muster_core::cluster::NodeId;
use muster_core::cluster::fitness::QuorumHistory;
use muster_core::cluster::sole_voter::Contact;
use muster_core::persist::PREVIOUS_RELEASE;
use muster_raft::IdentityRejection;
use std::time::Duration;
use tokio::time::Instant;

/// Initial and maximum delay before reconnecting to a member.
pub(super) const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// Interval between checks of an address that its node does not advertise.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Consecutive failed checks after which an address no longer counts as a second name of a node.
const MAX_FAILED_CHECKS: u32 = 3;

/// Why a listed member cannot be connected, if an operator must fix the cause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectFailure {
    /// The two members have no secret in common.
    #[error("the handshake fails because the two members do not have the same cluster.secret")]
    SecretMismatch(QuorumHistory),
    /// The node there is of another cluster.
    #[error("it belongs to another Raft group, so the two exchange no data")]
    ForeignGroup(QuorumHistory),
    /// The node there is of a group that a recovery has given up, and has withdrawn.
    #[error("it still has the data of a Raft group that `muster raft recover` has given up")]
    FormerGroup,
    /// Likewise, but it has not withdrawn, because it has not reached the new group or this node is a copy.
    #[error("it is still active in the Raft group that `muster raft recover` has left")]
    FormerGroupServes,
    /// The node there is of the group for which a recovery has given up this one's.
    #[error("it is in the group that `muster raft recover` has put in the place of this member's")]
    Recovered,
    /// The node there is not a voter, and its advertised address leads to another node.
    #[error("its node.address, {0}, leads to another node")]
    AddressTaken(String),
    /// The node there is not a voter, and no node answers at its advertised address.
    #[error("its node.address, {0}, is not reachable")]
    AddressUnreachable(String),
    /// The member reports one of those two failures about this node.
    #[error("it does not reach this node at its node.address")]
    RefusesThisAddress,
    /// The node there has the group and the id of this one.
    #[error("it has this node's id, so one of the two runs on a copy of the other's data directory")]
    SameId,
    /// The node there, or this one, is a sole voter that has yielded.
    #[error("one of the two is a cluster of its own, and has yielded to another node")]
    Yielded,
    /// The node there, or this one, is a sole voter that awaits a listed node, and the other has no group.
    #[error("the only voter admits no node until all that it lists have answered, and have no data")]
    AwaitsMembers,
    /// A node without a group has the address of a member that the lookup omits.
    #[error("it runs with an empty data directory, but the lookup does not name it")]
    Unlisted,
    /// This node has moved or is a copy, and knows the address only from its Raft group.
    #[error("the lookup does not name it, and the Raft group knows this node under another address")]
    UnconfirmedMove,
    /// Its release is older than the previous one.
    #[error(
        "it is refused, because it runs a release older than {PREVIOUS_RELEASE}: upgrade all members to \
         {PREVIOUS_RELEASE} first, or stop them all and start them with this release"
    )]
    OlderRelease,
    /// Its release is the previous one, and the upgrade is complete.
    #[error(
        "it is refused, because it runs {PREVIOUS_RELEASE}, which cannot read the cluster's data any more"
    )]
    PreviousRelease,
    /// The address is that of a member of the Raft group, but leads to this node or to another member.
    #[error("its address leads to a different member; check its DNS record")]
    WrongNode,
    /// See [`IdentityRejection::Outdated`].
    #[error("it is refused, because its data directory is older than what this member has seen of it")]
    Outdated,
    /// See [`IdentityRejection::DuplicateId`].
    #[error("it is refused, because it runs on a copy of another member's data directory")]
    Copy,
    /// See [`IdentityRejection::Replaced`].
    #[error("it was removed from the Raft group, but still runs")]
    Removed,
    /// The member rejects the identity of this one.
    #[error("it refuses this member")]
    RefusesThisMember,
}

impl ConnectFailure {
    /// Returns the quorum history of a peer that rejects this node as much as this node rejects it.
    pub(super) const fn rejecting_peer(&self) -> Option<QuorumHistory> {
        match self {
            Self::SecretMismatch(quorum_history) | Self::ForeignGroup(quorum_history) => {
                Some(*quorum_history)
            }
            // It never withdraws, so this node does unless it has a quorum.
            Self::OlderRelease => Some(QuorumHistory::Fit),
            Self::FormerGroup
            | Self::FormerGroupServes
            | Self::Recovered
            | Self::AddressTaken(_)
            | Self::AddressUnreachable(_)
            | Self::RefusesThisAddress
            | Self::PreviousRelease
            | Self::SameId
            | Self::Yielded
            | Self::AwaitsMembers
            | Self::Unlisted
            | Self::UnconfirmedMove
            | Self::WrongNode
            | Self::Outdated
            | Self::Copy
            | Self::Removed
            | Self::RefusesThisMember => None,
        }
    }
}

impl From<&IdentityRejection> for ConnectFailure {
    fn from(rejection: &IdentityRejection) -> Self {
        match rejection {
            IdentityRejection::Outdated => Self::Outdated,
            IdentityRejection::DuplicateId => Self::Copy,
            IdentityRejection::Replaced { .. } => Self::Removed,
            IdentityRejection::GivenUp { .. } => Self::FormerGroup,
        }
    }
}

/// Error returned when dialing an address fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum DialError {
    /// An operator must fix the cause.
    #[error(transparent)]
    Misconfigured(#[from] ConnectFailure),
    /// Nothing listens at the address.
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Other(String),
}

impl DialError {
    pub(super) fn of_connect(cause: std::io::Error) -> Self {
        match cause.kind() {
            std::io::ErrorKind::ConnectionRefused => Self::Refused(cause.to_string()),
            _ => Self::other(cause),
        }
    }

    pub(super) fn other(cause: impl std::fmt::Display) -> Self {
        Self::Other(cause.to_string())
    }
}

/// State of the connection attempts to one address.
#[derive(Default)]
pub(super) struct DialState {
    /// The other member found at the address.
    pub(super) id: Option<NodeId>,
    /// Error of the last attempt.
    pub(super) error: Option<DialError>,
    /// The node that answered the last attempt.
    pub(super) contact: Contact,
    /// Position of the key that the node there last accepted.
    pub(super) key: usize,
    failures: u32,
    retry_at: Option<Instant>,
    check_at: Option<Instant>,
}

impl DialState {
    /// Returns whether to dial the address if its member is not connected.
    pub(super) fn is_retry_due(&self, now: Instant) -> bool {
        self.retry_at.is_none_or(|at| at <= now)
    }

    /// Returns whether to check where the address leads.
    pub(super) fn is_check_due(&self, now: Instant) -> bool {
        self.check_at.is_none_or(|at| at <= now)
    }

    /// Records that the address leads to the member `id`, or to this node.
    pub(super) fn record_found(&mut self, now: Instant, id: Option<NodeId>) {
        self.id = id;
        self.error = None;
        self.failures = 0;
        self.check_at = Some(now + CHECK_INTERVAL);
    }

    /// Delays the next connection, so that one that ends at once is not reopened in a loop.
    pub(super) fn record_connection(&mut self, now: Instant) {
        self.retry_at = Some(now + RETRY_BACKOFF.1);
    }

    /// Records a failed attempt. Returns whether its error differs from the previous one.
    pub(super) fn record_failure(&mut self, now: Instant, error: &DialError) -> bool {
        self.failures = self.failures.saturating_add(1);
        let backoff = RETRY_BACKOFF.0 * 2_u32.pow(self.failures.min(10) - 1);
        self.retry_at = Some(now + backoff.min(RETRY_BACKOFF.1));
        self.check_at = Some(now + CHECK_INTERVAL);
        self.error.replace(error.clone()).as_ref() != Some(error)
    }

    /// Returns whether the address must no longer count as a second name of the node once found there.
    pub(super) fn is_overturned(&self) -> bool {
        self.failures >= MAX_FAILED_CHECKS || self.connect_failure() == Some(&ConnectFailure::WrongNode)
    }

    pub(super) fn connect_failure(&self) -> Option<&ConnectFailure> {
        match &self.error {
            Some(DialError::Misconfigured(failure)) => Some(failure),
            Some(DialError::Refused(_) | DialError::Other(_)) | None => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_does_not_delay_a_reconnection() {
        let (mut state, now) = (DialState::default(), Instant::now());
        state.record_found(now, Some(NodeId(2)));
        assert!(state.is_retry_due(now) && !state.is_check_due(now));
        assert!(state.is_check_due(now + CHECK_INTERVAL));
    }

    #[test]
    fn second_name_is_overturned_by_repeated_failures_or_by_a_wrong_node() {
        let (mut state, now) = (DialState::default(), Instant::now());
        let fail = |_| (state.record_failure(now, &DialError::other("timeout")), state.is_overturned());
        assert_eq!([(); 3].map(fail), [(true, false), (false, false), (false, true)]);
        state.record_found(now, None);
        assert!(!state.is_overturned());
        state.record_failure(now, &DialError::Misconfigured(ConnectFailure::WrongNode));
        assert!(state.is_overturned());
    }
}
