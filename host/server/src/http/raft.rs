//! `/v1|v2/core/ops/raft` and `/v3/admin/core/ops/raft`: operator commands for the Raft group. Source: Nacos
//! `CoreOpsController`, `JRaftOps`. `GET` on the v3 path is Muster's own, and returns this node's Raft
//! status.

use super::{V1, V2, V3};
use muster_protocols::async_handler;
use muster_protocols::http::HttpCall;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{ApiVersion, GET, HttpResult, HttpRoutes, POST};
use muster_raft::{Member, MembershipError, QuarantinedCommand, RaftStatus, Store};
use serde::Deserialize;
use serde_json::{Value, json};

/// Maximum number of quarantined commands in the status. `muster raft doctor` lists all, with their content.
const MAX_LISTED_COMMANDS: usize = 100;

pub(super) fn routes(table: &mut HttpRoutes<'_, Store>) {
    let families = [(V1, "/v1/core/ops/raft"), (V2, "/v2/core/ops/raft"), (V3, "/v3/admin/core/ops/raft")];
    for (family, path) in families {
        table.write(family, POST, path, async_handler!(command));
    }
    table.read(V3, GET, families[2].1, async_handler!(status));
}

async fn status(call: &HttpCall<'_, Store>) -> HttpResult {
    let store = call.app;
    let corruption = store.corruption();
    let stored = match corruption {
        Some(_) => Vec::new(),
        None => store.quarantine().await.map_err(|error| ApiError::internal(&error))?,
    };
    let mut view = status_view(
        &store.status(),
        store.group().map(|group| group.to_string()),
        store.quarantined(),
        &stored,
    );
    if let Some(corruption) = corruption {
        view["corruption"] = json!(corruption);
    }
    reply::data(&view)
}

fn status_view(
    status: &RaftStatus,
    group: Option<String>,
    quarantined: u64,
    stored: &[QuarantinedCommand],
) -> Value {
    let member = |member: &Member| json!({"id": member.id, "address": member.address, "voter": member.voter});
    let command = |entry: &QuarantinedCommand| json!({"index": entry.index, "number": entry.number, "bytes": entry.bytes, "reason": entry.reason});
    json!({
        "id": status.node_id,
        "group": group,
        "role": status.role_name(),
        "term": status.term,
        "leader": status.leader.as_ref().map(member),
        "lastLog": status.last_log,
        "lastApplied": status.last_applied,
        "snapshot": status.snapshot_index,
        "purged": status.purged,
        "members": status.members.iter().map(member).collect::<Vec<_>>(),
        "quarantined": quarantined,
        "quarantine": stored.iter().take(MAX_LISTED_COMMANDS).map(command).collect::<Vec<_>>(),
    })
}

/// The request body. `groupId` is ignored, since Muster has one Raft group.
#[derive(Deserialize)]
struct RaftCommand {
    command: String,
    #[serde(default)]
    value: String,
    /// Remove a member even if no quorum would remain.
    #[serde(default)]
    force: bool,
}

async fn command(call: &HttpCall<'_, Store>) -> HttpResult {
    let request: RaftCommand = serde_json::from_slice(call.body).map_err(|error| {
        ApiError::illegal(format!("the body must be a JSON object with a command: {error}"))
    })?;
    let store = call.app;
    match request.command.as_str() {
        "removePeer" | "removePeers" => {
            let voters = remove(store, &request).await?;
            let remaining = json!({"voters": voters, "majority": voters / 2 + 1});
            return if call.version == ApiVersion::V1 {
                reply::rest(&remaining)
            } else {
                reply::data(&remaining)
            };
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
    if call.version == ApiVersion::V1 { reply::rest(&Value::Null) } else { reply::data(&Value::Null) }
}

/// Removes members by address or id, one at a time. Returns the remaining number of voters.
async fn remove(store: &Store, request: &RaftCommand) -> Result<usize, ApiError> {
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
                ApiError::illegal(format!("{error}; or repeat the request with \"force\": true"))
            }
            MembershipError::Unknown { .. } | MembershipError::NotLeader { .. } => {
                ApiError::illegal(error.to_string())
            }
            MembershipError::AlreadyBootstrapped { .. }
            | MembershipError::CatchingUp { .. }
            | MembershipError::Timeout { .. }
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
