//! Finds values that are meant as the verdict, and do not become it.

use super::Findings;
use crate::tree::{self, Place, Usage, Visitor};
use rhai::{AST, ASTFlags, Expr, ImmutableString, Position, ScriptFuncDef, Stmt};

const CONDITIONS: [&str; 12] =
    ["==", "!=", "<", "<=", ">", ">=", "!", "contains", "matches", "starts_with", "ends_with", "is_empty"];
/// The verdicts that do not end the script by themselves.
const NEED_RETURN: [&str; 3] = ["passed", "warning", "inconclusive"];

pub(super) fn find(script: &AST) -> Findings {
    let own = script.iter_fn_def().map(|function| function.name.clone()).collect();
    let mut lint = LostVerdicts { own, ..LostVerdicts::default() };
    tree::visit(script, &mut lint);
    for (position, name) in lint.dropped_calls.iter().filter(|(_, name)| lint.judges.contains(name)) {
        lint.found.insert((*position, format!("the result of {name}() is dropped; test it, or return it")));
    }
    if !lint.has_catch {
        let message = "`throw` makes the probe inconclusive; return failed() or inconclusive()";
        lint.found.extend(lint.throws.iter().map(|position| (*position, message.to_owned())));
    }
    lint.found
}

#[derive(Default)]
struct LostVerdicts {
    found: Findings,
    /// The script's functions, which hide the built-in ones.
    own: Vec<ImmutableString>,
    function: ImmutableString,
    /// The script's functions that may return an objection that does not end the script.
    judges: Vec<ImmutableString>,
    dropped_calls: Vec<(Position, ImmutableString)>,
    throws: Vec<Position>,
    has_catch: bool,
}

fn is_text_or_number(expression: &Expr) -> bool {
    matches!(expression, Expr::StringConstant(..) | Expr::InterpolatedString(..) | Expr::IntegerConstant(..))
}

impl LostVerdicts {
    /// Returns the name of the built-in function that `expression` calls, if it is among `names`.
    fn built_in<'a>(&self, expression: &'a Expr, names: &[&str]) -> Option<&'a str> {
        let (Expr::FnCall(call, _) | Expr::MethodCall(call, _)) = expression else { return None };
        Some(call.name.as_str()).filter(|name| names.contains(name) && !self.own.contains(&call.name))
    }

    fn is_condition(&self, expression: &Expr) -> bool {
        match expression {
            Expr::BoolConstant(..) => true,
            Expr::And(items, _) | Expr::Or(items, _) => items.last().is_some_and(|last| {
                let step = tree::chain(last).pop().unwrap_or(last);
                matches!(step, Expr::Variable(..) | Expr::Property(..)) || self.is_condition(step)
            }),
            _ => self.built_in(expression, &CONDITIONS).is_some(),
        }
    }

    fn dropped(&mut self, expression: &Expr) {
        let position = expression.position();
        if let Some(name) = self.built_in(expression, &NEED_RETURN) {
            self.found.insert((position, format!("{name}() has no effect here; put `return` before it")));
        } else if self.is_condition(expression) {
            let message = "this condition has no effect; return it, or test it with `if`";
            self.found.insert((position, message.to_owned()));
        } else if let Expr::FnCall(call, _) | Expr::MethodCall(call, _) = expression {
            self.dropped_calls.push((position, call.name.clone()));
        }
    }

    fn ends_script(&mut self, value: &Expr) {
        if is_text_or_number(value) {
            let message =
                "a string or number is no verdict, so the probe is inconclusive; use passed() or failed()";
            self.found.insert((value.position(), message.to_owned()));
        }
    }
}

impl Visitor for LostVerdicts {
    fn function(&mut self, function: &ScriptFuncDef) {
        self.function = function.name.clone();
    }

    fn expression(&mut self, expression: &mut Expr, place: Place) {
        let expression = &*expression;
        match (place.usage, expression) {
            (Usage::DroppedVerdict, Expr::BoolConstant(false, _))
            | (Usage::Returned, Expr::BoolConstant(true, _)) => {}
            (Usage::Dropped | Usage::DroppedVerdict, _) => self.dropped(expression),
            (Usage::Verdict, _) => self.ends_script(expression),
            (Usage::Thrown, _) if is_text_or_number(expression) => self.throws.push(expression.position()),
            (Usage::Returned, _)
                if self.is_condition(expression)
                    || self.built_in(expression, &["warning", "inconclusive"]).is_some() =>
            {
                self.judges.push(self.function.clone());
            }
            _ => {}
        }
        match expression {
            Expr::FnCall(call, _) if self.built_in(expression, &["exit"]).is_some() => {
                call.args.iter().for_each(|value| self.ends_script(value));
            }
            Expr::And(items, position) | Expr::Or(items, position) => {
                if let Some(name) = items.iter().find_map(|item| self.built_in(item, &NEED_RETURN)) {
                    let message = format!("{name}() is no condition; use `if` and `return`");
                    self.found.insert((*position, message));
                }
            }
            _ => {}
        }
    }

    fn statement(&mut self, statement: &mut Stmt, place: Place) {
        match statement {
            Stmt::TryCatch(..) => self.has_catch = true,
            Stmt::Return(Some(value), flags, _) if !place.in_function && !flags.contains(ASTFlags::BREAK) => {
                self.ends_script(value);
            }
            _ => {}
        }
    }
}
