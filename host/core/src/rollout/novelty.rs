//! Finds results that only the candidate gives on a target.
//!
//! A flapping target explains why two calls differ, but it shows each of its states to both versions.
//! So a result that the candidate keeps giving, and the baseline never gives, is the candidate's own.

use super::call::{CallEffect, fingerprint};
use super::stats::Certainty;
use std::hash::Hash;

/// Occurrences that prove a result novel. Chance gives them all to the same version once in a million.
const PROVEN_COUNT: u32 = 20;
/// Occurrences that raise a suspicion.
const SUSPICIOUS_COUNT: u32 = 2;
/// Comparisons without the result after which it is no longer looked for.
const MAX_IDLE: u32 = 16;

/// The baseline's results on one target, and the candidate's current result that is not among them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Novelty {
    /// A Bloom filter. It fills up if the results keep changing, and then nothing is novel.
    seen: [u64; 2],
    effect: Option<CallEffect>,
    count: u32,
    /// Comparisons since the latest occurrence.
    idle: u32,
}

impl Novelty {
    /// Records a pair of calls, and returns whether it shows a novel result.
    pub(super) fn record(&mut self, candidate: CallEffect, baseline: CallEffect) -> Certainty {
        for bit in bits(&baseline).into_iter().chain(bits(&baseline.main())) {
            self.seen[bit / 64] |= 1 << (bit % 64);
        }
        self.idle = self.idle.saturating_add(1);
        if self.effect.is_some_and(|effect| self.has_seen(&effect)) {
            self.effect = None;
            self.count = 0;
        }
        if candidate.main().is_none() || baseline.main().is_none() || self.has_seen(&candidate) {
            return Certainty::No;
        }
        if self.effect != Some(candidate) {
            if self.is_pending() {
                return Certainty::No;
            }
            self.effect = Some(candidate);
            self.count = 0;
        }
        self.idle = 0;
        // If only details are novel, a pair with different outcomes shows the flapping instead.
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

fn bits(value: &impl Hash) -> [usize; 4] {
    let [a, b, c, d, ..] = fingerprint(value).to_le_bytes();
    [a, b, c, d].map(|byte| usize::from(byte % 128))
}
