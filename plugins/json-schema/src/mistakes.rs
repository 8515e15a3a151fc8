//! Finds mistakes in a schema that compiles: misspelt keywords, and references that lead nowhere but back.

use crate::rules::{Rule, SchemaId};
use crate::schema::Schema;

/// The keywords whose loss would let wrong content pass.
/// `if` and `not` are too short to tell a typo from another word.
const ASSERTIONS: &str = "$ref type enum const minimum maximum exclusiveMinimum exclusiveMaximum multipleOf \
    minLength maxLength pattern items prefixItems additionalItems minItems maxItems uniqueItems contains \
    minContains maxContains properties patternProperties additionalProperties propertyNames minProperties \
    maxProperties required dependencies dependentRequired dependentSchemas allOf anyOf oneOf then else";

/// Returns the first mistake. Other unknown keywords are annotations, as the standard says.
pub(crate) fn find(schema: &Schema<'_>) -> Option<String> {
    let mut keywords = schema.sources.iter().flat_map(|source| source.children());
    let misspelt = keywords.find_map(|node| {
        let meant = meant_keyword(&node.key)?;
        Some(format!("line {}: {} is not a keyword; did you mean {meant}?", node.line, node.key))
    });
    misspelt.or_else(|| has_cycle(schema).then(|| "a $ref refers to itself".to_owned()))
}

fn meant_keyword(word: &str) -> Option<&'static str> {
    if ASSERTIONS.split(' ').any(|keyword| keyword == word) {
        return None;
    }
    let is_meant = |keyword: &&str| is_within(word.as_bytes(), keyword.as_bytes(), 1 + keyword.len() / 10);
    ASSERTIONS.split(' ').find(is_meant)
}

/// Returns whether at most `edits` insertions, deletions, replacements or swaps make the words equal
/// but for case.
fn is_within(a: &[u8], b: &[u8], edits: usize) -> bool {
    let same = a.iter().zip(b).take_while(|(a, b)| a.eq_ignore_ascii_case(b)).count();
    let a = &a[same..];
    let b = &b[same..];
    if a.is_empty() || b.is_empty() || edits == 0 {
        return a.len().max(b.len()) <= edits;
    }
    let is_swap = a.get(1) == b.first() && a.first() == b.get(1);
    let mut skips = [(1, 1), (1, 0), (0, 1)].into_iter().chain(is_swap.then_some((2, 2)));
    skips.any(|(in_a, in_b)| is_within(&a[in_a..], &b[in_b..], edits - 1))
}

/// Returns the subschemas that are applied to the same value as `id`.
fn applied_in_place(schema: &Schema<'_>, id: SchemaId) -> Vec<SchemaId> {
    let mut ids = Vec::new();
    for rule in &schema.subschemas[id].rules {
        match rule {
            Rule::AllOf(schemas) | Rule::AnyOf { schemas, .. } => ids.extend_from_slice(schemas),
            Rule::Not(id) | Rule::DependentSchema(_, id) => ids.push(*id),
            Rule::If { condition, then, otherwise } => {
                [Some(*condition), *then, *otherwise].into_iter().flatten().for_each(|id| ids.push(id));
            }
            _ => {}
        }
    }
    ids
}

/// Sorts the subschemas topologically, which leaves over those of a cycle.
fn has_cycle(schema: &Schema<'_>) -> bool {
    let ids = 0..schema.subschemas.len();
    let mut users = vec![0_usize; ids.len()];
    ids.clone().flat_map(|id| applied_in_place(schema, id)).for_each(|id| users[id] += 1);
    let mut unused: Vec<_> = ids.filter(|id| users[*id] == 0).collect();
    while let Some(id) = unused.pop() {
        for id in applied_in_place(schema, id) {
            users[id] -= 1;
            if users[id] == 0 {
                unused.push(id);
            }
        }
    }
    users.iter().any(|count| *count > 0)
}
