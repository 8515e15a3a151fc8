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

/// Length of a random response if there is no original to match.
const DEFAULT_NOISE_BYTES: usize = 64;

impl TargetFault {
    /// The faults of `--faults`, `plugin check` and rollouts.
    pub const ALL: [Self; 9] = [
        Self::Refuses,
        Self::Silent,
        Self::ServerError,
        Self::EmptyBody,
        Self::CutOff,
        Self::Closes,
        Self::Noise,
        Self::Unreachable,
        Self::TimesOut,
    ];

    /// Returns its name in a table.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Refuses => "closed port",
            Self::Unreachable => "no route",
            Self::TimesOut => "connect timeout",
            Self::Closes => "hang-up",
            Self::Noise => "random bytes",
            Self::Silent => "silence",
            Self::ServerError => "status 500",
            Self::EmptyBody => "empty body",
            Self::CutOff => "cut-off response",
        }
    }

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

    /// Writes this fault into the `steps` of a trace.
    pub fn inject(self, steps: &mut [TraceStep], mut noise: impl FnMut(&mut [u8])) {
        for step in steps {
            if let Some(response) = self.response(&step.call, step.output.as_ref(), &mut noise) {
                step.output = Some(response);
            }
        }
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
        let connect_only = &steps()[..1];
        let effective: Vec<_> =
            TargetFault::ALL.into_iter().filter(|fault| fault.affects(connect_only)).collect();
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
}
