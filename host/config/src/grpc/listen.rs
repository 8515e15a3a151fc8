//! `ConfigBatchListenRequest`: registers gRPC listeners and notifies them of changes.
//!
//! Source: Nacos `ConfigChangeBatchListenRequestHandler`, `RpcConfigChangeNotifier`.

use super::{Listeners, Named, TRIES, invalid, reader};
use crate::index::seen;
use crate::listener_limit::ListenerLease;
use crate::{Heard, Index, Listener};
use arcstr::ArcStr;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_base::clock::Clock;
use muster_core::config::{Config, ConfigKey, GrayRule, Held, LONGEST_GRAY_TAG, Md5, Reader};
use muster_protocols::grpc::{
    Ask, Connection, Failure, Module, Outcome, Question, Refusal, asked, codes, lenient,
};
use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Maximum number of configurations per connection. Source: SDKs open another connection for every 3,000.
const MOST: usize = 20_000;
/// Maximum number of namespace spellings (blank, `public`, padded with spaces) per configuration. Each is
/// stored and notified separately.
const MOST_SPELLINGS: usize = 4;
const LONGEST_SPELLING: usize = 128;

/// `ConfigBatchListenRequest`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Listen {
    #[serde(deserialize_with = "lenient::yes")]
    listen: bool,
    #[serde(deserialize_with = "bounded_contexts")]
    config_listen_contexts: Vec<Context>,
}

/// Refuses an overlong list before it is in memory, where an item takes 40 times its shortest JSON.
fn bounded_contexts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Context>, D::Error> {
    struct Bounded;

    impl<'de> Visitor<'de> for Bounded {
        type Value = Vec<Context>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(f, "a list of at most {} configurations", MOST * MOST_SPELLINGS)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            let mut contexts = Vec::new();
            while let Some(context) = list.next_element()? {
                if contexts.len() == MOST * MOST_SPELLINGS {
                    return Err(de::Error::invalid_length(contexts.len() + 1, &self));
                }
                contexts.push(context);
            }
            Ok(contexts)
        }
    }

    deserializer.deserialize_seq(Bounded)
}

impl Default for Listen {
    fn default() -> Self {
        Self { listen: true, config_listen_contexts: Vec::new() }
    }
}

/// A configuration and the MD5 that the client has.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Context {
    #[serde(flatten)]
    named: Named,
    #[serde(deserialize_with = "lenient::text")]
    md5: String,
}

impl Context {
    /// Returns the tenant unless it is blank.
    fn tenant(&self) -> Option<&str> {
        Some(self.named.tenant.as_str()).filter(|tenant| !tenant.trim().is_empty())
    }

    fn key(&self) -> Result<ConfigKey, Refusal> {
        let key = self.named.named()?;
        if self.tenant().is_some_and(|tenant| tenant.len() > LONGEST_SPELLING) {
            return Err(Refusal::Own(invalid("the tenant has too much surrounding whitespace")));
        }
        Ok(key)
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Changed<'a> {
    changed_configs: Vec<Place<'a>>,
}

/// A configuration name, spelled as the client sent it (C-083).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Place<'a> {
    group: &'a str,
    data_id: &'a str,
    tenant: &'a str,
}

/// Handles `ConfigBatchListenRequest`. Registers before comparing, so that no change is missed.
pub(super) async fn listen(ask: &Ask<'_, Listeners>, request: Listen) -> Outcome {
    let Listen { listen, config_listen_contexts: contexts } = request;
    let keys = contexts.iter().map(|context| Ok((context, context.key()?)));
    let keys: Vec<(&Context, ConfigKey)> = keys.collect::<Result<_, Refusal>>()?;
    // Configurations that the client may not read are never reported as changed.
    let (allowed, others): (Vec<_>, Vec<_>) =
        keys.into_iter().partition(|(_, key)| !listen || ask.allow(key).is_ok());
    if let (true, Some((_, first))) = (allowed.is_empty(), others.first()) {
        ask.allow(first)?;
    }
    let (connection, index) = (ask.connection, ask.app.configs.index());
    let new = || Subscriber::new(index, connection, ask.app.clock.clone());
    let listener = ask.app.subscribers.entry(connection.id.clone()).or_insert_with(new).clone();
    // A longer tag cannot match any version.
    let tag = ask.request.header("Vipserver-Tag").filter(|tag| tag.chars().nth(LONGEST_GRAY_TAG).is_none());
    let (reader, kept_tag) = (Reader { tag, ..reader(connection) }, tag.map(ArcStr::from));
    let (mut changed, mut refusal) = (Vec::new(), None);
    for (context, key) in allowed {
        if !listen {
            listener.leave(index, &key);
            continue;
        }
        let held = Held::said(&context.md5, index.get(&key).as_deref(), reader, ask.app.clock.date());
        let (tenant, said) = (context.tenant().map(Into::into), held.md5().clone());
        let lease =
            || ask.app.configs.listener_limit.lease(&connection.ip, 1).map_err(|error| error.to_string());
        let registered = Registered { tenant, tag: kept_tag.clone(), said, held };
        if let Err(text) = listener.join(index, &key, registered, lease) {
            refusal = Some(Refusal::Own(Failure { error_code: codes::OVER_THRESHOLD, ..invalid(text) }));
            break;
        }
        if index.md5(&key, reader) != context.md5 {
            let Named { group, data_id, tenant, .. } = &context.named;
            changed.push(Place { group, data_id, tenant });
        }
    }
    if connection.is_over() {
        // The connection closed meanwhile, possibly before this registration, so clean up again.
        ask.app.goes(connection, false).await;
    }
    refusal.map_or_else(|| Ok(ask.reply(Changed { changed_configs: changed })), Err)
}

/// The listener registrations of one connection.
pub(super) struct Subscriber {
    number: u64,
    connection: Weak<Connection>,
    clock: Clock,
    registered: Mutex<HashMap<ConfigKey, Vec<Registered>>>,
    /// One for each key of `registered`, and changed under its lock.
    leases: Mutex<Vec<ListenerLease>>,
}

impl std::fmt::Debug for Subscriber {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectionListener").field("id", &self.number).finish_non_exhaustive()
    }
}

/// A registration under one spelling of the tenant.
struct Registered {
    /// `None` if blank. Clients match notifications by their own spelling (C-085, C-086).
    tenant: Option<ArcStr>,
    /// The tag from the request header.
    tag: Option<ArcStr>,
    /// The MD5 sent at registration, which the Nacos API reports.
    said: ArcStr,
    /// The version registered or sent since. Some clients never register again (C-091).
    held: Held,
}

impl Registered {
    fn reader<'a>(&'a self, connection: &'a Connection) -> Reader<'a> {
        Reader { tag: self.tag.as_deref(), ..reader(connection) }
    }
}

impl Subscriber {
    fn new(index: &Index, connection: &Arc<Connection>, clock: Clock) -> Arc<Self> {
        let connection = Arc::downgrade(connection);
        Arc::new(Self {
            number: index.draw(),
            connection,
            clock,
            registered: Mutex::default(),
            leases: Mutex::default(),
        })
    }

    fn registered(&self) -> MutexGuard<'_, HashMap<ConfigKey, Vec<Registered>>> {
        self.registered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn leases(&self) -> MutexGuard<'_, Vec<ListenerLease>> {
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Listens to `key`, or returns which limit prevents that.
    fn join(
        self: &Arc<Self>,
        index: &Index,
        key: &ConfigKey,
        mut new: Registered,
        lease: impl FnOnce() -> Result<ListenerLease, String>,
    ) -> Result<(), String> {
        let too_many = || {
            format!(
                "a connection can listen to at most {MOST} configurations, each with at most \
                 {MOST_SPELLINGS} tenant spellings"
            )
        };
        let mut registered = self.registered();
        if !registered.contains_key(key) {
            if registered.len() >= MOST {
                return Err(too_many());
            }
            self.leases().push(lease()?);
        }
        let names = registered.entry(key.clone()).or_default();
        let before = names.extract_if(.., |name| name.tenant == new.tenant).next();
        if let Some(before) = before.filter(|before| before.held.md5() == new.held.md5()) {
            // Preserve the earlier timestamp.
            new.held = before.held;
        }
        if names.len() == MOST_SPELLINGS {
            return Err(too_many());
        }
        names.reserve_exact(1); // There is rarely a second spelling.
        names.push(new);
        drop(registered);
        index.listen(key, self.number, self.clone());
        Ok(())
    }

    /// Records that the client was sent this version of `key`, or that it does not exist.
    pub(super) fn is_sent(&self, key: &ConfigKey, md5: Option<Md5>) {
        for name in self.registered().get_mut(key).into_iter().flatten() {
            name.held = Held::sent(md5, self.clock.date());
        }
    }

    fn leave(&self, index: &Index, key: &ConfigKey) {
        let mut registered = self.registered();
        registered.remove(key);
        self.leases().truncate(registered.len());
        drop(registered);
        index.leave(key, self.number);
    }

    /// Removes all registrations after the connection has closed.
    pub(super) fn leave_all(&self, index: &Index) {
        let mut locked = self.registered();
        let registered = std::mem::take(&mut *locked);
        self.leases().clear();
        drop(locked);
        registered.keys().for_each(|key| index.leave(key, self.number));
    }
}

impl Listener for Subscriber {
    /// Ignores the registered MD5, because the client may not register again after each change (C-091).
    fn changed(&self, key: &ConfigKey, before: Option<&Config>, after: Option<&Config>) {
        let Some(connection) = self.connection.upgrade() else { return };
        // Tags arrive per request, so notify about changes for any tag.
        let is_same = |tag: Option<&str>| {
            let reader = Reader { tag, ..reader(&connection) };
            seen(before, reader) == seen(after, reader)
        };
        let tags = [before, after].into_iter().flatten().flat_map(|config| config.gray.values());
        let tags = tags.filter_map(|gray| match &gray.rule {
            GrayRule::Tag(tag) => Some(&**tag),
            GrayRule::Beta(_) | GrayRule::Labels(_) => None,
        });
        if is_same(None) && tags.map(Some).all(is_same) {
            return;
        }
        let may_hear = connection.may_hear_of(key);
        for name in self.registered().get_mut(key).into_iter().flatten() {
            name.held.outlives(seen(before, name.reader(&connection)), self.clock.date());
            if may_hear {
                let (tenant, clock) = (name.tenant.clone(), self.clock.clone());
                connection
                    .ask(self.clock.now(), Arc::new(Notice { key: key.clone(), tenant, tries: 1, clock }));
            }
        }
    }

    fn is_at(&self, ip: &str) -> bool {
        self.connection.upgrade().is_some_and(|connection| connection.ip == ip)
    }

    fn shown(&self, key: &ConfigKey, config: Option<&Config>) -> Option<Heard> {
        let (connection, registered) = (self.connection.upgrade()?, self.registered());
        let name = registered.get(key)?.first()?;
        let holding = Some(name.held.judged(config, name.reader(&connection)));
        Some(Heard { key: key.clone(), ip: connection.ip.to_string(), md5: name.said.to_string(), holding })
    }
}

/// `ConfigChangeNotifyRequest`, which prompts the client to fetch the configuration.
#[derive(Clone)]
struct Notice {
    key: ConfigKey,
    /// As spelled by the client.
    tenant: Option<ArcStr>,
    tries: u8,
    clock: Clock,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Noticed<'a> {
    data_id: &'a str,
    group: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<&'a str>,
}

impl std::fmt::Debug for Notice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ChangeNotification").field("key", &self.key).finish_non_exhaustive()
    }
}

impl Question for Notice {
    fn framed(&self, id: u64, _: &Connection) -> (Bytes, Bytes) {
        let (data_id, group) = (self.key.data_id(), self.key.group());
        let noticed = Noticed { data_id, group, tenant: self.tenant.as_deref() };
        (asked("ConfigChangeNotifyRequest", "config", id, &noticed), Bytes::new())
    }

    /// Retries until the attempt limit is reached.
    fn not_taken<'a>(self: Arc<Self>, by: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        if self.tries < TRIES {
            by.ask(self.clock.now(), Arc::new(Self { tries: self.tries + 1, ..Self::clone(&self) }));
        }
        Box::pin(std::future::ready(()))
    }
}
