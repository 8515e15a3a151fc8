//! `muster probe run`: `muster plugin run` for a health check, with the JSON and the exit codes that it has always had.

use crate::call::{CallCommand, as_text, code, end_lines};
use crate::run::{self, PluginRunArgs};
use muster_command::{Failure, runtime};
use muster_core::plugin::Verdict;
use muster_wasm::{HostCall, TraceEnd};
use serde_json::{Value, json};
use std::time::Duration;

/// Probes a target once, and returns the exit code.
pub fn probe(arguments: &PluginRunArgs) -> Result<u8, Failure> {
    if arguments.trace.is_some() {
        return run::run(arguments);
    }
    let runtime = runtime()?;
    let (loaded, call) = runtime.block_on(arguments.call.prepare(CallCommand::Probe))?;
    let (text, end, took, calls) = match call {
        Ok(call) => {
            let mut report = runtime.block_on(loaded.record(call))?;
            if !loaded.is_script() {
                // Another plugin may send a secret in a form that the host cannot redact.
                report.calls.iter_mut().for_each(|call| (call.sent, call.received) = Default::default());
            }
            (as_text(&report), report.outcome, report.took, report.calls)
        }
        Err(Verdict { outcome, code, message, .. }) => {
            let end =
                TraceEnd::Answer(json!({"outcome": outcome.as_str(), "code": code, "message": message}));
            (end_lines(&end).join("\n"), end, Duration::ZERO, Vec::new())
        }
    };
    let mut json = end_json(&end, took);
    (json["ms"], json["calls"]) = (millis(took), calls.iter().map(call_json).collect());
    arguments.output.show(&json, &text)?;
    Ok(code(&end))
}

fn end_json(end: &TraceEnd, took: Duration) -> Value {
    match end {
        TraceEnd::Answer(verdict) => {
            let pairs = verdict["facts"].as_array().into_iter().flatten();
            let facts: Value =
                pairs.map(|pair| (pair[0].as_str().unwrap_or_default(), pair[1].clone())).collect();
            json!({"verdict": verdict["outcome"], "code": verdict["code"], "message": verdict["message"], "facts": facts})
        }
        TraceEnd::TimedOut => {
            let message = format!("no response within {} ms", took.as_millis());
            json!({"verdict": "failed", "code": "timed-out", "message": message, "facts": {}})
        }
        TraceEnd::Error { code, message } => json!({"error": {"code": code, "message": message}}),
    }
}

fn call_json(call: &HostCall) -> Value {
    let mut json = json!({"call": call.call, "detail": call.detail, "ms": millis(call.took)});
    for (key, data) in [("sent", &call.sent), ("received", &call.received)] {
        if !data.is_empty() {
            json[key] = String::from_utf8_lossy(data).into();
        }
    }
    json
}

fn millis(took: Duration) -> Value {
    (took.as_secs_f64() * 1_000.0).into()
}
