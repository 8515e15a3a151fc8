//! Decides which version's verdict applies during a rollout, and which targets the candidate gets.

use super::Stage;
use crate::plugin::{Outcome, Target};

/// The effect of a verdict on health. Verdicts with the same effect agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Counts as a pass.
    Up,
    /// Counts as a failure.
    Down,
    /// Marks the target unhealthy immediately.
    DownNow,
    /// No effect.
    Nothing,
}

impl From<Outcome> for Effect {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Passed | Outcome::Warning => Self::Up,
            Outcome::Failed => Self::Down,
            Outcome::FailedNow => Self::DownNow,
            Outcome::Inconclusive => Self::Nothing,
        }
    }
}

/// Whether a candidate's verdict can be used on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Worth {
    /// The verdict applies.
    Counts,
    /// The other version is also called and decides: the active one in canary, the previous one on probation.
    AskOther,
}

/// Returns whether the candidate's verdict can be used in `stage`. `None` is a failed call.
///
/// In canary only passes are trusted: they were compared in shadow, while a failure could mark an instance
/// unhealthy. On probation all verdicts are trusted. After a failed call the other version always decides.
pub fn worth(stage: Stage, candidate: Option<Outcome>) -> Worth {
    match candidate.map(Effect::from) {
        Some(Effect::Up) => Worth::Counts,
        Some(_) if stage == Stage::Probation => Worth::Counts,
        Some(Effect::Down | Effect::DownNow | Effect::Nothing) | None => Worth::AskOther,
    }
}

/// Returns whether both verdicts have the same effect, or `None` if either call failed.
pub fn settled(candidate: Option<Outcome>, active: Option<Outcome>) -> Option<bool> {
    Some(Effect::from(candidate?) == Effect::from(active?))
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
