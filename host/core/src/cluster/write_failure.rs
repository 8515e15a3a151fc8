//! Why durable writes fail through a member.
//!
//! Members report the reason only as text, and classify each other's reasons by their first words. Those
//! words are therefore part of the protocol.

/// The start of every reason for [`WriteFailureCause::DiskFull`].
pub const NO_ROOM: &str = "no room";
/// The start of every reason for [`WriteFailureCause::NoLeader`].
pub const NO_LEADER: &str = "no leader";

/// The causes that need different repairs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteFailureCause {
    /// A disk has too little space.
    DiskFull,
    /// The member reaches no leader.
    NoLeader,
    /// Any other cause.
    Other,
}

impl WriteFailureCause {
    /// Classifies the reason in a member's status.
    pub fn of(reason: &str) -> Self {
        if reason.starts_with(NO_ROOM) {
            Self::DiskFull
        } else if reason.starts_with(NO_LEADER) {
            Self::NoLeader
        } else {
            Self::Other
        }
    }
}

/// The failures of one proposal that a client can tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposeErrorKind {
    /// There is no reachable leader.
    NoLeader,
    /// The command may have been written, or still be.
    OutcomeUnknown,
    /// Too many requests are waiting for the leader.
    Overloaded,
    /// A disk has too little space.
    DiskFull,
    /// Any other failure.
    Other,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_of_release_0_5_0_are_classified() {
        for (reason, cause) in [
            ("no room for more durable data: /data", WriteFailureCause::DiskFull),
            ("no leader, and its disk does not complete a write", WriteFailureCause::NoLeader),
            ("the store of this node has stopped", WriteFailureCause::Other),
        ] {
            assert_eq!(WriteFailureCause::of(reason), cause);
        }
    }
}
