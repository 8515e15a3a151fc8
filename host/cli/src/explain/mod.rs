//! `muster explain`: asks a running node for the reasons behind its state.

mod config;
mod instance;
mod subscriber;

use crate::arguments::parse_host_port;
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::scope::{ConfigKeyArgs, ServiceArgs};
use crate::{Failure, exit, runtime};
use muster_api::Route;
use muster_api::common::MissingMember;
use muster_api::configs::{ExplainConfig, ExplainListener};
use muster_api::explain::{ExplainInstance, ExplainSubscriber};
use muster_api::naming::{CheckSource, CheckSourceKind};
use muster_base::clock::Clock;
use muster_base::units::format_duration;
use muster_command::service_client::ServiceClient;
use serde_json::Value;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Explain why an instance is healthy or unhealthy
    ///
    /// Shows recent verdicts, the pass and failure counters, each parameter with its source, flap damping,
    /// the protection threshold, operators' overrides, and how the instance appears in lists.
    /// Example: muster explain instance orders 10.0.0.5:8080
    Instance {
        #[command(flatten)]
        service: ServiceArgs,
        /// Address of the instance
        #[arg(value_name = "HOST:PORT")]
        instance: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Explain the instance list that a subscriber receives
    ///
    /// Shows which instances remain after each step: clusters, disabled, unhealthy, protection, filter.
    /// Example: muster explain subscriber orders 10.0.0.9
    Subscriber {
        #[command(flatten)]
        service: ServiceArgs,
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
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Explain which version of a configuration a client receives
    ///
    /// Shows the versions in matching order, and the listeners on all members with the version that each has.
    /// Example: muster explain config app.yaml --ip 10.0.0.9
    Config {
        #[command(flatten)]
        config: ConfigKeyArgs,
        /// IP address of the client
        #[arg(long)]
        ip: Option<String>,
        /// Tag of the client
        #[arg(long)]
        tag: Option<String>,
        /// Connection labels of the client, such as region=eu,zone=a
        #[arg(long)]
        labels: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show the configurations that a client listens to, and which are out of date
    ///
    /// Covers all clients at the address, on all members. Example: muster explain listener 10.0.0.9
    Listener {
        /// IP address of the client
        ip: String,
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    let now = || Clock::system().date().0;
    runtime()?.block_on(async {
        match command {
            Command::Instance { service, instance, output } => {
                let (ip, port) = parse_host_port(&instance)
                    .ok_or_else(|| Failure::Usage(format!("{instance:?} is not HOST:PORT")))?;
                let client = service.client().await?;
                let request =
                    ExplainInstance { service: client.service(), ip, port, aggregation: None, refresh: None };
                let shown = show(client.server, &request, output, instance::as_text).await;
                exit_code(&shown.map_err(about(&client))?.missing_members)
            }
            Command::Subscriber { service, ip, app, agent, clusters, healthy_only, output } => {
                let client = service.client().await?;
                let service = client.service();
                let request =
                    ExplainSubscriber { service, ip, app, agent, clusters, healthy_only, aggregation: None };
                let shown = show(client.server, &request, output, subscriber::as_text).await;
                if !shown.as_ref().is_ok_and(|list| list.selection.known > 0) {
                    subscriber::warn_of_namesakes(&client).await;
                }
                exit_code(&shown.map_err(about(&client))?.missing_members)
            }
            Command::Config { config: mut key, ip, tag, labels, output } => {
                key.scope.namespace = key.scope.namespace_id().await?;
                let request = ExplainConfig { config: key.params(), ip, tag, labels, aggregation: None };
                let data =
                    show(&key.scope.server, &request, output, |data| config::as_text(data, now())).await?;
                exit_code(&data.missing_members)
            }
            Command::Listener { ip, server, output } => {
                let request = ExplainListener { ip, aggregation: None };
                let data =
                    show(&server, &request, output, |data| config::listener_as_text(data, now())).await?;
                exit_code(&data.missing_members)
            }
        }
    })
}

/// Prints the response to `request`, and returns it.
async fn show<R: Route>(
    server: &NodeClient,
    request: &R,
    output: OutputArgs,
    as_text: impl FnOnce(&R::Response) -> String,
) -> Result<R::Response, Failure> {
    let received = server.call(request).await?;
    output.show(&received.json, &as_text(&received.escaped()?))?;
    Ok(received.data)
}

/// Returns a function for `map_err` that says where the service was looked for.
fn about(client: &ServiceClient<'_>) -> impl FnOnce(Failure) -> Failure {
    let name = client.key.name();
    let group = client.key.group();
    let namespace = client.key.namespace();
    move |failure| Failure::Failed(format!("{name} (group {group}, namespace {namespace}): {failure}"))
}

/// Fails if a member's data is missing from the explanation.
fn exit_code(missing: &[MissingMember]) -> Result<u8, Failure> {
    if missing.is_empty() {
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
        (CheckSourceKind::Binding, ..) => format!("binding ({})", rule.as_deref().unwrap_or_default()),
        (CheckSourceKind::Named, _, Some((name, rule))) => format!("named check {name} ({rule})"),
        _ => "default".into(),
    }
}
