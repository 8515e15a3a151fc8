//! `muster explain`: asks a running node for the reasons behind its state.

mod config;
mod instance;
mod subscriber;

use super::node_api::NodeClient;
use super::{Failure, exit, namespace, print_line, runtime};
use crate::arguments::parse_host_port;
pub(super) use crate::columns::table;
use crate::output::OutputArgs;
use http::Method;
use hyper::body::Bytes;
use muster_core::ids::{DEFAULT_GROUP, PUBLIC};
use serde_json::Value;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Explain why an instance is healthy or unhealthy
    ///
    /// Shows recent verdicts, the pass and failure counters, each parameter with its source, flap damping,
    /// the protection threshold, operators' overrides, and how the instance appears in lists. Example: muster explain instance
    /// orders 10.0.0.5:8080
    Instance(ExplainInstanceArgs),
    /// Explain the instance list that a subscriber receives
    ///
    /// Shows which instances remain after each step: clusters, disabled, unhealthy, protection, filter.
    /// Example: muster explain subscriber orders 10.0.0.9
    Subscriber(ExplainSubscriberArgs),
    /// Explain which version of a configuration a client receives
    ///
    /// Shows the versions in matching order, and the listeners on all members with the version that each has.
    /// Example: muster explain config app.yaml --ip 10.0.0.9
    Config(config::ExplainConfigArgs),
    /// Show the configurations that a client listens to, and which are out of date
    ///
    /// Covers all clients at the address, on all members. Example: muster explain listener 10.0.0.9
    Listener(config::ExplainListenerArgs),
}

/// Selects a service and a node.
#[derive(Debug, clap::Args)]
struct ExplainServiceArgs {
    /// Name of the service
    service: String,
    /// Namespace ID or name
    #[arg(long, short, value_name = "NAMESPACE", default_value = PUBLIC)]
    namespace: String,
    /// Group of the service
    #[arg(long, short, default_value = DEFAULT_GROUP)]
    group: String,
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

fn namespace_id(server: &NodeClient, argument: &str) -> Result<String, Failure> {
    runtime()?
        .block_on(namespace::resolve(server, argument))
        .map_err(|reason| Failure::new(exit::FAILED, reason))
}

impl ExplainServiceArgs {
    /// Requests `path` for this service with additional `params`.
    fn request(&self, path: &str, params: &[(&str, &str)]) -> Result<Value, Failure> {
        let namespace = namespace_id(&self.server, &self.namespace)?;
        let mut query = form_urlencoded::Serializer::new(String::new());
        let service_params =
            [("namespaceId", &namespace), ("groupName", &self.group), ("serviceName", &self.service)];
        query.extend_pairs(service_params).extend_pairs(params);
        let target = format!("{path}?{}", query.finish());
        let request = self.server.request(Method::GET, &target, Bytes::new());
        runtime()?.block_on(request).map_err(|reason| {
            let Self { service, group, .. } = self;
            Failure::new(exit::FAILED, format!("{service} (group {group}, namespace {namespace}): {reason}"))
        })
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct ExplainInstanceArgs {
    #[command(flatten)]
    service: ExplainServiceArgs,
    /// Address of the instance
    #[arg(value_name = "HOST:PORT")]
    instance: String,
}

#[derive(Debug, clap::Args)]
pub(super) struct ExplainSubscriberArgs {
    #[command(flatten)]
    service: ExplainServiceArgs,
    /// IP address of the subscriber
    ip: String,
    /// Application name [default: from its subscription]
    #[arg(long)]
    app: Option<String>,
    /// Client version, such as Nacos-Java-Client:v3.1.0 [default: from its subscription]
    #[arg(long)]
    agent: Option<String>,
    /// Comma-separated service clusters [default: from its subscription]
    #[arg(long)]
    clusters: Option<String>,
    /// Assume that it requests only healthy instances
    #[arg(long)]
    healthy_only: bool,
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    let (service, data, as_text): (ExplainServiceArgs, Value, fn(&Value) -> String) = match command {
        Command::Instance(ExplainInstanceArgs { service, instance }) => {
            let (ip, port) = parse_host_port(&instance)
                .ok_or_else(|| Failure::new(exit::USAGE, format!("{instance:?} is not HOST:PORT")))?;
            let data =
                service.request("/v3/admin/muster/explain", &[("ip", &ip), ("port", &port.to_string())])?;
            (service, data, instance::as_text)
        }
        Command::Subscriber(ExplainSubscriberArgs { service, ip, app, agent, clusters, healthy_only }) => {
            let mut params = vec![("ip", ip.as_str())];
            let overrides = [("app", &app), ("agent", &agent), ("clusters", &clusters)];
            params.extend(overrides.iter().filter_map(|(key, value)| Some((*key, value.as_deref()?))));
            params.push(("healthyOnly", if healthy_only { "true" } else { "false" }));
            let data = service.request("/v3/admin/muster/explain/subscriber", &params)?;
            (service, data, subscriber::as_text)
        }
        Command::Config(config) => return config::run(&config),
        Command::Listener(listener) => return config::run_listener(&listener),
    };
    if service.output.is_structured() {
        print_line(&service.output.format(&data));
    } else {
        service.server.print(&as_text(&crate::escaped(&data)));
    }
    let missing: Option<Vec<_>> =
        serde_json::from_value(data["missingMembers"].clone()).map_err(Failure::failed)?;
    exit_code(&missing.unwrap_or_default(), 0)
}

/// Fails if a member's data is missing from the explanation.
fn exit_code(missing: &[muster_api::common::MissingMember], silent: usize) -> Result<u8, Failure> {
    if missing.is_empty() && silent == 0 {
        return Ok(exit::OK);
    }
    let members: String = missing.iter().map(|one| format!("\n  {}: {}", one.member, one.reason)).collect();
    let text = format!(
        "the explanation is incomplete: data of some members is missing (see `muster status`){members}"
    );
    Err(Failure::new(exit::FAILED, text))
}

/// Formats a JSON value for display.
pub(super) fn display_value(value: &Value) -> String {
    match value {
        Value::Null => "none".into(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Describes where a check comes from.
pub(super) fn check_source(source: &Value) -> String {
    match (source["kind"].as_str(), source["overrides"].as_str()) {
        (Some("api"), None) => "set through the API".into(),
        (Some("api"), Some(name)) => format!("set through the API, overrides the named check {name}"),
        (Some("named"), _) => {
            format!("named check {} ({})", display_value(&source["name"]), display_value(&source["rule"]))
        }
        _ => "default".into(),
    }
}

/// Formats a duration in a readable unit.
fn format_duration(millis: u64) -> String {
    match millis {
        0..1_000 => format!("{millis} ms"),
        1_000..120_000 => format!("{}.{} s", millis / 1_000, millis % 1_000 / 100),
        120_000..7_200_000 => format!("{} min", millis / 60_000),
        _ => format!("{} h", millis / 3_600_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_compactly() {
        let formatted = [7, 1_250, 119_999, 180_000, 7_200_000].map(format_duration);
        assert_eq!(formatted, ["7 ms", "1.2 s", "119.9 s", "3 min", "2 h"]);
    }

    #[test]
    fn columns_are_aligned() {
        let rows = [vec!["a".into(), "bb".into()], vec!["ccc".into(), "d".into()]];
        assert_eq!(table(&rows), "a    bb\nccc  d");
    }
}
