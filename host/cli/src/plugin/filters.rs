//! `muster plugin bind|unbind|filters`: manages the cluster's push filter bindings.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, namespace, print_line, runtime};
use super::failed;
use super::versions::{PATH, encode};
use crate::arguments::deadline;
use crate::output::OutputArgs;
use http::Method;
use hyper::body::Bytes;
use serde_json::Value;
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
    /// Apply only to this service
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
    fn query(&self, namespace_id: Option<&str>) -> String {
        let pair = |(key, value): (&str, Option<&str>)| Some(format!("&{key}={}", encode(value?)));
        let scope = [
            ("namespace", namespace_id),
            ("group", self.group.as_deref()),
            ("service", self.service.as_deref()),
        ];
        format!("name={}{}", encode(&self.name), scope.into_iter().filter_map(pair).collect::<String>())
    }

    /// Resolves `--namespace`. An ID that a binding uses wins over a name, even if nothing else uses it.
    fn namespace_id(&self, server: &NodeClient) -> Result<Option<String>, Failure> {
        let Some(argument) = &self.namespace else { return Ok(None) };
        let resolved = runtime()?.block_on(async {
            let bindings = server.request(Method::GET, &format!("{PATH}/filters"), Bytes::new()).await;
            let bindings = bindings.unwrap_or_default();
            if bindings.as_array().into_iter().flatten().any(|binding| binding["namespace"] == **argument) {
                return Ok(argument.clone());
            }
            namespace::resolve(server, argument).await.map_err(String::from)
        });
        resolved.map(Some).map_err(failed)
    }
}

pub(super) fn bind(bind: &FilterBindArgs) -> Result<u8, Failure> {
    let scope = bind.scope.query(bind.scope.namespace_id(&bind.server)?.as_deref());
    let mut query = format!("{scope}&settings={}", encode(&bind.settings));
    if let Some(policy) = &bind.on_fault {
        query.push_str(&format!("&onFault={policy}"));
    }
    if let Some(timeout) = bind.timeout {
        query.push_str(&format!("&timeout={}ms", timeout.as_millis()));
    }
    request_and_print(&bind.server, Method::POST, &format!("bind?{query}"), OutputArgs::default(), FORMAT)
}

pub(super) fn unbind(unbind: &FilterUnbindArgs) -> Result<u8, Failure> {
    request_and_print(
        &unbind.server,
        Method::POST,
        &format!("unbind?{}", unbind.scope.query(unbind.scope.namespace_id(&unbind.server)?.as_deref())),
        OutputArgs::default(),
        FORMAT,
    )
}

pub(super) fn show(show: &FilterListArgs) -> Result<u8, Failure> {
    request_and_print(&show.server, Method::GET, "filters", show.output, FORMAT)
}

/// Formatter for one entry, and the message for an empty list.
pub(super) type ListFormat = (fn(&Value) -> String, &'static str);
const FORMAT: ListFormat = (as_text, "no push filters are bound");

/// Sends a request and prints the effective entries that it returns.
pub(super) fn request_and_print(
    server: &NodeClient,
    method: Method,
    path: &str,
    output: OutputArgs,
    (as_text, empty_message): ListFormat,
) -> Result<u8, Failure> {
    let path = format!("{PATH}/{path}");
    let data = runtime()?.block_on(server.request(method, &path, Bytes::new())).map_err(failed)?;
    let lines: Vec<String> = data.as_array().into_iter().flatten().map(as_text).collect();
    match (output.is_structured(), lines.is_empty()) {
        (true, _) => print_line(&output.format(&data)),
        (false, true) => server.print(empty_message),
        (false, false) => server.print(&lines.join("\n")),
    }
    Ok(exit::OK)
}

fn as_text(binding: &Value) -> String {
    let text = |key: &str| binding[key].as_str();
    let scope: Vec<String> = ["namespace", "group", "service"]
        .into_iter()
        .filter_map(|key| Some(format!("{key} {}", text(key)?)))
        .collect();
    let scope = if scope.is_empty() { "every service".to_owned() } else { scope.join(", ") };
    let source = if text("by") == Some("cluster") { "on all members" } else { "from this node's settings" };
    let (plugin, policy) = (text("plugin").unwrap_or("-"), text("onFault").unwrap_or("-"));
    let (settings, timeout) = (&binding["settings"], &binding["timeoutMillis"]);
    format!("{plugin:<20} {scope}; {settings}; on-fault {policy}; {timeout} ms; {source}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn line_shows_scope_settings_and_source() {
        let binding = json!({
            "plugin": "canary", "namespace": null, "group": "G", "service": "orders", "settings": {"percent": "5"},
            "onFault": "last", "timeoutMillis": 200, "by": "cluster",
        });
        let expected = "canary               group G, service orders; {\"percent\":\"5\"}; on-fault last; 200 ms; on all members";
        assert_eq!(as_text(&binding), expected);
        assert!(as_text(&json!({"plugin": "subset"})).contains("every service"));
    }
}
