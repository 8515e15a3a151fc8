//! Evaluates operators as Rhai does, and notes operands that the author is unlikely to have meant.

use crate::verdicts::at_line;
use crate::{PROBE, ScriptResult, limits, type_name};
use rhai::{Dynamic, Engine, NativeCallContext, Position};

pub(crate) const ORDER: &str = "muster_guard_order";
pub(crate) const EQUALITY: &str = "muster_guard_equality";
pub(crate) const ARITHMETIC: &str = "muster_guard_arithmetic";

/// The findings of one probe, each the first of its kind.
#[derive(Default)]
pub(crate) struct OperatorFindings {
    /// Keeps the probe from passing.
    pub(crate) invalid_comparison: Option<String>,
    /// Changes no verdict, because a correct script may do the same.
    pub(crate) likely_mistake: Option<String>,
    /// A likely mistake only if the probe passes: an error page lacks fields too.
    pub(crate) missing_value: Option<String>,
    /// The result of the latest division, if that was one of integers.
    quotient: Option<(i64, Position)>,
}

pub(crate) fn register(engine: &mut Engine) {
    engine.register_fn(ORDER, order).register_fn(EQUALITY, equality).register_fn(ARITHMETIC, arithmetic);
}

fn note(
    kind: fn(&mut OperatorFindings) -> &mut Option<String>,
    position: Position,
    message: impl Fn() -> String,
) {
    PROBE.with_borrow_mut(|probe| {
        kind(&mut probe.findings).get_or_insert_with(|| at_line(position, &message()));
    });
}

/// Evaluates `<`, `<=`, `>` or `>=`.
fn order(context: NativeCallContext, operator: &str, left: Dynamic, right: Dynamic) -> ScriptResult<bool> {
    // The common case avoids a second function call.
    if let (Ok(left), Ok(right)) = (left.as_int(), right.as_int()) {
        return Ok(match operator {
            "<" => left < right,
            "<=" => left <= right,
            ">" => left > right,
            _ => left >= right,
        });
    }
    let position = context.call_position();
    // As in `status.used > status.limit` on an error page.
    let both_are_missing = left.is_unit() && right.is_unit();
    if is_number(&left) != is_number(&right) || both_are_missing {
        let message = || format!("{}, so the probe cannot pass", comparison(operator, &left, &right));
        note(|found| &mut found.invalid_comparison, position, message);
    } else if is_quoted_number(&left) && is_quoted_number(&right) {
        let advice = "convert both with parse_int() or parse_float()";
        let message =
            || format!("`{operator}` orders strings alphabetically, so 10 comes before 9; {advice}");
        note(|found| &mut found.likely_mistake, position, message);
    } else if has_fraction(&left) {
        note_lost_fraction(&right);
    } else if has_fraction(&right) {
        note_lost_fraction(&left);
    }
    context.call_native_fn(operator, (left, right))
}

/// Evaluates `==` or `!=`.
fn equality(context: NativeCallContext, operator: &str, left: Dynamic, right: Dynamic) -> ScriptResult<bool> {
    limits::exempt_guard();
    if let (Ok(left), Ok(right)) = (left.as_int(), right.as_int()) {
        return Ok((left == right) == (operator == "=="));
    }
    if let (Ok(left), Ok(right)) = (left.as_immutable_string_ref(), right.as_immutable_string_ref()) {
        return Ok((*left == *right) == (operator == "=="));
    }
    let position = context.call_position();
    let message = |advice: &str| format!("{}{advice}", comparison(operator, &left, &right));
    match [&left, &right].map(scalar_kind) {
        [Some(left), Some(right)] if left != right => {
            let advice = ", which are never equal; check the quotes, or convert one side";
            note(|found| &mut found.likely_mistake, position, || message(advice));
        }
        [Some(_), None] | [None, Some(_)] if left.is_unit() || right.is_unit() => {
            let advice = "; check the spelling, or give a default with `??`";
            note(|found| &mut found.missing_value, position, || message(advice));
        }
        _ => {}
    }
    context.call_native_fn(operator, (left, right))
}

/// Evaluates `/`, or the `*` of `part / whole * 100`.
fn arithmetic(
    context: NativeCallContext,
    operator: &str,
    left: Dynamic,
    right: Dynamic,
) -> ScriptResult<Dynamic> {
    limits::exempt_guard();
    if operator == "/" {
        let integers = left.as_int().ok().zip(right.as_int().ok());
        let quotient = integers.and_then(|(left, right)| left.checked_div(right));
        PROBE.with_borrow_mut(|probe| probe.findings.quotient = quotient.zip(Some(context.call_position())));
        if let Some(quotient) = quotient {
            return Ok(quotient.into());
        }
    } else {
        note_lost_fraction(&left);
    }
    context.call_native_fn(operator, (left, right))
}

/// Notes a value whose fraction matters, if it comes from a division of integers.
fn note_lost_fraction(value: &Dynamic) {
    if let Some((quotient, position)) = PROBE.with_borrow(|probe| probe.findings.quotient)
        && value.as_int() == Ok(quotient)
    {
        let message = "`/` drops the fraction of two integers, so 95 / 100 is 0; convert one with to_float()";
        note(|found| &mut found.likely_mistake, position, || message.to_owned());
    }
}

fn is_number(value: &Dynamic) -> bool {
    value.is_int() || value.is_float()
}

fn has_fraction(value: &Dynamic) -> bool {
    value.as_float().is_ok_and(|number| number.fract() != 0.0)
}

fn is_quoted_number(value: &Dynamic) -> bool {
    value.as_immutable_string_ref().is_ok_and(|text| text.trim().parse().is_ok_and(f64::is_finite))
}

fn scalar_kind(value: &Dynamic) -> Option<&'static str> {
    let kinds =
        [(is_number(value), "a number"), (value.is_string(), "a string"), (value.is_bool(), "a bool")];
    kinds.into_iter().find_map(|(applies, kind)| applies.then_some(kind))
}

fn comparison(operator: &str, left: &Dynamic, right: &Dynamic) -> String {
    let [left, right] = [left, right].map(|value| match scalar_kind(value) {
        Some(kind) => kind.to_owned(),
        None if value.is_unit() => "a missing value".to_owned(),
        None if value.is_array() => "an array".to_owned(),
        None => format!("a {}", type_name(value.type_name())),
    });
    format!("`{operator}` compares {left} with {right}")
}
