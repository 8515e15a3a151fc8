//! `/v3/admin/muster/status`: the status of this node or of all members.

use super::V3;
use crate::overview::{Overview, STATUS};
use muster_cluster::{Links, Roster, Silent};
use muster_protocols::http::Call;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{GET, Outcome, Routes};
use muster_protocols::later;
use serde_json::{Value, json};
use std::time::Duration;

/// Timeout of a request to another member.
const MEMBER_MOST: Duration = Duration::from_secs(3);

/// Shared state of the status route.
pub(crate) struct Cluster {
    pub(crate) overview: Overview,
    pub(crate) members: Roster,
    /// `None` on a standalone node.
    pub(crate) links: Option<Links>,
}

pub(super) fn routes(table: &mut Routes<'_, Cluster>) {
    table.read(V3, GET, "/v3/admin/muster/status", later!(status));
}

/// Returns this node's status, or with `scope=cluster` that of every member, this node first.
async fn status(call: &Call<'_, Cluster>) -> Outcome {
    match call.params.or("scope", "node") {
        "node" => reply::data(&call.app.overview.shown().await),
        "cluster" => reply::data(&of_members(call).await),
        other => Err(ApiError::illegal(format!("scope: must be node or cluster, is {other:?}"))),
    }
}

async fn of_members(call: &Call<'_, Cluster>) -> Vec<Value> {
    let members = call.app.members.members(|_| true);
    let asked = members.iter().enumerate().map(async |(at, member)| {
        let status = match (at, call.app.links.as_ref().zip(member.id)) {
            (0, _) => Ok(call.app.overview.shown().await),
            (_, Some((links, id))) => links.ask(id, STATUS, &(), MEMBER_MOST).await,
            (_, None) => Err(Silent::NotMet),
        };
        json!({
            "member": member.address,
            "id": member.id,
            "state": member.state,
            "version": member.extend_info.get("version"),
            "older": status.as_ref().err() == Some(&Silent::Older),
            "error": status.as_ref().err().map(Silent::to_string),
            "status": status.ok(),
        })
    });
    futures_util::future::join_all(asked).await
}
