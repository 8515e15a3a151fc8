//! `muster probe run`: `muster plugin run` for a health check, with the JSON and the exit codes that it
//! has always had.

use crate::call::{CallCommand, LoadedPlugin, as_text, code, end_lines, saved_state};
use crate::faults;
use crate::run::{self, PluginRunArgs};
use crate::{backtrace, watch};
use muster_command::{Failure, runtime};
use muster_core::verdicts::plugin::Verdict;
use muster_wasm::{HostCall, LiveCall, TraceEnd, TraceStep};
use serde_json::{Value, json};
use std::time::Duration;

#[derive(Debug, clap::Args)]
#[expect(missing_docs, reason = "clap would show it as the description of the command")]
pub struct ProbeRunArgs {
    #[command(flatten)]
    run: PluginRunArgs,
}

/// The output and exit code of the command.
struct ProbeOutput {
    json: Value,
    text: String,
    exit_code: u8,
    steps: Vec<TraceStep>,
}

/// Probes a target, and returns the exit code.
pub fn probe(arguments: &ProbeRunArgs) -> Result<u8, Failure> {
    watch::run(&arguments.run, || probe_once(arguments))
}

fn probe_once(ProbeRunArgs { run: arguments }: &ProbeRunArgs) -> Result<u8, Failure> {
    if arguments.trace.is_some() {
        return run::run(arguments);
    }
    if arguments.faults && arguments.call.target.is_none() {
        return faults::show_alone(&arguments.call, CallCommand::Probe, arguments.output);
    }
    let runtime = runtime()?;
    let (loaded, call) = runtime.block_on(arguments.call.prepare(CallCommand::Probe))?;
    let ProbeOutput { mut json, mut text, exit_code, steps } = match &call {
        Ok(call) => runtime.block_on(probe_target(&loaded, call.clone()))?,
        Err(verdict) => unresolved(verdict),
    };
    if arguments.faults
        && let Ok(LiveCall::Check(call)) = call
    {
        let rows = runtime.block_on(faults::simulate(&loaded, call, steps))?;
        faults::append(&rows, &mut json, &mut text);
    }
    arguments.output.show(&json, &text)?;
    Ok(exit_code)
}

async fn probe_target(loaded: &LoadedPlugin, call: LiveCall) -> Result<ProbeOutput, Failure> {
    let mut report = loaded.record(call).await?;
    if !loaded.is_script() {
        // Another plugin may send a secret in a form that the host cannot redact.
        report.calls.iter_mut().for_each(|call| (call.sent, call.received) = Default::default());
    }
    let mut json = end_json(&report.outcome, report.timeout_message.as_deref());
    json["ms"] = millis(report.took);
    json["calls"] = report.calls.iter().map(call_json).collect();
    if !report.backtrace.is_empty() {
        json["backtrace"] = backtrace::as_json(&report.backtrace);
    }
    Ok(ProbeOutput {
        json,
        text: as_text(&report),
        exit_code: code(&report.outcome),
        steps: report.unmasked_steps,
    })
}

fn unresolved(verdict: &Verdict) -> ProbeOutput {
    let outcome = verdict.outcome.as_str();
    let end = TraceEnd::Answer(json!({"outcome": outcome, "code": verdict.code, "message": verdict.message}));
    let mut json = end_json(&end, None);
    json["ms"] = millis(Duration::ZERO);
    json["calls"] = json!([]);
    ProbeOutput { json, text: end_lines(&end).join("\n"), exit_code: code(&end), steps: Vec::new() }
}

fn end_json(end: &TraceEnd, timeout_message: Option<&str>) -> Value {
    match end {
        TraceEnd::Answer(verdict) => {
            let pairs = verdict["facts"].as_array().into_iter().flatten();
            let facts: Value =
                pairs.map(|pair| (pair[0].as_str().unwrap_or_default(), pair[1].clone())).collect();
            let mut json = json!({
                "verdict": verdict["outcome"], "code": verdict["code"], "message": verdict["message"],
                "facts": facts,
            });
            if let Some(state) = saved_state(verdict) {
                json["state"] = state.into();
            }
            json
        }
        TraceEnd::TimedOut => {
            json!({"verdict": "failed", "code": "timed-out", "message": timeout_message, "facts": {}})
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
