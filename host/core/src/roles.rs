//! The fact `role`, which tells the primary of a service from its replicas. The rules apply to any check that
//! reports it.

use crate::facts::{self, KEY_REJECTED_ROLE, KEY_ROLE, KEY_STALE, PRIMARY, ROLE};
use crate::instance::Instance;
use crate::plugin::{Outcome, Verdict};

/// Ends of the codes of failures that are about replication, and not about the role.
const REPLICATION_SUFFIXES: [&str; 2] = [".lag", ".link-down"];

/// Code of the verdict that fails a primary because its service already has one.
pub const SECOND_PRIMARY: &str = "host.second-primary";

/// Returns whether a verdict has the code [`SECOND_PRIMARY`].
pub fn is_second_primary(verdict: &Verdict) -> bool {
    verdict.code == SECOND_PRIMARY
}

/// Returns the role that a conclusive verdict reports.
pub fn reported(verdict: &Verdict) -> Option<&str> {
    facts::value(&verdict.facts, ROLE).filter(|_| verdict.outcome != Outcome::Inconclusive)
}

/// Returns the role in which a verdict fails the instance. Lag does not count, because lagging replicas are
/// better than none.
pub fn rejected(verdict: &Verdict) -> Option<&str> {
    let is_lagging = || REPLICATION_SUFFIXES.iter().any(|suffix| verdict.code.ends_with(suffix));
    reported(verdict).filter(|_| verdict.outcome.is_failure() && !is_lagging())
}

/// Returns whether clients get an instance as a primary, even if its check has stopped giving verdicts.
pub fn is_listed_primary(instance: &Instance) -> bool {
    instance.enabled && instance.healthy && instance.metadata.get(KEY_ROLE) == Some(PRIMARY)
}

/// Returns whether a listed instance is a primary that clients may use, and that its check confirms.
pub fn is_confirmed_primary(instance: &Instance) -> bool {
    is_listed_primary(instance) && instance.metadata.get(KEY_STALE).is_none()
}

/// Returns whether a listed instance acts as a primary, but has failed its check.
pub fn is_rejected_primary(instance: &Instance) -> bool {
    instance.enabled && !instance.healthy && instance.metadata.get(KEY_REJECTED_ROLE) == Some(PRIMARY)
}
