//! The reasons for which a plugin version is rolled back, with their messages and metric labels.
//!
//! The *candidate* is the version that is being rolled out. This file only names and words the reasons:
//! `limits.rs` chooses the reason for a defect that `evidence.rs` has proven. A new variant needs a label in
//! [`RollbackReason::LABELS`], which the metrics and the OpenAPI document list.

/// Why a candidate was rolled back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RollbackReason {
    /// A preparation step failed, such as the signature check, the compilation or the validation of settings.
    #[error("{0}")]
    Rejected(String),
    /// The candidate trapped.
    #[error("trapped in {traps} of {runs} calls")]
    Traps {
        /// Number of traps.
        traps: u64,
        /// Total calls.
        runs: u64,
    },
    /// The candidate exceeded the time or CPU limit.
    #[error("timed out in {timeouts} of {runs} calls")]
    Timeouts {
        /// Number of timeouts.
        timeouts: u64,
        /// Total calls.
        runs: u64,
    },
    /// The candidate returned errors or invalid output, or reached its own limit of concurrent calls.
    #[error("failed in {faults} of {runs} calls")]
    Faults {
        /// Number of failed calls.
        faults: u64,
        /// Total calls.
        runs: u64,
    },
    /// A member of an earlier release reported a difference after the activation. Before the activation, a
    /// difference only pauses the rollout.
    #[error("its results differ from those of the previous version")]
    Mismatch,
    /// The candidate is much slower than the active version.
    #[error(
        "p99 latency was {} ms, against {} ms for the active version",
        p99_us.div_ceil(1000),
        active_p99_us.div_ceil(1000)
    )]
    Latency {
        /// The candidate's p99 latency in microseconds.
        p99_us: u64,
        /// The active version's p99 latency in microseconds.
        active_p99_us: u64,
    },
    /// An operator requested the rollback, by command or by reverting the plugin file.
    #[error("an operator rolled it back")]
    Operator,
    /// The candidate failed on another member.
    #[error("member {node}: {reason}")]
    Member {
        /// That member's id.
        node: u64,
        /// That member's reason.
        reason: String,
    },
    /// Another version was installed during the rollout.
    #[error("another version was installed")]
    Replaced,
}

impl RollbackReason {
    /// All metric label values, in the order of the indexes in [`Self::as_str`]. No reason has the label
    /// `fooled`, but its series is still exported.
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
            Self::Mismatch => 4,
            Self::Latency { .. } => 5,
            Self::Operator => 6,
            Self::Replaced => 7,
            Self::Member { .. } => 8,
        };
        Self::LABELS[index]
    }
}
