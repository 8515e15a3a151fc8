//! Arguments that select a service.

use crate::node_api::NodeClient;
use crate::{Failure, namespace};
use muster_command::service_client::ServiceClient;
use muster_core::ids::{DEFAULT_GROUP, PUBLIC, ServiceKey};

/// Selects a node, namespace and group.
#[derive(Debug, clap::Args)]
pub(crate) struct NamingScopeArgs {
    #[command(flatten)]
    pub(super) server: NodeClient,
    /// Namespace ID or name
    #[arg(long, short, value_name = "NAMESPACE", env = "MUSTER_NAMESPACE", default_value = PUBLIC)]
    namespace: String,
    /// Group name [default: DEFAULT_GROUP; all groups in `service list`]
    #[arg(long, short, value_name = "GROUP")]
    pub(super) group: Option<String>,
}

impl NamingScopeArgs {
    pub(super) async fn namespace_id(&self) -> Result<String, Failure> {
        namespace::resolve(&self.server, &self.namespace).await
    }
}

/// Selects a service.
#[derive(Debug, clap::Args)]
pub(crate) struct ServiceArgs {
    #[command(flatten)]
    scope: NamingScopeArgs,
    /// Name of the service
    #[arg(value_name = "SERVICE")]
    name: String,
}

impl ServiceArgs {
    pub(super) async fn client(&self) -> Result<ServiceClient<'_>, Failure> {
        let NamingScopeArgs { server, group, .. } = &self.scope;
        let (group, name) =
            self.name.split_once("@@").unwrap_or((group.as_deref().unwrap_or(DEFAULT_GROUP), &self.name));
        Ok(ServiceClient { server, key: ServiceKey::new(&self.scope.namespace_id().await?, group, name) })
    }
}

/// Parses `KEY=VALUE`.
pub(super) fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
