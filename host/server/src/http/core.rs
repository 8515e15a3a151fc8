//! `/v1/core`, `/v2/core` and `/v3/admin/core`: the member list and the state of this node.

use super::{V1, V2, V3};
use http::StatusCode;
use muster_access::Access;
use muster_base::member::{Member, MemberState};
use muster_base::status::NodeStatus;
use muster_cluster::Roster;
use muster_protocols::http::Call;
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{DELETE, GET, Outcome, POST, Routes, Run};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Shared state of the core and console routes.
pub(crate) struct Core {
    pub(crate) members: Roster,
    pub(crate) status: Arc<NodeStatus>,
    /// The advertised HTTP port.
    pub(crate) port: u16,
    pub(crate) access: Access,
    /// Retention of the configuration history.
    pub(crate) history_days: u64,
}

pub(super) fn routes(table: &mut Routes<'_, Core>) {
    let path = |end: &str| format!("/v1/core/cluster/{end}");
    table.read(V1, GET, path("self"), Run::Now(|call| reply::rest(&own(call)?)));
    table.read(V1, GET, path("nodes"), Run::Now(nodes));
    table.read(V1, GET, path("simple/nodes"), Run::Now(simple_nodes));
    table.read(V1, GET, path("health"), Run::Now(|call| reply::rest(own(call)?.state.word())));
    table.write(V1, POST, path("report"), Run::Now(report));
    table.write(V1, POST, path("server/leave"), Run::Now(leave));
    let path = |end: &str| format!("/v2/core/cluster/{end}");
    table.read(V2, GET, path("node/self"), Run::Now(|call| reply::data(&own(call)?)));
    table.read(V2, GET, path("node/self/health"), Run::Now(|call| reply::data(own(call)?.state.word())));
    table.read(V2, GET, path("node/list"), Run::Now(node_list));
    table.write(V2, DELETE, path("nodes"), Run::Now(remove_nodes));
    let path = |end: &str| format!("/v3/admin/core/{end}");
    table.read(V3, GET, path("cluster/node/self"), Run::Now(|call| reply::data(&own(call)?)));
    table.read(
        V3,
        GET,
        path("cluster/node/self/health"),
        Run::Now(|call| reply::data(own(call)?.state.word())),
    );
    table.read(V3, GET, path("cluster/node/list"), Run::Now(node_list));
    // Nacos lists the id generators of its embedded database, and none with an external one.
    table.read(V3, GET, path("ops/ids"), Run::Now(|_| reply::data(&json!([]))));
    table.open(V3, GET, path("state"), Run::Now(|call| reply::data(&state(call))));
    table.open(V3, GET, path("state/liveness"), Run::Now(|_| Ok(reply::data_ok())));
    table.open(V3, GET, path("state/readiness"), Run::Now(readiness));
}

fn own(call: &Call<'_, Core>) -> Result<Member, ApiError> {
    call.app.members.own().ok_or_else(|| ApiError::fault(&"the member list is empty"))
}

fn is_up(member: &Member) -> bool {
    matches!(member.state, MemberState::Up)
}

fn nodes(call: &Call<'_, Core>) -> Outcome {
    let keyword = call.params.or("keyword", "");
    reply::rest(&call.app.members.members(|member| member.address.contains(keyword)))
}

fn simple_nodes(call: &Call<'_, Core>) -> Outcome {
    let up: Vec<String> = call.app.members.members(is_up).into_iter().map(|member| member.address).collect();
    reply::rest(&up)
}

/// The required fields of a member report.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Report {
    ip: Option<String>,
    port: Option<i64>,
    address: Option<String>,
}

/// Validates a member report and returns this node as a JSON string. Muster's members do not use this route.
fn report(call: &Call<'_, Core>) -> Outcome {
    let report: Report = serde_json::from_slice(call.body).unwrap_or_default();
    let blank = |text: &Option<String>| text.as_deref().is_none_or(|text| text.trim().is_empty());
    let port = report.port.filter(|port| u16::try_from(*port).is_ok());
    if blank(&report.ip) || blank(&report.address) || port.is_none() {
        return reply::rest_failed(400, "Node information is illegal");
    }
    let own = serde_json::to_string(&own(call)?).map_err(|error| ApiError::fault(&error))?;
    reply::rest(&own)
}

fn leave(call: &Call<'_, Core>) -> Outcome {
    reply::rest_failed(405, &format!("{} API not allow to use temporarily.", call.path))
}

fn remove_nodes(call: &Call<'_, Core>) -> Outcome {
    let text = format!("{} API not allow to use temporarily.", call.path);
    Err(ApiError::coded(StatusCode::METHOD_NOT_ALLOWED, codes::SERVER_ERROR, text))
}

fn node_list(call: &Call<'_, Core>) -> Outcome {
    let address = call.params.or("address", "");
    let state = call.params.get("state").map(|word| {
        let unknown = || ApiError::refused(codes::ILLEGAL_STATE, format!("Illegal state: {word}"));
        MemberState::of_word(word).ok_or_else(unknown)
    });
    let state = state.transpose()?;
    let wanted = |member: &Member| {
        member.address.starts_with(address) && state.is_none_or(|state| state == member.state)
    };
    reply::data(&call.app.members.members(wanted))
}

/// Returns the node's state with the keys of Nacos's module states.
pub(crate) fn state(call: &Call<'_, Core>) -> BTreeMap<&'static str, Value> {
    let standalone = call.app.members.len() <= 1;
    BTreeMap::from([
        ("version", json!(concat!("muster-", env!("CARGO_PKG_VERSION")))),
        ("standalone_mode", json!(if standalone { "standalone" } else { "cluster" })),
        ("startup_mode", json!(if standalone { "standalone" } else { "cluster" })),
        // Null means both naming and configurations.
        ("function_mode", Value::Null),
        ("server_port", json!(call.app.port.to_string())),
        ("auth_enabled", json!(call.app.access.asks_clients().to_string())),
        ("auth_system_type", json!("nacos")),
        ("auth_admin_request", json!((!call.app.access.is_administrated()).to_string())),
        ("config_retention_days", json!(call.app.history_days.to_string())),
    ])
}

pub(super) fn readiness(call: &Call<'_, Core>) -> Outcome {
    match call.app.status.unready() {
        None => Ok(reply::data_ok()),
        Some(why) => reply::result(StatusCode::OK, codes::SERVER_ERROR, &why, &why),
    }
}
