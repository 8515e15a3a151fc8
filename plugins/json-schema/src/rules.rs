//! The rules that a schema is compiled to.

use muster_spring::{Node, canonical, elements};
use regex_lite::Regex;

/// Index of a subschema. The root is 0.
pub(crate) type SchemaId = usize;

#[derive(Default)]
pub(crate) struct Subschema<'a> {
    /// The allowed types, in the order in which text is converted to them. Empty allows all.
    pub(crate) types: Vec<&'static str>,
    pub(crate) rules: Vec<Rule<'a>>,
}

impl Subschema<'_> {
    /// Returns whether this is the schema `false`.
    pub(crate) fn is_never(&self) -> bool {
        matches!(self.rules[..], [Rule::Never])
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Bound {
    AtLeast,
    AtMost,
    Above,
    Below,
    MultipleOf,
}

/// The quantity that a [`Bound`] limits.
#[derive(Clone, Copy)]
pub(crate) enum Measure {
    Number,
    Characters,
    Items,
    Keys,
}

pub(crate) enum Rule<'a> {
    Never,
    Enum(&'a [Node]),
    Limit(Measure, Bound, f64),
    Pattern(Regex),
    Items {
        prefix: Vec<SchemaId>,
        rest: Option<SchemaId>,
    },
    Contains {
        schema: SchemaId,
        min: f64,
        max: f64,
    },
    UniqueItems,
    Properties(Properties),
    PropertyNames(SchemaId),
    /// Keys that are required, always or if another one is present.
    Required {
        keys: Vec<&'a str>,
        with: Option<&'a str>,
    },
    DependentSchema(&'a str, SchemaId),
    AllOf(Vec<SchemaId>),
    AnyOf {
        schemas: Vec<SchemaId>,
        is_exclusive: bool,
    },
    Not(SchemaId),
    If {
        condition: SchemaId,
        then: Option<SchemaId>,
        otherwise: Option<SchemaId>,
    },
}

pub(crate) struct Properties {
    /// Sorted by key, which is [`relaxed`] in the style `spring`.
    pub(crate) named: Vec<(String, SchemaId)>,
    pub(crate) patterns: Vec<(Regex, SchemaId)>,
    pub(crate) rest: Option<SchemaId>,
}

impl Properties {
    fn named_from(&self, key: &str) -> &[(String, SchemaId)] {
        &self.named[self.named.partition_point(|(other, _)| other.as_str() < key)..]
    }

    pub(crate) fn named(&self, key: &str) -> impl Iterator<Item = SchemaId> {
        self.named_from(key).iter().take_while(move |(other, _)| other == key).map(|(_, id)| *id)
    }

    pub(crate) fn has_keys_below(&self, key: &str) -> bool {
        let prefix = format!("{key}.");
        self.named_from(&prefix).first().is_some_and(|(other, _)| other.starts_with(&prefix))
    }
}

/// Returns the form that all spellings of a dotted key share.
pub(crate) fn relaxed(key: &str) -> String {
    elements(key).map(canonical).collect::<Vec<_>>().join(".")
}
