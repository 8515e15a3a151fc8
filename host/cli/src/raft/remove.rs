//! `muster raft remove`.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime};
use http::{Method, Uri};
use hyper::body::Bytes;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::sleep;

const RAFT_PATH: &str = "/v3/admin/core/ops/raft";
const CLUSTER_STATUS_PATH: &str = "/v3/admin/muster/status?scope=cluster";
/// Maximum number of polls for a leader.
const MAX_LEADER_POLLS: usize = 40;
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Args)]
pub(crate) struct RemoveMemberArgs {
    /// ID or address of the member, as shown by `muster raft status`
    #[arg(value_name = "MEMBER")]
    member: String,
    /// Remove it even if the remaining members have no quorum; durable writes stop until enough are back
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    server: NodeClient,
}

pub(super) fn run(remove: &RemoveMemberArgs) -> Result<u8, Failure> {
    let remaining =
        runtime()?.block_on(remove.request_removal()).map_err(|reason| Failure::new(exit::FAILED, reason))?;
    print_line(&format!(
        "member removed; {} voters remain, and the quorum is {}",
        remaining["voters"], remaining["majority"]
    ));
    Ok(exit::OK)
}

impl RemoveMemberArgs {
    async fn request_removal(&self) -> Result<Value, String> {
        let leader = self.leader().await?;
        let command = json!({"command": "removePeer", "value": self.member, "force": self.force});
        leader.request(Method::POST, RAFT_PATH, Bytes::from(command.to_string())).await.map_err(|reason| {
            // Translate the API parameter in the message to the CLI flag.
            reason.replace("\"force\": true", "--force")
        })
    }

    /// Returns a client for the leader, which alone can change the membership. Waits for an election in
    /// progress.
    async fn leader(&self) -> Result<NodeClient, String> {
        for _ in 0..MAX_LEADER_POLLS {
            if let Some(leader) = self.find_leader().await? {
                return Ok(leader);
            }
            sleep(LEADER_POLL_INTERVAL).await;
        }
        Err("cannot change the membership: the group has no leader. See `muster status`".to_owned())
    }

    async fn find_leader(&self) -> Result<Option<NodeClient>, String> {
        // The local key file is only used for a loopback address, so keep the address that was given.
        if self.server.request(Method::GET, RAFT_PATH, Bytes::new()).await?["role"] == "leader" {
            return Ok(Some(self.server.clone()));
        }
        let members = self.server.request(Method::GET, CLUSTER_STATUS_PATH, Bytes::new()).await?;
        let mut members = members.as_array().into_iter().flatten();
        let leader = members.find(|member| member["status"]["raft"]["role"] == "leader");
        let Some(address) = leader.and_then(|member| member["member"].as_str()) else { return Ok(None) };
        let scheme = self.server.url.scheme_str().unwrap_or("http");
        let url =
            Uri::builder().scheme(scheme).authority(address).path_and_query(self.server.url.path()).build();
        Ok(Some(self.server.with_url(url.map_err(|error| format!("{address}: {error}"))?)))
    }
}
