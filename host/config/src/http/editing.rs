//! `/v3/admin/muster/config`: what an editor needs to know about one configuration before it publishes.

use super::explain::version_status;
use super::history::gray_name;
use super::listen::listeners;
use super::{Call, common, content};
use crate::listening::ListenerQuery;
use crate::{ListenerInfo, PublishError};
use muster_cluster::Aggregated;
use muster_core::config::{
    Config, ConfigReader, ConfigVersion, GrayRule, HistoryOp, PublishMetadata, SyntaxCheck, check,
};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::HttpResult;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::HashMap;

const DEFAULT_HISTORY_LIMIT: usize = 100;
const MAX_HISTORY_LIMIT: usize = 5_000;

#[derive(Serialize)]
struct ConfigState<'a> {
    id: Option<String>,
    versions: Vec<Value>,
    content: Option<&'a str>,
}

impl<'a> ConfigState<'a> {
    fn new(config: Option<&Config>, content: Option<&'a str>) -> Self {
        let formal =
            config.and_then(|config| config.formal.as_ref()).map(|version| version_json("", None, version));
        let gray = config.into_iter().flat_map(|config| &config.gray);
        let gray = gray.map(|(name, gray)| version_json(name, Some(&gray.rule), &gray.version));
        Self {
            id: config.map(|config| config.id.to_string()),
            versions: formal.into_iter().chain(gray).collect(),
            content,
        }
    }
}

fn rule_json(rule: &GrayRule) -> Value {
    let kind = match rule {
        GrayRule::Beta(_) => "addresses",
        GrayRule::Tag(_) => "tag",
        GrayRule::Labels(_) => "labels",
    };
    json!({"kind": kind, "expression": rule.expression()})
}

fn version_json(name: &str, rule: Option<&GrayRule>, version: &ConfigVersion) -> Value {
    json!({
        "name": name,
        "rule": rule.map(rule_json),
        "md5": version.md5,
        "size": version.size,
        "type": version.kind.as_str(),
        "modified": version.modified,
        "user": version.user,
        "appName": version.app,
        "description": version.annotations.as_ref().and_then(|annotations| annotations.description.as_deref()),
        "tags": version.tags(),
        "encrypted": !version.encrypted_key.is_empty(),
    })
}

/// Returns all versions, and the content of the one that `version` names. A missing configuration has none.
pub(super) async fn state(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    common::apply_consistency(call).await?;
    match call.app.configs.version(&key, call.params.or("version", "")).await? {
        Some(found) => content::json_response(&found, "content", |content| {
            reply::enveloped(ConfigState::new(Some(found.config()), Some(content)))
        }),
        None => reply::data(&ConfigState::new(call.app.configs.index().get(&key).as_deref(), None)),
    }
}

/// Checks the syntax of a content without publishing it.
pub(super) async fn check_syntax(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    let content = call.params.raw("content").ok_or_else(|| ApiError::missing("content"))?;
    let metadata =
        PublishMetadata { kind: common::kind(call.params.get("type"), &key), ..PublishMetadata::default() };
    check(content, &metadata, None).map_err(PublishError::from)?;
    let configs = &call.app.configs;
    let (_, kind, error) = configs.find_syntax_error(&key, content.to_owned(), metadata.kind).await?;
    reply::data(&json!({
        "type": kind.as_str(),
        "rejected": error.is_some() && configs.options.syntax.resolve(&key) == SyntaxCheck::Reject,
        "error": error.map(|error| json!({"line": error.line, "column": error.column, "message": error.message})),
    }))
}

/// Lists the changes, newest first, each with the history records that hold the content before and after it.
pub(super) async fn history(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    let limit = call.params.number("limit")?.unwrap_or(DEFAULT_HISTORY_LIMIT);
    if limit > MAX_HISTORY_LIMIT {
        return Err(ApiError::illegal(format!("limit must be at most {MAX_HISTORY_LIMIT}")));
    }
    let page = call.app.configs.history(&key, 0, limit).await?;
    // An insert records the new content, and other operations the previous one. So the result of an update is in
    // the next record of the same version, or else it is the current content.
    let mut newer: HashMap<&str, Value> = HashMap::new();
    let items = page.records.iter().map(|(number, record)| {
        let recorded = json!({"record": number.to_string(), "md5": record.version.md5, "type": record.version.kind.as_str()});
        let next = newer.insert(gray_name(record), recorded.clone());
        let (operation, before, after) = match record.operation {
            HistoryOp::Insert => ("create", None, Some(recorded)),
            HistoryOp::Update => ("update", Some(recorded), Some(next.unwrap_or_else(|| json!({"record": null})))),
            HistoryOp::Delete => ("delete", Some(recorded), None),
        };
        json!({
            "id": number.to_string(),
            "operation": operation,
            "at": record.at,
            "user": record.user,
            "ip": record.ip,
            "version": gray_name(record),
            "rule": record.gray.as_ref().map(|(_, rule)| rule_json(rule)),
            "before": before,
            "after": after,
        })
    });
    reply::data(&json!({"total": page.total, "items": items.collect::<Vec<_>>()}))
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
        return Some(listener.status.as_ref()?.expected.as_deref().is_none_or(str::is_empty));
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
pub(super) async fn audience(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    let (rule, _) = common::guards(call)?.for_publish()?;
    check("-", &PublishMetadata::default(), rule.as_ref()).map_err(PublishError::from)?;
    let Aggregated { value: mut found, missing } =
        listeners(call, ListenerQuery::Config(key.clone())).await?;
    let configs = call.app.configs.clone();
    super::offload_if(super::lists::is_large(found.len(), 0), move || {
        let config = configs.index().get(&key);
        found.sort_by_cached_key(|listener| listener.ip.parse::<std::net::IpAddr>().ok());
        let items = found.iter().map(|listener| {
            let status = version_status(&configs, listener);
            json!({
                "ip": listener.ip,
                "client": listener.client,
                "md5": status.md5,
                "version": status.version,
                "expected": status.expected,
                "staleSince": status.stale_since,
                "receives": would_receive(listener, config.as_deref(), rule.as_ref()),
            })
        });
        let value = json!({"version": rule.as_ref().map(GrayRule::name).unwrap_or_default(), "items": items.collect::<Vec<_>>()});
        reply::data(&Aggregated { value, missing })
    })
    .await?
}
