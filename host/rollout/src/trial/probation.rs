//! The probation of a filter, lookup or validator: its results are used only where the previous version confirms them.

use super::{TrialCall, VersionTrial};
use futures_util::future::BoxFuture;
use muster_core::rollout::{CallEffect, Difference, Finding, MAX_REPETITIONS};
use muster_wasm::{PluginError, PluginVersion};
use std::time::Duration;
use tokio::time::Instant;

/// An input that either version can be called with, as often as needed.
pub trait TrialInput: Sync {
    /// The result of a call.
    type Output: Send + Sync;
    /// Whether nothing outside the plugin can change between two calls.
    const IS_FIXED: bool;

    /// Identifies the input.
    fn target(&self) -> u64;
    /// Calls `version`.
    fn call<'a>(&'a self, version: &'a PluginVersion) -> BoxFuture<'a, Result<Self::Output, PluginError>>;
    /// Returns the effect of a result.
    fn effect(&self, output: &Self::Output) -> CallEffect;
    /// Describes two results with different effects.
    fn difference(&self, baseline: &Self::Output, candidate: &Self::Output) -> Option<Difference>;
}

struct Attempt<T> {
    result: Result<T, PluginError>,
    effect: Option<CallEffect>,
    elapsed: Duration,
}

impl<T> Attempt<T> {
    async fn run<I: TrialInput<Output = T>>(input: &I, version: &PluginVersion) -> Self {
        let started = Instant::now();
        let result = input.call(version).await;
        Self {
            effect: result.as_ref().ok().map(|output| input.effect(output)),
            result,
            elapsed: started.elapsed(),
        }
    }

    fn call<I: TrialInput<Output = T>>(&self, input: &I) -> TrialCall<'_> {
        TrialCall { result: self.result.as_ref().map(|output| input.effect(output)), elapsed: self.elapsed }
    }
}

impl VersionTrial {
    /// Calls the version in probation. The previous one takes over if that fails, or differs without an operator's
    /// consent. Returns the result to use, and the other version's if it was compared.
    ///
    /// # Errors
    /// Returns the error of the version in probation if the previous one has no result either.
    pub async fn supervise<I: TrialInput>(
        &self,
        input: &I,
    ) -> Result<(I::Output, Option<I::Output>), PluginError> {
        let mut candidate = Attempt::run(input, &self.candidate).await;
        let needs_baseline = match &candidate.result {
            Ok(_) => !self.is_accepted(),
            Err(error) => self.needs_fallback(error),
        };
        if !needs_baseline {
            self.record(input.target(), candidate.call(input), None, || None);
            return candidate.result.map(|output| (output, None));
        }
        let mut baseline = Attempt::run(input, &self.baseline).await;
        for _ in 0..=MAX_REPETITIONS {
            let describe =
                || input.difference(baseline.result.as_ref().ok()?, candidate.result.as_ref().ok()?);
            if self.record(input.target(), candidate.call(input), Some(baseline.call(input)), describe)
                != Finding::Unconfirmed
            {
                break;
            }
            // On a fixed input one different result is enough, provided that the baseline is steady.
            if !(I::IS_FIXED && candidate.effect.is_some() && candidate.effect != baseline.effect) {
                candidate = Attempt::run(input, &self.candidate).await;
            }
            baseline = Attempt::run(input, &self.baseline).await;
        }
        let is_confirmed = self.is_accepted() || candidate.effect == baseline.effect;
        match (candidate.result, baseline.result) {
            (Ok(candidate), Ok(baseline)) if is_confirmed => Ok((candidate, Some(baseline))),
            (candidate, Ok(baseline)) => Ok((baseline, candidate.ok())),
            (candidate, Err(_)) => candidate.map(|output| (output, None)),
        }
    }
}
