//! Arguments that select an instance.

use crate::Failure;
use crate::scope::ServiceArgs;
use muster_api::naming::{InstanceState, ServiceContents, format_address};
use muster_base::shell::quote;
use muster_command::service_client::ServiceClient;
use muster_settings::declaration::parse_address;

/// Selects an instance.
#[derive(Debug, clap::Args)]
pub(crate) struct InstanceArgs {
    #[command(flatten)]
    pub(super) service: ServiceArgs,
    /// Address of the instance
    #[arg(value_name = "HOST:PORT", value_parser = address)]
    pub(super) address: (String, u16),
    /// Service cluster [default: that of the instance at this address, or DEFAULT]
    #[arg(long, value_name = "NAME")]
    pub(super) cluster: Option<String>,
}

pub(super) fn address(text: &str) -> Result<(String, u16), &'static str> {
    parse_address(text).ok_or("expected HOST:PORT or [IPV6]:PORT")
}

impl InstanceArgs {
    pub(super) fn label(&self) -> String {
        format_address(&self.address.0, self.address.1)
    }

    /// Returns a suggested command for this instance.
    pub(super) fn command(&self, action: &str, client: &ServiceClient<'_>) -> String {
        let cluster =
            self.cluster.as_ref().map(|name| format!(" --cluster {}", quote(name))).unwrap_or_default();
        format!("muster instance {action}{cluster} {} {}", client.arguments(), quote(&self.label()))
    }

    /// Returns a client whose states are those of this instance.
    pub(super) async fn client(&self) -> Result<ServiceClient<'_>, Failure> {
        Ok(self.service.client().await?.only_at(self.label()))
    }

    fn selector(&self) -> InstanceSelector<'_> {
        InstanceSelector { address: &self.address, cluster: self.cluster.as_deref() }
    }

    pub(super) fn matching<'a>(&self, state: &'a ServiceContents) -> Vec<&'a InstanceState> {
        self.selector().matching(state)
    }

    pub(super) fn find<'a>(
        &self,
        client: &ServiceClient<'_>,
        state: &'a ServiceContents,
    ) -> Result<&'a InstanceState, Failure> {
        self.selector().find(client, state)
    }
}

/// An address, and optionally its service cluster.
#[derive(Clone, Copy)]
pub(super) struct InstanceSelector<'s> {
    pub(super) address: &'s (String, u16),
    pub(super) cluster: Option<&'s str>,
}

impl InstanceSelector<'_> {
    fn matching(self, state: &ServiceContents) -> Vec<&InstanceState> {
        let matches = |instance: &&InstanceState| {
            (&instance.ip, instance.port) == (&self.address.0, self.address.1)
                && self.cluster.is_none_or(|cluster| cluster == instance.cluster_name)
        };
        state.instances.iter().filter(matches).collect()
    }

    pub(super) fn find<'a>(
        self,
        client: &ServiceClient<'_>,
        state: &'a ServiceContents,
    ) -> Result<&'a InstanceState, Failure> {
        let service = client.label();
        let address = format_address(&self.address.0, self.address.1);
        match self.matching(state)[..] {
            [instance] => Ok(instance),
            [] => Err(Failure::failed(format!(
                "service {service} has no instance {address}; see `muster instance list {}`",
                client.arguments()
            ))),
            _ => Err(Failure::failed(format!(
                "{address} is in several clusters of {service}; choose one with --cluster"
            ))),
        }
    }
}
