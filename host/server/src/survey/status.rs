//! The parts of a member's status that the survey reads. Older releases omit some.

use muster_core::Millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Status {
    pub(crate) ready: Condition,
    pub(crate) data_current: Condition,
    pub(crate) writes_possible: Condition,
    pub(crate) raft: Raft,
    pub(crate) disk: Disk,
    pub(crate) quarantined_plugins: Vec<String>,
    pub(crate) plugin_failures: PluginFailures,
}

#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Condition {
    pub(crate) ok: bool,
    pub(crate) reason: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Raft {
    role: String,
    pub(crate) term: u64,
    pub(crate) leader: Option<RaftMember>,
    pub(crate) members: Vec<RaftMember>,
    pub(crate) last_log: Option<u64>,
    pub(crate) committed: Option<u64>,
    pub(crate) last_applied: Option<u64>,
    pub(crate) snapshot: Option<u64>,
    /// On the leader: the other members' lag in entries, by id.
    pub(crate) lag: BTreeMap<u64, u64>,
    pub(crate) quarantined: u64,
    pub(crate) corruption: Option<Corruption>,
}

impl Raft {
    /// Returns the role. Older releases report a leader that has lost its quorum as `leader`.
    pub(crate) fn role(&self) -> &str {
        if self.role == "leader" && self.leader.is_none() { "isolated" } else { &self.role }
    }
}

#[derive(Debug, Deserialize)]
pub(crate) struct RaftMember {
    pub(crate) id: u64,
    pub(crate) address: String,
    pub(crate) voter: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Corruption {
    pub(crate) what: String,
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Disk {
    file_bytes: Option<u64>,
    log_bytes: Option<u64>,
    pub(crate) free_bytes: Option<u64>,
    total_bytes: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
pub(crate) struct PluginFailures {
    pub(crate) items: Vec<PluginFailure>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct PluginFailure {
    pub(crate) plugin: String,
    pub(crate) message: String,
    pub(crate) since: Millis,
}
