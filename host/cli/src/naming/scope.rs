//! Arguments that select a service.

use super::client::ServiceClient;
use crate::node_api::NodeClient;
use muster_core::ids::{DEFAULT_GROUP, PUBLIC, ServiceKey};

/// Selects a node, namespace and group.
#[derive(Debug, clap::Args)]
pub(crate) struct NamingScopeArgs {
    #[command(flatten)]
    pub(super) server: NodeClient,
    /// Namespace ID
    #[arg(long, short, value_name = "ID", env = "MUSTER_NAMESPACE", default_value = PUBLIC)]
    pub(super) namespace: String,
    /// Group name [default: DEFAULT_GROUP; all groups in `service list`]
    #[arg(long, short, value_name = "GROUP")]
    pub(super) group: Option<String>,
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
    pub(super) fn client(&self) -> ServiceClient<'_> {
        let NamingScopeArgs { server, namespace, group } = &self.scope;
        let (group, name) =
            self.name.split_once("@@").unwrap_or((group.as_deref().unwrap_or(DEFAULT_GROUP), &self.name));
        ServiceClient { server, key: ServiceKey::new(namespace, group, name) }
    }
}

/// Parses `KEY=VALUE`.
pub(super) fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
