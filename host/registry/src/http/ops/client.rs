//! Queries about clients, their instances and their subscriptions.

use super::subscribers::{self, SubscriberQuery};
use crate::catalog::MAX_INLINE_ITEMS;
use crate::http::NamingApi;
use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use crate::http::{forms, long_reply};
use arcstr::ArcStr;
use muster_cluster::{Aggregated, RequestKind};
use muster_core::access::{Action, Principal, ResourceKind, ResourceRef};
use muster_core::base::ids::{ClientId, ServiceKey};
use muster_core::base::time::Millis;
use muster_core::naming::{Naming, PublisherView, Subscription};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Requests the details of a connection from the member that holds it.
pub(crate) const CONNECTION: RequestKind = RequestKind { name: "connection" };

/// Returns the ids of the clients that the caller may see, sorted.
///
/// # Errors
/// The node is overloaded or shutting down.
pub(crate) async fn ids(call: &Call<'_>) -> Result<Vec<String>, ApiError> {
    let principal = call.principal.clone();
    let visible = move |naming: &mut Naming, _| {
        if may_read_all(&principal) {
            naming.view().clients()
        } else {
            naming.view().clients_of(|key| may_read(&principal, key))
        }
    };
    let clients = call.app.naming.step(visible).await?;
    let is_short = clients.len() <= MAX_INLINE_ITEMS;
    let sorted = move || {
        let unique: BTreeSet<String> = clients.iter().map(ClientId::to_string).collect();
        unique.into_iter().collect()
    };
    if is_short {
        return Ok(sorted());
    }
    Ok(call.app.lists.catalog().offload(&long_reply::caller(call), sorted).await?)
}

fn may_read(principal: &Principal, service: &ServiceKey) -> bool {
    principal.allows(Action::Read, &service.into())
}

pub(crate) fn may_read_all(principal: &Principal) -> bool {
    principal.allows(Action::Read, &ResourceRef::all_in(ResourceKind::Services, "*"))
}

/// Applies `read` to the client named by `clientId`.
///
/// A caller sees only clients that publish or subscribe to a service that it may read. Others are reported as
/// not found.
async fn read_client<T: Send + 'static>(
    call: &Call<'_>,
    read: fn(&Naming, &ClientId) -> Option<T>,
) -> Result<(ClientId, T), ApiError> {
    let Ok(id) = call.params.required("clientId")?.parse::<ClientId>();
    let principal = call.principal.clone();
    let key = id.clone();
    let found = call.app.naming.step(move |naming, _| {
        let is_visible = may_read_all(&principal)
            || naming.view().is_client_of(&key, |service| may_read(&principal, service));
        is_visible.then(|| read(naming, &key)).flatten()
    });
    let found = found.await?.ok_or_else(|| unknown(&id))?;
    Ok((id, found))
}

pub(crate) fn unknown(id: &ClientId) -> ApiError {
    ApiError::not_found(codes::RESOURCE_NOT_FOUND, format!("clientId [ {id} ] not exist"))
}

/// Returns a client and the time of its last activity, or 404 (N159).
pub(crate) async fn last_seen(call: &Call<'_>) -> Result<(ClientId, Millis), ApiError> {
    let (id, last_seen) = read_client(call, |naming, id| naming.view().last_seen(id)).await?;
    Ok((id, call.app.clock.date_of(last_seen)))
}

/// The details that an SDK reported when it connected.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ConnectionDetails {
    pub(crate) version: ArcStr,
    pub(crate) app: ArcStr,
    /// The client's address, which behind a proxy is not the one in its id.
    #[serde(default)]
    pub(crate) ip: Option<ArcStr>,
}

/// Returns the details of a client that is a connection, from whichever member holds it.
pub(crate) async fn connection(app: &NamingApi, id: &ClientId) -> Aggregated<Option<ConnectionDetails>> {
    let ClientId::Connection(id) = id else { return Aggregated::complete(None) };
    if let Some(details) = local_connection(app, id) {
        return Aggregated::complete(Some(details));
    }
    let responses = app.peers.request_all::<Option<ConnectionDetails>>(CONNECTION, id).await;
    let found = responses.map(|responses| responses.into_iter().find_map(|response| response.value));
    if found.value.is_some() { Aggregated::complete(found.value) } else { found }
}

/// Handles [`CONNECTION`].
pub(crate) async fn respond(app: Arc<NamingApi>, id: String) -> Option<Option<ConnectionDetails>> {
    Some(local_connection(&app, &id))
}

fn local_connection(app: &NamingApi, id: &str) -> Option<ConnectionDetails> {
    let connection = app.grpc.connection(id)?;
    let setup = connection.setup()?;
    let ip = Some(connection.client_ip().clone());
    Some(ConnectionDetails { version: setup.agent.clone(), app: setup.app.clone(), ip })
}

/// Returns a client's instances, or 404.
pub(crate) async fn published(call: &Call<'_>) -> Result<Vec<PublisherView>, ApiError> {
    let (_, mut found) = read_client(call, |naming, id| naming.view().published_by(id)).await?;
    found.retain(|entry| call.may_read(&entry.service));
    found.sort_by(|a, b| (&a.service, &a.instance.ip).cmp(&(&b.service, &b.instance.ip)));
    Ok(found)
}

/// Returns a client's subscriptions, or 404.
pub(crate) async fn subscribed(call: &Call<'_>) -> Result<Vec<Arc<Subscription>>, ApiError> {
    let (_, mut found) = read_client(call, |naming, id| naming.view().subscribed_by(id)).await?;
    found.retain(|entry| call.may_read(&entry.service));
    Ok(found)
}

/// Returns a service's publishers, filtered by `ip` and `port` if given.
pub(crate) async fn publishers(call: &Call<'_>) -> Result<Vec<PublisherView>, ApiError> {
    let service = forms::service(call)?;
    let filter = AddressFilter::read(call)?;
    let key: ServiceKey = service;
    let found = call.app.naming.step(move |naming, _| naming.view().publishers(&key)).await?;
    Ok(found.into_iter().filter(|view| filter.matches(&view.instance.ip, view.instance.port)).collect())
}

/// Returns a service's subscribers on this node, filtered by `ip` and `port` if given.
pub(crate) async fn subscribers(call: &Call<'_>) -> Result<Vec<Arc<Subscription>>, ApiError> {
    let filter = AddressFilter::read(call)?;
    let query = SubscriberQuery { service: forms::service(call)?, ip: None };
    let found = subscribers::local(call.app, &query).await?.into_iter().map(|(entry, _)| entry);
    Ok(found.filter(|entry| filter.matches(&entry.ip, entry.port)).collect())
}

/// An optional address and port to filter by.
struct AddressFilter<'a> {
    ip: Option<&'a str>,
    port: Option<u16>,
}

impl<'a> AddressFilter<'a> {
    fn read(call: &'a Call<'_>) -> Result<Self, ApiError> {
        Ok(Self { ip: call.params.get("ip"), port: call.params.number("port")? })
    }

    fn matches(&self, ip: &str, port: u16) -> bool {
        self.ip.is_none_or(|expected| expected == ip) && self.port.is_none_or(|expected| expected == port)
    }
}
