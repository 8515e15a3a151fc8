//! Explains which version a client receives, and which version each listener has.

use super::listen::{listeners, reply_for_client};
use super::{Call, common};
use crate::ListenerInfo;
use crate::listening::ListenerQuery;
use arcstr::ArcStr;
use muster_api::configs::{
    ConfigExplanation, ConfigVersionMatch, ExplainConfig, ExplainListener, ExplainedListener, ListenedConfig,
    ListenerExplanation, ListenerVersion,
};
use muster_cluster::Aggregated;
use muster_cluster::missing_members;
use muster_core::config::{Config, ConfigReader, ConfigVersion, GrayRule};
use muster_protocols::http::{ApiError, HttpResult, HttpRoutes, V3, codes, reply};
use muster_protocols::{async_handler, route};
use std::collections::BTreeMap;
use std::net::IpAddr;

pub(super) fn routes(table: &mut HttpRoutes<'_, super::ConfigHttpState>) {
    route!(table, V3, untyped ExplainConfig => async explain_config);
    table.route::<ExplainListener>(V3, async_handler!(explain_listener));
}

fn version_match(
    name: &str,
    rule: Option<&GrayRule>,
    fits: bool,
    version: &ConfigVersion,
) -> ConfigVersionMatch {
    ConfigVersionMatch {
        name: name.to_owned(),
        rule: rule.and_then(|rule| serde_json::from_str(&rule.to_json()).ok()),
        fits,
        md5: version.md5.to_string(),
        size: version.size,
        modified: version.modified.0,
    }
}

pub(super) fn label_texts(labels: &BTreeMap<ArcStr, ArcStr>) -> BTreeMap<String, String> {
    labels.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

/// Returns the status reported by the client's member, which knows its tag and labels.
pub(super) fn version_status(listener: &ListenerInfo) -> ListenerVersion {
    let status = listener.status.clone();
    ListenerVersion {
        md5: status.md5.to_string(),
        version: status.version,
        gets: status.expected,
        stale_since: status.stale_since.map(|since| since.0),
    }
}

fn match_versions(config: &Config, reader: ConfigReader<'_>) -> Vec<ConfigVersionMatch> {
    let mut gray: Vec<_> = config.gray.iter().collect();
    gray.sort_by_key(|(_, gray)| std::cmp::Reverse(gray.rule.priority()));
    let gray = gray
        .into_iter()
        .map(|(name, gray)| version_match(name, Some(&gray.rule), gray.rule.matches(reader), &gray.version));
    let formal =
        config.formal.iter().map(|version| version_match("", None, reader.required_tag.is_none(), version));
    gray.chain(formal).collect()
}

async fn explain_config(call: &Call<'_>) -> Result<ConfigExplanation, ApiError> {
    let key = common::key(call)?;
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, format!("configuration {key} not found"));
    let config = call.app.configs.index().get(&key).ok_or_else(missing)?;
    let ExplainConfig { ip, tag, labels, .. } = call.parse()?;
    let labels = labels.as_deref().map(GrayRule::labels);
    let labels: Option<BTreeMap<ArcStr, ArcStr>> = match labels {
        Some(Some(GrayRule::Labels(labels))) => {
            Some(labels.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
        }
        None => None,
        Some(_) => return Err(ApiError::illegal("labels must be a list such as region=eu,zone=a")),
    };
    let reader = ConfigReader {
        ip: ip.as_deref().unwrap_or_default(),
        tag: tag.as_deref(),
        required_tag: None,
        labels: labels.as_ref(),
    };
    let versions = match_versions(&config, reader);
    let Aggregated { value: found, missing } = listeners(call, ListenerQuery::Config(key.clone())).await?;
    let found = found.into_iter().filter(|found| ip.as_ref().is_none_or(|ip| *ip == found.ip));
    let mut listeners: Vec<_> =
        found.map(|found| ExplainedListener { status: version_status(&found), ip: found.ip }).collect();
    listeners.sort_by(|left, right| (&left.ip, &left.status.md5).cmp(&(&right.ip, &right.status.md5)));
    Ok(ConfigExplanation {
        namespace_id: key.namespace().to_owned(),
        group_name: key.group().to_owned(),
        data_id: key.data_id().to_owned(),
        sees: config.visible(reader).map(|visible| visible.name().to_owned()),
        ip,
        tag,
        labels: labels.as_ref().map(label_texts),
        versions,
        listeners,
        silent_members: missing.len(),
        missing_members: missing_members(missing),
    })
}

/// Lists the configurations that clients at an address listen to, filtered by the caller's permissions.
async fn explain_listener(call: &Call<'_>) -> HttpResult {
    let ExplainListener { ip, .. } = call.parse()?;
    let address: IpAddr =
        ip.parse().map_err(|_| ApiError::illegal(format!("'{ip}' is not an IP address")))?;
    let ip = address.to_canonical().to_string();
    reply_for_client(call, &ip.clone(), move |Aggregated { value: mut found, missing }| {
        found.sort_by(|left, right| (&left.key, &left.md5).cmp(&(&right.key, &right.md5)));
        let listened = found.into_iter().map(|found| ListenedConfig {
            namespace_id: found.key.namespace().to_owned(),
            group_name: found.key.group().to_owned(),
            data_id: found.key.data_id().to_owned(),
            status: version_status(&found),
        });
        reply::enveloped(ListenerExplanation {
            ip,
            configs: listened.collect(),
            silent_members: missing.len(),
            missing_members: missing_members(missing),
        })
    })
    .await
}
