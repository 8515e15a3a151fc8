//! Records a probe, so that other versions of the plugin can be given the same responses.

use super::{HealthCheck, call_with_tape, timeout_verdict};
use crate::error::PluginError;
use crate::input::requests::CheckCall;
use crate::runtime::call::CallFailure;
use crate::trace::{TargetFault, TraceStep, TraceTape};
use futures_util::future::BoxFuture;
use muster_core::plugin::{Outcome, Verdict};
use rand::rngs::StdRng;
use rand::{RngCore, SeedableRng};

/// Maximum size of a recording, as JSON.
const MAX_RECORDING_BYTES: usize = 64 << 10;

/// The responses of a target during one probe. Secrets are redacted, and if the check has any, nothing that it
/// sent is kept.
#[derive(Clone, Debug)]
pub struct RecordedProbe {
    steps: Vec<TraceStep>,
    withheld: bool,
    /// Whether the responses are valid only for the same requests. Those of a failing target are a failure
    /// whatever is asked.
    exact: bool,
}

impl RecordedProbe {
    /// Simulates a target that has `fault` from the start.
    pub fn simulated(fault: TargetFault) -> Self {
        let mut rng = StdRng::seed_from_u64(1);
        Self { steps: fault.synthetic_steps(|bytes| rng.fill_bytes(bytes)), withheld: false, exact: false }
    }

    /// Returns this probe with `fault` injected, or `None` if that changes nothing.
    pub fn with_fault(&self, fault: TargetFault) -> Option<Self> {
        let (mut steps, mut rng) = (self.steps.clone(), StdRng::seed_from_u64(1));
        fault.inject(&mut steps, |bytes| rng.fill_bytes(bytes));
        fault.affects(&steps).then(|| Self::failing(steps, self.withheld))
    }

    /// Keeps only the target's responses, so that a version that logs or writes differently still gets all.
    fn failing(mut steps: Vec<TraceStep>, withheld: bool) -> Self {
        steps.retain(|step| match step.call.as_str() {
            "dial.write" => step.output.as_ref().is_none_or(|output| output.get("ok").is_none()),
            call => !call.starts_with("wasi.") && !call.starts_with("host."),
        });
        Self { steps, withheld, exact: false }
    }
}

impl HealthCheck {
    /// Returns whether all traffic of this version passes through the host, which recording and replay need.
    pub fn is_replayable(&self) -> bool {
        !self.version.current().manifest.grants.wasi_sockets
    }

    /// Probes the target on a new connection and records its responses. The call is not counted. Returns
    /// `None` if there is no verdict or the recording is too large.
    pub fn record(&self, call: CheckCall) -> BoxFuture<'_, Option<(Outcome, RecordedProbe)>> {
        Box::pin(async move {
            let plugin = Some(self.version.current()).filter(|_| self.is_replayable())?;
            let secrets = plugin.descriptor.secrets().filter_map(|key| call.settings.get(key));
            let secrets: Vec<String> = secrets.filter(|value| !value.is_empty()).cloned().collect();
            let (withheld, name) = (!secrets.is_empty(), plugin.name.clone());
            let tape = TraceTape::record(secrets, 0);
            let recorder = tape.clone();
            let live = async move { call_with_tape(&plugin, call, recorder, false).await.result };
            let outcome = match self.host.run(&name, live).await.ok()? {
                Ok(verdict) => verdict.outcome,
                Err(CallFailure::IoTimedOut) => Outcome::Failed,
                Err(_) => return None,
            };
            let (steps, _) = tape.finish(false);
            let probe = match outcome {
                Outcome::Failed | Outcome::FailedNow => RecordedProbe::failing(steps, withheld),
                _ => RecordedProbe { steps, withheld, exact: true },
            };
            let size = serde_json::to_vec(&probe.steps).ok()?.len();
            (size <= MAX_RECORDING_BYTES).then_some((outcome, probe))
        })
    }

    /// Runs the check against a recording; nothing is dialled. Replays share an instance, as live probes do.
    /// `round` varies the guest's random bytes. Returns `None` if the recording does not answer this version's
    /// requests.
    pub fn replay(
        &self,
        call: CheckCall,
        probe: &RecordedProbe,
        round: u32,
    ) -> BoxFuture<'_, Option<Result<Verdict, PluginError>>> {
        let RecordedProbe { steps, withheld, exact } = probe.clone();
        Box::pin(async move {
            let plugin = Some(self.version.current()).filter(|_| self.is_replayable())?;
            let tape = if exact {
                TraceTape::replay(steps, withheld, 0)
            } else {
                TraceTape::lenient(steps, withheld, round.into())
            };
            let (name, player, deadline) = (plugin.name.clone(), tape.clone(), call.deadline);
            let replay = async move { call_with_tape(&plugin, call, player, true).await.result };
            let result = self.host.run(&name, replay).await.ok()?;
            match result {
                _ if tape.finish(false).1.is_some() => None,
                Ok(verdict) => Some(Ok(verdict)),
                Err(CallFailure::IoTimedOut) => Some(Ok(timeout_verdict(deadline))),
                Err(CallFailure::EndpointTimedOut) => None,
                Err(CallFailure::Plugin(error)) => Some(Err(error)),
            }
        })
    }
}
