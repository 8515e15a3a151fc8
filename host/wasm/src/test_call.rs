//! Test calls for plugin authors: recorded against the live host, or replayed from a trace.

use crate::error::PluginError;
use crate::host::PluginHost;
use crate::input::candidates::{Candidate, CandidateColumn, Candidates, FilterSubscriber};
use crate::input::requests::{CheckCall, FilterCall, HookCall, LookupCall, ThisNode};
use crate::kinds::event_hook::{self, Delivery};
use crate::kinds::{health_check, member_lookup, push_filter};
use crate::runtime::backtrace::StackFrame;
use crate::runtime::call::{CallCost, CallFailure, CallReport};
use crate::runtime::plugin::LoadedPlugin;
use crate::sandbox::stderr::without_backtrace_advice;
use crate::trace::json::{TraceBytes, TraceValue};
use crate::trace::{
    CallTrace, CheckTraceInput, DeliverTraceInput, FindTraceInput, ReplayDivergence, SelectTraceInput,
    TRACE_VERSION, TraceEnd, TraceHeader, TraceInput, TraceStep, TraceTape,
};
use crate::version::PluginVersion;
use futures_util::future::BoxFuture;
use muster_core::{
    ServiceKey,
    verdicts::plugin::{LookupResponse, PluginKind, Selection, Settings, Target, Verdict},
};
use serde_json::{Value, json};
use std::{net::SocketAddr, sync::Arc, time::Duration};

/// Placeholder for a secret setting in a trace.
const WITHHELD: &str = "withheld";

/// A call to execute against the live host.
#[derive(Clone)]
pub enum LiveCall {
    /// A health check call.
    Check(CheckCall),
    /// A member lookup call.
    Find(LookupCall),
    /// A push filter call.
    Select(FilterCall),
    /// An event hook call.
    Deliver(HookCall),
}

/// Result of a recorded or replayed call.
#[derive(Clone, Debug)]
pub struct TestCallReport {
    /// Trace of the call. For a replay, of the new run.
    pub trace: CallTrace,
    /// The steps before tokens were masked, with which a login can be replayed. Never store or show them.
    pub unmasked_steps: Vec<TraceStep>,
    /// The result as a node would count it. It differs from the end of the trace if a health check failed
    /// after a denial or at an address of a name, or if it has a token, which the trace masks.
    pub outcome: TraceEnd,
    /// The message of a node's verdict, if a health check ended with [`TraceEnd::TimedOut`].
    pub timeout_message: Option<String>,
    /// The key of the setting that the plugin rejected.
    pub rejected_setting: Option<String>,
    /// Duration of the call, without the time for which the node held it up.
    pub took: Duration,
    /// Resources used.
    pub cost: CallCost,
    /// The first divergence of a replay.
    pub diverged: Option<ReplayDivergence>,
    /// Whether a secret setting appears in the result, the error or the log.
    pub leaks_secret: bool,
    /// The line to add, and where, to allow the first access denied by a grant or limit.
    pub denial_hint: Option<String>,
    /// The host calls in readable form, if a health check was called with [`CheckCall::trace`].
    pub calls: Vec<crate::HostCall>,
    /// The call stack, if the plugin was aborted. It is not part of the trace.
    pub backtrace: Vec<StackFrame>,
}

/// Error that prevented a test call.
#[derive(Debug, thiserror::Error)]
pub enum TestCallError {
    /// No plugin of this name and kind is loaded.
    #[error("no {} named {plugin:?} is loaded", kind.world())]
    Unknown {
        /// Plugin name.
        plugin: String,
        /// Plugin kind.
        kind: PluginKind,
    },
    /// The plugin uses WASI sockets.
    #[error(
        "{plugin}: cannot be recorded or replayed because traffic on wasi-sockets bypasses the host; \
         use `dial` instead"
    )]
    Sockets {
        /// Plugin name.
        plugin: String,
    },
    /// A field of the trace is invalid.
    #[error("the trace's {0} is invalid")]
    Field(&'static str),
    /// The host is shutting down.
    #[error(transparent)]
    Plugin(#[from] PluginError),
}

impl PluginHost {
    /// Executes and records one call. It is not counted and bypasses quarantine. With `reuse`, the instance
    /// may be shared with other such calls. The trace omits traffic on WASI sockets, and then cannot be
    /// replayed.
    ///
    /// # Errors
    /// Returns [`TestCallError`] if the call cannot be made. A failed call still returns a
    /// [`TestCallReport`].
    pub fn record<'a>(
        &'a self,
        plugin: &'a str,
        call: LiveCall,
        reuse: bool,
    ) -> BoxFuture<'a, Result<TestCallReport, TestCallError>> {
        Box::pin(async move {
            let kind = match call {
                LiveCall::Check(_) => PluginKind::HealthCheck,
                LiveCall::Find(_) => PluginKind::MemberLookup,
                LiveCall::Select(_) => PluginKind::PushFilter,
                LiveCall::Deliver(_) => PluginKind::EventHook,
            };
            let setup = TestCallSetup { replayed: None, reuse, seed: rand::random(), expected: None };
            self.find(kind, plugin)?.run_test_call(call, setup).await
        })
    }

    /// Replays a trace.
    ///
    /// # Errors
    /// Returns [`TestCallError`] if the call cannot be made. A call that
    /// [`diverged`](TestCallReport::diverged) still returns a [`TestCallReport`].
    pub fn replay<'a>(
        &'a self,
        plugin: &'a str,
        trace: &'a CallTrace,
    ) -> BoxFuture<'a, Result<TestCallReport, TestCallError>> {
        Box::pin(async move {
            let make_tape = if trace.header.scripted { TraceTape::script } else { TraceTape::replay };
            let mut expected = trace.end.clone();
            if let TraceEnd::Error { message, .. } = &mut expected {
                // Traces from before 0.7.0 contain it.
                *message = without_backtrace_advice(message);
            }
            self.replay_with(plugin, trace, make_tape, Some(expected)).await
        })
    }

    /// Replays a trace, using its results wherever they match the plugin's calls. For mutated traces: the
    /// plugin may do anything except crash.
    ///
    /// # Errors
    /// Returns [`TestCallError`] if the call cannot be made.
    pub fn replay_lenient<'a>(
        &'a self,
        plugin: &'a str,
        trace: &'a CallTrace,
    ) -> BoxFuture<'a, Result<TestCallReport, TestCallError>> {
        Box::pin(self.replay_with(plugin, trace, TraceTape::lenient, None))
    }

    async fn replay_with(
        &self,
        plugin: &str,
        trace: &CallTrace,
        make_tape: fn(Vec<TraceStep>, bool, u128) -> TraceTape,
        expected: Option<TraceEnd>,
    ) -> Result<TestCallReport, TestCallError> {
        let version = self.find(trace.header.input.kind(), plugin)?;
        let seed = u128::from_str_radix(&trace.header.seed, 16).map_err(|_| TestCallError::Field("seed"))?;
        let call = call_from_trace(trace)?;
        if version.plugin.manifest.grants.wasi_sockets {
            return Err(TestCallError::Sockets { plugin: version.descriptor().name.clone() });
        }
        let replayed = Some(make_tape(trace.steps.clone(), !trace.header.withheld.is_empty(), seed));
        version.run_test_call(call, TestCallSetup { replayed, reuse: false, seed, expected }).await
    }

    fn find(&self, kind: PluginKind, name: &str) -> Result<PluginVersion, TestCallError> {
        self.active(kind, name).ok_or_else(|| TestCallError::Unknown { plugin: name.to_owned(), kind })
    }
}

impl PluginVersion {
    /// Runs a call of this version's kind on the guest threads.
    async fn run_test_call(
        &self,
        call: LiveCall,
        setup: TestCallSetup,
    ) -> Result<TestCallReport, TestCallError> {
        let plugin = Arc::clone(&self.plugin);
        Ok(self.host.run(&self.plugin.name, async move { setup.run(&plugin, call).await }).await?)
    }
}

/// Source of host call results, and the expected outcome.
struct TestCallSetup {
    /// `None` records a live call.
    replayed: Option<TraceTape>,
    reuse: bool,
    seed: u128,
    expected: Option<TraceEnd>,
}

impl TestCallSetup {
    async fn run(&self, plugin: &LoadedPlugin, call: LiveCall) -> TestCallReport {
        let (tape, header) = self.prepare(plugin, &call);
        match call {
            LiveCall::Check(call) => {
                let report = health_check::call_with_tape(plugin, &call, tape.clone(), self.reuse).await;
                let verdict = match &report.result {
                    Ok(verdict) => Some(verdict.clone()),
                    Err(CallFailure::IoTimedOut) => Some(health_check::timeout_verdict(report.took)),
                    Err(_) => None,
                };
                let denial = report.denial_hint.as_deref();
                let verdict = verdict.map(|verdict| {
                    health_check::explain(verdict, &call.target, &report.scope, &report.notes, denial)
                });
                let has_answer = report.result.is_ok() || denial.is_some();
                let state = report.saved_state.clone();
                let encode = |verdict: &Verdict| encode_verdict(verdict, state.clone());
                let mut report = self.finish(header, &tape, report, encode);
                match verdict {
                    Some(verdict) if !has_answer => report.timeout_message = Some(verdict.message),
                    Some(verdict) if !report.leaks_secret => {
                        report.outcome = TraceEnd::Answer(encode(&verdict))
                    }
                    _ => {}
                }
                report
            }
            LiveCall::Find(call) => {
                let report = member_lookup::invoke(plugin, &call, Some(tape.clone()), self.reuse).await;
                self.finish(header, &tape, report, encode_members)
            }
            LiveCall::Select(call) => {
                let report = push_filter::invoke(plugin, call, Some(tape.clone()), self.reuse).await;
                self.finish(header, &tape, report, encode_selection)
            }
            LiveCall::Deliver(call) => {
                let report = event_hook::invoke(plugin, &call, Some(tape.clone()), self.reuse).await;
                self.finish(header, &tape, report, encode_delivery)
            }
        }
    }

    fn prepare(&self, plugin: &LoadedPlugin, call: &LiveCall) -> (TraceTape, TraceHeader) {
        let (input, deadline) = match call {
            LiveCall::Check(call) => (check_input(call), call.deadline),
            LiveCall::Find(call) => (find_input(call), call.deadline),
            LiveCall::Select(call) => (select_input(call), call.deadline),
            LiveCall::Deliver(call) => {
                let events = call.events.to_vec();
                let settings = Settings::clone(&call.settings);
                (TraceInput::Deliver(DeliverTraceInput { events, settings }), call.deadline)
            }
        };
        let secrets: Vec<&str> = plugin.descriptor.secrets().collect();
        let provided = input.settings().clone();
        let is_set = |key: &&&str| provided.get(**key).is_some_and(|value| !value.is_empty());
        let withheld: Vec<String> = secrets.iter().filter(is_set).map(|key| (*key).to_owned()).collect();
        let values: Vec<_> = withheld.iter().filter_map(|key| provided.get(key).cloned()).collect();
        let header = TraceHeader {
            muster_trace: TRACE_VERSION,
            scripted: false,
            plugin: plugin.name.to_string(),
            version: plugin.descriptor.version.clone(),
            sha256: plugin.inspection.sha256.clone(),
            deadline_ms: u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX),
            seed: format!("{:032x}", self.seed),
            input: without_secrets(input, &withheld),
            withheld,
        };
        (self.replayed.clone().unwrap_or_else(|| TraceTape::record(values, self.seed)), header)
    }

    fn finish<A>(
        &self,
        header: TraceHeader,
        tape: &TraceTape,
        report: CallReport<A>,
        encode: impl FnOnce(&A) -> Value,
    ) -> TestCallReport {
        let end = match &report.result {
            Ok(output) => TraceEnd::Answer(encode(output)),
            Err(CallFailure::IoTimedOut) => TraceEnd::TimedOut,
            // Omit the duration, which differs on every run.
            Err(CallFailure::EndpointTimedOut) => TraceEnd::Error {
                code: "plugin.endpoint-timed-out".to_owned(),
                message: format!("{}: was still waiting for an endpoint beyond its target", header.plugin),
            },
            Err(CallFailure::Plugin(error)) => {
                TraceEnd::Error { code: error.code().to_owned(), message: error.to_string() }
            }
        };
        let end_json = serde_json::to_string(&end).unwrap_or_default();
        let leaks_secret = tape.contains_secret(&end_json) || tape.logged_secret();
        let (mut steps, divergence) = tape.finish(matches!(end, TraceEnd::Answer(_)));
        let diverged = divergence.or_else(|| end_divergence(&steps, self.expected.as_ref()?, &end));
        let outcome = if leaks_secret { redact_end(tape, &end_json, end) } else { end };
        let mut end = outcome.clone();
        let unmasked_steps = steps.clone();
        tape.mask_tokens(&mut steps, &mut end);
        let rejected_setting = match report.result {
            Err(CallFailure::Plugin(PluginError::Fault { setting, .. })) => setting,
            _ => None,
        };
        TestCallReport {
            outcome,
            rejected_setting,
            timeout_message: None,
            trace: CallTrace { header, steps, end },
            unmasked_steps,
            took: report.took,
            cost: report.cost,
            diverged,
            leaks_secret,
            denial_hint: report.denial_hint,
            calls: report.trace,
            backtrace: report.backtrace,
        }
    }
}

fn end_divergence(steps: &[TraceStep], expected: &TraceEnd, found: &TraceEnd) -> Option<ReplayDivergence> {
    let text =
        |end: &TraceEnd| crate::sanitize::one_line(&serde_json::to_string(end).unwrap_or_default(), 400);
    let differs = expected != found;
    differs.then(|| ReplayDivergence { step: steps.len() + 1, expected: text(expected), found: text(found) })
}

/// Redacts secrets from the outcome.
fn redact_end(tape: &TraceTape, end_json: &str, end: TraceEnd) -> TraceEnd {
    let code = if let TraceEnd::Error { code, .. } = end { code } else { "answer".to_owned() };
    let fallback = TraceEnd::Error { code, message: "shows a secret".to_owned() };
    serde_json::from_str(&tape.redact_text(end_json)).unwrap_or(fallback)
}

fn without_secrets(mut input: TraceInput, withheld: &[String]) -> TraceInput {
    let settings = match &mut input {
        TraceInput::Check(CheckTraceInput { settings, .. })
        | TraceInput::Find(FindTraceInput { settings, .. })
        | TraceInput::Deliver(DeliverTraceInput { settings, .. })
        | TraceInput::Select(SelectTraceInput { settings, .. }) => settings,
    };
    for key in withheld {
        // A plugin that requires a URL must get one in a replay too.
        let is_url = |scheme: &&str| settings.get(key).is_some_and(|value| value.starts_with(scheme));
        let scheme = ["http://", "https://"].into_iter().find(is_url).unwrap_or_default();
        settings.insert(key.clone(), format!("{scheme}{WITHHELD}"));
    }
    input
}

fn check_input(call: &CheckCall) -> TraceInput {
    let Target { address, port, namespace, group, service, cluster, metadata } = Target::clone(&call.target);
    let settings = Settings::clone(&call.settings);
    TraceInput::Check(CheckTraceInput {
        address,
        port,
        namespace,
        group,
        service,
        cluster,
        metadata,
        state: (!call.state.is_empty()).then(|| TraceBytes(call.state.clone()).write()),
        settings,
    })
}

fn find_input(call: &LookupCall) -> TraceInput {
    let ThisNode { address, port, standalone } = call.node.clone();
    let cookie = call.cookie.clone().map(|cookie| TraceBytes(cookie).write());
    TraceInput::Find(FindTraceInput {
        address,
        port,
        standalone,
        cookie,
        settings: Settings::clone(&call.settings),
    })
}

fn select_input(call: &FilterCall) -> TraceInput {
    TraceInput::Select(SelectTraceInput {
        namespace: call.service.namespace().to_owned(),
        group: call.service.group().to_owned(),
        service: call.service.name().to_owned(),
        count: call.candidates.count(),
        settings: Settings::clone(&call.settings),
    })
}

/// Builds the call described by a trace. Its access scope is irrelevant because results come from the tape.
///
/// # Errors
/// Returns [`TestCallError`] if a field of the header is invalid.
pub fn call_from_trace(trace: &CallTrace) -> Result<LiveCall, TestCallError> {
    let recorded = Duration::from_millis(trace.header.deadline_ms.into());
    // Replayed results take no time, but this machine may be slower. A call that hit its deadline must hit it
    // again.
    let hit_deadline = matches!(&trace.end, TraceEnd::Error { code, .. } if code == "plugin.deadline");
    let deadline = if hit_deadline { recorded } else { recorded * 2 + Duration::from_secs(1) };
    Ok(match trace.header.input.clone() {
        TraceInput::Check(input) => {
            let CheckTraceInput {
                address,
                port,
                namespace,
                group,
                service,
                cluster,
                metadata,
                state,
                settings,
            } = input;
            let target = Arc::new(Target { address, port, namespace, group, service, cluster, metadata });
            let unspecified = SocketAddr::from(([0, 0, 0, 0], 0));
            let read = |encoded| TraceBytes::read(&encoded).ok_or(TestCallError::Field("state"));
            let state = state.map(read).transpose()?.map(|bytes| bytes.0).unwrap_or_default();
            LiveCall::Check(CheckCall {
                state,
                ..CheckCall::new(target, unspecified, Arc::new(settings), deadline)
            })
        }
        TraceInput::Find(FindTraceInput { address, port, standalone, cookie, settings }) => {
            let read = |encoded| TraceBytes::read(&encoded).ok_or(TestCallError::Field("cookie"));
            let cookie = cookie.map(read).transpose()?.map(|bytes| bytes.0);
            let node = ThisNode { address, port, standalone };
            LiveCall::Find(LookupCall { cookie, ..LookupCall::new(node, Arc::new(settings), deadline) })
        }
        TraceInput::Deliver(DeliverTraceInput { events, settings }) => LiveCall::Deliver(HookCall {
            events: events.into(),
            settings: Arc::new(settings),
            deadline,
            proxy: None,
        }),
        TraceInput::Select(SelectTraceInput { namespace, group, service, count, settings }) => {
            LiveCall::Select(FilterCall {
                service: ServiceKey::new(&namespace, &group, &service),
                subscriber: FilterSubscriber::default(),
                candidates: Arc::new(PlaceholderCandidates(count)),
                settings: Arc::new(settings),
                deadline,
            })
        }
    })
}

fn encode_verdict(output: &Verdict, state: Option<Vec<u8>>) -> Value {
    let Verdict { outcome, code, message, facts } = output;
    let mut answer = json!({"outcome": outcome.as_str(), "code": code, "message": message, "facts": facts});
    if let Some(state) = state {
        answer["state"] = TraceBytes(state).write();
    }
    answer
}

fn encode_members(output: &LookupResponse) -> Value {
    match output {
        LookupResponse::Unchanged(next) => json!({"unchanged": {"next-ms": next.0}}),
        LookupResponse::Changed { members, cookie, next, .. } => {
            let members: Vec<Value> = members
                .iter()
                .map(|member| {
                    json!({
                        "address": member.address,
                        "port": member.port,
                        "metadata": member.metadata,
                    })
                })
                .collect();
            let cookie = TraceBytes(cookie.clone()).write();
            json!({"changed": {"members": members, "cookie": cookie, "next-ms": next.0}})
        }
    }
}

fn encode_selection(output: &Selection) -> Value {
    match output {
        Selection::All => json!("all"),
        Selection::Only(indices) => json!({"only": indices}),
    }
}

fn encode_delivery(output: &Delivery) -> Value {
    match output {
        Delivery::Delivered => json!("delivered"),
        Delivery::Retry { reason, after } => {
            json!({"retry": {"reason": reason, "after-ms": after.map(|delay| delay.as_millis())}})
        }
        Delivery::Rejected { reason } => json!({"rejected": reason}),
    }
}

/// An instance list of which only the length is known.
struct PlaceholderCandidates(u32);

impl Candidates for PlaceholderCandidates {
    fn count(&self) -> u32 {
        self.0
    }
    fn metadata(&self, _: &str) -> Arc<CandidateColumn> {
        Arc::default()
    }
    fn clusters(&self) -> Arc<CandidateColumn> {
        Arc::default()
    }
    fn addresses(&self) -> Arc<[String]> {
        Arc::default()
    }
    fn ports(&self) -> Arc<[u16]> {
        Arc::default()
    }
    fn weights(&self) -> Arc<[f64]> {
        Arc::default()
    }
    fn states(&self) -> Arc<[u8]> {
        Arc::default()
    }
    fn instance(&self, _: u32) -> Option<Candidate> {
        None
    }
}
