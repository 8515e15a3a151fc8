//! Finds misspelled and misplaced `muster.*` metadata keys. Metadata is free-form, so none is refused.

use crate::reader::nearest;
use muster_core::checks::check_timing::{FALL, INTERVAL, RISE, TIMEOUT};
use muster_core::model::instance::{KEY_COPY, KEY_WARNING, KEY_WARNINGS};
use muster_core::model::service::{
    KEY_BATCHES, KEY_EMPTY_BY, KEY_HIDE_FAILING, KEY_KEEP, KEY_MAY_BE_EMPTY, KEY_RETIRED_AT,
};
use muster_core::verdicts::facts::{self, KEY_FACTS, KEY_METRICS, KEY_SINGLE_PRIMARY};
use muster_core::verdicts::readiness::KEY_READINESS;

const PREFIX: &str = "muster.";
const SERVICE_KEYS: &[&str] = &[
    KEY_EMPTY_BY,
    KEY_FACTS,
    KEY_KEEP,
    KEY_MAY_BE_EMPTY,
    KEY_METRICS,
    KEY_RETIRED_AT,
    KEY_SINGLE_PRIMARY,
    KEY_WARNINGS,
];
const CLUSTER_KEYS: &[&str] =
    &[KEY_BATCHES, KEY_HIDE_FAILING, KEY_READINESS, INTERVAL.0, TIMEOUT.0, RISE.0, FALL.0];

/// Maximum number of warnings about one object.
const MAX_WARNINGS: usize = 8;
/// Longer keys are truncated before they are compared and quoted.
const MAX_KEY_BYTES: usize = 64;

/// A kind of object that has metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataOwner {
    /// A service.
    Service,
    /// A service cluster.
    Cluster,
    /// An instance.
    Instance,
}

impl MetadataOwner {
    /// Returns warnings about the `muster.*` keys that have no effect on this kind of object.
    pub fn warnings(self, keys: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<String> {
        keys.into_iter().filter_map(|key| self.warning(key.as_ref())).take(MAX_WARNINGS).collect()
    }

    fn warning(self, key: &str) -> Option<String> {
        let key = &key[..key.floor_char_boundary(MAX_KEY_BYTES)];
        let name = key.strip_prefix(PREFIX).filter(|_| !self.knows(key))?;
        // The shared prefix would make all keys look alike.
        let known = SERVICE_KEYS.iter().chain(CLUSTER_KEYS);
        let names: Vec<_> = known.filter_map(|known| known.strip_prefix(PREFIX)).collect();
        let hint =
            nearest(name, &names).map(|name| self.hint(&format!("{PREFIX}{name}"))).unwrap_or_default();
        Some(format!("the metadata key {key:?} has no effect on {}{hint}", self.noun()))
    }

    fn hint(self, intended: &str) -> String {
        let owner = if Self::Service.knows(intended) { Self::Service } else { Self::Cluster };
        if owner == self {
            format!("; did you mean {intended}?")
        } else {
            format!("; {intended} belongs to {}", owner.noun())
        }
    }

    fn knows(self, key: &str) -> bool {
        match self {
            Self::Service => SERVICE_KEYS.contains(&key),
            Self::Cluster => CLUSTER_KEYS.contains(&key),
            Self::Instance => facts::is_reserved(key) || [KEY_COPY, KEY_WARNING].contains(&key),
        }
    }

    const fn noun(self) -> &'static str {
        match self {
            Self::Service => "a service",
            Self::Cluster => "a service cluster",
            Self::Instance => "an instance",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::MetadataOwner::{Cluster, Instance, Service};

    #[test]
    fn unknown_keys_name_the_nearest_one_and_its_owner() {
        for (owner, key, end) in [
            (Service, "muster.kep", "did you mean muster.keep?"),
            (Service, "muster.singel-primary", "did you mean muster.single-primary?"),
            (Service, "muster.team", "has no effect on a service"),
            (Service, "muster.check.rise", "muster.check.rise belongs to a service cluster"),
            (Cluster, "muster.check.interval", "did you mean muster.check.interval-ms?"),
            (Instance, "muster.kep", "muster.keep belongs to a service"),
        ] {
            let warning = owner.warnings([key]).concat();
            assert!(warning.ends_with(end), "{key}: {warning}");
        }
        assert!(Service.warnings(["muster.keep", "mustered", "kep"]).is_empty());
    }

    #[test]
    fn warnings_are_few_and_short() {
        let key = format!("muster.{}", "é".repeat(1_000));
        assert!(Service.warnings([&key; 100]).concat().len() < 1_000);
    }
}
