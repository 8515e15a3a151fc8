//! Keeps a failure from being lost where Rhai silently drops a value.

use crate::verdicts::{self, at_line};
use crate::{PROBE, ScriptResult};
use muster_sdk::health_check::Verdict;
use rhai::{Array, Dynamic, Engine, EvalAltResult, FnPtr, FuncRegistration, NativeCallContext, Position};

pub(crate) const DROP: &str = "muster_guard_drop";
pub(crate) const THROW: &str = "muster_guard_throw";

pub(crate) fn register(engine: &mut Engine) {
    engine.register_fn(DROP, |context: NativeCallContext, value: Dynamic, caught: Dynamic| {
        drop_value(value, &caught, context.call_position())
    });
    engine.register_fn(THROW, |value: Dynamic| {
        PROBE.with_borrow_mut(|probe| probe.thrown = Some(value.to_string()));
        value
    });
    FuncRegistration::new("for_each").with_purity(false).register_into_engine(engine, for_each);
}

/// Ends the script if `value` is a failure. `caught` is the error of the enclosing `catch`, or `()`.
fn drop_value(value: Dynamic, caught: &Dynamic, position: Position) -> ScriptResult<()> {
    let Some(failure) = value.try_cast::<Verdict>().filter(verdicts::is_failure) else { return Ok(()) };
    let verdict = mistake(caught, position).unwrap_or(failure);
    // The error alone would not do: some functions that call closures ignore errors, or make them catchable.
    PROBE.with_borrow_mut(|probe| {
        probe.decision.get_or_insert(verdict);
    });
    Err(EvalAltResult::ErrorTerminated(Dynamic::UNIT, position).into())
}

/// Describes a caught error, unless the target caused it or the script threw it on purpose.
fn mistake(caught: &Dynamic, position: Position) -> Option<Verdict> {
    if let Some(verdict) = caught.read_lock::<Verdict>() {
        let message = at_line(position, &verdict.message);
        return (!verdicts::is_failure(&verdict)).then(|| Verdict { message, ..verdict.clone() });
    }
    let text = caught.to_string();
    if caught.is_unit() || PROBE.with_borrow(|probe| probe.thrown.as_ref() == Some(&text)) {
        return None;
    }
    // Rhai's own errors are caught as maps.
    let fields = caught.as_map_ref().ok();
    let located = fields.and_then(|map| Some(format!("line {}: {}", map.get("line")?, map.get("message")?)));
    Some(verdicts::error(located.unwrap_or_else(|| at_line(position, &format!("caught: {text}")))))
}

/// Rhai's `for_each`, which drops the values of its closure as a loop does.
fn for_each(context: NativeCallContext, items: &mut Array, action: FnPtr) -> ScriptResult<()> {
    for (index, item) in (0_i64..).zip(items) {
        let value =
            action.call_raw_with_extra_args("for_each", &context, Some(item), [], [index.into()], None)?;
        drop_value(value, &Dynamic::UNIT, context.call_position())?;
    }
    Ok(())
}
