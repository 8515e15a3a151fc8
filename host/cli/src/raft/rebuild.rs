//! `muster raft rebuild`.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime};
use super::DataDirArgs;
use muster_api::members::{GetStatus, StatusReport, StatusResponse};
use muster_cluster::raft_address;
use muster_core::verdicts::plugin::FoundMember;
use muster_lookup::{MEMBER_LIST_FILE, MemberListCache};
use muster_raft::offline;
use muster_settings::declaration::parse_address;
use std::fmt::Display;

/// The smallest group that has a quorum without one of its members.
const MIN_VOTERS: usize = 3;

#[derive(Debug, clap::Args)]
pub(crate) struct RebuildArgs {
    #[command(flatten)]
    data_dir: DataDirArgs,
    #[command(flatten)]
    server: NodeClient,
}

pub(super) fn run(rebuild: &RebuildArgs) -> Result<u8, Failure> {
    let locked = rebuild.data_dir.lock_for_write()?;
    // The group id may be unreadable in a damaged file.
    let group = offline::examine(&locked.file).ok().and_then(|examination| examination.facts.group);
    let received = runtime()?.block_on(rebuild.server.call(&GetStatus::default())).map_err(|reason| {
        refusal(format!(
            "cannot ask another member whether the cluster has the data; pass its URL with --server. {reason}"
        ))
    })?;
    let StatusResponse::Node(status) = received.data else {
        return Err(refusal("the node at --server did not report its own status"));
    };
    if group.is_none() {
        let listed = MemberListCache::new(locked.file.with_file_name(MEMBER_LIST_FILE)).read();
        check_listed(&status, &listed.ok().flatten().unwrap_or_default())?;
    }
    check_quorum(&status, group.as_deref())?;
    let moved_to = offline::set_aside(&locked.file)
        .map_err(|error| Failure::failed(format!("cannot move {} aside: {error}", locked.file.display())))?;
    print_line(&format!(
        "Moved the durable data to {}.\n\
         Start the node: it rejoins in its old place and replicates all data from the other members. Delete \
         that directory once `muster status` reports no problems.",
        moved_to.display()
    ));
    Ok(exit::OK)
}

/// Checks that the Raft group in `status` has one of the members that the damaged one has `listed` last.
/// One suffices, because a lookup may name the others by other addresses than their own.
fn check_listed(status: &StatusReport, listed: &[FoundMember]) -> Result<(), Failure> {
    // A list without ports is for members that all have the same one.
    let common_port = status.address.as_deref().and_then(parse_address).map(|(_, port)| port);
    let mut addresses =
        listed.iter().filter_map(|one| Some(raft_address(&one.address, one.port.or(common_port)?)));
    if addresses.any(|address| status.raft.members.iter().any(|member| member.address == address)) {
        return Ok(());
    }
    Err(refusal(format!(
        "cannot tell whether the node at --server is in this member's cluster: the data file names no Raft \
         group, and {MEMBER_LIST_FILE} lists none of that cluster's members. Check --server. If it is right, \
         and `muster status` shows a quorum there, start this node with an empty data directory"
    )))
}

/// Checks that the member with this `status` belongs to a quorum of `group`.
/// A quorum has every acknowledged write.
fn check_quorum(status: &StatusReport, group: Option<&str>) -> Result<(), Failure> {
    if let Some(group) = group.filter(|group| status.raft.group.as_deref() != Some(group)) {
        return Err(refusal(format!(
            "the node at --server does not belong to this member's Raft group {group}"
        )));
    }
    let voters = status.raft.members.iter().filter(|member| member.voter).count();
    if voters < MIN_VOTERS {
        return Err(refusal(format!(
            "the group has {voters} voters, so it has no quorum without this one. Use `muster raft recover` \
             on an intact member, or `muster restore`"
        )));
    }
    if let Some(reason) = status.data_current.failure().or_else(|| status.writes_possible.failure()) {
        return Err(refusal(format!(
            "the other members cannot confirm that they have all data: {reason}. Start them and try again"
        )));
    }
    Ok(())
}

fn refusal(reason: impl Display) -> Failure {
    Failure::failed(format!("nothing was changed: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn without_a_readable_group_the_clusters_must_share_a_member() {
        let member = json!({"id": 1, "address": "127.0.0.2:7848", "voter": true});
        let status = json!({"address": "127.0.0.1:8848", "raft": {"members": [member]}});
        let status = serde_json::from_value(status).unwrap();
        let passes = |address: &str, port| {
            check_listed(&status, &[FoundMember { address: address.into(), port, metadata: Vec::new() }])
                .is_ok()
        };
        assert!(passes("127.0.0.2", Some(8848)) && passes("127.0.0.2", None));
        assert!(!passes("127.0.0.2", Some(8858)) && !passes("127.0.0.3", None));
        assert!(check_listed(&status, &[]).is_err());
    }

    #[test]
    fn rebuild_requires_a_quorum_of_the_same_group() {
        let voter = json!({"id": 1, "address": "127.0.0.1:7848", "voter": true});
        let healthy = json!({
            "dataCurrent": {"ok": true}, "writesPossible": {"ok": true},
            "raft": {"group": "00ab", "members": [voter, voter, voter]},
        });
        let passes = |status: &Value, group| {
            check_quorum(&serde_json::from_value(status.clone()).unwrap(), group).is_ok()
        };
        assert!(passes(&healthy, Some("00ab")) && passes(&healthy, None));
        assert!(!passes(&healthy, Some("00cd")));
        for pointer in ["/dataCurrent/ok", "/writesPossible/ok", "/raft/members/2/voter"] {
            let mut status = healthy.clone();
            *status.pointer_mut(pointer).unwrap() = false.into();
            assert!(!passes(&status, None), "{pointer}");
        }
    }
}
