//! `muster explain`: asks a running node for the reasons behind its state.

mod config;
mod instance;
mod subscriber;

use super::node_api::NodeClient;
use super::{Failure, exit, namespace, print_line, runtime};
use crate::arguments::parse_host_port;
pub(super) use crate::columns::table;
use crate::output::OutputArgs;
use muster_api::Route;
use muster_api::common::{MissingMember, ServiceParams};
use muster_api::explain::{ExplainInstance, ExplainSubscriber};
use muster_api::naming::{CheckSource, CheckSourceKind};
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
    runtime()?.block_on(namespace::resolve(server, argument))
}

impl ExplainServiceArgs {
    /// Sends the request that `request` builds for this service. Prints the response, and returns it.
    fn show<R: Route>(
        &self,
        request: impl FnOnce(ServiceParams) -> R,
        as_text: fn(&R::Response) -> String,
    ) -> Result<R::Response, Failure> {
        let Self { service, namespace, group, server, output } = self;
        let namespace = namespace_id(server, namespace)?;
        let request = request(ServiceParams {
            namespace_id: Some(namespace.clone()),
            group_name: Some(group.clone()),
            service_name: service.clone(),
        });
        let received = runtime()?.block_on(server.call(&request)).map_err(|failure| {
            Failure::Failed(format!("{service} (group {group}, namespace {namespace}): {failure}"))
        })?;
        if output.is_structured() {
            print_line(&output.format(&received.json));
        } else {
            server.print(&as_text(&received.escaped()?));
        }
        Ok(received.data)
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
    match command {
        Command::Instance(ExplainInstanceArgs { service, instance }) => {
            let (ip, port) = parse_host_port(&instance)
                .ok_or_else(|| Failure::Usage(format!("{instance:?} is not HOST:PORT")))?;
            let request = |service| ExplainInstance { service, ip, port, aggregation: None };
            exit_code(&service.show(request, instance::as_text)?.missing_members, 0)
        }
        Command::Subscriber(ExplainSubscriberArgs { service, ip, app, agent, clusters, healthy_only }) => {
            let request = |service| ExplainSubscriber {
                service,
                ip,
                app,
                agent,
                clusters,
                healthy_only,
                aggregation: None,
            };
            exit_code(&service.show(request, subscriber::as_text)?.missing_members, 0)
        }
        Command::Config(config) => config::run(&config),
        Command::Listener(listener) => config::run_listener(&listener),
    }
}

/// Fails if a member's data is missing from the explanation. Older nodes only count such members, as `silent`.
fn exit_code(missing: &[MissingMember], silent: usize) -> Result<u8, Failure> {
    if missing.is_empty() && silent == 0 {
        return Ok(exit::OK);
    }
    let members: String =
        missing.iter().map(|missing| format!("\n  {}: {}", missing.member, missing.reason)).collect();
    Err(Failure::Failed(format!(
        "the explanation is incomplete: data of some members is missing (see `muster status`){members}"
    )))
}

const fn health_name(healthy: bool) -> &'static str {
    if healthy { "healthy" } else { "unhealthy" }
}

fn pairs<'a>(pairs: impl IntoIterator<Item = (&'a String, &'a String)>) -> String {
    pairs.into_iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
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
pub(super) fn check_source(source: &CheckSource) -> String {
    let CheckSource { kind, name, rule, overrides } = source;
    match (kind, overrides, name.as_ref().zip(rule.as_ref())) {
        (CheckSourceKind::Api, None, _) => "set through the API".into(),
        (CheckSourceKind::Api, Some(name), _) => {
            format!("set through the API, overrides the named check {name}")
        }
        (CheckSourceKind::Named, _, Some((name, rule))) => format!("named check {name} ({rule})"),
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
