//! `/v2/core/loader` and `/v3/admin/core/loader`: counts and rebalances gRPC connections. Source: Nacos
//! `ServerLoaderController`, `ServerLoaderControllerV3`.

use super::V2;
use futures_util::future::join_all;
use http::StatusCode;
use muster_api::members::{
    ClusterLoad, GetClusterLoad, IncompleteRebalance, ListConnections, MemberConnections,
    RebalanceConnections, ReloadConnection, ReloadConnections,
};
use muster_cluster::{
    Aggregated, MissingMember, PeerResponse, RequestHandlers, RequestKind, missing_members,
};
use muster_core::cluster::NodeId;
use muster_core::cluster::rebalance::{self, Transfer};
use muster_protocols::async_handler;
use muster_protocols::grpc::{ConnectionCounts, RedirectTarget};
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{ApiVersion, GET, HttpResult, HttpRoutes, RouteHandler};
use muster_protocols::http::{HttpCall, V3};
use muster_registry::http::NamingApi;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::future::ready;
use std::sync::Arc;

/// A node is overloaded at this multiple of the average.
const OVERLOAD_FACTOR: f64 = 1.1;

/// Requests a member's [`MemberLoad`].
const LOAD: RequestKind = RequestKind { name: "load" };
/// Makes a member execute a list of [`Redirect`]s. It returns the number of clients that it asked to move.
const REDIRECT: RequestKind = RequestKind { name: "redirect-connections" };

/// Shared state of the loader routes.
pub(crate) struct LoaderApi {
    pub(crate) registry: Arc<NamingApi>,
    pub(crate) grpc_enabled: bool,
}

/// The connections and machine load of one member.
#[derive(Debug, Serialize, Deserialize)]
struct MemberLoad {
    sdk_connections: u32,
    connections: u32,
    load: Option<f64>,
    cpu: Option<f64>,
    /// Whether clients may be sent to it.
    ready: bool,
}

/// A request to redirect `count` clients to the member at `address`.
#[derive(Debug, Serialize, Deserialize)]
struct Redirect {
    count: usize,
    address: String,
}

impl LoaderApi {
    /// Registers the requests that other members send for these routes.
    pub(crate) fn member_requests(self: &Arc<Self>, handlers: &mut RequestHandlers) {
        let loader = self.clone();
        handlers.register(LOAD, move |()| ready(Some(loader.local_load())));
        let loader = self.clone();
        handlers.register(REDIRECT, move |redirects: Vec<Redirect>| {
            ready(Some(loader.redirect_local(&redirects)))
        });
    }

    fn local_load(&self) -> MemberLoad {
        let ConnectionCounts { clients, total } = self.registry.grpc.connection_counts();
        let [sdk_connections, connections] =
            [clients, total].map(|count| count.try_into().unwrap_or(u32::MAX));
        let machine = self.registry.machine.load(self.registry.clock.now());
        let ready = self.grpc_enabled && self.registry.status.readiness_error().is_none();
        MemberLoad { sdk_connections, connections, load: machine.load, cpu: machine.cpu, ready }
    }

    /// Returns the loads of all members, sorted by address.
    async fn loads(&self) -> Aggregated<Vec<PeerResponse<MemberLoad>>> {
        let mut loads = self.registry.peers.request_all(LOAD, &()).await;
        let id = self.registry.peers.own_id();
        loads.value.push(PeerResponse {
            id,
            member: self.registry.peers.address_of(id),
            value: self.local_load(),
        });
        loads.value.sort_by(|a, b| a.member.cmp(&b.member));
        loads
    }

    fn redirect_local(&self, redirects: &[Redirect]) -> usize {
        let targets = redirects
            .iter()
            .flat_map(|redirect| std::iter::repeat_n(redirect.address.as_str(), redirect.count));
        let moved = self.registry.grpc.redirect(targets);
        tracing::info!(moved, ?redirects, "asked clients to reconnect to other members");
        moved
    }

    async fn redirect(&self, member: NodeId, redirects: Vec<Redirect>) -> Result<usize, MissingMember> {
        if member == self.registry.peers.own_id() {
            return Ok(self.redirect_local(&redirects));
        }
        self.registry.peers.request_one(member, REDIRECT, &redirects).await
    }

    /// Balances the connections of the ready members, and returns those that did not respond.
    async fn rebalance(&self, tolerance: f64) -> Vec<MissingMember> {
        let Aggregated { value: mut loads, mut missing } = self.loads().await;
        loads.retain(|load| load.value.ready);
        let counts: Vec<usize> = loads.iter().map(|load| load.value.sdk_connections as usize).collect();
        let transfers = rebalance::plan(&counts, tolerance);
        let mut requests = Vec::new();
        for (index, load) in loads.iter().enumerate() {
            let redirect = |transfer: &Transfer| Redirect {
                count: transfer.count,
                address: loads[transfer.to].member.clone(),
            };
            let redirects: Vec<_> =
                transfers.iter().filter(|transfer| transfer.from == index).map(redirect).collect();
            if !redirects.is_empty() {
                requests.push(self.redirect(load.id, redirects));
            }
        }
        missing.extend(join_all(requests).await.into_iter().filter_map(Result::err));
        missing
    }
}

pub(super) fn routes(table: &mut HttpRoutes<'_, LoaderApi>) {
    let path = |suffix: &str| format!("/v2/core/loader/{suffix}");
    table.read(V2, GET, path("current"), RouteHandler::Immediate(current));
    table.read(V2, GET, path("cluster"), async_handler!(cluster));
    table.write(V2, GET, path("reloadCurrent"), RouteHandler::Immediate(reload_current));
    table.write(V2, GET, path("reloadClient"), RouteHandler::Immediate(reload_client));
    table.write(V2, GET, path("smartReloadCluster"), async_handler!(smart_reload));
    table.route::<ListConnections>(V3, RouteHandler::Immediate(current));
    table.route::<GetClusterLoad>(V3, async_handler!(cluster));
    table.route::<ReloadConnections>(V3, RouteHandler::Immediate(reload_current));
    table.route::<ReloadConnection>(V3, RouteHandler::Immediate(reload_client));
    table.route::<RebalanceConnections>(V3, async_handler!(smart_reload));
}

fn done_response(call: &HttpCall<'_, LoaderApi>, text: &'static str) -> HttpResult {
    if call.version == ApiVersion::V2 {
        return Ok(reply::text(StatusCode::OK, text));
    }
    reply::data(&())
}

fn current(call: &HttpCall<'_, LoaderApi>) -> HttpResult {
    let connections = call.app.registry.grpc.client_connections();
    if call.version == ApiVersion::V2 { reply::json(&connections) } else { reply::data(&connections) }
}

fn redirect(call: &HttpCall<'_, LoaderApi>) -> Result<Option<RedirectTarget>, ApiError> {
    let Some(address) = call.params.get("redirectAddress") else { return Ok(None) };
    RedirectTarget::parse(address).map(Some).ok_or_else(|| {
        let text = "'redirectAddress' must be one host and its HTTP port, such as 10.0.0.2:8848";
        ApiError::bad_request(codes::PARAMETER_VALIDATE_ERROR, text)
    })
}

fn reload_current(call: &HttpCall<'_, LoaderApi>) -> HttpResult {
    let keep: usize = call.params.required("count")?.trim().parse().map_err(|_| {
        ApiError::bad_request(codes::PARAMETER_VALIDATE_ERROR, "'count' must be a non-negative integer")
    })?;
    let moved = call.app.registry.grpc.reload(keep, redirect(call)?.as_ref());
    tracing::info!(keep, moved, "asked connections to reconnect elsewhere");
    done_response(call, "success")
}

fn reload_client(call: &HttpCall<'_, LoaderApi>) -> HttpResult {
    let id = call.params.required("connectionId")?;
    if !call.app.registry.grpc.reload_client(id, redirect(call)?.as_ref()) {
        let text = format!("this member has no connection {id}; send the request to the member that has it");
        return Err(ApiError::not_found(codes::RESOURCE_NOT_FOUND, text));
    }
    tracing::info!(connection = id, "asked a connection to reconnect elsewhere");
    done_response(call, "success")
}

/// Balances the connections. Fails if a member did not respond, although the others have been
/// rebalanced.
async fn smart_reload(call: &HttpCall<'_, LoaderApi>) -> HttpResult {
    let factor: Option<f64> = call.params.get("loaderFactor").unwrap_or("0.1").trim().parse().ok();
    let Some(factor) = factor.filter(|factor| (0.0..1.0).contains(factor)) else {
        let text = "'loaderFactor' must be a number from 0 to 1";
        return Err(ApiError::bad_request(codes::PARAMETER_VALIDATE_ERROR, text));
    };
    let missing = call.app.rebalance(factor).await;
    if missing.is_empty() {
        return done_response(call, "Ok");
    }
    tracing::warn!(?missing, "rebalanced connections without the members that did not respond");
    if call.version == ApiVersion::V2 {
        return Ok(reply::text(StatusCode::OK, "Fail"));
    }
    let text = "Smart reload failed, please try again later.";
    let missing_members = missing_members(missing);
    reply::result(StatusCode::OK, codes::SERVER_ERROR, text, &IncompleteRebalance { missing_members })
}

/// Returns the loads of the responding members and their totals.
async fn cluster(call: &HttpCall<'_, LoaderApi>) -> HttpResult {
    let Aggregated { value: loads, missing } = call.app.loads().await;
    let counts = || loads.iter().map(|load| u64::from(load.value.sdk_connections));
    let total: u64 = counts().sum();
    let average = total / loads.len().max(1) as u64;
    #[allow(clippy::cast_precision_loss, reason = "a node has fewer than 2^52 connections")]
    let threshold = average as f64 * OVERLOAD_FACTOR;
    let totals = ClusterLoad {
        detail: loads.iter().map(detail).collect(),
        member_count: loads.len() + missing.len(),
        metrics_count: loads.len(),
        completed: missing.is_empty(),
        max: counts().max(),
        min: counts().min(),
        avg: average,
        threshold: threshold.to_string(),
        total,
        missing_members: missing_members(missing),
    };
    if call.version != ApiVersion::V2 {
        return reply::data(&totals);
    }
    let v2_detail = |MemberConnections { address, sdk_con_count, con_count, load, cpu }| {
        let sdk = sdk_con_count.to_string();
        let total = con_count.to_string();
        json!({
            "address": address,
            "metric": { "sdkConCount": sdk, "conCount": total, "load": load, "cpu": cpu },
        })
    };
    let mut v2 = json!(totals);
    v2["threshold"] = threshold.into();
    v2["detail"] = totals.detail.into_iter().map(v2_detail).collect();
    reply::json(&v2)
}

fn detail(PeerResponse { member, value, .. }: &PeerResponse<MemberLoad>) -> MemberConnections {
    let text = |figure: Option<f64>| figure.map_or_else(|| "unknown".to_owned(), |known| known.to_string());
    MemberConnections {
        address: member.clone(),
        sdk_con_count: value.sdk_connections,
        con_count: value.connections,
        load: text(value.load),
        cpu: text(value.cpu),
    }
}
