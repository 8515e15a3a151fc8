//! Quotas on the number and size of configurations. Source: Nacos `CapacityService`.
//!
//! Nacos has quotas for the cluster, each group of the default namespace and each other namespace, and
//! enforces them only with `isCapacityLimitCheck`. Muster enforces a quota as soon as it is set.

use super::ConfigKey;
use crate::base::ids::PUBLIC;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The configurations that a quota covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum QuotaScope {
    /// All configurations.
    Cluster,
    /// A group of the default namespace.
    Group(String),
    /// Another namespace.
    Namespace(String),
}

impl fmt::Display for QuotaScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("the cluster"),
            Self::Group(group) => write!(f, "group '{group}'"),
            Self::Namespace(namespace) => write!(f, "namespace '{namespace}'"),
        }
    }
}

impl QuotaScope {
    /// Returns the narrowest scope that contains `key`. [`QuotaScope::Cluster`] also applies.
    pub fn for_key(key: &ConfigKey) -> Self {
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
pub enum QuotaExceeded {
    /// The scope already has the maximum number of configurations.
    #[error("{scope} has reached its quota of {limit} configurations")]
    Count {
        /// Scope of the quota.
        scope: QuotaScope,
        /// Maximum number of configurations.
        limit: u64,
    },
    /// The content is too large.
    #[error("content of {bytes} bytes exceeds the quota of {limit} bytes per configuration in {scope}")]
    Size {
        /// Scope of the quota.
        scope: QuotaScope,
        /// Maximum size in bytes.
        limit: u64,
        /// Actual size in bytes.
        bytes: u64,
    },
}

/// Configured quotas and current usage.
#[derive(Debug, Default)]
pub struct Quotas {
    set: BTreeMap<QuotaScope, Quota>,
    /// Number of configurations with any version, for scopes that have some.
    usage: BTreeMap<QuotaScope, usize>,
    /// New configurations that are being written, with the number of writes of each.
    reserved: BTreeMap<ConfigKey, usize>,
}

impl Quotas {
    /// Sets or removes the quota of `scope`.
    pub fn set(&mut self, scope: QuotaScope, quota: Option<Quota>) {
        match quota {
            Some(quota) => drop(self.set.insert(scope, quota)),
            None => drop(self.set.remove(&scope)),
        }
    }

    /// Records that `key` was created or deleted.
    pub fn update_usage(&mut self, key: &ConfigKey, exists: bool) {
        self.reserved.remove(key);
        for scope in [QuotaScope::Cluster, QuotaScope::for_key(key)] {
            let count = self.usage.entry(scope.clone()).or_default();
            *count = if exists { *count + 1 } else { count.saturating_sub(1) };
            if *count == 0 {
                self.usage.remove(&scope);
            }
        }
    }

    /// Returns the quota and the number of configurations of `scope`.
    pub fn get(&self, scope: &QuotaScope) -> (Quota, usize) {
        (self.set.get(scope).copied().unwrap_or_default(), self.usage.get(scope).copied().unwrap_or_default())
    }

    /// Returns whether any quota is set.
    pub fn is_enforced(&self) -> bool {
        !self.set.is_empty()
    }

    /// Reserves quota for the new configuration `key` while it is being written, until it is created or
    /// released.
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

    fn reserved_by_others(&self, scope: &QuotaScope, key: &ConfigKey) -> usize {
        let is_in_scope =
            |other: &ConfigKey| *scope == QuotaScope::Cluster || QuotaScope::for_key(other) == *scope;
        self.reserved.keys().filter(|other| *other != key && is_in_scope(other)).count()
    }

    /// Checks whether content of `bytes` bytes may be published as `key`.
    ///
    /// # Errors
    /// Returns the first exceeded quota.
    pub fn check(&self, key: &ConfigKey, is_new: bool, bytes: u64) -> Result<(), QuotaExceeded> {
        if self.set.is_empty() {
            return Ok(());
        }
        for scope in [QuotaScope::Cluster, QuotaScope::for_key(key)] {
            let (Quota { quota, max_size, .. }, usage) = self.get(&scope);
            if is_new && quota > 0 && (usage + self.reserved_by_others(&scope, key)) as u64 >= quota {
                return Err(QuotaExceeded::Count { scope, limit: quota });
            }
            if max_size > 0 && bytes > max_size {
                return Err(QuotaExceeded::Size { scope, limit: max_size, bytes });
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
    fn quotas_apply_only_when_set_and_within_their_scope() {
        let (app, other) = (ConfigKey::new("", "G", "app"), ConfigKey::new("dev", "G", "app"));
        let mut quotas = Quotas::default();
        quotas.update_usage(&app, true);
        quotas.update_usage(&other, true);
        assert_eq!(quotas.check(&app, true, u64::MAX), Ok(()));
        let group = QuotaScope::Group("G".into());
        quotas.set(group.clone(), quota(1, 4));
        assert_eq!(quotas.check(&app, true, 1), Err(QuotaExceeded::Count { scope: group.clone(), limit: 1 }));
        assert_eq!(quotas.check(&app, false, 4), Ok(()), "an update is not a new configuration");
        assert!(matches!(quotas.check(&app, false, 5), Err(QuotaExceeded::Size { bytes: 5, .. })));
        assert_eq!(quotas.check(&other, true, 5), Ok(()));
        quotas.set(QuotaScope::Cluster, quota(2, 0));
        assert_eq!(
            quotas.check(&other, true, 5),
            Err(QuotaExceeded::Count { scope: QuotaScope::Cluster, limit: 2 })
        );
        quotas.update_usage(&app, false);
        quotas.set(QuotaScope::Cluster, None);
        assert_eq!((quotas.get(&group).1, quotas.check(&app, true, 1)), (0, Ok(())));
    }

    #[test]
    fn writes_in_flight_count_once() {
        let [a, b, c] = ["a", "b", "c"].map(|name| ConfigKey::new("dev", "G", name));
        let mut quotas = Quotas::default();
        quotas.set(QuotaScope::for_key(&a), quota(2, 0));
        [&a, &b, &b].into_iter().for_each(|key| quotas.reserve(key));
        assert!(quotas.check(&b, true, 1).is_ok() && quotas.check(&c, true, 1).is_err());
        quotas.update_usage(&a, true);
        quotas.release(&b);
        assert!(quotas.check(&b, true, 1).is_ok() && quotas.check(&c, true, 1).is_err());
        quotas.release(&b);
        assert_eq!(quotas.check(&c, true, 1), Ok(()));
    }
}
