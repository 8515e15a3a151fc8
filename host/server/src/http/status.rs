//! `/v3/admin/muster/status`: the status of this node or of all members.

use super::V3;
use crate::overview::{NodeOverview, STATUS};
use muster_cluster::{MemberLinks, MemberRoster, PeerRequestError};
use muster_protocols::async_handler;
use muster_protocols::http::HttpCall;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{GET, HttpResult, HttpRoutes};
use serde_json::{Value, json};
use std::time::Duration;

/// Timeout of a request to another member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

/// Shared state of the status route.
pub(crate) struct StatusApi {
    pub(crate) overview: NodeOverview,
    pub(crate) members: MemberRoster,
    /// `None` on a standalone node.
    pub(crate) links: Option<MemberLinks>,
}

pub(super) fn routes(table: &mut HttpRoutes<'_, StatusApi>) {
    table.read(V3, GET, "/v3/admin/muster/status", async_handler!(status));
}

/// Returns this node's status, or with `scope=cluster` that of every member, this node first.
async fn status(call: &HttpCall<'_, StatusApi>) -> HttpResult {
    match call.params.or("scope", "node") {
        "node" => reply::data(&call.app.overview.to_json().await),
        "cluster" => reply::data(&member_statuses(call).await),
        other => Err(ApiError::illegal(format!("scope: must be node or cluster, is {other:?}"))),
    }
}

async fn member_statuses(call: &HttpCall<'_, StatusApi>) -> Vec<Value> {
    let members = call.app.members.members(|_| true);
    let requests = members.iter().enumerate().map(async |(index, member)| {
        let status = match (index, call.app.links.as_ref().zip(member.id)) {
            (0, _) => Ok(call.app.overview.to_json().await),
            (_, Some((links, id))) => links.request(id, STATUS, &(), MEMBER_TIMEOUT).await,
            (_, None) => Err(PeerRequestError::NeverReached),
        };
        json!({
            "member": member.address,
            "id": member.id,
            "state": member.state,
            "version": member.extend_info.get("version"),
            "older": status.as_ref().err() == Some(&PeerRequestError::Unsupported),
            "error": status.as_ref().err().map(PeerRequestError::to_string),
            "status": status.ok(),
        })
    });
    futures_util::future::join_all(requests).await
}
