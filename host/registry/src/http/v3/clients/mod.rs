//! `/v3/admin/muster/clients`: the clients of all members.

pub(crate) mod local;

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::client;
use crate::http::router::{HttpResult, Table};
use crate::http::{long_reply, reply};
use local::{CLIENT, CLIENTS, ClientRecord, ClientsQuery, DISCONNECT, DisconnectQuery};
use muster_api::views::{
    ClientDetail, ClientDetailInstance, ClientDetailSubscription, ClientSummaries, ClientSummary,
    DisconnectClients, GetClientDetail, ListClientSummaries, ServiceName,
};
use muster_cluster::{Aggregated, MissingMember, fits_in_response, missing_members};
use muster_core::ClientId;
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_protocols::http::{Unchanged, V3, respond};
use muster_protocols::{async_handler, route};

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<ListClientSummaries>(V3, async_handler!(list));
    route!(table, V3, GetClientDetail => async detail);
    table.for_resource(ResourceKind::Users).route::<DisconnectClients>(V3, async_handler!(disconnect));
}

/// Adds the member.
/// Omits the user unless the caller may list that user, because names help to guess passwords.
fn for_caller(call: &Call<'_>, client: ClientSummary, member: String) -> ClientSummary {
    let may_read =
        |user: &String| call.principal.allows(Action::Read, &ResourceRef::global(ResourceKind::Users, user));
    ClientSummary { user: client.user.filter(may_read), member, ..client }
}

async fn list(call: &Call<'_>) -> HttpResult {
    let ListClientSummaries { search } = call.parse()?;
    let services = (!client::may_read_all(&call.principal))
        .then(|| call.app.published().keys().into_iter().filter(|key| call.may_read(key)).collect());
    let query = ClientsQuery { services, search: search.unwrap_or_default().to_lowercase() };
    if !fits_in_response(&query) {
        return Err(ApiError::illegal(
            "the caller may read too many services, but not all, to list their clients",
        ));
    }
    let Aggregated { value: responses, mut missing } =
        call.app.peers.gather(CLIENTS, &query, local::list(call.app, query.clone())).await;
    let mut clients = Vec::new();
    for response in responses {
        if response.value.truncated {
            missing.push(MissingMember::new(&response.member, "it has too many clients; narrow the search"));
        }
        let view = |client| for_caller(call, client, response.member.clone());
        clients.extend(response.value.items.into_iter().map(view));
    }
    // An HTTP client that polls several members is known to each. Keep the one that has its instances.
    clients.sort_by(|a, b| (&a.ip, &a.client_id, b.instances).cmp(&(&b.ip, &b.client_id, a.instances)));
    clients.dedup_by(|later, first| {
        let is_same = later.client_id == first.client_id;
        if is_same {
            first.subscriptions = first.subscriptions.max(later.subscriptions);
        }
        is_same
    });
    let list = ClientSummaries { clients, missing_members: missing_members(missing) };
    long_reply::json(call, list.clients.len(), reply::enveloped(list)).await
}

/// Closes the connections whose credentials were revoked, on all members.
async fn disconnect(call: &Call<'_>) -> HttpResult {
    let DisconnectClients { user, dry_run } = call.parse()?;
    call.authorize(ResourceRef::global(ResourceKind::Users, user.as_deref().unwrap_or("*")))?;
    let query = DisconnectQuery { user, dry_run };
    if !fits_in_response(&query) {
        return Err(ApiError::illegal("the user name is too long"));
    }
    let own = std::future::ready(Some(local::disconnect(call.app, &query)));
    let Aggregated { value: responses, mut missing } = call.app.peers.gather(DISCONNECT, &query, own).await;
    let mut clients = Vec::new();
    for response in responses {
        if response.value.truncated {
            missing.push(MissingMember::new(&response.member, "it has too many such clients to list"));
        }
        let view = |client| ClientSummary { member: response.member.clone(), ..client };
        clients.extend(response.value.items.into_iter().map(view));
    }
    let is_unchanged = dry_run || clients.is_empty();
    let mut response = respond::<DisconnectClients>(&ClientSummaries {
        clients,
        missing_members: missing_members(missing),
    })?;
    if is_unchanged {
        response.extensions_mut().insert(Unchanged);
    }
    Ok(response)
}

async fn detail(call: &Call<'_>, request: GetClientDetail) -> Result<ClientDetail, ApiError> {
    let Ok(id) = request.client_id.parse::<ClientId>();
    let Aggregated { value: responses, missing } =
        call.app.peers.gather(CLIENT, &id, local::detail(call.app, id.clone())).await;
    let mut found: Vec<_> = responses.into_iter().filter_map(|one| Some((one.member, one.value?))).collect();
    found.sort_by_key(|(_, record)| record.instances.is_empty());
    let mut found = found.into_iter();
    let Some((member, mut record)) = found.next() else { return Err(unknown(&id, &missing)) };
    record.subscriptions.extend(found.flat_map(|(_, other)| other.subscriptions));
    record.subscriptions.sort_by(|a, b| a.service.cmp(&b.service));
    record.subscriptions.dedup_by(|a, b| a.service == b.service);
    record.subscriptions.retain(|subscription| call.may_read(&subscription.service));
    record.instances.retain(|instance| call.may_read(&instance.service));
    if record.instances.is_empty()
        && record.subscriptions.is_empty()
        && !client::may_read_all(&call.principal)
    {
        return Err(unknown(&id, &missing));
    }
    // Only its own member knows a connection, so the others do not matter.
    let missing =
        if matches!(id, ClientId::Connection(_)) && !record.truncated { Vec::new() } else { missing };
    let truncated = record.truncated.then(|| MissingMember::new(&member, "the client has too many services"));
    let missing = missing.into_iter().chain(truncated).collect();
    Ok(detail_view(call, member, record, missing))
}

fn unknown(id: &ClientId, missing: &[MissingMember]) -> ApiError {
    match missing.first() {
        None => client::unknown(id),
        Some(MissingMember { member, reason, .. }) => ApiError::server_error(&format!(
            "client {id} was not found, but may be connected to {member}: {reason}"
        )),
    }
}

fn detail_view(
    call: &Call<'_>,
    member: String,
    record: ClientRecord,
    missing: Vec<MissingMember>,
) -> ClientDetail {
    let ClientRecord { client, labels, instances, subscriptions, .. } = record;
    let client = ClientSummary { instances: instances.len(), subscriptions: subscriptions.len(), ..client };
    let instances = instances.into_iter().map(|instance| ClientDetailInstance {
        service: ServiceName(instance.service),
        ip: instance.ip.to_string(),
        port: instance.port,
        cluster_name: instance.cluster.to_string(),
    });
    let subscriptions = subscriptions.into_iter().map(|subscription| ClientDetailSubscription {
        service: ServiceName(subscription.service),
        clusters: subscription.clusters.to_string(),
        push: subscription.push,
    });
    ClientDetail {
        client: for_caller(call, client, member),
        labels: labels.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        instances: instances.collect(),
        subscriptions: subscriptions.collect(),
        missing_members: missing_members(missing),
    }
}
