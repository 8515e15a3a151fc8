//! Records the probes that fail because of their plugin, and so leave an instance unchecked.

use muster_base::clock::Clock;
use muster_core::naming::{ProbeJob, ProbeReport, TargetId};
use muster_core::plugin::{Outcome, Verdict};
use muster_rollout::plugin_failures::{FailureKind, FailureSubject, PluginFailures};

type ProbeResult = (TargetId, ProbeReport);

/// Passes the results of probes to the node's [`PluginFailures`].
#[derive(Clone, Debug)]
pub struct CheckFailures {
    /// The node's record.
    pub failures: PluginFailures,
    /// Dates the failures.
    pub clock: Clock,
}

impl CheckFailures {
    /// Returns a function that records the result of `job` and passes it on.
    pub(crate) fn observe(&self, job: &ProbeJob) -> impl FnOnce(ProbeResult) -> ProbeResult + Send + use<> {
        let (Self { failures, clock }, target, checker) =
            (self.clone(), job.target.clone(), job.checker.clone());
        move |result| {
            let subject = FailureSubject::new(FailureKind::Check, &checker.kind)
                .with_service_names(&target.namespace, &target.group, &target.service)
                .with_target(&target.address)
                .with_port(target.port);
            let verdict = &result.1.verdict;
            if is_plugin_failure(verdict) {
                failures.record_failure(clock.date(), &subject, &verdict.code, &verdict.message);
            } else {
                failures.record_success(&subject);
            }
            result
        }
    }
}

/// Returns whether the plugin could not be called or returned no verdict, or a script did not finish.
fn is_plugin_failure(verdict: &Verdict) -> bool {
    verdict.outcome == Outcome::Inconclusive
        && (verdict.code.starts_with("plugin.")
            || matches!(&*verdict.code, "settings.secret" | "script.error"))
}
