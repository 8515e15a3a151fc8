//! Probes of a plugin that can be upgraded: they are recorded for later candidates, and call two versions
//! during a rollout.

use super::{CheckAttempt, CheckVersion, PendingProbe};
use futures_util::FutureExt;
use futures_util::future::join;
use muster_core::naming::ProbeJob;
use muster_core::rollout::{CallEffect, ComparisonOutcome, Difference, VerdictSummary, fingerprint};
use muster_core::verdicts::plugin::{Outcome, PluginKind, Verdict};
use muster_rollout::{CallLog, TrialCall, VersionTrial};
use muster_wasm::{PluginError, PluginHost};
use std::borrow::Cow;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// Maximum number of extra comparisons after one probe.
const MAX_EXTRA_COMPARISONS: usize = 16;

/// A running trial, with its inactive version. In probation, that runs only after a malfunction.
pub(super) struct Trial {
    pub(super) state: Arc<VersionTrial>,
    pub(super) other: CheckVersion,
    /// Present if it runs alongside the active version in this probe.
    pub(super) shadow: Option<OwnedSemaphorePermit>,
}

/// One probe of an upgradable plugin.
pub(super) struct ObservedProbe {
    pub(super) job: ProbeJob,
    pub(super) active: CheckVersion,
    pub(super) plugins: PluginHost,
    pub(super) calls: Arc<CallLog>,
    pub(super) trial: Option<Trial>,
}

impl ObservedProbe {
    /// Splits the probe into its report and the work that the report does not wait for.
    pub(super) fn start(self) -> PendingProbe {
        let probe = Arc::new(self);
        let (sender, receiver) = oneshot::channel();
        let background = AssertUnwindSafe(probe.clone().observe(receiver)).catch_unwind().map(drop);
        let run = PendingProbe::new(probe.job.id, async move {
            let mut report = probe.decide(sender).await.report();
            report.is_shareable &= probe.trial.as_ref().is_none_or(|trial| trial.state.allows_sharing());
            report
        });
        PendingProbe { shadow: Some(Box::pin(background)), ..run }
    }

    async fn call(&self, version: &CheckVersion) -> CheckAttempt {
        version.check(&self.job.target, self.job.timeout, &self.job.state).await
    }

    /// Returns the result that counts.
    /// Sends the active version's result to [`Self::observe`], with the previous version's if that took over.
    async fn decide(&self, sender: oneshot::Sender<(CheckAttempt, Option<CheckAttempt>)>) -> CheckAttempt {
        let active = self.call(&self.active).await;
        let fallback = match (&self.trial, &active) {
            (Some(trial), CheckAttempt::Called { result: Err(error), .. })
                if trial.state.needs_fallback(error) =>
            {
                Some(self.call(&trial.other).await)
            }
            _ => None,
        };
        // The receiver is gone only during shutdown.
        let _ = sender.send((active.clone(), fallback.clone()));
        fallback.unwrap_or(active)
    }

    async fn observe(self: Arc<Self>, decided: oneshot::Receiver<(CheckAttempt, Option<CheckAttempt>)>) {
        let shadow = match &self.trial {
            Some(Trial { shadow: Some(_), other, .. }) => Some(self.call(other).await),
            _ => None,
        };
        let Ok((active, fallback)) = decided.await else { return };
        let other = fallback.or(shadow);
        let counted = self.trial.as_ref().map(|trial| (trial, self.count(trial, &active, other.as_ref())));
        self.record(&active).await;
        if let Some((trial, outcome)) = counted {
            self.repeat(trial, outcome).await;
        }
    }

    fn count(&self, trial: &Trial, active: &CheckAttempt, other: Option<&CheckAttempt>) -> ComparisonOutcome {
        let stand_in = other.and_then(|other| self.stand_in(active, other));
        let (candidate, baseline) = if trial.state.is_probation() {
            (Some(active), other)
        } else {
            (other, Some(stand_in.as_ref().unwrap_or(active)))
        };
        let Some(call) = candidate.and_then(|attempt| self.trial_call(attempt)) else {
            return ComparisonOutcome::Other;
        };
        if let Some(CheckAttempt::Called { result: Ok(_), is_shareable, .. }) = candidate
            && matches!(baseline, Some(CheckAttempt::Called { is_shareable: true, .. }))
        {
            trial.state.record_shared_targets(&self.job, *is_shareable);
        }
        let describe = || {
            let baseline = comparable_verdict(baseline?)?.ok()?;
            let candidate = comparable_verdict(candidate?)?.ok()?;
            Some(Difference::health(
                &self.job.target,
                false,
                VerdictSummary::pair([&baseline, &candidate], &self.job.facts),
            ))
        };
        trial.state.record(
            fingerprint(&self.job.id),
            call,
            baseline.and_then(|attempt| self.trial_call(attempt)),
            describe,
        )
    }

    /// Returns the result that stands in for an active version without a verdict. It differs from
    /// the candidate's only if that would fail a healthy instance, or malfunctions.
    fn stand_in(&self, active: &CheckAttempt, candidate: &CheckAttempt) -> Option<CheckAttempt> {
        let error = comparable_verdict(active)?.err()?;
        let result = comparable_verdict(candidate)?;
        // A service that breaks both versions must not block the rollout.
        if result.is_err() && !matches!(error, PluginError::Disabled { .. }) {
            return None;
        }
        let CheckAttempt::Called { elapsed, .. } = *candidate else { return None };
        let is_healthy = self.job.is_healthy;
        let verdict = match result {
            Ok(verdict) if !(is_healthy && verdict.outcome.is_failure()) => verdict.into_owned(),
            _ => {
                let outcome = if is_healthy { Outcome::Passed } else { Outcome::Failed };
                Verdict::from_host(
                    outcome,
                    error.code(),
                    "it gives no verdict, so this is the current health",
                )
            }
        };
        Some(CheckAttempt::Called { result: Ok(verdict), elapsed, state: Vec::new(), is_shareable: false })
    }

    fn trial_call<'a>(&self, attempt: &'a CheckAttempt) -> Option<TrialCall<'a>> {
        let CheckAttempt::Called { elapsed, .. } = attempt else { return None };
        let result =
            comparable_verdict(attempt)?.map(|verdict| CallEffect::of_verdict(&verdict, &self.job.facts));
        Some(TrialCall { result, elapsed: *elapsed })
    }

    /// Probes the target again to confirm an anomaly, and while the stage is behind schedule, so that a
    /// service with few instances takes no longer than a large one. These results do not affect health.
    async fn repeat(&self, trial: &Trial, mut outcome: ComparisonOutcome) {
        let Some(_permit) = trial.state.repetition_permit() else { return };
        for round in 0..MAX_EXTRA_COMPARISONS {
            let (active, other) = match outcome {
                // In turn and in changing order, so that a target that alternates cannot always
                // favour one version.
                ComparisonOutcome::Unconfirmed if round % 2 == 0 => {
                    (self.call(&self.active).await, self.call(&trial.other).await)
                }
                ComparisonOutcome::Unconfirmed => {
                    let other = self.call(&trial.other).await;
                    (self.call(&self.active).await, other)
                }
                ComparisonOutcome::Agreed | ComparisonOutcome::Other => {
                    if !trial.state.claim_missing_run(outcome == ComparisonOutcome::Agreed) {
                        return;
                    }
                    join(self.call(&self.active), self.call(&trial.other)).await
                }
            };
            outcome = self.count(trial, &active, Some(&other));
        }
    }

    /// Repeats the probe and records it, if this kind of result is new.
    async fn record(&self, attempt: &CheckAttempt) -> Option<()> {
        let job = &self.job;
        let check = &self.active.check;
        let CheckAttempt::Called { result, .. } = attempt else { return None };
        let claim =
            check.is_replayable().then(|| self.calls.claim_probe(job, &check.descriptor(), result))??;
        let call = self.active.build_call(&job.target, job.timeout, &job.state).await.ok()?;
        let version = self.plugins.active(PluginKind::HealthCheck, &job.checker.kind)?;
        self.calls.keep_probe(claim, &version, job, call).await
    }
}

/// Returns the result of a call. The timeout of a third-party endpoint is no malfunction, and is compared as
/// the inconclusive verdict that it amounts to.
fn comparable_verdict(attempt: &CheckAttempt) -> Option<Result<Cow<'_, Verdict>, &PluginError>> {
    let CheckAttempt::Called { result, .. } = attempt else { return None };
    Some(match result {
        Err(error @ PluginError::EndpointTimedOut { .. }) => {
            Ok(Cow::Owned(Verdict::from_host(Outcome::Inconclusive, error.code(), error.to_string())))
        }
        result => result.as_ref().map(Cow::Borrowed),
    })
}
