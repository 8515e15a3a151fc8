//! `/v1/core`, `/v2/core` and `/v3/admin/core`: the member list and the state of this node.

use super::{V1, V2};
use http::StatusCode;
use muster_access::AccessControl;
use muster_api::members::{
    GetLiveness, GetOwnMember, GetOwnState, GetReadiness, GetServerState, ListIdGenerators, ListNacosMembers,
    NacosMember, ServerState,
};
use muster_base::status::NodeStatus;
use muster_cluster::MemberRoster;
use muster_cluster::member::{Member, MemberState};
use muster_config::ConfigService;
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{DELETE, GET, HttpResult, HttpRoutes, POST, RouteHandler};
use muster_protocols::http::{HttpCall, V3, respond};
use muster_protocols::route;
use serde::Deserialize;
use std::sync::Arc;

/// Shared state of the core and console routes.
pub(crate) struct CoreApi {
    pub(crate) members: MemberRoster,
    pub(crate) status: Arc<NodeStatus>,
    /// The advertised HTTP port.
    pub(crate) port: u16,
    pub(crate) access: AccessControl,
    pub(crate) configs: ConfigService,
    /// Retention of the configuration history.
    pub(crate) history_days: u64,
}

pub(super) fn routes(table: &mut HttpRoutes<'_, CoreApi>) {
    let path = |suffix: &str| format!("/v1/core/cluster/{suffix}");
    table.read(V1, GET, path("self"), RouteHandler::Immediate(|call| reply::rest(&local_member(call)?)));
    table.read(V1, GET, path("nodes"), RouteHandler::Immediate(nodes));
    table.read(V1, GET, path("simple/nodes"), RouteHandler::Immediate(simple_nodes));
    table.read(
        V1,
        GET,
        path("health"),
        RouteHandler::Immediate(|call| reply::rest(local_member(call)?.state.as_str())),
    );
    table.write(V1, POST, path("report"), RouteHandler::Immediate(report));
    table.write(V1, POST, path("server/leave"), RouteHandler::Immediate(leave));
    let path = |suffix: &str| format!("/v2/core/cluster/{suffix}");
    table.read(V2, GET, path("node/self"), RouteHandler::Immediate(|call| reply::data(&local_member(call)?)));
    table.read(
        V2,
        GET,
        path("node/self/health"),
        RouteHandler::Immediate(|call| reply::data(local_member(call)?.state.as_str())),
    );
    table.read(V2, GET, path("node/list"), RouteHandler::Immediate(|call| reply::data(&node_list(call)?)));
    table.write(V2, DELETE, path("nodes"), RouteHandler::Immediate(remove_nodes));
    route!(table, V3, untyped GetOwnMember => local_member);
    table.route::<GetOwnState>(V3, RouteHandler::Immediate(|call| reply::data(&local_member(call)?.state)));
    route!(table, V3, untyped ListNacosMembers => node_list);
    table
        .route::<ListIdGenerators>(V3, RouteHandler::Immediate(|_| respond::<ListIdGenerators>(&Vec::new())));
    table
        .route::<GetServerState>(V3, RouteHandler::Immediate(|call| respond::<GetServerState>(&state(call))));
    table.route::<GetLiveness>(V3, RouteHandler::Immediate(|_| Ok(reply::data_ok())));
    table.route::<GetReadiness>(V3, RouteHandler::Immediate(readiness));
}

fn local_member(call: &HttpCall<'_, CoreApi>) -> Result<NacosMember, ApiError> {
    let own = call.app.members.own_member();
    own.map(member_view).ok_or_else(|| ApiError::server_error(&"the member list is empty"))
}

fn member_view(member: Member) -> NacosMember {
    let Member {
        ip, port, state, extend_info, address, fail_access_cnt, abilities, grpc_report_enabled, ..
    } = member;
    NacosMember { ip, port, state, extend_info, address, fail_access_cnt, abilities, grpc_report_enabled }
}

fn is_up(member: &Member) -> bool {
    matches!(member.state, MemberState::Up)
}

fn nodes(call: &HttpCall<'_, CoreApi>) -> HttpResult {
    let keyword = call.params.or("keyword", "");
    reply::rest(&call.app.members.members(|member| member.address.contains(keyword)))
}

fn simple_nodes(call: &HttpCall<'_, CoreApi>) -> HttpResult {
    let up: Vec<String> = call.app.members.members(is_up).into_iter().map(|member| member.address).collect();
    reply::rest(&up)
}

/// The required fields of a member report.
#[derive(Default, Deserialize)]
#[serde(default)]
struct MemberReport {
    ip: Option<String>,
    port: Option<i64>,
    address: Option<String>,
}

/// Validates a member report and returns this node as a JSON string. Muster's members do not use this route.
fn report(call: &HttpCall<'_, CoreApi>) -> HttpResult {
    let report: MemberReport = serde_json::from_slice(call.body).unwrap_or_default();
    let blank = |text: &Option<String>| text.as_deref().is_none_or(|text| text.trim().is_empty());
    let port = report.port.filter(|port| u16::try_from(*port).is_ok());
    if blank(&report.ip) || blank(&report.address) || port.is_none() {
        return reply::rest_failed(400, "Node information is illegal");
    }
    let json = serde_json::to_string(&local_member(call)?).map_err(|error| ApiError::server_error(&error))?;
    reply::rest(&json)
}

fn leave(call: &HttpCall<'_, CoreApi>) -> HttpResult {
    reply::rest_failed(405, &format!("{} API not allow to use temporarily.", call.path))
}

fn remove_nodes(call: &HttpCall<'_, CoreApi>) -> HttpResult {
    let text = format!("{} API not allow to use temporarily.", call.path);
    Err(ApiError::coded(StatusCode::METHOD_NOT_ALLOWED, codes::SERVER_ERROR, text))
}

fn node_list(call: &HttpCall<'_, CoreApi>) -> Result<Vec<NacosMember>, ApiError> {
    let address = call.params.or("address", "");
    let state = call.params.get("state").map(|name| {
        let unknown = || ApiError::bad_request(codes::ILLEGAL_STATE, format!("Illegal state: {name}"));
        MemberState::from_name(name).ok_or_else(unknown)
    });
    let state = state.transpose()?;
    let matches = |member: &Member| {
        member.address.starts_with(address) && state.is_none_or(|state| state == member.state)
    };
    Ok(call.app.members.members(matches).into_iter().map(member_view).collect())
}

pub(super) fn state(call: &HttpCall<'_, CoreApi>) -> ServerState {
    let mode = if call.app.members.len() <= 1 { "standalone" } else { "cluster" };
    ServerState {
        auth_admin_request: (!call.app.access.has_administrator()).to_string(),
        auth_enabled: (!call.principal.anonymous.clients).to_string(),
        auth_system_type: "nacos".into(),
        config_retention_days: call.app.history_days.to_string(),
        function_mode: None,
        server_port: call.app.port.to_string(),
        standalone_mode: mode.into(),
        startup_mode: mode.into(),
        version: concat!("muster-", env!("CARGO_PKG_VERSION")).into(),
    }
}

pub(super) fn readiness(call: &HttpCall<'_, CoreApi>) -> HttpResult {
    match call.app.status.readiness_error() {
        None => Ok(reply::data_ok()),
        Some(reason) => reply::result(StatusCode::OK, codes::SERVER_ERROR, &reason, &reason),
    }
}
