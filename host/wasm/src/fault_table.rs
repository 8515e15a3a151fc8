//! The verdicts of a health check for simulated faults of its target, which show an author
//! the failure branches.

use crate::clock_random::{nanos, wall_time};
use crate::error::PluginError;
use crate::input::redaction::SecretRedactor;
use crate::input::requests::CheckCall;
use crate::kinds::health_check;
use crate::runtime::call::CallFailure;
use crate::runtime::plugin::LoadedPlugin;
use crate::trace::{SimulatedTarget, TargetFault, TraceStep, TraceTape};
use crate::version::PluginVersion;
use futures_util::future::BoxFuture;
use muster_core::plugin::{Outcome, PluginKind, Verdict};
use std::time::Duration;

/// The faults, each with its name in the API and for people.
const ROWS: [(TargetFault, &str, &str); 5] = [
    (TargetFault::Refuses, "closed-port", "closed port"),
    (TargetFault::Silent, TargetFault::Silent.code(), "silence"),
    (TargetFault::ServerError, TargetFault::ServerError.code(), "status 500"),
    (TargetFault::EmptyBody, TargetFault::EmptyBody.code(), "empty body"),
    (TargetFault::CutOff, TargetFault::CutOff.code(), "cut-off response"),
];
/// Real time for one simulated probe. It waits for nothing, but the machine may be busy.
const DEADLINE: Duration = Duration::from_secs(5);

/// The result that a node would count for a target with one fault.
#[derive(Clone, Debug)]
pub struct FaultVerdict {
    /// The fault's stable name, such as `closed-port`.
    pub fault: &'static str,
    /// Its name for people.
    pub description: &'static str,
    /// The verdict, without facts. It is inconclusive if the plugin failed.
    pub verdict: Verdict,
}

impl PluginVersion {
    /// Runs a check against each simulated fault. Nothing is sent, and the calls are not counted. The steps
    /// of a `real` probe, if any, supply the response that is cut off, the certificate and the responses of
    /// other hosts.
    ///
    /// # Errors
    /// Returns [`PluginError`] if this is not a health check, or the host is shutting down.
    pub fn simulate_faults(
        &self,
        call: CheckCall,
        real: Vec<TraceStep>,
    ) -> BoxFuture<'_, Result<Vec<FaultVerdict>, PluginError>> {
        Box::pin(async move {
            let plugin = self.of_kind(PluginKind::HealthCheck)?;
            let secrets = plugin.descriptor.secrets().filter_map(|key| call.settings.get(key));
            let secrets = SecretRedactor::new(secrets.cloned());
            self.run(async move {
                let mut rows = Vec::new();
                for (simulated, fault, description) in ROWS {
                    let target = SimulatedTarget::new(simulated, &real, call.deadline);
                    let Verdict { outcome, code, message, .. } = probe(&plugin, &call, target).await;
                    let [code, message] = [code, message].map(|text| secrets.redact_text(&text));
                    let verdict = Verdict { outcome, code, message, facts: Vec::new() };
                    rows.push(FaultVerdict { fault, description, verdict });
                }
                Ok(rows)
            })
            .await
        })
    }
}

async fn probe(plugin: &LoadedPlugin, call: &CheckCall, target: SimulatedTarget) -> Verdict {
    let not_simulated =
        |reason: &str| Verdict::from_host(Outcome::Inconclusive, "not-simulated", reason.to_owned());
    if plugin.manifest.grants.wasi_sockets {
        return not_simulated("traffic on wasi-sockets bypasses the host; use `muster plugin check`");
    }
    let tape = TraceTape::of_target(target).with_date(Some(nanos(wall_time())));
    let patient = CheckCall { deadline: DEADLINE, trace: false, ..call.clone() };
    let report = health_check::call_with_tape(plugin, &patient, tape, false).await;
    let verdict = match report.result {
        Ok(verdict) => verdict,
        Err(CallFailure::IoTimedOut) => health_check::timeout_verdict(call.deadline),
        Err(CallFailure::EndpointTimedOut) => not_simulated("no real response of another host is known"),
        Err(CallFailure::Plugin(error)) => {
            Verdict::from_host(Outcome::Inconclusive, error.code(), error.to_string())
        }
    };
    health_check::explain(verdict, &call.target, &report.scope, &report.notes, report.denial_hint.as_deref())
}
