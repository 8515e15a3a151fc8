//! Infers what kind of value a subschema describes.
//! Spring binds the same keys differently to different types.

use crate::rules::{Measure, Rule, SchemaId, Subschema};
use muster_spring::{MAX_DEPTH, Value};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// Several kinds, or none in particular.
    Any,
    /// A number or a boolean.
    Primitive,
    Text,
    List,
    Map,
}

impl Shape {
    pub(crate) fn is_scalar(self) -> bool {
        matches!(self, Self::Primitive | Self::Text)
    }

    fn common(shapes: Vec<Self>) -> Self {
        let join = |a: Self, b: Self| match a == b {
            true => a,
            false if a.is_scalar() && b.is_scalar() => Self::Text,
            false => Self::Any,
        };
        shapes.into_iter().reduce(join).unwrap_or(Self::Any)
    }
}

/// Returns the shape of each subschema.
pub(crate) fn infer(subschemas: &[Subschema<'_>]) -> Vec<Shape> {
    let mut inference = Inference { subschemas, shapes: vec![None; subschemas.len()] };
    (0..subschemas.len()).map(|id| inference.of_schema(id, 0)).collect()
}

struct Inference<'a> {
    subschemas: &'a [Subschema<'a>],
    shapes: Vec<Option<Shape>>,
}

impl Inference<'_> {
    fn of_schema(&mut self, id: SchemaId, depth: usize) -> Shape {
        if let Some(shape) = self.shapes[id].or((depth > MAX_DEPTH).then_some(Shape::Any)) {
            return shape;
        }
        // For references that lead back here.
        self.shapes[id] = Some(Shape::Any);
        let Subschema { types, rules, .. } = &self.subschemas[id];
        let mut shapes = Vec::new();
        for name in types {
            shapes.push(match *name {
                "null" => continue,
                "string" => Shape::Text,
                "array" => Shape::List,
                "object" => Shape::Map,
                _ => Shape::Primitive,
            });
        }
        if types.is_empty() {
            rules.iter().for_each(|rule| self.add_rule(rule, depth + 1, &mut shapes));
            shapes.retain(|shape| *shape != Shape::Any);
        }
        *self.shapes[id].insert(Shape::common(shapes))
    }

    fn add_rule(&mut self, rule: &Rule<'_>, depth: usize, shapes: &mut Vec<Shape>) {
        let of_value = |value: &Value| match value {
            Value::Text(_) => Shape::Text,
            Value::List(_) => Shape::List,
            Value::Map(_) => Shape::Map,
            _ => Shape::Primitive,
        };
        let shape = match rule {
            Rule::Enum(values) => Shape::common(values.iter().map(|node| of_value(&node.value)).collect()),
            Rule::Limit(Measure::Number, ..) => Shape::Primitive,
            Rule::Limit(Measure::Characters, ..) | Rule::Pattern(_) => Shape::Text,
            Rule::Limit(Measure::Items, ..)
            | Rule::Items { .. }
            | Rule::Contains { .. }
            | Rule::UniqueItems => Shape::List,
            Rule::Limit(Measure::Keys, ..)
            | Rule::Properties(_)
            | Rule::PropertyNames(_)
            | Rule::Required { .. }
            | Rule::DependentSchema(..) => Shape::Map,
            Rule::AnyOf { schemas, .. } => {
                Shape::common(schemas.iter().map(|id| self.of_schema(*id, depth)).collect())
            }
            Rule::AllOf(schemas) => {
                return schemas.iter().for_each(|id| shapes.push(self.of_schema(*id, depth)));
            }
            Rule::Never | Rule::Not(_) | Rule::If { .. } => return,
        };
        shapes.push(shape);
    }
}
