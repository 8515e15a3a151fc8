//! Facts of health checks that are published as instance metadata or exported as metrics.

use crate::base::metadata::Metadata;
use crate::base::time::Millis;
use std::collections::BTreeSet;

/// Service metadata key: the comma-separated facts to publish as instance metadata.
pub const KEY_FACTS: &str = "muster.facts";
/// Service metadata key: the comma-separated facts to export as metrics.
pub const KEY_METRICS: &str = "muster.metrics";
/// A published fact has this prefix and its name as metadata key.
pub const FACT_PREFIX: &str = "muster.fact.";
/// Instance metadata key that is `true` while the published facts cannot be confirmed or updated.
pub const KEY_STALE: &str = "muster.facts.stale";
/// Service metadata key. If `true`, the service must have exactly one primary, and publishes the roles.
/// If `false`, its checks imply no record of a primary.
pub const KEY_SINGLE_PRIMARY: &str = "muster.single-primary";
/// Instance metadata key that exempts an unhealthy instance from the protection threshold. Its value is the
/// role in which the instance failed, or [`UNKNOWN_ROLE`]. It is stored with the published facts.
pub const KEY_REJECTED_ROLE: &str = "muster.rejected-role";
/// Name of the fact that is shown as a warning when a check is tried.
pub const LIKELY_MISTAKE: &str = "likely-mistake";
/// Name of the fact that tells a primary from its replicas.
pub const ROLE: &str = "role";

/// Returns the role that a verdict with these facts would give an instance instead of its `published` one.
pub fn changed_role<'a>(published: &str, fact: impl Fn(&str) -> Option<&'a str>) -> Option<&'a str> {
    // The node decides on the role of a writable server that is set up to replicate.
    fact(ROLE).filter(|new| *new != published && fact("channel").is_none())
}
/// Metadata key of the fact `role`.
pub const KEY_ROLE: &str = "muster.fact.role";
/// The role of the instance that accepts writes.
pub const PRIMARY: &str = "primary";
/// The role that the bundled checks report for any other instance.
pub const REPLICA: &str = "replica";
/// The role of an instance that does not respond, and may return as a replica.
pub const UNKNOWN_ROLE: &str = "unknown";

/// Maximum number of names in a list of facts.
pub const MAX_SELECTED: usize = 8;
/// Maximum length of a fact's name in bytes.
const MAX_NAME_BYTES: usize = 64;
/// Longer values are truncated.
const MAX_VALUE_BYTES: usize = 128;
/// Sustained rate at which one published fact of one instance may change.
pub const CHANGE_INTERVAL: Millis = Millis::from_secs(60);
/// Number of changes that may exceed that rate, unless one number replaces another.
pub const CHANGE_BURST: u64 = 10;

/// Returns whether only the node may set this instance metadata key.
pub fn is_reserved(key: &str) -> bool {
    key.starts_with(FACT_PREFIX) || key == KEY_STALE || key == KEY_REJECTED_ROLE
}

/// Returns whether `metadata` has a reserved key.
pub fn has_reserved(metadata: &Metadata) -> bool {
    metadata.iter().any(|(key, _)| is_reserved(key))
}

/// Returns whether a service with this metadata declares that it has one primary.
pub fn declares_single_primary(service: &Metadata) -> bool {
    service.get(KEY_SINGLE_PRIMARY) == Some("true")
}

/// Returns the value of the fact `name`, truncated.
pub fn value<'a>(facts: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let (_, value) = facts.iter().find(|(key, _)| key == name)?;
    Some(&value[..value.floor_char_boundary(MAX_VALUE_BYTES)])
}

/// Parses a value that is a finite number.
pub fn number(value: &str) -> Option<f64> {
    value.parse().ok().filter(|number: &f64| number.is_finite())
}

/// An invalid list of facts.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidFacts {
    /// More than [`MAX_SELECTED`] names.
    #[error("at most {MAX_SELECTED} facts can be listed")]
    TooMany,
    /// A malformed name.
    #[error("{0:?} is not the name of a fact: use up to {MAX_NAME_BYTES} letters, digits, '-', '_' and '.'")]
    Name(String),
}

/// Splits a comma-separated list of facts.
pub fn split(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty())
}

fn is_name(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

/// Validates a list of facts.
///
/// # Errors
/// Fails if it is too long or has a malformed name.
pub fn validate<'a>(names: impl Iterator<Item = &'a str>) -> Result<(), InvalidFacts> {
    names.enumerate().try_for_each(|(index, name)| match index {
        MAX_SELECTED.. => Err(InvalidFacts::TooMany),
        _ if is_name(name) => Ok(()),
        _ => Err(InvalidFacts::Name(name.to_owned())),
    })
}

/// The facts that are published and exported for a service cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FactSelection {
    /// Published as instance metadata.
    pub metadata: BTreeSet<String>,
    /// Exported as metrics.
    pub metrics: BTreeSet<String>,
}

impl FactSelection {
    /// Adds the facts that a service's metadata lists. Stored lists may predate [`validate`], so invalid
    /// and excess names are skipped.
    pub fn add_from(&mut self, service: &Metadata) {
        let listed = |key| split(service.get(key).unwrap_or_default()).filter(|name| is_name(name));
        self.metadata.extend(listed(KEY_FACTS).take(MAX_SELECTED).map(str::to_owned));
        self.metrics.extend(listed(KEY_METRICS).take(MAX_SELECTED).map(str::to_owned));
    }

    /// Returns whether no fact is selected.
    pub fn is_empty(&self) -> bool {
        self.metadata.is_empty() && self.metrics.is_empty()
    }
}

/// Limits how often one published fact changes, because each change is a durable write and a push.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangeLimiter {
    /// When the whole burst is available again (generic cell rate algorithm).
    full_at: Millis,
    /// The last admitted value. Proposing it again is free, so that a failed write is retried.
    admitted: Option<String>,
}

impl ChangeLimiter {
    /// Returns the value to publish, given the `published` and the `observed` one.
    ///
    /// Over the limit, a number keeps its previous value. Any other fact is withdrawn, because an outdated
    /// role is worse than none.
    pub(crate) fn next<'a>(
        &mut self,
        now: Millis,
        published: Option<&'a str>,
        observed: Option<&'a str>,
    ) -> Option<&'a str> {
        if observed.is_none() {
            self.admitted = None;
        }
        if observed.is_none() || observed == published || observed == self.admitted.as_deref() {
            return observed;
        }
        let is_number = published.and_then(number).is_some() && observed.and_then(number).is_some();
        let tolerance = if is_number { 0 } else { (CHANGE_BURST - 1) * CHANGE_INTERVAL.0 };
        if self.full_at.since(now).0 <= tolerance {
            self.full_at = self.full_at.max(now) + CHANGE_INTERVAL;
            self.admitted = observed.map(str::to_owned);
            return observed;
        }
        self.admitted = None;
        published.filter(|_| is_number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_validated() {
        assert_eq!(validate(split(" role, lag-seconds ,")), Ok(()));
        assert_eq!(validate(split("role lag")), Err(InvalidFacts::Name("role lag".into())));
        assert_eq!(validate(split("a,b,c,d,e,f,g,h,i")), Err(InvalidFacts::TooMany));
    }

    #[test]
    fn retrying_a_failed_write_is_not_limited() {
        let mut limiter = ChangeLimiter::default();
        for second in 0..100 {
            assert_eq!(limiter.next(Millis::from_secs(second), Some("a"), Some("b")), Some("b"));
        }
        assert_eq!(limiter.next(Millis::from_secs(100), Some("b"), Some("a")), Some("a"));
    }

    #[test]
    fn long_values_are_truncated_between_characters() {
        let facts = [("a".to_owned(), "\u{5f20}".repeat(100))];
        assert_eq!(value(&facts, "a").map(str::len), Some(126));
    }
}
