//! `muster raft remove`.

use super::super::node_api::Server;
use super::super::{Failure, exit, print_line, runtime};
use http::{Method, Uri};
use hyper::body::Bytes;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::sleep;

const RAFT: &str = "/v3/admin/core/ops/raft";
const MEMBERS: &str = "/v3/admin/muster/status?scope=cluster";
/// Maximum number of polls for a leader.
const LOOKS: usize = 40;
const LOOK_EVERY: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Args)]
pub(crate) struct Remove {
    /// ID or address of the member, as shown by `muster raft status`
    #[arg(value_name = "MEMBER")]
    member: String,
    /// Remove it even if the remaining members have no quorum; durable writes stop until enough are back
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    server: Server,
}

pub(super) fn run(remove: &Remove) -> Result<u8, Failure> {
    let left = runtime()?.block_on(remove.ask()).map_err(|why| Failure::new(exit::FAILED, why))?;
    print_line(&format!(
        "member removed; {} voters remain, and the quorum is {}",
        left["voters"], left["majority"]
    ));
    Ok(exit::OK)
}

impl Remove {
    async fn ask(&self) -> Result<Value, String> {
        let leader = self.leader().await?;
        let command = json!({"command": "removePeer", "value": self.member, "force": self.force});
        leader.ask(Method::POST, RAFT, Bytes::from(command.to_string())).await.map_err(|why| {
            // Translate the API parameter in the message to the CLI flag.
            why.replace("\"force\": true", "--force")
        })
    }

    /// Returns a client for the leader, which alone can change the membership. Waits for an election in
    /// progress.
    async fn leader(&self) -> Result<Server, String> {
        for _ in 0..LOOKS {
            if let Some(leader) = self.look_for_leader().await? {
                return Ok(leader);
            }
            sleep(LOOK_EVERY).await;
        }
        Err("cannot change the membership: the group has no leader. See `muster status`".to_owned())
    }

    async fn look_for_leader(&self) -> Result<Option<Server>, String> {
        let members = self.server.ask(Method::GET, MEMBERS, Bytes::new()).await?;
        let mut members = members.as_array().into_iter().flatten();
        let leader = members.find(|member| member["status"]["raft"]["role"] == "leader");
        let Some(at) = leader.and_then(|member| member["member"].as_str()) else { return Ok(None) };
        let scheme = self.server.url.scheme_str().unwrap_or("http");
        let url = Uri::builder().scheme(scheme).authority(at).path_and_query(self.server.url.path()).build();
        Ok(Some(self.server.at(url.map_err(|error| format!("{at}: {error}"))?)))
    }
}
