//! `/v1|v2/core/ops/raft` and `/v3/admin/core/ops/raft`: operator commands for the Raft group. Source: Nacos
//! `CoreOpsController`, `JRaftOps`. `GET` on the v3 path is Muster's own, and returns this node's Raft
//! status.

use super::{V1, V2};
use crate::status::{corruption, raft_member};
use muster_api::common::FORCE_FIELD_HINT;
use muster_api::members::{GetRaftGroup, QuarantineEntry, RaftGroupStatus, RemainingVoters, RunRaftCommand};
use muster_api::reasons::ErrorReason;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{ApiVersion, HttpResult, HttpRoutes, POST};
use muster_protocols::http::{HttpCall, V3};
use muster_protocols::{async_handler, route};
use muster_raft::{Member, MembershipError, QuarantinedCommand, Store};

/// Maximum number of quarantined commands in the status. `muster raft doctor` lists all, with their content.
const MAX_LISTED_COMMANDS: usize = 100;

pub(super) fn routes(table: &mut HttpRoutes<'_, Store>) {
    table.write(V1, POST, "/v1/core/ops/raft", async_handler!(command));
    table.write(V2, POST, "/v2/core/ops/raft", async_handler!(command));
    table.route::<RunRaftCommand>(V3, async_handler!(command));
    route!(table, V3, GetRaftGroup => async status);
}

async fn status(call: &HttpCall<'_, Store>, _: GetRaftGroup) -> Result<RaftGroupStatus, ApiError> {
    let store = call.app;
    let corruption = corruption(store);
    let stored = match corruption {
        Some(_) => Vec::new(),
        None => store.quarantine().await.map_err(|error| ApiError::internal(&error))?,
    };
    let entry = |QuarantinedCommand { index, number, bytes, reason, .. }| QuarantineEntry {
        index,
        number,
        bytes,
        reason,
    };
    let status = store.status();
    Ok(RaftGroupStatus {
        id: status.node_id,
        group: store.group().map(|group| group.to_string()),
        role: status.role_name().into(),
        term: status.term,
        leader: status.leader.as_ref().map(raft_member),
        last_log: status.last_log,
        last_applied: status.last_applied,
        snapshot: status.snapshot_index,
        purged: status.purged,
        members: status.members.iter().map(raft_member).collect(),
        quarantined: store.quarantined(),
        quarantine: stored.into_iter().take(MAX_LISTED_COMMANDS).map(entry).collect(),
        corruption,
    })
}

async fn command(call: &HttpCall<'_, Store>) -> HttpResult {
    let request: RunRaftCommand = serde_json::from_slice(call.body).map_err(|error| {
        ApiError::illegal(format!("the body must be a JSON object with a command: {error}"))
    })?;
    let store = call.app;
    let mut remaining = None;
    match request.command.as_str() {
        "removePeer" | "removePeers" => {
            let voters = remove(store, &request).await?;
            remaining = Some(RemainingVoters { voters, majority: voters / 2 + 1 });
        }
        "doSnapshot" => store.snapshot_now().await.map_err(|error| ApiError::server_error(&error))?,
        "clearQuarantine" => {
            let cleared = store.clear_quarantine().await.map_err(|error| ApiError::internal(&error))?;
            tracing::warn!(commands = cleared, "an operator cleared this node's quarantine");
        }
        // Membership changes one member at a time, and the leader cannot be chosen.
        other @ ("transferLeader" | "restRaftCluster" | "changePeers" | "resetPeers") => {
            return Err(ApiError::illegal(format!(
                "{other} is not available; stop the leader to have another elected"
            )));
        }
        other => {
            let text = format!(
                "unknown command '{other}'; use removePeer, removePeers, doSnapshot or clearQuarantine"
            );
            return Err(ApiError::illegal(text));
        }
    }
    if call.version == ApiVersion::V1 { reply::rest(&remaining) } else { reply::data(&remaining) }
}

/// Removes members by address or id, one at a time. Returns the remaining number of voters.
async fn remove(store: &Store, request: &RunRaftCommand) -> Result<usize, ApiError> {
    let members = store.status().members;
    let ids: Vec<u64> = request
        .value
        .split(',')
        .map(|name| resolve_member(&members, name.trim()))
        .collect::<Result<_, _>>()?;
    let mut remaining = 0;
    for id in ids {
        remaining = store.remove_member(id, request.force).await.map_err(|error| match &error {
            MembershipError::NotLeader { leader: Some(leader) } => {
                let leader = members.iter().find(|member| member.id == *leader);
                let address = leader.map_or("another member", |member| member.address.as_str());
                ApiError::illegal(format!("this node is not the leader; send the request to {address}"))
            }
            MembershipError::NoQuorum { .. } => {
                ApiError::illegal(format!("{error}; or repeat the request with {FORCE_FIELD_HINT}"))
            }
            MembershipError::Unknown { .. } | MembershipError::NotLeader { .. } => {
                ApiError::illegal(error.to_string())
            }
            MembershipError::Timeout { .. } => {
                ApiError::server_error(&error).with_reason(&ErrorReason::OutcomeUnknown)
            }
            MembershipError::InProgress
            | MembershipError::AlreadyBootstrapped { .. }
            | MembershipError::CatchingUp { .. }
            | MembershipError::Refused { .. } => ApiError::server_error(&error),
        })?;
        tracing::warn!(
            member = id,
            voters = remaining,
            majority = remaining / 2 + 1,
            "an operator removed a member from the Raft group"
        );
    }
    Ok(remaining)
}

/// Resolves an id, a Raft address or a main address to exactly one member.
fn resolve_member(members: &[Member], name: &str) -> Result<u64, ApiError> {
    let address = name.replace(['[', ']'], "");
    let main = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let of_main = main.map(|(host, port)| muster_cluster::raft_address(host, port));
    let is_named = |member: &&Member| {
        member.address == address
            || Some(&member.address) == of_main.as_ref()
            || member.id.to_string() == name
    };
    let matching: Vec<&Member> = members.iter().filter(is_named).collect();
    match matching.as_slice() {
        [member] => Ok(member.id),
        [] => {
            let listed: Vec<String> =
                members.iter().map(|member| format!("{} ({})", member.address, member.id)).collect();
            Err(ApiError::illegal(format!("'{name}' is not in the group, which has {}", listed.join(", "))))
        }
        several => {
            let ids: Vec<String> = several.iter().map(|member| member.id.to_string()).collect();
            Err(ApiError::illegal(format!(
                "several members have the address '{name}'; use the id {}",
                ids.join(" or ")
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_must_resolve_to_exactly_one_member() {
        let member = |id, address: &str| Member { id, address: address.into(), voter: true };
        let members = [member(1, "a:7848"), member(2, "b:7848"), member(3, "b:7848")];
        assert_eq!(resolve_member(&members, "a:7848").unwrap(), 1);
        assert_eq!(resolve_member(&members, "a:8848").unwrap(), 1);
        assert_eq!(resolve_member(&[member(4, "::1:7848")], "[::1]:8848").unwrap(), 4);
        assert_eq!(resolve_member(&members, "3").unwrap(), 3);
        assert!(resolve_member(&members, "b:7848").unwrap_err().text().contains("2 or 3"));
        assert!(resolve_member(&members, "c:7848").unwrap_err().text().contains("b:7848 (2)"));
    }
}
