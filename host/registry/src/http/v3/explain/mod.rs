//! `/v3/admin/muster/explain`: explains an instance's health and a subscriber's list.
//!
//! Only the responsible member has an instance's check history, and only a subscriber's member has the state
//! of its filter. That member writes the explanation, so it is the same wherever it is requested. If it does
//! not respond, this node returns its own view and names the member in `missingMembers`.

mod views;

use crate::filters::SubscriberInfo;
use crate::http::NamingApi;
use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use crate::http::errors::refuse_site_copy;
use crate::http::forms;
use crate::http::ops::subscribers::{self, SubscriberQuery};
use crate::http::params::is_true;
use crate::http::router::Table;
use muster_api::explain::{
    ExplainInstance, ExplainSubscriber, ExplainedQuery, ExplainedSubscriber, InstanceExplanation,
    ListExplanation, ListSelection,
};
use muster_api::views::ServiceName;
use muster_cluster::{
    Aggregated, MemberClient, MissingMember, RequestKind, fits_in_response, missing_members,
};
use muster_core::cluster::NodeId;
use muster_core::naming::{HealthExplanation, OriginKind};
use muster_core::{ClientId, ServiceKey};
use muster_protocols::http::V3;
use muster_protocols::route;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Requests the explanation of an instance from the member that is responsible for it.
pub(crate) const INSTANCE: RequestKind = RequestKind { name: "explain-instance" };
/// Requests the explanation of a list from the member that serves the subscriber.
pub(crate) const SUBSCRIBER: RequestKind = RequestKind { name: "explain-subscriber" };

/// A member's explanation, or the reason why it has none.
type MemberResponse<T> = Result<T, String>;

/// Identifies an instance.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ExplainInstanceQuery {
    service: ServiceKey,
    ip: String,
    port: u16,
    /// Whether to advance its next probe.
    refresh: bool,
}

/// Describes a subscriber and the list that it asks for.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ExplainListQuery {
    service: ServiceKey,
    ip: String,
    app: String,
    agent: String,
    clusters: String,
    healthy_only: bool,
    /// The subscriber, whose connection has labels. Not sent by older releases.
    #[serde(default)]
    client: Option<ClientId>,
}

pub(super) fn routes(table: &mut Table<'_>) {
    route!(table, V3, untyped ExplainInstance => async instance);
    route!(table, V3, untyped ExplainSubscriber => async subscriber);
}

/// Explains an instance's health: check parameters and their origins, recent verdicts, damping and the
/// protection threshold.
async fn instance(call: &Call<'_>) -> Result<InstanceExplanation, ApiError> {
    let service = forms::service(call)?;
    let (ip, port) = forms::address(call)?;
    let refresh = call.params.flag("refresh", call.bool_syntax())?.unwrap_or(false);
    let query = ExplainInstanceQuery { service, ip: ip.to_owned(), port, refresh };
    let peers = &call.app.peers;
    let aggregation = forms::aggregation(call)?;
    let (found, mut view) = explain_instance(call.app, &query).await?;
    let mut responsible = if found.is_responsible { Some(peers.own_id()) } else { found.responsible_member };
    let mut origin = found.origin.clone();
    if aggregation && !found.is_responsible {
        match fetch_from_responsible(peers, &query, responsible).await {
            Ok((member, remote)) => (responsible, view) = (Some(member), remote),
            Err(missing) => {
                // This node's own values would look like a check that never ran and a client without
                // heartbeats.
                view.probe = None;
                view.silent_millis = None;
                if missing.is_empty() {
                    // Every member has responded, and none has the connection.
                    origin.kind = OriginKind::Retained;
                }
                view.missing_members = missing_members(missing);
            }
        }
    }
    // Every member has the overrides, whereas a responsible member of an older release omits them.
    let overridden =
        call.app.naming.step(move |naming, _| naming.overridden_instances(&query.service)).await?;
    let overridden = overridden.get(&found.instance.metadata_id());
    Ok(InstanceExplanation {
        overrides: Some(overridden.map(Into::into).unwrap_or_default()),
        registered: overridden.map(|instance| (&*instance.registered).into()),
        origin: Some(origin),
        judged_here: found.is_responsible,
        judged_by: member_address(peers, responsible),
        ..view
    })
}

/// Fetches the explanation from `responsible`, or from all members if the holder of a connection is unknown.
///
/// # Errors
/// Returns the candidates that did not respond; empty if the connection is gone.
async fn fetch_from_responsible(
    peers: &MemberClient,
    query: &ExplainInstanceQuery,
    responsible: Option<NodeId>,
) -> Result<(NodeId, InstanceExplanation), Vec<MissingMember>> {
    if let Some(member) = responsible {
        let explanation =
            fetch_from(peers, member, INSTANCE, query).await.map_err(|missing| vec![missing])?;
        return Ok((member, explanation));
    }
    let Aggregated { value: responses, missing } =
        peers.request_all::<MemberResponse<_>>(INSTANCE, query).await;
    let mut explanations =
        responses.into_iter().filter_map(|response| Some((response.id, response.value.ok()?)));
    explanations.next().ok_or(missing)
}

/// Handles [`INSTANCE`].
pub(crate) async fn respond_instance(
    app: Arc<NamingApi>,
    query: ExplainInstanceQuery,
) -> Option<MemberResponse<InstanceExplanation>> {
    Some(match explain_instance(&app, &query).await {
        Ok((found, _)) if !found.is_responsible => Err("it considers another member responsible".into()),
        Ok((found, _)) if found.silent.is_none() => Err("it does not have the registration yet".into()),
        result => to_response(result.map(|(_, explanation)| explanation)),
    })
}

/// Explains an instance from this node's state.
async fn explain_instance(
    app: &NamingApi,
    query: &ExplainInstanceQuery,
) -> Result<(HealthExplanation, InstanceExplanation), ApiError> {
    let ExplainInstanceQuery { service, ip, port, refresh } = query.clone();
    let step = app.naming.step(move |naming, now| {
        let found = naming.view().explain(now, &service, &ip, port)?;
        if refresh {
            naming.refresh_verdict(now, &found);
        }
        Some(found)
    });
    let found = step.await?;
    if found.is_none() {
        refuse_site_copy(app.published(), &query.service, &query.ip, port)?;
    }
    let found = found.ok_or_else(|| {
        ApiError::not_found(
            codes::INSTANCE_NOT_FOUND,
            format!("the service has no instance {}:{port}", query.ip),
        )
    })?;
    let mut view = views::instance_view(&found, &app.clock);
    if let Some(published) = app.published().get(&query.service) {
        views::add_list_state(&mut view, &published.snapshot, &app.lists.query("", false), &found.instance);
    }
    Ok((found, view))
}

/// Explains a subscriber's list, step by step.
async fn subscriber(call: &Call<'_>) -> Result<ListExplanation, ApiError> {
    let service = forms::service(call)?;
    let peers = &call.app.peers;
    let ip = call.params.required("ip")?;
    let subscriber_query = SubscriberQuery { service: service.clone(), ip: Some(ip.to_owned()) };
    let Aggregated { value: known, mut missing } = subscribers::find(call, &subscriber_query).await?;
    let (member, first) = known.first().map(|first| (first.member, &first.subscription)).unzip();
    let param_or =
        |name: &str, known: Option<&str>| call.params.or(name, known.unwrap_or_default()).to_owned();
    let query = ExplainListQuery {
        service,
        ip: ip.to_owned(),
        app: param_or("app", first.map(|s| &*s.app)),
        agent: param_or("agent", first.map(|s| &*s.agent)),
        clusters: param_or("clusters", first.map(|s| &*s.clusters)),
        healthy_only: call.params.get("healthyOnly").is_some_and(is_true),
        client: first.map(|subscription| subscription.client.clone()),
    };
    let remote = match member.filter(|member| *member != peers.own_id()) {
        Some(member) => {
            fetch_from(peers, member, SUBSCRIBER, &query).await.map_err(|absent| missing.push(absent)).ok()
        }
        None => None,
    };
    let selection = match remote {
        Some(selection) => selection,
        None => explain_list(call.app, &query).await?,
    };
    let ExplainListQuery { service, ip, app, agent, clusters, healthy_only, client: _ } = query;
    let member = member_address(peers, member);
    let push = known.first().and_then(|first| first.push);
    Ok(ListExplanation {
        service: ServiceName(service),
        selection,
        subscriber: ExplainedSubscriber { ip, app, agent, subscriptions: known.len(), member, push },
        query: ExplainedQuery { clusters, healthy_only },
        missing_members: missing_members(missing),
    })
}

/// Handles [`SUBSCRIBER`].
pub(crate) async fn respond_subscriber(
    app: Arc<NamingApi>,
    query: ExplainListQuery,
) -> Option<MemberResponse<ListSelection>> {
    Some(to_response(explain_list(&app, &query).await))
}

/// Explains a list with this node's instances and filters.
async fn explain_list(app: &NamingApi, list: &ExplainListQuery) -> Result<ListSelection, ApiError> {
    let snapshot = crate::http::survey::states::find(app, &list.service).await?;
    let query = app.lists.query(&list.clusters, list.healthy_only);
    let connection = match &list.client {
        Some(ClientId::Connection(id)) => app.grpc.connection(id),
        Some(ClientId::Address { .. }) | None => None,
    };
    let labels =
        connection.as_deref().and_then(|connection| SubscriberInfo::from_connection(connection).labels);
    let info = SubscriberInfo { ip: &list.ip, app: &list.app, agent: &list.agent, labels };
    let explained = app.lists.explain(&snapshot, &query, &info).await;
    let selection = views::list_view(snapshot.list_for(&query), &query, &explained);
    Ok(ListSelection { sites: snapshot.sites_for(&query), ..selection })
}

async fn fetch_from<T: DeserializeOwned>(
    peers: &MemberClient,
    member: NodeId,
    kind: RequestKind,
    query: &impl Serialize,
) -> Result<T, MissingMember> {
    let response: MemberResponse<T> = peers.request_one(member, kind, query).await?;
    response.map_err(|reason| MissingMember::new(&peers.address_of(member), reason))
}

fn to_response<T: Serialize>(explanation: Result<T, ApiError>) -> MemberResponse<T> {
    match explanation {
        Ok(explanation) if fits_in_response(&explanation) => Ok(explanation),
        Ok(_) => Err("its explanation is too large for one response; query it directly".into()),
        Err(error) => Err(format!("it returned an error: {}", error.text())),
    }
}

/// Returns the address to show for `member`; a standalone node names none.
fn member_address(peers: &MemberClient, member: Option<NodeId>) -> Option<String> {
    member.filter(|_| !peers.is_standalone()).map(|member| peers.address_of(member))
}
