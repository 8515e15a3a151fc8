//! The trace file format, JSON Lines: a header, one line per host call, and an end line.

use crate::input::requests::HookEvent;
use muster_core::verdicts::plugin::PluginKind;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// Format version that this host reads and writes.
pub const TRACE_VERSION: u32 = 1;

/// Maximum size of a trace file.
pub const MAX_TRACE_BYTES: usize = 16 << 20;

/// Recording of one plugin call.
#[derive(Clone, Debug, PartialEq)]
pub struct CallTrace {
    /// The plugin and its input.
    pub header: TraceHeader,
    /// The host calls, in order.
    pub steps: Vec<TraceStep>,
    /// The outcome.
    pub end: TraceEnd,
}

/// The first line of a trace.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct TraceHeader {
    /// Format version.
    pub muster_trace: u32,
    /// Whether the trace was written by hand. It then has no WASI calls: clocks are frozen at one second and
    /// random bytes are zero.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scripted: bool,
    /// Plugin name.
    pub plugin: String,
    /// Plugin version.
    pub version: String,
    /// Digest of the recorded component.
    pub sha256: String,
    /// Wall-clock limit of the call, in milliseconds.
    pub deadline_ms: u32,
    /// Value of `wasi:random/insecure-seed`, as 32 hex digits.
    pub seed: String,
    /// Settings that held a secret. Neither their values nor any data sent by the plugin are in the trace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<String>,
    /// Input of the call.
    #[serde(rename = "question")]
    pub input: TraceInput,
}

/// Input of a recorded call, by plugin kind.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TraceInput {
    /// Input of a health check.
    Check(CheckTraceInput),
    /// Input of a member lookup.
    Find(FindTraceInput),
    /// Input of a push filter.
    Select(SelectTraceInput),
    /// Input of an event hook.
    Deliver(DeliverTraceInput),
}

impl TraceInput {
    /// Returns the plugin kind that takes this input.
    pub const fn kind(&self) -> PluginKind {
        match self {
            Self::Check(_) => PluginKind::HealthCheck,
            Self::Find(_) => PluginKind::MemberLookup,
            Self::Select(_) => PluginKind::PushFilter,
            Self::Deliver(_) => PluginKind::EventHook,
        }
    }

    /// Returns the settings of the call.
    pub const fn settings(&self) -> &BTreeMap<String, String> {
        match self {
            Self::Check(CheckTraceInput { settings, .. })
            | Self::Find(FindTraceInput { settings, .. })
            | Self::Deliver(DeliverTraceInput { settings, .. })
            | Self::Select(SelectTraceInput { settings, .. }) => settings,
        }
    }
}

/// Input of `checker.check`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckTraceInput {
    /// IP address or host name.
    pub address: String,
    /// Instance port.
    pub port: u16,
    /// Namespace ID.
    pub namespace: String,
    /// Group name.
    pub group: String,
    /// Service name.
    pub service: String,
    /// Service cluster of the instance.
    pub cluster: String,
    /// Instance metadata.
    #[serde(default)]
    pub metadata: Vec<(String, String)>,
    /// The state that the previous probe saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<Value>,
    /// Settings, without defaults.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
}

/// Input of `lookup.find`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FindTraceInput {
    /// Address of the calling node.
    pub address: String,
    /// Its main port.
    pub port: u16,
    /// Whether it was started in standalone mode.
    pub standalone: bool,
    /// Cookie from the previous result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cookie: Option<Value>,
    /// Settings, without defaults.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
}

/// Input of `filter.select`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SelectTraceInput {
    /// Namespace ID.
    pub namespace: String,
    /// Group name.
    pub group: String,
    /// Service name.
    pub service: String,
    /// Number of instances in the list.
    pub count: u32,
    /// Settings, without defaults.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
}

/// Input of `hook.deliver`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeliverTraceInput {
    /// The batch.
    pub events: Vec<HookEvent>,
    /// Settings, without defaults.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
}

/// One host call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TraceStep {
    /// Interface and function, such as `dial.read`.
    pub call: String,
    /// The arguments.
    #[serde(rename = "in", default, skip_serializing_if = "Value::is_null")]
    pub input: Value,
    /// `{"ok": …}` or `{"error": …}`. `None` if the plugin call ended while waiting for it.
    #[serde(rename = "out", default, skip_serializing_if = "Option::is_none")]
    pub output: Option<Value>,
    /// Duration in microseconds.
    pub us: u64,
}

/// The last line of a trace: the outcome of the call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum TraceEnd {
    /// The plugin returned a result.
    Answer(Value),
    /// The deadline expired while the plugin waited for I/O.
    TimedOut,
    /// The call failed.
    Error {
        /// Stable code such as `plugin.trap`.
        code: String,
        /// Human-readable message.
        message: String,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LastLine {
    end: TraceEnd,
}

/// Error parsing a trace.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    /// A line is invalid.
    #[error("trace, line {line}: {text}")]
    Line {
        /// Line number, starting at 1.
        line: usize,
        /// Description of the problem.
        text: String,
    },
    /// The format version is unsupported.
    #[error("the trace has version {found}; this program supports version {TRACE_VERSION}")]
    Version {
        /// Version of the trace.
        found: u32,
    },
    /// The end line is missing.
    #[error("the trace is truncated: its last line must contain \"end\"")]
    Truncated,
    /// The trace exceeds the size limit.
    #[error("the trace is {0} bytes; the maximum is {MAX_TRACE_BYTES}")]
    TooLarge(usize),
}

impl CallTrace {
    /// Parses a trace.
    ///
    /// # Errors
    /// Returns a [`TraceError`] that names the line.
    pub fn parse(text: &str) -> Result<Self, TraceError> {
        if text.len() > MAX_TRACE_BYTES {
            return Err(TraceError::TooLarge(text.len()));
        }
        let mut lines: Vec<_> =
            text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()).collect();
        let line_error = |index: usize| {
            move |error: serde_json::Error| TraceError::Line { line: index + 1, text: error.to_string() }
        };
        let (last, end) = lines.pop().ok_or(TraceError::Truncated)?;
        let mut lines = lines.into_iter();
        let (_, first) = lines.next().ok_or(TraceError::Truncated)?;
        check_version(first)?;
        let header: TraceHeader = serde_json::from_str(first).map_err(line_error(0))?;
        let end: Value = serde_json::from_str(end).map_err(line_error(last))?;
        if end.get("end").is_none() {
            return Err(TraceError::Truncated);
        }
        let LastLine { end } = serde_json::from_value(end).map_err(line_error(last))?;
        let steps = lines
            .map(|(index, line)| serde_json::from_str(line).map_err(line_error(index)))
            .collect::<Result<_, _>>()?;
        Ok(Self { header, steps, end })
    }

    /// Serializes the trace in the format that [`Self::parse`] reads.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        let mut line = |value: Result<String, serde_json::Error>| {
            // Cannot fail: there are only string keys and finite numbers.
            text.push_str(&value.unwrap_or_default());
            text.push('\n');
        };
        line(serde_json::to_string(&self.header));
        self.steps.iter().for_each(|step| line(serde_json::to_string(step)));
        line(serde_json::to_string(&LastLine { end: self.end.clone() }));
        text
    }
}

/// Checks the version first, because a newer header may have unknown keys.
fn check_version(header: &str) -> Result<(), TraceError> {
    let line_error = |text: &str| TraceError::Line { line: 1, text: text.to_owned() };
    let header: Value = serde_json::from_str(header).map_err(|error| line_error(&error.to_string()))?;
    let version = header
        .get("muster-trace")
        .and_then(Value::as_u64)
        .ok_or_else(|| line_error("not a trace: \"muster-trace\" is missing"))?;
    match u32::try_from(version).unwrap_or(u32::MAX) {
        TRACE_VERSION => Ok(()),
        found => Err(TraceError::Version { found }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn trace() -> CallTrace {
        let input = CheckTraceInput {
            state: None,
            address: "10.0.0.1".into(),
            port: 6379,
            namespace: "public".into(),
            group: "g".into(),
            service: "s".into(),
            cluster: "c".into(),
            metadata: vec![("k".into(), "v".into())],
            settings: [("a".into(), "b".into())].into(),
        };
        CallTrace {
            header: TraceHeader {
                muster_trace: TRACE_VERSION,
                scripted: false,
                plugin: "REDIS".into(),
                version: "1.0.0".into(),
                sha256: "00".into(),
                deadline_ms: 500,
                seed: "0".repeat(32),
                withheld: vec![],
                input: TraceInput::Check(input),
            },
            steps: vec![
                TraceStep {
                    call: "dial.connect".into(),
                    input: json!({"timeout-ms": null}),
                    output: Some(json!({"ok": 0})),
                    us: 7,
                },
                TraceStep { call: "dial.read".into(), input: json!({"connection": 0}), output: None, us: 9 },
            ],
            end: TraceEnd::TimedOut,
        }
    }

    #[test]
    fn trace_round_trips() {
        let text = trace().to_text();
        assert_eq!(text.lines().count(), 4);
        assert_eq!(CallTrace::parse(&text).unwrap(), trace());
        assert!(!text.contains("scripted"));
        let scripted = CallTrace { header: TraceHeader { scripted: true, ..trace().header }, ..trace() };
        assert_eq!(CallTrace::parse(&scripted.to_text()).unwrap(), scripted);
        let error = TraceEnd::Error { code: "plugin.trap".into(), message: "x".into() };
        let other = CallTrace { end: error, ..trace() };
        assert_eq!(CallTrace::parse(&other.to_text()).unwrap(), other);
    }

    #[test]
    fn invalid_trace_is_rejected_with_its_line_number() {
        let text = trace().to_text();
        let error_of = |text: &str| CallTrace::parse(text).unwrap_err().to_string();
        assert!(error_of("").contains("is truncated"));
        assert!(error_of("{}\n{}").contains("muster-trace"));
        assert!(error_of(&text.replacen(":1,", ":2,", 1)).contains("version 2"), "{text}");
        let truncated: Vec<_> = text.lines().take(3).collect();
        assert!(error_of(&truncated.join("\n")).contains("is truncated"));
        assert!(error_of(&text.replace("dial.read\"", "dial.read\",\"x\":1,\"y\":\"")).contains("line 3"));
    }
}
