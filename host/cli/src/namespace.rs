//! `muster namespace`: manages namespaces.

pub(crate) use muster_api::namespaces::Namespace as ListedNamespace;
pub(crate) use muster_command::namespaces::{is_missing, resolve, select, warn_if_missing};

use crate::node_api::NodeClient;
use crate::node_error::NodeError;
use crate::output::{OutputArgs, rows};
use crate::{Failure, exit, runtime};
use muster_api::namespaces::{
    CheckNamespace, CreateNamespace, DeleteNamespace, ListNamespaces, UpdateNamespace,
};
use muster_core::ids::PUBLIC;
use muster_protocols::http::codes::ILLEGAL_STATE;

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
    result.map(|()| exit::OK)
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<(), Failure> {
    let namespaces = server.call(&ListNamespaces {}).await?;
    let to_row = |one: ListedNamespace| vec![one.id, one.name, one.config_count.to_string(), one.description];
    if !output.print(&namespaces.json)? {
        rows(["ID", "NAME", "CONFIGURATIONS", "DESCRIPTION"], namespaces.data.into_iter().map(to_row));
    }
    Ok(())
}

async fn create(
    server: &NodeClient,
    id: &str,
    name: Option<&str>,
    description: Option<&str>,
) -> Result<(), Failure> {
    let request = CreateNamespace {
        namespace_id: Some(id.to_owned()),
        namespace_name: name.unwrap_or(id).to_owned(),
        namespace_desc: description.map(str::to_owned),
    };
    server.call(&request).await?;
    server.print(&format!("created namespace {id}"));
    Ok(())
}

impl NamespaceArgs {
    /// Finds the namespace. Like Nacos, a node acknowledges changes to one that was never created, and ignores them.
    async fn find(&self) -> Result<ListedNamespace, Failure> {
        let namespaces = self.server.call(&ListNamespaces {}).await?.data;
        let found = select(&namespaces, &self.namespace)?.ok_or_else(|| {
            Failure::failed(format!("there is no namespace {}; see `muster namespace list`", self.namespace))
        })?;
        let id = &found.id;
        if id == PUBLIC {
            return Err(Failure::failed("the default namespace cannot be changed or deleted"));
        }
        if self.server.call(&CheckNamespace { namespace_id: id.clone() }).await?.data == 0 {
            return Err(Failure::failed(format!(
                "namespace {id} was never created, and is listed for as long as it has configurations or services; \
                 `muster namespace create` gives it a name"
            )));
        }
        Ok(found.clone())
    }
}

async fn update(
    target: &NamespaceArgs,
    name: Option<&str>,
    description: Option<&str>,
) -> Result<(), Failure> {
    let current = target.find().await?;
    let request = UpdateNamespace {
        namespace_id: current.id,
        namespace_name: name.map_or(current.name, str::to_owned),
        namespace_desc: Some(description.map_or(current.description, str::to_owned)),
    };
    target.server.call(&request).await?;
    target.server.print(&format!("updated namespace {}", request.namespace_id));
    Ok(())
}

async fn delete(target: &NamespaceArgs, force: bool) -> Result<(), Failure> {
    let request = DeleteNamespace { namespace_id: target.find().await?.id, force };
    target.server.call(&request).await.map_err(|failure| match *failure.error {
        // The node's advice names the parameter of the API.
        NodeError::Rejected { code, .. } if code == Some(ILLEGAL_STATE.number.into()) => {
            Failure::failed(failure.to_string().replace("send force=true", "pass --force"))
        }
        _ => failure.into(),
    })?;
    target.server.print(&format!("deleted namespace {}", request.namespace_id));
    Ok(())
}
