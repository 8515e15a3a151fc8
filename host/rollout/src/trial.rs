//! Trials compare a candidate with the version that it replaces, on real calls. Every call finds its trial without
//! a lock.

mod hooks;
mod probation;
mod probes;
mod validators;

pub use probation::TrialInput;
pub use probes::ProbeRoute;

use crate::plugins::PluginIdentity;
use crate::samples::ProbeSamples;
use arc_swap::ArcSwap;
use muster_core::naming::TargetId;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{
    CallEffect, CallFailure, Difference, Evidence, Finding, ObservedCall, RolloutLimits, RolloutStage,
    RolloutStats, fingerprint, merge_differences,
};
use muster_wasm::{PluginError, PluginMeter, PluginVersion};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

type TrialList = Vec<(PluginIdentity, Arc<VersionTrial>)>;

/// The running trials, and the samples of the health checks that can be upgraded. Only the rollout task writes.
#[derive(Clone, Debug, Default)]
pub struct ActiveTrials {
    trials: Arc<ArcSwap<TrialList>>,
    samples: Arc<ArcSwap<BTreeMap<String, Arc<ProbeSamples>>>>,
}

impl ActiveTrials {
    /// Returns the trial of a plugin. Only health checks have one before their probation.
    pub fn get(&self, kind: PluginKind, name: &str) -> Option<Arc<VersionTrial>> {
        let trials = self.trials.load();
        trials
            .iter()
            .find(|(identity, _)| identity.0 == kind && identity.1 == name)
            .map(|(_, trial)| trial.clone())
    }

    /// Returns the samples of a health check, or `None` if it cannot be upgraded.
    pub fn samples(&self, name: &str) -> Option<Arc<ProbeSamples>> {
        self.samples.load().get(name).cloned()
    }

    /// Returns the samples of a health check, and starts collecting them if necessary.
    pub(crate) fn collect_samples(&self, name: &str) -> Arc<ProbeSamples> {
        self.samples(name).unwrap_or_else(|| {
            let mut all = BTreeMap::clone(&self.samples.load());
            let samples = all.entry(name.to_owned()).or_default().clone();
            self.samples.store(Arc::new(all));
            samples
        })
    }

    /// Replaces the trial of a plugin. Calls in flight finish with the trial that they started with.
    pub(crate) fn set(&self, identity: &PluginIdentity, trial: Option<Arc<VersionTrial>>) {
        let mut all = Vec::clone(&self.trials.load());
        all.retain(|(other, _)| other != identity);
        all.extend(trial.map(|trial| (identity.clone(), trial)));
        self.trials.store(Arc::new(all));
    }
}

/// One call of one version.
#[derive(Clone, Copy)]
pub struct TrialCall<'a> {
    /// The effect of its result, or its error.
    pub result: Result<CallEffect, &'a PluginError>,
    /// Its duration.
    pub elapsed: Duration,
}

impl TrialCall<'_> {
    /// Describes a call that has just ended. Returns `None` if it says nothing about the version.
    fn observed(&self, epoch: Instant) -> Option<ObservedCall> {
        let effect = self.result.map_or_else(|error| call_failure(error).map(CallEffect::Failure), Some)?;
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let start_us = micros(epoch.elapsed().saturating_sub(self.elapsed));
        Some(ObservedCall { effect, start_us, elapsed_us: micros(self.elapsed) })
    }
}

/// Returns `None` if the error says nothing about the version.
const fn call_failure(error: &PluginError) -> Option<CallFailure> {
    Some(match error {
        PluginError::Overloaded { .. } | PluginError::Disabled { .. } | PluginError::Stopped { .. } => {
            return None;
        }
        PluginError::Trap { .. } => CallFailure::Trap,
        PluginError::OutputTooLarge { .. } | PluginError::InvalidOutput { .. } => CallFailure::Invalid,
        PluginError::Fault { .. } | PluginError::NotGranted { .. } => CallFailure::Fault,
        PluginError::Deadline { .. } | PluginError::Cpu { .. } | PluginError::EndpointTimedOut { .. } => {
            CallFailure::Timeout
        }
        PluginError::Quarantined { .. } => CallFailure::Suspended,
    })
}

/// The findings of all stages of one candidate.
struct TrialRecord {
    started: Instant,
    evidence: Mutex<Evidence>,
    latency: PluginMeter,
    baseline_latency: PluginMeter,
    last_failure: Mutex<Option<String>>,
}

/// The trial of one candidate in one stage.
pub struct VersionTrial {
    /// The version that is being rolled out.
    pub candidate: PluginVersion,
    /// The version that it replaces.
    pub baseline: PluginVersion,
    stage: RolloutStage,
    record: Arc<TrialRecord>,
    probes: probes::ProbeSampler,
    /// Whether an operator has accepted the candidate's differences.
    is_accepted: AtomicBool,
    /// Number of extra probes that the stage asks for.
    missing_runs: AtomicU64,
}

impl std::fmt::Debug for VersionTrial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("VersionTrial").field("stage", &self.stage).finish_non_exhaustive()
    }
}

impl VersionTrial {
    /// Starts a stage. It continues the record of the `earlier` one, or else begins one for `targets`.
    pub(crate) fn new(
        [baseline, candidate]: [PluginVersion; 2],
        stage: RolloutStage,
        limits: &RolloutLimits,
        earlier: Option<&Self>,
        targets: &[TargetId],
    ) -> Self {
        let new_record = || TrialRecord {
            started: Instant::now(),
            evidence: Mutex::new(Evidence::new(limits.clone(), targets.iter().map(fingerprint))),
            latency: PluginMeter::default(),
            baseline_latency: PluginMeter::default(),
            last_failure: Mutex::default(),
        };
        let record = earlier.map_or_else(|| Arc::new(new_record()), |earlier| earlier.record.clone());
        lock(&record.evidence).begin_stage();
        Self {
            candidate,
            baseline,
            stage,
            record,
            probes: probes::ProbeSampler::new(limits),
            is_accepted: AtomicBool::new(false),
            missing_runs: AtomicU64::new(0),
        }
    }

    /// Returns whether the candidate is the active version.
    pub fn is_probation(&self) -> bool {
        self.stage == RolloutStage::Probation
    }

    /// Returns whether the previous version takes over a call of the active one that ended with `error`. An
    /// operator's quarantine covers both.
    pub fn needs_fallback(&self, error: &PluginError) -> bool {
        self.is_probation() && !matches!(error, PluginError::Disabled { .. })
    }

    /// Records the calls on one target. See [`Evidence::record`].
    pub fn record(
        &self,
        target: u64,
        candidate: TrialCall<'_>,
        baseline: Option<TrialCall<'_>>,
        describe: impl FnOnce() -> Option<Difference>,
    ) -> Finding {
        let Some(observed) = candidate.observed(self.record.started) else { return Finding::Other };
        match (candidate.result, baseline.and_then(|call| Some((call.result.ok()?, call.elapsed)))) {
            // Different results take different time, which is no malfunction.
            (Ok(effect), Some((expected, elapsed))) if effect == expected => {
                self.record.latency.record_call(candidate.elapsed);
                self.record.baseline_latency.record_call(elapsed);
            }
            (Err(error), Some(_)) if !matches!(error, PluginError::Quarantined { .. }) => {
                *lock(&self.record.last_failure) = Some(error.to_string());
            }
            _ => {}
        }
        self.evidence().record(
            target,
            observed,
            baseline.and_then(|call| call.observed(self.record.started)),
            describe,
        )
    }

    /// Passes the state of the rollout to the calls.
    pub(crate) fn update(&self, is_accepted: bool, missing_runs: u64) {
        self.is_accepted.store(is_accepted, Ordering::Relaxed);
        self.missing_runs.store(missing_runs, Ordering::Relaxed);
    }

    /// Adds the proven differences to `all`.
    pub(crate) fn collect_differences(&self, all: &mut Vec<Difference>) {
        merge_differences(all, self.evidence().differences());
    }

    /// Returns the statistics so far.
    pub(crate) fn stats(&self) -> RolloutStats {
        let stats = self.evidence().stats();
        let [p99_us, active_p99_us] =
            [&self.record.latency, &self.record.baseline_latency].map(|meter| meter.snapshot().p99_us);
        RolloutStats { p99_us, active_p99_us, ..stats }
    }

    /// Returns the latest failure that the baseline did not share.
    pub(crate) fn last_failure(&self) -> Option<String> {
        lock(&self.record.last_failure).clone()
    }

    fn is_accepted(&self) -> bool {
        self.is_accepted.load(Ordering::Relaxed)
    }

    fn evidence(&self) -> MutexGuard<'_, Evidence> {
        lock(&self.record.evidence)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}
