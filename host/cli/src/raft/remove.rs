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
/// How often it looks for a new leader before it gives up.
const LOOKS: usize = 40;
const LOOK_EVERY: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Args)]
pub(crate) struct Remove {
    /// The member: its number or its address, as `muster raft status` shows them
    #[arg(value_name = "MEMBER")]
    member: String,
    /// Take it out though the others are no majority then: durable writes stop until more of them are back
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    server: Server,
}

pub(super) fn run(remove: &Remove) -> Result<u8, Failure> {
    let left = runtime()?.block_on(remove.ask()).map_err(|why| Failure::new(exit::FAILED, why))?;
    print_line(&format!(
        "taken out; {} vote, and {} of them are a majority",
        left["voters"], left["majority"]
    ));
    Ok(exit::OK)
}

impl Remove {
    async fn ask(&self) -> Result<Value, String> {
        let leader = self.leader().await?;
        let command = json!({"command": "removePeer", "value": self.member, "force": self.force});
        leader.ask(Method::POST, RAFT, Bytes::from(command.to_string())).await.map_err(|why| {
            // what the API says of its own parameter
            why.replace("\"force\": true", "--force")
        })
    }

    /// The node that leads the group, which alone can change it. When the last one has just gone, another is elected soon.
    async fn leader(&self) -> Result<Server, String> {
        for _ in 0..LOOKS {
            if let Some(leader) = self.look_for_leader().await? {
                return Ok(leader);
            }
            sleep(LOOK_EVERY).await;
        }
        Err("nobody leads the group, so that it cannot be changed: `muster status` says why".to_owned())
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
