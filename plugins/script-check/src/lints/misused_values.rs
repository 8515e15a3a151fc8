//! Follows three kinds of value through variables and arguments, to a use that cannot do what it says.

use super::Findings;
use crate::tree::{self, Place, Visitor};
use rhai::{AST, Expr, FnCallExpr, ImmutableString, Position, ScriptFuncDef, Stmt};
use std::collections::BTreeMap;

/// Each pass follows the arguments at least one call deeper.
const PASSES: usize = 3;
/// Functions whose result has a placeholder if an argument has one.
const ENCODINGS: [&str; 5] = ["to_blob", "to_json", "base64", "hex", "url_encode"];
/// Includes `tag`, which Rhai gives every value.
const RESPONSE_PROPERTIES: [&str; 4] = ["status", "body", "json", "tag"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Response,
    /// A string or blob with the placeholder of a secret.
    Secret,
    /// A string with a backslash and a letter where a line break is meant.
    LiteralEscape,
}

pub(super) fn find(script: &AST) -> Findings {
    let mut lint = MisusedValues::default();
    for _ in 0..PASSES {
        lint.variables.clear();
        tree::visit(script, &mut lint);
    }
    lint.found
}

#[derive(Default)]
struct MisusedValues {
    found: Findings,
    /// The kind of the latest value of each variable in the visited function.
    variables: BTreeMap<ImmutableString, Option<Kind>>,
    /// By the function's name and the argument's index.
    arguments: BTreeMap<(ImmutableString, usize), Kind>,
}

fn has_literal_escape(text: &str) -> bool {
    // Within quotes, it is an escape of JSON.
    text.ends_with(r"\n") || text.contains(r"\r\n") && !text.contains('"')
}

/// Returns the name of a property or method.
fn name_of(step: &Expr) -> &str {
    match step {
        Expr::Property(property, _) => &property.2,
        Expr::MethodCall(call, _) => &call.name,
        _ => "",
    }
}

fn after_call(kind: Option<Kind>, function: &str) -> Option<Kind> {
    kind.filter(|kind| function == "to_blob" || *kind == Kind::Secret && ENCODINGS.contains(&function))
}

fn joined(parts: impl IntoIterator<Item = Option<Kind>>) -> Option<Kind> {
    let texts = parts.into_iter().flatten().filter(|kind| *kind != Kind::Response);
    texts.max_by_key(|kind| *kind == Kind::LiteralEscape)
}

impl MisusedValues {
    fn kind(&self, expression: &Expr) -> Option<Kind> {
        match expression {
            Expr::StringConstant(text, _) => has_literal_escape(text).then_some(Kind::LiteralEscape),
            Expr::InterpolatedString(parts, _) => joined(parts.iter().map(|part| self.kind(part))),
            Expr::Variable(variable, ..) => *self.variables.get(&variable.1)?,
            Expr::Stmt(block) => match block.statements().last()? {
                Stmt::Expr(value) => self.kind(value),
                _ => None,
            },
            Expr::FnCall(call, _) => match (call.name.as_str(), call.args.first()) {
                ("secret", _) => Some(Kind::Secret),
                ("http" | "http_get" | "http_post", _) => Some(Kind::Response),
                ("+", _) => joined(call.args.iter().map(|part| self.kind(part))),
                ("to_json", Some(Expr::Map(map, _))) => {
                    map.0.iter().find_map(|(_, value)| after_call(self.kind(value), "to_json"))
                }
                (name, first) => after_call(self.kind(first?), name),
            },
            Expr::Dot(chain, ..) => {
                tree::chain(&chain.rhs).into_iter().map(name_of).fold(self.kind(&chain.lhs), after_call)
            }
            _ => None,
        }
    }

    fn check_use(&mut self, kind: Option<Kind>, name: &str, position: Position) {
        let message = match (kind, name) {
            (Some(Kind::Secret), "len" | "bytes") => {
                "this is the length of the placeholder of secret(); a script cannot measure the secret"
            }
            (Some(Kind::LiteralEscape), "send" | "read_until" | "split") => {
                r#"in backticks, \r and \n are not line breaks; use double quotes, as in `text` + "\r\n""#
            }
            _ => return,
        };
        self.found.insert((position, message.to_owned()));
    }

    fn call(&mut self, call: &FnCallExpr, position: Position) {
        for (index, argument) in call.args.iter().enumerate() {
            let kind = self.kind(argument);
            self.check_use(kind, &call.name, position);
            self.arguments.extend(kind.map(|kind| ((call.name.clone(), index), kind)));
        }
    }

    fn chain(&mut self, object: &Expr, steps: &Expr) {
        let mut kind = self.kind(object);
        for step in tree::chain(steps) {
            let name = name_of(step);
            let is_unknown = matches!(step, Expr::Property(..)) && !RESPONSE_PROPERTIES.contains(&name);
            if kind == Some(Kind::Response) && is_unknown {
                let message = format!("a response has no property {name}; it has status, body and json");
                self.found.insert((step.position(), message));
            }
            self.check_use(kind, name, step.position());
            kind = after_call(kind, name);
        }
    }
}

impl Visitor for MisusedValues {
    fn function(&mut self, function: &ScriptFuncDef) {
        let kinds = (0..).map(|index| self.arguments.get(&(function.name.clone(), index)).copied());
        self.variables = function.params.iter().cloned().zip(kinds).collect();
    }

    fn expression(&mut self, expression: &mut Expr, place: Place) {
        match expression {
            Expr::FnCall(call, position) | Expr::MethodCall(call, position) => self.call(call, *position),
            Expr::Dot(chain, ..) if !place.in_chain => self.chain(&chain.lhs, &chain.rhs),
            _ => {}
        }
    }

    fn loop_variable(&mut self, name: &ImmutableString) {
        self.variables.remove(name);
    }

    fn statement(&mut self, statement: &mut Stmt, _: Place) {
        let (name, kind) = match &*statement {
            Stmt::Var(variable, ..) => (&variable.0.name, self.kind(&variable.1)),
            Stmt::Assignment(assignment) => {
                let (operator, sides) = &**assignment;
                let Expr::Variable(variable, ..) = &sides.lhs else { return };
                let [old, new] = [&sides.lhs, &sides.rhs].map(|side| self.kind(side));
                (&variable.1, if operator.is_op_assignment() { joined([old, new]) } else { new })
            }
            _ => return,
        };
        self.variables.insert(name.clone(), kind);
    }
}
