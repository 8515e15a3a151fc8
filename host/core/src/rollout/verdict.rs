//! Decides which parts of a health check's verdict count when two versions of the check are compared.
//!
//! A version differs only if its verdict would have another effect: another outcome, another role, or other
//! *published* facts, which are those that the service asks for with `--facts`. For example, "passed, PONG"
//! and "passed, ok" for 10.0.0.5:6379 agree, but `role=primary` and `role=replica` differ.
//!
//! The value of a numeric fact is not compared, only its presence, because numbers change between two calls
//! by themselves. For example, `lag-seconds=3` and `lag-seconds=4` agree.
//!
//! Change this file to compare more or less of a verdict. `call.rs` defines [`CallEffect`], `evidence.rs`
//! weighs a difference, and `difference.rs` words a difference for the operator.

use super::call::{CallEffect, fingerprint};
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::{verdicts::facts, verdicts::roles};

impl CallEffect {
    /// Returns the effect of a verdict. `published` names the facts that the target's service publishes.
    pub fn of_verdict(verdict: &Verdict, published: &[String]) -> Self {
        // The message only explains the outcome. So does the code, except that the code tells a wrong role
        // from lag, which `roles::rejected` covers below.
        let Verdict { outcome, code: _, message: _, facts: _ } = verdict;
        // Numbers change between two calls by themselves, as `lag-seconds` does, so only their presence
        // counts.
        let facts = published_facts(verdict, published);
        let facts: Vec<_> =
            facts.map(|(name, value)| (name, facts::number(value).is_none().then_some(value))).collect();
        Self::Result { main: fingerprint(outcome), details: fingerprint(&(facts, roles::rejected(verdict))) }
    }
}

/// Returns the names and values of the facts that `verdict` would set: the role, and those in `published`.
///
/// The role is always included, because the role affects health. An inconclusive verdict sets no facts.
pub fn published_facts<'a>(
    verdict: &'a Verdict,
    published: &'a [String],
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let others = published.iter().map(String::as_str).filter(|name| *name != facts::ROLE);
    let names =
        std::iter::once(facts::ROLE).chain(others).filter(|_| verdict.outcome != Outcome::Inconclusive);
    names.filter_map(|name| Some((name, facts::value(&verdict.facts, name)?)))
}
