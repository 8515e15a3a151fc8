//! Configurations over gRPC: asking, publishing, removing, and telling those who listen.
//! Source: Nacos `com.alibaba.nacos.config.server.remote`.

mod watch;

use crate::http::{NoLabels, code_of, gray_labels, kind};
use crate::{Author, Configs, Index, Listener, Listening, Publication, PublishError, ReadError, seen};
use arcstr::ArcStr;
use bytes::Bytes;
use dashmap::DashMap;
use futures_util::future::BoxFuture;
use muster_base::clock::Clock;
use muster_base::incident::incident;
use muster_core::access::Thing;
use muster_core::config::{Config, ConfigKey, Given, GrayRule, Reader, listed};
use muster_core::validate;
use muster_protocols::answers;
use muster_protocols::grpc::{
    Ask, Connection, Empty, Failure, Module, Outcome, Payload, Question, Refusal, Table, asked, codes,
    lenient,
};
use muster_raft::ProposeError;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use watch::Watches;

/// Times that a client is told of a change it does not acknowledge. It asks by itself, later, and stays connected.
const TRIES: u8 = 5;
/// Configurations that one connection may listen to. Source: SDKs open another connection for every 3,000.
const MOST: usize = 20_000;

/// What requests work on: the centre, and which connection listens to what.
pub struct Listeners {
    configs: Configs,
    clock: Clock,
    subscribers: DashMap<ArcStr, Arc<Subscriber>>,
    watches: Arc<Watches>,
}

impl Listeners {
    /// Nobody listens yet.
    pub fn new(configs: Configs, clock: Clock) -> Arc<Self> {
        let watches = Watches::of(configs.index(), &clock);
        Arc::new(Self { configs, clock, subscribers: DashMap::new(), watches })
    }

    /// Adds all requests about configurations.
    pub fn requests(self: &Arc<Self>, table: &mut Table) {
        let mut of_configs = table.of(self, Thing::Configs);
        of_configs.read("ConfigQueryRequest", "ConfigQueryResponse", answers!(query));
        of_configs.write("ConfigPublishRequest", "ConfigPublishResponse", answers!(publish));
        of_configs.write("ConfigRemoveRequest", "ConfigRemoveResponse", answers!(remove));
        of_configs.read("ConfigBatchListenRequest", "ConfigChangeBatchListenResponse", answers!(listen));
        of_configs.read("ConfigFuzzyWatchRequest", "ConfigFuzzyWatchResponse", answers!(watch::watch));
    }
}

impl Module for Listeners {
    fn goes<'a>(&'a self, connection: &'a Arc<Connection>, _: bool) -> BoxFuture<'a, ()> {
        if let Some((_, subscriber)) = self.subscribers.remove(&connection.id) {
            subscriber.leave_all(self.configs.index());
        }
        self.watches.forget(&connection.id);
        Box::pin(std::future::ready(()))
    }
}

/// A configuration as a client names it.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Named {
    #[serde(deserialize_with = "lenient::text")]
    data_id: String,
    #[serde(deserialize_with = "lenient::text")]
    group: String,
    #[serde(deserialize_with = "lenient::text")]
    tenant: String,
    #[serde(deserialize_with = "lenient::text")]
    tag: String,
}

impl Named {
    /// The configuration, if whoever asks may do with it what he asks for.
    fn key(&self, ask: &Ask<'_, Listeners>) -> Result<ConfigKey, Refusal> {
        let key = self.named()?;
        ask.allow(&key)?;
        Ok(key)
    }

    fn named(&self) -> Result<ConfigKey, Refusal> {
        let required = |name, text: &str| match text.trim() {
            "" => Err(Refusal::Own(invalid(format!("Required parameter '{name}' is not present")))),
            _ => Ok(()),
        };
        required("dataId", &self.data_id)?;
        required("group", &self.group)?;
        validate::data_id(self.data_id.trim())?;
        validate::group(self.group.trim())?;
        validate::namespace(self.tenant.trim())?;
        Ok(ConfigKey::new(&self.tenant, &self.group, &self.data_id))
    }
}

fn invalid(message: impl Into<String>) -> Failure {
    Failure { result_code: codes::FAIL, error_code: codes::INVALID, message: message.into() }
}

/// `ConfigPublishRequest`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Publish {
    #[serde(flatten)]
    named: Named,
    #[serde(deserialize_with = "lenient::text")]
    content: String,
    #[serde(deserialize_with = "lenient::text")]
    cas_md5: String,
    addition_map: Option<BTreeMap<String, Option<String>>>,
}

/// `ConfigBatchListenRequest`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Listen {
    #[serde(deserialize_with = "lenient::yes")]
    listen: bool,
    config_listen_contexts: Vec<Context>,
}

impl Default for Listen {
    fn default() -> Self {
        Self { listen: true, config_listen_contexts: Vec::new() }
    }
}

/// A configuration that a client has.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Context {
    #[serde(flatten)]
    named: Named,
    #[serde(deserialize_with = "lenient::text")]
    md5: String,
}

/// What a client is answered that asks for a configuration. Fields are never null, and there is a `tag` for nobody: some
/// SDKs cannot read it (C-077).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Queried<'a> {
    content: &'a str,
    md5: String,
    content_type: &'static str,
    encrypted_data_key: &'a str,
    last_modified: u64,
    beta: bool,
}

/// There is none (C-076).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Missing {
    result_code: i32,
    error_code: i32,
    message: &'static str,
    last_modified: u64,
    beta: bool,
    success: bool,
}

/// `errorCode` of a configuration that is not there. Source: Nacos `ConfigQueryResponse.CONFIG_NOT_FOUND`.
const NOT_FOUND: i32 = 300;

fn tag<'r>(request: &'r Payload, named: &'r Named) -> (Option<&'r str>, Option<&'r str>) {
    let text = |text: &'r str| Some(text.trim()).filter(|text| !text.is_empty());
    (request.header("Vipserver-Tag").and_then(text), text(&named.tag))
}

/// Who changes something: who he is, or whom he says he is where nobody has to show it.
fn author(ask: &Ask<'_, Listeners>, said: Option<&str>) -> Author {
    Author { user: ask.who.name().or(said).map(Into::into), ip: (*ask.connection.ip).into() }
}

/// Who is at the other end, but for tags: those come with each request.
fn reader(connection: &Connection) -> Reader<'_> {
    Reader { ip: &connection.ip, labels: connection.setup().map(|setup| &setup.labels), ..Reader::default() }
}

/// `ConfigQueryRequest`.
async fn query(ask: &Ask<'_, Listeners>, named: Named) -> Outcome {
    let (tag, wanted_tag) = tag(ask.request, &named);
    let reader = Reader { tag, wanted_tag, ..reader(ask.connection) };
    let found = ask.app.configs.read(&named.key(ask)?, reader).await?;
    let Some((found, version)) = found.as_ref().and_then(|found| Some((found, found.version()?))) else {
        let message = "config data not exist";
        let (result_code, error_code) = (codes::FAIL, NOT_FOUND);
        let missing =
            Missing { result_code, error_code, message, last_modified: 0, beta: false, success: false };
        return Ok(Payload::json(ask.answer, &missing));
    };
    Ok(ask.reply(Queried {
        content: found.text(),
        md5: version.md5.to_string(),
        content_type: version.kind.word(),
        encrypted_data_key: &version.encrypted_key,
        last_modified: version.modified.0,
        beta: matches!(found.rule(), Some(GrayRule::Beta(_))),
    }))
}

/// `ConfigPublishRequest`.
async fn publish(ask: &Ask<'_, Listeners>, request: Publish) -> Outcome {
    let Publish { named, content, cas_md5, addition_map } = request;
    let key = named.key(ask)?;
    let more = addition_map.unwrap_or_default();
    let raw = |name: &str| more.get(name)?.as_deref();
    let said = |name: &str| raw(name).map(str::trim).filter(|text| !text.is_empty());
    let given = Given {
        kind: kind(said("type"), &key),
        app: raw("appName").map(Into::into),
        tags: raw("config_tags").map(listed),
        description: raw("desc").map(Into::into),
        usage: raw("use").map(Into::into),
        effect: raw("effect").map(Into::into),
        schema: raw("schema").map(Into::into),
        encrypted_key: raw("encryptedDataKey").unwrap_or_default().into(),
    };
    let tag = said("tag").map(|tag| GrayRule::Tag(tag.into()));
    let labels = said("grayLabels").map(gray_labels).transpose()?;
    let gray = said("betaIps").and_then(GrayRule::beta).or(tag).or(labels);
    let only_if = Some(cas_md5.trim().to_owned()).filter(|md5| !md5.is_empty());
    let by = author(ask, said("src_user"));
    ask.app.configs.publish(Publication { key, text: content, given, gray, only_if }, by).await?;
    Ok(ask.reply(Empty {}))
}

/// `ConfigRemoveRequest`.
async fn remove(ask: &Ask<'_, Listeners>, named: Named) -> Outcome {
    let gray = tag(ask.request, &named).1.map(|tag| GrayRule::Tag(tag.into()).name());
    ask.app.configs.remove(named.key(ask)?, gray, author(ask, None)).await?;
    Ok(ask.reply(Empty {}))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Changed<'a> {
    changed_configs: Vec<Place<'a>>,
}

/// A configuration as the client itself named it (C-083).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Place<'a> {
    group: &'a str,
    data_id: &'a str,
    tenant: &'a str,
}

/// `ConfigBatchListenRequest`: registers before it compares, so that no change falls in between.
async fn listen(ask: &Ask<'_, Listeners>, request: Listen) -> Outcome {
    let Listen { listen, config_listen_contexts: contexts } = request;
    let keys = contexts.iter().map(|context| Ok((context, context.named.named()?)));
    let keys: Vec<(&Context, ConfigKey)> = keys.collect::<Result<_, Refusal>>()?;
    // Nothing is said of what the client may not read: to him it never changes.
    let (allowed, others): (Vec<_>, Vec<_>) =
        keys.into_iter().partition(|(_, key)| !listen || ask.allow(key).is_ok());
    if let (true, Some((_, first))) = (allowed.is_empty(), others.first()) {
        ask.allow(first)?;
    }
    let (connection, index) = (ask.connection, ask.app.configs.index());
    let new = || Subscriber::new(index, connection, ask.app.clock.clone());
    let listener = ask.app.subscribers.entry(connection.id.clone()).or_insert_with(new).clone();
    let mut changed = Vec::new();
    for (context, key) in allowed {
        if !listen {
            listener.leave(index, &key);
            continue;
        }
        let tenant = Some(context.named.tenant.as_str()).filter(|tenant| !tenant.trim().is_empty());
        if !listener.join(index, &key, tenant, &context.md5) {
            let text = format!("a connection listens to {MOST} configurations at most");
            return Err(Refusal::Own(Failure { error_code: codes::OVER_THRESHOLD, ..invalid(text) }));
        }
        let reader = Reader { tag: ask.request.header("Vipserver-Tag"), ..reader(connection) };
        if index.md5(&key, reader) != context.md5 {
            let Named { group, data_id, tenant, .. } = &context.named;
            changed.push(Place { group, data_id, tenant });
        }
    }
    if connection.is_over() {
        // It ended meanwhile, perhaps before there was anything to forget.
        ask.app.goes(connection, false).await;
    }
    Ok(ask.reply(Changed { changed_configs: changed }))
}

/// A connection that listens.
struct Subscriber {
    number: u64,
    connection: Weak<Connection>,
    clock: Clock,
    registered: Mutex<HashMap<ConfigKey, Vec<Registered>>>,
}

impl std::fmt::Debug for Subscriber {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Subscriber").field("number", &self.number).finish_non_exhaustive()
    }
}

/// A configuration as the client wrote it.
struct Registered {
    /// none when it was blank; a client looks for what it is told under the name that it gave (C-085, C-086)
    tenant: Option<ArcStr>,
    md5: String,
}

impl Subscriber {
    fn new(index: &Index, connection: &Arc<Connection>, clock: Clock) -> Arc<Self> {
        let connection = Arc::downgrade(connection);
        Arc::new(Self { number: index.draw(), connection, clock, registered: Mutex::default() })
    }

    fn registered(&self) -> MutexGuard<'_, HashMap<ConfigKey, Vec<Registered>>> {
        self.registered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// False when it listens to as much as it may.
    fn join(self: &Arc<Self>, index: &Index, key: &ConfigKey, tenant: Option<&str>, md5: &str) -> bool {
        let mut registered = self.registered();
        if registered.len() >= MOST && !registered.contains_key(key) {
            return false;
        }
        let names = registered.entry(key.clone()).or_default();
        names.retain(|name| name.tenant.as_deref() != tenant);
        names.reserve_exact(1); // hardly ever a second one
        names.push(Registered { tenant: tenant.map(Into::into), md5: md5.to_owned() });
        drop(registered);
        index.listen(key, self.number, self.clone());
        true
    }

    fn leave(&self, index: &Index, key: &ConfigKey) {
        self.registered().remove(key);
        index.leave(key, self.number);
    }

    /// Its connection has ended.
    fn leave_all(&self, index: &Index) {
        let registered = std::mem::take(&mut *self.registered());
        registered.keys().for_each(|key| index.leave(key, self.number));
    }
}

impl Listener for Subscriber {
    /// What the client registered with does not count: it may not register again after each change (C-091).
    fn changed(&self, key: &ConfigKey, before: Option<&Config>, after: Option<&Config>) {
        let Some(connection) = self.connection.upgrade() else { return };
        // The tag of a client comes with its requests: whoever may have one is told of changes for any.
        let is_same = |tag: Option<&str>| {
            let reader = Reader { tag, ..reader(&connection) };
            seen(before, reader) == seen(after, reader)
        };
        let tags = [before, after].into_iter().flatten().flat_map(|config| config.gray.values());
        let tags = tags.filter_map(|gray| match &gray.rule {
            GrayRule::Tag(tag) => Some(&**tag),
            GrayRule::Beta(_) | GrayRule::Labels(_) => None,
        });
        if (is_same(None) && tags.map(Some).all(is_same)) || !connection.may_hear_of(key) {
            return;
        }
        for name in self.registered().get(key).into_iter().flatten() {
            let notice =
                Notice { key: key.clone(), tenant: name.tenant.clone(), tries: 1, clock: self.clock.clone() };
            connection.ask(self.clock.now(), Arc::new(notice));
        }
    }

    fn shown(&self, key: &ConfigKey) -> Option<Listening> {
        let md5 = self.registered().get(key)?.first()?.md5.clone();
        Some(Listening { ip: self.connection.upgrade()?.ip.to_string(), md5 })
    }
}

/// `ConfigChangeNotifyRequest`: something changed, and the client is to ask what.
#[derive(Clone)]
struct Notice {
    key: ConfigKey,
    /// as the client wrote it
    tenant: Option<ArcStr>,
    /// how often it was sent
    tries: u8,
    clock: Clock,
}

/// What it says.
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
        f.debug_struct("Notice").field("key", &self.key).finish_non_exhaustive()
    }
}

impl Question for Notice {
    fn framed(&self, id: u64, _: &Connection) -> (Bytes, Bytes) {
        let (data_id, group) = (self.key.data_id(), self.key.group());
        let noticed = Noticed { data_id, group, tenant: self.tenant.as_deref() };
        (asked("ConfigChangeNotifyRequest", "config", id, &noticed), Bytes::new())
    }

    /// It is sent again, until that was done often enough.
    fn not_taken<'a>(self: Arc<Self>, by: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        if self.tries < TRIES {
            by.ask(self.clock.now(), Arc::new(Self { tries: self.tries + 1, ..Self::clone(&self) }));
        }
        Box::pin(std::future::ready(()))
    }
}

impl From<NoLabels> for Refusal {
    fn from(error: NoLabels) -> Self {
        Self::Own(invalid(error.to_string()))
    }
}

impl From<PublishError> for Refusal {
    fn from(error: PublishError) -> Self {
        Self::Own(match error {
            PublishError::Unfit(unfit) => invalid(unfit.to_string()),
            PublishError::Syntax { .. } => invalid(error.to_string()),
            PublishError::Over(over) => Failure::fixed(code_of(&over).number.cast_signed(), over.to_string()),
            PublishError::Conflict | PublishError::TooMany | PublishError::Judge | PublishError::Torn => {
                Failure::fixed(codes::FAIL, error.to_string())
            }
            PublishError::Propose(error) => Failure::fixed(codes::FAIL, told(&error)),
        })
    }
}

fn told(error: &ProposeError) -> String {
    if error.is_internal() { incident(error) } else { error.to_string() }
}

impl From<ReadError> for Refusal {
    fn from(error: ReadError) -> Self {
        Self::Own(match error {
            ReadError::Get(error) => Failure::fixed(codes::FAIL, incident(&error)),
            ReadError::Busy => invalid(error.to_string()),
        })
    }
}
