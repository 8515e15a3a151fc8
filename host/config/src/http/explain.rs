//! Explains which version a client receives, and which version each listener has.

use super::listen::{heard, reply_for_client};
use super::{Call, ask};
use crate::listening::Wanted;
use crate::{Configs, Heard};
use arcstr::ArcStr;
use muster_cluster::Aggregated;
use muster_core::config::{Config, GrayRule, Held, Holding, Reader, Version};
use muster_protocols::http::codes;
use muster_protocols::http::error::{ApiError, Dialect};
use muster_protocols::http::reply;
use muster_protocols::http::router::{Family, GET, Outcome, Routes, Version as Generation};
use muster_protocols::later;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::IpAddr;

const V3: Family = Family::new(Generation::V3, Dialect::Envelope);

pub(super) fn routes(table: &mut Routes<'_, super::Centre>) {
    table.read(V3, GET, "/v3/admin/muster/explain/config", later!(of_config));
    table.read(V3, GET, "/v3/admin/muster/explain/listener", later!(of_listener));
}

/// A version and whether it matches the client. Listed in evaluation order.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Tried {
    /// Empty for the formal version.
    name: String,
    /// The `beta`, `tag` or `labels` rule; `None` for the formal version.
    rule: Option<serde_json::Value>,
    fits: bool,
    md5: String,
    size: u64,
    modified: u64,
}

impl Tried {
    fn new(name: &str, rule: Option<&GrayRule>, fits: bool, version: &Version) -> Self {
        Self {
            name: name.to_owned(),
            rule: rule.and_then(|rule| serde_json::from_str(&rule.json()).ok()),
            fits,
            md5: version.md5.to_string(),
            size: version.size,
            modified: version.modified.0,
        }
    }
}

/// A listener and the version that it has.
#[derive(Serialize)]
struct Listens {
    ip: String,
    #[serde(flatten)]
    holding: Holding,
}

/// A configuration that a client listens to, and the version that it has.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Listened {
    namespace_id: String,
    group_name: String,
    data_id: String,
    #[serde(flatten)]
    holding: Holding,
}

/// The listeners at an address.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AtAddress {
    ip: String,
    configs: Vec<Listened>,
    silent_members: usize,
}

/// Returns the status reported by the client's member, which knows its tag and labels. For a member of an
/// older release, evaluates by address only.
fn holding(configs: &Configs, heard: &Heard) -> Holding {
    heard.holding.clone().unwrap_or_else(|| {
        let (config, reader) =
            (configs.index().get(&heard.key), Reader { ip: &heard.ip, ..Reader::default() });
        Held::said(&heard.md5, config.as_deref(), reader, configs.clock.date())
            .judged(config.as_deref(), reader)
    })
}

fn tried(config: &Config, reader: Reader<'_>) -> Vec<Tried> {
    let mut gray: Vec<_> = config.gray.iter().collect();
    gray.sort_by_key(|(_, gray)| std::cmp::Reverse(gray.rule.priority()));
    let gray = gray
        .into_iter()
        .map(|(name, gray)| Tried::new(name, Some(&gray.rule), gray.rule.fits(reader), &gray.version));
    let formal =
        config.formal.iter().map(|version| Tried::new("", None, reader.wanted_tag.is_none(), version));
    gray.chain(formal).collect()
}

async fn of_config(call: &Call<'_>) -> Outcome {
    let key = ask::key(call)?;
    let missing =
        || ApiError::not_found(codes::RESOURCE_NOT_FOUND, format!("configuration {key} not found"));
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
    let reader = Reader {
        ip: ip.unwrap_or_default(),
        tag: call.params.get("tag"),
        wanted_tag: None,
        labels: labels.as_ref(),
    };
    let versions = tried(&config, reader);
    let Aggregated { value: heard, missing } = heard(call, Wanted::Config(key.clone())).await?;
    let heard = heard.into_iter().filter(|heard| ip.is_none_or(|ip| ip == heard.ip));
    let mut listeners: Vec<_> =
        heard.map(|heard| Listens { holding: holding(&call.app.configs, &heard), ip: heard.ip }).collect();
    listeners.sort_by(|one, other| (&one.ip, &one.holding.md5).cmp(&(&other.ip, &other.holding.md5)));
    let sees = config.visible(reader).map(|visible| visible.name().to_owned());
    let value = json!({
        "namespaceId": key.namespace(),
        "groupName": key.group(),
        "dataId": key.data_id(),
        "ip": ip,
        "tag": reader.tag,
        "labels": labels,
        "sees": sees,
        "versions": versions,
        "listeners": listeners,
        "silentMembers": missing.len(),
    });
    reply::data(&Aggregated { value, missing })
}

/// Lists the configurations that clients at an address listen to, filtered by the caller's permissions.
async fn of_listener(call: &Call<'_>) -> Outcome {
    let ip = call.params.required("ip")?;
    let address: IpAddr = ip.parse().map_err(|_| ApiError::illegal(format!("'{ip}' is not an IP address")))?;
    let ip = address.to_canonical().to_string();
    let configs = call.app.configs.clone();
    reply_for_client(call, &ip.clone(), move |Aggregated { value: mut heard, missing }| {
        heard.sort_by(|one, other| (&one.key, &one.md5).cmp(&(&other.key, &other.md5)));
        let listened = heard.into_iter().map(|heard| Listened {
            namespace_id: heard.key.namespace().to_owned(),
            group_name: heard.key.group().to_owned(),
            data_id: heard.key.data_id().to_owned(),
            holding: holding(&configs, &heard),
        });
        let value = AtAddress { ip, configs: listened.collect(), silent_members: missing.len() };
        reply::enveloped(Aggregated { value, missing })
    })
    .await
}
