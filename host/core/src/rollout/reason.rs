//! Rollback reasons.

/// Why a candidate was rolled back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// A preparation step failed.
    #[error("{0}")]
    Refused(String),
    /// It trapped.
    #[error("trapped in {traps} of {runs} calls")]
    Traps {
        /// Number of traps.
        traps: u64,
        /// Total calls.
        runs: u64,
    },
    /// It exceeded the time or CPU limit.
    #[error("timed out in {deadlines} of {runs} calls")]
    Deadlines {
        /// Number of timeouts.
        deadlines: u64,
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
    Fooled,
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
    #[error("member {node}: {why}")]
    Member {
        /// Its id.
        node: u64,
        /// That member's reason.
        why: String,
    },
    /// Another version was installed during the rollout.
    #[error("another version was installed")]
    Replaced,
}

impl Reason {
    /// All metric label values.
    pub const WORDS: [&'static str; 10] = [
        "refused", "trap", "deadline", "fault", "mismatch", "latency", "operator", "replaced", "member",
        "fooled",
    ];

    /// Returns the name used in metrics and the API.
    pub const fn word(&self) -> &'static str {
        let at = match self {
            Self::Refused(_) => 0,
            Self::Traps { .. } => 1,
            Self::Deadlines { .. } => 2,
            Self::Faults { .. } => 3,
            Self::Mismatch { .. } => 4,
            Self::Latency { .. } => 5,
            Self::Operator => 6,
            Self::Replaced => 7,
            Self::Member { .. } => 8,
            Self::Fooled => 9,
        };
        Self::WORDS[at]
    }
}
