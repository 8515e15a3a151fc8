//! Explains which version a client receives, and which version each listener has.

use super::listen::{listeners, reply_for_client};
use super::{Call, common};
use crate::listening::ListenerQuery;
use crate::{ConfigService, ListenerInfo};
use arcstr::ArcStr;
use muster_cluster::Aggregated;
use muster_core::config::{
    ClientVersion, ClientVersionStatus, Config, ConfigReader, ConfigVersion, GrayRule,
};
use muster_protocols::async_handler;
use muster_protocols::http::codes;
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::reply;
use muster_protocols::http::router::{ApiVersion, GET, HttpResult, HttpRoutes, RouteFamily};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::IpAddr;

const V3: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Envelope);

pub(super) fn routes(table: &mut HttpRoutes<'_, super::ConfigHttpState>) {
    table.read(V3, GET, "/v3/admin/muster/explain/config", async_handler!(explain_config));
    table.read(V3, GET, "/v3/admin/muster/explain/listener", async_handler!(explain_listener));
}

/// A version and whether it matches the client. Listed in evaluation order.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct VersionMatch {
    /// Empty for the formal version.
    name: String,
    /// The `beta`, `tag` or `labels` rule; `None` for the formal version.
    rule: Option<serde_json::Value>,
    #[serde(rename = "fits")]
    matches: bool,
    md5: String,
    size: u64,
    modified: u64,
}

impl VersionMatch {
    fn new(name: &str, rule: Option<&GrayRule>, matches: bool, version: &ConfigVersion) -> Self {
        Self {
            name: name.to_owned(),
            rule: rule.and_then(|rule| serde_json::from_str(&rule.to_json()).ok()),
            matches,
            md5: version.md5.to_string(),
            size: version.size,
            modified: version.modified.0,
        }
    }
}

/// A listener and the version that it has.
#[derive(Serialize)]
struct ListenerView {
    ip: String,
    #[serde(flatten)]
    version_status: ClientVersionStatus,
}

/// A configuration that a client listens to, and the version that it has.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ListenedConfig {
    namespace_id: String,
    group_name: String,
    data_id: String,
    #[serde(flatten)]
    version_status: ClientVersionStatus,
}

/// The listeners at an address.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ListenersAtAddress {
    ip: String,
    configs: Vec<ListenedConfig>,
    #[serde(rename = "silentMembers")]
    missing_members: usize,
}

/// Returns the status reported by the client's member, which knows its tag and labels. For a member of an
/// older release, evaluates by address only.
pub(super) fn version_status(configs: &ConfigService, listener: &ListenerInfo) -> ClientVersionStatus {
    listener.status.clone().unwrap_or_else(|| {
        let (config, reader) = (
            configs.index().get(&listener.key),
            ConfigReader { ip: &listener.ip, ..ConfigReader::default() },
        );
        ClientVersion::reported(&listener.md5, config.as_deref(), reader, configs.clock.date())
            .status(config.as_deref(), reader)
    })
}

fn match_versions(config: &Config, reader: ConfigReader<'_>) -> Vec<VersionMatch> {
    let mut gray: Vec<_> = config.gray.iter().collect();
    gray.sort_by_key(|(_, gray)| std::cmp::Reverse(gray.rule.priority()));
    let gray = gray.into_iter().map(|(name, gray)| {
        VersionMatch::new(name, Some(&gray.rule), gray.rule.matches(reader), &gray.version)
    });
    let formal = config
        .formal
        .iter()
        .map(|version| VersionMatch::new("", None, reader.required_tag.is_none(), version));
    gray.chain(formal).collect()
}

async fn explain_config(call: &Call<'_>) -> HttpResult {
    let key = common::key(call)?;
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, format!("configuration {key} not found"));
    let config = call.app.configs.index().get(&key).ok_or_else(missing)?;
    let labels = call.params.get("labels").map(GrayRule::labels);
    let labels: Option<BTreeMap<ArcStr, ArcStr>> = match labels {
        Some(Some(GrayRule::Labels(labels))) => {
            Some(labels.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
        }
        None => None,
        Some(_) => return Err(ApiError::illegal("labels must be a list such as region=eu,zone=a")),
    };
    let ip = call.params.get("ip");
    let reader = ConfigReader {
        ip: ip.unwrap_or_default(),
        tag: call.params.get("tag"),
        required_tag: None,
        labels: labels.as_ref(),
    };
    let versions = match_versions(&config, reader);
    let Aggregated { value: found, missing } = listeners(call, ListenerQuery::Config(key.clone())).await?;
    let found = found.into_iter().filter(|found| ip.is_none_or(|ip| ip == found.ip));
    let mut listeners: Vec<_> = found
        .map(|found| ListenerView { version_status: version_status(&call.app.configs, &found), ip: found.ip })
        .collect();
    listeners.sort_by(|left, right| {
        (&left.ip, &left.version_status.md5).cmp(&(&right.ip, &right.version_status.md5))
    });
    let visible_version = config.visible(reader).map(|visible| visible.name().to_owned());
    let value = json!({
        "namespaceId": key.namespace(),
        "groupName": key.group(),
        "dataId": key.data_id(),
        "ip": ip,
        "tag": reader.tag,
        "labels": labels,
        "sees": visible_version,
        "versions": versions,
        "listeners": listeners,
        "silentMembers": missing.len(),
    });
    reply::data(&Aggregated { value, missing })
}

/// Lists the configurations that clients at an address listen to, filtered by the caller's permissions.
async fn explain_listener(call: &Call<'_>) -> HttpResult {
    let ip = call.params.required("ip")?;
    let address: IpAddr =
        ip.parse().map_err(|_| ApiError::illegal(format!("'{ip}' is not an IP address")))?;
    let ip = address.to_canonical().to_string();
    let configs = call.app.configs.clone();
    reply_for_client(call, &ip.clone(), move |Aggregated { value: mut found, missing }| {
        found.sort_by(|left, right| (&left.key, &left.md5).cmp(&(&right.key, &right.md5)));
        let listened = found.into_iter().map(|found| ListenedConfig {
            namespace_id: found.key.namespace().to_owned(),
            group_name: found.key.group().to_owned(),
            data_id: found.key.data_id().to_owned(),
            version_status: version_status(&configs, &found),
        });
        let value = ListenersAtAddress { ip, configs: listened.collect(), missing_members: missing.len() };
        reply::enveloped(Aggregated { value, missing })
    })
    .await
}
