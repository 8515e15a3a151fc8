//! Judges a candidate by pairs of calls: one of the candidate and one of the *baseline*, the version
//! that it replaces.
//!
//! A target can change between the two calls, and a busy node can delay either. So an anomaly is proven only
//! if it repeats on one target while the baseline is steady there, if it is a result that the baseline never
//! gives there, or if it is much more frequent than the baseline's own changes, which measure that noise.

use super::call::{CallEffect, CallFailure, ObservedCall};
use super::difference::{Difference, merge_differences};
use super::limits::RolloutLimits;
use super::novelty::Novelty;
use super::stats::{Certainty, RolloutStats};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// Consecutive anomalies that confirm each other.
/// Twice as many are needed once the baseline has changed on the target.
const CONFIRMATIONS: u32 = 5;
/// Maximum number of repetitions that [`ComparisonOutcome::Unconfirmed`] asks for in a row.
pub const MAX_REPETITIONS: u32 = 2 * CONFIRMATIONS;
/// Number of unconfirmed anomalies that one change of the baseline explains.
const NOISE_WEIGHT: u64 = 4;
/// Numbers of unexplained anomalies that raise a suspicion, and that prove it.
/// Noise alone reaches the latter in about one rollout in a thousand.
const SUSPICIOUS_EXCESS: u64 = 2;
const PROVEN_EXCESS: u64 = 10;
/// Maximum number of targets that are remembered. When it is reached, all are forgotten.
const MAX_TARGETS: usize = 200_000;

/// The conclusion from one pair of calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ComparisonOutcome {
    /// The versions agree.
    Agreed,
    /// There is an anomaly, and both calls should be repeated to confirm it.
    Unconfirmed,
    /// They cannot be compared, or repeating the calls would add nothing.
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Anomaly {
    Difference,
    Failure,
    Slowness,
}

#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    confirmed: u64,
    unconfirmed: u64,
    /// Targets on which a confirmation is in progress.
    pending: u64,
}

#[derive(Clone, Copy, Debug)]
struct TargetRecord {
    baseline: CallEffect,
    has_changed: bool,
    has_baseline_failed: bool,
    /// The latest anomaly, and how often it has occurred in a row with a steady baseline.
    streak: Option<(Anomaly, u32)>,
    novelty: Novelty,
}

impl TargetRecord {
    const fn confirmations(&self) -> u32 {
        if self.has_changed { MAX_REPETITIONS } else { CONFIRMATIONS }
    }

    fn pending(&self) -> Option<Anomaly> {
        match self.streak {
            Some((anomaly, count)) if count < self.confirmations() => Some(anomaly),
            _ => self.has_pending_novelty().then_some(Anomaly::Difference),
        }
    }

    /// While the baseline is steady, a streak confirms a difference sooner.
    const fn has_pending_novelty(&self) -> bool {
        self.has_changed && self.novelty.is_pending()
    }

    /// Records the baseline's effect, and returns whether the part on which the versions differ has changed.
    fn update_baseline(&mut self, baseline: CallEffect, candidate: CallEffect) -> bool {
        let previous = std::mem::replace(&mut self.baseline, baseline);
        let is_change = if candidate.main() == baseline.main() {
            previous != baseline
        } else {
            previous.main() != baseline.main()
        };
        self.has_changed |= is_change;
        self.has_baseline_failed |= baseline.main().is_none();
        is_change
    }
}

/// The calls of one candidate in all stages of its rollout.
#[derive(Debug)]
pub struct Evidence {
    limits: RolloutLimits,
    targets: BTreeMap<u64, TargetRecord>,
    /// Targets that are yet to be compared.
    awaited: BTreeSet<u64>,
    /// Indexed by [`Anomaly`].
    tallies: [Tally; 3],
    /// Changes of the baseline, and those of them that concern more than details.
    noise: u64,
    main_noise: u64,
    pairs: u64,
    /// Whether the candidate is active, so that only its malfunctions count.
    is_probation: bool,
    /// End of the latest call that began a streak of delays, in microseconds.
    last_delay_end: u64,
    counts: RolloutStats,
    confirmed: Vec<Difference>,
    unconfirmed: Vec<Difference>,
}

impl Evidence {
    /// Creates an empty record that awaits a comparison on each of `targets`.
    pub fn new(limits: RolloutLimits, targets: impl IntoIterator<Item = u64>) -> Self {
        Self {
            limits,
            targets: BTreeMap::new(),
            awaited: targets.into_iter().collect(),
            tallies: Default::default(),
            noise: 0,
            main_noise: 0,
            pairs: 0,
            is_probation: false,
            last_delay_end: 0,
            counts: RolloutStats::default(),
            confirmed: Vec::new(),
            unconfirmed: Vec::new(),
        }
    }

    /// Ends the comparison of results, and resets the counts that measure progress.
    pub const fn begin_probation(&mut self) {
        self.is_probation = true;
        self.counts.responses = 0;
        self.counts.agreed = 0;
        self.counts.disagreed = 0;
    }

    /// Returns whether `target` was never compared, or has an unconfirmed anomaly.
    pub fn needs_comparison(&self, target: u64) -> bool {
        self.targets.get(&target).is_none_or(|record| record.pending().is_some())
    }

    /// Returns whether the rollout waits for a comparison on `target`.
    pub fn awaits(&self, target: u64) -> bool {
        self.awaited.contains(&target)
    }

    /// Stops waiting for `targets`, which have shared the calls on another one. They add no evidence.
    pub fn cover(&mut self, targets: impl IntoIterator<Item = u64>) {
        for target in targets {
            self.awaited.remove(&target);
        }
    }

    /// Records the calls on `target`. `baseline` is `None` if that version was not called.
    /// `describe` is called if their results differ.
    pub fn record(
        &mut self,
        target: u64,
        candidate: ObservedCall,
        baseline: Option<ObservedCall>,
        describe: impl FnOnce() -> Option<Difference>,
    ) -> ComparisonOutcome {
        // A fault that the candidate returns is its judgement, like any result.
        let is_response =
            matches!(candidate.effect, CallEffect::Result { .. } | CallEffect::Failure(CallFailure::Fault));
        if self.is_probation && is_response {
            self.record_response(target);
            return ComparisonOutcome::Other;
        }
        self.counts.responses += u64::from(candidate.effect.main().is_some());
        let Some(baseline) = baseline else { return ComparisonOutcome::Other };
        self.awaited.remove(&target);
        if self.targets.len() >= MAX_TARGETS {
            self.targets.clear();
            self.tallies.iter_mut().for_each(|tally| tally.pending = 0);
        }
        let new = TargetRecord {
            baseline: baseline.effect,
            has_changed: false,
            has_baseline_failed: false,
            streak: None,
            novelty: Novelty::default(),
        };
        let mut record = self.targets.get(&target).copied().unwrap_or(new);
        if let Some(anomaly) = record.pending() {
            self.tallies[anomaly as usize].pending -= 1;
        }
        let difference = LazyCell::new(describe);
        let outcome = self.judge(&mut record, candidate, baseline, || Option::clone(&difference));
        match record.novelty.record(candidate.effect, baseline.effect) {
            Certainty::Proven => {
                self.tallies[Anomaly::Difference as usize].confirmed += 1;
                merge_differences(&mut self.confirmed, difference.as_slice());
            }
            // It replaces the target's earlier difference, which may show only the flapping.
            Certainty::Suspected => {
                let earlier = std::mem::replace(&mut self.unconfirmed, difference.as_slice().to_vec());
                merge_differences(&mut self.unconfirmed, &earlier);
            }
            Certainty::No => {}
        }
        let outcome = if record.has_pending_novelty() { ComparisonOutcome::Unconfirmed } else { outcome };
        if let Some(anomaly) = record.pending() {
            self.tallies[anomaly as usize].pending += 1;
        }
        self.targets.insert(target, record);
        outcome
    }

    /// Counts a call in probation that did not malfunction, which clears any suspicion on `target`.
    fn record_response(&mut self, target: u64) {
        self.counts.responses += 1;
        self.pairs += 1;
        let Some(record) = self.targets.get_mut(&target) else { return };
        if let Some(anomaly) = record.pending() {
            self.tallies[anomaly as usize].pending -= 1;
        }
        record.streak = None;
        record.novelty = Novelty::default();
    }

    fn judge(
        &mut self,
        record: &mut TargetRecord,
        candidate: ObservedCall,
        baseline: ObservedCall,
        describe: impl FnOnce() -> Option<Difference>,
    ) -> ComparisonOutcome {
        let is_main_change = record.baseline.main() != baseline.effect.main();
        let is_change = record.update_baseline(baseline.effect, candidate.effect);
        self.noise += u64::from(is_change);
        self.main_noise += u64::from(is_main_change);
        self.pairs += 1;
        let streak = record.streak.take();
        let anomaly = match candidate.effect {
            // The target or its settings may be at fault, and must not block the rollout for all others.
            _ if baseline.effect.main().is_none() => return ComparisonOutcome::Other,
            CallEffect::Failure(CallFailure::Suspended) if !matches!(streak, Some((Anomaly::Failure, _))) => {
                return ComparisonOutcome::Other;
            }
            CallEffect::Failure(failure) => {
                self.counts.count_failure(failure);
                if matches!(failure, CallFailure::Trap | CallFailure::Invalid) && !record.has_baseline_failed
                {
                    self.tallies[Anomaly::Failure as usize].confirmed += 1;
                    return ComparisonOutcome::Other;
                }
                Anomaly::Failure
            }
            // Details that the baseline has just changed itself are not compared.
            effect if effect != baseline.effect && (is_main_change || !is_change) => {
                let is_evident = streak.is_some() || effect.main() != baseline.effect.main();
                *(if is_evident { &mut self.counts.disagreed } else { &mut self.counts.agreed }) += 1;
                Anomaly::Difference
            }
            CallEffect::Result { .. } => {
                self.counts.agreed += 1;
                if !self.limits.is_slow(candidate.elapsed_us, baseline.elapsed_us) {
                    return ComparisonOutcome::Agreed;
                }
                Anomaly::Slowness
            }
        };
        let is_delay =
            anomaly == Anomaly::Slowness || candidate.effect == CallEffect::Failure(CallFailure::Timeout);
        if is_delay && streak.is_none() {
            // One stall of the node delays all calls in flight, and counts once.
            if candidate.start_us < self.last_delay_end {
                return ComparisonOutcome::Other;
            }
            self.last_delay_end = candidate.start_us.saturating_add(candidate.elapsed_us);
        }
        if is_change {
            record.streak = Some((anomaly, 0));
            // The candidate may have missed the change. Repeating is useless if the baseline keeps changing.
            return if streak.is_none() { ComparisonOutcome::Unconfirmed } else { ComparisonOutcome::Other };
        }
        let count =
            streak.filter(|(earlier, _)| *earlier == anomaly).map_or(1, |(_, count)| count.saturating_add(1));
        record.streak = Some((anomaly, count));
        let tally = &mut self.tallies[anomaly as usize];
        let is_confirmed = count >= record.confirmations();
        *(if is_confirmed { &mut tally.confirmed } else { &mut tally.unconfirmed }) += 1;
        if anomaly == Anomaly::Difference {
            let all = if is_confirmed { &mut self.confirmed } else { &mut self.unconfirmed };
            merge_differences(all, describe().as_slice());
        }
        if is_confirmed { ComparisonOutcome::Other } else { ComparisonOutcome::Unconfirmed }
    }

    /// Returns the counts and the conclusions so far.
    pub fn stats(&self) -> RolloutStats {
        let RolloutLimits { max_mismatches, max_faults, .. } = self.limits;
        RolloutStats {
            differs: self.certainty(Anomaly::Difference, 0, max_mismatches),
            fails: self.certainty(Anomaly::Failure, max_faults, max_faults),
            // A new version starts cold, so on a busy node it is more often slow than the baseline.
            is_slow: self.certainty(Anomaly::Slowness, 0, 1000),
            awaited_targets: self.awaited.len() as u64,
            ..self.counts
        }
    }

    /// The tolerances are shares of all pairs, in permille.
    fn certainty(&self, anomaly: Anomaly, max_confirmed: u16, max_unconfirmed: u16) -> Certainty {
        let Tally { confirmed, unconfirmed, pending } = self.tallies[anomaly as usize];
        let pairs = self.pairs.max(self.limits.shadow_runs);
        let exceeds =
            |count: u64, permille: u16| count.saturating_mul(1000) > pairs.saturating_mul(permille.into());
        let noise = if anomaly == Anomaly::Failure { self.main_noise } else { self.noise };
        let excess = unconfirmed.saturating_sub(noise.saturating_mul(NOISE_WEIGHT));
        let excess = if exceeds(excess, max_unconfirmed) { excess } else { 0 };
        if exceeds(confirmed, max_confirmed) || excess >= PROVEN_EXCESS {
            Certainty::Proven
        } else if pending > 0 || excess >= SUSPICIOUS_EXCESS {
            Certainty::Suspected
        } else {
            Certainty::No
        }
    }

    /// Returns the differences that prove the versions different.
    pub fn differences(&self) -> &[Difference] {
        let is_frequent = self.confirmed.is_empty() && self.stats().differs == Certainty::Proven;
        if is_frequent { &self.unconfirmed } else { &self.confirmed }
    }
}
