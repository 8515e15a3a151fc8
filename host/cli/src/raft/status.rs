//! `muster raft status`.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime};
use crate::output::OutputArgs;
use http::Method;
use hyper::body::Bytes;
use serde_json::Value;
use std::fmt::Write;

#[derive(Debug, clap::Args)]
pub(crate) struct RaftStatusArgs {
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(status: &RaftStatusArgs) -> Result<u8, Failure> {
    let request = status.server.request(Method::GET, "/v3/admin/core/ops/raft", Bytes::new());
    let data = runtime()?.block_on(request).map_err(|reason| Failure::new(exit::FAILED, reason))?;
    if status.output.is_structured() {
        print_line(&status.output.format(&data));
    } else {
        status.server.print(&as_text(&data));
    }
    Ok(exit::OK)
}

/// Formats the Raft status of a node.
fn as_text(data: &Value) -> String {
    let field = |key: &str| display_value(&data[key]);
    let leader = match &data["leader"] {
        Value::Null => "none".into(),
        leader => format!("{} ({})", display_value(&leader["address"]), leader["id"]),
    };
    let log = format!(
        "last entry {}, applied {}, snapshot {}, purged up to {}",
        field("lastLog"),
        field("lastApplied"),
        field("snapshot"),
        field("purged")
    );
    let mut text = String::new();
    let lines = [
        ("node", format!("{}, {}", field("id"), field("role"))),
        ("group", field("group")),
        ("leader", format!("{leader}, term {}", field("term"))),
        ("log", log),
        ("quarantine", format!("{} commands", field("quarantined"))),
    ];
    for (name, value) in lines {
        let _ = writeln!(text, "{name:<11} {value}");
    }
    for member in data["members"].as_array().into_iter().flatten() {
        let role = if member["voter"] == true { "voter" } else { "learner" };
        let leader_note = if member["id"] == data["leader"]["id"] { ", leader" } else { "" };
        let self_note = if member["id"] == data["id"] { ", this node" } else { "" };
        let address = display_value(&member["address"]);
        let _ =
            writeln!(text, "{:<11} {} at {address}, {role}{leader_note}{self_note}", "member", member["id"]);
    }
    for command in data["quarantine"].as_array().into_iter().flatten() {
        let (index, number) = (&command["index"], &command["number"]);
        let reason = display_value(&command["reason"]);
        let _ = writeln!(text, "{:<11} command {number} of log entry {index}: {reason}", "quarantined");
    }
    text.trim_end().to_owned()
}

fn display_value(value: &Value) -> String {
    match value {
        Value::Null => "none".into(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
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
        let text = as_text(&data);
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
