//! Rollback reasons.

/// Why a candidate was rolled back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RollbackReason {
    /// A preparation step failed.
    #[error("{0}")]
    Rejected(String),
    /// It trapped.
    #[error("trapped in {traps} of {runs} calls")]
    Traps {
        /// Number of traps.
        traps: u64,
        /// Total calls.
        runs: u64,
    },
    /// It exceeded the time or CPU limit.
    #[error("timed out in {timeouts} of {runs} calls")]
    Timeouts {
        /// Number of timeouts.
        timeouts: u64,
        /// Total calls.
        runs: u64,
    },
    /// It failed to return a verdict.
    #[error("returned no verdict in {faults} of {runs} calls")]
    Faults {
        /// Number of failed calls.
        faults: u64,
        /// Total calls.
        runs: u64,
    },
    /// It disagreed with the active version.
    #[error("disagreed with the active version on {disagreed} of {compared} targets")]
    Mismatch {
        /// Number of mismatches.
        disagreed: u64,
        /// Total comparisons.
        compared: u64,
    },
    /// It passed a target despite an injected fault.
    #[error("passed a target that had an injected fault")]
    MissedFault,
    /// It is slow.
    #[error("p99 latency was {p99_us} us, against {active_p99_us} us for the active version")]
    Latency {
        /// The candidate's p99 latency in microseconds.
        p99_us: u64,
        /// The active version's p99 latency in microseconds.
        active_p99_us: u64,
    },
    /// An operator requested it.
    #[error("an operator rolled it back")]
    Operator,
    /// It failed on another member.
    #[error("member {node}: {reason}")]
    Member {
        /// Its id.
        node: u64,
        /// That member's reason.
        reason: String,
    },
    /// Another version was installed during the rollout.
    #[error("another version was installed")]
    Replaced,
}

impl RollbackReason {
    /// All metric label values.
    pub const LABELS: [&'static str; 10] = [
        "refused", "trap", "deadline", "fault", "mismatch", "latency", "operator", "replaced", "member",
        "fooled",
    ];

    /// Returns the name used in metrics and the API.
    pub const fn as_str(&self) -> &'static str {
        let index = match self {
            Self::Rejected(_) => 0,
            Self::Traps { .. } => 1,
            Self::Timeouts { .. } => 2,
            Self::Faults { .. } => 3,
            Self::Mismatch { .. } => 4,
            Self::Latency { .. } => 5,
            Self::Operator => 6,
            Self::Replaced => 7,
            Self::Member { .. } => 8,
            Self::MissedFault => 9,
        };
        Self::LABELS[index]
    }
}
