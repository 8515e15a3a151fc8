//! `muster check list`: lists every check in effect, with its source.

use super::check_text::{
    binding_options, chosen_settings, cluster_argument, cluster_options, scope_arguments,
};
use crate::arguments::non_blank;
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, count, or_dash, rows};
use crate::{Failure, warn};
use muster_api::naming::{CheckBinding, CheckSourceKind, ListCheckBindings};
use muster_api::views::{ListServiceSummaries, ServiceCheck};
use muster_base::shell;
use muster_command::namespaces;
use muster_core::checks::check_binding::{ANY, BindingScope};
use serde_json::json;

const HEADER: [&str; 5] = ["SCOPE", "CHECK", "SETTINGS", "OPTIONS", "SOURCE"];

#[derive(Debug, clap::Args)]
pub(crate) struct CheckListArgs {
    #[command(flatten)]
    server: NodeClient,
    /// List only the checks that apply in this namespace [default: all]
    #[arg(long, short, value_name = "NAMESPACE", value_parser = non_blank)]
    namespace: Option<String>,
    /// Include removed bindings that `muster check undo` can restore
    #[arg(long)]
    all: bool,
    /// List only the checks of services that come from no binding. Without it, JSON and YAML have only the
    /// bindings
    #[arg(long, conflicts_with = "all")]
    services: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Resolves a namespace. An ID that a binding uses wins over a name, even if nothing else uses it.
pub(super) async fn namespace_id(server: &NodeClient, argument: &str) -> Result<String, Failure> {
    let bindings = server.call(&ListCheckBindings {}).await?.data;
    if argument.contains('*') || bindings.iter().any(|binding| binding.scope.namespace == argument) {
        return Ok(argument.to_owned());
    }
    namespaces::resolve(server, argument).await
}

pub(super) async fn run(arguments: &CheckListArgs) -> Result<(), Failure> {
    let CheckListArgs { server, all, services, output, .. } = arguments;
    let namespace = match arguments.namespace.as_deref() {
        Some(ANY) | None => None,
        Some(namespace) => Some(namespace_id(server, namespace).await?),
    };
    if *services {
        let checks = service_checks(server, namespace).await?;
        return output.table(&json!(checks), &HEADER, checks.iter().map(service_row));
    }
    let mut bindings = server.call(&ListCheckBindings {}).await?.data;
    bindings.retain(|binding| *all || binding.check.is_some());
    bindings.retain(|one| namespace.as_ref().is_none_or(|id| one.scope.clusters().namespace.matches(id)));
    let mut checks = service_checks(server, namespace).await.unwrap_or_else(|failure| {
        warn(format!("only the bindings are listed: {failure}"));
        Vec::new()
    });
    if output.print(&json!(bindings))? {
        // Scripts rely on a list of bindings.
        if !checks.is_empty() {
            let others = count(checks.len(), "other check");
            warn(format!("this format lists only the bindings; pass --services for the {others}"));
        }
        return Ok(());
    }
    checks.sort_by_key(|one| one.check.source.kind);
    let (own, others) = checks.split_at(checks.partition_point(|one| one.check.is_stored()));
    let bound = bindings.iter().filter_map(binding_row);
    rows(&HEADER, own.iter().map(service_row).chain(bound).chain(others.iter().map(service_row)));
    Ok(())
}

async fn service_checks(
    server: &NodeClient,
    namespace: Option<String>,
) -> Result<Vec<ServiceCheck>, Failure> {
    let scope = BindingScope::of_namespace(namespace.as_deref().unwrap_or(ANY)).clusters();
    let namespace_id = namespace.filter(|id| !id.contains('*'));
    let request = ListServiceSummaries {
        namespace_id,
        checks: true,
        omit_services: true,
        ..ListServiceSummaries::default()
    };
    let mut checks = server.call(&request).await?.data.checks.unwrap_or_default();
    checks.retain(|one| scope.covers_service(&one.service.0));
    Ok(checks)
}

fn binding_row(binding: &CheckBinding) -> Option<Vec<String>> {
    let check = binding.check.as_ref().or(binding.previous.as_ref())?;
    let state = if binding.check.is_some() { "" } else { " (removed)" };
    Some(vec![
        scope_arguments(&binding.scope),
        format!("{}{state}", check.health_checker.kind),
        or_dash(chosen_settings(&check.health_checker)),
        or_dash(binding_options(binding, check)),
        "check bind".into(),
    ])
}

fn service_row(ServiceCheck { service, check }: &ServiceCheck) -> Vec<String> {
    let key = &service.0;
    let port = check.port.map(|port| format!("--port {port} ")).unwrap_or_default();
    let source = match check.source.kind {
        CheckSourceKind::Api => "service check".into(),
        CheckSourceKind::Named => format!("named check {}", check.source.name.as_deref().unwrap_or_default()),
        CheckSourceKind::Default => "default".into(),
        CheckSourceKind::Binding | CheckSourceKind::Unknown => "-".into(),
    };
    vec![
        shell::select(key.namespace(), key.group(), key.name()) + &cluster_argument(&check.cluster_name),
        check.kind().into(),
        or_dash(chosen_settings(&check.health_checker)),
        or_dash((port + &cluster_options(check)).trim_end().into()),
        source,
    ]
}
