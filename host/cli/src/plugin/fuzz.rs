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

use super::ask::Loaded;
use super::run::read;
use super::{Failure, failed, pretty, usage};
use crate::{exit, print_line, runtime};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use muster_wasm::{End, Illness, Question, Step, Trace};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Name of the case without mutations.
const UNSPOILT: &str = "the unmodified trace";

#[derive(Debug, clap::Args)]
pub(crate) struct Fuzz {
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
    may_pass: Vec<Dead>,
    /// Save the first trace that violates a rule to this file
    #[arg(long = "save-trace", alias = "keep", value_name = "FILE")]
    keep: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Kinds of dead target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Dead {
    /// Connections are refused
    Refuses,
    /// Connections time out
    TimesOut,
    /// Connections are accepted, then closed
    Closes,
    /// Every response is random bytes of the same length
    Noise,
}

impl Dead {
    const ALL: [Self; 4] = [Self::Refuses, Self::TimesOut, Self::Closes, Self::Noise];

    const fn illness(self) -> Illness {
        match self {
            Self::Refuses => Illness::Refuses,
            Self::TimesOut => Illness::TimesOut,
            Self::Closes => Illness::Closes,
            Self::Noise => Illness::Noise,
        }
    }

    const fn word(self) -> &'static str {
        match self {
            Self::Refuses => "refuses",
            Self::TimesOut => "times-out",
            Self::Closes => "closes",
            Self::Noise => "noise",
        }
    }
}

/// A case that violated a rule.
struct Broken {
    what: String,
    why: String,
    trace: Trace,
}

pub(super) fn run(fuzz: &Fuzz) -> Result<u8, Failure> {
    let trace = read(&fuzz.trace)?;
    let passed = |end: &End| matches!(end, End::Answer(said) if said["outcome"] == "passed" || said["outcome"] == "warning");
    if !matches!(trace.head.question, Question::Check(_)) || !passed(&trace.end) {
        return Err(usage(format!("{}: must be a trace of a health check that passed", fuzz.trace.display())));
    }
    let mut chance = StdRng::seed_from_u64(fuzz.seed);
    let mut changed: Vec<(String, bool, Trace)> = Vec::new();
    for way in Dead::ALL {
        let may_pass = fuzz.may_pass.contains(&way) || !way.illness().touches(&trace.steps);
        changed.push((format!("target {}", way.word()), may_pass, dead(&trace, way, &mut chance)));
    }
    for nth in 0..fuzz.runs {
        let (what, trace) = change(&trace, &mut chance);
        changed.push((format!("run {nth}: {what}"), true, trace));
    }
    let (ends, broken) = runtime()?.block_on(try_all(fuzz, trace, changed, passed))?;
    if let (Some(file), Some(first)) = (&fuzz.keep, broken.first()) {
        let text = first.trace.to_text();
        std::fs::write(file, text).map_err(|error| failed(format!("{}: {error}", file.display())))?;
    }
    print_line(&if fuzz.json { as_json(&ends, &broken, fuzz) } else { as_text(&ends, &broken, fuzz) });
    Ok(if broken.is_empty() { exit::OK } else { exit::FAILED })
}

type Ends = BTreeMap<String, u32>;

async fn try_all(
    fuzz: &Fuzz,
    good: Trace,
    changed: Vec<(String, bool, Trace)>,
    passed: impl Fn(&End) -> bool,
) -> Result<(Ends, Vec<Broken>), Failure> {
    let loaded = Loaded::new(&fuzz.plugin).await?;
    let (mut ends, mut broken) = (Ends::new(), Vec::new());
    let now = loaded.host.improvise(loaded.name(), &good).await.map_err(failed)?.trace.end;
    if !passed(&now) {
        let why = format!("its healthy target no longer passes: {}", in_words(&now));
        broken.push(Broken { what: UNSPOILT.into(), why, trace: good });
        return Ok((ends, broken));
    }
    for (what, may_pass, trace) in changed {
        let trial = loaded.host.improvise(loaded.name(), &trace).await.map_err(failed)?;
        let (word, why) = match &trial.trace.end {
            End::Error { code, message } => (code.clone(), Some(message.clone())),
            End::TimedOut => ("timed-out".to_owned(), None),
            End::Answer(said) => {
                let word = said["outcome"].as_str().unwrap_or("nothing").to_owned();
                let accident = passed(&trial.trace.end) && !may_pass;
                (word, accident.then(|| "it passed".to_owned()))
            }
        };
        *ends.entry(word).or_default() += 1;
        if let Some(why) = why {
            broken.push(Broken { what, why, trace });
        }
    }
    Ok((ends, broken))
}

/// Returns advice if the unmodified trace fails. Only the author knows whether the plugin or the trace is
/// wrong.
fn advice(fuzz: &Fuzz, broken: &[Broken]) -> Option<String> {
    broken.first().filter(|one| one.what == UNSPOILT)?;
    let (plugin, trace) = (&fuzz.plugin, fuzz.trace.display());
    Some(format!(
        "no mutations were run\n\
         if the plugin is wrong:  `muster plugin replay {plugin} {trace}` shows the first step that diverges\n\
         if the trace is stale:   record a healthy target again: `muster plugin record {plugin} --target HOST:PORT --out {trace}`"
    ))
}

fn in_words(end: &End) -> String {
    match end {
        End::Answer(said) => {
            let word = |key: &str| said[key].as_str().unwrap_or_default().to_owned();
            [word("outcome"), word("code"), word("message")].join(" ").trim().to_owned()
        }
        End::TimedOut => "timed-out".to_owned(),
        End::Error { code, message } => format!("{code} {message}"),
    }
}

/// Returns the trace as it would be with a dead target.
fn dead(trace: &Trace, way: Dead, chance: &mut StdRng) -> Trace {
    let mut trace = trace.clone();
    way.illness().spoil(&mut trace.steps, |bytes| chance.fill(bytes));
    trace
}

/// Applies one random mutation to one response.
fn change(trace: &Trace, chance: &mut StdRng) -> (String, Trace) {
    let mut trace = trace.clone();
    let holds = |step: &Step| step.output.as_ref().and_then(bytes_of).is_some_and(|bytes| !bytes.is_empty());
    let places: Vec<usize> = (0..trace.steps.len()).filter(|at| holds(&trace.steps[*at])).collect();
    if places.is_empty() {
        return ("nothing to change".to_owned(), trace);
    }
    let at = places[chance.random_range(0..places.len())];
    let output = trace.steps[at].output.clone().unwrap_or_default();
    let mut bytes = bytes_of(&output).unwrap_or_default();
    let place = chance.random_range(0..bytes.len());
    let what = match chance.random_range(0..7_u8) {
        0 => {
            bytes[place] ^= 1 << chance.random_range(0..8_u8);
            "a bit flipped"
        }
        1 => {
            bytes[place] = chance.random();
            "a byte replaced"
        }
        2 => {
            bytes.truncate(place);
            "truncated"
        }
        3 => {
            bytes.drain(..place);
            "prefix removed"
        }
        4 => {
            let again = bytes[place..].to_vec();
            bytes.extend(again);
            "suffix repeated"
        }
        5 => {
            let mut noise = [0; 32];
            chance.fill(&mut noise);
            bytes.splice(place..place, noise);
            "random bytes inserted"
        }
        _ => {
            let edge = [0, 0x7f, 0x80, 0xff][chance.random_range(0..4_usize)];
            let end = (place + 4).min(bytes.len());
            bytes[place..end].fill(edge);
            "four bytes set to a boundary value"
        }
    };
    trace.steps[at].output = Some(with_bytes(&output, &bytes));
    (format!("{} at step {}", what, at + 1), trace)
}

/// Returns the bytes received from the target: a read or an HTTP response body.
fn bytes_of(output: &Value) -> Option<Vec<u8>> {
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

fn as_text(ends: &Ends, broken: &[Broken], fuzz: &Fuzz) -> String {
    let seed = fuzz.seed;
    let mut lines: Vec<String> = ends.iter().map(|(end, count)| format!("{count:>8}  {end}")).collect();
    lines.extend(alike(broken).iter().take(20).map(|(first, count)| {
        let more = if *count > 1 { format!(" (and {} more)", count - 1) } else { String::new() };
        format!("BROKEN    {}{more}: {}", first.what, first.why)
    }));
    lines.push(match broken.len() {
        0 => format!("no faults, and no dead target passed (seed {seed})"),
        count => advice(fuzz, broken).unwrap_or_else(|| format!("{count} broken (seed {seed})")),
    });
    lines.join("\n")
}

/// Groups runs by reason, since one bug shows up in hundreds of them. Returns the first of each group and its
/// size.
fn alike(broken: &[Broken]) -> Vec<(&Broken, usize)> {
    let is_run = |one: &Broken| one.what.starts_with("run ");
    let mut ways: Vec<(&Broken, usize)> = Vec::new();
    for one in broken {
        let same = |first: &Broken| is_run(first) && is_run(one) && first.why == one.why;
        match ways.iter_mut().find(|(first, _)| same(first)) {
            Some((_, count)) => *count += 1,
            None => ways.push((one, 1)),
        }
    }
    ways
}

fn as_json(ends: &Ends, broken: &[Broken], fuzz: &Fuzz) -> String {
    let advice = advice(fuzz, broken);
    let shown: Vec<Value> = broken.iter().map(|one| json!({"what": one.what, "why": one.why})).collect();
    pretty(
        &json!({"ok": broken.is_empty(), "seed": fuzz.seed, "ends": ends, "broken": shown, "advice": advice}),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_changed_where_they_are() {
        let read = json!({"ok": "+PONG"});
        assert_eq!(bytes_of(&read).unwrap(), b"+PONG");
        assert_eq!(bytes_of(&with_bytes(&read, b"\xff")).unwrap(), b"\xff");
        let fetched = json!({"ok": {"status": 200, "headers": [], "body": "yes", "cut": false}});
        let changed = with_bytes(&fetched, b"no");
        assert_eq!((bytes_of(&changed).unwrap(), &changed["ok"]["status"]), (b"no".to_vec(), &json!(200)));
        assert_eq!(bytes_of(&json!({"error": "refused"})), None);
    }
}
