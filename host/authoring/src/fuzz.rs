//! `muster plugin fuzz`: runs a health check against mutations of a passing trace.
//!
//! It checks three rules:
//! - The unmodified trace must still pass. Otherwise nothing else runs, because a check that always fails
//!   would satisfy the other rules.
//! - The plugin must never trap, fault, or exceed its own deadline or CPU limit.
//! - A dead target must not pass: one that refuses, times out, closes, or sends only random bytes.
//!
//! Other mutations (bit flips, truncation, repetition) may legitimately pass, so their outcomes are only
//! counted.

use super::Failure;
use super::call::{LoadedPlugin, passed};
use super::causes;
use super::run::read_passing;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use muster_command::output::OutputArgs;
use muster_command::{exit, runtime};
use muster_wasm::{CallTrace, TargetFault, TraceEnd, TraceStep};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub struct FuzzArgs {
    /// Bundled plugin name, project directory or component file
    plugin: String,
    /// Trace of a passing check
    trace: PathBuf,
    /// Number of mutated traces to run, in addition to the dead targets
    #[arg(long, default_value_t = 1000)]
    runs: u32,
    /// Random seed; the same seed gives the same mutations
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Kind of dead target that may pass, for a plugin that ignores the response
    #[arg(long, value_name = "KIND", value_enum)]
    may_pass: Vec<TargetFailure>,
    /// Save the first trace that violates a rule to this file
    #[arg(long = "save-trace", value_name = "FILE")]
    keep: Option<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Kinds of dead target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum TargetFailure {
    /// Connections are refused
    Refuses,
    /// Connections time out
    TimesOut,
    /// Connections are accepted, then closed
    Closes,
    /// Every response is random bytes of the same length
    Noise,
}

impl TargetFailure {
    const ALL: [Self; 4] = [Self::Refuses, Self::TimesOut, Self::Closes, Self::Noise];

    const fn fault(self) -> TargetFault {
        match self {
            Self::Refuses => TargetFault::Refuses,
            Self::TimesOut => TargetFault::TimesOut,
            Self::Closes => TargetFault::Closes,
            Self::Noise => TargetFault::Noise,
        }
    }
}

/// How a replayed trace differs from the recorded one.
enum FuzzCase {
    Unmodified,
    Failure(TargetFailure),
    Random { nth: u32, mutation: String },
}

impl fmt::Display for FuzzCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unmodified => f.write_str("the unmodified trace"),
            Self::Failure(failure) => write!(f, "target {}", failure.fault().code()),
            Self::Random { nth, mutation } => write!(f, "run {nth}: {mutation}"),
        }
    }
}

/// A case that violated a rule.
struct Violation {
    case: FuzzCase,
    reason: String,
    trace: CallTrace,
}

pub(super) fn run(fuzz: &FuzzArgs) -> Result<u8, Failure> {
    let trace = read_passing(&fuzz.trace)?;
    let mut rng = StdRng::seed_from_u64(fuzz.seed);
    let mut cases: Vec<(FuzzCase, bool, CallTrace)> = Vec::new();
    for failure in TargetFailure::ALL {
        let may_pass = fuzz.may_pass.contains(&failure) || !failure.fault().affects(&trace.steps);
        cases.push((FuzzCase::Failure(failure), may_pass, inject_failure(&trace, failure, &mut rng)));
    }
    for nth in 0..fuzz.runs {
        let (mutation, trace) = mutate(&trace, &mut rng);
        cases.push((FuzzCase::Random { nth, mutation }, true, trace));
    }
    let (outcomes, violations) = runtime()?.block_on(run_cases(fuzz, trace, cases))?;
    if let (Some(file), Some(first)) = (&fuzz.keep, violations.first()) {
        let text = first.trace.to_text();
        std::fs::write(file, text)
            .map_err(|error| Failure::failed(format!("{}: {error}", file.display())))?;
    }
    fuzz.output.show(&as_json(&outcomes, &violations, fuzz), &as_text(&outcomes, &violations, fuzz))?;
    Ok(if violations.is_empty() { exit::OK } else { exit::FAILED })
}

type OutcomeCounts = BTreeMap<String, u32>;

async fn run_cases(
    fuzz: &FuzzArgs,
    original: CallTrace,
    cases: Vec<(FuzzCase, bool, CallTrace)>,
) -> Result<(OutcomeCounts, Vec<Violation>), Failure> {
    let loaded = LoadedPlugin::new(&fuzz.plugin).await?;
    let mut outcomes = OutcomeCounts::new();
    let mut violations = Vec::new();
    let baseline =
        loaded.host.replay_lenient(loaded.name(), &original).await.map_err(Failure::failed)?.trace.end;
    if !passed(&baseline) {
        let reason = format!("its healthy target no longer passes: {}", describe_end(&baseline));
        violations.push(Violation { case: FuzzCase::Unmodified, reason, trace: original });
        return Ok((outcomes, violations));
    }
    for (case, may_pass, trace) in cases {
        let report = loaded.host.replay_lenient(loaded.name(), &trace).await.map_err(Failure::failed)?;
        let (outcome, reason) = match &report.trace.end {
            TraceEnd::Error { code, message } => (code.clone(), Some(message.clone())),
            TraceEnd::TimedOut => ("timed-out".to_owned(), None),
            TraceEnd::Answer(output) => {
                let outcome = output["outcome"].as_str().unwrap_or("nothing").to_owned();
                let false_pass = passed(&report.trace.end) && !may_pass;
                (outcome, false_pass.then(|| "it passed".to_owned()))
            }
        };
        *outcomes.entry(outcome).or_default() += 1;
        if let Some(reason) = reason {
            violations.push(Violation { case, reason, trace });
        }
    }
    Ok((outcomes, violations))
}

/// Returns advice if the unmodified trace fails. Only the author knows whether the plugin or the trace is
/// wrong.
fn advice(fuzz: &FuzzArgs, violations: &[Violation]) -> Option<String> {
    violations.first().filter(|violation| matches!(violation.case, FuzzCase::Unmodified))?;
    let plugin = &fuzz.plugin;
    let trace = fuzz.trace.display();
    Some(format!(
        "no mutations were run\n\
         if the plugin is wrong:  `muster plugin replay {plugin} {trace}` shows the first step that \
         diverges\n\
         if the trace is stale:   record a healthy target again: `muster plugin record {plugin} --target \
         HOST:PORT --out {trace}`"
    ))
}

fn describe_end(end: &TraceEnd) -> String {
    match end {
        TraceEnd::Answer(output) => {
            let field = |key: &str| output[key].as_str().unwrap_or_default().to_owned();
            [field("outcome"), field("code"), field("message")].join(" ").trim().to_owned()
        }
        TraceEnd::TimedOut => "timed-out".to_owned(),
        TraceEnd::Error { code, message } => format!("{code} {message}"),
    }
}

/// Returns the trace as it would be with a dead target.
fn inject_failure(trace: &CallTrace, failure: TargetFailure, rng: &mut StdRng) -> CallTrace {
    let mut trace = trace.clone();
    failure.fault().inject(&mut trace.steps, |bytes| rng.fill(bytes));
    trace
}

/// Applies one random mutation to one response.
fn mutate(trace: &CallTrace, rng: &mut StdRng) -> (String, CallTrace) {
    let mut trace = trace.clone();
    let has_bytes = |step: &TraceStep| {
        step.output.as_ref().and_then(received_bytes).is_some_and(|bytes| !bytes.is_empty())
    };
    let candidates: Vec<usize> =
        (0..trace.steps.len()).filter(|index| has_bytes(&trace.steps[*index])).collect();
    if candidates.is_empty() {
        return ("nothing to change".to_owned(), trace);
    }
    let index = candidates[rng.random_range(0..candidates.len())];
    let output = trace.steps[index].output.clone().unwrap_or_default();
    let mut bytes = received_bytes(&output).unwrap_or_default();
    let offset = rng.random_range(0..bytes.len());
    let mutation = match rng.random_range(0..7_u8) {
        0 => {
            bytes[offset] ^= 1 << rng.random_range(0..8_u8);
            "a bit flipped"
        }
        1 => {
            bytes[offset] = rng.random();
            "a byte replaced"
        }
        2 => {
            bytes.truncate(offset);
            "truncated"
        }
        3 => {
            bytes.drain(..offset);
            "prefix removed"
        }
        4 => {
            let suffix = bytes[offset..].to_vec();
            bytes.extend(suffix);
            "suffix repeated"
        }
        5 => {
            let mut noise = [0; 32];
            rng.fill(&mut noise);
            bytes.splice(offset..offset, noise);
            "random bytes inserted"
        }
        _ => {
            let edge = [0, 0x7f, 0x80, 0xff][rng.random_range(0..4_usize)];
            let end = (offset + 4).min(bytes.len());
            bytes[offset..end].fill(edge);
            "four bytes set to a boundary value"
        }
    };
    trace.steps[index].output = Some(with_bytes(&output, &bytes));
    (format!("{} at step {}", mutation, index + 1), trace)
}

/// Returns the bytes received from the target: a read or an HTTP response body.
fn received_bytes(output: &Value) -> Option<Vec<u8>> {
    let ok = output.get("ok")?;
    read_bytes(ok).or_else(|| read_bytes(ok.get("body")?))
}

fn read_bytes(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::String(text) => Some(text.clone().into_bytes()),
        other => STANDARD.decode(other.get("base64")?.as_str()?).ok(),
    }
}

fn with_bytes(output: &Value, bytes: &[u8]) -> Value {
    let written = json!({"base64": STANDARD.encode(bytes)});
    let mut output = output.clone();
    if output["ok"].get("body").is_some() {
        output["ok"]["body"] = written;
    } else {
        output["ok"] = written;
    }
    output
}

fn as_text(outcomes: &OutcomeCounts, violations: &[Violation], fuzz: &FuzzArgs) -> String {
    let seed = fuzz.seed;
    let mut lines: Vec<String> = outcomes.iter().map(|(end, count)| format!("{count:>8}  {end}")).collect();
    let is_run = |violation: &&Violation| matches!(violation.case, FuzzCase::Random { .. });
    let (runs, others): (Vec<_>, Vec<_>) = violations.iter().partition(is_run);
    let runs = causes::group(runs, |violation| violation.reason.as_str());
    for (first, more) in others.into_iter().map(|violation| (violation, 0)).chain(runs).take(20) {
        lines.push(format!("BROKEN    {}{}: {}", first.case, causes::and_more(more), first.reason));
    }
    lines.push(match violations.len() {
        0 => format!("no faults, and no dead target passed (seed {seed})"),
        count => advice(fuzz, violations).unwrap_or_else(|| format!("{count} broken (seed {seed})")),
    });
    lines.join("\n")
}

fn as_json(outcomes: &OutcomeCounts, violations: &[Violation], fuzz: &FuzzArgs) -> Value {
    let advice = advice(fuzz, violations);
    let shown: Vec<Value> = violations
        .iter()
        .map(|violation| json!({"what": violation.case.to_string(), "why": violation.reason}))
        .collect();
    json!({
        "ok": violations.is_empty(),
        "seed": fuzz.seed,
        "ends": outcomes,
        "broken": shown,
        "advice": advice,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_replaced_in_reads_and_response_bodies() {
        let read = json!({"ok": "+PONG"});
        assert_eq!(received_bytes(&read).unwrap(), b"+PONG");
        assert_eq!(received_bytes(&with_bytes(&read, b"\xff")).unwrap(), b"\xff");
        let fetched = json!({"ok": {"status": 200, "headers": [], "body": "yes", "cut": false}});
        let replaced = with_bytes(&fetched, b"no");
        assert_eq!(
            (received_bytes(&replaced).unwrap(), &replaced["ok"]["status"]),
            (b"no".to_vec(), &json!(200))
        );
        assert_eq!(received_bytes(&json!({"error": "refused"})), None);
    }
}
