//! `/v3/admin/muster/config`: what an editor needs to know about one configuration before it publishes.

use super::explain::{label_texts, version_status};
use super::history::gray_name;
use super::listen::listeners;
use super::review::beta_rule;
use super::{Call, ConfigHttpState, common, content, releases};
use crate::listening::ListenerQuery;
use crate::{ListenerInfo, PublishError};
use muster_api::batch::ConfigReadBatch;
use muster_api::configs::{
    self as api, ConfigAudience, ConfigChange, ConfigChanges, ConfigListener, ConfigListenerClient,
    ConfigOperation, ConfigRevision, ConfigState, GetConfigAudience, GetConfigState, ListConfigChanges,
};
use muster_cluster::Aggregated;
use muster_cluster::missing_members;
use muster_core::config::{
    Config, ConfigKey, ConfigReader, ConfigVersion, GrayRule, HistoryOp, PublishMetadata, check,
};
use muster_protocols::http::{ApiError, HttpResult, HttpRoutes, RouteHandler, V3, reply, respond};
use muster_protocols::{async_handler, route};
use std::collections::HashMap;

const DEFAULT_HISTORY_LIMIT: usize = 100;
const MAX_HISTORY_LIMIT: usize = 5_000;

/// The handlers read the key as Nacos's routes do, which authorizes it before other parameters are validated.
pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.route::<GetConfigState>(V3, async_handler!(state));
    table.route::<ConfigReadBatch>(V3, RouteHandler::Batch);
    route!(table, V3, untyped ListConfigChanges => async history);
    table.route::<GetConfigAudience>(V3, async_handler!(audience));
}

fn config_state<'a>(
    call: &Call<'_>,
    key: &ConfigKey,
    config: Option<&Config>,
    content: Option<&'a str>,
    secret: bool,
) -> ConfigState<'a> {
    let formal = config.and_then(|config| config.formal.as_ref()).map(|version| describe("", None, version));
    let gray = config.into_iter().flat_map(|config| &config.gray);
    let gray = gray.map(|(name, gray)| describe(name, Some(&gray.rule), &gray.version));
    ConfigState {
        id: config.map(|config| config.id.to_string()),
        versions: formal.into_iter().chain(gray).collect(),
        content: content.map(Into::into),
        approval: releases::approval(call, key),
        release: releases::latest(call, key).and_then(|found| releases::describe(call, &found, Some(key))),
        secret,
    }
}

fn describe(name: &str, rule: Option<&GrayRule>, version: &ConfigVersion) -> api::ConfigVersion {
    api::ConfigVersion {
        name: name.to_owned(),
        rule: rule.map(beta_rule),
        md5: version.md5.to_string(),
        size: version.size,
        kind: version.kind.into(),
        modified: version.modified.0,
        user: version.user.clone(),
        app_name: version.app.clone(),
        description: version.annotations.as_ref().and_then(|annotations| annotations.description.clone()),
        tags: version.tags().to_vec(),
        encrypted: !version.encrypted_key.is_empty(),
        secret: version.seal.is_some(),
    }
}

/// Returns all versions, and the content of the one that `version` names. A missing configuration has none.
async fn state(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    common::apply_consistency(call).await?;
    let GetConfigState { version, .. } = call.parse()?;
    let secret = call.app.configs.is_secret(&key, &PublishMetadata::default()).await?;
    match call.app.configs.version(&key, &version.unwrap_or_default()).await? {
        Some(found) => content::json_response(&found, "content", |content| {
            reply::enveloped(config_state(call, &key, Some(found.config()), Some(content), secret))
        }),
        None => reply::data(&config_state(
            call,
            &key,
            call.app.configs.index().get(&key).as_deref(),
            None,
            secret,
        )),
    }
}

/// Lists the changes, newest first, each with the history records that hold the content before and after it.
async fn history(call: &Call<'_>) -> Result<ConfigChanges, ApiError> {
    let key = common::key(call)?;
    let limit = call.parse::<ListConfigChanges>()?.limit.unwrap_or(DEFAULT_HISTORY_LIMIT);
    if limit > MAX_HISTORY_LIMIT {
        return Err(ApiError::illegal(format!("limit must be at most {MAX_HISTORY_LIMIT}")));
    }
    let page = call.app.configs.history(&key, 0, limit).await?;
    // An insert records the new content, and other operations the previous one. So the result of an update is
    // in the next record of the same version, or else it is the current content.
    let mut newer: HashMap<&str, ConfigRevision> = HashMap::new();
    let items = page.records.iter().map(|(number, record)| {
        let recorded = ConfigRevision {
            record: Some(number.to_string()),
            md5: Some(record.version.md5.to_string()),
            kind: Some(record.version.kind.into()),
        };
        let next = newer.insert(gray_name(record), recorded.clone());
        let (operation, before, after) = match record.operation {
            HistoryOp::Insert => (ConfigOperation::Create, None, Some(recorded)),
            HistoryOp::Update => (ConfigOperation::Update, Some(recorded), Some(next.unwrap_or_default())),
            HistoryOp::Delete => (ConfigOperation::Delete, Some(recorded), None),
        };
        ConfigChange {
            id: number.to_string(),
            operation,
            at: record.at.0,
            user: record.user.clone(),
            ip: record.ip.to_string(),
            version: gray_name(record).to_owned(),
            rule: record.gray.as_ref().map(|(_, rule)| beta_rule(rule)),
            before,
            after,
            comment: record.comment.clone(),
            approver: record.approver.clone(),
            emergency: record.emergency,
        }
    });
    Ok(ConfigChanges { total: page.total, items: items.collect() })
}

/// Returns whether a listener would receive a version published with `rule`, or for all clients without one.
/// Returns `None` if that depends on a tag or labels that the listener's member did not report.
fn would_receive(listener: &ListenerInfo, config: Option<&Config>, rule: Option<&GrayRule>) -> Option<bool> {
    let client = listener.client.as_ref();
    let reader = ConfigReader {
        ip: &listener.ip,
        tag: client.and_then(|client| client.tag.as_deref()),
        required_tag: None,
        labels: client.map(|client| &client.labels),
    };
    let Some(rule) = rule else {
        return Some(listener.status.expected.as_deref().is_none_or(str::is_empty));
    };
    if client.is_none() && !matches!(rule, GrayRule::Beta(_)) {
        return None;
    }
    let own_name = rule.name();
    let mut others =
        config.into_iter().flat_map(|config| &config.gray).filter(|(name, _)| ***name != *own_name);
    let is_outranked = others.any(|(name, other)| {
        (other.rule.priority(), &**name) > (rule.priority(), &*own_name) && other.rule.matches(reader)
    });
    Some(rule.matches(reader) && !is_outranked)
}

/// Lists the listeners of all members, and whether each would receive a publish with the rule in the request.
async fn audience(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    let (rule, _) = common::guards(call)?.for_publish()?;
    check("-", &PublishMetadata::default(), rule.as_ref()).map_err(PublishError::from)?;
    let Aggregated { value: mut found, missing } =
        listeners(call, ListenerQuery::Config(key.clone())).await?;
    let configs = call.app.configs.clone();
    super::offload_if(super::lists::is_large(found.len(), 0), move || {
        let config = configs.index().get(&key);
        found.sort_by_cached_key(|listener| listener.ip.parse::<std::net::IpAddr>().ok());
        let items = found.into_iter().map(|listener| {
            let status = version_status(&listener);
            ConfigListener {
                receives: would_receive(&listener, config.as_deref(), rule.as_ref()),
                ip: listener.ip,
                client: listener.client.map(|client| ConfigListenerClient {
                    agent: client.agent.to_string(),
                    app: client.app.to_string(),
                    tag: client.tag,
                    labels: label_texts(&client.labels),
                }),
                md5: status.md5,
                version: status.version,
                expected: status.gets,
                stale_since: status.stale_since,
            }
        });
        respond::<GetConfigAudience>(&ConfigAudience {
            version: rule.as_ref().map(GrayRule::name).unwrap_or_default(),
            items: items.collect(),
            missing_members: missing_members(missing),
        })
    })
    .await?
}
