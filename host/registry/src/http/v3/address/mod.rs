//! `/v3/admin/muster/address`: the instances of one host in all services, and their drain.

mod drain;
mod host;
mod leader;
mod rules;

use crate::http::call::Call;
use crate::http::router::{HttpResult, Table};
use crate::http::{NamingApi, long_reply, reply};
use host::Host;
use muster_api::naming::{
    AddressInstances, DrainAddress, EndHostDrain, GetAddress, ListHostDrains, ReadConsistency,
};
use muster_cluster::RequestHandlers;
use muster_protocols::http::V3;
use muster_protocols::{async_handler, route};
use rules::{end as end_host_drain, list as list_host_drains};
use std::sync::Arc;

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<GetAddress>(V3, async_handler!(list));
    table.route::<DrainAddress>(V3, async_handler!(drain::run));
    route!(table, V3, EndHostDrain => async end_host_drain);
    route!(table, V3, ListHostDrains => list_host_drains);
}

pub(crate) fn member_requests(handlers: &mut RequestHandlers, api: &Arc<NamingApi>) {
    handlers.register_with(leader::DRAIN, api, leader::respond);
}

async fn list(call: &Call<'_>) -> HttpResult {
    let GetAddress { ip, port, namespace_id, consistency } = call.parse()?;
    match consistency {
        Some(ReadConsistency::Strong) => call.app.naming.read_barrier().await?,
        Some(ReadConsistency::Local) | None => call.app.lists.ensure_all_current()?,
    }
    let complete = host::may_read_all(call, namespace_id.as_deref());
    let state = Host::find(call, ip.clone(), port, namespace_id.clone()).await?.state_for(call).await?;
    let list = AddressInstances {
        complete,
        host_drains: Some(rules::of_host(call, &ip, namespace_id.as_deref())),
        until_undo_obstacle: rules::obstacle(call, &ip, namespace_id.as_deref(), &state.instances),
        instances: state.instances,
        drain_refusals: state.refusals,
        marks_drains: true,
    };
    long_reply::json(call, list.instances.len(), reply::enveloped(list)).await
}
