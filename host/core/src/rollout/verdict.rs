//! Compares verdicts, and decides which targets the candidate gets.

use crate::plugin::{Outcome, Target};

/// The effect of a verdict on health. Verdicts with the same effect agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerdictEffect {
    /// Counts as a pass.
    Up,
    /// Counts as a failure.
    Down,
    /// Marks the target unhealthy immediately.
    DownNow,
    /// No effect.
    Neutral,
}

impl From<Outcome> for VerdictEffect {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Passed | Outcome::Warning => Self::Up,
            Outcome::Failed => Self::Down,
            Outcome::FailedNow => Self::DownNow,
            Outcome::Inconclusive => Self::Neutral,
        }
    }
}

impl VerdictEffect {
    /// Returns whether the verdict counts against the target.
    pub const fn is_down(self) -> bool {
        matches!(self, Self::Down | Self::DownNow)
    }
}

/// Returns whether both outcomes have the same effect.
pub fn verdicts_agree(one: Outcome, other: Outcome) -> bool {
    VerdictEffect::from(one) == VerdictEffect::from(other)
}

/// Returns a number below 1000 that is the same on all nodes. A share in permille contains the targets whose
/// position is below it.
pub fn share_position(target: &Target) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut add = |bytes: &[u8]| {
        for byte in bytes.iter().chain(&[0]) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    };
    for part in [&target.namespace, &target.group, &target.service, &target.cluster, &target.address] {
        add(part.as_bytes());
    }
    add(&target.port.to_be_bytes());
    // FNV's low bits are weak, so mix them with the MurmurHash3 finalizer.
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    (hash ^ (hash >> 33)) % 1000
}
