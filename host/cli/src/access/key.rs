//! `muster access key`.

use super::{key_file, removal, resources};
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, date};
use crate::{Failure, eprint_line};
use muster_api::access::{ApiKey, CreateKey, ListKeys};
use muster_api::reasons::ErrorReason;
use std::path::PathBuf;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List keys with their permissions, expiry dates and creators
    List {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Create a key and print it; it is shown only once
    ///
    /// Clients send it as a token: `Authorization: Bearer KEY`. In a script, use --out: the command can then
    /// run again, and succeeds without a change if the key is as asked and the file has it. Example: muster
    /// access key add exporter --allow 'node/*=r' --out exporter.key
    Add {
        /// Name of the key
        name: String,
        /// Permission to grant, such as 'dev:*:config/*=r'; may be repeated
        #[arg(long, value_name = "RESOURCE=ACTION", required = true)]
        allow: Vec<String>,
        /// Number of days until the key expires
        #[arg(long, default_value_t = 365)]
        days: u32,
        /// Write the key to this private file instead of printing it
        #[arg(long, value_name = "FILE", conflicts_with = "output")]
        out: Option<PathBuf>,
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
    pub(super) async fn run(self) -> Result<(), Failure> {
        match self {
            Self::List { server, output } => list(&server, output).await,
            Self::Add { name, allow, days, out, server, output } => {
                for item in allow.iter().flat_map(|list| list.split(',')) {
                    let resource = item.rsplit_once('=').map_or(item, |(resource, _)| resource);
                    resources::check_namespace(&server, resource).await?;
                }
                let request = CreateKey { permissions: allow.join(","), name, days: Some(days.into()) };
                if let Some(path) = out {
                    return key_file::ensure(&server, &request, &path).await;
                }
                // The caller expects a key on standard output, so an existing one is no success here.
                let created =
                    server.call(&request).await.map_err(|failure| match failure.error.reason() {
                        Some(ErrorReason::ApiKeyExists { .. }) => Failure::failed(format!(
                            "{failure}, and cannot be shown again; a script that may run again needs --out"
                        )),
                        _ => failure.into(),
                    })?;
                output.show(&created.json, &created.data.key)?;
                eprint_line(&format!(
                    "Store this key securely: it cannot be shown again. It expires on {}.",
                    date(created.data.until.unwrap_or_default())
                ));
                Ok(())
            }
            Self::Remove { name, server } => removal::remove_key(&server, &name).await,
        }
    }
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<(), Failure> {
    let keys = server.call(&ListKeys {}).await?;
    let row = |key: ApiKey| {
        let permissions: Vec<_> = key
            .permissions
            .iter()
            .map(|permission| format!("{}={}", permission.resource, permission.action))
            .collect();
        let creator = key.created_by.unwrap_or_else(|| "unknown".into());
        vec![key.name, permissions.join(", "), key.until.map_or_else(|| "never".into(), date), creator]
    };
    output.table(&keys.json, &["KEY", "PERMISSIONS", "EXPIRES", "CREATED BY"], keys.data.into_iter().map(row))
}
