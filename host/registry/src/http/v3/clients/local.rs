//! This node's clients, as they are sent between members.

use crate::http::NamingApi;
use crate::http::ops::push_state;
use arcstr::ArcStr;
use muster_api::views::{ClientSummary, ClientTransport, PushState};
use muster_cluster::{BoundedList, RequestKind};
use muster_core::access::LoginEnded;
use muster_core::naming::ClientUsage;
use muster_core::{ClientId, Millis, ServiceKey};
use muster_protocols::grpc::Connection;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Requests the clients that a member is responsible for.
pub(crate) const CLIENTS: RequestKind = RequestKind { name: "clients" };
/// Requests what a member knows about one client.
pub(crate) const CLIENT: RequestKind = RequestKind { name: "client" };
/// Asks a member to close the connections whose credentials were revoked.
pub(crate) const DISCONNECT: RequestKind = RequestKind { name: "disconnect-revoked" };

/// Selects among the connections whose credentials were revoked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DisconnectQuery {
    /// Only those of this user.
    pub(super) user: Option<String>,
    /// Only list them.
    pub(super) dry_run: bool,
}

/// Selects clients.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ClientsQuery {
    /// Only the clients of these services; `None` selects all.
    pub(super) services: Option<HashSet<ServiceKey>>,
    /// Part of the id, address or application, in lower case.
    pub(super) search: String,
}

/// A client with its instances and subscriptions.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ClientRecord {
    pub(super) client: ClientSummary,
    pub(super) labels: BTreeMap<ArcStr, ArcStr>,
    pub(super) instances: Vec<InstanceRecord>,
    pub(super) subscriptions: Vec<SubscriptionRecord>,
    /// Whether instances or subscriptions were left out.
    pub(super) truncated: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct InstanceRecord {
    pub(super) service: ServiceKey,
    pub(super) ip: ArcStr,
    pub(super) port: u16,
    pub(super) cluster: ArcStr,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SubscriptionRecord {
    pub(super) service: ServiceKey,
    pub(super) clusters: ArcStr,
    pub(super) push: Option<PushState>,
}

fn connection_summary(app: &NamingApi, connection: &Connection) -> ClientSummary {
    let setup = connection.setup();
    ClientSummary {
        client_id: connection.id.to_string(),
        transport: ClientTransport::Grpc,
        ip: connection.client_ip().to_string(),
        port: connection.client_port(),
        app: setup.map(|setup| setup.app.to_string()).unwrap_or_default(),
        agent: setup.map(|setup| setup.agent.to_string()).unwrap_or_default(),
        module: setup.map(|setup| setup.module.to_string()).unwrap_or_default(),
        connected_at: Some(app.clock.date_of(connection.since).0),
        last_active_at: Some(app.clock.date_of(connection.last_active()).0),
        tls: connection.tls.load(Ordering::Relaxed),
        user: connection.user().map(|user| user.to_string()),
        login_ended: connection.login_ended(),
        ..ClientSummary::default()
    }
}

fn address_summary(app: &NamingApi, id: &ClientId, last_seen: Millis) -> ClientSummary {
    let (ip, port) = id.ip_and_port();
    ClientSummary {
        client_id: id.to_string(),
        ip: ip.into(),
        port: port.parse().ok(),
        module: "naming".into(),
        last_active_at: Some(app.clock.date_of(last_seen).0),
        ..ClientSummary::default()
    }
}

fn with_usage(client: ClientSummary, usage: &ClientUsage) -> ClientSummary {
    ClientSummary { instances: usage.instances, subscriptions: usage.subscriptions, ..client }
}

/// Handles [`CLIENTS`].
pub(crate) async fn respond_list(
    app: Arc<NamingApi>,
    query: ClientsQuery,
) -> Option<BoundedList<ClientSummary>> {
    list(&app, query).await
}

pub(super) async fn list(app: &NamingApi, query: ClientsQuery) -> Option<BoundedList<ClientSummary>> {
    let ClientsQuery { services, search } = query;
    let wants_all = services.is_none();
    let is_visible = move |key: &ServiceKey| services.as_ref().is_none_or(|visible| visible.contains(key));
    let matches = |text: &str| search.is_empty() || text.to_lowercase().contains(&search);
    let connections = app.grpc.clients_newest_first().into_iter();
    let connections =
        connections.map(|one| (ClientId::Connection(one.id.clone()), connection_summary(app, &one)));
    let addresses = app.naming.step(|naming, _| naming.view().own_clients()).await.ok()?.into_iter();
    let addresses =
        addresses.filter(|(id, _)| matches!(id, ClientId::Address { .. })).map(|(id, last_seen)| {
            let summary = address_summary(app, &id, last_seen);
            (id, summary)
        });
    let found: Vec<_> = connections
        .chain(addresses)
        .filter(|(_, client)| matches(&client.client_id) || matches(&client.ip) || matches(&client.app))
        .collect();
    let ids = found.iter().map(|(id, _)| id.clone()).collect();
    let usages = app
        .naming
        .in_steps(ids, move |naming, ids| naming.view().take_usages(ids, &is_visible))
        .await
        .ok()?;
    let by_id: HashMap<_, _> = usages.iter().flatten().map(|usage| (&usage.id, usage)).collect();
    let listed = found.into_iter().filter_map(|(id, summary)| match by_id.get(&id) {
        Some(usage) => Some(with_usage(summary, usage)),
        None => (wants_all && matches!(id, ClientId::Connection(_))).then_some(summary),
    });
    Some(listed.collect())
}

/// Handles [`DISCONNECT`].
pub(crate) async fn respond_disconnect(
    app: Arc<NamingApi>,
    query: DisconnectQuery,
) -> Option<BoundedList<ClientSummary>> {
    Some(disconnect(&app, &query))
}

/// Closes the selected connections, and returns them.
pub(super) fn disconnect(app: &NamingApi, query: &DisconnectQuery) -> BoundedList<ClientSummary> {
    let mut connections = app.grpc.clients_newest_first();
    connections.retain(|connection| {
        connection.login_ended() == Some(LoginEnded::Revoked)
            && (query.user.is_none() || query.user.as_deref() == connection.user().as_deref())
    });
    if !query.dry_run {
        connections.iter().for_each(|connection| connection.close.cancel());
    }
    connections.iter().map(|connection| connection_summary(app, connection)).collect()
}

/// Handles [`CLIENT`].
pub(crate) async fn respond_detail(app: Arc<NamingApi>, id: ClientId) -> Option<Option<ClientRecord>> {
    detail(&app, id).await
}

/// Returns `Some(None)` unless this node is responsible for the client or has subscriptions of it.
pub(super) async fn detail(app: &NamingApi, id: ClientId) -> Option<Option<ClientRecord>> {
    let key = id.clone();
    let state = app.naming.step(move |naming, _| {
        let instances =
            naming.view().is_responsible_for(&key).then(|| naming.view().published_by(&key)).flatten();
        (naming.view().last_seen(&key), instances.unwrap_or_default())
    });
    let (last_seen, instances) = state.await.ok()?;
    let key = id.clone();
    let subscriptions =
        push_state::of(app, move |naming| naming.view().subscribed_by(&key).unwrap_or_default());
    let subscriptions = subscriptions.await.ok()?;
    let (client, labels) = match (&id, last_seen) {
        (ClientId::Connection(id), _) => {
            let Some(connection) = app.grpc.connection(id) else { return Some(None) };
            let labels = connection.setup().map(|setup| setup.labels.clone()).unwrap_or_default();
            (connection_summary(app, &connection), labels)
        }
        (_, Some(last_seen)) if instances.len() + subscriptions.len() > 0 => {
            (address_summary(app, &id, last_seen), BTreeMap::new())
        }
        _ => return Some(None),
    };
    let instances: BoundedList<_> = instances
        .into_iter()
        .map(|entry| InstanceRecord {
            service: entry.service,
            ip: entry.instance.ip.clone(),
            port: entry.instance.port,
            cluster: entry.instance.cluster.clone(),
        })
        .collect();
    let subscriptions: BoundedList<_> = subscriptions
        .iter()
        .map(|(entry, push)| SubscriptionRecord {
            service: entry.service.clone(),
            clusters: entry.clusters.clone(),
            push: *push,
        })
        .collect();
    let truncated = instances.truncated || subscriptions.truncated;
    Some(Some(ClientRecord {
        client,
        labels,
        instances: instances.items,
        subscriptions: subscriptions.items,
        truncated,
    }))
}
