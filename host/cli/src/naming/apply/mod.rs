//! `muster apply`: makes services, checks, bindings and persistent instances match a file.

mod admission;
mod bindings;
mod execution;
mod plan;
mod service;

use super::dry_run::{self, BRIEF_COMPARISON};
use super::primary_warnings::{warn_of_lost_primary, warn_of_lost_roles};
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, count};
use crate::plugin::warn_of_missing_checks;
use crate::{Failure, Progress, exit, print_line, runtime, warn};
use admission::{admit_bindings, admit_services};
use bindings::{BindingChange, DeclaredBindings, successor, warn_of_undeclared_bindings};
use execution::{Execution, Outcome};
use futures_util::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, stream};
use muster_api::naming::{MAX_COMPARISON_MILLIS, PlannedChecks, PlannedCluster};
use muster_command::namespaces;
use muster_command::service_client::{Request, ServiceClient};
use muster_core::model::service::KEY_KEEP;
use muster_settings::MetadataOwner;
use muster_settings::declaration::{self, Declarations, DeclaredService};
use plan::Action;
use serde_json::json;
use service::{CONCURRENT_SERVICES, ServicePlan};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, clap::Args)]
pub(crate) struct ApplyArgs {
    /// File that declares the services; see "Manage services" in the manual
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Print the plan and change nothing
    #[arg(long)]
    dry_run: bool,
    /// With --dry-run, exit with 1 unless the healthy instances pass the new checks; probes up to
    /// 20 s for each
    #[arg(long, requires = "dry_run")]
    exit_code: bool,
    /// Remove what the file omits of the declared services and bindings: persistent instances, checks,
    /// metadata and thresholds
    #[arg(long)]
    prune: bool,
    /// Save the checks even if one fails most healthy instances of a service, or changes their roles
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) fn run(arguments: &ApplyArgs) -> Result<u8, Failure> {
    let declared = declaration::load(&arguments.file).map_err(Failure::usage)?;
    runtime()?.block_on(apply(arguments, &declared))
}

fn warn_of_unknown_keys(client: &ServiceClient<'_>, declared: &DeclaredService) {
    let instance_keys: BTreeSet<_> = declared.instances.iter().flat_map(|one| one.metadata.keys()).collect();
    let mut warnings = MetadataOwner::Service.warnings(declared.metadata.keys());
    warnings.extend(MetadataOwner::Instance.warnings(instance_keys));
    for warning in warnings {
        warn(format!("service {}: {warning}", client.label()));
    }
}

async fn apply(
    arguments: &ApplyArgs,
    Declarations { services, bindings }: &Declarations,
) -> Result<u8, Failure> {
    let ApplyArgs { dry_run, prune, server, output, .. } = arguments;
    let bound = bindings.keys().map(|scope| scope.namespace.as_str()).filter(|id| !id.contains('*'));
    for id in services.iter().map(|declared| declared.key.namespace()).chain(bound).collect::<BTreeSet<_>>() {
        match namespaces::missing(server, id).await {
            Ok(missing) => missing.into_iter().for_each(warn),
            Err(_) => warn(format!("cannot list the namespaces, so it is not known whether {id} exists")),
        }
    }
    let checks = services.iter().flat_map(|declared| declared.checks.values());
    let checks = checks.chain(bindings.values().map(|binding| &binding.check.settings));
    let types: Vec<_> = checks.map(|check| check.checker.kind.as_str()).collect();
    let may_lack_plugin = warn_of_missing_checks(server, &types).await;
    let progress = Progress::counting("Comparing", "services", Some(services.len()));
    let batching = server.batching();
    let planned = stream::iter(services).map(|declared| {
        let client = ServiceClient::new(&batching, declared.key.clone());
        warn_of_unknown_keys(&client, declared);
        let label = client.label();
        let failed = move |reason| Failure::failed(format!("service {label}: {reason}\nnothing was changed"));
        ServicePlan::new(client, declared, *prune).map_err(failed).inspect(|_| progress.advance(1))
    });
    let plans: Vec<_> = planned.buffered(CONCURRENT_SERVICES).try_collect().await?;
    drop(progress);
    let mut binding_changes = Vec::new();
    for (scope, check) in bindings {
        binding_changes.extend(BindingChange::plan(server, scope, check, *prune).await?);
    }
    admit_services(&plans).await?;
    admit_bindings(&binding_changes)?;
    let all_pass = try_checks(arguments, &plans, bindings, &binding_changes).await?;

    let execution = Execution { dry_run: *dry_run, prune: *prune, is_text: output.is_table() };
    let Outcome { reports, applied, failure } = execution.run(server, &plans, &binding_changes).await;
    let total = reports.len();
    output.print(&json!({ "dryRun": dry_run, "changes": reports, "error": failure }))?;
    if let Some(failure) = failure {
        return Err(Failure::failed(format!(
            "{failure}\n{applied} of {total} changes are confirmed; fix the cause and apply the file again"
        )));
    }
    if output.is_table() {
        let changes = count(total, "change");
        print_line(&match (total, dry_run) {
            (0, _) => "There are no changes.".into(),
            (_, true) => format!("{changes} planned; run without --dry-run to apply."),
            (_, false) => format!("{changes} made."),
        });
    }
    for plan in plans.iter().filter(|plan| is_created_empty(plan)) {
        warn(format!(
            "service {} has no instances; it is removed unless one registers within \
             naming.empty-service-expiry",
            plan.client.label()
        ));
    }
    plans.iter().for_each(warn_of_unused_checks);
    if *prune {
        warn_of_undeclared_bindings(server, services, bindings).await;
    }
    Ok(if arguments.exit_code && (may_lack_plugin || !all_pass) { exit::FAILED } else { exit::OK })
}

/// Probes with the checks that change, and warns unless the healthy instances pass. Returns whether they do.
async fn try_checks(
    arguments: &ApplyArgs,
    plans: &[ServicePlan<'_>],
    declared: &DeclaredBindings,
    bindings: &[BindingChange],
) -> Result<bool, Failure> {
    let longest = Duration::from_millis(MAX_COMPARISON_MILLIS);
    let time_limit = if arguments.exit_code { longest } else { BRIEF_COMPARISON };
    let mut all_pass = true;
    let is_forced = arguments.force || arguments.dry_run;
    let planned = planned_checks(plans, bindings);
    for binding in bindings {
        // The node abandons the probes that outlast the limit, and a refusal must count their timeouts.
        let time_limit = if is_forced { time_limit } else { longest };
        all_pass &= binding.passes_or_warn(&arguments.server, &planned, time_limit, is_forced).await?;
    }
    let _progress = Progress::start("Trying the checks");
    for ServicePlan { client, current, changes, .. } in plans {
        let Some(state) = current else { continue };
        // A batch would end only with its slowest probe.
        let client = &ServiceClient::new(&arguments.server, client.key.clone());
        for change in changes {
            match &change.request {
                Request::ReplaceCheck { cluster, check } => {
                    warn_of_lost_roles(client, state, cluster, Some(&check.checker.kind));
                    all_pass &=
                        dry_run::passes_or_warn(client, state, (cluster, check), time_limit, is_forced)
                            .await?;
                }
                Request::RemoveCheck { cluster } => {
                    warn_of_lost_roles(client, state, cluster, None);
                    if let Some(check) = successor(declared, (&client.key, cluster), state.ephemeral) {
                        all_pass &=
                            dry_run::passes_or_warn(client, state, (cluster, check), time_limit, is_forced)
                                .await?;
                    }
                }
                Request::SaveService { state: after, .. } => warn_of_lost_primary(client, state, after),
                _ => {}
            }
        }
    }
    Ok(all_pass)
}

/// Returns the checks that the file adds or changes.
fn planned_checks(plans: &[ServicePlan<'_>], bindings: &[BindingChange]) -> PlannedChecks {
    let mut clusters = Vec::new();
    for ServicePlan { client, changes, .. } in plans.iter().filter(|plan| plan.current.is_some()) {
        for change in changes {
            if let Request::ReplaceCheck { cluster, .. } = &change.request {
                clusters.push(PlannedCluster {
                    namespace_id: client.key.namespace().to_owned(),
                    group_name: client.key.group().to_owned(),
                    service_name: client.key.name().to_owned(),
                    cluster_name: cluster.clone(),
                });
            }
        }
    }
    PlannedChecks { bindings: bindings.iter().map(|one| one.request.scope.clone()).collect(), clusters }
}

/// Warns of a check whose cluster is probably misspelled.
fn warn_of_unused_checks(plan: &ServicePlan<'_>) {
    let DeclaredService { checks, instances, .. } = plan.declared;
    for cluster in checks.keys().filter(|_| !instances.is_empty()) {
        if instances.iter().all(|instance| instance.cluster != *cluster) {
            let service = plan.client.label();
            warn(format!("{service} has a check for cluster {cluster}, but declares no instance in it"));
        }
    }
}

fn is_created_empty(plan: &ServicePlan<'_>) -> bool {
    plan.declared.instances.is_empty()
        && plan.declared.metadata.get(KEY_KEEP).is_none_or(|keep| keep != "true")
        && plan.changes.iter().any(|change| (change.kind, change.action) == ("service", Action::Create))
}
