//! `muster raft rebuild`.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime};
use super::DataDirArgs;
use http::Method;
use hyper::body::Bytes;
use muster_raft::offline;
use serde_json::Value;

const STATUS_PATH: &str = "/v3/admin/muster/status";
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
    let refused = |reason: String| Failure::new(exit::FAILED, format!("nothing was changed: {reason}"));
    // The group id may be unreadable in a damaged file.
    let group = offline::examine(&locked.file).ok().and_then(|examination| examination.facts.group);
    let status = runtime()?.block_on(rebuild.server.request(Method::GET, STATUS_PATH, Bytes::new())).map_err(|reason| {
        refused(format!("cannot ask another member whether the cluster has the data; pass its URL with --server. {reason}"))
    })?;
    check_quorum(&status, group.as_deref()).map_err(refused)?;
    let moved_to = offline::set_aside(&locked.file).map_err(|error| {
        Failure::new(exit::FAILED, format!("cannot move {} aside: {error}", locked.file.display()))
    })?;
    print_line(&format!(
        "Moved the durable data to {}.\n\
         Start the node: it rejoins in its old place and replicates all data from the other members. Delete that directory once `muster status` reports no problems.",
        moved_to.display()
    ));
    Ok(exit::OK)
}

/// Checks that the member with this `status` belongs to a quorum of `group`. A quorum has every acknowledged write.
fn check_quorum(status: &Value, group: Option<&str>) -> Result<(), String> {
    let raft = &status["raft"];
    if let Some(group) = group.filter(|group| raft["group"] != *group) {
        return Err(format!("the node at --server does not belong to this member's Raft group {group}"));
    }
    let voters =
        raft["members"].as_array().into_iter().flatten().filter(|member| member["voter"] == true).count();
    if voters < MIN_VOTERS {
        return Err(format!(
            "the group has {voters} voters, so it has no quorum without this one. Use `muster raft recover` on an intact member, \
             or `muster restore`"
        ));
    }
    for condition in [&status["dataCurrent"], &status["writesPossible"]] {
        if condition["ok"] != true {
            return Err(format!(
                "the other members cannot confirm that they have all data: {}. Start them and try again",
                condition["reason"].as_str().unwrap_or("no reason was given")
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn rebuild_requires_a_quorum_of_the_same_group() {
        let voter = json!({"voter": true});
        let healthy = json!({
            "dataCurrent": {"ok": true}, "writesPossible": {"ok": true},
            "raft": {"group": "00ab", "members": [voter, voter, voter]},
        });
        assert_eq!((check_quorum(&healthy, Some("00ab")), check_quorum(&healthy, None)), (Ok(()), Ok(())));
        assert!(check_quorum(&healthy, Some("00cd")).is_err());
        for pointer in ["/dataCurrent/ok", "/writesPossible/ok", "/raft/members/2/voter"] {
            let mut status = healthy.clone();
            *status.pointer_mut(pointer).unwrap() = false.into();
            assert!(check_quorum(&status, None).is_err(), "{pointer}");
        }
    }
}
