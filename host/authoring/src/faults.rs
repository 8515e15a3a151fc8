//! `--faults` of `muster plugin run` and `muster probe run`: a table of verdicts for simulated faults.

use crate::call::{CallCommand, LoadedPlugin, PluginCallArgs};
use muster_command::columns::with_header;
use muster_command::output::OutputArgs;
use muster_command::{Failure, exit, runtime};
use muster_core::verdicts::plugin::Verdict;
use muster_wasm::{CheckCall, FaultVerdict, LiveCall, TraceStep};
use serde_json::{Value, json};

/// The target that a check sees if only faults are simulated. Nothing is sent to it.
const SIMULATED_TARGET: &str = "127.0.0.1:1";

/// Shows the table without a real probe.
pub(super) fn show_alone(
    arguments: &PluginCallArgs,
    command: CallCommand,
    output: OutputArgs,
) -> Result<u8, Failure> {
    let mut arguments = arguments.clone();
    arguments.target = Some(SIMULATED_TARGET.to_owned());
    let rows = runtime()?.block_on(async {
        let (loaded, call) = arguments.prepare(command).await?;
        let call = call.map_err(|verdict| Failure::failed(verdict.message))?;
        simulate(&loaded, check_call(&call)?, Vec::new()).await
    })?;
    output.show(&json!({"faults": as_json(&rows)}), &as_text(&rows))?;
    Ok(exit::OK)
}

pub(super) fn check_call(call: &LiveCall) -> Result<CheckCall, Failure> {
    match call {
        LiveCall::Check(call) => Ok(call.clone()),
        _ => Err(Failure::usage("--faults applies only to a health check; use `muster plugin check`")),
    }
}

pub(super) async fn simulate(
    loaded: &LoadedPlugin,
    call: CheckCall,
    real: Vec<TraceStep>,
) -> Result<Vec<FaultVerdict>, Failure> {
    let version = loaded.version().map_err(Failure::failed)?;
    version.simulate_faults(call, real).await.map_err(Failure::failed)
}

/// Adds the table to both forms of a real probe's output.
pub(super) fn append(rows: &[FaultVerdict], json: &mut Value, text: &mut String) {
    json["faults"] = as_json(rows);
    *text = format!("{text}\n\n{}", as_text(rows));
}

fn as_json(rows: &[FaultVerdict]) -> Value {
    let entry = |row: &FaultVerdict| {
        let Verdict { outcome, code, message, .. } = &row.verdict;
        let mut json =
            json!({"fault": row.name(), "verdict": outcome.as_str(), "code": code, "message": message});
        if let Some(step) = &row.case.step {
            json["step"] = step.name.as_str().into();
        }
        json
    };
    rows.iter().map(entry).collect()
}

/// Formats one table for the whole target, and one for each step.
fn as_text(rows: &[FaultVerdict]) -> String {
    let cells = |FaultVerdict { case, verdict, .. }: &FaultVerdict| {
        [case.fault.title(), verdict.outcome.as_str(), &verdict.code, &verdict.message]
            .map(str::to_owned)
            .to_vec()
    };
    let table = |rows: &[FaultVerdict]| {
        let table = with_header(&["FAULT", "VERDICT", "CODE", "MESSAGE"], rows.iter().map(cells));
        match rows.first().and_then(|row| row.case.step.as_ref()) {
            Some(step) => format!("At step {} ({}):\n{table}", step.number, step.name),
            None => table,
        }
    };
    let tables: Vec<_> = rows.chunk_by(|one, next| one.case.step == next.case.step).map(table).collect();
    tables.join("\n\n")
}
