//! `muster raft status`.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, runtime};
use super::format_index;
use crate::output::OutputArgs;
use muster_api::members::{GetRaftGroup, QuarantineEntry, RaftGroupStatus, RaftMember};

#[derive(Debug, clap::Args)]
pub(crate) struct RaftStatusArgs {
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(status: &RaftStatusArgs) -> Result<u8, Failure> {
    let received = runtime()?.block_on(status.server.call(&GetRaftGroup {}))?;
    status.output.show(&received.json, &as_text(&received.data))?;
    Ok(exit::OK)
}

/// Formats the Raft status of a node.
fn as_text(status: &RaftGroupStatus) -> String {
    let leader = status.leader.as_ref();
    let leader_name =
        leader.map_or_else(|| "none".into(), |leader| format!("{} ({})", leader.address, leader.id));
    let [last, applied, snapshot, purged] =
        [status.last_log, status.last_applied, status.snapshot, status.purged].map(format_index);
    let mut lines = vec![
        ("node", format!("{}, {}", status.id, status.role)),
        ("group", status.group.clone().unwrap_or_else(|| "none".into())),
        ("leader", format!("{leader_name}, term {}", status.term)),
        ("log", format!("last entry {last}, applied {applied}, snapshot {snapshot}, purged up to {purged}")),
        ("quarantine", format!("{} commands", status.quarantined)),
    ];
    for RaftMember { id, address, voter } in &status.members {
        let role = if *voter { "voter" } else { "learner" };
        let leader_note = if leader.is_some_and(|leader| leader.id == *id) { ", leader" } else { "" };
        let self_note = if *id == status.id { ", this node" } else { "" };
        lines.push(("member", format!("{id} at {address}, {role}{leader_note}{self_note}")));
    }
    for QuarantineEntry { index, number, reason, .. } in &status.quarantine {
        lines.push(("quarantined", format!("command {number} of log entry {index}: {reason}")));
    }
    lines.iter().map(|(name, value)| format!("{name:<11} {value}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn output_shows_leader_members_and_quarantine() {
        let member =
            |id: u64, voter: bool| json!({"id": id, "address": format!("10.0.0.{id}:7848"), "voter": voter});
        let data = json!({
            "id": 2, "group": "00ab", "role": "follower", "term": 7, "leader": member(1, true), "lastLog": 12,
            "lastApplied": 11, "snapshot": null, "purged": null, "quarantined": 1,
            "members": [member(1, true), member(2, true), member(3, false)],
            "quarantine": [{"index": 9, "number": 0, "bytes": 30, "reason": "unknown variant"}],
        });
        let text = as_text(&serde_json::from_value(data).unwrap());
        for line in [
            "node        2, follower",
            "leader      10.0.0.1:7848 (1), term 7",
            "log         last entry 12, applied 11, snapshot none, purged up to none",
            "member      1 at 10.0.0.1:7848, voter, leader",
            "member      2 at 10.0.0.2:7848, voter, this node",
            "member      3 at 10.0.0.3:7848, learner",
            "quarantined command 0 of log entry 9: unknown variant",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\nin\n{text}");
        }
    }
}
