//! What the role tracker keeps for each target that has facts or a role, and the limit on the label values
//! that such a target exports. `facts`, `masks` and the files on roles change this state.

use crate::base::time::Millis;
use crate::model::instance::Metadata;
use crate::model::listed::FactMask;
use crate::verdicts::facts::{self, ChangeLimiter};
use std::collections::BTreeMap;

/// Maximum number of label values that one fact of one target exports while it is checked here.
const MAX_LABEL_VALUES: usize = 16;
/// Exported instead of further values.
const OTHER_VALUE: &str = "other";

/// State of a target whose facts are published or exported, or that reports a role.
#[derive(Debug, Default)]
pub(super) struct FactState {
    /// By metadata key.
    pub limiters: BTreeMap<String, ChangeLimiter>,
    /// The values exported as labels so far, by fact.
    pub label_values: BTreeMap<String, Vec<String>>,
    /// Consecutive inconclusive verdicts.
    pub inconclusive: u32,
    /// Consecutive failures without a role, in a service with a recorded primary.
    pub silent: u32,
    /// The revision of the server in that record when its latest probe started.
    pub claim_revision: Option<u64>,
    /// The role in the last passing verdict.
    pub accepted_role: Option<String>,
    /// The last proposed change, which may have been committed since.
    pub uncommitted: Option<Uncommitted>,
}

/// A proposed change of a target's facts.
#[derive(Debug)]
pub(super) struct Uncommitted {
    pub facts: Metadata,
    /// Applies unless the change is committed by `deadline`.
    pub mask: FactMask,
    pub deadline: Millis,
}

impl FactState {
    pub(super) fn record_label_value(&mut self, name: &str, value: &str) {
        let known = self.label_values.entry(name.to_owned()).or_default();
        if known.len() < MAX_LABEL_VALUES && !known.iter().any(|known| known == value) {
            known.push(value.to_owned());
        }
    }

    pub(super) fn exported(&self, name: &str, value: &str) -> FactValue {
        if let Some(number) = facts::number(value) {
            return FactValue::Number(number);
        }
        let is_known = self.label_values.get(name).is_some_and(|all| all.iter().any(|known| known == value));
        FactValue::Text(if is_known { value } else { OTHER_VALUE }.to_owned())
    }
}

/// The value of an exported fact.
#[derive(Clone, Debug, PartialEq)]
pub enum FactValue {
    /// A sample value.
    Number(f64),
    /// A label value.
    Text(String),
}
