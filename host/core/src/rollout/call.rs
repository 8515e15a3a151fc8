//! The calls of a plugin, reduced to what a rollout compares.

use std::hash::Hash;

/// Returns a hash for comparisons. It has no key, because recorded calls keep it across a restart.
pub fn fingerprint(value: &impl Hash) -> u64 {
    crate::base::hash::without_key(value)
}

/// The part of a call's result that has an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CallEffect {
    /// The call returned a result.
    Result {
        /// Fingerprint of the result.
        main: u64,
        /// Fingerprint of details that may keep changing while the result is steady.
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
    /// Its output was invalid or refused.
    Invalid,
    /// It reported a fault, which its target may have caused.
    Fault,
    /// It exceeded its time or CPU limit, which a busy node may have caused.
    Timeout,
    /// It was not called because of earlier failures.
    Suspended,
    /// It reached its own limit of concurrent calls, which a busy node may have caused.
    OverLimit,
}

impl CallEffect {
    /// Returns the effect of a result without details.
    pub fn of(result: &impl Hash) -> Self {
        Self::Result { main: fingerprint(result), details: 0 }
    }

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
    /// Its effect.
    pub effect: CallEffect,
    /// Its start, in microseconds since any fixed time.
    pub start_us: u64,
    /// Its duration in microseconds.
    pub elapsed_us: u64,
}
