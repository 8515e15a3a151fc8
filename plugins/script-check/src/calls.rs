//! Checks the calls of a script that is being set, including those in branches that only an outage enters.

use crate::tree::{self, Place, Usage, Visitor};
use crate::verdicts::at_line;
use muster_sdk::health_check::Problem;
use rhai::{AST, Engine, Expr, FnCallExpr, ImmutableString, Position};

/// Functions that the interpreter implements itself, and does not list.
const KEYWORDS: [&str; 7] = ["Fn", "call", "curry", "type_of", "is_shared", "is_def_var", "is_def_fn"];
/// Rhai's functions that change a string and return `()`, which differs from every text without an error.
const IN_PLACE: [&str; 6] = ["replace", "crop", "truncate", "pad", "make_upper", "make_lower"];

struct Call {
    name: ImmutableString,
    /// Not counting the object of a method.
    arguments: usize,
    is_method: bool,
    usage: Usage,
    position: Position,
}

#[derive(Default)]
struct Collector {
    calls: Vec<Call>,
    /// Names that may be keys of a map, whose closures are called like methods.
    keys: Vec<ImmutableString>,
    has_function_values: bool,
}

impl Collector {
    fn add(&mut self, call: &FnCallExpr, is_method: bool, usage: Usage, position: Position) {
        self.has_function_values |= call.name == "Fn";
        if call.op_token.is_none() && !KEYWORDS.contains(&call.name.as_str()) {
            let arguments = call.args.len();
            self.calls.push(Call { name: call.name.clone(), arguments, is_method, usage, position });
        }
    }
}

impl Visitor for Collector {
    fn expression(&mut self, expression: &mut Expr, place: Place) {
        match expression {
            Expr::FnCall(call, position) => self.add(call, false, place.usage, *position),
            Expr::MethodCall(call, position) => self.add(call, true, place.usage, *position),
            Expr::Map(map, _) => self.keys.extend(map.0.iter().map(|(key, _)| key.name.clone())),
            Expr::Property(property, _) => self.keys.push(property.2.clone()),
            Expr::StringConstant(text, _) => self.keys.push(text.clone()),
            _ => {}
        }
    }
}

/// Returns the problem of the first call that cannot work.
pub(crate) fn first_problem(engine: &Engine, script: &AST) -> Option<Problem> {
    let mut found = Collector { has_function_values: script.has_functions(), ..Collector::default() };
    tree::visit(script, &mut found);
    let built_in = engine.collect_fn_metadata(
        None,
        |info| Some((info.metadata.name.clone(), info.metadata.num_params)),
        true,
    );
    let problems = found.calls.iter().filter_map(|call| {
        let name = call.name.as_str();
        let own = || script.iter_fn_def().filter(|function| function.name == name);
        let may_be_closure = call.is_method && found.has_function_values && found.keys.contains(&call.name);
        if may_be_closure || own().any(|function| function.params.len() == call.arguments) {
            return None;
        }
        let overloads = || built_in.iter().filter(|(known, _)| known == name);
        let parameters = call.arguments + usize::from(call.is_method);
        let problem = if overloads().any(|(_, count)| *count == parameters) {
            call.problem_of_built_in()?
        } else if overloads().next().is_some() || own().next().is_some() {
            call.problem(&format!("wrong number of arguments for {name}()"))
        } else {
            call.problem(&format!("unknown function {name}()"))
        };
        Some((call.position, problem))
    });
    problems.min_by_key(|(position, _)| *position).map(|(_, problem)| problem)
}

impl Call {
    fn problem(&self, message: &str) -> Problem {
        Problem::new("script", at_line(self.position, message))
    }

    fn problem_of_built_in(&self) -> Option<Problem> {
        let name = self.name.as_str();
        (IN_PLACE.contains(&name) && self.usage == Usage::Operand).then(|| {
            self.problem(&format!(
                "{name}() changes its variable and returns nothing; call it as a statement"
            ))
        })
    }
}
