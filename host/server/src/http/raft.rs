//! `/v1|v2/core/ops/raft` and `/v3/admin/core/ops/raft`: operator commands for the Raft group. Source: Nacos
//! `CoreOpsController`, `JRaftOps`. `GET` on the v3 path is Muster's own, and returns this node's Raft
//! status.

use super::{V1, V2, V3};
use muster_protocols::http::Call;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{GET, Outcome, POST, Routes, Version};
use muster_protocols::later;
use muster_raft::{Member, MembersError, Quarantined, RaftStatus, Store};
use serde::Deserialize;
use serde_json::{Value, json};

/// Maximum number of quarantined commands in the status. `muster raft doctor` lists all, with their content.
const SHOWN: usize = 100;

pub(super) fn routes(table: &mut Routes<'_, Store>) {
    let families = [(V1, "/v1/core/ops/raft"), (V2, "/v2/core/ops/raft"), (V3, "/v3/admin/core/ops/raft")];
    for (family, path) in families {
        table.write(family, POST, path, later!(command));
    }
    table.read(V3, GET, families[2].1, later!(status));
}

async fn status(call: &Call<'_, Store>) -> Outcome {
    let store = call.app;
    let corruption = store.corruption();
    let kept = match corruption {
        Some(_) => Vec::new(),
        None => store.quarantine().await.map_err(|error| ApiError::internal(&error))?,
    };
    let mut shown =
        shown(&store.status(), store.group().map(|group| group.to_string()), store.quarantined(), &kept);
    if let Some(corruption) = corruption {
        shown["corruption"] = json!(corruption);
    }
    reply::data(&shown)
}

fn shown(status: &RaftStatus, group: Option<String>, quarantined: u64, kept: &[Quarantined]) -> Value {
    let member = |member: &Member| json!({"id": member.id, "address": member.address, "voter": member.voter});
    let command = |one: &Quarantined| json!({"index": one.index, "number": one.number, "bytes": one.bytes, "reason": one.reason});
    json!({
        "id": status.node_id,
        "group": group,
        "role": status.role.word(),
        "term": status.term,
        "leader": status.leader.as_ref().map(member),
        "lastLog": status.last_log,
        "lastApplied": status.last_applied,
        "snapshot": status.snapshot_index,
        "purged": status.purged,
        "members": status.members.iter().map(member).collect::<Vec<_>>(),
        "quarantined": quarantined,
        "quarantine": kept.iter().take(SHOWN).map(command).collect::<Vec<_>>(),
    })
}

/// The request body. `groupId` is ignored, since Muster has one Raft group.
#[derive(Deserialize)]
struct Asked {
    command: String,
    #[serde(default)]
    value: String,
    /// Remove a member even if no quorum would remain.
    #[serde(default)]
    force: bool,
}

async fn command(call: &Call<'_, Store>) -> Outcome {
    let asked: Asked = serde_json::from_slice(call.body)
        .map_err(|error| ApiError::illegal(format!("the body must be a JSON object with a command: {error}")))?;
    let store = call.app;
    match asked.command.as_str() {
        "removePeer" | "removePeers" => {
            let voters = remove(store, &asked).await?;
            let left = json!({"voters": voters, "majority": voters / 2 + 1});
            return if call.version == Version::V1 { reply::rest(&left) } else { reply::data(&left) };
        }
        "doSnapshot" => store.snapshot_now().await.map_err(|error| ApiError::fault(&error))?,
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
    if call.version == Version::V1 { reply::rest(&Value::Null) } else { reply::data(&Value::Null) }
}

/// Removes members by address or id, one at a time. Returns the remaining number of voters.
async fn remove(store: &Store, asked: &Asked) -> Result<usize, ApiError> {
    let known = store.status().members;
    let ids: Vec<u64> =
        asked.value.split(',').map(|name| named(&known, name.trim())).collect::<Result<_, _>>()?;
    let mut left = 0;
    for id in ids {
        left = store.expel(id, asked.force).await.map_err(|error| match &error {
            MembersError::NotLeader { leader: Some(leader) } => {
                let leader = known.iter().find(|member| member.id == *leader);
                let at = leader.map_or("another member", |member| member.address.as_str());
                ApiError::illegal(format!("this node is not the leader; send the request to {at}"))
            }
            MembersError::NoMajority { .. } => {
                ApiError::illegal(format!("{error}; or repeat the request with \"force\": true"))
            }
            MembersError::Unknown { .. } | MembersError::NotLeader { .. } => {
                ApiError::illegal(error.to_string())
            }
            MembersError::Founded { .. }
            | MembersError::CatchingUp { .. }
            | MembersError::Timeout { .. }
            | MembersError::Refused { .. } => ApiError::fault(&error),
        })?;
        tracing::warn!(
            member = id,
            voters = left,
            majority = left / 2 + 1,
            "an operator removed a member from the Raft group"
        );
    }
    Ok(left)
}

/// Resolves an address or id to exactly one member.
fn named(known: &[Member], name: &str) -> Result<u64, ApiError> {
    let called: Vec<&Member> =
        known.iter().filter(|member| member.address == name || member.id.to_string() == name).collect();
    match called.as_slice() {
        [one] => Ok(one.id),
        [] => {
            let all: Vec<String> = known.iter().map(|one| format!("{} ({})", one.address, one.id)).collect();
            Err(ApiError::illegal(format!("'{name}' is not in the group, which has {}", all.join(", "))))
        }
        several => {
            let ids: Vec<String> = several.iter().map(|one| one.id.to_string()).collect();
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
    fn a_name_means_one_member_or_none() {
        let member = |id, address: &str| Member { id, address: address.into(), voter: true };
        let known = [member(1, "a:7848"), member(2, "b:7848"), member(3, "b:7848")];
        assert_eq!(named(&known, "a:7848").unwrap(), 1);
        assert_eq!(named(&known, "3").unwrap(), 3);
        assert!(named(&known, "b:7848").unwrap_err().text().contains("2 or 3"));
        assert!(named(&known, "c:7848").unwrap_err().text().contains("b:7848 (2)"));
    }
}
