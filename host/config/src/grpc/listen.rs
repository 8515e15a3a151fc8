//! `ConfigBatchListenRequest`: registers gRPC listeners.
//!
//! Source: Nacos `ConfigChangeBatchListenRequestHandler`.

use super::listener::{ConnectionListener, ListenerRegistration, MAX_LISTENED_CONFIGS, MAX_TENANT_SPELLINGS};
use super::{ConfigGrpcService, invalid, reader, validated_key};
use arcstr::ArcStr;
use muster_core::config::{ClientVersion, ConfigKey, ConfigReader, MAX_GRAY_TAG_LEN};
use muster_protocols::grpc::{ConnectionObserver, GrpcContext, GrpcFailure, GrpcResult, HandlerError, codes};
use muster_protocols::lenient;
use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::HashMap;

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

/// A configuration name, spelled as the client sent it (C083).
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
    // Configurations that the client may not read are never reported as changed (A042).
    let (allowed, denied): (Vec<_>, Vec<_>) =
        keys.into_iter().partition(|(_, key)| !listen || ctx.authorize(key).is_ok());
    if let (true, Some((_, first))) = (allowed.is_empty(), denied.first()) {
        ctx.authorize(first)?;
    }
    let connection = ctx.connection;
    let index = ctx.app.configs.index();
    // A client that reconnects lists all its contents in its first request.
    let has_content = || contexts.iter().any(|context| !context.md5.is_empty());
    let new = || ConnectionListener::new(ctx.app, connection, has_content());
    let listener = ctx.app.listeners.entry(connection.id.clone()).or_insert_with(new).clone();
    if listen
        && listener.may_be_ahead()
        && ctx.app.configs.catch_up.confirm_for_request(listener.arrival).await
    {
        listener.release(index);
    }
    // A longer tag cannot match any version.
    let tag = ctx.request.header("Vipserver-Tag").filter(|tag| tag.chars().nth(MAX_GRAY_TAG_LEN).is_none());
    let reader = ConfigReader { tag, ..reader(connection) };
    let owned_tag = tag.map(ArcStr::from);
    let mut changed = Vec::new();
    let mut rejection = None;
    for (context, key) in allowed {
        if !listen {
            listener.unregister(index, &key);
            continue;
        }
        listener.unconfirmed.lock().remove(&key);
        let version =
            ClientVersion::reported(&context.md5, index.get(&key).as_deref(), reader, ctx.app.clock.date());
        let tenant = context.tenant().map(Into::into);
        let reported_md5 = version.md5().clone();
        let lease =
            || ctx.app.configs.listener_limit.lease(&connection.ip, 1).map_err(|error| error.to_string());
        let registration = ListenerRegistration { tenant, tag: owned_tag.clone(), reported_md5, version };
        if let Err(text) = listener.register(index, &key, registration, lease) {
            rejection =
                Some(HandlerError::Typed(GrpcFailure { error_code: codes::OVER_THRESHOLD, ..invalid(text) }));
            break;
        }
        if !listener.withholds(&context.md5) && index.is_outdated(&key, reader, &context.md5) {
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
