//! `muster plugin bind|unbind|filters`: manages the cluster's push filter bindings.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, runtime, warn};
use crate::arguments::{PluginSettingsArgs, deadline, non_blank};
use crate::output::OutputArgs;
use muster_api::Route;
use muster_api::plugins::{
    BindFilter, FilterBindingParams, FilterSource, ListFilterBindings, PushFilterBinding, UnbindFilter,
};
use muster_command::namespaces;
use muster_core::base::ids::PUBLIC;
use muster_core::checks::check_binding::ANY;
use serde_json::json;
use std::time::Duration;

/// Scope of a binding. An omitted group or service matches all.
#[derive(Debug, clap::Args)]
struct FilterScopeArgs {
    /// Name of the push filter
    #[arg(value_name = "NAME")]
    name: String,
    /// Namespace ID or name; '*' is all namespaces
    #[arg(long, short, env = "MUSTER_NAMESPACE", default_value = PUBLIC, value_parser = non_blank)]
    namespace: String,
    /// Apply only to services in this group
    #[arg(long, short, value_parser = non_blank)]
    group: Option<String>,
    /// Apply only to this service. In all three, `*` is a wildcard
    #[arg(long, value_parser = non_blank)]
    service: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct FilterBindArgs {
    #[command(flatten)]
    scope: FilterScopeArgs,
    #[command(flatten)]
    settings: PluginSettingsArgs,
    /// Instances to push when the filter fails [default: from its manifest]
    #[arg(long, value_parser = ["all", "none", "last"])]
    on_fault: Option<String>,
    /// Timeout for one filter call; the push waits for it
    #[arg(long, value_parser = deadline)]
    timeout: Option<Duration>,
    #[command(flatten)]
    server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct FilterUnbindArgs {
    #[command(flatten)]
    scope: FilterScopeArgs,
    #[command(flatten)]
    server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct FilterListArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    server: NodeClient,
}

impl FilterScopeArgs {
    /// Returns the scope, and the namespaces in which the cluster has bound this filter to its services.
    /// `None` is all namespaces.
    async fn resolve(
        &self,
        server: &NodeClient,
    ) -> Result<(FilterBindingParams, Vec<Option<String>>), Failure> {
        let bindings = server.call(&ListFilterBindings {}).await.map(|all| all.data).unwrap_or_default();
        let argument = Some(self.namespace.clone());
        // An ID that a binding uses wins over a name, even if nothing else uses it.
        let is_in_use = bindings.iter().any(|binding| binding.namespace == argument);
        let is_alike = |binding: &PushFilterBinding| {
            binding.by == FilterSource::Cluster
                && binding.plugin == self.name
                && binding.group == self.group
                && binding.service == self.service
        };
        let bound: Vec<_> = bindings.into_iter().filter(is_alike).map(|binding| binding.namespace).collect();
        let namespace = match self.namespace.as_str() {
            ANY if !bound.contains(&argument) => None,
            name if is_in_use || name.contains('*') => argument,
            name => Some(namespaces::resolve(server, name).await?),
        };
        let Self { name, group, service, .. } = self;
        let scope = FilterBindingParams {
            name: name.clone(),
            namespace,
            group: group.clone(),
            service: service.clone(),
        };
        Ok((scope, bound))
    }

    fn describe_wider_binding(&self) -> String {
        format!("{} is bound to these services in all namespaces", self.name)
    }
}

pub(super) fn bind(bind: &FilterBindArgs) -> Result<u8, Failure> {
    let settings = serde_json::Value::Object(bind.settings.to_object()?).to_string();
    let (binding, bound) = runtime()?.block_on(bind.scope.resolve(&bind.server))?;
    if binding.namespace.is_some() && bound.contains(&None) {
        warn(format!(
            "{}, which stays as it is; to change that, pass -n '*'",
            bind.scope.describe_wider_binding()
        ));
    }
    let request = BindFilter {
        binding,
        settings: Some(settings),
        on_fault: bind.on_fault.clone(),
        timeout: bind.timeout.map(|timeout| format!("{}ms", timeout.as_millis())),
    };
    send(&bind.server, &request, OutputArgs::default())
}

pub(super) fn unbind(FilterUnbindArgs { scope, server }: &FilterUnbindArgs) -> Result<u8, Failure> {
    let (binding, bound) = runtime()?.block_on(scope.resolve(server))?;
    if binding.namespace.is_some() && bound.contains(&None) {
        let wider = format!("{}; to remove that binding, pass -n '*'", scope.describe_wider_binding());
        if !bound.contains(&binding.namespace) {
            return Err(Failure::failed(format!("nothing was changed: {wider}")));
        }
        warn(format!("the filter still applies: {wider}"));
    }
    send(server, &UnbindFilter { binding }, OutputArgs::default())
}

pub(super) fn show(show: &FilterListArgs) -> Result<u8, Failure> {
    send(&show.server, &ListFilterBindings {}, show.output)
}

/// Sends a request and prints the effective bindings that it returns.
fn send(
    server: &NodeClient,
    request: &impl Route<Response = Vec<PushFilterBinding>>,
    output: OutputArgs,
) -> Result<u8, Failure> {
    let bindings = runtime()?.block_on(server.call(request))?;
    let header = ["PLUGIN", "NAMESPACE", "GROUP", "SERVICE", "ON-FAULT", "TIMEOUT", "SOURCE", "SETTINGS"];
    output.table(&bindings.json, &header, bindings.data.into_iter().map(row))?;
    Ok(exit::OK)
}

pub(super) fn source_text(source: FilterSource) -> String {
    if source == FilterSource::Cluster { "all members" } else { "this node's settings" }.to_owned()
}

fn row(binding: PushFilterBinding) -> Vec<String> {
    let PushFilterBinding { plugin, namespace, group, service, settings, on_fault, timeout_millis, by } =
        binding;
    let [namespace, group, service] =
        [namespace, group, service].map(|name| name.unwrap_or_else(|| "*".into()));
    let timeout = format!("{timeout_millis}ms");
    vec![plugin, namespace, group, service, on_fault, timeout, source_text(by), json!(settings).to_string()]
}
