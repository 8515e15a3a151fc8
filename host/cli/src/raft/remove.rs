//! `muster raft remove`.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime};
use http::Uri;
use muster_api::members::{
    GetRaftGroup, GetStatus, MemberReport, RemainingVoters, RunRaftCommand, StatusResponse,
};
use muster_command::identity::CliIdentity;
use std::time::Duration;
use tokio::time::sleep;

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
    let remaining = runtime()?.block_on(remove.request_removal())?;
    let remaining = remaining.map(|RemainingVoters { voters, majority }| {
        let remain = if voters == 1 { "voter remains" } else { "voters remain" };
        format!(" {voters} {remain}, and the quorum is {majority}.")
    });
    print_line(&format!("Removed member {}.{}", remove.member, remaining.unwrap_or_default()));
    Ok(exit::OK)
}

impl RemoveMemberArgs {
    async fn request_removal(&self) -> Result<Option<RemainingVoters>, Failure> {
        let command =
            RunRaftCommand { command: "removePeer".into(), value: self.member.clone(), force: self.force };
        let leader = self.leader().await?;
        let needs_login =
            leader.url != self.server.url && !CliIdentity::for_server(&self.server.url).has_credentials();
        match leader.call(&command).await {
            Err(failure) if needs_login && failure.error.is_denied() => Err(Failure::failed(format!(
                "only the leader, {}, can remove a member, and a node's key file works only on its own \
                 machine. Run this command on the leader's machine, or run `muster login` first",
                leader.url
            ))),
            result => Ok(result?.data),
        }
    }

    /// Returns a client for the leader, which alone can change the membership. Waits for an election in
    /// progress.
    async fn leader(&self) -> Result<NodeClient, Failure> {
        for _ in 0..MAX_LEADER_POLLS {
            if let Some(leader) = self.find_leader().await? {
                return Ok(leader);
            }
            sleep(LEADER_POLL_INTERVAL).await;
        }
        Err(Failure::failed("cannot change the membership: the group has no leader. See `muster status`"))
    }

    async fn find_leader(&self) -> Result<Option<NodeClient>, Failure> {
        // The local key file is only used for a loopback address, so keep the address that was given.
        if self.server.call(&GetRaftGroup {}).await?.data.role == "leader" {
            return Ok(Some(self.server.clone()));
        }
        let StatusResponse::Members(members) = self.server.call(&GetStatus::of_cluster()).await?.data else {
            return Ok(None);
        };
        let leads = |member: &&MemberReport| {
            matches!(
                member.read_status(),
                Ok(Some(status)) if status.raft.role() == "leader"
            )
        };
        let Some(address) = members.iter().find(leads).map(|leader| leader.member.as_str()) else {
            return Ok(None);
        };
        let scheme = self.server.url.scheme_str().unwrap_or("http");
        let url =
            Uri::builder().scheme(scheme).authority(address).path_and_query(self.server.url.path()).build();
        Ok(Some(self.server.with_url(url.map_err(|error| Failure::failed(format!("{address}: {error}")))?)))
    }
}
