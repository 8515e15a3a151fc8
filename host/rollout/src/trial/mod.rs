//! Trials compare a candidate with the version that it replaces on real calls, and supervise it in probation.
//! Every call finds its trial without a lock.

mod hooks;
mod probation;
mod probes;

use crate::call_log::CallLog;
use crate::call_result::failure_text;
use crate::plugins::PluginIdentity;
use arc_swap::ArcSwap;
use muster_core::naming::TargetId;
use muster_core::rollout::{
    CallEffect, CallFailure, ComparisonOutcome, Difference, Evidence, ObservedCall, RolloutLimits,
    RolloutStats, fingerprint, merge_differences,
};
use muster_core::verdicts::plugin::PluginKind;
use muster_wasm::{PluginError, PluginMeter, PluginVersion};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

type ByPlugin<T> = Vec<(PluginIdentity, Arc<T>)>;

/// The running trials, and the real calls of the plugins that can be upgraded. Only the rollout task writes.
#[derive(Clone, Debug, Default)]
pub struct ActiveTrials {
    trials: Arc<ArcSwap<ByPlugin<VersionTrial>>>,
    pub(crate) logs: Arc<ArcSwap<ByPlugin<CallLog>>>,
}

fn find<T>(all: &ArcSwap<ByPlugin<T>>, kind: PluginKind, name: &str) -> Option<Arc<T>> {
    all.load()
        .iter()
        .find(|(identity, _)| identity.0 == kind && identity.1 == name)
        .map(|(_, item)| item.clone())
}

impl ActiveTrials {
    /// Returns the trial of a plugin. Only health checks have one before their probation.
    pub fn get(&self, kind: PluginKind, name: &str) -> Option<Arc<VersionTrial>> {
        find(&self.trials, kind, name)
    }

    /// Returns the real calls of a plugin, or `None` if it is not expected to get a new version.
    pub fn calls(&self, kind: PluginKind, name: &str) -> Option<Arc<CallLog>> {
        find(&self.logs, kind, name)
    }

    /// Returns the real calls of a plugin, and starts keeping them if necessary.
    pub(crate) fn keep_calls(&self, identity: &PluginIdentity) -> Arc<CallLog> {
        self.calls(identity.0, &identity.1).unwrap_or_else(|| {
            let mut all = Vec::clone(&self.logs.load());
            let log = Arc::<CallLog>::default();
            all.push((identity.clone(), log.clone()));
            self.logs.store(Arc::new(all));
            log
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
fn call_failure(error: &PluginError) -> Option<CallFailure> {
    Some(match error {
        _ if error.is_over_own_limit() => CallFailure::OverLimit,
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

/// The trial of one candidate, before its activation or in probation.
pub struct VersionTrial {
    /// The version that is being rolled out.
    pub candidate: PluginVersion,
    /// The version that it replaces.
    pub baseline: PluginVersion,
    is_probation: bool,
    record: Arc<TrialRecord>,
    probes: probes::ProbeSampler,
    /// Whether an operator has accepted the candidate's differences.
    is_accepted: AtomicBool,
    /// Whether it is known to differ. The faults that it returns are then part of the operator's decision.
    has_differences: AtomicBool,
    /// Number of extra probes that the stage asks for.
    missing_runs: AtomicU64,
}

impl std::fmt::Debug for VersionTrial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("VersionTrial").field("is_probation", &self.is_probation).finish_non_exhaustive()
    }
}

impl VersionTrial {
    /// Starts a trial. It continues the record of the `earlier` one, or else begins one for `targets`.
    pub(crate) fn new(
        [baseline, candidate]: [PluginVersion; 2],
        is_probation: bool,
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
        if is_probation {
            record.evidence.lock().begin_probation();
            *record.last_failure.lock() = None;
        }
        Self {
            candidate,
            baseline,
            is_probation,
            record,
            probes: probes::ProbeSampler::new(limits),
            is_accepted: AtomicBool::new(false),
            has_differences: AtomicBool::new(false),
            missing_runs: AtomicU64::new(0),
        }
    }

    /// Returns whether the candidate is the active version.
    pub const fn is_probation(&self) -> bool {
        self.is_probation
    }

    /// Returns whether the previous version takes over a call of the active one that ended with `error`:
    /// after a trap, a timeout or an exceeded limit, and in the quarantine that those have caused.
    pub fn needs_fallback(&self, error: &PluginError) -> bool {
        self.is_probation
            && match call_failure(error) {
                None | Some(CallFailure::Fault) => false,
                Some(CallFailure::Suspended) => self.record.last_failure.lock().is_some(),
                Some(_) => true,
            }
    }

    /// Records the calls on one target. See [`Evidence::record`].
    pub fn record(
        &self,
        target: u64,
        candidate: TrialCall<'_>,
        baseline: Option<TrialCall<'_>>,
        describe: impl FnOnce() -> Option<Difference>,
    ) -> ComparisonOutcome {
        if matches!(candidate.result, Err(PluginError::Fault { .. }))
            && !self.is_probation
            && self.has_differences.load(Ordering::Relaxed)
        {
            return ComparisonOutcome::Other;
        }
        let Some(observed) = candidate.observed(self.record.started) else { return ComparisonOutcome::Other };
        match (candidate.result, baseline.and_then(|call| Some((call.result.ok()?, call.elapsed)))) {
            _ if self.is_probation && !candidate.result.is_err_and(|error| self.needs_fallback(error)) => {}
            // Different results take different time, which is no malfunction.
            (Ok(effect), Some((expected, elapsed))) if effect == expected => {
                self.record.latency.record_call(candidate.elapsed);
                self.record.baseline_latency.record_call(elapsed);
            }
            (Err(error), Some(_)) if !matches!(error, PluginError::Quarantined { .. }) => {
                *self.record.last_failure.lock() = Some(failure_text(&self.candidate, error));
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

    /// Adds the proven differences to `all`, which has those of the test cases and of other members.
    pub(crate) fn collect_differences(&self, all: &mut Vec<Difference>) {
        merge_differences(all, self.evidence().differences());
        self.has_differences.store(!all.is_empty(), Ordering::Relaxed);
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
        self.record.last_failure.lock().clone()
    }

    fn is_accepted(&self) -> bool {
        self.is_accepted.load(Ordering::Relaxed)
    }

    fn evidence(&self) -> MutexGuard<'_, Evidence> {
        self.record.evidence.lock()
    }
}
