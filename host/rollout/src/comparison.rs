//! Trials compare a candidate with another version on real probes: routing and statistics. Every probe finds
//! its trial without a lock.

use crate::samples::ProbeSamples;
use crate::validation::inconclusive;
use arc_swap::ArcSwap;
use muster_core::plugin::{Descriptor, Target, Verdict};
use muster_core::rollout::{
    Difference, RolloutLimits, RolloutStage, RolloutStats, merge_differences, share_position, verdicts_agree,
};
use muster_wasm::{HealthCheck, PluginError, PluginMeter};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// Maximum number of concurrent shadow calls per candidate. Further ones are skipped.
const MAX_SHADOW_CALLS: usize = 64;
/// Maximum number of targets that get extra comparisons at the same time.
const MAX_CATCHING_UP: usize = 4;

/// The samples of a health check, and its trial if one is running.
type ObservedCheck = (Arc<ProbeSamples>, Option<Arc<VersionTrial>>);

/// The health checks that can be upgraded, by name.
#[derive(Clone, Debug, Default)]
pub struct ActiveTrials(Arc<ArcSwap<BTreeMap<String, ObservedCheck>>>);

impl ActiveTrials {
    /// Returns the samples and the trial of the plugin `name`, or `None` if it cannot be upgraded.
    pub fn get(&self, name: &str) -> Option<ObservedCheck> {
        self.0.load().get(name).cloned()
    }

    /// Returns the samples of a plugin, and starts collecting them if necessary.
    pub(crate) fn samples(&self, name: &str) -> Arc<ProbeSamples> {
        self.get(name).map_or_else(|| self.set(name, None), |(samples, _)| samples)
    }

    /// Sets the trial of a plugin and returns its samples. Only the rollout task writes.
    pub(crate) fn set(&self, name: &str, trial: Option<Arc<VersionTrial>>) -> Arc<ProbeSamples> {
        let mut all = BTreeMap::clone(&self.0.load());
        let entry = all.entry(name.to_owned()).or_default();
        entry.1 = trial;
        let samples = entry.0.clone();
        self.0.store(Arc::new(all));
        samples
    }
}

/// The inactive version's role in one probe.
pub enum ProbeRoute {
    /// It is not called.
    Active,
    /// It runs alongside the active version, and is only compared.
    Shadow(OwnedSemaphorePermit),
    /// Its verdict is used if it has the same effect as the active version's.
    Canary,
}

/// The parts of a call that are counted.
#[derive(Clone, Copy)]
pub struct TrialCall<'a> {
    /// The verdict, or the fault of the plugin.
    pub result: Result<&'a Verdict, &'a PluginError>,
    /// The duration of the call.
    pub elapsed: Duration,
}

impl TrialCall<'_> {
    /// Returns whether the version failed on this target. Overload, an operator's quarantine and shutdown do
    /// not count.
    fn has_failed(&self) -> bool {
        use PluginError::{Disabled, Overloaded, Stopped};
        self.result.is_err_and(|error| !matches!(error, Overloaded { .. } | Disabled { .. } | Stopped { .. }))
    }
}

/// Returns whether an error counts against the version. Timeouts of third-party endpoints are compared
/// instead.
fn is_version_fault(error: &PluginError) -> bool {
    use PluginError::{Disabled, EndpointTimedOut, Overloaded, Quarantined, Stopped};
    !matches!(
        error,
        Overloaded { .. } | Quarantined { .. } | Disabled { .. } | EndpointTimedOut { .. } | Stopped { .. }
    )
}

/// The trial of one candidate in one stage.
pub struct VersionTrial {
    /// The inactive version: the candidate, or the previous version during probation.
    pub check: HealthCheck,
    /// The descriptor of that version.
    pub descriptor: Arc<Descriptor>,
    stage: RolloutStage,
    limits: RolloutLimits,
    started: Instant,
    /// The position of the first target that was probed in canary. It is in the share, however small that is.
    first_canary: OnceLock<u64>,
    catching_up: Semaphore,
    probes: AtomicU64,
    shadows: Arc<Semaphore>,
    verdicts: AtomicU64,
    agreed: AtomicU64,
    disagreed: AtomicU64,
    traps: AtomicU64,
    timeouts: AtomicU64,
    faults: AtomicU64,
    latency: PluginMeter,
    active_latency: PluginMeter,
    example: OnceLock<String>,
    differences: Mutex<Vec<Difference>>,
}

impl std::fmt::Debug for VersionTrial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("VersionTrial")
            .field("stage", &self.stage)
            .field("seen", &self.stats())
            .finish_non_exhaustive()
    }
}

impl VersionTrial {
    pub(crate) fn new(check: HealthCheck, stage: RolloutStage, limits: RolloutLimits) -> Self {
        let zero = || AtomicU64::new(0);
        Self {
            descriptor: check.descriptor(),
            check,
            stage,
            limits,
            started: Instant::now(),
            first_canary: OnceLock::new(),
            catching_up: Semaphore::new(MAX_CATCHING_UP),
            probes: zero(),
            shadows: Arc::new(Semaphore::new(MAX_SHADOW_CALLS)),
            verdicts: zero(),
            agreed: zero(),
            disagreed: zero(),
            traps: zero(),
            timeouts: zero(),
            faults: zero(),
            latency: PluginMeter::default(),
            active_latency: PluginMeter::default(),
            example: OnceLock::new(),
            differences: Mutex::default(),
        }
    }

    /// Returns the inactive version's role in the next probe of `target`. `has_capacity`: whether shadow calls
    /// may start.
    pub fn route(&self, target: &Target, has_capacity: impl Fn() -> bool) -> ProbeRoute {
        let is_sampled = match self.stage {
            RolloutStage::Canary if self.is_in_canary(target) => return ProbeRoute::Canary,
            RolloutStage::Canary => self.is_behind(),
            _ => self.limits.shadow_share > 0 && (self.should_sample() || self.is_behind()),
        };
        let permit = (is_sampled && has_capacity()).then(|| self.shadows.clone().try_acquire_owned().ok());
        permit.flatten().map_or(ProbeRoute::Active, ProbeRoute::Shadow)
    }

    fn is_in_canary(&self, target: &Target) -> bool {
        let position = share_position(target);
        position < u64::from(self.limits.canary_share)
            || position == *self.first_canary.get_or_init(|| position)
    }

    /// Samples the shadow share evenly. Steps of the golden ratio have no period, so no target is always
    /// skipped.
    fn should_sample(&self) -> bool {
        let position = self.probes.fetch_add(1, Ordering::Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        position / (u64::MAX / 1000 + 1) < u64::from(self.limits.shadow_share)
    }

    /// Returns whether shadow or canary has fewer runs than it needs to end on time. The runs are spread over
    /// three quarters of the stage, which leaves room for the interval between probes.
    pub fn is_behind(&self) -> bool {
        let done = match self.stage {
            RolloutStage::Shadow => {
                self.agreed.load(Ordering::Relaxed) + self.disagreed.load(Ordering::Relaxed)
            }
            RolloutStage::Canary => self.verdicts.load(Ordering::Relaxed),
            _ => return false,
        };
        let (runs, time) = self.limits.requirements(self.stage);
        let due = u128::from(runs) * self.started.elapsed().as_millis() * 4 / u128::from(time.0.max(1)) / 3;
        done < runs && u128::from(done) < due
    }

    /// Returns a permit for extra comparisons, unless enough are running.
    pub fn catch_up_permit(&self) -> Option<SemaphorePermit<'_>> {
        self.catching_up.try_acquire().ok()
    }

    /// Returns whether the previous version must stand in for this call of the active one. An operator's
    /// quarantine covers both.
    pub fn needs_fallback(&self, active: &TrialCall<'_>) -> bool {
        self.stage == RolloutStage::Probation
            && active.result.is_err_and(|error| !matches!(error, PluginError::Disabled { .. }))
    }

    /// Records the calls of one probe. Returns whether the versions agree, or `None` if they cannot be compared.
    ///
    /// If both fail, the target or its settings are at fault. This keeps one service that breaks every
    /// version from blocking a rollout.
    pub fn record(
        &self,
        target: &Target,
        active: Option<TrialCall<'_>>,
        other: Option<TrialCall<'_>>,
    ) -> Option<bool> {
        let is_active = self.stage == RolloutStage::Probation;
        let (candidate, baseline) = if is_active { (active?, other) } else { (other?, active) };
        self.count(&candidate, baseline.as_ref());
        let baseline = baseline?;
        let expected = baseline.result.ok()?;
        let difference = match candidate.result {
            Ok(verdict) if verdicts_agree(verdict.outcome, expected.outcome) => {
                // Different verdicts take different time, which is no malfunction.
                self.latency.record_call(candidate.elapsed);
                self.active_latency.record_call(baseline.elapsed);
                self.agreed.fetch_add(1, Ordering::Relaxed);
                return Some(true);
            }
            Ok(verdict) => Difference::health(target, false, expected, verdict),
            Err(error @ PluginError::EndpointTimedOut { .. }) if !is_active => {
                Difference::health(target, false, expected, &inconclusive(error))
            }
            Err(_) => return None,
        };
        merge_differences(
            &mut self.differences.lock().unwrap_or_else(PoisonError::into_inner),
            &[difference],
        );
        self.disagreed.fetch_add(1, Ordering::Release);
        Some(false)
    }

    fn count(&self, candidate: &TrialCall<'_>, other: Option<&TrialCall<'_>>) {
        let counter = match candidate.result {
            Ok(_) => &self.verdicts,
            Err(error) if !is_version_fault(error) || other.is_some_and(TrialCall::has_failed) => return,
            Err(error) => {
                let _ = self.example.set(error.to_string());
                match error {
                    PluginError::Trap { .. } => &self.traps,
                    PluginError::Deadline { .. } | PluginError::Cpu { .. } => &self.timeouts,
                    _ => &self.faults,
                }
            }
        };
        counter.fetch_add(1, Ordering::Release);
    }

    /// Adds the instances on which the versions have disagreed to `all`.
    pub(crate) fn collect_differences(&self, all: &mut Vec<Difference>) {
        merge_differences(all, &self.differences.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Returns the statistics so far.
    pub(crate) fn stats(&self) -> RolloutStats {
        let load = |counter: &AtomicU64| counter.load(Ordering::Acquire);
        RolloutStats {
            responses: load(&self.verdicts),
            agreed: load(&self.agreed),
            disagreed: load(&self.disagreed),
            traps: load(&self.traps),
            timeouts: load(&self.timeouts),
            faults: load(&self.faults),
            p99_us: self.latency.snapshot().p99_us,
            active_p99_us: self.active_latency.snapshot().p99_us,
            ..RolloutStats::default()
        }
    }

    /// Returns the first failure.
    pub(crate) fn example(&self) -> Option<&str> {
        self.example.get().map(String::as_str)
    }
}
