//! `muster raft rebuild`.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime};
use super::DataDirArgs;
use muster_api::members::{GetStatus, StatusReport, StatusResponse};
use muster_raft::offline;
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
