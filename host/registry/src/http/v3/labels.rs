//! `/v3/admin/muster/plugins/labels`: lists and changes the subscriber labels that push filters receive.

use super::V3;
use crate::http::Plugins;
use crate::http::error::ApiError;
use crate::http::reply;
use crate::http::router::{GET, Outcome, POST, Routes, Run};
use crate::rollout::RolloutError;
use ipnet::IpNet;
use muster_core::access::{Place, Thing};
use muster_core::persist::outcome::LabelsOutcome;
use muster_core::persist::{Command, MOST_NETWORKS};
use muster_protocols::http::Call;
use muster_protocols::later;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Labels affect every filter.
const EVERY: Place<'static> = Place::own(Thing::Plugins, "*");
/// Maximum number of labels of one network.
const MOST_LABELS: usize = 32;
const LONGEST: usize = 256;

pub(super) fn routes(table: &mut Routes<'_, Plugins>) {
    let path = |end: &str| format!("/v3/admin/muster/plugins/{end}");
    table.read(V3, GET, path("labels"), Run::Now(show));
    table.write(V3, POST, path("label"), later!(label));
    table.write(V3, POST, path("unlabel"), later!(unlabel));
}

/// Lists the effective labels, most specific network first. The first that contains an address applies.
fn show(call: &Call<'_, Plugins>) -> Outcome {
    call.allow(EVERY)?;
    let networks = call.app.binder.filters.networks();
    let shown = networks.iter().map(|network| {
        json!({
            "network": network.cidr.to_string(),
            "labels": network.labels,
            "by": if network.is_agreed { "cluster" } else { "file" },
        })
    });
    reply::data(&shown.collect::<Vec<Value>>())
}

async fn label(call: &Call<'_, Plugins>) -> Outcome {
    let labels: BTreeMap<String, String> = serde_json::from_str(call.params.required("labels")?)
        .map_err(|error| ApiError::illegal(format!("labels: must be a JSON object of strings: {error}")))?;
    let is_long = |text: &String| text.chars().count() > LONGEST;
    if labels.is_empty() || labels.len() > MOST_LABELS {
        return Err(ApiError::illegal(format!("labels: must be 1 to {MOST_LABELS}")));
    }
    if labels.iter().any(|(name, value)| name.is_empty() || is_long(name) || is_long(value)) {
        let text = format!("labels: names must not be empty, and names and values are limited to {LONGEST} characters");
        return Err(ApiError::illegal(text));
    }
    say(call, Some(labels)).await
}

async fn unlabel(call: &Call<'_, Plugins>) -> Outcome {
    say(call, None).await
}

/// Commits a change, and responds once it is effective on this node.
async fn say(call: &Call<'_, Plugins>, labels: Option<BTreeMap<String, String>>) -> Outcome {
    call.allow(EVERY)?;
    let network = call.params.required("network")?;
    let network: IpNet = network.parse().map_err(|_| {
        let text =
            "network: must be one such as 10.1.0.0/16 or fd00::/8, with /32 or /128 for a single address";
        ApiError::illegal(text.to_owned())
    })?;
    let network = network.trunc().to_string();
    tracing::info!(network, ?labels, "changing subscriber labels");
    let command = Command::SetLabels { network: network.clone(), labels };
    match call.app.naming.carry_out(command).await.map_err(RolloutError::from)? {
        LabelsOutcome::TooMany => {
            Err(ApiError::illegal(format!("{MOST_NETWORKS} networks have labels already")))
        }
        LabelsOutcome::Missing => Err(ApiError::illegal(format!(
            "{network} has no cluster-wide labels; see `muster plugin labels`"
        ))),
        LabelsOutcome::Done => {
            // An empty step waits until the executor has applied the change. Failure means that the node is
            // shutting down.
            let _ = call.app.naming.step(|_, _| ()).await;
            call.app.binder.follow().await;
            show(call)
        }
    }
}
