//! Visits the expressions of a parsed script, and tells what becomes of each value.
//!
//! Rhai's own walk cannot change the tree, and does not tell a value that is used from one that is dropped.

use rhai::{
    AST, ASTFlags, Expr, FlowControl, ImmutableString, Module, ScriptFuncDef, ScriptFuncPayload, Stmt,
};

/// The use that is made of a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Usage {
    /// It is computed with, or stored.
    Operand,
    /// A function returns it.
    Returned,
    Thrown,
    /// It is the value of the script.
    Verdict,
    Dropped,
    /// It is dropped where even `false` can only be meant as a verdict: in an `if` without a final `else`, at
    /// the end of the `catch` that ends the script, and in any branch of a script that ends with
    /// a plain pass.
    DroppedVerdict,
}

impl Usage {
    pub(crate) fn is_dropped(self) -> bool {
        matches!(self, Self::Dropped | Self::DroppedVerdict)
    }
}

/// Where an expression stands.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    pub(crate) usage: Usage,
    pub(crate) in_catch: bool,
    pub(crate) in_function: bool,
    /// Whether it continues a chain such as `a.b[0].c()`, and so cannot be evaluated alone.
    pub(crate) in_chain: bool,
}

impl Place {
    fn with(self, usage: Usage) -> Self {
        Self { usage, in_chain: false, ..self }
    }
}

/// Is called for each node after its children.
pub(crate) trait Visitor {
    fn expression(&mut self, expression: &mut Expr, place: Place);

    fn statement(&mut self, _: &mut Stmt, _: Place) {}

    /// Is called before the body of a function or closure. These follow the script's own statements.
    fn function(&mut self, _: &ScriptFuncDef) {}

    /// Is called before the body of a `for`.
    fn loop_variable(&mut self, _: &ImmutableString) {}
}

/// Returns the parts of a chain such as `a.b[0].c()`.
pub(crate) fn chain(mut rest: &Expr) -> Vec<&Expr> {
    let mut steps = Vec::new();
    while let Expr::Dot(link, ..) | Expr::Index(link, ..) = rest {
        steps.push(&link.lhs);
        rest = &link.rhs;
    }
    steps.push(rest);
    steps
}

/// Visits a copy of the script with its functions and closures, and returns the copy.
pub(crate) fn visit(script: &AST, visitor: &mut dyn Visitor) -> AST {
    // A script that also drops `true` computes booleans that it ignores on purpose.
    let mut drops_true = DropsTrue(false);
    walk_script(script, Walk { visitor: &mut drops_true, false_decides: false });
    walk_script(script, Walk { visitor, false_decides: ends_with_pass(script) && !drops_true.0 })
}

struct DropsTrue(bool);

impl Visitor for DropsTrue {
    fn expression(&mut self, expression: &mut Expr, place: Place) {
        self.0 |= place.usage.is_dropped() && matches!(expression, Expr::BoolConstant(true, _));
    }
}

fn walk_script(script: &AST, mut walk: Walk<'_>) -> AST {
    let top = Place { usage: Usage::Verdict, in_catch: false, in_function: false, in_chain: false };
    let mut statements = script.statements().to_vec();
    walk.block(&mut statements, top);
    let mut functions = Module::new();
    for function in script.iter_fn_def() {
        walk.visitor.function(function);
        let mut function = ScriptFuncDef::clone(function);
        let ScriptFuncPayload::Statements(body) = &mut function.body;
        walk.block(body.as_mut(), Place { usage: Usage::Returned, in_function: true, ..top });
        functions.set_script_fn(function);
    }
    AST::new(statements, functions)
}

/// Returns whether the last statement is `true` or `passed()`, so that only earlier ones can
/// report a failure.
fn ends_with_pass(script: &AST) -> bool {
    let Some(Stmt::Expr(last) | Stmt::Return(Some(last), ..)) = script.statements().last() else {
        return false;
    };
    match &**last {
        Expr::BoolConstant(value, _) => *value,
        Expr::FnCall(call, _) => call.name == "passed",
        _ => false,
    }
}

fn has_final_else(flow: &FlowControl) -> bool {
    match flow.branch.statements() {
        [] => false,
        [Stmt::If(next, _)] => has_final_else(next),
        _ => true,
    }
}

struct Walk<'a> {
    visitor: &'a mut dyn Visitor,
    /// Whether `false` at the end of any branch is meant as a verdict.
    false_decides: bool,
}

impl Walk<'_> {
    fn block(&mut self, statements: &mut [Stmt], place: Place) {
        let Some((last, others)) = statements.split_last_mut() else { return };
        for statement in others {
            self.statement(statement, place.with(Usage::Dropped));
        }
        self.statement(last, place.with(place.usage));
    }

    fn operands<'e>(&mut self, operands: impl IntoIterator<Item = &'e mut Expr>, place: Place) {
        for operand in operands {
            self.expression(operand, place.with(Usage::Operand));
        }
    }

    /// Returns the place of a branch of the `if` or `switch` at `place`.
    fn branch(&self, place: Place, is_guard: bool) -> Place {
        let is_meant_as_verdict = (is_guard || self.false_decides) && !place.in_function;
        if place.usage.is_dropped() && is_meant_as_verdict {
            place.with(Usage::DroppedVerdict)
        } else {
            place
        }
    }

    fn repetition(&mut self, flow: &mut FlowControl, place: Place) {
        self.operands([&mut flow.expr], place);
        self.block(flow.body.as_mut(), place.with(Usage::Dropped));
    }

    fn statement(&mut self, statement: &mut Stmt, place: Place) {
        match statement {
            Stmt::If(flow, _) => {
                self.operands([&mut flow.expr], place);
                let branch = self.branch(place, !has_final_else(flow));
                self.block(flow.body.as_mut(), branch);
                self.block(flow.branch.as_mut(), branch);
            }
            Stmt::Switch(switch, _) => {
                self.operands([&mut switch.0], place);
                for case in &mut switch.1.expressions {
                    self.operands([&mut case.lhs], place);
                    self.expression(&mut case.rhs, self.branch(place, false));
                }
            }
            Stmt::While(flow, _) | Stmt::Do(flow, ..) => self.repetition(flow, place),
            Stmt::For(each, _) => {
                self.visitor.loop_variable(&each.0.name);
                self.repetition(&mut each.2, place);
            }
            Stmt::Var(variable, ..) => self.operands([&mut variable.1], place),
            Stmt::Assignment(sides) => self.operands([&mut sides.1.lhs, &mut sides.1.rhs], place),
            Stmt::Block(block) => self.block(block.statements_mut(), place),
            Stmt::TryCatch(flow, _) => {
                self.block(flow.body.as_mut(), place);
                // Rhai keeps the value of a `try` block, and drops that of a `catch` block.
                let ends_script = place.usage == Usage::Verdict;
                let branch = self.branch(place.with(Usage::Dropped), ends_script);
                self.block(flow.branch.as_mut(), Place { in_catch: true, ..branch });
            }
            Stmt::Expr(value) => self.expression(value, place),
            Stmt::Return(Some(value), flags, _) if flags.contains(ASTFlags::BREAK) => {
                self.expression(value, place.with(Usage::Thrown));
            }
            Stmt::Return(Some(value), ..) | Stmt::BreakLoop(Some(value), ..) => {
                self.expression(value, place.with(Usage::Returned));
            }
            // Only the optimiser, which is not compiled in, creates `Stmt::FnCall`.
            _ => {}
        }
        self.visitor.statement(statement, place);
    }

    fn expression(&mut self, expression: &mut Expr, place: Place) {
        match expression {
            Expr::Stmt(block) => self.block(block.statements_mut(), place),
            Expr::InterpolatedString(items, _) | Expr::Array(items, _) => self.operands(items, place),
            Expr::Map(map, _) => self.operands(map.0.iter_mut().map(|(_, value)| value), place),
            Expr::FnCall(call, _) | Expr::MethodCall(call, _) => self.operands(&mut call.args, place),
            Expr::And(items, _) | Expr::Or(items, _) => self.operands(items.iter_mut(), place),
            Expr::Coalesce(items, _) => {
                if let Some((last, others)) = items.split_last_mut() {
                    self.operands(others, place);
                    self.expression(last, place);
                }
            }
            Expr::Dot(chain, ..) | Expr::Index(chain, ..) => {
                self.operands([&mut chain.lhs], place);
                let continues = matches!(chain.rhs, Expr::Dot(..) | Expr::Index(..) | Expr::MethodCall(..));
                let usage = if continues { place.usage } else { Usage::Operand };
                self.expression(&mut chain.rhs, Place { usage, in_chain: true, ..place });
            }
            _ => {}
        }
        self.visitor.expression(expression, place);
    }
}
