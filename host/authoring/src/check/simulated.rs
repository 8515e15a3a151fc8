//! Conformance checks of a health check against the faults that rollouts simulate.

use super::{CheckOutcome, ConformanceReport, NotPassed, skip_unless};
use crate::call::LoadedPlugin;
use crate::run::read_passing;
use crate::{Failure, causes, faults};
use muster_core::verdicts::plugin::Outcome;
use muster_wasm::{CallTrace, CheckCall, FaultVerdict, TargetFault, call_from_trace};
use std::path::{Path, PathBuf};

const WHOLE_TARGET_RULE: &str = "detects each simulated fault of the whole target";
const STEPS_RULE: &str = "detects each simulated fault at each step of a recorded probe";

/// Reads `files`, or else the traces in a project that are of a passing probe.
pub(super) fn read_traces(files: &[PathBuf], project: &Path) -> Result<Vec<CallTrace>, Failure> {
    if !files.is_empty() {
        return files.iter().map(|file| read_passing(file)).collect();
    }
    let entries = std::fs::read_dir(project.join("traces")).into_iter().flatten().flatten();
    let mut found: Vec<_> = entries.map(|entry| entry.path()).collect();
    found.sort();
    Ok(found.iter().filter_map(|file| read_passing(file).ok()).collect())
}

pub(super) async fn check(
    loaded: &LoadedPlugin,
    call: CheckCall,
    traces: &[CallTrace],
    report: &mut ConformanceReport,
) -> Result<(), Failure> {
    let rows = faults::simulate(loaded, call, Vec::new()).await?;
    report.add("faults", WHOLE_TARGET_RULE, judge(&rows));
    let mut rows = Vec::new();
    for trace in traces {
        let call = faults::check_call(&call_from_trace(trace).map_err(Failure::failed)?)?;
        rows.extend(faults::simulate(loaded, call, trace.steps.clone()).await?);
    }
    let recorded =
        skip_unless(!traces.is_empty(), "needs a probe from `muster plugin record`; pass it with --trace");
    report.add("broken-steps", STEPS_RULE, recorded.and(judge(&rows)));
    Ok(())
}

pub(super) fn skip(reason: &'static str, report: &mut ConformanceReport) {
    report.add("faults", WHOLE_TARGET_RULE, Err(NotPassed::Skipped(reason)));
    report.add("broken-steps", STEPS_RULE, Err(NotPassed::Skipped(reason)));
}

/// A malfunction breaks the rule. A pass may be intended, as for an optional step, and is only a warning.
fn judge(rows: &[FaultVerdict]) -> CheckOutcome {
    let met = || rows.iter().filter(|row| row.met_fault);
    let malfunctions =
        causes::group(met().filter(|row| row.is_malfunction), |row| row.verdict.message.as_str());
    let mut lines: Vec<_> = malfunctions
        .iter()
        .map(|(row, more)| {
            format!("{}{}: {}", row.case.title(), causes::and_more(*more), row.verdict.message)
        })
        .collect();
    // Status 200 without a body is a usual response of a healthy server.
    let passes: Vec<_> = met()
        .filter(|row| row.verdict.outcome == Outcome::Passed && row.case.fault != TargetFault::EmptyBody)
        .collect();
    lines.extend(passes.chunk_by(|one, next| one.case.step == next.case.step).map(describe_passes));
    let unreached = rows.iter().filter(|row| !row.met_fault).find_map(|row| row.case.step.as_ref());
    lines.extend(unreached.map(|step| {
        format!(
            "step {} ({}) was not tried: the trace is outdated or lacks a secret; use \
             `muster plugin run --faults`",
            step.number, step.name
        )
    }));
    if lines.is_empty() {
        return skip_unless(met().next().is_some(), "it did not connect to the target");
    }
    let text = lines.join("\n");
    Err(if malfunctions.is_empty() { NotPassed::Warning(text) } else { NotPassed::Failed(text) })
}

/// Lists the faults of one step.
fn describe_passes(rows: &[&FaultVerdict]) -> String {
    let titles: Vec<_> = rows.iter().map(|row| row.case.fault.title()).collect();
    let step = rows.first().and_then(|row| row.case.step.as_ref());
    let place = step.map(|step| format!("at step {} ({}), ", step.number, step.name)).unwrap_or_default();
    format!("{place}it passes despite: {}", titles.join(", "))
}
