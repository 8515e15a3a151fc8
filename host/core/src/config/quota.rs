//! Quotas on the number and size of configurations. Source: Nacos `CapacityService`.
//!
//! Nacos has quotas for the cluster, each group of the default namespace and each other namespace, and
//! enforces them only with `isCapacityLimitCheck`. Muster enforces a quota as soon as it is set.

use super::ConfigKey;
use crate::ids::PUBLIC;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The configurations that a quota covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Scope {
    /// All configurations.
    Cluster,
    /// A group of the default namespace.
    Group(String),
    /// Another namespace.
    Namespace(String),
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("the cluster"),
            Self::Group(group) => write!(f, "group '{group}'"),
            Self::Namespace(namespace) => write!(f, "namespace '{namespace}'"),
        }
    }
}

impl Scope {
    /// Returns the narrowest scope that contains `key`. [`QuotaScope::Cluster`] also applies.
    pub fn of(key: &ConfigKey) -> Self {
        match key.namespace() {
            PUBLIC => Self::Group(key.group().to_owned()),
            other => Self::Namespace(other.to_owned()),
        }
    }
}

/// Limits of one scope; 0 means unset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// Maximum number of configurations.
    pub quota: u64,
    /// Maximum content size in bytes.
    pub max_size: u64,
    /// For aggregated configurations, which Nacos dropped. Stored but not enforced.
    pub max_aggr_count: u64,
    /// Also stored but not enforced.
    pub max_aggr_size: u64,
}

/// Which quota a publication would exceed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Over {
    /// The scope already has the maximum number of configurations.
    #[error("{scope} has reached its quota of {most} configurations")]
    Many {
        /// Scope of the quota.
        scope: Scope,
        /// Maximum number of configurations.
        most: u64,
    },
    /// The content is too large.
    #[error("content of {bytes} bytes exceeds the quota of {most} bytes per configuration in {scope}")]
    Long {
        /// Scope of the quota.
        scope: Scope,
        /// Maximum size in bytes.
        most: u64,
        /// Actual size in bytes.
        bytes: u64,
    },
}

/// Configured quotas and current usage.
#[derive(Debug, Default)]
pub struct Quotas {
    set: BTreeMap<Scope, Quota>,
    /// Number of configurations with any version, for scopes that have some.
    usage: BTreeMap<Scope, usize>,
    /// New configurations that are being written, with the number of writes of each.
    reserved: BTreeMap<ConfigKey, usize>,
}

impl Quotas {
    /// Sets or removes the quota of `scope`.
    pub fn set(&mut self, scope: Scope, quota: Option<Quota>) {
        match quota {
            Some(quota) => drop(self.set.insert(scope, quota)),
            None => drop(self.set.remove(&scope)),
        }
    }

    /// Records that `key` was created or deleted.
    pub fn count(&mut self, key: &ConfigKey, is_there: bool) {
        self.reserved.remove(key);
        for scope in [Scope::Cluster, Scope::of(key)] {
            let count = self.usage.entry(scope.clone()).or_default();
            *count = if is_there { *count + 1 } else { count.saturating_sub(1) };
            if *count == 0 {
                self.usage.remove(&scope);
            }
        }
    }

    /// Returns the quota and the number of configurations of `scope`.
    pub fn of(&self, scope: &Scope) -> (Quota, usize) {
        (self.set.get(scope).copied().unwrap_or_default(), self.usage.get(scope).copied().unwrap_or_default())
    }

    /// Whether any quota is set.
    pub fn is_enforced(&self) -> bool {
        !self.set.is_empty()
    }

    /// Counts the new configuration `key` against the quotas of others, until it is counted or released.
    pub fn reserve(&mut self, key: &ConfigKey) {
        *self.reserved.entry(key.clone()).or_default() += 1;
    }

    /// Ends a reservation.
    pub fn release(&mut self, key: &ConfigKey) {
        match self.reserved.get_mut(key) {
            Some(writes @ 2..) => *writes -= 1,
            _ => drop(self.reserved.remove(key)),
        }
    }

    fn reserved_by_others(&self, scope: &Scope, key: &ConfigKey) -> usize {
        let is_inside = |other: &ConfigKey| *scope == Scope::Cluster || Scope::of(other) == *scope;
        self.reserved.keys().filter(|other| *other != key && is_inside(other)).count()
    }

    /// Checks whether content of `bytes` bytes may be published as `key`.
    ///
    /// # Errors
    /// Returns the first exceeded quota.
    pub fn check(&self, key: &ConfigKey, is_new: bool, bytes: u64) -> Result<(), Over> {
        if self.set.is_empty() {
            return Ok(());
        }
        for scope in [Scope::Cluster, Scope::of(key)] {
            let (Quota { quota, max_size, .. }, usage) = self.of(&scope);
            if is_new && quota > 0 && (usage + self.reserved_by_others(&scope, key)) as u64 >= quota {
                return Err(Over::Many { scope, most: quota });
            }
            if max_size > 0 && bytes > max_size {
                return Err(Over::Long { scope, most: max_size, bytes });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(quota: u64, max_size: u64) -> Option<Quota> {
        Some(Quota { quota, max_size, ..Quota::default() })
    }

    #[test]
    fn only_a_quota_that_was_set_counts_and_each_for_its_own() {
        let (app, other) = (ConfigKey::new("", "G", "app"), ConfigKey::new("dev", "G", "app"));
        let mut quotas = Quotas::default();
        quotas.count(&app, true);
        quotas.count(&other, true);
        assert_eq!(quotas.check(&app, true, u64::MAX), Ok(()));
        let group = Scope::Group("G".into());
        quotas.set(group.clone(), quota(1, 4));
        assert_eq!(quotas.check(&app, true, 1), Err(Over::Many { scope: group.clone(), most: 1 }));
        assert_eq!(quotas.check(&app, false, 4), Ok(()), "it is there");
        assert!(matches!(quotas.check(&app, false, 5), Err(Over::Long { bytes: 5, .. })));
        assert_eq!(quotas.check(&other, true, 5), Ok(()));
        quotas.set(Scope::Cluster, quota(2, 0));
        assert_eq!(quotas.check(&other, true, 5), Err(Over::Many { scope: Scope::Cluster, most: 2 }));
        quotas.count(&app, false);
        quotas.set(Scope::Cluster, None);
        assert_eq!((quotas.of(&group).1, quotas.check(&app, true, 1)), (0, Ok(())));
    }

    #[test]
    fn writes_in_flight_count_once() {
        let [a, b, c] = ["a", "b", "c"].map(|name| ConfigKey::new("dev", "G", name));
        let mut quotas = Quotas::default();
        quotas.set(Scope::of(&a), quota(2, 0));
        [&a, &b, &b].into_iter().for_each(|key| quotas.reserve(key));
        assert!(quotas.check(&b, true, 1).is_ok() && quotas.check(&c, true, 1).is_err());
        quotas.count(&a, true);
        quotas.release(&b);
        assert!(quotas.check(&b, true, 1).is_ok() && quotas.check(&c, true, 1).is_err());
        quotas.release(&b);
        assert_eq!(quotas.check(&c, true, 1), Ok(()));
    }
}
