//! Selects the documents that each profile activates.

use crate::budget::Budget;
use crate::error::ContentSyntaxError;
use crate::merge::merge;
use crate::node::{Node, Value};
use crate::placeholders;

/// Maximum number of profiles in one content.
const MAX_PROFILES: usize = 100;
/// Approximate memory of the values of all profiles together. Only one exists at a time.
const MAX_BYTES: usize = 96 << 20;
/// The keys that make a document conditional, and the prefix of their terms.
/// `spring.profiles` is from before Spring Boot 2.4.
const CONDITIONS: [(&str, &str); 3] = [
    ("spring.config.activate.on-profile", ""),
    ("spring.profiles", ""),
    ("spring.config.activate.on-cloud-platform", "on "),
];

/// The values that an application gets.
#[derive(Debug)]
pub struct Profile {
    /// The active profiles, such as `prod` or `prod & eu`. Empty for the documents that are always active.
    pub name: String,
    /// Whether other documents may add to it, so that a missing key proves nothing.
    pub is_partial: bool,
    /// The merged documents, with placeholders resolved.
    pub root: Node,
}

/// Alternatives, each a list of terms such as `prod` or `!eu` that must all hold.
/// Without any, it always holds.
type Condition = Vec<Vec<String>>;

fn condition(document: &Node, budget: &mut Budget) -> Result<Condition, ContentSyntaxError> {
    let spring: Vec<_> = document.children().iter().filter(|child| child.key == "spring").collect();
    let root = Node::new(document.line, Value::Map(vec![merge(&spring, budget)?]));
    let mut alternatives = Vec::new();
    for (name, prefix) in CONDITIONS {
        let Some(node) = root.find(name).filter(|_| alternatives.is_empty()) else { continue };
        let node = node.get("").unwrap_or(node);
        let values = if let Value::List(items) = &node.value { items } else { std::slice::from_ref(node) };
        for value in values {
            let Value::Text(text) = &value.value else { continue };
            budget.spend_text(node.line, 32 * text.len())?;
            for expression in text.split(',').map(str::trim).filter(|expression| !expression.is_empty()) {
                // An expression with parentheses counts as a profile of its own.
                if expression.contains('(') {
                    alternatives.push(vec![format!("({expression})")]);
                    continue;
                }
                let terms =
                    |all: &str| all.split('&').map(|term| format!("{prefix}{}", term.trim())).collect();
                alternatives.extend(expression.split('|').map(terms));
            }
        }
    }
    Ok(alternatives)
}

fn holds(condition: &Condition, active: &[String]) -> bool {
    let is_active = |name: &str| active.iter().any(|other| other == name);
    let term_holds =
        |term: &String| term.strip_prefix('!').map_or_else(|| is_active(term), |name| !is_active(name));
    condition.is_empty() || condition.iter().any(|terms| terms.iter().all(term_holds))
}

/// Returns the documents without a condition, and then those of the fewest profiles that
/// satisfy each alternative.
pub(crate) fn profiles(
    mut documents: Vec<Node>,
) -> Result<impl Iterator<Item = Result<Profile, ContentSyntaxError>>, ContentSyntaxError> {
    documents.retain(|document| !matches!(&document.value, Value::Text(text) if text.is_empty()));
    let mut budget = Budget::new(MAX_BYTES, "the profiles and placeholders expand to too many values");
    let mut conditions = Vec::new();
    let mut selections = vec![None];
    for document in &documents {
        let condition = condition(document, &mut budget)?;
        for terms in &condition {
            let mut active: Vec<_> = terms.iter().filter(|term| !term.starts_with('!')).cloned().collect();
            if active.is_empty() {
                active.push("default".to_owned());
            }
            let selection = Some(active);
            if !selections.contains(&selection) {
                selections.push(selection);
            }
            if selections.len() > MAX_PROFILES + 1 || terms.len() > MAX_PROFILES {
                return Err(ContentSyntaxError::at_line(document.line, "there are more than 100 profiles"));
            }
        }
        conditions.push(condition);
    }
    let has_profiles = selections.len() > 1;
    Ok(selections.into_iter().map(move |active| {
        let mut selected = Vec::new();
        for (document, condition) in documents.iter().zip(&conditions) {
            let comparisons =
                condition.iter().map(Vec::len).sum::<usize>() * active.as_ref().map_or(0, Vec::len);
            budget.spend_text(document.line, comparisons)?;
            if active.as_ref().map_or(condition.is_empty(), |active| holds(condition, active)) {
                selected.push(document);
            }
        }
        let mut root = merge(&selected, &mut budget)?;
        placeholders::resolve(&mut root, &mut budget)?;
        let is_partial = has_profiles && active.is_none();
        Ok(Profile { name: active.unwrap_or_default().join(" & "), is_partial, root })
    }))
}
