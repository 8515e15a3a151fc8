//! `muster access key`.

use super::form;
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, date, rows};
use crate::{eprint_line, print_line};
use http::Method;
use serde_json::Value;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List keys with their permissions and expiry dates
    List {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Create a key and print it; it is shown only once
    ///
    /// Clients send it as a token: `Authorization: Bearer KEY`. Example: muster access key add exporter
    /// --allow 'node/*=r'
    Add {
        /// Name of the key
        name: String,
        /// Permission to grant, such as 'dev:*:config/*=r'; may be repeated
        #[arg(long, value_name = "RESOURCE=ACTION", required = true)]
        allow: Vec<String>,
        /// Number of days until the key expires
        #[arg(long, default_value_t = 365)]
        days: u32,
        #[command(flatten)]
        output: OutputArgs,
        #[command(flatten)]
        server: NodeClient,
    },
    /// Remove a key, revoking it immediately
    Remove {
        /// Name of the key
        name: String,
        #[command(flatten)]
        server: NodeClient,
    },
}

impl Command {
    pub(super) async fn run(self) -> Result<(), String> {
        match self {
            Self::List { server, output } => list(&server, output).await,
            Self::Add { name, allow, days, server, output } => {
                let fields =
                    [("name", name.as_str()), ("permissions", &allow.join(",")), ("days", &days.to_string())];
                let created = form(&server, Method::POST, "/v3/admin/muster/access/key", &fields).await?;
                if !output.print(&created)? {
                    print_line(created["key"].as_str().unwrap_or_default());
                }
                eprint_line(&format!(
                    "Store this key securely: it cannot be shown again. It expires on {}",
                    date(&created["until"])
                ));
                Ok(())
            }
            Self::Remove { name, server } => {
                form(&server, Method::DELETE, "/v3/admin/muster/access/key", &[("name", &name)]).await?;
                print_line(&format!("{name}: removed"));
                Ok(())
            }
        }
    }
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<(), String> {
    let keys = form(server, Method::GET, "/v3/admin/muster/access/keys", &[]).await?;
    if !output.print(&keys)? {
        let format_permissions = |key: &Value| {
            let text =
                |permission: &Value, name: &str| permission[name].as_str().unwrap_or_default().to_owned();
            let permissions = key["permissions"].as_array().into_iter().flatten();
            permissions
                .map(|permission| format!("{}={}", text(permission, "resource"), text(permission, "action")))
                .collect::<Vec<_>>()
                .join(", ")
        };
        let to_row = |key: &Value| {
            let until = if key["until"].is_null() { "never".into() } else { date(&key["until"]) };
            vec![key["name"].as_str().unwrap_or_default().to_owned(), format_permissions(key), until]
        };
        rows(["KEY", "PERMISSIONS", "EXPIRES"], keys.as_array().into_iter().flatten().map(to_row));
    }
    Ok(())
}
