//! Switches and statistics of the node.

use super::done;
use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use crate::http::forms;
use crate::http::params::is_true;
use crate::http::router::ApiVersion;
use crate::naming::WriteError;
use http::StatusCode;
use muster_api::naming::{NamingMetricCounts, NamingMetrics, ResponsibleMember};
use muster_core::access::{AccessRequirement, Action, ResourceKind};
use muster_core::model::switches::Switches;
use muster_protocols::http::HttpResult;
use serde_json::{Value, json};
use std::sync::Arc;

/// Returns the effective switches.
pub(crate) fn switches(call: &Call<'_>) -> Arc<Switches> {
    arc_swap::Guard::into_inner(call.app.naming.switches())
}

/// Sets a switch; with `debug`, on this node only (N175–N181).
pub(crate) async fn set_switch(call: &Call<'_>) -> HttpResult {
    let required = |name| call.params.get(name).ok_or_else(|| ApiError::missing_in_framework(name));
    let entry = required("entry")?;
    let value = required("value")?;
    let is_local = call.params.get("debug").is_some_and(is_true);
    let set = call.app.naming.set_switch(entry.to_owned(), value.to_owned(), is_local).await;
    set.map(|()| done(call)).map_err(|error| match (error, call.version) {
        // Nacos reports this input error as a server error on v2 and v3 (N171).
        (WriteError::Switch(error), ApiVersion::V2 | ApiVersion::V3) => {
            ApiError::coded(StatusCode::INTERNAL_SERVER_ERROR, codes::SERVER_ERROR, error.to_string())
        }
        (error, _) => error.into(),
    })
}

/// Returns the node's status, and its statistics if `onlyStatus` is false (N172, N173).
/// The number is that of the instances that this node is responsible for.
async fn statistics(call: &Call<'_>) -> Result<(NamingMetrics, Option<usize>), ApiError> {
    let status = call.app.status.effective(&call.app.naming.switches()).as_str().to_owned();
    if is_true(call.params.or("onlyStatus", "true")) {
        return Ok((NamingMetrics { status, counts: None }, None));
    }
    // SDKs request the status automatically (`getServerStatus`), so only the statistics require a permission.
    call.require(AccessRequirement::Permission(Action::Read, ResourceKind::Node)).await?;
    let (counters, (responsible_client_count, responsible_instances)) = call
        .app
        .naming
        .step(|naming, _| (naming.view().counters(), naming.view().responsible_counts()))
        .await?;
    let counts = NamingMetricCounts {
        service_count: counters.services,
        instance_count: counters.instances,
        subscribe_count: counters.subscriptions,
        client_count: counters.clients,
        connection_based_client_count: counters.connections,
        ephemeral_ip_port_client_count: counters.ephemeral_addresses,
        persistent_ip_port_client_count: counters.persistent_addresses,
        responsible_client_count,
    };
    Ok((NamingMetrics { status, counts: Some(counts) }, Some(responsible_instances)))
}

pub(crate) async fn metrics_v3(call: &Call<'_>) -> Result<NamingMetrics, ApiError> {
    Ok(statistics(call).await?.0)
}

/// Returns the metrics of v1 and v2, whose statistics include the load of the machine.
pub(crate) async fn metrics(call: &Call<'_>) -> Result<Value, ApiError> {
    let (metrics, responsible_instances) = statistics(call).await?;
    let mut fields = json!(metrics);
    if let Some(responsible_instances) = responsible_instances {
        if call.version == ApiVersion::V1 {
            fields["responsibleInstanceCount"] = responsible_instances.into();
        }
        let load = call.app.machine.load(call.app.clock.now());
        fields["cpu"] = load.cpu.into();
        fields["load"] = load.load.into();
        fields["mem"] = load.memory.into();
    }
    Ok(fields)
}

/// Returns the member that probes the client at `ip` and `port`, or tracks its heartbeats (N169).
pub(crate) async fn responsible_for_client(call: &Call<'_>) -> Result<ResponsibleMember, ApiError> {
    let (ip, port) = forms::address(call)?;
    responsible(call, ip.to_owned(), port).await
}

/// Returns the member that is responsible for a service, for the 1.x API.
///
/// Members own addresses, not services, so this is the owner of the first instance. Without instances the
/// name is hashed, so that all members still agree.
pub(crate) async fn responsible_for_service(call: &Call<'_>) -> Result<ResponsibleMember, ApiError> {
    let service = forms::service(call)?;
    let first = call.app.published().get(&service).and_then(|found| {
        found.snapshot.instances.iter().next().map(|instance| (instance.ip.to_string(), instance.port))
    });
    let (host, port) = first.unwrap_or_else(|| (service.grouped(), 0));
    responsible(call, host, port).await
}

async fn responsible(call: &Call<'_>, ip: String, port: u16) -> Result<ResponsibleMember, ApiError> {
    let peers = &call.app.peers;
    let member = call.app.naming.step(move |naming, _| naming.view().responsible_member(&ip, port)).await?;
    Ok(ResponsibleMember { responsible_server: peers.address_of(member.unwrap_or(peers.own_id())) })
}
