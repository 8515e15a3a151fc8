//! The probation of an event hook. Only one version may send a batch, so no call is repeated.

use super::{VersionTrial, call_failure};
use futures_util::future::BoxFuture;
use muster_core::rollout::{CallEffect, CallFailure, ObservedCall, fingerprint};
use muster_wasm::{Delivery, HookCall, PluginError};

impl VersionTrial {
    /// Delivers a batch of the hook `name`. The previous version takes over if the one in probation
    /// malfunctions. The calls are for the previous version and for the new one.
    ///
    /// # Errors
    /// Returns the error of the version in probation, unless the previous one has replaced it with a result.
    pub fn deliver<'a>(
        &'a self,
        name: &'a str,
        [baseline_call, candidate_call]: [HookCall; 2],
    ) -> BoxFuture<'a, Result<Delivery, PluginError>> {
        Box::pin(async move {
            let observed = |effect| ObservedCall { effect, start_us: 0, elapsed_us: 0 };
            let response = observed(CallEffect::of(&()));
            let error = match self.candidate.deliver(candidate_call).await {
                Err(error) if self.needs_fallback(&error) => error,
                result => {
                    if matches!(result, Ok(_) | Err(PluginError::Fault { .. })) {
                        self.evidence().record(fingerprint(&name), response, None, || None);
                    }
                    return result;
                }
            };
            let fallback = self.baseline.deliver(baseline_call).await;
            if let Some(failure) = call_failure(&error).filter(|_| fallback == Ok(Delivery::Delivered)) {
                if failure != CallFailure::Suspended {
                    *self.record.last_failure.lock() =
                        Some(format!("{error}; the previous version delivered the batch"));
                }
                let failed = observed(CallEffect::Failure(failure));
                self.evidence().record(fingerprint(&name), failed, Some(response), || None);
            }
            fallback.or(Err(error))
        })
    }
}
