//! A target that has one fault, whatever a check asks and in whichever order.

use super::fault_injection::{ERROR_BODY, TargetFault};
use super::format::TraceStep;
use super::json::{TraceBytes, TraceValue};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::time::Duration;

/// The remainder of a response that is cut off, if no real one is known.
const DEFAULT_FRAGMENT: &[u8] = b"H";

/// Answers the network calls of one probe.
pub(crate) struct SimulatedTarget {
    fault: TargetFault,
    /// The bytes that the target sends on each connection, and in each datagram.
    response: Vec<u8>,
    /// The number of bytes read from each connection.
    read: Vec<usize>,
    /// Only timeouts use it up.
    remaining_ms: u64,
    /// The real target's certificate and ALPN protocol.
    certificate: Option<Value>,
    protocol: Option<Value>,
    /// The real responses of other hosts, which do not have the fault.
    endpoint_responses: VecDeque<Value>,
}

impl SimulatedTarget {
    /// Creates a target that resembles the one in the steps of a `real` probe, if there are any.
    pub(crate) fn new(fault: TargetFault, real: &[TraceStep], timeout: Duration) -> Self {
        let response = match fault {
            TargetFault::ServerError => {
                let length = ERROR_BODY.len();
                format!("HTTP/1.1 500 Internal Server Error\r\ncontent-length: {length}\r\n\r\n{ERROR_BODY}")
                    .into()
            }
            _ => real.iter().find_map(first_half).unwrap_or_else(|| DEFAULT_FRAGMENT.to_vec()),
        };
        let real_result = |function: &str| {
            let step = real.iter().find(|step| step.call.ends_with(function))?;
            step.output.as_ref()?.get("ok").cloned()
        };
        let endpoint_steps = real.iter().filter(|step| is_for_endpoint(&step.input));
        Self {
            fault,
            response,
            read: Vec::new(),
            remaining_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            certificate: real_result(".peer-certificate"),
            protocol: real_result(".secure"),
            endpoint_responses: endpoint_steps.filter_map(|step| step.output.clone()).collect(),
        }
    }

    /// Returns the result of a host call, or `None` if the probe's time ends during it.
    pub(super) fn respond(&mut self, call: &str, input: &Value) -> Option<Value> {
        if is_for_endpoint(input) {
            return self.endpoint_responses.pop_front();
        }
        let waits =
            matches!(call, "dial.read" | "dial.start-tls" | "dial.secure" | "udp.receive" | "fetch.send");
        if waits && self.fault == TargetFault::Silent {
            self.remaining_ms -=
                input["timeout-ms"].as_u64().filter(|timeout| *timeout < self.remaining_ms)?;
        }
        if let Some(result) = self.fault.response(call, None, &mut |_| ()) {
            return Some(result);
        }
        let value = match call {
            "dial.connect" => {
                self.read.push(0);
                json!(self.read.len() - 1)
            }
            "dial.read" => self.next_bytes(input)?.write(),
            "udp.receive" => TraceBytes(self.response.clone()).write(),
            "dial.secure" => self.protocol.as_ref().unwrap_or(&input["wishes"]["protocols"][0]).clone(),
            "dial.peer-certificate" | "fetch.peer-certificate" => {
                self.certificate.clone().unwrap_or_default()
            }
            "host.remaining-ms" => json!(self.remaining_ms),
            _ => json!(true),
        };
        Some(json!({"ok": value}))
    }

    fn next_bytes(&mut self, input: &Value) -> Option<TraceBytes> {
        let number = |key: &str| usize::try_from(input[key].as_u64()?).ok();
        let read = self.read.get_mut(number("connection")?)?;
        let bytes: Vec<u8> = self.response.iter().copied().skip(*read).take(number("max")?).collect();
        *read += bytes.len();
        Some(TraceBytes(bytes))
    }
}

fn is_for_endpoint(input: &Value) -> bool {
    input["endpoint"].is_string()
}

/// Returns the first half of what a step received from a socket.
fn first_half(step: &TraceStep) -> Option<Vec<u8>> {
    let output = step.output.as_ref().filter(|_| matches!(&*step.call, "dial.read" | "udp.receive"))?;
    let TraceBytes(mut bytes) = TraceBytes::read(output.get("ok")?)?;
    bytes.truncate(bytes.len() / 2);
    Some(bytes)
}
