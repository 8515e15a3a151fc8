//! The rows of a migration, in memory.

use muster_core::config::{ConfigKey, Md5};
use muster_core::migration::{Migration, ReadOnly};
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};

/// The state of a migration and the bases of its items.
#[derive(Debug, Default)]
pub struct MigrationIndex {
    current: RwLock<Option<Migration>>,
    bases: RwLock<BTreeMap<ConfigKey, Md5>>,
    items: RwLock<BTreeMap<String, String>>,
    /// Counts the changes of configurations and bases.
    changes: AtomicU64,
    /// Keeps the revisions of different members and runs apart.
    salt: RandomState,
}

impl MigrationIndex {
    /// Returns the migration that is in progress.
    pub fn current(&self) -> Option<Migration> {
        self.current.read().clone()
    }

    /// Returns the MD5 that both sides last had for `key`.
    pub fn base(&self, key: &ConfigKey) -> Option<Md5> {
        self.bases.read().get(key).copied()
    }

    /// Returns the first `max` keys with a base that follow `after`.
    pub fn keys(&self, after: Option<&ConfigKey>, max: usize) -> Vec<ConfigKey> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        self.bases.read().range::<ConfigKey, _>(range).take(max).map(|(key, _)| key.clone()).collect()
    }

    /// Returns the bases of other items than configurations that follow `after`, until they have `max_bytes`.
    pub fn items(&self, after: Option<&str>, max_bytes: usize) -> BTreeMap<String, String> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let mut bytes = 0;
        let fits = |(name, base): &(&String, &String)| {
            let has_room = bytes < max_bytes;
            bytes += name.len() + base.len();
            has_room
        };
        let items = self.items.read();
        items
            .range::<str, _>(range)
            .take_while(fits)
            .map(|(name, base)| (name.clone(), base.clone()))
            .collect()
    }

    /// Returns a value that changes with every configuration and base.
    pub fn revision(&self) -> String {
        format!("{:x}", self.salt.hash_one(self.changes.load(Ordering::Acquire)))
    }

    /// Checks that a client may write `key`.
    pub(crate) fn admit(&self, key: &ConfigKey) -> Result<(), ReadOnly> {
        self.current.read().as_ref().map_or(Ok(()), |migration| migration.admit(key))
    }

    pub(crate) fn set(&self, migration: Option<Migration>) {
        *self.current.write() = migration;
    }

    pub(crate) fn set_base(&self, key: ConfigKey, md5: Option<Md5>) {
        match md5 {
            Some(md5) => self.bases.write().insert(key, md5),
            None => self.bases.write().remove(&key),
        };
        self.count_change();
    }

    pub(crate) fn set_item(&self, name: String, base: Option<String>) {
        match base {
            Some(base) => self.items.write().insert(name, base),
            None => self.items.write().remove(&name),
        };
    }

    pub(crate) fn count_change(&self) {
        self.changes.fetch_add(1, Ordering::Release);
    }
}
