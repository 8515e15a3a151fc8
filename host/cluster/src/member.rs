//! Cluster members as reported to operators and other nodes.

pub use muster_core::cluster::MemberState;
use muster_core::cluster::NodeId;
use serde::Serialize;
use std::collections::BTreeMap;

/// Offset from the main port down to the Raft port that Nacos reports. Source: Nacos `MemberUtil`.
pub const RAFT_OFFSET: u16 = 1_000;
/// The key in [`Member::extend_info`] that lists the event hooks that a member can deliver.
pub const HOOKS_INFO: &str = "hooks";

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// IP address or host name.
    pub ip: String,
    /// Main port.
    pub port: u16,
    /// Liveness state.
    pub state: MemberState,
    /// Arbitrary metadata, such as `version` and `raftPort`.
    pub extend_info: BTreeMap<String, serde_json::Value>,
    /// `ip:port`
    pub address: String,
    /// Number of consecutive failed reports to this member.
    pub fail_access_cnt: u32,
    /// Supported features.
    pub abilities: serde_json::Value,
    /// Whether it reports over gRPC.
    pub grpc_report_enabled: bool,
    /// Node id, known after the first contact. Not serialized: clients identify members by address.
    #[serde(skip)]
    pub id: Option<NodeId>,
    /// Whether it is another member of the Raft group, which the lookup does not name.
    #[serde(skip)]
    pub is_omitted: bool,
}

impl Member {
    /// Creates a member at `ip:port` that reports this release's version.
    pub fn new(ip: &str, port: u16, state: MemberState) -> Self {
        let version = serde_json::Value::from(concat!("muster-", env!("CARGO_PKG_VERSION")));
        let raft_port = port.checked_sub(RAFT_OFFSET).filter(|port| *port > 0);
        let mut extend_info = BTreeMap::from([("version".to_owned(), version)]);
        extend_info.extend(raft_port.map(|port| ("raftPort".to_owned(), port.to_string().into())));
        Self {
            ip: ip.to_owned(),
            port,
            state,
            extend_info,
            address: format!("{ip}:{port}"),
            fail_access_cnt: 0,
            abilities: serde_json::json!({
                "remoteAbility": {"supportRemoteConnection": false, "grpcReportEnabled": false},
                "configAbility": {"supportRemoteMetrics": false},
                "namingAbility": {"supportJraft": false},
            }),
            grpc_report_enabled: false,
            id: None,
            is_omitted: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_serializes_in_nacos_format() {
        let json = serde_json::to_value(Member::new("10.0.0.1", 8848, MemberState::Up)).unwrap();
        assert_eq!((&json["state"], &json["address"]), (&"UP".into(), &"10.0.0.1:8848".into()));
        for field in ["ip", "port", "extendInfo", "failAccessCnt", "abilities", "grpcReportEnabled"] {
            assert!(json.get(field).is_some(), "{field}");
        }
    }

    #[test]
    fn n321_raft_port_is_a_string_1000_below_the_main_port() {
        let raft = |port| Member::new("h", port, MemberState::Up).extend_info.get("raftPort").cloned();
        assert_eq!((raft(8848), raft(1_000)), (Some("7848".into()), None));
    }
}
