//! The probation of an event hook.
//! Only one version may send a batch, so they are compared in a simulation first.

use super::{VersionTrial, call_failure};
use crate::call_result::{CallResult, Origin};
use futures_util::future::BoxFuture;
use muster_core::rollout::{CallEffect, CallFailure, ObservedCall, fingerprint};
use muster_wasm::{Delivery, HookCall, PluginError, SimulatedReceiver};

impl VersionTrial {
    /// Delivers a batch of the hook `name`. The previous version takes over if the one in probation fails,
    /// has the batch rejected, or would send other requests without an operator's consent. `calls` are for
    /// the previous version and for the new one.
    ///
    /// # Errors
    /// Returns [`PluginError`] if neither version has a result.
    pub fn deliver<'a>(
        &'a self,
        name: &'a str,
        calls: [HookCall; 2],
    ) -> BoxFuture<'a, Result<Delivery, PluginError>> {
        Box::pin(async move {
            let receiver = SimulatedReceiver::Responds(200);
            // A failure shows again in the real call.
            if !self.is_accepted()
                && let Ok(before) = self.baseline.simulate_delivery(calls[0].clone(), receiver, false).await
                && let Ok(after) = self.candidate.simulate_delivery(calls[1].clone(), receiver, false).await
                && let [before, after] =
                    [before, after].map(|delivery| CallResult::of_delivery(name, &delivery))
                && let Some(difference) = before.difference(&after, &Origin::Current)
            {
                self.evidence().record_proof(difference);
                return self.baseline.deliver(calls[0].clone()).await;
            }
            let [baseline_call, candidate_call] = calls;
            let observed = |effect| ObservedCall { effect, start_us: 0, elapsed_us: 0 };
            let result = self.candidate.deliver(candidate_call).await;
            let delivered = observed(CallEffect::of(&()));
            let (failure, defect) = match &result {
                Ok(Delivery::Delivered) => {
                    self.evidence().record(fingerprint(&name), delivered, None, || None);
                    return result;
                }
                Ok(Delivery::Rejected { reason }) => {
                    (Some(CallFailure::Invalid), format!("rejected: {reason}"))
                }
                Err(error) if self.needs_fallback(error) => (call_failure(error), error.to_string()),
                Ok(Delivery::Retry { .. }) | Err(_) => return result,
            };
            let fallback = self.baseline.deliver(baseline_call).await;
            if let Some(failure) = failure.filter(|_| fallback == Ok(Delivery::Delivered)) {
                // The batch cannot be sent again to confirm a fault.
                let failure = if failure == CallFailure::Fault { CallFailure::Invalid } else { failure };
                *self.record.last_failure.lock() =
                    Some(format!("{defect}; the previous version delivered the batch"));
                self.evidence().record(
                    fingerprint(&name),
                    observed(CallEffect::Failure(failure)),
                    Some(delivered),
                    || None,
                );
            }
            fallback.or(result)
        })
    }
}
