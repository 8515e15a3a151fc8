//! `muster access disconnect`.

use crate::node_api::NodeClient;
use crate::output::{OutputArgs, count, rows};
use crate::{Failure, print_line};
use muster_api::views::{ClientSummaries, ClientSummary, DisconnectClients};

#[derive(Debug, clap::Args)]
pub(crate) struct DisconnectArgs {
    /// Only the connections of this user, or of key:NAME
    user: Option<String>,
    /// List the connections without closing them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    server: NodeClient,
}

impl DisconnectArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let response =
            self.server.call(&DisconnectClients { user: self.user, dry_run: self.dry_run }).await?;
        let ClientSummaries { clients, missing_members } = response.data;
        if !self.output.print(&response.json)? {
            let total = clients.len();
            if total > 0 {
                let row = |client: ClientSummary| {
                    vec![client.user.unwrap_or_default(), client.client_id, client.app, client.member]
                };
                rows(&["USER", "CONNECTION", "APP", "MEMBER"], clients.into_iter().map(row));
            }
            let verb = if self.dry_run { "Would close" } else { "Closed" };
            print_line(&format!("{verb} {}.", count(total, "connection")));
        }
        if missing_members.is_empty() {
            return Ok(());
        }
        let missing: Vec<_> =
            missing_members.iter().map(|one| format!("{}: {}", one.member, one.reason)).collect();
        Err(Failure::failed(format!("the result is incomplete: {}", missing.join("; "))))
    }
}
