//! Probes of a plugin that can be upgraded: they are recorded for later candidates, and call two versions
//! during a rollout.

use super::{CheckAttempt, CheckVersion, PendingProbe};
use crate::rollout::{ProbeRoute, ProbeSample, ProbeSamples, VersionTrial};
use futures_util::FutureExt;
use futures_util::future::join;
use muster_core::naming::ProbeJob;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Maximum number of extra comparisons after one probe.
const MAX_EXTRA_COMPARISONS: usize = 16;

/// A running trial, with its inactive version.
pub(super) struct Trial {
    pub(super) state: Arc<VersionTrial>,
    pub(super) other: CheckVersion,
    pub(super) route: ProbeRoute,
}

/// One probe of an upgradable plugin.
pub(super) struct ObservedProbe {
    pub(super) job: ProbeJob,
    pub(super) active: CheckVersion,
    pub(super) samples: Arc<ProbeSamples>,
    pub(super) trial: Option<Trial>,
}

impl ObservedProbe {
    /// Splits the probe into its report and the work that the report does not wait for.
    pub(super) fn start(self) -> PendingProbe {
        self.samples.mark_used();
        let (probe, (sender, receiver)) = (Arc::new(self), oneshot::channel());
        let background = AssertUnwindSafe(probe.clone().observe(receiver)).catch_unwind().map(drop);
        let run = PendingProbe::new(probe.job.id, async move { probe.decide(sender).await.report() });
        PendingProbe { shadow: Some(Box::pin(background)), ..run }
    }

    async fn call(&self, version: &CheckVersion) -> CheckAttempt {
        version.check(&self.job.target, self.job.timeout).await
    }

    /// Returns the result that counts. Sends the active version's result to [`Self::observe`], unless the
    /// previous version had to stand in.
    async fn decide(&self, sender: oneshot::Sender<CheckAttempt>) -> CheckAttempt {
        let (active, candidate) = match &self.trial {
            Some(trial @ Trial { route: ProbeRoute::Canary, .. }) => {
                let (active, candidate) = join(self.call(&self.active), self.call(&trial.other)).await;
                let agrees = self.count(trial, &active, Some(&candidate)) == Some(true);
                (active, agrees.then_some(candidate))
            }
            _ => (self.call(&self.active).await, None),
        };
        if let Some(trial) = &self.trial
            && active.call().is_some_and(|call| trial.state.needs_fallback(&call))
        {
            let previous = self.call(&trial.other).await;
            self.count(trial, &active, Some(&previous));
            return previous;
        }
        // The receiver is gone only during shutdown.
        let _ = sender.send(active.clone());
        candidate.unwrap_or(active)
    }

    async fn observe(self: Arc<Self>, active: oneshot::Receiver<CheckAttempt>) {
        let other = match &self.trial {
            Some(Trial { route: ProbeRoute::Shadow(_), other, .. }) => Some(self.call(other).await),
            _ => None,
        };
        let Ok(active) = active.await else { return };
        let trial = self.trial.as_ref();
        if let Some(trial) = trial.filter(|trial| !matches!(trial.route, ProbeRoute::Canary)) {
            self.count(trial, &active, other.as_ref());
        }
        self.record_sample(&active).await;
        if let Some(trial) = trial.filter(|trial| !matches!(trial.route, ProbeRoute::Active)) {
            self.catch_up(trial).await;
        }
    }

    /// Returns whether the versions agree, or `None` if they cannot be compared.
    fn count(&self, trial: &Trial, active: &CheckAttempt, other: Option<&CheckAttempt>) -> Option<bool> {
        trial.state.record(&self.job.target, active.call(), other.and_then(CheckAttempt::call))
    }

    /// Probes the target again while the stage is behind schedule, so that a service with few instances takes
    /// no longer than a large one. These results do not affect health.
    async fn catch_up(&self, trial: &Trial) {
        let Some(_permit) = trial.state.catch_up_permit() else { return };
        for _ in (0..MAX_EXTRA_COMPARISONS).take_while(|_| trial.state.is_behind()) {
            let (active, other) = join(self.call(&self.active), self.call(&trial.other)).await;
            if self.count(trial, &active, Some(&other)) != Some(true) {
                return;
            }
        }
    }

    /// Repeats the probe and records it, if this kind of result is new.
    async fn record_sample(&self, result: &CheckAttempt) -> Option<()> {
        let (ProbeJob { target, checker, timeout, .. }, check) = (&self.job, &self.active.check);
        let verdict = result.call()?.result.ok().filter(|_| check.is_replayable())?;
        let key = self.samples.claim(&check.descriptor(), target, checker, verdict)?;
        let call = self.active.build_call(target, *timeout).await.ok()?;
        let (address, target, checker) = (call.address, target.clone(), checker.clone());
        let (outcome, probe) = check.record(call).await?;
        self.samples
            .store(key, ProbeSample { target, address, checker, outcome, code: verdict.code.clone(), probe });
        Some(())
    }
}
