//! Compares verdicts.

use super::call::{CallEffect, fingerprint};
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::{verdicts::facts, verdicts::roles};

impl CallEffect {
    /// Returns the effect of a verdict on a target for which the facts `published` are published.
    pub fn of_verdict(verdict: &Verdict, published: &[String]) -> Self {
        // The message only explains the outcome, as does the code except for the rules on roles.
        let Verdict { outcome, code: _, message: _, facts: _ } = verdict;
        // Numbers change by themselves, so only their presence counts.
        let facts = published_facts(verdict, published);
        let facts: Vec<_> =
            facts.map(|(name, value)| (name, facts::number(value).is_none().then_some(value))).collect();
        Self::Result { main: fingerprint(outcome), details: fingerprint(&(facts, roles::rejected(verdict))) }
    }
}

/// Returns the verdict's role, which affects health, and those of the facts `published` that it would set.
pub fn published_facts<'a>(
    verdict: &'a Verdict,
    published: &'a [String],
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let others = published.iter().map(String::as_str).filter(|name| *name != facts::ROLE);
    let names =
        std::iter::once(facts::ROLE).chain(others).filter(|_| verdict.outcome != Outcome::Inconclusive);
    names.filter_map(|name| Some((name, facts::value(&verdict.facts, name)?)))
}
