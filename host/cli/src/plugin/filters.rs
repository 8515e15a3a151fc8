//! `muster plugin bind|unbind|filters`: manages the cluster's push filter bindings.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, namespace, print_line, runtime};
use crate::arguments::deadline;
use crate::output::OutputArgs;
use muster_api::Route;
use muster_api::plugins::{
    BindFilter, FilterBindingParams, FilterSource, ListFilterBindings, PushFilterBinding, UnbindFilter,
};
use serde_json::json;
use std::time::Duration;

/// Scope of a binding. An omitted field matches everything.
#[derive(Debug, clap::Args)]
struct FilterScopeArgs {
    /// Name of the push filter
    #[arg(value_name = "NAME")]
    name: String,
    /// Apply only to services in the namespace with this ID or name
    #[arg(long, short)]
    namespace: Option<String>,
    /// Apply only to services in this group
    #[arg(long, short)]
    group: Option<String>,
    /// Apply only to this service. In all three, `*` is a wildcard
    #[arg(long)]
    service: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct FilterBindArgs {
    #[command(flatten)]
    scope: FilterScopeArgs,
    /// Filter settings; `muster plugin inspect NAME` lists the keys
    #[arg(long, value_name = "JSON", default_value = "{}")]
    settings: String,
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
    fn params(&self, server: &NodeClient) -> Result<FilterBindingParams, Failure> {
        let (name, group, service) = (self.name.clone(), self.group.clone(), self.service.clone());
        Ok(FilterBindingParams { name, namespace: self.namespace_id(server)?, group, service })
    }

    /// Resolves `--namespace`. An ID that a binding uses wins over a name, even if nothing else uses it.
    fn namespace_id(&self, server: &NodeClient) -> Result<Option<String>, Failure> {
        let Some(argument) = &self.namespace else { return Ok(None) };
        runtime()?.block_on(async {
            let bindings = server.call(&ListFilterBindings {}).await.map(|bindings| bindings.data);
            if bindings.iter().flatten().any(|binding| binding.namespace == self.namespace) {
                return Ok(Some(argument.clone()));
            }
            Ok(Some(namespace::resolve(server, argument).await?))
        })
    }
}

pub(super) fn bind(bind: &FilterBindArgs) -> Result<u8, Failure> {
    let request = BindFilter {
        binding: bind.scope.params(&bind.server)?,
        settings: Some(bind.settings.clone()),
        on_fault: bind.on_fault.clone(),
        timeout: bind.timeout.map(|timeout| format!("{}ms", timeout.as_millis())),
    };
    request_and_print(&bind.server, &request, OutputArgs::default(), FORMAT)
}

pub(super) fn unbind(FilterUnbindArgs { scope, server }: &FilterUnbindArgs) -> Result<u8, Failure> {
    request_and_print(server, &UnbindFilter { binding: scope.params(server)? }, OutputArgs::default(), FORMAT)
}

pub(super) fn show(show: &FilterListArgs) -> Result<u8, Failure> {
    request_and_print(&show.server, &ListFilterBindings {}, show.output, FORMAT)
}

/// Formatter for one entry, and the message for an empty list.
pub(super) type ListFormat<T> = (fn(&T) -> String, &'static str);
const FORMAT: ListFormat<PushFilterBinding> = (as_text, "no push filters are bound");

/// Sends a request and prints the effective entries that it returns.
pub(super) fn request_and_print<T>(
    server: &NodeClient,
    request: &impl Route<Response = Vec<T>>,
    output: OutputArgs,
    (as_text, empty_message): ListFormat<T>,
) -> Result<u8, Failure> {
    let entries = runtime()?.block_on(server.call(request))?;
    let lines: Vec<String> = entries.data.iter().map(as_text).collect();
    match (output.is_structured(), lines.is_empty()) {
        (true, _) => print_line(&output.format(&entries.json)),
        (false, true) => server.print(empty_message),
        (false, false) => server.print(&lines.join("\n")),
    }
    Ok(exit::OK)
}

pub(super) fn source_text(source: FilterSource) -> &'static str {
    if source == FilterSource::Cluster { "on all members" } else { "from this node's settings" }
}

fn as_text(binding: &PushFilterBinding) -> String {
    let PushFilterBinding { plugin, namespace, group, service, settings, on_fault, timeout_millis, by } =
        binding;
    let scope: Vec<String> = [("namespace", namespace), ("group", group), ("service", service)]
        .into_iter()
        .filter_map(|(key, value)| Some(format!("{key} {}", value.as_ref()?)))
        .collect();
    let scope = if scope.is_empty() { "every service".to_owned() } else { scope.join(", ") };
    let (settings, source) = (json!(settings), source_text(*by));
    format!("{plugin:<20} {scope}; {settings}; on-fault {on_fault}; {timeout_millis} ms; {source}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_shows_scope_settings_and_source() {
        let binding = json!({
            "plugin": "canary", "namespace": null, "group": "G", "service": "orders", "settings": {"percent": "5"},
            "onFault": "last", "timeoutMillis": 200, "by": "cluster",
        });
        let binding = serde_json::from_value(binding).unwrap();
        let expected = "canary               group G, service orders; {\"percent\":\"5\"}; on-fault last; 200 ms; on all members";
        assert_eq!(as_text(&binding), expected);
        assert!(
            as_text(&PushFilterBinding { group: None, service: None, ..binding }).contains("every service")
        );
    }
}
