//! `muster namespace`: manages namespaces.

use crate::arguments::non_blank;
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::{Failure, exit, print_line, runtime, warn};
use muster_api::namespaces::{
    CheckNamespace, CreateNamespace, DeleteNamespace, ListNamespaces, Namespace, UpdateNamespace,
};
use muster_api::naming::ListCheckBindings;
use muster_api::reasons::ErrorReason;
use muster_api::views::ListServiceSummaries;
use muster_command::namespaces::{describe_missing, select};
use muster_core::base::ids::PUBLIC;
use muster_core::config::canonical_namespace;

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
    /// Applications select it by its ID. If it exists, the command changes nothing, and fails only if the
    /// given name or description differs. Example: muster namespace create dev --name Development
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
    ///
    /// Ends the alerts about its services, also if it was never created.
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
    let to_row = |one: Namespace| vec![one.id, one.name, one.config_count.to_string(), one.description];
    output.table(
        &namespaces.json,
        &["ID", "NAME", "CONFIGURATIONS", "DESCRIPTION"],
        namespaces.data.into_iter().map(to_row),
    )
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
    let failure = match server.call(&request).await {
        Ok(_) => {
            print_line(&format!("Created namespace {id}."));
            return Ok(());
        }
        Err(failure) if matches!(failure.error.reason(), Some(ErrorReason::NamespaceExists { .. })) => {
            failure
        }
        Err(failure) => return Err(failure.into()),
    };
    let namespaces = server.call(&ListNamespaces {}).await?.data;
    let existing = namespaces.into_iter().find(|one| one.id == id).ok_or(failure)?;
    let is_as_asked = name.is_none_or(|name| name == existing.name)
        && description.is_none_or(|description| description == existing.description);
    if !is_as_asked {
        return Err(Failure::failed(format!(
            "namespace {id} already exists, with another name or description; use `muster namespace update`"
        )));
    }
    print_line(&format!("Namespace {id} already exists."));
    Ok(())
}

impl NamespaceArgs {
    /// Finds the namespace.
    /// Like Nacos, a node acknowledges changes to one that was never created, and ignores them.
    async fn find(&self) -> Result<Namespace, Failure> {
        let namespaces = self.server.call(&ListNamespaces {}).await?.data;
        let found = select(&namespaces, &self.namespace)?
            .ok_or_else(|| Failure::failed(describe_missing(&namespaces, &self.namespace)))?;
        let id = &found.id;
        if id == PUBLIC {
            return Err(Failure::failed("the default namespace cannot be changed or deleted"));
        }
        if self.server.call(&CheckNamespace { namespace_id: id.clone() }).await?.data == 0 {
            return Err(Failure::failed(format!(
                "namespace {id} was never created, and is listed for as long as it has configurations or \
                 services; `muster namespace create {id}` gives it a name"
            )));
        }
        Ok(found.clone())
    }

    /// Returns whether the argument is the ID of a namespace, other than the default one, in which services
    /// are shown. Those include the removed ones that are down.
    async fn has_services(&self) -> bool {
        let request =
            ListServiceSummaries { namespace_id: Some(self.namespace.clone()), ..Default::default() };
        canonical_namespace(&self.namespace) != PUBLIC
            && self.server.call(&request).await.is_ok_and(|list| !list.data.services.is_empty())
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
    print_line(&format!("Updated namespace {}.", request.namespace_id));
    Ok(())
}

async fn delete(target: &NamespaceArgs, force: bool) -> Result<(), Failure> {
    let namespace_id = match target.find().await {
        Ok(found) => found.id,
        Err(_) if target.has_services().await => target.namespace.clone(),
        Err(failure) => return Err(failure),
    };
    let request = DeleteNamespace { namespace_id, force };
    target.server.call(&request).await?;
    print_line(&format!("Deleted namespace {}.", request.namespace_id));
    let bindings = target.server.call(&ListCheckBindings {}).await.map(|all| all.data);
    let bindings = bindings.unwrap_or_else(|failure| {
        warn(format!("cannot tell whether a check stays bound to it: {failure}"));
        Vec::new()
    });
    for binding in bindings {
        if binding.check.is_some() && binding.scope.namespace == request.namespace_id {
            warn(format!("a check stays bound to {}; remove it with `muster check unbind`", binding.scope));
        }
    }
    Ok(())
}
