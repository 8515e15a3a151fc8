//! The cases in which a check meets a fault: the whole target has it, or one step of a real probe.

use super::fault_injection::TargetFault;
use super::format::TraceStep;
use super::json::{TraceBytes, TraceValue};
use crate::sanitize::one_line;
use serde_json::Value;

/// Maximum number of a probe's steps that are broken. It covers a login over TLS and a few queries.
const MAX_BROKEN_STEPS: usize = 12;
/// Maximum length of a request in the name of a step.
const MAX_REQUEST_LEN: usize = 48;

/// A fault, and where the target has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultCase {
    /// The way in which the target fails.
    pub fault: TargetFault,
    /// `None` if it fails on every port, from the start.
    pub step: Option<ProbeStep>,
}

/// A point at which a probe waits for its target: a connection, a TLS handshake or a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeStep {
    /// Starts at 1.
    pub number: usize,
    /// For example, `GET /varz on port 8222`.
    pub name: String,
    /// Position of its first host call in the trace.
    pub(super) index: usize,
}

impl From<TargetFault> for FaultCase {
    fn from(fault: TargetFault) -> Self {
        Self { fault, step: None }
    }
}

impl FaultCase {
    /// Returns each fault for the whole target, and then for each step of the `real` probe.
    pub(crate) fn all(real: &[TraceStep]) -> Vec<Self> {
        let mut cases = Vec::from(TargetFault::ALL.map(Self::from));
        let steps = probe_steps(real);
        let has_one_channel = steps.windows(2).all(|pair| pair[0].1 == pair[1].1);
        for (nth, (step, _)) in steps.iter().enumerate().take(MAX_BROKEN_STEPS) {
            for fault in TargetFault::ALL {
                let breaks = |step: &ProbeStep| can_break(fault, &real[step.index].call);
                let is_first = !steps[..nth].iter().any(|(earlier, _)| breaks(earlier));
                let equals_whole_target = has_one_channel && is_first;
                if breaks(step) && !equals_whole_target {
                    cases.push(Self { fault, step: Some(step.clone()) });
                }
            }
        }
        cases
    }

    /// Returns its name in the API, such as `status-500`, or `status-500@3` for the third step.
    pub fn code(&self) -> String {
        let code = self.fault.code();
        self.step.as_ref().map_or_else(|| code.to_owned(), |step| format!("{code}@{}", step.number))
    }

    /// Returns its name in a table.
    pub fn title(&self) -> String {
        self.with_step(self.fault.title())
    }

    /// Returns a phrase that completes "a target that".
    pub fn description(&self) -> String {
        self.with_step(self.fault.description())
    }

    fn with_step(&self, text: &str) -> String {
        match &self.step {
            Some(ProbeStep { number, name, .. }) => format!("{text} at step {number} ({name})"),
            None => text.to_owned(),
        }
    }
}

/// A part of a target that can fail alone: the connections or datagrams of a port, or one of its HTTP paths.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Channel {
    /// `None` is the check's own.
    port: Option<u64>,
    interface: String,
    /// The method and path, unless they were withheld. A query may differ in each probe.
    request: Option<String>,
}

impl Channel {
    /// Returns whether a call on `other` belongs to this recorded channel.
    pub(super) fn covers(&self, other: &Self) -> bool {
        self.port == other.port
            && self.interface == other.interface
            && (self.request.is_none() || self.request == other.request)
    }
}

/// Follows the host calls of a probe, to tell their channels.
#[derive(Default)]
pub(super) struct ChannelTracker {
    selected_port: Option<u64>,
    /// The port of each connection, which a later selection does not change.
    connections: Vec<Option<u64>>,
}

impl ChannelTracker {
    /// Returns `None` unless the call waits for the target.
    pub(super) fn channel(&self, call: &str, input: &Value) -> Option<Channel> {
        if is_for_endpoint(input) || !TargetFault::ALL.iter().any(|fault| can_break(*fault, call)) {
            return None;
        }
        let connection = number(input, "connection").and_then(|number| self.connections.get(number));
        let path = input["path"].as_str().and_then(|path| path.split('?').next());
        Some(Channel {
            port: connection.copied().unwrap_or(self.selected_port),
            interface: call.split('.').next()?.to_owned(),
            request: input["method"].as_str().zip(path).map(|(method, path)| format!("{method} {path}")),
        })
    }

    /// Notes a call that has succeeded.
    pub(super) fn note(&mut self, call: &str, input: &Value) {
        match call {
            "ports.select-port" => self.selected_port = input["port"].as_u64(),
            "dial.connect" => self.connections.push(self.selected_port),
            _ => {}
        }
    }
}

/// Returns the channel of each host call.
pub(super) fn channels(real: &[TraceStep]) -> Vec<Option<Channel>> {
    let mut tracker = ChannelTracker::default();
    let channel = |step: &TraceStep| {
        if success(step).is_some() {
            tracker.note(&step.call, &step.input);
        }
        tracker.channel(&step.call, &step.input)
    };
    real.iter().map(channel).collect()
}

/// Returns the first response on a socket, however many reads it took.
pub(super) fn first_response(real: &[TraceStep]) -> Option<Vec<u8>> {
    let mut calls = real.iter().filter(|step| !is_local(step));
    let first = calls.find(|step| matches!(&*step.call, "dial.read" | "udp.receive"))?;
    let bytes = |step: &TraceStep| Some(TraceBytes::read(success(step)?)?.0);
    let mut response = bytes(first)?;
    response.extend(calls.take_while(|step| continues(first, step)).filter_map(bytes).flatten());
    Some(response)
}

fn probe_steps(real: &[TraceStep]) -> Vec<(ProbeStep, Channel)> {
    let mut steps = Vec::new();
    let mut previous = None;
    for (index, (step, channel)) in real.iter().zip(channels(real)).enumerate() {
        if is_local(step) || previous.replace(step).is_some_and(|previous| continues(previous, step)) {
            continue;
        }
        let Some(channel) = channel.filter(|_| success(step).is_some()) else { continue };
        let action = match &*step.call {
            "dial.connect" => "connect",
            "dial.start-tls" | "dial.secure" => "TLS handshake",
            "fetch.send" => channel.request.as_deref().unwrap_or("HTTP request"),
            _ => "response",
        };
        let port = channel.port.map(|port| format!(" on port {port}")).unwrap_or_default();
        let name = format!("{}{port}", one_line(action, MAX_REQUEST_LEN));
        steps.push((ProbeStep { number: steps.len() + 1, name, index }, channel));
    }
    steps
}

/// Returns whether a fault is tried on a host call. On a socket, an empty body is the same as a hang-up.
fn can_break(fault: TargetFault, call: &str) -> bool {
    match call {
        "dial.connect" => !fault.requires_read(),
        "dial.start-tls" | "dial.secure" => matches!(fault, TargetFault::Silent | TargetFault::Closes),
        "dial.read" => fault.requires_read() && fault != TargetFault::EmptyBody,
        "udp.receive" => fault != TargetFault::Closes,
        "fetch.send" => true,
        _ => false,
    }
}

/// Returns whether `step` reads more of the response that `previous` read.
fn continues(previous: &TraceStep, step: &TraceStep) -> bool {
    previous.call == "dial.read"
        && step.call == "dial.read"
        && previous.input["connection"] == step.input["connection"]
}

fn is_local(step: &TraceStep) -> bool {
    step.call.starts_with("wasi.") || step.call.starts_with("host.")
}

pub(super) fn success(step: &TraceStep) -> Option<&Value> {
    step.output.as_ref()?.get("ok")
}

pub(super) fn is_for_endpoint(input: &Value) -> bool {
    input["endpoint"].is_string()
}

pub(super) fn number(input: &Value, key: &str) -> Option<usize> {
    usize::try_from(input[key].as_u64()?).ok()
}
