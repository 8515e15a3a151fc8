//! The verdicts and facts of a script.
//! A failure of the target is thrown as a verdict, so a script can catch it.

use crate::state::State;
use crate::{PROBE, Probe, ScriptResult, type_name};
use muster_sdk::health_check::{Outcome, Problem, Verdict};
use rhai::{Dynamic, Engine, EvalAltResult, NativeCallContext, Position};

/// Source: the host's limit.
const MAX_FACTS: usize = 16;
/// The fact that the host shows as a warning when a check is tried.
const LIKELY_MISTAKE: &str = "likely-mistake";
/// Code of a script that could not finish.
const ERROR: &str = "script.error";
const UNHEALTHY: &str = "script.unhealthy";

pub(crate) fn register(engine: &mut Engine) {
    engine
        .register_type_with_name::<Verdict>("verdict")
        .register_fn("to_string", |verdict: &mut Verdict| verdict.message.clone())
        .register_fn("passed", Verdict::passed)
        .register_fn("passed", passed_with_condition)
        .register_fn("fact", fact);
    for (name, outcome, code) in [
        ("passed", Outcome::Passed, ""),
        ("warning", Outcome::Warning, "script.warning"),
        ("failed", Outcome::Failed, UNHEALTHY),
        ("failed_now", Outcome::FailedNow, UNHEALTHY),
        ("inconclusive", Outcome::Inconclusive, "script.inconclusive"),
    ] {
        engine.register_fn(name, move |message: Dynamic| Verdict {
            outcome,
            ..Verdict::failed(code, display(&message))
        });
        if outcome != Outcome::Passed {
            engine.register_fn(name, move |context: NativeCallContext| Verdict {
                outcome,
                ..Verdict::failed(code, at_line(context.call_position(), "no reason given"))
            });
        }
    }
}

/// Handles `passed(reply == "OK")`, which would otherwise pass with the message "false".
fn passed_with_condition(context: NativeCallContext, holds: bool) -> Verdict {
    if holds {
        return Verdict { message: holds.to_string(), ..Verdict::passed() };
    }
    let advice = "passed() takes a message, not a condition; return the condition itself";
    error(at_line(context.call_position(), advice))
}

pub(crate) fn is_failure(verdict: &Verdict) -> bool {
    matches!(verdict.outcome, Outcome::Failed | Outcome::FailedNow)
}

fn is_pass(verdict: &Verdict) -> bool {
    matches!(verdict.outcome, Outcome::Passed | Outcome::Warning)
}

/// Returns the verdict for a mistake in the script.
pub(crate) fn error(message: String) -> Verdict {
    Verdict::inconclusive(ERROR, message)
}

pub(crate) fn at_line(position: Position, message: &str) -> String {
    position.line().map_or_else(|| message.to_owned(), |line| format!("line {line}: {message}"))
}

/// Formats a value, which may be an error that the script has caught.
fn display(value: &Dynamic) -> String {
    value.read_lock::<Verdict>().map_or_else(|| value.to_string(), |verdict| verdict.message.clone())
}

/// Sets a fact, unless its value is `()`.
fn fact(name: &str, value: Dynamic) -> ScriptResult<()> {
    PROBE.with_borrow_mut(|probe| {
        if !value.is_unit() {
            probe.facts.insert(name.to_owned(), display(&value));
        }
        if probe.facts.len() > MAX_FACTS {
            Err(format!("more than {MAX_FACTS} facts").into())
        } else {
            Ok(())
        }
    })
}

pub(crate) fn throw(verdict: Verdict) -> Box<EvalAltResult> {
    EvalAltResult::ErrorRuntime(Dynamic::from(verdict), Position::NONE).into()
}

pub(crate) fn bad_response(message: impl Into<String>) -> Box<EvalAltResult> {
    throw(Verdict::failed("script.bad-response", message))
}

pub(crate) fn bad_setting(Problem { key, message }: Problem) -> Box<EvalAltResult> {
    format!("the setting {key} {message}").into()
}

/// Turns the script's value or error into the probe's verdict.
pub(crate) fn conclude(result: ScriptResult<Dynamic>, probe: Probe) -> Verdict {
    let Probe { secrets, facts, state, decision, findings, .. } = probe;
    let mut verdict = decision.unwrap_or_else(|| match result {
        Ok(value) => value_verdict(value),
        Err(error) => error_verdict(*error, Position::NONE),
    });
    if let Some(message) = findings.invalid_comparison
        && is_pass(&verdict)
    {
        verdict = error(message);
    }
    // `previous` has no value in a first probe.
    let lacks_previous = state.as_ref().is_some_and(|state| state.missing.is_some());
    let missing_value = findings.missing_value.filter(|_| is_pass(&verdict) && !lacks_previous);
    let is_complete = verdict.code != ERROR;
    if let Some(message) = state.and_then(|state| lack_of_state(state, &verdict)) {
        verdict = Verdict::inconclusive("script.no-state", message);
    }
    verdict.message = secrets.redact_text(&verdict.message);
    if is_complete {
        let redact =
            |(name, value): (&String, &String)| (secrets.redact_text(name), secrets.redact_text(value));
        verdict.facts = facts.iter().map(redact).collect();
        let has_room = facts.len() < MAX_FACTS && !facts.contains_key(LIKELY_MISTAKE);
        let mistake = findings.likely_mistake.or(missing_value).filter(|_| has_room);
        verdict.facts.extend(mistake.map(|message| (LIKELY_MISTAKE.to_owned(), message)));
    }
    verdict
}

/// Tells why the verdict cannot stand. A member that takes over has no state, which must neither fail an
/// instance nor revive a stalled one.
fn lack_of_state(state: State, verdict: &Verdict) -> Option<String> {
    if is_pass(verdict) {
        return state.undecided.map(|name| format!("{name} has not been seen to change yet"));
    }
    let name = state.missing.filter(|_| [UNHEALTHY, ERROR].contains(&verdict.code.as_str()))?;
    Some(format!("{name} has no previous value yet ({})", verdict.message))
}

fn value_verdict(value: Dynamic) -> Verdict {
    match value.as_bool() {
        Ok(true) => Verdict::passed(),
        Ok(false) => Verdict::failed(UNHEALTHY, "the script returned false"),
        Err(found) => value.try_cast().unwrap_or_else(|| {
            let hint = "end it with true, false or a verdict such as passed(), and use `return` in a `catch`";
            error(format!("the script returned {}; {hint}", type_name(found)))
        }),
    }
}

/// Describes the innermost error. `caller` stands in if it has no position.
fn error_verdict(mut error: EvalAltResult, caller: Position) -> Verdict {
    let position = error.take_position().or_else(caller);
    let mut verdict = match error {
        EvalAltResult::ErrorInFunctionCall(_, _, inner, _) => return error_verdict(*inner, position),
        EvalAltResult::ErrorRuntime(value, _) | EvalAltResult::ErrorTerminated(value, _) => {
            value.try_cast_result().unwrap_or_else(|value| Verdict::inconclusive(ERROR, value.to_string()))
        }
        EvalAltResult::ErrorMismatchDataType(expected, found, position) => {
            let error = EvalAltResult::ErrorMismatchDataType(expected, type_name(&found), position);
            Verdict::inconclusive(ERROR, error.to_string())
        }
        error => Verdict::inconclusive(ERROR, error.to_string()),
    };
    verdict.message = at_line(position, &verdict.message);
    verdict
}
