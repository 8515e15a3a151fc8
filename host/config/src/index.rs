//! What there is, in memory, and who listens to what.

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

/// Waits for changes.
pub trait Listener: Send + Sync {
    /// `key` changed from `before` to `after`. Must not wait.
    fn changed(&self, key: &ConfigKey, before: Option<&Config>, after: Option<&Config>);

    /// Whether this is its address.
    fn is_at(&self, ip: &str) -> bool;

    /// Who it is, and what it has of `key`, which is `config` now.
    fn shown(&self, key: &ConfigKey, config: Option<&Config>) -> Option<Heard>;
}

/// A client that listens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// to this
    pub key: ConfigKey,
    /// its address
    pub ip: String,
    /// of the text that it said it has; blank for none
    pub md5: String,
    /// how the text that it has stands to today's; none from a member of a release that does not say it
    #[serde(default)]
    pub holding: Option<Holding>,
}

/// Hears of a configuration that there is now, or no more.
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

/// Follows the store. Made before the store is opened, so that nothing is missed.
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
        f.debug_struct("Index").field("configs", &self.configs.len()).finish_non_exhaustive()
    }
}

impl Follow for Index {
    fn changed(&self, changes: Vec<Change>) {
        for Change { key, row } in changes {
            match (key, row) {
                (RowKey::Config(key), Some(Row::Config(config))) => {
                    // Its past is looked up in the store.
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
        // Taken out first: a listener may register or leave while it is told.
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

    /// The configuration `key`.
    pub fn get(&self, key: &ConfigKey) -> Option<Arc<Config>> {
        self.configs.get(key).map(|config| config.clone())
    }

    /// The MD5 of what `reader` sees of `key`; blank when it sees nothing.
    pub fn md5(&self, key: &ConfigKey, reader: Reader<'_>) -> String {
        let config = self.get(key);
        seen(config.as_deref(), reader).map(|md5| md5.to_string()).unwrap_or_default()
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.configs.len()
    }

    /// How many somebody listens to.
    pub fn listened(&self) -> usize {
        self.listeners.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.configs.is_empty()
    }

    /// How many with a formal version each namespace has.
    pub fn counts(&self) -> BTreeMap<String, usize> {
        self.listings.iter().map(|listing| (listing.key().clone(), listing.len())).collect()
    }

    /// Returns how many configurations with a formal version `namespace` has.
    pub(crate) fn count_in(&self, namespace: &str) -> usize {
        self.listings.get(namespace).map_or(0, |listing| listing.len())
    }

    /// What was set for `scope`, and how many configurations it has.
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

    /// The configurations with these ids, as far as there are any.
    pub fn by_ids(&self, ids: &HashSet<u64>) -> Vec<ConfigKey> {
        let wanted = self.configs.iter().filter(|config| ids.contains(&config.id));
        wanted.map(|config| config.key().clone()).collect()
    }

    pub(super) fn namespaces(&self) -> Vec<(String, Namespace)> {
        let all = self.namespaces.read().unwrap_or_else(PoisonError::into_inner);
        all.iter().map(|(id, namespace)| (id.clone(), namespace.clone())).collect()
    }

    /// A number for a listener.
    pub fn draw(&self) -> u64 {
        self.last.fetch_add(1, Ordering::Relaxed)
    }

    /// Tells `listener` of changes of `key` from now on.
    pub fn listen(&self, key: &ConfigKey, number: u64, listener: Arc<dyn Listener>) {
        self.listeners.entry(key.clone()).or_default().insert(number, listener);
    }

    /// Tells it no more.
    pub fn leave(&self, key: &ConfigKey, number: u64) {
        if let Some(mut all) = self.listeners.get_mut(key) {
            all.remove(&number);
        }
        self.listeners.remove_if(key, |_, all| all.is_empty());
    }

    /// `tell` hears of each configuration that there is from now on (true), or no more. The first one that asks for it does.
    pub fn on_appearance(&self, tell: impl Fn(&ConfigKey, bool) + Send + Sync + 'static) {
        drop(self.appearances.set(Box::new(tell)));
    }

    /// Whether `key` has a text for everybody.
    pub fn has(&self, key: &ConfigKey) -> bool {
        self.configs.get(key).is_some_and(|config| config.formal.is_some())
    }

    /// The configurations for everybody in `namespace` that `wants` takes, at most so many.
    pub fn some(&self, namespace: &str, most: usize, wants: impl Fn(&ConfigKey) -> bool) -> Vec<ConfigKey> {
        let Some(listing) = self.listings.get(namespace) else { return Vec::new() };
        listing.keys().map(|(_, key)| key).filter(|key| wants(key)).take(most).cloned().collect()
    }

    /// Who listens to `key`.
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

    /// Answers all that wait: the node is going down.
    pub fn close(&self) {
        self.closing.cancel();
    }

    pub(super) async fn closed(&self) {
        self.closing.cancelled().await;
    }
}

/// The MD5 of what `reader` sees; none when that is nothing.
pub(crate) fn seen(config: Option<&Config>, reader: Reader<'_>) -> Option<Md5> {
    config.and_then(|config| config.visible(reader)).map(|visible| visible.version().md5)
}
