//! Inserts the calls of [`crate::guards`] and [`crate::operators`] into a script. Errors keep their lines.

use crate::guards::{DROP, THROW};
use crate::operators::{ARITHMETIC, EQUALITY, ORDER};
use crate::tree::{self, Place, Usage, Visitor};
use rhai::{AST, ASTFlags, Engine, Expr, FnCallExpr, Ident, Position, Stmt};

/// Holds the error in every `catch` block. A script cannot spell this name, so it cannot change the value.
const CAUGHT: &str = "caught$";

pub(crate) fn insert_guards(engine: &Engine, script: &AST) -> AST {
    tree::visit(script, &mut Rewriter { engine, script })
}

struct Rewriter<'a> {
    engine: &'a Engine,
    script: &'a AST,
}

impl Rewriter<'_> {
    /// Replaces `expression` with a call.
    fn replace(&self, expression: &mut Expr, name: &str, arguments: Vec<Expr>) {
        // Only the parser can compute the hash by which Rhai finds a function.
        let template = self.engine.compile(format!("{name}({})", vec!["0"; arguments.len()].join(",")));
        let Ok([Stmt::Expr(parsed)]) = template.as_ref().map(AST::statements) else {
            unreachable!("it is a call")
        };
        let Expr::FnCall(call, _) = &**parsed else { unreachable!("it is a call") };
        let call = FnCallExpr { args: arguments.into_iter().collect(), ..FnCallExpr::clone(call) };
        *expression = Expr::FnCall(call.into(), expression.position());
    }

    fn end_on_failure(&self, expression: &mut Expr, place: Place) {
        let position = expression.position();
        let error = if place.in_catch { caught(position) } else { Expr::Unit(position) };
        self.replace(expression, DROP, vec![expression.clone(), error]);
    }

    fn is_own(&self, call: &FnCallExpr) -> bool {
        self.script.iter_fn_def().any(|function| function.name == call.name)
    }

    fn is_failure(&self, expression: &Expr) -> bool {
        let Expr::FnCall(call, _) = expression else { return false };
        matches!(call.name.as_str(), "failed" | "failed_now") && !self.is_own(call)
    }

    /// Whether a dropped value may be meant as a verdict. That of `verdicts.pop();` is not.
    fn may_be_verdict(&self, expression: &Expr) -> bool {
        match expression {
            Expr::Variable(..) => true,
            Expr::Dot(chain, ..) => self.may_be_verdict(&chain.rhs),
            Expr::FnCall(call, _) | Expr::MethodCall(call, _) => {
                matches!(call.name.as_str(), "failed" | "failed_now" | "call") || self.is_own(call)
            }
            _ => false,
        }
    }
}

/// Returns the guard of an operator, whose operands have theirs already.
fn operator_guard(call: &FnCallExpr) -> Option<&'static str> {
    // `status / 100 * 100` rounds on purpose.
    let is_share =
        |inner: &FnCallExpr| inner.name == ARITHMETIC && !inner.args.last().is_some_and(Expr::is_constant);
    let needs_fraction =
        |factor: &Expr| matches!(factor, Expr::IntegerConstant(100, _) | Expr::FloatConstant(..));
    match (call.name.as_str(), &call.args[..]) {
        ("<" | "<=" | ">" | ">=", _) => Some(ORDER),
        ("==" | "!=", operands) if !operands.iter().any(Expr::is_unit) => Some(EQUALITY),
        ("/", _) => Some(ARITHMETIC),
        ("*", [Expr::FnCall(inner, _), factor]) if is_share(inner) && needs_fraction(factor) => {
            Some(ARITHMETIC)
        }
        _ => None,
    }
}

fn caught(position: Position) -> Expr {
    Expr::Variable(Box::new((None, CAUGHT.into())), None, position)
}

impl Visitor for Rewriter<'_> {
    fn expression(&mut self, expression: &mut Expr, place: Place) {
        let position = expression.position();
        match expression {
            // `CAUGHT` shifts the offsets that the parser computed. Without one, Rhai searches by name.
            Expr::Variable(variable, short_offset, _) if place.in_catch => {
                variable.0 = None;
                *short_offset = None;
            }
            Expr::FnCall(call, _) => {
                if let Some(guard) = operator_guard(call) {
                    let operator = Expr::StringConstant(call.name.clone(), position);
                    let arguments = [operator].into_iter().chain(call.args.drain(..)).collect();
                    self.replace(expression, guard, arguments);
                }
            }
            // As in `is_up || failed("down");`, where Rhai would reject the verdict as no boolean.
            Expr::And(items, _) | Expr::Or(items, _) if place.usage != Usage::Operand => {
                if let Some(last) = items.last_mut().filter(|last| self.is_failure(last)) {
                    self.end_on_failure(last, place);
                }
            }
            Expr::BoolConstant(false, _) if place.usage == Usage::DroppedVerdict => {
                self.replace(expression, "failed", Vec::new());
            }
            _ => {}
        }
        if place.in_chain {
            return;
        }
        if place.usage.is_dropped() && self.may_be_verdict(expression) {
            self.end_on_failure(expression, place);
        } else if place.usage == Usage::Thrown && !place.in_catch {
            self.replace(expression, THROW, vec![expression.clone()]);
        }
    }

    fn statement(&mut self, statement: &mut Stmt, place: Place) {
        match statement {
            // `catch (error) { … }` becomes `catch (CAUGHT) { let error = CAUGHT; … }`.
            Stmt::TryCatch(flow, position) => {
                if let Expr::Variable(variable, ..) = std::mem::replace(&mut flow.expr, caught(*position)) {
                    let name = Ident { name: variable.1, pos: *position };
                    let copy =
                        Stmt::Var((name, caught(*position), None).into(), ASTFlags::empty(), *position);
                    flow.branch.statements_mut().insert(0, copy);
                }
            }
            // The variables that a closure captures have offsets too.
            Stmt::Share(variables) if place.in_catch => {
                variables.iter_mut().for_each(|(_, offset)| *offset = None);
            }
            _ => {}
        }
    }
}
