//! Finds the likely mistakes that show without running a script. A correct script may look the same, so
//! they are only warnings. [`crate::operators`] finds those that depend on the target's values.

mod lost_verdicts;
mod misused_values;

use crate::verdicts::at_line;
use rhai::{AST, Position};
use std::collections::BTreeSet;

/// The host keeps 16 lines of a call.
const MAX_WARNINGS: usize = 10;

type Findings = BTreeSet<(Position, String)>;

/// Returns the warnings in the order of their lines.
pub(crate) fn warnings(script: &AST) -> Vec<String> {
    let mut found = lost_verdicts::find(script);
    found.extend(misused_values::find(script));
    let mut warnings: Vec<_> = found.iter().map(|(position, message)| at_line(*position, message)).collect();
    warnings.dedup();
    if warnings.len() > MAX_WARNINGS {
        let omitted = warnings.split_off(MAX_WARNINGS).len();
        warnings.push(format!("further warnings: {omitted}"));
    }
    warnings
}
