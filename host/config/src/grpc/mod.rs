//! gRPC handlers that query, publish and remove configurations.
//!
//! Source: Nacos `com.alibaba.nacos.config.server.remote`.

mod listen;
mod watch;

use crate::guards::{GuardError, Guards};
use crate::http::{code_of, kind};
use crate::{Author, Configs, Publication, PublishError, ReadError};
use arcstr::ArcStr;
use dashmap::DashMap;
use futures_util::future::BoxFuture;
use listen::Subscriber;
use muster_base::clock::Clock;
use muster_base::incident::incident;
use muster_core::access::Thing;
use muster_core::config::{ConfigKey, Given, GrayRule, Reader, parse_tags};
use muster_core::validate;
use muster_protocols::answers;
use muster_protocols::grpc::{
    Ask, Connection, Empty, Failure, Module, Outcome, Payload, Refusal, Table, codes, lenient,
};
use muster_raft::ProposeError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use watch::Watches;

/// Maximum attempts for an unacknowledged notification. The client then stays connected and catches up by
/// polling.
const TRIES: u8 = 5;

/// State of the gRPC configuration handlers, including each connection's listeners.
pub struct Listeners {
    configs: Configs,
    clock: Clock,
    subscribers: DashMap<ArcStr, Arc<Subscriber>>,
    watches: Arc<Watches>,
}

impl Listeners {
    /// Creates the service without listeners.
    pub fn new(configs: Configs, clock: Clock) -> Arc<Self> {
        let watches = Watches::of(configs.index(), &clock);
        Arc::new(Self { configs, clock, subscribers: DashMap::new(), watches })
    }

    /// Registers all configuration handlers.
    pub fn requests(self: &Arc<Self>, table: &mut Table) {
        let mut of_configs = table.of(self, Thing::Configs);
        of_configs.read("ConfigQueryRequest", "ConfigQueryResponse", answers!(query));
        of_configs.write("ConfigPublishRequest", "ConfigPublishResponse", answers!(publish));
        of_configs.write("ConfigRemoveRequest", "ConfigRemoveResponse", answers!(remove));
        of_configs.read(
            "ConfigBatchListenRequest",
            "ConfigChangeBatchListenResponse",
            answers!(listen::listen),
        );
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

/// A configuration name as sent by a client.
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
    /// Returns the validated key if the caller is authorized for it.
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

/// The fields that publish and remove requests share: the configuration, and guards at the top level of the body.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Write {
    #[serde(flatten)]
    named: Named,
    #[serde(deserialize_with = "lenient::text")]
    cas_md5: String,
    #[serde(deserialize_with = "lenient::text")]
    beta_ips: String,
    #[serde(deserialize_with = "lenient::text")]
    gray_labels: String,
    #[serde(deserialize_with = "lenient::text")]
    gray_name: String,
    #[serde(deserialize_with = "lenient::text")]
    beta: String,
    #[serde(deserialize_with = "lenient::text")]
    dry_run: String,
}

/// Collects the guards of a write from its body, from `more`, and from the request headers.
fn guards<'r>(
    ask: &'r Ask<'_, Listeners>,
    write: &'r Write,
    more: impl IntoIterator<Item = (&'r str, &'r str)>,
) -> Result<Guards<'r>, GuardError> {
    let body = [
        ("tag", write.named.tag.as_str()),
        ("casMd5", &write.cas_md5),
        ("betaIps", &write.beta_ips),
        ("grayLabels", &write.gray_labels),
        ("grayName", &write.gray_name),
        ("beta", &write.beta),
        ("dryRun", &write.dry_run),
    ];
    let headers = ask.request.metadata.iter().flat_map(|metadata| &metadata.headers);
    let headers = headers.map(|(name, value)| (name.as_str(), value.as_str()));
    Guards::read(body.into_iter().chain(more).chain(headers).map(|(name, value)| (name, value.as_bytes())))
}

/// `ConfigPublishRequest`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Publish {
    #[serde(flatten)]
    write: Write,
    #[serde(deserialize_with = "lenient::text")]
    content: String,
    addition_map: Option<BTreeMap<String, Option<String>>>,
}

/// Response to a query. Fields are never null, and `tag` is omitted because some SDKs cannot parse it
/// (C-077).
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

/// Response to a query for a missing configuration (C-076).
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

/// `errorCode` of a missing configuration. Source: Nacos `ConfigQueryResponse.CONFIG_NOT_FOUND`.
const NOT_FOUND: i32 = 300;

fn tag<'r>(request: &'r Payload, named: &'r Named) -> (Option<&'r str>, Option<&'r str>) {
    let text = |text: &'r str| Some(text.trim()).filter(|text| !text.is_empty());
    (request.header("Vipserver-Tag").and_then(text), text(&named.tag))
}

/// Returns the author of a change: the authenticated user, or else the claimed name.
fn author(ask: &Ask<'_, Listeners>, said: Option<&str>) -> Author {
    Author::new(ask.who.name().or(said), &ask.connection.ip)
}

/// Returns the connection's reader attributes, except tags, which arrive per request.
fn reader(connection: &Connection) -> Reader<'_> {
    Reader { ip: &connection.ip, labels: connection.setup().map(|setup| &setup.labels), ..Reader::default() }
}

/// `ConfigQueryRequest`.
async fn query(ask: &Ask<'_, Listeners>, named: Named) -> Outcome {
    let (tag, wanted_tag) = tag(ask.request, &named);
    let reader = Reader { tag, wanted_tag, ..reader(ask.connection) };
    let key = named.key(ask)?;
    let found = ask.app.configs.read(&key, reader).await?;
    let found = found.as_ref().and_then(|found| Some((found, found.version()?)));
    // A version requested by explicit tag is not the one that the client runs with.
    if let (None, Some(subscriber)) = (wanted_tag, ask.app.subscribers.get(&ask.connection.id)) {
        subscriber.is_sent(&key, found.map(|(_, version)| version.md5));
    }
    let Some((found, version)) = found else {
        let message = "config data not exist";
        let (result_code, error_code) = (codes::FAIL, NOT_FOUND);
        let missing =
            Missing { result_code, error_code, message, last_modified: 0, beta: false, success: false };
        return Ok(Payload::json(ask.answer, &missing).into());
    };
    let queried = |content| Queried {
        content,
        md5: version.md5.to_string(),
        content_type: version.kind.word(),
        encrypted_data_key: &version.encrypted_key,
        last_modified: version.modified.0,
        beta: matches!(found.rule(), Some(GrayRule::Beta(_))),
    };
    match found.text.json() {
        Some(json) => ask.reply_around(queried(""), "content", json),
        None => Ok(ask.reply(queried(found.text()))),
    }
}

/// `ConfigPublishRequest`.
async fn publish(ask: &Ask<'_, Listeners>, request: Publish) -> Outcome {
    let Publish { write, content, addition_map } = request;
    let key = write.named.key(ask)?;
    let more = addition_map.unwrap_or_default();
    let raw = |name: &str| more.get(name)?.as_deref();
    let said = |name: &str| raw(name).map(str::trim).filter(|text| !text.is_empty());
    let given = Given {
        kind: kind(said("type"), &key),
        app: raw("appName").map(Into::into),
        tags: raw("config_tags").map(parse_tags),
        description: raw("desc").map(Into::into),
        usage: raw("use").map(Into::into),
        effect: raw("effect").map(Into::into),
        schema: raw("schema").map(Into::into),
        encrypted_key: raw("encryptedDataKey").unwrap_or_default().into(),
    };
    let fields = more.iter().filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)));
    let (gray, only_if) = guards(ask, &write, fields)?.for_publish()?;
    let by = author(ask, said("src_user"));
    ask.app.configs.publish(Publication { key, text: content, given, gray, only_if }, by).await?;
    Ok(ask.reply(Empty {}))
}

/// `ConfigRemoveRequest`.
async fn remove(ask: &Ask<'_, Listeners>, write: Write) -> Outcome {
    let (key, gray) = (write.named.key(ask)?, guards(ask, &write, [])?.for_delete()?);
    ask.app.configs.remove(key, gray, author(ask, None)).await?;
    Ok(ask.reply(Empty {}))
}

impl From<GuardError> for Refusal {
    fn from(error: GuardError) -> Self {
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
            // After this code SDKs connect to another member.
            ReadError::NotCurrent => {
                return Self::Error(Failure::fixed(codes::UNREGISTERED, error.to_string()));
            }
        })
    }
}
