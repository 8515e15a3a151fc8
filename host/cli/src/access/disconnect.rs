//! `muster access disconnect`.

use super::form;
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, rows};
use crate::print_line;
use http::Method;
use serde_json::Value;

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
    pub(super) async fn run(self) -> Result<(), String> {
        let mut fields = vec![("dryRun", if self.dry_run { "true" } else { "false" })];
        fields.extend(self.user.as_deref().map(|user| ("user", user)));
        let data = form(&self.server, Method::POST, "/v3/admin/muster/clients/disconnect", &fields).await?;
        let text = |value: &Value, key: &str| value[key].as_str().unwrap_or_default().to_owned();
        if !self.output.print(&data)? {
            let clients = data["clients"].as_array().map_or(&[][..], Vec::as_slice);
            if !clients.is_empty() {
                let row =
                    |client| ["user", "clientId", "app", "member"].map(|key| text(client, key)).to_vec();
                rows(["USER", "CONNECTION", "APP", "MEMBER"], clients.iter().map(row));
            }
            let verb = if self.dry_run { "to close" } else { "closed" };
            print_line(&format!("connections {verb}: {}", clients.len()));
        }
        let missing = data["missingMembers"].as_array().into_iter().flatten();
        let missing: Vec<_> =
            missing.map(|member| format!("{}: {}", text(member, "member"), text(member, "reason"))).collect();
        if missing.is_empty() {
            Ok(())
        } else {
            Err(format!("the result is incomplete: {}", missing.join("; ")))
        }
    }
}
