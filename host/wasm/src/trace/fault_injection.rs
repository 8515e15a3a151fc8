//! Fault injection: simulates failing targets through host call results, without dialling.

use super::TraceStep;
use super::json::{TraceBytes, TraceValue};
use serde_json::{Value, json};

/// A way in which a target is clearly down or responds with garbage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetFault {
    /// It refuses connections.
    Refuses,
    /// There is no route to it.
    Unreachable,
    /// Connections time out.
    TimesOut,
    /// It accepts and then closes connections.
    Closes,
    /// Every response is random bytes.
    Noise,
    /// It accepts connections and never responds.
    Silent,
    /// It responds to everything with the HTTP status 500.
    ServerError,
    /// Its responses are empty. Over HTTP, they have the status 200.
    EmptyBody,
    /// It closes the connection in the middle of a response.
    CutOff,
}

/// The body of a simulated status 500. It is JSON, because a check that finds no field in it may pass.
pub(super) const ERROR_BODY: &str = r#"{"error":"Internal Server Error"}"#;

/// Number of responses of each kind in a synthetic trace.
const SYNTHETIC_RESPONSES: usize = 32;
/// Length of a random response if there is no original to match.
const DEFAULT_NOISE_BYTES: usize = 64;

impl TargetFault {
    /// The faults on which a rollout compares versions.
    pub const COMPARED: [Self; 5] =
        [Self::Refuses, Self::Unreachable, Self::TimesOut, Self::Closes, Self::Noise];

    /// Returns its name in the API.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Refuses => "refuses",
            Self::Unreachable => "unreachable",
            Self::TimesOut => "times-out",
            Self::Closes => "closes",
            Self::Noise => "noise",
            Self::Silent => "silence",
            Self::ServerError => "status-500",
            Self::EmptyBody => "empty-body",
            Self::CutOff => "cut-off",
        }
    }

    /// Returns a phrase that completes "a target that".
    pub const fn description(self) -> &'static str {
        match self {
            Self::Refuses => "refuses connections",
            Self::Unreachable => "is unreachable",
            Self::TimesOut => "lets connections time out",
            Self::Closes => "closes connections immediately",
            Self::Noise => "responds with random bytes",
            Self::Silent => "never responds",
            Self::ServerError => "responds with status 500",
            Self::EmptyBody => "responds with an empty body",
            Self::CutOff => "cuts its response off",
        }
    }

    /// Returns whether a plugin must read from the target to detect this fault.
    pub const fn requires_read(self) -> bool {
        !matches!(self, Self::Refuses | Self::Unreachable | Self::TimesOut)
    }

    /// Returns the result of a host call under this fault, or `None` if it is unaffected. `noise` fills a
    /// buffer.
    pub(super) fn response(
        self,
        call: &str,
        healthy: Option<&Value>,
        noise: &mut dyn FnMut(&mut [u8]),
    ) -> Option<Value> {
        let http = |status: u16, body: &str| {
            let headers = [("content-length", body.len().to_string())];
            json!({"ok": {"status": status, "headers": headers, "body": body, "cut": false}})
        };
        Some(match (self, call) {
            (Self::Refuses, "dial.connect" | "udp.receive" | "fetch.send") => json!({"error": "refused"}),
            (Self::Unreachable, "dial.connect" | "udp.receive" | "fetch.send") => {
                json!({"error": "unreachable"})
            }
            (Self::TimesOut, "dial.connect" | "udp.receive" | "fetch.send") => json!({"error": "timed-out"}),
            (Self::Silent, "udp.receive" | "fetch.send") => json!({"error": "timed-out"}),
            (Self::ServerError, "fetch.send") => http(500, ERROR_BODY),
            (Self::EmptyBody, "fetch.send") => http(200, ""),
            (Self::CutOff, "fetch.send") => {
                json!({"error": {"bad-response": "error reading a body from connection"}})
            }
            (Self::Closes | Self::EmptyBody, "dial.read" | "udp.receive") => json!({"ok": ""}),
            (Self::Closes | Self::Noise, "fetch.send") => json!({"error": {"bad-response": "not HTTP"}}),
            (Self::Noise, "dial.read" | "udp.receive") => {
                let length = healthy
                    .and_then(|healthy| TraceBytes::read(healthy.get("ok")?))
                    .map(|bytes| bytes.0.len());
                let mut bytes = vec![0; length.map_or(DEFAULT_NOISE_BYTES, |length| length.max(16))];
                noise(&mut bytes);
                json!({"ok": TraceBytes(bytes).write()})
            }
            _ => return None,
        })
    }

    /// Returns whether this fault changes any of `steps`.
    pub fn affects(self, steps: &[TraceStep]) -> bool {
        steps.iter().any(|step| self.response(&step.call, None, &mut |_| ()).is_some())
    }

    /// Injects this fault into `steps`.
    pub fn inject(self, steps: &mut [TraceStep], mut noise: impl FnMut(&mut [u8])) {
        for step in steps {
            if let Some(response) = self.response(&step.call, step.output.as_ref(), &mut noise) {
                step.output = Some(response);
            }
        }
    }

    /// Generates the steps of a target that has this fault from the start.
    pub(crate) fn synthetic_steps(self, mut noise: impl FnMut(&mut [u8])) -> Vec<TraceStep> {
        let step =
            |call: &str, output| TraceStep { call: call.to_owned(), input: Value::Null, output, us: 0 };
        let mut steps = Vec::new();
        if self.requires_read() {
            steps.push(step("dial.connect", Some(json!({"ok": 0}))));
        }
        for _ in 0..SYNTHETIC_RESPONSES {
            for call in ["dial.connect", "dial.read", "udp.receive", "fetch.send"] {
                if let Some(response) = self.response(call, None, &mut noise) {
                    steps.push(step(call, Some(response)));
                }
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps() -> Vec<TraceStep> {
        let step = |call: &str, output| TraceStep {
            call: call.into(),
            input: Value::Null,
            output: Some(output),
            us: 0,
        };
        vec![step("dial.connect", json!({"ok": 0})), step("dial.read", json!({"ok": "+PONG"}))]
    }

    #[test]
    fn connect_only_check_is_unaffected_by_response_faults() {
        let (all, connect_only) = (steps(), &steps()[..1]);
        assert!(TargetFault::COMPARED.iter().all(|fault| fault.affects(&all)));
        let effective: Vec<_> =
            TargetFault::COMPARED.into_iter().filter(|fault| fault.affects(connect_only)).collect();
        assert_eq!(effective, [TargetFault::Refuses, TargetFault::Unreachable, TargetFault::TimesOut]);
    }

    #[test]
    fn injection_changes_only_responses() {
        let mut injected = steps();
        TargetFault::Noise.inject(&mut injected, |bytes| bytes.fill(0xff));
        assert_eq!(injected[0], steps()[0]);
        let read = TraceBytes::read(&injected[1].output.as_ref().unwrap()["ok"]).unwrap();
        assert_eq!(read.0, [0xff; 16]);
    }

    #[test]
    fn synthetic_target_fails_on_every_attempt() {
        let count = |fault: TargetFault, call: &str| {
            fault.synthetic_steps(|_| ()).iter().filter(|step| step.call == call).count()
        };
        assert_eq!(
            (count(TargetFault::Refuses, "dial.connect"), count(TargetFault::Refuses, "dial.read")),
            (SYNTHETIC_RESPONSES, 0)
        );
        assert_eq!(
            (count(TargetFault::Noise, "dial.connect"), count(TargetFault::Noise, "dial.read")),
            (1, SYNTHETIC_RESPONSES)
        );
    }
}
