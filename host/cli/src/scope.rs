//! Arguments that select a namespace, a service or a configuration.

use crate::Failure;
use crate::node_api::NodeClient;
use muster_api::common::ConfigParams;
use muster_base::shell;
use muster_command::namespaces;
use muster_command::service_client::ServiceClient;
use muster_core::base::ids::{DEFAULT_GROUP, PUBLIC, ServiceKey};
use muster_core::config::canonical_namespace;

/// Selects a node, namespace and group.
#[derive(Debug, clap::Args)]
pub(crate) struct ScopeArgs {
    #[command(flatten)]
    pub(crate) server: NodeClient,
    /// Namespace ID or name
    #[arg(long, short, value_name = "NAMESPACE", env = "MUSTER_NAMESPACE", default_value = PUBLIC)]
    pub(crate) namespace: String,
    /// Group name [default: DEFAULT_GROUP for one name, otherwise all groups]
    #[arg(long, short, value_name = "GROUP")]
    pub(crate) group: Option<String>,
}

impl ScopeArgs {
    pub(crate) async fn namespace_id(&self) -> Result<String, Failure> {
        namespaces::resolve(&self.server, &self.namespace).await
    }

    pub(crate) fn group(&self) -> &str {
        self.group.as_deref().unwrap_or(DEFAULT_GROUP)
    }
}

/// Selects a service.
#[derive(Debug, clap::Args)]
pub(crate) struct ServiceArgs {
    #[command(flatten)]
    scope: ScopeArgs,
    /// Name of the service
    #[arg(value_name = "SERVICE")]
    name: String,
}

impl ServiceArgs {
    pub(crate) async fn client(&self) -> Result<ServiceClient<'_>, Failure> {
        Ok(self.client_in(&self.scope.namespace_id().await?))
    }

    /// Like [`Self::client`], for an undo or a wait; see [`namespaces::resolve_or_assume_id`].
    pub(crate) async fn client_or_assume_id(&self) -> Result<ServiceClient<'_>, Failure> {
        let ScopeArgs { server, namespace, .. } = &self.scope;
        Ok(self.client_in(&namespaces::resolve_or_assume_id(server, namespace).await?))
    }

    fn client_in(&self, namespace_id: &str) -> ServiceClient<'_> {
        let (group, name) = self.name.split_once("@@").unwrap_or((self.scope.group(), &self.name));
        ServiceClient::new(&self.scope.server, ServiceKey::new(namespace_id, group, name))
    }
}

/// Selects a configuration. Its methods need the namespace's ID in `scope`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigKeyArgs {
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    /// Data ID of the configuration
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
}

impl ConfigKeyArgs {
    pub(crate) fn params(&self) -> ConfigParams {
        ConfigParams {
            namespace_id: Some(self.scope.namespace.clone()),
            group_name: self.scope.group().to_owned(),
            data_id: self.name.clone(),
        }
    }

    /// Returns the arguments that select it in a suggested command.
    pub(crate) fn arguments(&self) -> String {
        shell::select(canonical_namespace(&self.scope.namespace), self.scope.group(), &self.name)
    }
}

impl std::fmt::Display for ConfigKeyArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let namespace = canonical_namespace(&self.scope.namespace);
        write!(f, "{}/{} in namespace {namespace}", self.scope.group(), self.name)
    }
}
