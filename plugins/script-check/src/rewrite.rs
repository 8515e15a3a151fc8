//! Inserts the calls of [`crate::guards`] into a parsed script. Errors keep their lines.

use crate::guards::{DROP, ORDER, THROW};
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

    /// Whether a dropped value may be meant as a verdict. That of `verdicts.pop();` is not.
    fn may_be_verdict(&self, expression: &Expr) -> bool {
        match expression {
            Expr::Variable(..) => true,
            Expr::Dot(chain, ..) => self.may_be_verdict(&chain.rhs),
            Expr::FnCall(call, _) | Expr::MethodCall(call, _) => {
                matches!(call.name.as_str(), "failed" | "failed_now" | "call")
                    || self.script.iter_fn_def().any(|function| function.name == call.name)
            }
            _ => false,
        }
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
            Expr::FnCall(call, _) if matches!(call.name.as_str(), "<" | "<=" | ">" | ">=") => {
                let operator = Expr::StringConstant(call.name.clone(), position);
                let arguments = [operator].into_iter().chain(call.args.drain(..)).collect();
                self.replace(expression, ORDER, arguments);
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
            let error = if place.in_catch { caught(position) } else { Expr::Unit(position) };
            self.replace(expression, DROP, vec![expression.clone(), error]);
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
