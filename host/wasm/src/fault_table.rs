//! The verdicts of a health check for simulated faults of its target, which show an author
//! the failure branches.

use crate::clock_random::{nanos, wall_time};
use crate::error::PluginError;
use crate::input::redaction::SecretRedactor;
use crate::input::requests::CheckCall;
use crate::kinds::health_check;
use crate::runtime::call::CallFailure;
use crate::runtime::plugin::LoadedPlugin;
use crate::trace::{FaultCase, SimulatedTarget, TargetFault, TraceStep, TraceTape};
use crate::version::PluginVersion;
use futures_util::future::BoxFuture;
use muster_core::verdicts::plugin::{Outcome, PluginKind, Verdict};
use std::time::Duration;

/// Real time for one simulated probe. It waits for nothing, but the machine may be busy.
const DEADLINE: Duration = Duration::from_secs(5);

/// The result that a node would count for a target with one fault.
#[derive(Clone, Debug)]
pub struct FaultVerdict {
    /// The fault and its step.
    pub case: FaultCase,
    /// The verdict, without facts. It is inconclusive if the plugin failed.
    pub verdict: Verdict,
    /// Whether the check got as far as the fault. One that only connects meets no broken response.
    pub met_fault: bool,
    /// Whether the plugin failed instead of returning a verdict.
    pub is_malfunction: bool,
}

impl FaultVerdict {
    /// Returns the row's stable name. It is that of a rollout's difference, except for `closed-port`.
    pub fn name(&self) -> String {
        self.case.code().replace(TargetFault::Refuses.code(), "closed-port")
    }
}

impl PluginVersion {
    /// Runs a check against each simulated fault. Nothing is sent, and the calls are not counted. The steps
    /// of a `real` probe, if any, are also broken in turn. They supply the response that is cut off, the
    /// certificate and the responses of other hosts.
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
                for case in FaultCase::all(&real) {
                    let row = probe(&plugin, &call, case, &real).await;
                    let Verdict { outcome, code, message, .. } = row.verdict;
                    let [code, message] = [code, message].map(|text| secrets.redact_text(&text));
                    let verdict = Verdict { outcome, code, message, facts: Vec::new() };
                    rows.push(FaultVerdict { verdict, ..row });
                }
                Ok(rows)
            })
            .await
        })
    }
}

async fn probe(plugin: &LoadedPlugin, call: &CheckCall, case: FaultCase, real: &[TraceStep]) -> FaultVerdict {
    if plugin.manifest.grants.wasi_sockets {
        return not_simulated(case, "traffic on wasi-sockets bypasses the host; use `muster plugin check`");
    }
    let target = SimulatedTarget::new(&case, real, call.deadline);
    let tape = TraceTape::of_target(target, real, 0).with_date(Some(nanos(wall_time())));
    let patient = CheckCall { deadline: DEADLINE, trace: false, ..call.clone() };
    let report = health_check::call_with_tape(plugin, &patient, tape.clone(), false).await;
    let notes = tape.simulation_notes();
    if case.step.is_some() && !notes.met_fault {
        return not_simulated(case, "the recorded responses do not lead the check to this step");
    }
    let is_malfunction = matches!(report.result, Err(CallFailure::Plugin(_)));
    let verdict = match report.result {
        Ok(verdict) => verdict,
        Err(CallFailure::IoTimedOut) => health_check::timeout_verdict(call.deadline),
        Err(CallFailure::EndpointTimedOut) => {
            return not_simulated(case, "no real response of another host is known");
        }
        Err(CallFailure::Plugin(_)) if notes.lacked_certificate => {
            return not_simulated(case, "no real certificate is known");
        }
        Err(CallFailure::Plugin(error)) => {
            Verdict::from_host(Outcome::Inconclusive, error.code(), error.to_string())
        }
    };
    let denial = report.denial_hint.as_deref();
    let verdict = health_check::explain(verdict, &call.target, &report.scope, &report.notes, denial);
    FaultVerdict { case, verdict, met_fault: notes.met_fault, is_malfunction }
}

fn not_simulated(case: FaultCase, reason: &str) -> FaultVerdict {
    let verdict = Verdict::from_host(Outcome::Inconclusive, "not-simulated", reason.to_owned());
    FaultVerdict { case, verdict, met_fault: false, is_malfunction: false }
}
