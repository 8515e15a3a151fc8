//! Selects the probes in which both versions of a health check are called.

use super::VersionTrial;
use muster_core::naming::ProbeJob;
use muster_core::rollout::{RolloutLimits, fingerprint};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// Maximum number of concurrent shadow calls per candidate. Further ones are skipped.
const MAX_SHADOW_CALLS: usize = 64;
/// Of these, the number that sampling leaves to targets that still need a comparison. Probes are due in the
/// same order every time, so samples would otherwise crowd out the end of a burst forever.
const RESERVED_SHADOW_CALLS: usize = MAX_SHADOW_CALLS / 2;
/// Maximum number of targets that get extra probes at the same time.
const MAX_REPEATED_TARGETS: usize = 4;

pub(super) struct ProbeSampler {
    shadow_share: u64,
    probes: AtomicU64,
    shadows: Arc<Semaphore>,
    repetitions: Semaphore,
    allows_sharing: AtomicBool,
}

impl ProbeSampler {
    pub(super) fn new(limits: &RolloutLimits) -> Self {
        Self {
            shadow_share: limits.shadow_share.into(),
            probes: AtomicU64::new(0),
            shadows: Arc::new(Semaphore::new(MAX_SHADOW_CALLS)),
            repetitions: Semaphore::new(MAX_REPEATED_TARGETS),
            allows_sharing: AtomicBool::new(true),
        }
    }

    /// Samples the shadow share evenly.
    /// Steps of the golden ratio have no period, so no target is always skipped.
    fn should_sample(&self) -> bool {
        let position = self.probes.fetch_add(1, Ordering::Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        position / (u64::MAX / 1000 + 1) < self.shadow_share
            && self.shadows.available_permits() > RESERVED_SHADOW_CALLS
    }
}

impl VersionTrial {
    /// Returns a permit if the candidate runs alongside the active one in the probe `job`.
    /// `has_capacity`: whether shadow calls may start.
    pub fn shadow_permit(
        &self,
        job: &ProbeJob,
        has_capacity: impl Fn() -> bool,
    ) -> Option<OwnedSemaphorePermit> {
        if self.is_probation || self.probes.shadow_share == 0 {
            return None;
        }
        // Sampling alone would prolong the trial of a small service, and could miss a target.
        let is_behind = || self.missing_runs.load(Ordering::Relaxed) > 0;
        let is_awaited = || {
            let evidence = self.evidence();
            evidence.needs_comparison(fingerprint(&job.id))
                || job.shared_targets.iter().any(|id| evidence.awaits(fingerprint(id)))
        };
        let is_sampled = self.probes.should_sample() || is_behind() || is_awaited();
        (is_sampled && has_capacity()).then(|| self.probes.shadows.clone().try_acquire_owned().ok())?
    }

    /// Records a comparison in which the baseline's result was shareable. If the candidate's `is_shareable`
    /// too, that covers the shared targets of `job`. Otherwise each needs a probe of its own.
    pub fn record_shared_targets(&self, job: &ProbeJob, is_shareable: bool) {
        if is_shareable {
            self.evidence().cover(job.shared_targets.iter().map(fingerprint));
        } else if !job.shared_targets.is_empty() {
            self.probes.allows_sharing.store(false, Ordering::Relaxed);
        }
    }

    /// Returns whether instances may share the results of the active version during this stage.
    pub fn allows_sharing(&self) -> bool {
        self.probes.allows_sharing.load(Ordering::Relaxed)
    }

    /// Returns a permit for extra probes of a target, unless enough are running.
    pub fn repetition_permit(&self) -> Option<SemaphorePermit<'_>> {
        self.probes.repetitions.try_acquire().ok()
    }

    /// Returns whether the stage needs an extra probe, which the caller then makes.
    /// A target on which the versions do not agree gets one only once the differences are accepted.
    pub fn claim_missing_run(&self, has_agreed: bool) -> bool {
        (has_agreed || self.is_accepted())
            && self
                .missing_runs
                .try_update(Ordering::Relaxed, Ordering::Relaxed, |runs| runs.checked_sub(1))
                .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_of_a_burst_leave_calls_for_uncompared_targets() {
        let sampler = ProbeSampler::new(&RolloutLimits::default());
        let sampled = (0..1_000).filter(|_| sampler.should_sample());
        let running: Vec<_> = sampled.filter_map(|_| sampler.shadows.try_acquire().ok()).collect();
        assert!(!running.is_empty());
        assert_eq!(sampler.shadows.available_permits(), RESERVED_SHADOW_CALLS);
    }
}
