//! A target that has one fault, whatever a check asks and in whichever order.
//!
//! If only one step is broken, the others get the responses of a real probe. The channel of that step stays
//! broken, so a check that retries gets the same verdict as one that does not.

use super::fault_case::{
    Channel, ChannelTracker, FaultCase, channels, first_response, is_for_endpoint, number, success,
};
use super::fault_injection::{ERROR_BODY, TargetFault};
use super::format::TraceStep;
use super::json::{TraceBytes, TraceValue};
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::time::Duration;

/// The remainder of a response that is cut off, if no real one is known.
const DEFAULT_FRAGMENT: &[u8] = b"H";
/// Length of a random response. It fits into a datagram.
const NOISE_BYTES: usize = 512;
/// Number of broken connections and requests after which a probe's time ends.
const MAX_ATTEMPTS: usize = 64;

/// Tells how much the result of a simulated probe says about the check.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SimulationNotes {
    /// Whether the check got as far as the fault.
    pub(crate) met_fault: bool,
    /// Whether it got no certificate after a TLS handshake, which cannot happen with a real target.
    pub(crate) lacked_certificate: bool,
}

/// Answers the network calls of one probe.
pub(crate) struct SimulatedTarget {
    fault: TargetFault,
    /// Position of the broken step in the real probe.
    broken_index: Option<usize>,
    /// The real host calls that are still to be answered, with their positions.
    healthy: VecDeque<(usize, Channel, TraceStep)>,
    tracker: ChannelTracker,
    /// The bytes that the target sends on each broken connection, and in each datagram.
    response: Vec<u8>,
    /// The number of those bytes that were read from each connection.
    read: Vec<usize>,
    unanswered_datagrams: usize,
    attempts: usize,
    remaining_ms: u64,
    is_encrypted: bool,
    /// The real target's certificate and ALPN protocol.
    certificate: Option<Value>,
    protocol: Option<Value>,
    /// The real responses of other hosts. `None` if they have the fault too.
    endpoint_responses: Option<VecDeque<Value>>,
    pub(super) notes: SimulationNotes,
}

impl SimulatedTarget {
    /// Creates a target that resembles the one in the steps of a `real` probe, if there are any.
    pub(crate) fn new(case: &FaultCase, real: &[TraceStep], timeout: Duration) -> Self {
        let broken_index = case.step.as_ref().map(|step| step.index);
        let calls = real.iter().zip(channels(real)).enumerate().filter(|_| broken_index.is_some());
        let real_result = |function: &str| {
            real.iter().find(|step| step.call.ends_with(function)).and_then(success).cloned()
        };
        let endpoint_steps = real.iter().filter(|step| is_for_endpoint(&step.input));
        Self {
            fault: case.fault,
            broken_index,
            healthy: calls
                .filter_map(|(index, (step, channel))| Some((index, channel?, step.clone())))
                .collect(),
            tracker: ChannelTracker::default(),
            response: faulty_bytes(case.fault, real.get(broken_index.unwrap_or(0)..).unwrap_or_default()),
            read: Vec::new(),
            unanswered_datagrams: 0,
            attempts: 0,
            remaining_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            is_encrypted: false,
            certificate: real_result(".peer-certificate"),
            protocol: real_result(".secure"),
            endpoint_responses: Some(endpoint_steps.filter_map(|step| step.output.clone()).collect()),
            notes: SimulationNotes::default(),
        }
    }

    /// Gives the fault to other hosts too, if none of their real responses is known.
    pub(crate) fn break_unknown_endpoints(mut self) -> Self {
        self.endpoint_responses.take_if(|responses| responses.is_empty());
        self
    }

    /// Returns whether a host call concerns the target.
    pub(super) fn answers(call: &str) -> bool {
        ["dial.", "udp.", "fetch.", "ports.", "host."].iter().any(|interface| call.starts_with(interface))
    }

    /// Returns the result of a host call, or `None` if the probe's time ends during it.
    pub(super) fn respond(&mut self, call: &str, input: &Value) -> Option<Value> {
        if let Some(responses) = self.endpoint_responses.as_mut().filter(|_| is_for_endpoint(input)) {
            return responses.pop_front();
        }
        let mut result = match self.take_healthy(call, input) {
            Some(real) => real.output?,
            None => self.respond_broken(call, input)?,
        };
        let Some(value) = result.get_mut("ok") else { return Some(result) };
        self.tracker.note(call, input);
        match call {
            "dial.connect" => {
                *value = json!(self.read.len());
                self.read.push(0);
            }
            "udp.send" => self.unanswered_datagrams += 1,
            "udp.receive" => self.unanswered_datagrams = self.unanswered_datagrams.saturating_sub(1),
            "dial.start-tls" | "dial.secure" => self.is_encrypted = true,
            "fetch.send" => self.is_encrypted |= !input["tls"].is_null() || is_for_endpoint(input),
            _ => {}
        }
        Some(result)
    }

    /// Returns the real step that answers a call, unless its channel is broken by now.
    fn take_healthy(&mut self, call: &str, input: &Value) -> Option<TraceStep> {
        let asked = self.tracker.channel(call, input)?;
        let next =
            self.healthy.iter().position(|(_, channel, step)| step.call == call && channel.covers(&asked))?;
        let (index, channel, step) = self.healthy.remove(next)?;
        if Some(index) != self.broken_index {
            return Some(step);
        }
        self.notes.met_fault = true;
        self.healthy.retain(|(_, other, _)| *other != channel);
        None
    }

    fn respond_broken(&mut self, call: &str, input: &Value) -> Option<Value> {
        let is_handshake = matches!(call, "dial.start-tls" | "dial.secure");
        let is_read = matches!(call, "dial.read" | "udp.receive");
        let waits = is_handshake || is_read || call == "fetch.send";
        let is_datagram_missing =
            call == "udp.receive" && self.unanswered_datagrams == 0 && self.fault.requires_read();
        self.attempts += usize::from(matches!(call, "dial.connect" | "udp.receive" | "fetch.send"));
        if self.attempts > MAX_ATTEMPTS {
            return None;
        }
        if (waits && self.fault == TargetFault::Silent) || is_datagram_missing {
            self.note_fault();
            self.remaining_ms -=
                input["timeout-ms"].as_u64().filter(|timeout| *timeout < self.remaining_ms)?;
            return Some(json!({"error": "timed-out"}));
        }
        if matches!(call, "dial.connect" | "fetch.send") && self.attempts > 1 {
            // A check that retries while it has time must come to an end.
            self.remaining_ms = self.remaining_ms.div_ceil(2);
        }
        let faulty = match call {
            "dial.read" => Some(json!({"ok": self.next_bytes(input)?.write()})),
            "udp.receive" if self.fault.requires_read() => {
                Some(json!({"ok": TraceBytes(self.response.clone()).write()}))
            }
            _ if is_handshake && self.fault == TargetFault::Closes => Some(json!({"error": "closed"})),
            _ => self.fault.response(call, None, &mut |_| ()),
        };
        if faulty.is_some() {
            self.note_fault();
        }
        faulty.or_else(|| Some(json!({"ok": self.unaffected_result(call, input)})))
    }

    /// A single step counts as met only when its turn has come.
    const fn note_fault(&mut self) {
        self.notes.met_fault |= self.broken_index.is_none();
    }

    fn unaffected_result(&mut self, call: &str, input: &Value) -> Value {
        match call {
            "dial.secure" => self.protocol.as_ref().unwrap_or(&input["wishes"]["protocols"][0]).clone(),
            "dial.peer-certificate" | "fetch.peer-certificate" => {
                self.notes.lacked_certificate |= self.is_encrypted && self.certificate.is_none();
                self.certificate.clone().unwrap_or_default()
            }
            "host.remaining-ms" => json!(self.remaining_ms),
            _ => json!(true),
        }
    }

    fn next_bytes(&mut self, input: &Value) -> Option<TraceBytes> {
        let read = self.read.get_mut(number(input, "connection")?)?;
        let bytes: Vec<u8> = self.response.iter().copied().skip(*read).take(number(input, "max")?).collect();
        *read += bytes.len();
        Some(TraceBytes(bytes))
    }
}

/// Returns the bytes that replace the first response in `real` on a socket.
fn faulty_bytes(fault: TargetFault, real: &[TraceStep]) -> Vec<u8> {
    match fault {
        TargetFault::ServerError => {
            let length = ERROR_BODY.len();
            format!("HTTP/1.1 500 Internal Server Error\r\ncontent-length: {length}\r\n\r\n{ERROR_BODY}")
                .into()
        }
        TargetFault::CutOff => first_response(real)
            .map_or_else(|| DEFAULT_FRAGMENT.to_vec(), |whole| whole[..whole.len() / 2].to_vec()),
        TargetFault::Noise => {
            let mut bytes = vec![0; NOISE_BYTES];
            StdRng::seed_from_u64(1).fill_bytes(&mut bytes);
            bytes
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(call: &str, input: Value, result: impl Into<Value>) -> TraceStep {
        TraceStep { call: call.into(), input, output: Some(json!({"ok": result.into()})), us: 0 }
    }

    fn get(path: &str) -> TraceStep {
        step("fetch.send", json!({"method": "GET", "path": path}), json!({"status": 200}))
    }

    /// Returns the results of `calls` in the case with this code.
    fn results(code: &str, real: &[TraceStep], calls: &[TraceStep]) -> Vec<Value> {
        let case = FaultCase::all(real).into_iter().find(|case| case.code() == code).unwrap();
        let mut target = SimulatedTarget::new(&case, real, Duration::from_secs(1));
        let results = calls.iter().map_while(|step| target.respond(&step.call, &step.input));
        results.map(|result| result["ok"].get("status").unwrap_or(&result["ok"]).clone()).collect()
    }

    #[test]
    fn a_broken_path_stays_broken_and_the_others_work() {
        let real = [get("/a?at=1"), get("/b")];
        assert_eq!(results("status-500", &real, &real), [500, 500]);
        assert_eq!(results("status-500@1", &real, &[get("/a"), get("/a"), get("/b")]), [500, 500, 200]);
        assert_eq!(results("status-500@2", &real, &[get("/b"), get("/a?at=2")]), [500, 200]);
    }

    #[test]
    fn a_response_in_several_reads_is_one_step() {
        let read = |text: &str| step("dial.read", json!({"connection": 0, "max": 64}), text);
        let write = step("dial.write", json!({"connection": 0}), true);
        let real = [step("dial.connect", Value::Null, 0), read("hello"), write, read("12"), read("3456")];
        assert_eq!(json!(results("cut-off@3", &real, &real)), json!([0, "hello", true, "123", ""]));
        // The faults of the whole target cover the first two steps.
        assert!(FaultCase::all(&real).into_iter().filter_map(|case| case.step).all(|step| step.number == 3));
    }

    #[test]
    fn steps_and_retries_are_limited() {
        let real = vec![get("/"); 100];
        assert_eq!(FaultCase::all(&real).last().unwrap().code(), "times-out@12");
        assert_eq!(results("status-500", &[], &real).len(), MAX_ATTEMPTS);
    }
}
