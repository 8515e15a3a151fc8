//! The probation of a filter, lookup or validator: its results are used only where the previous version
//! confirms them.

use super::{TrialCall, VersionTrial};
use crate::call_result::{CallResult, Origin};
use muster_core::rollout::{CallEffect, ComparisonOutcome, MAX_REPETITIONS};
use muster_wasm::{PluginError, PluginVersion};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

struct Attempt<T> {
    result: Result<(CallResult, T), PluginError>,
    elapsed: Duration,
}

impl<T> Attempt<T> {
    fn call(&self) -> TrialCall<'_> {
        TrialCall { result: self.result.as_ref().map(|(result, _)| result.effect()), elapsed: self.elapsed }
    }

    fn effect(&self) -> Option<CallEffect> {
        self.call().result.ok()
    }
}

impl VersionTrial {
    /// Calls the version in probation. The previous one takes over if that fails, or differs without an
    /// operator's consent. `is_fixed`: whether nothing outside the plugin can change between two calls.
    /// Returns the result to use, and the other version's if it was compared.
    ///
    /// # Errors
    /// Returns the error of the version in probation if the previous one has no result either.
    pub async fn supervise<T, F: Future<Output = Result<T, PluginError>>>(
        &self,
        is_fixed: bool,
        call: impl Fn(PluginVersion) -> F,
        effect: impl Fn(&T) -> CallResult,
    ) -> Result<(T, Option<T>), PluginError> {
        // Each fixed input is a target of its own, because another input is no change of the baseline.
        static INPUTS: AtomicU64 = AtomicU64::new(1);
        let target = if is_fixed { INPUTS.fetch_add(1, Ordering::Relaxed) } else { 0 };
        let call = &call;
        let effect = &effect;
        let attempt = |version: PluginVersion| async move {
            let started = Instant::now();
            let result = call(version).await;
            let elapsed = started.elapsed();
            Attempt { result: result.map(|output| (effect(&output), output)), elapsed }
        };
        let mut candidate = attempt(self.candidate.clone()).await;
        let needs_baseline = match &candidate.result {
            Ok(_) => !self.is_accepted(),
            Err(error) => self.needs_fallback(error),
        };
        if !needs_baseline {
            self.record(target, candidate.call(), None, || None);
            return candidate.result.map(|(_, output)| (output, None));
        }
        let mut baseline = attempt(self.baseline.clone()).await;
        for _ in 0..=MAX_REPETITIONS {
            let describe = || {
                let before = baseline.result.as_ref().ok()?;
                let after = candidate.result.as_ref().ok()?;
                before.0.difference(&after.0, &Origin::Current)
            };
            if self.record(target, candidate.call(), Some(baseline.call()), describe)
                != ComparisonOutcome::Unconfirmed
            {
                break;
            }
            // On a fixed input one different result is enough, provided that the baseline is steady.
            if !(is_fixed && candidate.effect().is_some() && candidate.effect() != baseline.effect()) {
                candidate = attempt(self.candidate.clone()).await;
            }
            baseline = attempt(self.baseline.clone()).await;
        }
        let is_confirmed = self.is_accepted() || candidate.effect() == baseline.effect();
        match [candidate, baseline].map(|attempt| attempt.result.map(|(_, output)| output)) {
            [Ok(candidate), Ok(baseline)] if is_confirmed => Ok((candidate, Some(baseline))),
            [candidate, Ok(baseline)] => Ok((baseline, candidate.ok())),
            [candidate, Err(_)] => candidate.map(|output| (output, None)),
        }
    }
}
