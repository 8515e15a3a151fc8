//! `/v3/admin/muster/clients`: the clients of all members.

pub(crate) mod local;

use super::V3;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::client;
use crate::http::router::{GET, HttpResult, POST, Table};
use crate::http::survey::ServiceName;
use crate::http::{long_reply, reply};
use local::{CLIENT, CLIENTS, ClientRecord, ClientSummary, ClientsQuery, DISCONNECT, DisconnectQuery};
use muster_cluster::{Aggregated, MissingMember, fits_in_response};
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::{ClientId, ServiceKey};
use muster_protocols::async_handler;
use muster_protocols::http::Unchanged;
use muster_protocols::http::params::BoolSyntax;
use serde::Serialize;
use serde_json::{Value, json};

pub(super) fn routes(table: &mut Table<'_>) {
    table.read(V3, GET, "/v3/admin/muster/clients", async_handler!(list));
    table.read(V3, GET, "/v3/admin/muster/clients/detail", async_handler!(detail));
    let path = "/v3/admin/muster/clients/disconnect";
    table.for_resource(ResourceKind::Users).write(V3, POST, path, async_handler!(disconnect));
}

/// A client and the address at which this node knows its member.
#[derive(Serialize)]
struct ClientView {
    #[serde(flatten)]
    client: ClientSummary,
    member: String,
}

impl ClientView {
    /// Omits the user unless the caller may list that user, because names help to guess passwords.
    fn new(call: &Call<'_>, mut client: ClientSummary, member: String) -> Self {
        let may_read = |user: &String| {
            call.principal.allows(Action::Read, &ResourceRef::global(ResourceKind::Users, user))
        };
        client.user = client.user.filter(may_read);
        Self { client, member }
    }
}

#[derive(Serialize)]
struct ListView {
    clients: Vec<ClientView>,
}

async fn list(call: &Call<'_>) -> HttpResult {
    let services = (!client::may_read_all(&call.principal)).then(|| {
        let all = call.app.published().all().into_iter().map(|service| service.snapshot.key.clone());
        all.filter(|key| call.may_read(key)).collect()
    });
    let query = ClientsQuery { services, search: call.params.or("search", "").to_lowercase() };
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
        let view = |client| ClientView::new(call, client, response.member.clone());
        clients.extend(response.value.items.into_iter().map(view));
    }
    // An HTTP client that polls several members is known to each. Keep the one that has its instances.
    clients.sort_by(|a, b| {
        (&a.client.ip, &a.client.client_id, b.client.instances).cmp(&(
            &b.client.ip,
            &b.client.client_id,
            a.client.instances,
        ))
    });
    clients.dedup_by(|later, first| {
        let is_same = later.client.client_id == first.client.client_id;
        if is_same {
            first.client.subscriptions = first.client.subscriptions.max(later.client.subscriptions);
        }
        is_same
    });
    let count = clients.len();
    long_reply::json(call, count, reply::enveloped(Aggregated { value: ListView { clients }, missing })).await
}

/// Closes the connections whose credentials were revoked, on all members.
async fn disconnect(call: &Call<'_>) -> HttpResult {
    let user = call.params.get("user");
    call.authorize(ResourceRef::global(ResourceKind::Users, user.unwrap_or("*")))?;
    let dry_run = call.params.flag("dryRun", BoolSyntax::Strict)?.unwrap_or(false);
    let query = DisconnectQuery { user: user.map(Into::into), dry_run };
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
        let view = |client| ClientView { client, member: response.member.clone() };
        clients.extend(response.value.items.into_iter().map(view));
    }
    let is_unchanged = dry_run || clients.is_empty();
    let mut response = reply::data(&Aggregated { value: ListView { clients }, missing })?;
    if is_unchanged {
        response.extensions_mut().insert(Unchanged);
    }
    Ok(response)
}

async fn detail(call: &Call<'_>) -> HttpResult {
    let Ok(id) = call.params.required("clientId")?.parse::<ClientId>();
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
    reply::data(&Aggregated { value: detail_view(call, member, record), missing })
}

fn unknown(id: &ClientId, missing: &[MissingMember]) -> ApiError {
    match missing.first() {
        None => client::unknown(id),
        Some(MissingMember { member, reason, .. }) => ApiError::unavailable(&format!(
            "client {id} was not found, but may be connected to {member}: {reason}"
        )),
    }
}

fn detail_view(call: &Call<'_>, member: String, record: ClientRecord) -> Value {
    let ClientRecord { client, labels, instances, subscriptions, .. } = record;
    let client = ClientSummary { instances: instances.len(), subscriptions: subscriptions.len(), ..client };
    let instances = instances.into_iter().map(|instance| {
        in_service(
            instance.service,
            json!({ "ip": instance.ip, "port": instance.port, "clusterName": instance.cluster }),
        )
    });
    let subscriptions = subscriptions.into_iter().map(|subscription| {
        in_service(
            subscription.service,
            json!({ "clusters": subscription.clusters, "push": subscription.push }),
        )
    });
    json!({
        "client": ClientView::new(call, client, member),
        "labels": labels,
        "instances": instances.collect::<Vec<_>>(),
        "subscriptions": subscriptions.collect::<Vec<_>>(),
    })
}

#[derive(Serialize)]
struct InService {
    #[serde(flatten)]
    service: ServiceName,
    #[serde(flatten)]
    fields: Value,
}

const fn in_service(service: ServiceKey, fields: Value) -> InService {
    InService { service: ServiceName(service), fields }
}
