//! Finds a result that only the candidate gives on one target, even while that target flaps.
//!
//! The *candidate* is the new version of a plugin, and the *baseline* is the version that the candidate
//! replaces. A result is *novel* if the baseline has never given that result on the target.
//!
//! A flapping target explains why two calls differ, but shows each of its states to both versions. So a
//! result that the candidate keeps giving, and the baseline never gives, is the candidate's own. For example,
//! 10.0.0.5 alternates between up and down. The baseline says "passed" or "failed", and the candidate says
//! "warning" or "failed". No difference repeats often enough in a row to be confirmed, but the 20th "warning"
//! is proof.
//!
//! Change this file for the thresholds of that proof. `evidence.rs` keeps a `Novelty` for each target, and
//! has the proofs by repetition and by frequency.

use super::call::{CallEffect, fingerprint};
use super::stats::Certainty;
use std::hash::Hash;

/// Occurrences that prove a result novel. If both versions were equally likely to give the result, all 20
/// would go to the candidate once in a million times.
const PROVEN_COUNT: u32 = 20;
/// Occurrences that raise a suspicion.
const SUSPICIOUS_COUNT: u32 = 2;
/// Comparisons without the suspected result after which the rollout stops waiting for that result.
const MAX_IDLE: u32 = 16;

/// The baseline's results on one target, and the one novel result of the candidate that is being counted.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Novelty {
    /// A Bloom filter of 128 bits with the baseline's results, both with and without their details. If the
    /// results keep changing, the filter fills up, and then nothing is novel.
    seen: [u64; 2],
    /// The novel result that is being counted.
    effect: Option<CallEffect>,
    /// Occurrences of `effect`.
    count: u32,
    /// Comparisons since the latest occurrence of `effect`.
    idle: u32,
}

impl Novelty {
    /// Records a pair of calls, and returns how certain it is that this pair shows a novel result.
    pub(super) fn record(&mut self, candidate: CallEffect, baseline: CallEffect) -> Certainty {
        for bit in bits(&baseline).into_iter().chain(bits(&baseline.main())) {
            self.seen[bit / 64] |= 1 << (bit % 64);
        }
        self.idle = self.idle.saturating_add(1);
        // The baseline has now given the suspected result too, which clears the suspicion.
        if self.effect.is_some_and(|effect| self.has_seen(&effect)) {
            self.effect = None;
            self.count = 0;
        }
        if candidate.main().is_none() || baseline.main().is_none() || self.has_seen(&candidate) {
            return Certainty::No;
        }
        if self.effect != Some(candidate) {
            // Only one result is counted at a time, and another result must not reset an open suspicion.
            if self.is_pending() {
                return Certainty::No;
            }
            self.effect = Some(candidate);
            self.count = 0;
        }
        self.idle = 0;
        // If only the details are novel, a pair with different outcomes shows the flapping instead, and does
        // not count.
        if candidate.main() != baseline.main() && self.has_seen(&candidate.main()) {
            return Certainty::No;
        }
        self.count = self.count.saturating_add(1);
        match self.count {
            PROVEN_COUNT.. => Certainty::Proven,
            SUSPICIOUS_COUNT..PROVEN_COUNT => Certainty::Suspected,
            _ => Certainty::No,
        }
    }

    /// Returns whether more comparisons are needed to prove or refute a novel result.
    pub(super) const fn is_pending(&self) -> bool {
        self.count >= SUSPICIOUS_COUNT && self.count < PROVEN_COUNT && self.idle < MAX_IDLE
    }

    fn has_seen(&self, value: &impl Hash) -> bool {
        bits(value).into_iter().all(|bit| self.seen[bit / 64] & (1 << (bit % 64)) != 0)
    }
}

/// Returns the four positions of `value` in the Bloom filter.
fn bits(value: &impl Hash) -> [usize; 4] {
    let [a, b, c, d, ..] = fingerprint(value).to_le_bytes();
    [a, b, c, d].map(|byte| usize::from(byte % 128))
}
