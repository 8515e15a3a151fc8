//! In-memory index of configurations and their listeners.

use dashmap::DashMap;
use muster_core::config::{Config, ConfigKey, Holding, Md5, Namespace, Over, Quota, Quotas, Reader, Scope};
use muster_core::persist::{Change, Row, RowKey};
use muster_raft::Follow;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio_util::sync::CancellationToken;

/// Receives configuration changes.
pub trait Listener: Send + Sync {
    /// Called when `key` changes from `before` to `after`. Must not block.
    fn changed(&self, key: &ConfigKey, before: Option<&Config>, after: Option<&Config>);

    /// Returns whether the client has this address.
    fn is_at(&self, ip: &str) -> bool;

    /// Describes the client and its version of `key`, whose current state is `config`.
    fn shown(&self, key: &ConfigKey, config: Option<&Config>) -> Option<Heard>;
}

/// A client that listens to a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// The configuration.
    pub key: ConfigKey,
    /// The client's address.
    pub ip: String,
    /// The MD5 that the client reported; empty if it has no content.
    pub md5: String,
    /// How the client's version compares with the current one. `None` from members of older releases.
    #[serde(default)]
    pub holding: Option<Holding>,
}

/// Called when a configuration is created or deleted.
type Appearance = dyn Fn(&ConfigKey, bool) + Send + Sync;
type Listeners = HashMap<u64, Arc<dyn Listener>>;
/// The configurations of a namespace that have a formal version, by id.
type Listing = BTreeMap<(u64, ConfigKey), Arc<Config>>;

/// Room in the quotas for a new configuration while it is being written.
pub(crate) struct Reservation<'a> {
    index: &'a Index,
    key: ConfigKey,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.index.quotas_mut().release(&self.key);
    }
}

/// Index of configurations, updated from the store. Create it before opening the store, so that it misses no
/// change.
#[derive(Default)]
pub struct Index {
    configs: DashMap<ConfigKey, Arc<Config>>,
    listings: DashMap<String, Listing>,
    namespaces: RwLock<BTreeMap<String, Namespace>>,
    quotas: RwLock<Quotas>,
    listeners: DashMap<ConfigKey, Listeners>,
    last: AtomicU64,
    appearances: OnceLock<Box<Appearance>>,
    closing: CancellationToken,
}

impl std::fmt::Debug for Index {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConfigIndex").field("configs", &self.configs.len()).finish_non_exhaustive()
    }
}

impl Follow for Index {
    fn changed(&self, changes: Vec<Change>) {
        for Change { key, row } in changes {
            match (key, row) {
                (RowKey::Config(key), Some(Row::Config(config))) => {
                    // History is read from the store instead.
                    self.put(&key, Some(Arc::new(Config { appended: Vec::new(), ..*config })));
                }
                (RowKey::Config(key), _) => self.put(&key, None),
                (RowKey::Namespace(id), Some(Row::Namespace(namespace))) => {
                    drop(self.spaces().insert(id, namespace))
                }
                (RowKey::Namespace(id), _) => drop(self.spaces().remove(&id)),
                (RowKey::Quota(scope), Some(Row::Quota(quota))) => self.quotas_mut().set(scope, Some(quota)),
                (RowKey::Quota(scope), _) => self.quotas_mut().set(scope, None),
                _ => {}
            }
        }
    }
}

impl Index {
    fn spaces(&self) -> RwLockWriteGuard<'_, BTreeMap<String, Namespace>> {
        self.namespaces.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn quotas_mut(&self) -> RwLockWriteGuard<'_, Quotas> {
        self.quotas.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn quotas(&self) -> RwLockReadGuard<'_, Quotas> {
        self.quotas.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn put(&self, key: &ConfigKey, new: Option<Arc<Config>>) {
        let before = match &new {
            Some(new) => self.configs.insert(key.clone(), new.clone()),
            None => self.configs.remove(key).map(|(_, config)| config),
        };
        let is_there = |config: Option<&Arc<Config>>| config.is_some_and(|config| config.formal.is_some());
        let (was, is) = (is_there(before.as_ref()), is_there(new.as_ref()));
        self.relist(key, before.as_deref(), new.as_ref().filter(|_| is));
        if before.is_some() != new.is_some() {
            self.quotas_mut().count(key, new.is_some());
        }
        if was != is
            && let Some(tell) = self.appearances.get()
        {
            tell(key, is);
        }
        // Copy first: a listener may register or unregister while it is notified.
        let told: Vec<_> =
            self.listeners.get(key).map(|all| all.values().cloned().collect()).unwrap_or_default();
        for listener in told {
            listener.changed(key, before.as_deref(), new.as_deref());
        }
    }

    fn relist(&self, key: &ConfigKey, before: Option<&Config>, listed: Option<&Arc<Config>>) {
        let mut listing = self.listings.entry(key.namespace().to_owned()).or_default();
        if let Some(before) = before {
            listing.remove(&(before.id, key.clone()));
        }
        listing.extend(listed.map(|config| ((config.id, key.clone()), config.clone())));
        drop(listing);
        self.listings.remove_if(key.namespace(), |_, listing| listing.is_empty());
    }

    /// Returns the configuration `key`.
    pub fn get(&self, key: &ConfigKey) -> Option<Arc<Config>> {
        self.configs.get(key).map(|config| config.clone())
    }

    /// Returns the MD5 of the version of `key` visible to `reader`, or an empty string.
    pub fn md5(&self, key: &ConfigKey, reader: Reader<'_>) -> String {
        let config = self.get(key);
        seen(config.as_deref(), reader).map(|md5| md5.to_string()).unwrap_or_default()
    }

    /// Returns the number of configurations.
    pub fn len(&self) -> usize {
        self.configs.len()
    }

    /// Returns the number of configurations that have listeners.
    pub fn listened(&self) -> usize {
        self.listeners.len()
    }

    /// Returns whether there are no configurations.
    pub fn is_empty(&self) -> bool {
        self.configs.is_empty()
    }

    /// Returns the number of configurations with a formal version, by namespace.
    pub fn counts(&self) -> BTreeMap<String, usize> {
        self.listings.iter().map(|listing| (listing.key().clone(), listing.len())).collect()
    }

    /// Returns how many configurations with a formal version `namespace` has.
    pub(crate) fn count_in(&self, namespace: &str) -> usize {
        self.listings.get(namespace).map_or(0, |listing| listing.len())
    }

    /// Returns the quota and the number of configurations of `scope`.
    pub fn quota(&self, scope: &Scope) -> (Quota, usize) {
        self.quotas().of(scope)
    }

    /// Checks that the quotas allow content of `bytes` as any version of `key`.
    pub(crate) fn has_room(&self, key: &ConfigKey, bytes: usize) -> Result<(), Over> {
        self.quotas().check(key, !self.configs.contains_key(key), bytes as u64)
    }

    /// Like [`Index::has_room`], and counts a new configuration against other writes on this node while the result lives.
    pub(crate) fn reserve(&self, key: &ConfigKey, bytes: usize) -> Result<Option<Reservation<'_>>, Over> {
        if !self.quotas().is_enforced() {
            return Ok(None);
        }
        let mut quotas = self.quotas_mut();
        let is_new = !self.configs.contains_key(key);
        quotas.check(key, is_new, bytes as u64)?;
        Ok(is_new.then(|| {
            quotas.reserve(key);
            Reservation { index: self, key: key.clone() }
        }))
    }

    /// Returns how many configurations with a formal version `namespace` has, and those at the positions `range`, oldest first.
    pub(crate) fn list(
        &self,
        namespace: &str,
        range: Range<usize>,
    ) -> (usize, Vec<(ConfigKey, Arc<Config>)>) {
        let Some(listing) = self.listings.get(namespace) else { return (0, Vec::new()) };
        let wanted = listing.iter().skip(range.start).take(range.len());
        (listing.len(), wanted.map(|((_, key), config)| (key.clone(), config.clone())).collect())
    }

    /// Returns the keys of the configurations with these ids, skipping unknown ids.
    pub fn by_ids(&self, ids: &HashSet<u64>) -> Vec<ConfigKey> {
        let wanted = self.configs.iter().filter(|config| ids.contains(&config.id));
        wanted.map(|config| config.key().clone()).collect()
    }

    pub(super) fn namespaces(&self) -> Vec<(String, Namespace)> {
        let all = self.namespaces.read().unwrap_or_else(PoisonError::into_inner);
        all.iter().map(|(id, namespace)| (id.clone(), namespace.clone())).collect()
    }

    /// Allocates a listener id.
    pub fn draw(&self) -> u64 {
        self.last.fetch_add(1, Ordering::Relaxed)
    }

    /// Registers `listener` for changes of `key`.
    pub fn listen(&self, key: &ConfigKey, number: u64, listener: Arc<dyn Listener>) {
        self.listeners.entry(key.clone()).or_default().insert(number, listener);
    }

    /// Unregisters a listener from `key`.
    pub fn leave(&self, key: &ConfigKey, number: u64) {
        if let Some(mut all) = self.listeners.get_mut(key) {
            all.remove(&number);
        }
        self.listeners.remove_if(key, |_, all| all.is_empty());
    }

    /// Sets the callback for created (`true`) and deleted (`false`) configurations. Only the first call has
    /// an effect.
    pub fn on_appearance(&self, tell: impl Fn(&ConfigKey, bool) + Send + Sync + 'static) {
        drop(self.appearances.set(Box::new(tell)));
    }

    /// Returns whether `key` has a formal version.
    pub fn has(&self, key: &ConfigKey) -> bool {
        self.configs.get(key).is_some_and(|config| config.formal.is_some())
    }

    /// The configurations for everybody in `namespace` that `wants` takes, at most so many.
    pub fn some(&self, namespace: &str, most: usize, wants: impl Fn(&ConfigKey) -> bool) -> Vec<ConfigKey> {
        let Some(listing) = self.listings.get(namespace) else { return Vec::new() };
        listing.keys().map(|(_, key)| key).filter(|key| wants(key)).take(most).cloned().collect()
    }

    /// Returns the listeners of `key`.
    pub fn listening(&self, key: &ConfigKey) -> Vec<Heard> {
        let (config, all) = (self.get(key), self.listeners.get(key));
        let all = all.iter().flat_map(|all| all.values());
        all.filter_map(|listener| listener.shown(key, config.as_deref())).collect()
    }

    /// Returns at most `most` listeners at `ip`, of the configurations that `wants` takes. Takes time linear in all listeners.
    pub fn listening_from(&self, ip: &str, most: usize, wants: impl Fn(&ConfigKey) -> bool) -> Vec<Heard> {
        // The map is locked for one configuration at a time, because clients register meanwhile.
        let keys: Vec<ConfigKey> = self.listeners.iter().map(|all| all.key().clone()).collect();
        let heard = keys.iter().filter(|key| wants(key)).flat_map(|key| {
            let (config, all) = (self.get(key), self.listeners.get(key));
            let there = all.iter().flat_map(|all| all.values()).filter(|listener| listener.is_at(ip));
            let there: Vec<_> = there.cloned().collect();
            there.into_iter().filter_map(move |listener| listener.shown(key, config.as_deref()))
        });
        heard.take(most).collect()
    }

    /// Releases all long polls, for shutdown.
    pub fn close(&self) {
        self.closing.cancel();
    }

    pub(super) async fn closed(&self) {
        self.closing.cancelled().await;
    }
}

/// Returns the MD5 of the version visible to `reader`, if any.
pub(crate) fn seen(config: Option<&Config>, reader: Reader<'_>) -> Option<Md5> {
    config.and_then(|config| config.visible(reader)).map(|visible| visible.version().md5)
}
