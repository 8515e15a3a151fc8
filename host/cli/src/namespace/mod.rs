//! `muster namespace`: manages namespaces.

mod directory;

pub(crate) use directory::{ListedNamespace, is_missing, resolve, select};

use crate::node_api::NodeClient;
use crate::output::{OutputArgs, rows};
use crate::{Failure, exit, runtime};
use directory::PATH;
use http::Method;
use muster_core::ids::PUBLIC;
use serde_json::Value;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the namespaces that were created or are in use
    List {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Create a namespace
    ///
    /// Applications select it by its ID. Example: muster namespace create dev --name Development
    Create {
        /// ID of the namespace, of letters, digits, - and _
        #[arg(value_name = "ID", value_parser = non_blank)]
        id: String,
        /// Display name [default: the ID]
        #[arg(long, value_name = "NAME", value_parser = non_blank)]
        name: Option<String>,
        /// Description
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
        #[command(flatten)]
        server: NodeClient,
    },
    /// Change the name or description of a namespace
    Update {
        #[command(flatten)]
        target: NamespaceArgs,
        /// Display name; unchanged if omitted
        #[arg(long, value_name = "NAME", value_parser = non_blank, required_unless_present = "description")]
        name: Option<String>,
        /// Description; unchanged if omitted
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
    },
    /// Delete a namespace that has no configurations and no services
    Delete {
        #[command(flatten)]
        target: NamespaceArgs,
        /// Delete its name and description even if it is not empty; its contents stay
        #[arg(long)]
        force: bool,
    },
}

/// Selects a namespace that was created.
#[derive(Debug, clap::Args)]
pub(crate) struct NamespaceArgs {
    /// Namespace ID or name
    #[arg(value_name = "NAMESPACE", value_parser = non_blank)]
    namespace: String,
    #[command(flatten)]
    server: NodeClient,
}

/// Rejects a blank value, such as an unset variable, for which a node would generate an ID.
fn non_blank(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("must not be blank") } else { Ok(text.to_owned()) }
}

pub(crate) fn run(command: &Command) -> Result<u8, Failure> {
    let result = runtime()?.block_on(async {
        match command {
            Command::List { server, output } => list(server, *output).await,
            Command::Create { id, name, description, server } => {
                create(server, id, name.as_deref(), description.as_deref()).await
            }
            Command::Update { target, name, description } => {
                update(target, name.as_deref(), description.as_deref()).await
            }
            Command::Delete { target, force } => delete(target, *force).await,
        }
    });
    result.map(|()| exit::OK).map_err(|reason| Failure::new(exit::FAILED, reason))
}

async fn send(
    server: &NodeClient,
    method: Method,
    path: &str,
    fields: &[(&str, &str)],
) -> Result<Value, String> {
    let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
    server.send_form(method, path, form).await
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<(), String> {
    let (namespaces, response) = directory::fetch(server).await?;
    let to_row = |ListedNamespace { id, name, description, config_count }| {
        vec![id, name, config_count.to_string(), description.unwrap_or_default()]
    };
    if !output.print(&response)? {
        rows(["ID", "NAME", "CONFIGURATIONS", "DESCRIPTION"], namespaces.into_iter().map(to_row));
    }
    Ok(())
}

async fn create(
    server: &NodeClient,
    id: &str,
    name: Option<&str>,
    description: Option<&str>,
) -> Result<(), String> {
    let fields = [
        ("namespaceId", id),
        ("namespaceName", name.unwrap_or(id)),
        ("namespaceDesc", description.unwrap_or_default()),
    ];
    send(server, Method::POST, PATH, &fields).await?;
    server.print(&format!("created namespace {id}"));
    Ok(())
}

impl NamespaceArgs {
    /// Finds the namespace. Like Nacos, a node acknowledges changes to one that was never created, and ignores them.
    async fn find<'a>(&self, namespaces: &'a [ListedNamespace]) -> Result<&'a ListedNamespace, String> {
        let found = select(namespaces, &self.namespace)?.ok_or_else(|| {
            format!("there is no namespace {}; see `muster namespace list`", self.namespace)
        })?;
        let id = found.id.as_str();
        if id == PUBLIC {
            return Err("the default namespace cannot be changed or deleted".into());
        }
        if send(&self.server, Method::GET, &format!("{PATH}/check"), &[("namespaceId", id)]).await? == 0 {
            return Err(format!(
                "namespace {id} was never created, and is listed for as long as it has configurations or services; \
                 `muster namespace create` gives it a name"
            ));
        }
        Ok(found)
    }
}

async fn update(target: &NamespaceArgs, name: Option<&str>, description: Option<&str>) -> Result<(), String> {
    let (namespaces, _) = directory::fetch(&target.server).await?;
    let current = target.find(&namespaces).await?;
    let fields = [
        ("namespaceId", current.id.as_str()),
        ("namespaceName", name.unwrap_or(&current.name)),
        ("namespaceDesc", description.or(current.description.as_deref()).unwrap_or_default()),
    ];
    send(&target.server, Method::PUT, PATH, &fields).await?;
    target.server.print(&format!("updated namespace {}", current.id));
    Ok(())
}

async fn delete(target: &NamespaceArgs, force: bool) -> Result<(), String> {
    let (namespaces, _) = directory::fetch(&target.server).await?;
    let id = target.find(&namespaces).await?.id.as_str();
    let deleted =
        send(&target.server, Method::DELETE, PATH, &[("namespaceId", id), ("force", &force.to_string())])
            .await;
    // The node's advice names the parameter of the API.
    deleted.map_err(|reason| reason.replace("send force=true", "pass --force"))?;
    target.server.print(&format!("deleted namespace {id}"));
    Ok(())
}
