//! The listeners of one gRPC connection, and their notifications.
//!
//! Source: Nacos `RpcConfigChangeNotifier`.

use super::unconfirmed::UnconfirmedChanges;
use super::{ConfigGrpcService, MAX_NOTIFY_ATTEMPTS, reader};
use crate::catch_up::Arrival;
use crate::gauge::{GaugeGuard, ListenerGauges};
use crate::index::{is_locked, visible_md5};
use crate::listener_limit::ListenerLease;
use crate::{ConfigIndex, ConfigListener, ListenerInfo};
use arcstr::ArcStr;
use futures_util::future::BoxFuture;
use muster_base::clock::Clock;
use muster_core::config::{ClientVersion, Config, ConfigKey, ConfigReader, GrayRule, Md5};
use muster_protocols::grpc::{Connection, EncodedMessage, ServerRequest, encode_server_request};
use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

/// Maximum number of configurations per connection. Source: SDKs open another connection for every 3,000.
pub(super) const MAX_LISTENED_CONFIGS: usize = 20_000;
/// Maximum number of namespace spellings (blank, `public`, padded with spaces) per configuration. Each is
/// stored and notified separately.
pub(super) const MAX_TENANT_SPELLINGS: usize = 4;

/// The listener registrations of one connection.
pub(super) struct ConnectionListener {
    id: u64,
    connection: Weak<Connection>,
    clock: Clock,
    pub(super) arrival: Arrival,
    /// Whether the client may have newer content than this member; see [`catch_up`](crate::catch_up).
    may_be_ahead: AtomicBool,
    /// Whether the client has listened elsewhere before.
    /// If it has no content, it may then know of a deletion.
    has_listened_before: AtomicBool,
    registrations: Mutex<HashMap<ConfigKey, Vec<ListenerRegistration>>>,
    /// One lease per key of `registrations`, modified only under its lock.
    leases: Mutex<Vec<ListenerLease>>,
    pub(super) unconfirmed: Mutex<UnconfirmedChanges>,
    /// The keys of `registrations` that have changed while the connection could not read them.
    denied: Mutex<HashSet<ConfigKey>>,
    gauges: Arc<ListenerGauges>,
    _counted: GaugeGuard,
}

impl std::fmt::Debug for ConnectionListener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectionListener").field("id", &self.id).finish_non_exhaustive()
    }
}

/// A registration under one spelling of the tenant.
pub(super) struct ListenerRegistration {
    /// `None` if blank. Clients match notifications by their own spelling (C085, C086).
    pub(super) tenant: Option<ArcStr>,
    /// The tag from the request header.
    pub(super) tag: Option<ArcStr>,
    /// The MD5 sent at registration, which the Nacos API reports.
    pub(super) reported_md5: ArcStr,
    /// The version registered or sent since. Some clients never register again (C091).
    pub(super) version: ClientVersion,
}

impl ListenerRegistration {
    fn reader<'a>(&'a self, connection: &'a Connection) -> ConfigReader<'a> {
        ConfigReader { tag: self.tag.as_deref(), ..reader(connection) }
    }
}

impl ConnectionListener {
    pub(super) fn new(
        service: &ConfigGrpcService,
        connection: &Arc<Connection>,
        has_listened_before: bool,
    ) -> Arc<Self> {
        let index = service.configs.index();
        let connection = Arc::downgrade(connection);
        Arc::new(Self {
            id: index.new_listener_id(),
            connection,
            clock: service.clock.clone(),
            arrival: service.configs.catch_up.arrival(),
            may_be_ahead: true.into(),
            has_listened_before: has_listened_before.into(),
            registrations: Mutex::default(),
            leases: Mutex::default(),
            unconfirmed: Mutex::default(),
            denied: Mutex::default(),
            gauges: index.gauges.clone(),
            _counted: index.gauges.connections.guard(),
        })
    }

    pub(super) fn may_be_ahead(&self) -> bool {
        self.may_be_ahead.load(Ordering::SeqCst)
    }

    pub(super) fn set_listened_before(&self) {
        self.has_listened_before.store(true, Ordering::SeqCst);
    }

    /// Returns whether changes are withheld from a registration with this MD5. A new client has
    /// nothing to lose.
    pub(super) fn withholds(&self, md5: &str) -> bool {
        self.may_be_ahead() && (!md5.is_empty() || self.has_listened_before.load(Ordering::SeqCst))
    }

    /// Sends the notifications that were withheld. Call it once this member has caught up with the client.
    pub(super) fn release(&self, index: &ConfigIndex) {
        if !self.may_be_ahead.swap(false, Ordering::SeqCst) {
            return;
        }
        let Some(connection) = self.connection.upgrade() else { return };
        for (key, spellings) in &*self.registrations() {
            for registration in spellings {
                // A content that was sent since the registration may or may not have reached the listener.
                let md5s = [&registration.reported_md5, registration.version.md5()];
                let reader = registration.reader(&connection);
                if md5s.iter().any(|md5| index.is_outdated(key, reader, md5)) && connection.may_read(key) {
                    self.announce(&connection, key, registration);
                }
            }
        }
    }

    /// Notifies the client of a change, and reminds it later if its SDK needs that.
    fn announce(&self, connection: &Arc<Connection>, key: &ConfigKey, registration: &ListenerRegistration) {
        if connection.setup().is_some_and(|setup| UnconfirmedChanges::are_needed_by(&setup.agent)) {
            self.unconfirmed.lock().insert(key.clone(), registration.tenant.clone());
        }
        self.notify(connection, key.clone(), registration.tenant.clone(), 1);
    }

    fn registrations(&self) -> MutexGuard<'_, HashMap<ConfigKey, Vec<ListenerRegistration>>> {
        self.registrations.lock()
    }

    /// Returns the configurations to which the connection listens.
    pub(super) fn keys(&self) -> Vec<ConfigKey> {
        self.registrations().keys().cloned().collect()
    }

    fn leases(&self) -> MutexGuard<'_, Vec<ListenerLease>> {
        self.leases.lock()
    }

    /// Listens to `key`, or returns which limit prevents that.
    pub(super) fn register(
        self: &Arc<Self>,
        index: &ConfigIndex,
        key: &ConfigKey,
        mut new: ListenerRegistration,
        lease: impl FnOnce() -> Result<ListenerLease, String>,
    ) -> Result<(), String> {
        let too_many = || {
            format!(
                "a connection can listen to at most {MAX_LISTENED_CONFIGS} configurations, each with at most \
                 {MAX_TENANT_SPELLINGS} tenant spellings"
            )
        };
        let mut registrations = self.registrations();
        if !registrations.contains_key(key) {
            if registrations.len() >= MAX_LISTENED_CONFIGS {
                return Err(too_many());
            }
            self.leases().push(lease()?);
        }
        let spellings = registrations.entry(key.clone()).or_default();
        let before = spellings.extract_if(.., |registration| registration.tenant == new.tenant).next();
        if let Some(before) = before.filter(|before| before.version.md5() == new.version.md5()) {
            // Preserve the earlier timestamp.
            new.version = before.version;
        }
        if spellings.len() == MAX_TENANT_SPELLINGS {
            return Err(too_many());
        }
        spellings.reserve_exact(1); // There is rarely a second spelling.
        spellings.push(new);
        drop(registrations);
        index.listen(key, self.id, self.clone());
        Ok(())
    }

    /// Records that the client was sent this version of `key`, or that it does not exist.
    pub(super) fn record_sent(&self, key: &ConfigKey, md5: Option<Md5>) {
        for registration in self.registrations().get_mut(key).into_iter().flatten() {
            registration.version = ClientVersion::sent(md5, self.clock.date());
        }
    }

    fn notify(&self, connection: &Arc<Connection>, key: ConfigKey, tenant: Option<ArcStr>, attempts: u8) {
        let clock = self.clock.clone();
        let counted = self.gauges.notifications.guard();
        let notification = ChangeNotification { key, tenant, attempts, clock, _counted: counted };
        connection.send_request(self.clock.now(), Arc::new(notification));
    }

    /// Repeats the notifications that the client may have forgotten. These are not retried.
    pub(super) fn remind(&self) {
        let due = self.unconfirmed.lock().next_round();
        for (key, tenant) in due {
            if let Some(connection) = self.connection.upgrade().filter(|connection| connection.may_read(&key))
            {
                self.notify(&connection, key, tenant, MAX_NOTIFY_ATTEMPTS);
            }
        }
    }

    /// Announces the changes that the connection has missed, once it may read them again.
    pub(super) fn retry_denied(&self) {
        if self.denied.lock().is_empty() {
            return;
        }
        let Some(connection) = self.connection.upgrade() else { return };
        let registrations = self.registrations();
        let allowed: Vec<_> = self.denied.lock().extract_if(|key| connection.may_read(key)).collect();
        for key in allowed {
            let due = registrations.get(&key).into_iter().flatten();
            for registration in due.filter(|one| !self.withholds(&one.reported_md5)) {
                self.announce(&connection, &key, registration);
            }
        }
    }

    pub(super) fn unregister(&self, index: &ConfigIndex, key: &ConfigKey) {
        let mut registrations = self.registrations();
        registrations.remove(key);
        self.unconfirmed.lock().remove(key);
        self.denied.lock().remove(key);
        self.leases().truncate(registrations.len());
        drop(registrations);
        index.unlisten(key, self.id);
    }

    /// Removes all registrations after the connection has closed.
    pub(super) fn unregister_all(&self, index: &ConfigIndex) {
        let mut locked = self.registrations();
        let registrations = std::mem::take(&mut *locked);
        self.leases().clear();
        drop(locked);
        registrations.keys().for_each(|key| index.unlisten(key, self.id));
    }
}

impl ConfigListener for ConnectionListener {
    /// Ignores the registered MD5, because the client may not register again after each change (C091).
    fn changed(&self, key: &ConfigKey, before: Option<&Config>, after: Option<&Config>) {
        let Some(connection) = self.connection.upgrade() else { return };
        // Tags arrive per request, so notify about changes for any tag.
        let is_same = |tag: Option<&str>| {
            let reader = ConfigReader { tag, ..reader(&connection) };
            visible_md5(before, reader) == visible_md5(after, reader) || is_locked(after, reader)
        };
        let tags = [before, after].into_iter().flatten().flat_map(|config| config.gray.values());
        let tags = tags.filter_map(|gray| match &gray.rule {
            GrayRule::Tag(tag) => Some(&**tag),
            GrayRule::Beta(_) | GrayRule::Labels(_) => None,
        });
        if is_same(None) && tags.map(Some).all(is_same) {
            return;
        }
        let may_read = connection.may_read(key);
        for registration in self.registrations().get_mut(key).into_iter().flatten() {
            registration
                .version
                .record_change(visible_md5(before, registration.reader(&connection)), self.clock.date());
            if !may_read {
                self.denied.lock().insert(key.clone());
            } else if !self.withholds(&registration.reported_md5) {
                self.announce(&connection, key, registration);
            }
        }
    }

    fn has_ip(&self, ip: &str) -> bool {
        self.connection.upgrade().is_some_and(|connection| connection.client_ip() == ip)
    }

    fn describe(&self, key: &ConfigKey, config: Option<&Config>) -> Option<ListenerInfo> {
        let connection = self.connection.upgrade()?;
        let registrations = self.registrations();
        let registration = registrations.get(key)?.first()?;
        let status = registration.version.status(config, registration.reader(&connection));
        Some(ListenerInfo {
            key: key.clone(),
            ip: connection.client_ip().to_string(),
            md5: registration.reported_md5.to_string(),
            status,
            client: connection.setup().map(|setup| crate::ListenerClient {
                agent: setup.agent.clone(),
                app: setup.app.clone(),
                tag: registration.tag.as_deref().map(str::to_owned),
                labels: setup.labels.clone(),
            }),
        })
    }
}

/// `ConfigChangeNotifyRequest`, which prompts the client to fetch the configuration.
#[derive(Clone)]
struct ChangeNotification {
    key: ConfigKey,
    /// As spelled by the client.
    tenant: Option<ArcStr>,
    attempts: u8,
    clock: Clock,
    _counted: GaugeGuard,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ChangeNotificationBody<'a> {
    data_id: &'a str,
    group: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<&'a str>,
}

impl std::fmt::Debug for ChangeNotification {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ChangeNotification").field("key", &self.key).finish_non_exhaustive()
    }
}

impl ServerRequest for ChangeNotification {
    fn encode(&self, id: u64, _: &Connection) -> EncodedMessage {
        let data_id = self.key.data_id();
        let group = self.key.group();
        let body = ChangeNotificationBody { data_id, group, tenant: self.tenant.as_deref() };
        encode_server_request("ConfigChangeNotifyRequest", "config", id, &body).into()
    }

    /// Retries until the attempt limit is reached.
    fn on_failure<'a>(self: Arc<Self>, connection: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        if self.attempts < MAX_NOTIFY_ATTEMPTS {
            connection.send_request(
                self.clock.now(),
                Arc::new(Self { attempts: self.attempts + 1, ..Self::clone(&self) }),
            );
        }
        Box::pin(std::future::ready(()))
    }
}
