//! A member's report, and the parts of its status that the survey reads. Older releases omit some.

use muster_core::Millis;
use muster_core::cluster::lag::Lag;
use muster_core::cluster::{MemberState, NodeId};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// A member's status, as the queried node received it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberReport {
    /// Its address in the member list.
    pub member: String,
    /// Its id, once it has been reached.
    pub id: Option<NodeId>,
    /// Its state in the member list.
    pub state: MemberState,
    /// Its release.
    pub version: Option<String>,
    /// Whether its release does not report a status.
    #[serde(default)]
    pub older: bool,
    /// Why there is no status.
    pub error: Option<String>,
    /// How to fix the error, if its cause is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// Its status, including the keys of newer releases; null if there is none.
    #[serde(default)]
    pub status: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Status {
    pub(crate) ready: Condition,
    pub(crate) data_loaded: Option<Condition>,
    pub(crate) data_current: Condition,
    pub(crate) data_fresh: Condition,
    pub(crate) lag: Lag,
    pub(crate) writes_possible: Condition,
    pub(crate) reload: Option<Condition>,
    pub(crate) raft: Raft,
    pub(crate) disk: Disk,
    pub(crate) quarantined_plugins: Vec<String>,
    pub(crate) plugin_failures: PluginFailures,
    pub(crate) paused_rollouts: Vec<String>,
    pub(crate) certificates: Vec<Certificate>,
}

#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Condition {
    pub(crate) ok: bool,
    pub(crate) reason: Option<String>,
}

impl Condition {
    /// Returns the reason if the condition does not hold.
    pub(crate) fn failure(&self) -> Option<&str> {
        (!self.ok).then(|| self.reason.as_deref().unwrap_or("no reason given"))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Raft {
    pub(crate) group: Option<String>,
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
    pub(crate) remedy: String,
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Disk {
    pub(crate) file_bytes: Option<u64>,
    log_bytes: Option<u64>,
    pub(crate) free_bytes: Option<u64>,
    total_bytes: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PluginFailures {
    pub(crate) total: usize,
    /// Parsed one by one, since a newer release may have further kinds.
    pub(crate) items: Vec<Value>,
}

/// The server certificate of a port.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Certificate {
    pub(crate) port: String,
    pub(crate) not_after: Millis,
    /// By the member's clock; 0 once it has expired.
    pub(crate) seconds_left: u64,
}
