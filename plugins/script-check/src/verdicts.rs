//! The verdicts and facts of a script. A failure of the target is thrown as a verdict, so a script can catch it.

use crate::{PROBE, Probe, ScriptResult};
use muster_sdk::health_check::{Outcome, Problem, Verdict};
use rhai::{Dynamic, Engine, EvalAltResult, Position};

/// Source: the host's limit.
const MAX_FACTS: usize = 16;
/// Code of a script that could not finish. The node reports it like a plugin's fault.
const ERROR: &str = "script.error";
const UNHEALTHY: &str = "script.unhealthy";

pub(crate) fn register(engine: &mut Engine) {
    engine
        .register_type_with_name::<Verdict>("verdict")
        .register_fn("to_string", |verdict: &mut Verdict| verdict.message.clone())
        .register_fn("passed", Verdict::passed)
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
    }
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
pub(crate) fn conclude(result: ScriptResult<Dynamic>, Probe { secrets, facts, .. }: Probe) -> Verdict {
    let mut verdict = match result {
        Ok(value) => match value.as_bool() {
            Ok(true) => Verdict::passed(),
            Ok(false) => Verdict::failed(UNHEALTHY, "the script returned false"),
            Err(found) => value.try_cast().unwrap_or_else(|| {
                let hint = "end it with true, false or a verdict such as passed()";
                Verdict::inconclusive(ERROR, format!("the script returned {found}; {hint}"))
            }),
        },
        Err(error) => error_verdict(*error, Position::NONE),
    };
    verdict.message = secrets.redact_text(&verdict.message);
    if verdict.code != ERROR {
        let redact =
            |(name, value): (&String, &String)| (secrets.redact_text(name), secrets.redact_text(value));
        verdict.facts = facts.iter().map(redact).collect();
    }
    verdict
}

/// Describes the innermost error. `caller` stands in if it has no position.
fn error_verdict(mut error: EvalAltResult, caller: Position) -> Verdict {
    let position = error.take_position().or_else(caller);
    let mut verdict = match error {
        EvalAltResult::ErrorInFunctionCall(_, _, inner, _) => return error_verdict(*inner, position),
        EvalAltResult::ErrorRuntime(value, _) | EvalAltResult::ErrorTerminated(value, _) => {
            value.try_cast_result().unwrap_or_else(|value| Verdict::inconclusive(ERROR, value.to_string()))
        }
        error => Verdict::inconclusive(ERROR, error.to_string()),
    };
    if let Some(line) = position.line() {
        verdict.message = format!("line {line}: {}", verdict.message);
    }
    verdict
}
