//! Trials compare a candidate with another version on real probes: routing and statistics. Every probe reads
//! them without a lock.

use arc_swap::{ArcSwap, Guard};
use muster_core::plugin::{Descriptor, Outcome, Target};
use muster_core::rollout::{
    RolloutStage, RolloutStats, VerdictTrust, in_share, verdict_trust, verdicts_agree,
};
use muster_wasm::{CheckCall, HealthCheck, PluginError, PluginMeter};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of concurrent shadow calls per candidate. Further ones are skipped.
const MAX_SHADOW_CALLS: usize = 64;

/// The running trials, by plugin name.
#[derive(Clone, Debug, Default)]
pub struct ActiveTrials(Arc<ArcSwap<BTreeMap<String, Arc<VersionTrial>>>>);

impl ActiveTrials {
    /// Returns the trial of the plugin `name`. Usually there is none.
    pub fn get(&self, name: &str) -> Option<Arc<VersionTrial>> {
        let all: Guard<_> = self.0.load();
        if all.is_empty() { None } else { all.get(name).cloned() }
    }

    pub(crate) fn set(&self, name: &str, trial: Option<Arc<VersionTrial>>) {
        let mut all = BTreeMap::clone(&self.0.load());
        match trial {
            Some(trial) => drop(all.insert(name.to_owned(), trial)),
            None => drop(all.remove(name)),
        }
        self.0.store(Arc::new(all));
    }
}

/// The candidate's role in one probe.
pub enum ProbeRoute {
    /// It is not called.
    Active,
    /// It runs alongside the active version.
    Shadow(OwnedSemaphorePermit),
    /// It decides the verdict.
    Canary,
    /// It is the active version and decides the verdict.
    Probation,
    /// Like `Probation`, with the previous version running alongside.
    Watched(OwnedSemaphorePermit),
}

/// The parts of a call that are counted.
pub struct TrialCall<'a> {
    /// The outcome, or the fault of the plugin.
    pub result: Result<Outcome, &'a PluginError>,
    /// The duration of the call.
    pub elapsed: Duration,
}

impl TrialCall<'_> {
    fn outcome(&self) -> Option<Outcome> {
        self.result.ok()
    }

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
    shadow_share: u64,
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
    /// Whether a fault-injection test is running.
    injecting_faults: AtomicBool,
    has_passed: AtomicBool,
    fault_test_passed: AtomicBool,
    fault_test_failed: AtomicBool,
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
    pub(crate) fn new(check: HealthCheck, stage: RolloutStage, shadow_share: u16) -> Self {
        let zero = || AtomicU64::new(0);
        Self {
            descriptor: check.descriptor(),
            check,
            stage,
            shadow_share: shadow_share.into(),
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
            injecting_faults: AtomicBool::new(false),
            has_passed: AtomicBool::new(false),
            fault_test_passed: AtomicBool::new(false),
            fault_test_failed: AtomicBool::new(false),
        }
    }

    /// Returns the candidate's role in the next probe of `target`.
    ///
    /// `is_disabled`: an operator has quarantined the plugin, so it must cause no health transitions.
    /// `has_capacity`: whether shadow calls may start.
    pub fn route(&self, target: &Target, is_disabled: bool, has_capacity: impl Fn() -> bool) -> ProbeRoute {
        let acquire = || self.shadows.clone().try_acquire_owned().ok().filter(|_| has_capacity());
        let shadow = || acquire().map_or(ProbeRoute::Active, ProbeRoute::Shadow);
        match self.stage {
            RolloutStage::Shadow if self.should_sample() => shadow(),
            RolloutStage::Canary { share } if in_share(target, share) && is_disabled => shadow(),
            RolloutStage::Canary { share } if in_share(target, share) => ProbeRoute::Canary,
            RolloutStage::Probation if self.should_sample() => {
                acquire().map_or(ProbeRoute::Probation, ProbeRoute::Watched)
            }
            RolloutStage::Probation => ProbeRoute::Probation,
            _ => ProbeRoute::Active,
        }
    }

    /// Samples the shadow share evenly across probes, and over time across all targets.
    fn should_sample(&self) -> bool {
        let nth = self.probes.fetch_add(1, Ordering::Relaxed) % 1_000_000;
        nth * self.shadow_share / 1000 != (nth + 1) * self.shadow_share / 1000
    }

    /// Returns whether the other version need not be called. An operator's quarantine also covers the
    /// previous version.
    pub fn is_sufficient(&self, candidate: &TrialCall<'_>) -> bool {
        let is_disabled = matches!(candidate.result, Err(PluginError::Disabled { .. }));
        is_disabled || verdict_trust(self.stage, candidate.outcome()) == VerdictTrust::Trusted
    }

    /// Records the candidate's call and, unless its verdict was sufficient, that of the other version.
    ///
    /// If both fail, the target or its settings are at fault. This keeps one service that breaks every
    /// version from blocking a rollout.
    pub fn record_probe(&self, target: &Target, candidate: &TrialCall<'_>, other: Option<&TrialCall<'_>>) {
        self.count(candidate, other);
        // During probation the previous version is called only after a failure, so there is nothing to
        // compare.
        if let Some(active) = other.filter(|_| self.stage != RolloutStage::Probation) {
            self.compare(target, candidate, active);
        }
    }

    /// Records a probe during probation, with the previous version's concurrent call.
    pub fn record_probation_probe(
        &self,
        target: &Target,
        candidate: &TrialCall<'_>,
        previous: &TrialCall<'_>,
    ) {
        self.count(candidate, Some(previous));
        self.compare(target, candidate, previous);
    }

    /// Returns whether the fault-injection test is still outstanding.
    pub fn needs_fault_test(&self) -> bool {
        !self.fault_test_passed.load(Ordering::Relaxed) && !self.fault_test_failed.load(Ordering::Relaxed)
    }

    /// Repeats a passed probe with injected faults to check that the candidate detects them. Runs once.
    pub async fn run_fault_test(&self, call: CheckCall) {
        if self.injecting_faults.swap(true, Ordering::AcqRel) {
            return;
        }
        let (address, port) = (call.target.address.clone(), call.target.port);
        match self.check.test_injected_faults(call).await {
            Ok(was_healthy) => self.fault_test_passed.store(was_healthy, Ordering::Relaxed),
            Err(failure) => {
                let _ = self.example.set(format!("{address}:{port}: {failure}"));
                self.fault_test_failed.store(true, Ordering::Relaxed);
            }
        }
        self.injecting_faults.store(false, Ordering::Release);
    }

    fn count(&self, candidate: &TrialCall<'_>, other: Option<&TrialCall<'_>>) {
        let increment = |counter: &AtomicU64| {
            counter.fetch_add(1, Ordering::Relaxed);
        };
        match candidate.result {
            Ok(outcome) => {
                self.has_passed.fetch_or(outcome == Outcome::Passed, Ordering::Relaxed);
                self.latency.record_call(candidate.elapsed);
                increment(&self.verdicts);
            }
            Err(error) if !is_version_fault(error) || other.is_some_and(TrialCall::has_failed) => {}
            Err(error) => {
                increment(match error {
                    PluginError::Trap { .. } => &self.traps,
                    PluginError::Deadline { .. } | PluginError::Cpu { .. } => &self.timeouts,
                    _ => &self.faults,
                });
                let _ = self.example.set(error.to_string());
            }
        }
    }

    fn compare(&self, target: &Target, candidate: &TrialCall<'_>, active: &TrialCall<'_>) {
        let increment = |counter: &AtomicU64| {
            counter.fetch_add(1, Ordering::Relaxed);
        };
        self.record_active_latency(active);
        let agree = match candidate.result {
            Err(PluginError::EndpointTimedOut { .. }) => active.result.is_ok().then_some(false),
            _ => verdicts_agree(candidate.outcome(), active.outcome()),
        };
        match agree {
            Some(true) => increment(&self.agreed),
            Some(false) => {
                increment(&self.disagreed);
                let label = |outcome: Option<Outcome>| outcome.map_or("nothing", Outcome::as_str);
                let (new, old) = (label(candidate.outcome()), label(active.outcome()));
                let (address, port) = (&target.address, target.port);
                let role = if self.stage == RolloutStage::Probation { "former" } else { "active" };
                let _ = self.example.set(format!("{address}:{port}: {new}, the {role} version says {old}"));
            }
            None => {}
        }
    }

    /// Records the active version's latency as the baseline for the candidate.
    pub fn record_active_latency(&self, active: &TrialCall<'_>) {
        if active.result.is_ok() {
            self.active_latency.record_call(active.elapsed);
        }
    }

    /// Returns the statistics so far.
    pub(crate) fn stats(&self) -> RolloutStats {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        RolloutStats {
            responses: load(&self.verdicts),
            agreed: load(&self.agreed),
            disagreed: load(&self.disagreed),
            traps: load(&self.traps),
            timeouts: load(&self.timeouts),
            faults: load(&self.faults),
            missed_fault: self.fault_test_failed.load(Ordering::Relaxed),
            fault_injection_pending: self.has_passed.load(Ordering::Relaxed) && self.needs_fault_test(),
            p99_us: self.latency.snapshot().p99_us,
            active_p99_us: self.active_latency.snapshot().p99_us,
        }
    }

    /// Returns the first failure or disagreement.
    pub(crate) fn example(&self) -> Option<&str> {
        self.example.get().map(String::as_str)
    }
}
