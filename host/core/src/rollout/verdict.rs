//! Compares verdicts, and decides which targets the candidate gets.

use super::call::{CallEffect, fingerprint};
use crate::plugin::{Outcome, Target, Verdict};
use crate::{facts, roles};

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
pub(super) fn published_facts<'a>(
    verdict: &'a Verdict,
    published: &'a [String],
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let others = published.iter().map(String::as_str).filter(|name| *name != facts::ROLE);
    let names =
        std::iter::once(facts::ROLE).chain(others).filter(|_| verdict.outcome != Outcome::Inconclusive);
    names.filter_map(|name| Some((name, facts::value(&verdict.facts, name)?)))
}

/// Returns a number below 1000 that is the same on all nodes. A share in permille contains the targets whose
/// position is below it.
pub fn share_position(target: &Target) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut add = |bytes: &[u8]| {
        for byte in bytes.iter().chain(&[0]) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    };
    for part in [&target.namespace, &target.group, &target.service, &target.cluster, &target.address] {
        add(part.as_bytes());
    }
    add(&target.port.to_be_bytes());
    // FNV's low bits are weak, so mix them with the MurmurHash3 finalizer.
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    (hash ^ (hash >> 33)) % 1000
}
