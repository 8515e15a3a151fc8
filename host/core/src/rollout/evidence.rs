//! Decides from live calls whether a candidate differs, fails or is slow, and tells such a defect from noise.
//!
//! The evidence is pairs of calls on one *target*, such as an instance: a call of the *candidate*, the new
//! version, and a call of the *baseline*, the version that the candidate replaces. An *anomaly* is a pair in
//! which the candidate differs, fails or is slow. A *streak* is the same anomaly in a row on one target.
//!
//! A target can change between the two calls, and a busy node can delay either call. For example, 10.0.0.5
//! stops at 10:00:00 between the two probes, so only one version passes that instance. An anomaly is
//! therefore proven only in these cases:
//!
//! - The anomaly repeats on one target while the baseline is steady there, such as five times on 10.0.0.5.
//! - The candidate keeps giving a result that the baseline never gives on that target (`novelty.rs`).
//! - The anomaly is much more frequent than the baseline's own changes, which measure the noise.
//! - The candidate traps or returns invalid output on a target on which the baseline has never failed.
//!
//! Change this file for the strength of these proofs. The operator's tolerances are in `limits.rs`, the parts
//! of a verdict that are compared in `verdict.rs`, and the pause or rollback that follows a proof in
//! `mod.rs`. `host/rollout/src/trial` makes the calls.

use super::call::{CallEffect, CallFailure, ObservedCall};
use super::difference::{Difference, merge_differences};
use super::limits::RolloutLimits;
use super::novelty::Novelty;
use super::stats::{Certainty, RolloutStats};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// Length of a streak that confirms an anomaly. Twice as many are needed once the baseline has changed on the
/// target, because that target may be flapping.
const CONFIRMATIONS: u32 = 5;
/// Maximum number of repetitions that [`ComparisonOutcome::Unconfirmed`] asks for in a row.
pub const MAX_REPETITIONS: u32 = 2 * CONFIRMATIONS;
/// Number of unconfirmed anomalies that one change of the baseline's result explains.
const NOISE_WEIGHT: u64 = 4;
/// Number of unexplained anomalies that raises a suspicion.
const SUSPICIOUS_EXCESS: u64 = 2;
/// Number of unexplained anomalies that proves a defect. Noise alone reaches this number in about one rollout
/// in a thousand.
const PROVEN_EXCESS: u64 = 10;
/// Maximum number of targets that are remembered. At this limit, the records of all targets are dropped, and
/// only the totals stay.
const MAX_TARGETS: usize = 200_000;

/// The conclusion from one pair of calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ComparisonOutcome {
    /// The versions agree.
    Agreed,
    /// There is an anomaly, and both calls should be repeated to confirm it.
    Unconfirmed,
    /// The calls cannot be compared, or repeating them would add nothing.
    Other,
}

/// The way in which the candidate's call was worse than, or different from, the baseline's call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Anomaly {
    Difference,
    Failure,
    Slowness,
}

/// The counts of one kind of anomaly, over all targets.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    /// Occurrences that a streak or another proof has confirmed.
    confirmed: u64,
    /// Occurrences in streaks that were still too short. They count only by their frequency.
    unconfirmed: u64,
    /// Targets on which a confirmation is in progress.
    pending: u64,
}

/// What the earlier pairs of calls have shown on one target.
#[derive(Clone, Copy, Debug)]
struct TargetRecord {
    /// The baseline's latest effect.
    baseline: CallEffect,
    /// Whether the baseline's effect has ever changed, so that the target may be flapping.
    has_changed: bool,
    has_baseline_failed: bool,
    /// The latest anomaly, and how often that anomaly has occurred in a row with a steady baseline.
    streak: Option<(Anomaly, u32)>,
    novelty: Novelty,
}

impl TargetRecord {
    const fn confirmations(&self) -> u32 {
        if self.has_changed { MAX_REPETITIONS } else { CONFIRMATIONS }
    }

    /// Returns the anomaly that more calls on this target could still confirm or clear.
    fn pending(&self) -> Option<Anomaly> {
        match self.streak {
            Some((anomaly, count)) if count < self.confirmations() => Some(anomaly),
            _ => self.has_pending_novelty().then_some(Anomaly::Difference),
        }
    }

    /// Returns whether a novel result needs more calls. That matters only on a target that has changed: while
    /// the baseline is steady, a streak confirms a difference sooner.
    const fn has_pending_novelty(&self) -> bool {
        self.has_changed && self.novelty.is_pending()
    }

    /// Records the baseline's effect, and returns whether the part on which the versions differ has changed.
    ///
    /// For example, if the baseline passes a target that the candidate fails, a changed fact in the
    /// baseline's verdict does not explain that difference.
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

/// The live calls of one candidate on one member, in all stages of the rollout.
///
/// Targets are identified by a number that the caller chooses, such as a fingerprint of the probed instance.
#[derive(Debug)]
pub struct Evidence {
    limits: RolloutLimits,
    targets: BTreeMap<u64, TargetRecord>,
    /// Targets that are yet to be compared.
    awaited: BTreeSet<u64>,
    /// Indexed by [`Anomaly`].
    tallies: [Tally; 3],
    /// Changes of the baseline's effect, over all targets. They explain differences and slow calls.
    noise: u64,
    /// Changes of the baseline's effect that concern more than details. Only these explain failures.
    main_noise: u64,
    /// Pairs of calls, plus the responses in probation. The tolerances are shares of this number.
    pairs: u64,
    /// Whether the candidate is active, so that only its malfunctions count.
    is_probation: bool,
    /// End of the latest call that began a streak of slow calls or timeouts, in microseconds.
    last_delay_end: u64,
    counts: RolloutStats,
    /// Descriptions of the confirmed differences, for the operator.
    confirmed: Vec<Difference>,
    /// Descriptions of the other differences, which are shown if only their frequency is the proof.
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

    /// Ends the comparison of results at the activation, and resets the counts that measure progress. The
    /// failures so far still count.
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

    /// Stops waiting for `targets`, which share the probe of a target that was just compared.
    ///
    /// For example, a provider with 40 interfaces is probed once for all 40 instances. That is one
    /// comparison, so the other 39 add no evidence.
    pub fn cover(&mut self, targets: impl IntoIterator<Item = u64>) {
        for target in targets {
            self.awaited.remove(&target);
        }
    }

    /// Records a pair of calls on `target`, and returns whether the caller should repeat the calls.
    ///
    /// `baseline` is `None` if that version was not called. `describe` builds the difference for the
    /// operator, and is called only if the results differ.
    pub fn record(
        &mut self,
        target: u64,
        candidate: ObservedCall,
        baseline: Option<ObservedCall>,
        describe: impl FnOnce() -> Option<Difference>,
    ) -> ComparisonOutcome {
        // An error that the candidate returns is its judgement, like any result, and no malfunction. For
        // example, a lookup has no other way to refuse an input.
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
            // The novel result replaces the target's earlier difference, which may show only the flapping.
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

    /// Classifies a pair of calls, and extends or ends the target's streak.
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
            // The baseline has failed, so the target or its settings may be at fault. One service with broken
            // settings must not block the rollout for all other services.
            _ if baseline.effect.main().is_none() => return ComparisonOutcome::Other,
            // A suspended candidate was not called. That only continues a streak of its failures.
            CallEffect::Failure(CallFailure::Suspended) if !matches!(streak, Some((Anomaly::Failure, _))) => {
                return ComparisonOutcome::Other;
            }
            CallEffect::Failure(failure) => {
                self.counts.count_failure(failure);
                // A busy node explains neither a trap nor invalid output, so no repetition is needed.
                if matches!(failure, CallFailure::Trap | CallFailure::Invalid) && !record.has_baseline_failed
                {
                    self.tallies[Anomaly::Failure as usize].confirmed += 1;
                    return ComparisonOutcome::Other;
                }
                Anomaly::Failure
            }
            // Details that the baseline has just changed itself are not compared.
            effect if effect != baseline.effect && (is_main_change || !is_change) => {
                // A first difference in details alone is still counted as agreement in the statistics.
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
            // One stall of the node delays all calls in flight, and counts once. For example, 50 calls that
            // time out together at 10:00:00 are one anomaly.
            if candidate.start_us < self.last_delay_end {
                return ComparisonOutcome::Other;
            }
            self.last_delay_end = candidate.start_us.saturating_add(candidate.elapsed_us);
        }
        if is_change {
            record.streak = Some((anomaly, 0));
            // The candidate's call may have come before the target's change, so the streak starts at zero.
            // Repeating the calls is useless if the baseline keeps changing.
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
            // A new version starts cold, so on a busy node that version is more often slow than the baseline.
            // With a tolerance of 100%, only a streak proves slowness.
            is_slow: self.certainty(Anomaly::Slowness, 0, 1000),
            awaited_targets: self.awaited.len() as u64,
            ..self.counts
        }
    }

    /// Weighs one kind of anomaly over all targets.
    ///
    /// `max_confirmed` and `max_unconfirmed` are the tolerated shares of all pairs, in permille. For example,
    /// after 200 pairs with 14 unconfirmed differences and one change of the baseline, 10 differences are
    /// unexplained. That exceeds a tolerance of 2%, and reaches `PROVEN_EXCESS`.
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

    /// Returns the differences that prove the versions different: the confirmed differences, or the
    /// unconfirmed differences if their frequency is the only proof.
    pub fn differences(&self) -> &[Difference] {
        let is_frequent = self.confirmed.is_empty() && self.stats().differs == Certainty::Proven;
        if is_frequent { &self.unconfirmed } else { &self.confirmed }
    }
}
