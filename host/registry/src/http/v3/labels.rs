//! `/v3/admin/muster/plugins/labels`: lists and changes the subscriber labels that push filters receive.

use crate::filters::FilterBinder;
use crate::http::error::ApiError;
use crate::http::router::HttpRoutes;
use ipnet::IpNet;
use muster_api::plugins::{
    FilterSource, LabelSubscribers, ListSubscriberLabels, NetworkLabels, UnlabelSubscribers,
};
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::persist::outcome::LabelsOutcome;
use muster_core::persist::{Command, MAX_LABELLED_NETWORKS};
use muster_protocols::http::{HttpCall, V3};
use muster_protocols::route;
use muster_rollout::RolloutError;
use std::collections::BTreeMap;

/// Labels affect every filter.
const ALL_PLUGINS: ResourceRef<'static> = ResourceRef::global(ResourceKind::Plugins, "*");
/// Maximum number of labels of one network.
const MAX_LABELS: usize = 32;
const MAX_LABEL_CHARS: usize = 256;

pub(super) fn routes(table: &mut HttpRoutes<'_, FilterBinder>) {
    route!(table, V3, ListSubscriberLabels => show);
    route!(table, V3, LabelSubscribers => async label);
    route!(table, V3, UnlabelSubscribers => async unlabel);
}

fn show(call: &HttpCall<'_, FilterBinder>, _: ListSubscriberLabels) -> Result<Vec<NetworkLabels>, ApiError> {
    call.authorize(ALL_PLUGINS)?;
    let networks = call.app.filters.networks();
    let view = networks.iter().map(|network| NetworkLabels {
        network: network.cidr.to_string(),
        labels: network.labels.clone(),
        by: if network.is_cluster_wide { FilterSource::Cluster } else { FilterSource::File },
    });
    Ok(view.collect())
}

async fn label(
    call: &HttpCall<'_, FilterBinder>,
    request: LabelSubscribers,
) -> Result<Vec<NetworkLabels>, ApiError> {
    let labels: BTreeMap<String, String> = serde_json::from_str(&request.labels)
        .map_err(|error| ApiError::illegal(format!("labels: must be a JSON object of strings: {error}")))?;
    let is_long = |text: &String| text.chars().count() > MAX_LABEL_CHARS;
    if labels.is_empty() || labels.len() > MAX_LABELS {
        return Err(ApiError::illegal(format!("labels: must have 1 to {MAX_LABELS} entries")));
    }
    if labels.iter().any(|(name, value)| name.is_empty() || is_long(name) || is_long(value)) {
        let text = format!(
            "labels: names must not be empty, and names and values are limited to {MAX_LABEL_CHARS} \
             characters"
        );
        return Err(ApiError::illegal(text));
    }
    commit(call, &request.network, Some(labels)).await
}

async fn unlabel(
    call: &HttpCall<'_, FilterBinder>,
    request: UnlabelSubscribers,
) -> Result<Vec<NetworkLabels>, ApiError> {
    commit(call, &request.network, None).await
}

/// Commits a change, and responds once it is effective on this node.
async fn commit(
    call: &HttpCall<'_, FilterBinder>,
    network: &str,
    labels: Option<BTreeMap<String, String>>,
) -> Result<Vec<NetworkLabels>, ApiError> {
    call.authorize(ALL_PLUGINS)?;
    let network: IpNet = network.parse().map_err(|_| {
        let text =
            "network: must be one such as 10.1.0.0/16 or fd00::/8, with /32 or /128 for a single address";
        ApiError::illegal(text.to_owned())
    })?;
    let network = network.trunc().to_string();
    tracing::info!(network, ?labels, "changing subscriber labels");
    let command = Command::SetLabels { network: network.clone(), labels };
    match call.app.naming.propose_raw(command).await.map_err(RolloutError::from)? {
        LabelsOutcome::TooMany => Err(ApiError::illegal(format!(
            "the limit of {MAX_LABELLED_NETWORKS} labelled networks is reached"
        ))),
        LabelsOutcome::Missing => Err(ApiError::illegal(format!(
            "{network} has no cluster-wide labels; see `muster plugin labels`"
        ))),
        LabelsOutcome::Done => {
            // An empty step waits until the executor has applied the change. Failure means that the node is
            // shutting down.
            let _ = call.app.naming.step(|_, _| ()).await;
            call.app.sync_bindings().await;
            show(call, ListSubscriberLabels {})
        }
    }
}
