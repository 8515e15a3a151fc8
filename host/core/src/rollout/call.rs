//! One call of a plugin, reduced to what a rollout compares: its effect and its timing.
//!
//! The *effect* is a fingerprint of the result, or the kind of failure. This form is the same for all kinds
//! of plugin, so `evidence.rs` can judge them all. A result has a *main* part, such as "passed", and
//! *details*, such as the fact `role=primary`.
//!
//! Change `verdict.rs` for the parts of a health check's verdict that count, `evidence.rs` for the weight of
//! a failure, and `host/rollout/src/trial/mod.rs` for the mapping of plugin errors to [`CallFailure`].

use std::hash::Hash;

/// Returns a hash for comparisons. The hash has no random key, because recorded calls keep their fingerprints
/// across a restart.
pub fn fingerprint(value: &impl Hash) -> u64 {
    crate::base::hash::without_key(value)
}

/// The part of a call's result that has an effect. Two calls agree if their effects are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CallEffect {
    /// The call returned a result.
    Result {
        /// Fingerprint of the result, such as the outcome of a verdict.
        main: u64,
        /// Fingerprint of details that may keep changing while the result is steady, such as a verdict's
        /// facts.
        details: u64,
    },
    /// The call failed.
    Failure(CallFailure),
}

/// The cause of a failed call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CallFailure {
    /// The plugin trapped.
    Trap,
    /// The plugin's output was invalid or too large.
    Invalid,
    /// The plugin returned an error or was denied access. The target may be the cause.
    Fault,
    /// The call exceeded its time or CPU limit. A busy node may be the cause.
    Timeout,
    /// The plugin was not called, because earlier failures have put it in quarantine.
    Suspended,
    /// The plugin reached its own limit of concurrent calls. A busy node may be the cause.
    OverLimit,
}

impl CallEffect {
    /// Returns the effect of a result without details.
    pub fn of(result: &impl Hash) -> Self {
        Self::Result { main: fingerprint(result), details: 0 }
    }

    /// Returns the fingerprint of the result without its details, or `None` if the call failed.
    pub(super) const fn main(self) -> Option<u64> {
        match self {
            Self::Result { main, .. } => Some(main),
            Self::Failure(_) => None,
        }
    }
}

/// One call of one version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObservedCall {
    /// The call's result or failure.
    pub effect: CallEffect,
    /// The start of the call, in microseconds since a time that is fixed for the rollout. Reveals calls that
    /// overlap.
    pub start_us: u64,
    /// The duration of the call, in microseconds.
    pub elapsed_us: u64,
}
