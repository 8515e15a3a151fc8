//! Keeps the options of checks from a node of 0.6.0, which does not know them.

use crate::Failure;
use crate::node_api::NodeClient;
use muster_api::naming::{BindingComparison, CompareCheckBinding, ServiceChangeKind, ValidateServiceChange};
use muster_command::service_client::ServiceClient;
use muster_core::service::ClusterSettings;
use serde_json::json;

pub(super) fn unsupported(option: &str) -> Failure {
    Failure::failed(format!(
        "{option}: needs release 0.7.0 on all members, and this node is older; upgrade them, or omit the \
         option"
    ))
}

/// Compares a binding. An older node rejects the new options, but only calls them unknown.
pub(super) async fn compare(
    server: &NodeClient,
    request: &CompareCheckBinding,
) -> Result<BindingComparison, Failure> {
    match server.call_plugin(request, &request.check.health_checker.kind).await {
        Ok(response) => Ok(response.data),
        Err(failure) if request.check.has_new_options() && failure.to_string().contains("unknown field") => {
            Err(unsupported(if request.check.readiness { "readiness" } else { "protect-threshold" }))
        }
        Err(failure) => Err(failure.into()),
    }
}

/// Asks whether the node would hide the failing instances of `check`. An older one would store the option as
/// plain metadata; it also lacks this route.
pub(super) async fn admit_hide_failing(
    client: &ServiceClient<'_>,
    cluster: &str,
    check: &ClusterSettings,
) -> Result<(), Failure> {
    let request = ValidateServiceChange {
        service: client.service(),
        kind: ServiceChangeKind::Check,
        cluster_name: Some(cluster.to_owned()),
        ip: None,
        port: None,
        metadata: Some(json!(check.metadata).to_string()),
        check_type: Some(check.checker.kind.clone()),
        pending: None,
    };
    match client.server.send(&request, |request| request.read_only()).await {
        Err(failure) if failure.error.is_unknown_route() => Err(unsupported("hide-failing")),
        result => Ok(result.map(drop)?),
    }
}
