//! In-memory index of configurations and their listeners.

use crate::gauge::{ListenerCounts, ListenerGauges};
use crate::keyring::Keyring;
use crate::migration_index::MigrationIndex;
use crate::name_index::NameIndex;
use crate::proposal_index::ProposalIndex;
use arcstr::ArcStr;
use dashmap::DashMap;
use muster_core::config::{
    ClientVersionStatus, Config, ConfigKey, ConfigReader, Md5, Namespace, ProposedChange, Quota,
    QuotaExceeded, QuotaScope, Quotas,
};
use muster_core::persist::{Row, RowChange, RowKey};
use muster_raft::RowObserver;
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use tokio_util::sync::CancellationToken;

/// Receives configuration changes.
pub trait ConfigListener: Send + Sync {
    /// Called when `key` changes from `before` to `after`. Must not block.
    fn changed(&self, key: &ConfigKey, before: Option<&Config>, after: Option<&Config>);

    /// Returns whether the client has this address.
    fn has_ip(&self, ip: &str) -> bool;

    /// Describes the client and its version of `key`, whose current state is `config`.
    fn describe(&self, key: &ConfigKey, config: Option<&Config>) -> Option<ListenerInfo>;
}

/// A client that listens to a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListenerInfo {
    /// The configuration.
    pub key: ConfigKey,
    /// The client's address.
    pub ip: String,
    /// The MD5 that the client reported; empty if it has no content.
    pub md5: String,
    /// The state of the client's version relative to the current one.
    #[serde(rename = "holding")]
    pub status: ClientVersionStatus,
    /// `None` if the listener's member did not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<ListenerClient>,
}

/// The client behind a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListenerClient {
    /// Name and version of the SDK; empty for a long poll.
    pub agent: ArcStr,
    /// Application name.
    pub app: ArcStr,
    /// The tag that selects a gray version.
    pub tag: Option<String>,
    /// The labels that select a gray version.
    pub labels: BTreeMap<ArcStr, ArcStr>,
}

/// Called when a configuration is created or deleted.
type ExistenceCallback = dyn Fn(&ConfigKey, bool) + Send + Sync;
type ListenerMap = HashMap<u64, Arc<dyn ConfigListener>>;
/// The configurations of a namespace that have a formal version, by id.
type Listing = BTreeMap<(u64, ConfigKey), Arc<Config>>;

/// Quota reserved for a new configuration while it is being written.
pub(crate) struct QuotaReservation<'a> {
    index: &'a ConfigIndex,
    key: ConfigKey,
}

impl Drop for QuotaReservation<'_> {
    fn drop(&mut self) {
        self.index.quotas_mut().release(&self.key);
    }
}

/// Index of configurations, updated from the store. Create it before opening the store, so that it misses no
/// change.
#[derive(Default)]
pub struct ConfigIndex {
    /// The configurations as clients see them: a secret has the MD5 and size of its plain text.
    configs: DashMap<ConfigKey, Arc<Config>>,
    /// The secrets as they are stored.
    secrets: DashMap<ConfigKey, Arc<Config>>,
    /// The secrets that need a key that this node lacks, with the fingerprints of those keys.
    missing_keys: DashMap<ConfigKey, Vec<Box<str>>>,
    keyring: RwLock<Arc<Keyring>>,
    /// Held while configurations are updated, from the store or for new keys.
    updating: Mutex<()>,
    listings: DashMap<String, Listing>,
    pub(crate) names: NameIndex,
    namespaces: RwLock<BTreeMap<String, Namespace>>,
    quotas: RwLock<Quotas>,
    migration: MigrationIndex,
    proposals: ProposalIndex,
    listeners: DashMap<ConfigKey, ListenerMap>,
    pub(crate) gauges: Arc<ListenerGauges>,
    next_listener_id: AtomicU64,
    existence_callback: OnceLock<Box<ExistenceCallback>>,
    closing: CancellationToken,
}

impl std::fmt::Debug for ConfigIndex {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConfigIndex").field("configs", &self.configs.len()).finish_non_exhaustive()
    }
}

impl RowObserver for ConfigIndex {
    fn changed(&self, changes: Vec<RowChange>) {
        let _updating = self.updating.lock();
        for RowChange { key, row } in changes {
            match (key, row) {
                (RowKey::Config(key), Some(Row::Config(config))) => {
                    // History is read from the store instead.
                    self.put_stored(&key, Some(Arc::new(Config { appended: Vec::new(), ..*config })));
                }
                (RowKey::Config(key), _) => self.put_stored(&key, None),
                (RowKey::Namespace(id), Some(Row::Namespace(namespace))) => {
                    drop(self.namespaces_mut().insert(id, namespace))
                }
                (RowKey::Namespace(id), _) => drop(self.namespaces_mut().remove(&id)),
                (RowKey::Quota(scope), Some(Row::Quota(quota))) => self.quotas_mut().set(scope, Some(quota)),
                (RowKey::Quota(scope), _) => self.quotas_mut().set(scope, None),
                (RowKey::Migration, Some(Row::Migration(migration))) => self.migration.set(Some(*migration)),
                (RowKey::Migration, _) => self.migration.set(None),
                (RowKey::MigrationBase(key), Some(Row::MigrationBase(md5))) => {
                    self.migration.set_base(key, Some(md5))
                }
                (RowKey::MigrationBase(key), _) => self.migration.set_base(key, None),
                (RowKey::ItemBase(name), Some(Row::ItemBase(base))) => {
                    self.migration.set_item(name, Some(base))
                }
                (RowKey::ItemBase(name), _) => self.migration.set_item(name, None),
                (RowKey::Proposal(key), Some(Row::Proposal(slot))) => {
                    self.proposals
                        .set(RowKey::Proposal(key.clone()), Some(ProposedChange::from_slot(key, *slot)));
                }
                (key, Some(Row::ProposedChange(proposal))) => self.proposals.set(key, Some(*proposal)),
                (key @ (RowKey::Proposal(_) | RowKey::ProposedChange(_)), _) => self.proposals.set(key, None),
                _ => {}
            }
        }
    }
}

impl ConfigIndex {
    fn namespaces_mut(&self) -> RwLockWriteGuard<'_, BTreeMap<String, Namespace>> {
        self.namespaces.write()
    }

    fn quotas_mut(&self) -> RwLockWriteGuard<'_, Quotas> {
        self.quotas.write()
    }

    fn quotas(&self) -> RwLockReadGuard<'_, Quotas> {
        self.quotas.read()
    }

    /// Replaces the keys. Listeners are notified of the secrets that become readable.
    pub fn set_keyring(&self, keyring: Keyring) {
        let _updating = self.updating.lock();
        *self.keyring.write() = Arc::new(keyring);
        for key in self.secret_keys() {
            self.put_stored(&key, self.stored_secret(&key));
        }
    }

    /// Returns the keys and the rules for secrets.
    pub fn keyring(&self) -> Arc<Keyring> {
        self.keyring.read().clone()
    }

    /// Returns the configuration `key` as it is stored, which is the same on all members.
    pub fn stored(&self, key: &ConfigKey) -> Option<Arc<Config>> {
        match self.get(key) {
            Some(config) if !config.is_secret() => Some(config),
            _ => self.stored_secret(key),
        }
    }

    pub(crate) fn stored_secret(&self, key: &ConfigKey) -> Option<Arc<Config>> {
        self.secrets.get(key).map(|config| config.clone())
    }

    /// Returns the configurations that have an encrypted version.
    pub(crate) fn secret_keys(&self) -> Vec<ConfigKey> {
        self.secrets.iter().map(|entry| entry.key().clone()).collect()
    }

    /// Returns the fingerprints of the keys that secrets need and this node lacks.
    pub(crate) fn missing_keys(&self) -> BTreeSet<Box<str>> {
        self.missing_keys.iter().flat_map(|entry| entry.value().clone()).collect()
    }

    fn put_stored(&self, key: &ConfigKey, stored: Option<Arc<Config>>) {
        match stored {
            Some(stored) if stored.is_secret() => {
                let keyring = self.keyring();
                let needed = stored.versions().filter_map(|(_, version)| Some(&version.seal.as_ref()?.key));
                let missing: Vec<_> = needed.filter(|one| keyring.key(one).is_none()).cloned().collect();
                if missing.is_empty() {
                    self.missing_keys.remove(key);
                } else {
                    self.missing_keys.insert(key.clone(), missing);
                }
                let served = keyring.open_config(key, &stored);
                self.secrets.insert(key.clone(), stored);
                self.put(key, Some(Arc::new(served)));
            }
            plain => {
                self.put(key, plain);
                self.secrets.remove(key);
                self.missing_keys.remove(key);
            }
        }
    }

    fn put(&self, key: &ConfigKey, new: Option<Arc<Config>>) {
        let before = match &new {
            Some(new) => self.configs.insert(key.clone(), new.clone()),
            None => self.configs.remove(key).map(|(_, config)| config),
        };
        self.migration.count_change();
        let exists = |config: Option<&Arc<Config>>| config.is_some_and(|config| config.formal.is_some());
        let existed = exists(before.as_ref());
        let now_exists = exists(new.as_ref());
        self.update_listing(key, before.as_deref(), new.as_ref().filter(|_| now_exists));
        if before.is_some() != new.is_some() {
            self.quotas_mut().update_usage(key, new.is_some());
            self.names.set(key, new.is_some());
        }
        if existed != now_exists
            && let Some(callback) = self.existence_callback.get()
        {
            callback(key, now_exists);
        }
        // Copy first: a listener may register or unregister while it is notified.
        let listeners: Vec<_> =
            self.listeners.get(key).map(|all| all.values().cloned().collect()).unwrap_or_default();
        for listener in listeners {
            listener.changed(key, before.as_deref(), new.as_deref());
        }
    }

    fn update_listing(&self, key: &ConfigKey, before: Option<&Config>, listed: Option<&Arc<Config>>) {
        let mut listing = self.listings.entry(key.namespace().to_owned()).or_default();
        if let Some(before) = before {
            listing.remove(&(before.id, key.clone()));
        }
        listing.extend(listed.map(|config| ((config.id, key.clone()), config.clone())));
        drop(listing);
        self.listings.remove_if(key.namespace(), |_, listing| listing.is_empty());
    }

    /// Returns the rows of a migration.
    pub const fn migration(&self) -> &MigrationIndex {
        &self.migration
    }

    /// Returns the proposals.
    pub const fn proposals(&self) -> &ProposalIndex {
        &self.proposals
    }

    /// Returns the keys that follow `after`, in no order.
    pub fn keys_after(&self, after: Option<&ConfigKey>) -> Vec<ConfigKey> {
        self.find_all(|key| Some(key) > after).into_iter().map(|(key, _)| key).collect()
    }

    /// Returns the configuration `key`.
    pub fn get(&self, key: &ConfigKey) -> Option<Arc<Config>> {
        self.configs.get(key).map(|config| config.clone())
    }

    /// Returns the MD5 of the version of `key` visible to `reader`, or an empty string.
    pub fn md5(&self, key: &ConfigKey, reader: ConfigReader<'_>) -> String {
        let config = self.get(key);
        visible_md5(config.as_deref(), reader).map(|md5| md5.to_string()).unwrap_or_default()
    }

    /// Returns whether `reader`, whose content has `md5`, should read `key` again.
    /// It should not while the read would fail for lack of a key.
    pub(crate) fn is_outdated(&self, key: &ConfigKey, reader: ConfigReader<'_>, md5: &str) -> bool {
        let config = self.get(key);
        let current = visible_md5(config.as_deref(), reader).map(|md5| md5.to_string());
        current.unwrap_or_default() != md5 && !is_locked(config.as_deref(), reader)
    }

    /// Returns the number of configurations.
    pub fn len(&self) -> usize {
        self.configs.len()
    }

    /// Returns the number of configurations that have listeners.
    pub fn listened_count(&self) -> usize {
        self.listeners.len()
    }

    /// Returns the numbers of listening clients.
    pub fn listener_counts(&self) -> ListenerCounts {
        self.gauges.read()
    }

    /// Returns the configurations that have listeners.
    pub fn listened_keys(&self) -> Vec<ConfigKey> {
        self.listeners.iter().map(|all| all.key().clone()).collect()
    }

    /// Returns whether there are no configurations.
    pub fn is_empty(&self) -> bool {
        self.configs.is_empty()
    }

    /// Returns the number of configurations by namespace, including those that have only gray versions.
    pub fn counts(&self) -> BTreeMap<String, usize> {
        self.names.counts()
    }

    /// Returns the entry of [`ConfigIndex::counts`] for `namespace`.
    pub(crate) fn count_in(&self, namespace: &str) -> usize {
        self.names.count_in(namespace)
    }

    /// Like [`ConfigIndex::counts`] for one namespace, but counts only the keys that match.
    pub fn count_matching(&self, namespace: &str, predicate: impl Fn(&ConfigKey) -> bool) -> usize {
        self.names.matching(namespace, predicate).len()
    }

    /// Returns a configuration of `namespace` whose key matches, and that has only gray versions.
    pub(crate) fn find_gray_only(
        &self,
        namespace: &str,
        predicate: impl Fn(&ConfigKey) -> bool,
    ) -> Option<ConfigKey> {
        self.names.matching(namespace, predicate).into_iter().find(|key| !self.has_formal(key))
    }

    /// Returns the quota and the number of configurations of `scope`.
    pub fn quota(&self, scope: &QuotaScope) -> (Quota, usize) {
        self.quotas().get(scope)
    }

    /// Checks that the quotas allow content of `bytes` as any version of `key`.
    pub(crate) fn check_quota(&self, key: &ConfigKey, bytes: usize) -> Result<(), QuotaExceeded> {
        self.quotas().check(key, !self.configs.contains_key(key), bytes as u64)
    }

    /// Like [`ConfigIndex::check_quota`], but also reserves quota for a new configuration on this node until
    /// the result is dropped.
    pub(crate) fn reserve(
        &self,
        key: &ConfigKey,
        bytes: usize,
    ) -> Result<Option<QuotaReservation<'_>>, QuotaExceeded> {
        if !self.quotas().is_enforced() {
            return Ok(None);
        }
        let mut quotas = self.quotas_mut();
        let is_new = !self.configs.contains_key(key);
        quotas.check(key, is_new, bytes as u64)?;
        Ok(is_new.then(|| {
            quotas.reserve(key);
            QuotaReservation { index: self, key: key.clone() }
        }))
    }

    /// Returns how many configurations with a formal version `namespace` has, and those at the positions
    /// `range`, oldest first.
    pub(crate) fn list(
        &self,
        namespace: &str,
        range: Range<usize>,
    ) -> (usize, Vec<(ConfigKey, Arc<Config>)>) {
        let Some(listing) = self.listings.get(namespace) else { return (0, Vec::new()) };
        let matching = listing.iter().skip(range.start).take(range.len());
        (listing.len(), matching.map(|((_, key), config)| (key.clone(), config.clone())).collect())
    }

    /// Returns the configurations of `namespace` that have a formal version and whose key matches, oldest
    /// first. Writes wait meanwhile, so `predicate` must be cheap.
    pub(crate) fn list_matching(
        &self,
        namespace: &str,
        predicate: impl Fn(&ConfigKey) -> bool,
    ) -> Vec<(ConfigKey, Arc<Config>)> {
        let Some(listing) = self.listings.get(namespace) else { return Vec::new() };
        let matching = listing.iter().filter(|((_, key), _)| predicate(key));
        matching.map(|((_, key), config)| (key.clone(), config.clone())).collect()
    }

    /// Returns the configurations whose key matches, including those that have only gray versions,
    /// in no order.
    pub(crate) fn find_all(&self, predicate: impl Fn(&ConfigKey) -> bool) -> Vec<(ConfigKey, Arc<Config>)> {
        let matching = self.configs.iter().filter(|entry| predicate(entry.key()));
        matching.map(|entry| (entry.key().clone(), entry.value().clone())).collect()
    }

    /// Returns the keys of the configurations with these ids, skipping unknown ids.
    pub fn by_ids(&self, ids: &HashSet<u64>) -> Vec<ConfigKey> {
        let matching = self.configs.iter().filter(|config| ids.contains(&config.id));
        matching.map(|config| config.key().clone()).collect()
    }

    /// Returns the display name of the namespace `id`, if it is declared.
    pub fn namespace_name(&self, id: &str) -> Option<Box<str>> {
        Some(self.namespaces.read().get(id)?.name.clone())
    }

    pub(super) fn namespaces(&self) -> Vec<(String, Namespace)> {
        let all = self.namespaces.read();
        all.iter().map(|(id, namespace)| (id.clone(), namespace.clone())).collect()
    }

    /// Allocates a listener id.
    pub fn new_listener_id(&self) -> u64 {
        self.next_listener_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Registers `listener` for changes of `key`.
    pub fn listen(&self, key: &ConfigKey, id: u64, listener: Arc<dyn ConfigListener>) {
        self.listeners.entry(key.clone()).or_default().insert(id, listener);
    }

    /// Unregisters a listener from `key`.
    pub fn unlisten(&self, key: &ConfigKey, id: u64) {
        if let Some(mut all) = self.listeners.get_mut(key) {
            all.remove(&id);
        }
        self.listeners.remove_if(key, |_, all| all.is_empty());
    }

    /// Sets the callback for created (`true`) and deleted (`false`) configurations. Only the first call has
    /// an effect.
    pub fn on_existence_change(&self, callback: impl Fn(&ConfigKey, bool) + Send + Sync + 'static) {
        drop(self.existence_callback.set(Box::new(callback)));
    }

    /// Returns whether `key` has a formal version.
    pub fn has_formal(&self, key: &ConfigKey) -> bool {
        self.configs.get(key).is_some_and(|config| config.formal.is_some())
    }

    /// Returns at most `max` keys in `namespace` that have a formal version and satisfy `predicate`.
    pub fn find_keys(
        &self,
        namespace: &str,
        max: usize,
        predicate: impl Fn(&ConfigKey) -> bool,
    ) -> Vec<ConfigKey> {
        let Some(listing) = self.listings.get(namespace) else { return Vec::new() };
        listing.keys().map(|(_, key)| key).filter(|key| predicate(key)).take(max).cloned().collect()
    }

    /// Returns the listeners of `key`.
    pub fn listeners_of(&self, key: &ConfigKey) -> Vec<ListenerInfo> {
        let config = self.get(key);
        let all = self.listeners.get(key);
        let all = all.iter().flat_map(|all| all.values());
        all.filter_map(|listener| listener.describe(key, config.as_deref())).collect()
    }

    /// Returns at most `max` listeners at `ip` whose configuration satisfies `predicate`. Takes time linear
    /// in the number of all listeners.
    pub fn listeners_at(
        &self,
        ip: &str,
        max: usize,
        predicate: impl Fn(&ConfigKey) -> bool,
    ) -> Vec<ListenerInfo> {
        // The map is locked for one configuration at a time, because clients register meanwhile.
        let keys = self.listened_keys();
        let found = keys.iter().filter(|key| predicate(key)).flat_map(|key| {
            let config = self.get(key);
            let all = self.listeners.get(key);
            let at_ip = all.iter().flat_map(|all| all.values()).filter(|listener| listener.has_ip(ip));
            let at_ip: Vec<_> = at_ip.cloned().collect();
            at_ip.into_iter().filter_map(move |listener| listener.describe(key, config.as_deref()))
        });
        found.take(max).map(|listener| ListenerInfo { client: None, ..listener }).collect()
    }

    /// Releases all long polls, for shutdown.
    pub fn close(&self) {
        self.closing.cancel();
    }

    pub(super) async fn closed(&self) {
        self.closing.cancelled().await;
    }
}

/// Returns whether this node cannot decrypt the version visible to `reader`.
pub(crate) fn is_locked(config: Option<&Config>, reader: ConfigReader<'_>) -> bool {
    config.and_then(|config| config.visible(reader)).is_some_and(|visible| visible.version().is_locked())
}

/// Returns the MD5 of the version visible to `reader`, if any.
pub(crate) fn visible_md5(config: Option<&Config>, reader: ConfigReader<'_>) -> Option<Md5> {
    config.and_then(|config| config.visible(reader)).map(|visible| visible.version().md5)
}
