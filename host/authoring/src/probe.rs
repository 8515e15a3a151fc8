//! `muster probe run`: `muster plugin run` for a health check, with the JSON and the exit codes that it
//! has always had.

use crate::call::{CallCommand, LoadedPlugin, as_text, code, end_lines, saved_state};
use crate::run::{self, PluginRunArgs};
use muster_command::columns::with_header;
use muster_command::{Failure, exit, runtime};
use muster_core::plugin::Verdict;
use muster_wasm::{FaultVerdict, HostCall, LiveCall, TraceEnd, TraceStep};
use serde_json::{Value, json};
use std::time::Duration;

/// The target that a check sees if only faults are simulated. Nothing is sent to it.
const SIMULATED_TARGET: &str = "127.0.0.1:1";

#[derive(Debug, clap::Args)]
#[expect(missing_docs, reason = "clap would show it as the description of the command")]
pub struct ProbeRunArgs {
    #[command(flatten)]
    run: PluginRunArgs,
    /// Also show the verdicts for a simulated closed port, silence, status 500, empty body and cut-off
    /// response; without --target, only these
    #[arg(long, conflicts_with = "trace")]
    faults: bool,
}

/// The output and exit code of the command.
struct ProbeOutput {
    json: Value,
    text: String,
    exit_code: u8,
    steps: Vec<TraceStep>,
}

/// Probes a target once, and returns the exit code.
pub fn probe(ProbeRunArgs { run: arguments, faults }: &ProbeRunArgs) -> Result<u8, Failure> {
    if arguments.trace.is_some() {
        return run::run(arguments);
    }
    let mut call_arguments = arguments.call.clone();
    let only_simulates = *faults && call_arguments.target.is_none();
    if only_simulates {
        call_arguments.target = Some(SIMULATED_TARGET.to_owned());
    }
    let runtime = runtime()?;
    let (loaded, call) = runtime.block_on(call_arguments.prepare(CallCommand::Probe))?;
    let ProbeOutput { mut json, mut text, exit_code, steps } = match &call {
        Ok(_) if only_simulates => {
            ProbeOutput { json: json!({}), text: String::new(), exit_code: exit::OK, steps: Vec::new() }
        }
        Ok(call) => runtime.block_on(probe_target(&loaded, call.clone()))?,
        Err(verdict) => unresolved(verdict),
    };
    if *faults && let Ok(LiveCall::Check(call)) = call {
        let version = loaded.version().map_err(Failure::failed)?;
        let rows = runtime.block_on(version.simulate_faults(call, steps)).map_err(Failure::failed)?;
        json["faults"] = rows.iter().map(fault_json).collect();
        text = format!("{text}\n\n{}", fault_table(&rows));
    }
    arguments.output.show(&json, text.trim_start())?;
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
    Ok(ProbeOutput {
        json,
        text: as_text(&report),
        exit_code: code(&report.outcome),
        steps: report.trace.steps,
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

fn fault_json(FaultVerdict { fault, verdict, .. }: &FaultVerdict) -> Value {
    let Verdict { outcome, code, message, .. } = verdict;
    json!({"fault": fault, "verdict": outcome.as_str(), "code": code, "message": message})
}

fn fault_table(rows: &[FaultVerdict]) -> String {
    let cells = |FaultVerdict { description, verdict, .. }: &FaultVerdict| {
        [*description, verdict.outcome.as_str(), &verdict.code, &verdict.message].map(str::to_owned).to_vec()
    };
    with_header(&["FAULT", "VERDICT", "CODE", "MESSAGE"], rows.iter().map(cells))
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
