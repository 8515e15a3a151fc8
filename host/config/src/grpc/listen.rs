//! `ConfigBatchListenRequest`: registers gRPC listeners and notifies them of changes.
//!
//! Source: Nacos `ConfigChangeBatchListenRequestHandler`, `RpcConfigChangeNotifier`.

use super::unconfirmed::UnconfirmedChanges;
use super::{ConfigGrpcService, MAX_NOTIFY_ATTEMPTS, invalid, reader, validated_key};
use crate::gauge::{GaugeGuard, ListenerGauges};
use crate::index::{is_locked, visible_md5};
use crate::listener_limit::ListenerLease;
use crate::{ConfigIndex, ConfigListener, ListenerInfo};
use arcstr::ArcStr;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_base::clock::Clock;
use muster_core::config::{ClientVersion, Config, ConfigKey, ConfigReader, GrayRule, MAX_GRAY_TAG_LEN, Md5};
use muster_protocols::grpc::{
    Connection, ConnectionObserver, GrpcContext, GrpcFailure, GrpcResult, HandlerError, ServerRequest, codes,
    encode_server_request,
};
use muster_protocols::lenient;
use parking_lot::{Mutex, MutexGuard};
use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// Maximum number of configurations per connection. Source: SDKs open another connection for every 3,000.
const MAX_LISTENED_CONFIGS: usize = 20_000;
/// Maximum number of namespace spellings (blank, `public`, padded with spaces) per configuration. Each is
/// stored and notified separately.
const MAX_TENANT_SPELLINGS: usize = 4;
const MAX_TENANT_BYTES: usize = 128;

/// `ConfigBatchListenRequest`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct BatchListenRequest {
    #[serde(deserialize_with = "lenient::yes")]
    listen: bool,
    #[serde(deserialize_with = "bounded_contexts")]
    config_listen_contexts: Vec<ListenContext>,
}

/// Rejects an overlong list while parsing it: in memory, an item takes 40 times the size of its shortest
/// JSON.
fn bounded_contexts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<ListenContext>, D::Error> {
    struct BoundedListVisitor;

    impl<'de> Visitor<'de> for BoundedListVisitor {
        type Value = Vec<ListenContext>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(f, "a list of at most {} configurations", MAX_LISTENED_CONFIGS * MAX_TENANT_SPELLINGS)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            let mut contexts = Vec::new();
            while let Some(context) = list.next_element()? {
                if contexts.len() == MAX_LISTENED_CONFIGS * MAX_TENANT_SPELLINGS {
                    return Err(de::Error::invalid_length(contexts.len() + 1, &self));
                }
                contexts.push(context);
            }
            Ok(contexts)
        }
    }

    deserializer.deserialize_seq(BoundedListVisitor)
}

impl Default for BatchListenRequest {
    fn default() -> Self {
        Self { listen: true, config_listen_contexts: Vec::new() }
    }
}

/// A configuration and the MD5 that the client has.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ListenContext {
    #[serde(deserialize_with = "lenient::text")]
    data_id: String,
    #[serde(deserialize_with = "lenient::text")]
    group: String,
    #[serde(deserialize_with = "lenient::text")]
    tenant: String,
    #[serde(deserialize_with = "lenient::text")]
    md5: String,
}

impl ListenContext {
    /// Returns the tenant unless it is blank.
    fn tenant(&self) -> Option<&str> {
        Some(self.tenant.as_str()).filter(|tenant| !tenant.trim().is_empty())
    }

    fn key(&self) -> Result<ConfigKey, HandlerError> {
        let key = validated_key(&self.tenant, &self.group, &self.data_id)?;
        if self.tenant().is_some_and(|tenant| tenant.len() > MAX_TENANT_BYTES) {
            return Err(HandlerError::Typed(invalid("the tenant has too much surrounding whitespace")));
        }
        Ok(key)
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct BatchListenResponse<'a> {
    changed_configs: Vec<ChangedConfig<'a>>,
}

/// A configuration name, spelled as the client sent it (C-083).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ChangedConfig<'a> {
    group: &'a str,
    data_id: &'a str,
    tenant: &'a str,
}

/// Handles `ConfigBatchListenRequest`. Registers before comparing, so that no change is missed.
pub(super) async fn listen(
    ctx: &GrpcContext<'_, ConfigGrpcService>,
    request: BatchListenRequest,
) -> GrpcResult {
    let BatchListenRequest { listen, config_listen_contexts: contexts } = request;
    let keys = contexts.iter().map(|context| Ok((context, context.key()?)));
    let keys: Vec<(&ListenContext, ConfigKey)> = keys.collect::<Result<_, HandlerError>>()?;
    // Configurations that the client may not read are never reported as changed.
    let (allowed, denied): (Vec<_>, Vec<_>) =
        keys.into_iter().partition(|(_, key)| !listen || ctx.authorize(key).is_ok());
    if let (true, Some((_, first))) = (allowed.is_empty(), denied.first()) {
        ctx.authorize(first)?;
    }
    let (connection, index) = (ctx.connection, ctx.app.configs.index());
    let new = || ConnectionListener::new(index, connection, ctx.app.clock.clone());
    let listener = ctx.app.listeners.entry(connection.id.clone()).or_insert_with(new).clone();
    // A longer tag cannot match any version.
    let tag = ctx.request.header("Vipserver-Tag").filter(|tag| tag.chars().nth(MAX_GRAY_TAG_LEN).is_none());
    let (reader, owned_tag) = (ConfigReader { tag, ..reader(connection) }, tag.map(ArcStr::from));
    let (mut changed, mut rejection) = (Vec::new(), None);
    for (context, key) in allowed {
        if !listen {
            listener.unregister(index, &key);
            continue;
        }
        listener.unconfirmed.lock().remove(&key);
        let version =
            ClientVersion::reported(&context.md5, index.get(&key).as_deref(), reader, ctx.app.clock.date());
        let (tenant, reported_md5) = (context.tenant().map(Into::into), version.md5().clone());
        let lease =
            || ctx.app.configs.listener_limit.lease(&connection.ip, 1).map_err(|error| error.to_string());
        let registration = ListenerRegistration { tenant, tag: owned_tag.clone(), reported_md5, version };
        if let Err(text) = listener.register(index, &key, registration, lease) {
            rejection =
                Some(HandlerError::Typed(GrpcFailure { error_code: codes::OVER_THRESHOLD, ..invalid(text) }));
            break;
        }
        if index.is_outdated(&key, reader, &context.md5) {
            let ListenContext { group, data_id, tenant, .. } = context;
            changed.push(ChangedConfig { group, data_id, tenant });
        }
    }
    if connection.is_closed() {
        // The connection closed meanwhile, possibly before this registration, so clean up again.
        ctx.app.on_disconnect(connection, false).await;
    }
    if let Some(error) = rejection {
        return Err(error);
    }
    let unconfirmed = if listen { listener.unconfirmed.lock().take() } else { HashMap::new() };
    for (key, tenant) in unconfirmed.iter().filter(|(key, _)| connection.may_read(*key)) {
        let tenant = tenant.as_deref().unwrap_or_default();
        changed.push(ChangedConfig { group: key.group(), data_id: key.data_id(), tenant });
    }
    Ok(ctx.reply(BatchListenResponse { changed_configs: changed }))
}

/// The listener registrations of one connection.
pub(super) struct ConnectionListener {
    id: u64,
    connection: Weak<Connection>,
    clock: Clock,
    registrations: Mutex<HashMap<ConfigKey, Vec<ListenerRegistration>>>,
    /// One lease per key of `registrations`, modified only under its lock.
    leases: Mutex<Vec<ListenerLease>>,
    unconfirmed: Mutex<UnconfirmedChanges>,
    gauges: Arc<ListenerGauges>,
    _counted: GaugeGuard,
}

impl std::fmt::Debug for ConnectionListener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectionListener").field("id", &self.id).finish_non_exhaustive()
    }
}

/// A registration under one spelling of the tenant.
struct ListenerRegistration {
    /// `None` if blank. Clients match notifications by their own spelling (C-085, C-086).
    tenant: Option<ArcStr>,
    /// The tag from the request header.
    tag: Option<ArcStr>,
    /// The MD5 sent at registration, which the Nacos API reports.
    reported_md5: ArcStr,
    /// The version registered or sent since. Some clients never register again (C-091).
    version: ClientVersion,
}

impl ListenerRegistration {
    fn reader<'a>(&'a self, connection: &'a Connection) -> ConfigReader<'a> {
        ConfigReader { tag: self.tag.as_deref(), ..reader(connection) }
    }
}

impl ConnectionListener {
    fn new(index: &ConfigIndex, connection: &Arc<Connection>, clock: Clock) -> Arc<Self> {
        let connection = Arc::downgrade(connection);
        Arc::new(Self {
            id: index.new_listener_id(),
            connection,
            clock,
            registrations: Mutex::default(),
            leases: Mutex::default(),
            unconfirmed: Mutex::default(),
            gauges: index.gauges.clone(),
            _counted: index.gauges.connections.guard(),
        })
    }

    fn registrations(&self) -> MutexGuard<'_, HashMap<ConfigKey, Vec<ListenerRegistration>>> {
        self.registrations.lock()
    }

    fn leases(&self) -> MutexGuard<'_, Vec<ListenerLease>> {
        self.leases.lock()
    }

    /// Listens to `key`, or returns which limit prevents that.
    fn register(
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
        let (clock, counted) = (self.clock.clone(), self.gauges.notifications.guard());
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

    fn unregister(&self, index: &ConfigIndex, key: &ConfigKey) {
        let mut registrations = self.registrations();
        registrations.remove(key);
        self.unconfirmed.lock().remove(key);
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
    /// Ignores the registered MD5, because the client may not register again after each change (C-091).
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
            if may_read {
                if connection.setup().is_some_and(|setup| UnconfirmedChanges::are_needed_by(&setup.agent)) {
                    self.unconfirmed.lock().insert(key.clone(), registration.tenant.clone());
                }
                self.notify(&connection, key.clone(), registration.tenant.clone(), 1);
            }
        }
    }

    fn has_ip(&self, ip: &str) -> bool {
        self.connection.upgrade().is_some_and(|connection| connection.client_ip() == ip)
    }

    fn describe(&self, key: &ConfigKey, config: Option<&Config>) -> Option<ListenerInfo> {
        let (connection, registrations) = (self.connection.upgrade()?, self.registrations());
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
    fn encode(&self, id: u64, _: &Connection) -> (Bytes, Bytes) {
        let (data_id, group) = (self.key.data_id(), self.key.group());
        let body = ChangeNotificationBody { data_id, group, tenant: self.tenant.as_deref() };
        (encode_server_request("ConfigChangeNotifyRequest", "config", id, &body), Bytes::new())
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
