//! The subscribers of a service on all members. A subscription is known only to the member that serves it.

use super::push_state;
use crate::http::NamingApi;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::forms;
use arcstr::ArcStr;
use muster_api::views::PushState;
use muster_cluster::{Aggregated, BoundedList, MissingMember, RequestKind};
use muster_core::cluster::NodeId;
use muster_core::naming::Subscription;
use muster_core::{ClientId, ServiceKey};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Requests the subscribers that a member serves.
pub(crate) const SUBSCRIBERS: RequestKind = RequestKind { name: "subscribers" };

const TRUNCATED: &str =
    "it has too many subscribers for one response; query it directly with aggregation=false";

/// Selects the subscribers of a service, or only those at `ip`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SubscriberQuery {
    pub(crate) service: ServiceKey,
    pub(crate) ip: Option<String>,
}

/// A subscription as it is sent between members.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SubscriberRecord {
    client: ClientId,
    ip: ArcStr,
    port: u16,
    clusters: ArcStr,
    agent: ArcStr,
    app: ArcStr,
    #[serde(default)]
    push: Option<PushState>,
}

impl SubscriberRecord {
    fn new(subscription: &Subscription, push: Option<PushState>) -> Self {
        let Subscription { client, service: _, ip, port, clusters, agent, app, login: _ } =
            subscription.clone();
        Self { client, ip, port, clusters, agent, app, push }
    }

    fn into_subscription(self, service: ServiceKey) -> Subscription {
        let Self { client, ip, port, clusters, agent, app, push: _ } = self;
        Subscription { client, service, ip, port, clusters, agent, app, login: None }
    }
}

/// A subscription and the member that serves it.
#[derive(Debug)]
pub(crate) struct Subscriber {
    pub(crate) member: NodeId,
    pub(crate) subscription: Arc<Subscription>,
    pub(crate) push: Option<PushState>,
}

/// Returns the subscribers of the requested service.
pub(crate) async fn list(call: &Call<'_>) -> Result<Aggregated<Vec<Subscriber>>, ApiError> {
    find(call, &SubscriberQuery { service: forms::service(call)?, ip: None }).await
}

/// Returns the matching subscribers, in the same order on every member. With `aggregation=false`, only this
/// node's.
pub(crate) async fn find(
    call: &Call<'_>,
    query: &SubscriberQuery,
) -> Result<Aggregated<Vec<Subscriber>>, ApiError> {
    let peers = &call.app.peers;
    let local_subscriptions = local(call.app, query).await?.into_iter();
    let mut found: Vec<_> = local_subscriptions
        .map(|(subscription, push)| Subscriber { member: peers.own_id(), push, subscription })
        .collect();
    if !forms::aggregation(call)? {
        return Ok(Aggregated::complete(found));
    }
    let Aggregated { value: responses, mut missing } =
        peers.request_all::<BoundedList<SubscriberRecord>>(SUBSCRIBERS, query).await;
    for response in responses {
        if response.value.truncated {
            missing.push(MissingMember::new(&response.member, TRUNCATED));
        }
        found.extend(response.value.items.into_iter().map(|record| Subscriber {
            member: response.id,
            push: record.push,
            subscription: Arc::new(record.into_subscription(query.service.clone())),
        }));
    }
    found.sort_by(|a, b| (&a.subscription.client, a.member).cmp(&(&b.subscription.client, b.member)));
    // A UDP client subscribes at every member that it polls.
    found.dedup_by(|a, b| a.subscription.client == b.subscription.client);
    Ok(Aggregated { value: found, missing })
}

/// Handles [`SUBSCRIBERS`].
pub(crate) async fn respond(
    app: Arc<NamingApi>,
    query: SubscriberQuery,
) -> Option<BoundedList<SubscriberRecord>> {
    let found = local(&app, &query).await.ok()?;
    Some(found.iter().map(|(subscription, push)| SubscriberRecord::new(subscription, *push)).collect())
}

/// Returns the matching subscribers that this node serves.
pub(crate) async fn local(
    app: &NamingApi,
    query: &SubscriberQuery,
) -> Result<Vec<(Arc<Subscription>, Option<PushState>)>, ApiError> {
    let service = query.service.clone();
    let ip = query.ip.clone();
    let matches = move |one: &Arc<Subscription>| ip.as_deref().is_none_or(|ip| ip == &*one.ip);
    Ok(push_state::of(app, move |naming| {
        naming.view().subscribers(&service).into_iter().filter(matches).collect()
    })
    .await?)
}
