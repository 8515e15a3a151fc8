//! Records the responses that one version of a plugin gets, so that another can be given the same.
//!
//! None of these calls is counted or leads to a quarantine. Round 0 runs in a new instance, so equal versions
//! give equal results. Later rounds share an instance, as live calls do, and vary the guest's random bytes.

use crate::clock_random::{nanos, wall_time};
use crate::error::PluginError;
use crate::input::candidates::SubscriberReads;
use crate::input::requests::{CheckCall, FilterCall, LookupCall};
use crate::kinds::simulated_receiver::SimulatedReceiver;
use crate::kinds::{health_check, member_lookup, push_filter};
use crate::runtime::call::CallFailure;
use crate::trace::json::{TraceBytes, TraceValue};
use crate::trace::{FaultCase, SimulatedTarget, TargetFault, TraceStep, TraceTape};
use crate::version::PluginVersion;
use futures_util::future::BoxFuture;
use muster_core::verdicts::plugin::{LookupResponse, PluginKind, Selection, Settings, Verdict};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// Number of earlier probes of a target that has stalled, and the time between them.
const STALLED_PROBES: u32 = 12;
const STALLED_INTERVAL: Duration = Duration::from_secs(300);
/// The time that a call appears to have with a simulated target.
const SIMULATED_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of a call, and the responses that it got.
/// `None` if a recording does not answer the version's requests, or an endpoint timed out.
pub type RecordedCall<T> = Option<(Result<T, PluginError>, Recording)>;

/// The responses of a target or a source during one call.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Recording {
    /// Shared by the recording's fault cases, which may be a hundred.
    steps: Arc<Vec<TraceStep>>,
    /// Whether the call had a secret, so that nothing that it sent is kept.
    withheld: bool,
    /// Whether the responses are valid only for the same requests.
    exact: bool,
    /// When it was recorded, in Unix nanoseconds. A response that was fresh or stale then stays so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    date: Option<u64>,
    /// The state that the probe got. `None` if it neither got nor saved one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    state: Option<Vec<u8>>,
    /// Number of probes that get the same responses first, each with the state of the one before.
    #[serde(skip)]
    earlier_probes: u32,
    #[serde(skip)]
    is_shareable: bool,
    /// The fault that replaces some or all of the responses.
    #[serde(skip)]
    fault: Option<Box<FaultCase>>,
}

impl Recording {
    /// Simulates a target that has `fault` from the start.
    pub fn simulated(fault: TargetFault) -> Self {
        Self { fault: Some(Box::new(fault.into())), ..Self::default() }
    }

    /// Returns [`crate::CheckRun::is_shareable`] for the probe that was just recorded.
    pub const fn is_shareable(&self) -> bool {
        self.is_shareable
    }

    /// Returns whether it may hold a credential: one that was issued for a secret, or read from a file
    /// for a request.
    pub fn is_confidential(&self) -> bool {
        let has = |call: &str| self.steps.iter().any(|step| step.call == call);
        self.withheld || (has("files.read") && has("fetch.send"))
    }

    /// Keeps only the responses, which any request then gets in their order.
    /// That suits a failure, which is one whatever is asked.
    #[must_use]
    pub fn into_lenient(mut self) -> Self {
        Arc::make_mut(&mut self.steps).retain(|step| match step.call.as_str() {
            "dial.write" => step.output.as_ref().is_none_or(|output| output.get("ok").is_none()),
            call => !["wasi.", "host.", "ports."].iter().any(|prefix| call.starts_with(prefix)),
        });
        Self { exact: false, ..self }
    }

    /// Returns the host calls.
    pub fn into_steps(self) -> Vec<TraceStep> {
        Arc::unwrap_or_clone(self.steps)
    }

    /// Returns a target that repeats these responses for an hour, or `None` if the check keeps no state. Each
    /// version then reads the state that it saved itself, in whatever format.
    pub fn stalled(&self) -> Option<Self> {
        self.state.as_ref()?;
        Some(Self { state: None, earlier_probes: STALLED_PROBES, ..self.clone().into_lenient() })
    }

    /// Returns this recording with each fault: of the whole target, and of each step in turn.
    pub fn with_faults(&self) -> Vec<(FaultCase, Self)> {
        let broken = |case: FaultCase| (case.clone(), Self { fault: Some(Box::new(case)), ..self.clone() });
        FaultCase::all(&self.steps).into_iter().map(broken).collect()
    }

    fn tape(&self, round: u32) -> TraceTape {
        let tape = match &self.fault {
            Some(case) => {
                let target = SimulatedTarget::new(case, &self.steps, SIMULATED_TIMEOUT);
                TraceTape::of_target(target.break_unknown_endpoints(), &self.steps, round.into())
            }
            None if self.exact => TraceTape::replay(self.steps.to_vec(), self.withheld, 0),
            None => TraceTape::lenient(self.steps.to_vec(), self.withheld, round.into()),
        };
        tape.with_date(self.date)
    }

    /// Returns this recording with an empty response of `status` to every HTTP request, or `None` if
    /// it has none.
    pub fn with_status(&self, status: u16) -> Option<Self> {
        let mut changed = self.clone().into_lenient();
        let requests = Arc::make_mut(&mut changed.steps).iter_mut().filter(|step| step.call == "fetch.send");
        requests.for_each(|step| step.output = Some(SimulatedReceiver::Responds(status).response()));
        changed.steps.iter().any(|step| step.call == "fetch.send").then_some(changed)
    }

    /// Returns this recording with each read in two parts, as TCP may deliver it, or `None` if it has none.
    pub fn split(&self) -> Option<Self> {
        let split = |step: &TraceStep| {
            let read = step.output.as_ref().filter(|_| step.call == "dial.read")?;
            let TraceBytes(bytes) = TraceBytes::read(read.get("ok")?).filter(|bytes| bytes.0.len() > 1)?;
            let parts = bytes.chunks(bytes.len().div_ceil(2)).map(|part| TraceBytes(part.to_vec()).write());
            Some(parts.map(|part| TraceStep { output: Some(json!({"ok": part})), ..step.clone() }).collect())
        };
        let steps = self.steps.iter().flat_map(|step| split(step).unwrap_or_else(|| vec![step.clone()]));
        Some(Self { steps: Arc::new(steps.collect()), ..self.clone() })
            .filter(|split| split.steps.len() > self.steps.len())
    }

    /// Returns this recording with the last digit of every text changed, such as a port in a list of members.
    #[must_use]
    pub fn altered(&self) -> Self {
        fn alter(value: &mut Value) {
            match value {
                Value::String(text) => {
                    if let Some(at) = text.rfind(|c: char| c.is_ascii_digit()) {
                        text.replace_range(at..=at, if &text[at..=at] == "1" { "2" } else { "1" });
                    }
                }
                Value::Array(items) => items.iter_mut().for_each(alter),
                Value::Object(fields) => fields.values_mut().for_each(alter),
                _ => {}
            }
        }
        let mut altered = self.clone().into_lenient();
        Arc::make_mut(&mut altered.steps).iter_mut().filter_map(|step| step.output.as_mut()).for_each(alter);
        altered
    }
}

impl PluginVersion {
    /// Runs a check against `responses`, with their state and date.
    /// Without any, it probes the target on a new connection.
    pub fn check_recorded<'a>(
        &'a self,
        call: CheckCall,
        responses: Option<&'a Recording>,
        round: u32,
    ) -> BoxFuture<'a, RecordedCall<Verdict>> {
        Box::pin(async move {
            let mut call = call;
            let mut responses = responses.cloned();
            if let Some(responses) = &mut responses {
                call.state = responses.state.take().unwrap_or_default();
                for _ in 0..responses.earlier_probes {
                    match self.check_once(call.clone(), Some(responses), round).await? {
                        (Ok((_, saved)), _) => call.state = saved.unwrap_or(call.state),
                        (Err(error), recording) => return Some((Err(error), recording)),
                    }
                    responses.date = responses.date.map(|date| date.saturating_add(nanos(STALLED_INTERVAL)));
                }
            }
            let state = call.state.clone();
            let (result, recording) = self.check_once(call, responses.as_ref(), round).await?;
            let keeps_state = !state.is_empty() || matches!(result, Ok((_, Some(_))));
            let recording = Recording { state: keeps_state.then_some(state), ..recording };
            Some((result.map(|(verdict, _)| verdict), recording))
        })
    }

    /// Returns the verdict of one probe, and the state that it saved.
    async fn check_once(
        &self,
        call: CheckCall,
        responses: Option<&Recording>,
        round: u32,
    ) -> RecordedCall<(Verdict, Option<Vec<u8>>)> {
        let plugin = self.of_kind(PluginKind::HealthCheck).ok()?;
        let settings = call.settings.clone();
        let run = move |tape, reuse| async move {
            let report = health_check::call_with_tape(&plugin, &call, tape, reuse).await;
            let is_shareable = health_check::is_shareable(&plugin, &report);
            let output = match report.result {
                Err(CallFailure::IoTimedOut) => (health_check::timeout_verdict(call.deadline), None),
                result => (result?, report.saved_state),
            };
            Ok((output, is_shareable))
        };
        let (result, recording) = self.run_recorded(&settings, responses, round, run).await?;
        let is_shareable = matches!(result, Ok((_, true)));
        Some((result.map(|(output, _)| output), Recording { is_shareable, ..recording }))
    }

    /// Runs a lookup against `responses`. Without any, it asks the source.
    pub fn find_recorded<'a>(
        &'a self,
        call: LookupCall,
        responses: Option<&'a Recording>,
        round: u32,
    ) -> BoxFuture<'a, RecordedCall<LookupResponse>> {
        Box::pin(async move {
            let plugin = self.of_kind(PluginKind::MemberLookup).ok()?;
            let settings = call.settings.clone();
            let run = move |tape, reuse| async move {
                member_lookup::invoke(&plugin, &call, Some(tape), reuse).await.result
            };
            self.run_recorded(&settings, responses, round, run).await
        })
    }

    /// Runs a filter, whose call holds all that it reads.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed, or this is not a filter.
    pub fn select_uncounted(
        &self,
        call: FilterCall,
        round: u32,
    ) -> BoxFuture<'_, Result<(Selection, SubscriberReads), PluginError>> {
        Box::pin(async move {
            let plugin = self.of_kind(PluginKind::PushFilter)?;
            self.run(async move {
                let report = push_filter::invoke(&plugin, call, Some(TraceTape::live()), round > 0).await;
                push_filter::result_of(&plugin, report)
            })
            .await
        })
    }

    async fn run_recorded<T: Send + 'static, F: Future<Output = Result<T, CallFailure>> + Send + 'static>(
        &self,
        settings: &Settings,
        responses: Option<&Recording>,
        round: u32,
        run: impl FnOnce(TraceTape, bool) -> F,
    ) -> RecordedCall<T> {
        let descriptor = self.descriptor();
        let secrets: Vec<String> =
            descriptor.secrets().filter_map(|key| settings.get(key)).cloned().collect();
        let withheld = secrets.iter().any(|secret| !secret.is_empty());
        let tape = responses.map_or_else(|| TraceTape::record(secrets, 0), |responses| responses.tape(round));
        let result = self.host.run(&descriptor.name, run(tape.clone(), round > 0)).await.ok()?;
        let (steps, None) = tape.finish(false) else { return None };
        if tape.simulation_notes().lacked_certificate {
            return None;
        }
        let result = match result {
            Ok(output) => Ok(output),
            Err(CallFailure::Plugin(error)) => Err(error),
            Err(CallFailure::IoTimedOut | CallFailure::EndpointTimedOut) => return None,
        };
        let date = Some(nanos(wall_time()));
        Some((
            result,
            Recording { steps: Arc::new(steps), withheld, exact: true, date, ..Recording::default() },
        ))
    }
}
