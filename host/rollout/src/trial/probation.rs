//! The probation of a filter, lookup or validator: the previous version takes over a call that malfunctions.

use super::{TrialCall, VersionTrial};
use muster_core::rollout::{CallEffect, ComparisonOutcome, MAX_REPETITIONS};
use muster_wasm::{PluginError, PluginVersion};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

struct Attempt<T> {
    result: Result<T, PluginError>,
    elapsed: Duration,
}

impl<T> Attempt<T> {
    fn call(&self) -> TrialCall<'_> {
        TrialCall { result: self.result.as_ref().map(|_| CallEffect::of(&())), elapsed: self.elapsed }
    }
}

impl VersionTrial {
    /// Calls the version in probation, and the previous one if that malfunctions.
    /// `is_fixed`: whether nothing outside the plugin can change between two calls.
    ///
    /// # Errors
    /// Returns the error of the version in probation, unless the previous one has replaced it with a result.
    pub async fn supervise<T, F: Future<Output = Result<T, PluginError>>>(
        &self,
        is_fixed: bool,
        call: impl Fn(PluginVersion) -> F,
    ) -> Result<T, PluginError> {
        // Each fixed input is a target of its own, because another input is no change of the baseline.
        static INPUTS: AtomicU64 = AtomicU64::new(1);
        let target = if is_fixed { INPUTS.fetch_add(1, Ordering::Relaxed) } else { 0 };
        let call = &call;
        let attempt = |version: PluginVersion| async move {
            let started = Instant::now();
            let result = call(version).await;
            Attempt { result, elapsed: started.elapsed() }
        };
        let mut repetitions = 0;
        loop {
            let candidate = attempt(self.candidate.clone()).await;
            if !candidate.result.as_ref().is_err_and(|error| self.needs_fallback(error)) {
                self.record(target, candidate.call(), None, || None);
                return candidate.result;
            }
            let baseline = attempt(self.baseline.clone()).await;
            let outcome = self.record(target, candidate.call(), Some(baseline.call()), || None);
            if outcome != ComparisonOutcome::Unconfirmed || repetitions == MAX_REPETITIONS {
                return baseline.result.or(candidate.result);
            }
            repetitions += 1;
        }
    }
}
