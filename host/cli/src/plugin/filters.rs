//! `muster plugin bind|unbind|filters`: manages the cluster's push filter bindings.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, runtime};
use crate::arguments::{PluginSettingsArgs, deadline, non_blank};
use crate::output::OutputArgs;
use muster_api::Route;
use muster_api::plugins::{
    BindFilter, FilterBindingParams, FilterSource, ListFilterBindings, PushFilterBinding, UnbindFilter,
};
use muster_command::namespaces;
use serde_json::json;
use std::time::Duration;

/// Scope of a binding. An omitted field matches everything.
#[derive(Debug, clap::Args)]
struct FilterScopeArgs {
    /// Name of the push filter
    #[arg(value_name = "NAME")]
    name: String,
    /// Apply only to services in the namespace with this ID or name
    #[arg(long, short, value_parser = non_blank)]
    namespace: Option<String>,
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
    async fn params(&self, server: &NodeClient) -> Result<FilterBindingParams, Failure> {
        let name = self.name.clone();
        let group = self.group.clone();
        let service = self.service.clone();
        Ok(FilterBindingParams { name, namespace: self.namespace_id(server).await?, group, service })
    }

    /// Resolves `--namespace`. An ID that a binding uses wins over a name, even if nothing else uses it.
    async fn namespace_id(&self, server: &NodeClient) -> Result<Option<String>, Failure> {
        let Some(argument) = &self.namespace else { return Ok(None) };
        let bindings = server.call(&ListFilterBindings {}).await.map(|bindings| bindings.data);
        if argument.contains('*')
            || bindings.iter().flatten().any(|binding| binding.namespace == self.namespace)
        {
            return Ok(Some(argument.clone()));
        }
        Ok(Some(namespaces::resolve(server, argument).await?))
    }
}

pub(super) fn bind(bind: &FilterBindArgs) -> Result<u8, Failure> {
    let settings = serde_json::Value::Object(bind.settings.to_object()?).to_string();
    let request = BindFilter {
        binding: runtime()?.block_on(bind.scope.params(&bind.server))?,
        settings: Some(settings),
        on_fault: bind.on_fault.clone(),
        timeout: bind.timeout.map(|timeout| format!("{}ms", timeout.as_millis())),
    };
    send(&bind.server, &request, OutputArgs::default())
}

pub(super) fn unbind(FilterUnbindArgs { scope, server }: &FilterUnbindArgs) -> Result<u8, Failure> {
    let request = UnbindFilter { binding: runtime()?.block_on(scope.params(server))? };
    send(server, &request, OutputArgs::default())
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
