//! Decides which version's verdict applies during a rollout, and which targets the candidate gets.

use super::RolloutStage;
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

/// Whether a candidate's verdict can be used on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerdictTrust {
    /// The verdict applies.
    Trusted,
    /// The other version is also called and decides: the active one in canary, the previous one on probation.
    NeedsFallback,
}

/// Returns whether the candidate's verdict can be used in `stage`. `None` is a failed call.
///
/// In canary only passes are trusted: they were compared in shadow, while a failure could mark an instance
/// unhealthy. On probation all verdicts are trusted. After a failed call the other version always decides.
pub fn verdict_trust(stage: RolloutStage, candidate: Option<Outcome>) -> VerdictTrust {
    match candidate.map(VerdictEffect::from) {
        Some(VerdictEffect::Up) => VerdictTrust::Trusted,
        Some(_) if stage == RolloutStage::Probation => VerdictTrust::Trusted,
        Some(VerdictEffect::Down | VerdictEffect::DownNow | VerdictEffect::Neutral) | None => {
            VerdictTrust::NeedsFallback
        }
    }
}

/// Returns whether both verdicts have the same effect, or `None` if either call failed.
pub fn verdicts_agree(candidate: Option<Outcome>, active: Option<Outcome>) -> Option<bool> {
    Some(VerdictEffect::from(candidate?) == VerdictEffect::from(active?))
}

/// Returns whether `target` falls within a share of `permille`. The result is the same on all nodes, and a
/// larger share includes every smaller one.
pub fn in_share(target: &Target, permille: u16) -> bool {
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
    (hash ^ (hash >> 33)) % 1000 < u64::from(permille)
}
