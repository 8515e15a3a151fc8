//! gRPC handlers that query, publish and remove configurations.
//!
//! Source: Nacos `com.alibaba.nacos.config.server.remote`.

mod listen;
mod listener;
mod unconfirmed;
mod watch;

use crate::guards::{GuardError, WriteGuards};
use crate::http::{kind, quota_error_code};
use crate::{Author, ConfigService, Publication, PublishError, ReadError};
use arcstr::ArcStr;
use dashmap::DashMap;
use futures_util::future::BoxFuture;
use listener::ConnectionListener;
use muster_base::clock::Clock;
use muster_core::access::ResourceKind;
use muster_core::config::{ConfigKey, ConfigReader, GrayRule, PublishMetadata, parse_tags};
use muster_core::model::name_rules::NameRules;
use muster_core::model::validate;
use muster_protocols::grpc::{
    Connection, ConnectionObserver, EmptyBody, GrpcContext, GrpcFailure, GrpcResult, GrpcRouteTable,
    HandlerError, Payload, ResourceUse, UsedResource, codes,
};
use muster_protocols::grpc_handler;
use muster_protocols::incident::incident;
use muster_protocols::lenient;
use muster_raft::ProposeError;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use watch::FuzzyWatches;

/// Maximum size of the `additionMap` of a publish request, well above the limits of its fields together.
const MAX_ADDITION_BYTES: usize = 1 << 20;

/// Maximum attempts for an unacknowledged notification. The client then stays connected and catches up by
/// polling.
const MAX_NOTIFY_ATTEMPTS: u8 = 5;
const REMINDER_INTERVAL: Duration = Duration::from_secs(1);
const RELEASE_INTERVAL: Duration = Duration::from_millis(500);

/// State of the gRPC configuration handlers, including each connection's listeners.
pub struct ConfigGrpcService {
    configs: ConfigService,
    clock: Clock,
    listeners: DashMap<ArcStr, Arc<ConnectionListener>>,
    watches: Arc<FuzzyWatches>,
}

impl ConfigGrpcService {
    /// Creates the service without listeners.
    pub fn new(configs: ConfigService, clock: Clock) -> Arc<Self> {
        let watches = FuzzyWatches::new(configs.index(), &clock);
        Arc::new(Self { configs, clock, listeners: DashMap::new(), watches })
    }

    /// Repeats notifications that clients may have forgotten or were denied, until it is dropped.
    pub async fn remind_listeners(self: Arc<Self>) {
        loop {
            tokio::time::sleep(REMINDER_INTERVAL).await;
            for listener in &self.listeners {
                listener.remind();
                listener.retry_denied();
            }
        }
    }

    /// Sends the notifications that were withheld whenever this member has caught up, until it is dropped.
    pub async fn release_listeners(self: Arc<Self>) {
        let catch_up = &self.configs.catch_up;
        loop {
            tokio::time::sleep(RELEASE_INTERVAL).await;
            let waiting = self.listeners.iter().filter(|listener| listener.may_be_ahead());
            let waiting: Vec<_> = waiting.map(|listener| listener.clone()).collect();
            if !waiting.is_empty() && catch_up.confirm(catch_up.arrival()).await {
                waiting.iter().for_each(|listener| listener.release(self.configs.index()));
            }
        }
    }

    /// Fails if this member may be behind a client whose listeners have been running.
    async fn ensure_caught_up_with(&self, connection: &Connection) -> Result<(), HandlerError> {
        let catch_up = &self.configs.catch_up;
        let listener = self.listeners.get(&connection.id).map(|listener| listener.clone());
        let arrival = listener.as_ref().map_or_else(|| catch_up.arrival(), |listener| listener.arrival);
        if catch_up.confirm_for_request(arrival).await {
            return Ok(());
        }
        if let Some(listener) = listener {
            listener.set_listened_before();
        }
        let reason =
            "this member may have older configurations than the client; changes follow once it has caught up";
        Err(HandlerError::Typed(GrpcFailure::with_error_code(codes::FAIL, reason)))
    }

    /// Registers all configuration handlers.
    pub fn register_handlers(self: &Arc<Self>, table: &mut GrpcRouteTable) {
        let mut handlers = table.scope(self, ResourceKind::Configs);
        handlers.read("ConfigQueryRequest", "ConfigQueryResponse", grpc_handler!(query));
        handlers.write("ConfigPublishRequest", "ConfigPublishResponse", grpc_handler!(publish));
        handlers.write("ConfigRemoveRequest", "ConfigRemoveResponse", grpc_handler!(remove));
        handlers.read(
            "ConfigBatchListenRequest",
            "ConfigChangeBatchListenResponse",
            grpc_handler!(listen::listen),
        );
        handlers.read("ConfigFuzzyWatchRequest", "ConfigFuzzyWatchResponse", grpc_handler!(watch::watch));
    }
}

impl ConnectionObserver for ConfigGrpcService {
    fn uses<'a>(&'a self, connections: &'a [ArcStr]) -> BoxFuture<'a, Option<Vec<ResourceUse>>> {
        let mut uses = Vec::new();
        for id in connections {
            let listener = self.listeners.get(id).map(|listener| listener.value().clone());
            let keys = listener.map(|listener| listener.keys()).unwrap_or_default();
            uses.extend(keys.into_iter().map(|key| (id.clone(), UsedResource::Listener(key))));
            let watch = |pattern| (id.clone(), UsedResource::Watch(ResourceKind::Configs, pattern));
            uses.extend(self.watches.patterns_of(id).into_iter().map(watch));
        }
        Box::pin(std::future::ready(Some(uses)))
    }

    fn on_disconnect<'a>(&'a self, connection: &'a Arc<Connection>, _: bool) -> BoxFuture<'a, ()> {
        if let Some((_, listener)) = self.listeners.remove(&connection.id) {
            listener.unregister_all(self.configs.index());
        }
        self.watches.remove_connection(&connection.id);
        Box::pin(std::future::ready(()))
    }
}

/// A configuration name as sent by a client.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ConfigName {
    #[serde(deserialize_with = "lenient::text")]
    data_id: String,
    #[serde(deserialize_with = "lenient::text")]
    group: String,
    #[serde(deserialize_with = "lenient::text")]
    tenant: String,
    #[serde(deserialize_with = "lenient::text")]
    tag: String,
}

fn validated_key(tenant: &str, group: &str, data_id: &str) -> Result<ConfigKey, HandlerError> {
    let required = |name, text: &str| match text.trim() {
        "" => Err(HandlerError::Typed(invalid(format!("Required parameter '{name}' is not present")))),
        _ => Ok(()),
    };
    required("dataId", data_id)?;
    required("group", group)?;
    NameRules::Relaxed.config(group.trim(), data_id.trim())?;
    validate::namespace(tenant.trim())?;
    Ok(ConfigKey::new(tenant, group, data_id))
}

fn invalid(message: impl Into<String>) -> GrpcFailure {
    GrpcFailure { result_code: codes::FAIL, error_code: codes::INVALID, message: message.into() }
}

/// `ConfigPublishRequest` and `ConfigRemoveRequest`. It repeats the fields of [`ConfigName`], because
/// `#[serde(flatten)]` would copy all unknown fields into a tree of 16 times their size.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct WriteRequest {
    #[serde(deserialize_with = "lenient::text")]
    data_id: String,
    #[serde(deserialize_with = "lenient::text")]
    group: String,
    #[serde(deserialize_with = "lenient::text")]
    tenant: String,
    #[serde(deserialize_with = "lenient::text")]
    tag: String,
    #[serde(deserialize_with = "lenient::text")]
    content: String,
    /// Parsed once its size is checked.
    addition_map: Option<Box<RawValue>>,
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

impl WriteRequest {
    /// Returns the validated key if the caller is authorized for it.
    fn authorized_key(&self, ctx: &GrpcContext<'_, ConfigGrpcService>) -> Result<ConfigKey, HandlerError> {
        let key = validated_key(&self.tenant, &self.group, &self.data_id)?;
        ctx.authorize(&key)?;
        Ok(key)
    }

    fn additions(&self) -> Result<BTreeMap<String, Option<String>>, HandlerError> {
        let json = self.addition_map.as_deref().map_or("{}", RawValue::get);
        if json.len() > MAX_ADDITION_BYTES {
            return Err(HandlerError::Typed(invalid(format!(
                "additionMap is larger than {MAX_ADDITION_BYTES} bytes"
            ))));
        }
        serde_json::from_str(json)
            .map_err(|error| HandlerError::Typed(invalid(format!("additionMap is malformed: {error}"))))
    }
}

/// Collects the guards of a write from its body, from `extra`, and from the request headers.
fn guards<'r>(
    ctx: &'r GrpcContext<'_, ConfigGrpcService>,
    write: &'r WriteRequest,
    extra: impl IntoIterator<Item = (&'r str, &'r str)>,
) -> Result<WriteGuards<'r>, GuardError> {
    let body = [
        ("tag", write.tag.as_str()),
        ("casMd5", &write.cas_md5),
        ("betaIps", &write.beta_ips),
        ("grayLabels", &write.gray_labels),
        ("grayName", &write.gray_name),
        ("beta", &write.beta),
        ("dryRun", &write.dry_run),
    ];
    let headers = ctx.request.metadata.iter().flat_map(|metadata| &metadata.headers);
    let headers = headers.map(|(name, value)| (name.as_str(), value.as_str()));
    WriteGuards::read(
        body.into_iter().chain(extra).chain(headers).map(|(name, value)| (name, value.as_bytes())),
    )
}

/// Response to a query. Fields are never null, and `tag` is omitted because some SDKs cannot parse it
/// (C077).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueryResponse<'a> {
    content: &'a str,
    md5: String,
    content_type: &'static str,
    encrypted_data_key: &'a str,
    last_modified: u64,
    beta: bool,
}

/// Response to a query for a missing configuration (C076).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct NotFoundResponse {
    result_code: i32,
    error_code: i32,
    message: &'static str,
    last_modified: u64,
    beta: bool,
    success: bool,
}

/// `errorCode` of a missing configuration. Source: Nacos `ConfigQueryResponse.CONFIG_NOT_FOUND`.
const NOT_FOUND: i32 = 300;

fn tag<'r>(request: &'r Payload, name: &'r ConfigName) -> (Option<&'r str>, Option<&'r str>) {
    let text = |text: &'r str| Some(text.trim()).filter(|text| !text.is_empty());
    (request.header("Vipserver-Tag").and_then(text), text(&name.tag))
}

/// Returns the author of a change: the authenticated user, or else the claimed name.
fn author(ctx: &GrpcContext<'_, ConfigGrpcService>, claimed: Option<&str>) -> Author {
    Author::of(&ctx.principal, claimed, &ctx.connection.ip)
}

/// Returns the connection's reader attributes, except tags, which arrive per request.
fn reader(connection: &Connection) -> ConfigReader<'_> {
    ConfigReader {
        ip: connection.client_ip(),
        labels: connection.setup().map(|setup| &setup.labels),
        ..ConfigReader::default()
    }
}

/// `ConfigQueryRequest`.
async fn query(ctx: &GrpcContext<'_, ConfigGrpcService>, name: ConfigName) -> GrpcResult {
    let (tag, required_tag) = tag(ctx.request, &name);
    let reader = ConfigReader { tag, required_tag, ..reader(ctx.connection) };
    let key = validated_key(&name.tenant, &name.group, &name.data_id)?;
    ctx.authorize(&key)?;
    // The Java SDK marks the read that updates a running listener.
    // The notification may have come from another member.
    if ctx.request.header("notify").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        ctx.app.ensure_caught_up_with(ctx.connection).await?;
    }
    let found = ctx.app.configs.read(&key, reader).await?;
    let found = found.as_ref().and_then(|found| Some((found, found.version()?)));
    // A version requested by explicit tag is not the one that the client runs with.
    if let (None, Some(listener)) = (required_tag, ctx.app.listeners.get(&ctx.connection.id)) {
        listener.record_sent(&key, found.map(|(_, version)| version.md5));
    }
    let Some((found, version)) = found else {
        let message = "config data not exist";
        let result_code = codes::FAIL;
        let error_code = NOT_FOUND;
        let missing = NotFoundResponse {
            result_code,
            error_code,
            message,
            last_modified: 0,
            beta: false,
            success: false,
        };
        return Ok(Payload::json(ctx.response_type, &missing).into());
    };
    let response = |content| QueryResponse {
        content,
        md5: version.md5.to_string(),
        content_type: version.kind.as_str(),
        encrypted_data_key: &version.encrypted_key,
        last_modified: version.modified.0,
        beta: matches!(found.rule(), Some(GrayRule::Beta(_))),
    };
    match found.content.json() {
        Some(json) => ctx.reply_spliced(response(""), "content", json),
        None => Ok(ctx.reply(response(found.content()))),
    }
}

/// `ConfigPublishRequest`.
async fn publish(ctx: &GrpcContext<'_, ConfigGrpcService>, write: WriteRequest) -> GrpcResult {
    let key = write.authorized_key(ctx)?;
    let extra = write.additions()?;
    let raw = |name: &str| extra.get(name)?.as_deref();
    let trimmed = |name: &str| raw(name).map(str::trim).filter(|text| !text.is_empty());
    let metadata = PublishMetadata {
        kind: kind(trimmed("type"), &key),
        app: raw("appName").map(Into::into),
        tags: raw("config_tags").map(parse_tags),
        description: raw("desc").map(Into::into),
        usage: raw("use").map(Into::into),
        effect: raw("effect").map(Into::into),
        schema: raw("schema").map(Into::into),
        encrypted_key: raw("encryptedDataKey").unwrap_or_default().into(),
        ..PublishMetadata::default()
    };
    let fields = extra.iter().filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)));
    let (gray, cas_md5) = guards(ctx, &write, fields)?.for_publish()?;
    let publisher = author(ctx, trimmed("src_user"));
    ctx.app
        .configs
        .publish(Publication { key, content: write.content, metadata, gray, cas_md5 }, publisher)
        .await?;
    Ok(ctx.reply(EmptyBody {}))
}

/// `ConfigRemoveRequest`.
async fn remove(ctx: &GrpcContext<'_, ConfigGrpcService>, write: WriteRequest) -> GrpcResult {
    let key = write.authorized_key(ctx)?;
    let gray = guards(ctx, &write, [])?.for_delete()?;
    ctx.app.configs.remove(key, gray, author(ctx, None)).await?;
    Ok(ctx.reply(EmptyBody {}))
}

impl From<GuardError> for HandlerError {
    fn from(error: GuardError) -> Self {
        Self::Typed(invalid(error.to_string()))
    }
}

impl From<PublishError> for HandlerError {
    fn from(error: PublishError) -> Self {
        Self::Typed(match error {
            PublishError::Name(problem) => return problem.into(),
            PublishError::Invalid(invalid_config) => invalid(invalid_config.to_string()),
            PublishError::Syntax { .. }
            | PublishError::BreaksSyntax { .. }
            | PublishError::Validation(_)
            | PublishError::ReadOnly(_)
            | PublishError::ApprovalRequired(_) => invalid(error.to_string()),
            PublishError::Quota(exceeded) => GrpcFailure::with_error_code(
                quota_error_code(&exceeded).number.cast_signed(),
                exceeded.to_string(),
            ),
            PublishError::Read(error) => return error.into(),
            PublishError::Conflict
            | PublishError::InEdit(..)
            | PublishError::ListedTwice
            | PublishError::ChangeTooLarge
            | PublishError::NotFound
            | PublishError::VersionConflict
            | PublishError::ApprovalDenied(_)
            | PublishError::ReasonRequired
            | PublishError::ProposalUnknown
            | PublishError::ProposalOutdated
            | PublishError::ProposalExists
            | PublishError::TooManyProposals
            | PublishError::Secret(_)
            | PublishError::TooManyGrayVersions
            | PublishError::TaskFailed
            | PublishError::IncompleteUpload => GrpcFailure::with_error_code(codes::FAIL, error.to_string()),
            PublishError::Propose(error) => GrpcFailure::with_error_code(codes::FAIL, client_message(&error)),
        })
    }
}

fn client_message(error: &ProposeError) -> String {
    if error.is_internal() { incident(error) } else { error.to_string() }
}

impl From<ReadError> for HandlerError {
    fn from(error: ReadError) -> Self {
        Self::Typed(match error {
            ReadError::Get(error) => GrpcFailure::with_error_code(codes::FAIL, incident(&error)),
            // SDKs then use their snapshot. Another member may not have the key either.
            ReadError::KeyMissing { .. } | ReadError::NotAuthentic { .. } => {
                GrpcFailure::with_error_code(codes::FAIL, error.to_string())
            }
            ReadError::Busy => invalid(error.to_string()),
            // After this code SDKs connect to another member.
            ReadError::NotCaughtUp => {
                return Self::Generic(GrpcFailure::with_error_code(codes::UNREGISTERED, error.to_string()));
            }
        })
    }
}
