//! `muster apply`: makes services, checks, bindings and persistent instances match a file.

mod admission;
mod bindings;
mod plan;

use super::dry_run::{self, BRIEF_COMPARISON};
use super::primary_warnings::{warn_of_lost_primary, warn_of_lost_roles};
use super::service_check::check_without_readiness;
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, count};
use crate::plugin::warn_of_missing_checks;
use crate::{Failure, exit, print_line, runtime, warn};
use admission::{Admission, admit_bindings};
use bindings::BindingChange;
use muster_api::naming::{MAX_COMPARISON_MILLIS, PlannedChecks, PlannedCluster, ServiceContents};
use muster_base::clock::Clock;
use muster_base::escape;
use muster_command::namespaces;
use muster_command::service_client::{Request, ServiceClient, with_replication};
use muster_core::service::KEY_KEEP;
use muster_settings::MetadataOwner;
use muster_settings::declaration::{self, Declarations, DeclaredService};
use plan::{Action, Change};
use serde_json::{Value, json};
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
    /// Remove the persistent instances, checks and metadata of the declared services that the file omits
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

/// A declared service and the changes that it needs.
struct ServicePlan<'a> {
    declared: &'a DeclaredService,
    client: ServiceClient<'a>,
    current: Option<ServiceContents>,
    changes: Vec<Change>,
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
    let mut plans = Vec::new();
    for declared in services {
        let client = ServiceClient { server, key: declared.key.clone() };
        warn_of_unknown_keys(&client, declared);
        let changes = plan_service(&client, declared, *prune).await;
        let (current, changes) = changes.map_err(|reason| {
            Failure::failed(format!("service {}: {reason}\nnothing was changed", client.label()))
        })?;
        plans.push(ServicePlan { declared, client, current, changes });
    }
    let mut binding_changes = Vec::new();
    for (scope, check) in bindings {
        binding_changes.extend(BindingChange::plan(server, scope, check).await?);
    }
    admit_services(&plans).await?;
    admit_bindings(&binding_changes)?;
    let all_pass = try_checks(arguments, &plans, &binding_changes).await?;

    let mut progress = Progress { arguments, applied: 0, failure: None };
    let mut reports = Vec::new();
    for plan in &plans {
        for change in &plan.changes {
            let status =
                progress.make(&describe(&plan.client, change), plan.client.send(&change.request)).await;
            reports.push(report(plan, change, status));
        }
        if !*dry_run && progress.failure.is_none() && !plan.changes.is_empty() {
            let result = converge(plan, *prune).await;
            progress.failure =
                result.err().map(|reason| format!("service {}: {reason}", plan.client.label()));
        }
    }
    // After the services, whose own checks take precedence.
    for change in &binding_changes {
        reports.push(change.report(progress.make(&change.describe(), server.call(&change.request)).await));
    }

    let Progress { applied, failure, .. } = progress;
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
    Ok(if arguments.exit_code && (may_lack_plugin || !all_pass) { exit::FAILED } else { exit::OK })
}

/// Checks that the node would accept every change.
async fn admit_services(plans: &[ServicePlan<'_>]) -> Result<(), Failure> {
    let mut admission = Admission::default();
    for ServicePlan { declared, client, changes, .. } in plans {
        for change in changes {
            admission.admit(client, declared, change).await.map_err(|failure| {
                let change = summarize(client, change);
                Failure::failed(format!("cannot {change}: {failure}\nnothing was changed"))
            })?;
        }
    }
    Ok(())
}

/// Makes changes until one fails.
struct Progress<'a> {
    arguments: &'a ApplyArgs,
    applied: usize,
    failure: Option<String>,
}

impl Progress<'_> {
    /// Sends a request unless it is only planned or skipped, and returns its status.
    async fn make<T>(
        &mut self,
        description: &str,
        request: impl Future<Output = Result<T, impl std::fmt::Display>>,
    ) -> &'static str {
        let status = if self.arguments.dry_run {
            "planned"
        } else if self.failure.is_some() {
            "skipped"
        } else if let Err(reason) = request.await {
            self.failure = Some(format!("cannot {description}: {reason}"));
            "failed"
        } else {
            self.applied += 1;
            "done"
        };
        if self.arguments.output.is_table() {
            print_line(&escape::line(&format!("{status:<7}  {description}")));
        }
        status
    }
}

/// Probes with the checks that change, and warns unless the healthy instances pass. Returns whether they do.
async fn try_checks(
    arguments: &ApplyArgs,
    plans: &[ServicePlan<'_>],
    bindings: &[BindingChange],
) -> Result<bool, Failure> {
    let clock = Clock::system();
    let start = clock.now();
    let time_limit = || match arguments.exit_code {
        true => Duration::from_millis(MAX_COMPARISON_MILLIS),
        false => BRIEF_COMPARISON.saturating_sub(Duration::from_millis(clock.now().since(start).0)),
    };
    let mut all_pass = true;
    let planned = planned_checks(plans, bindings);
    for binding in bindings {
        all_pass &= binding.passes_or_warn(&arguments.server, &planned, time_limit()).await;
    }
    for ServicePlan { client, current, changes, .. } in plans {
        let Some(state) = current else { continue };
        for change in changes {
            match &change.request {
                Request::ReplaceCheck { cluster, check } => {
                    warn_of_lost_roles(client, state, cluster, Some(&check.checker.kind));
                    all_pass &=
                        dry_run::passes_or_warn(client, state, (cluster, check), time_limit()).await?;
                }
                Request::RemoveCheck { cluster } => {
                    warn_of_lost_roles(client, state, cluster, None);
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

/// Reads the current state, has the node validate the checks, and returns the state with the changes.
async fn plan_service(
    client: &ServiceClient<'_>,
    declared: &DeclaredService,
    prune: bool,
) -> Result<(Option<ServiceContents>, Vec<Change>), Failure> {
    let current = client.current_state_with_origins().await?;
    if let Some(current) = current.as_ref().filter(|current| current.ephemeral != declared.ephemeral) {
        let kind = if current.ephemeral { "ephemeral" } else { "persistent" };
        return Err(Failure::failed(format!(
            "it exists as a service of {kind} instances; declare `ephemeral = {}`, or delete it first",
            current.ephemeral
        )));
    }
    let mut stored_checkers = BTreeSet::new();
    let mut supports_readiness = true;
    let mut declared = declared.clone();
    let no_service = ServiceContents::default();
    let state = current.as_ref().unwrap_or(&no_service);
    for (cluster, check) in &mut declared.checks {
        let invalid = |reason| Failure::failed(format!("check of cluster {cluster}: {reason}"));
        let mut validated = client.validate_check(cluster, &check.checker).await.map_err(invalid)?;
        if let Some(completed) = with_replication(state, cluster, check, validated.supports_readiness) {
            *check = completed;
            validated = client.validate_check(cluster, &check.checker).await.map_err(invalid)?;
        }
        if !validated.supports_readiness {
            supports_readiness = false;
            check_without_readiness(client, state, (cluster, check))?;
        }
        if validated.stored {
            stored_checkers.insert(cluster.clone());
        } else {
            for warning in validated.warnings {
                warn(format!("the new check of {}, cluster {cluster}: {warning}", client.label()));
            }
        }
    }
    let stored_checkers = stored_checkers.iter().map(String::as_str).collect();
    let changes = plan::plan(&declared, current.as_ref(), &stored_checkers, supports_readiness, prune);
    Ok((current, changes))
}

/// Verifies that a service matches its declaration. An operator's update of an instance may override the new
/// registration, which shows only now; a second round corrects that.
async fn converge(plan: &ServicePlan<'_>, prune: bool) -> Result<(), Failure> {
    let ServicePlan { declared, client, .. } = plan;
    let mut remaining = plan_service(client, declared, prune).await?.1;
    if !remaining.is_empty() {
        for change in &remaining {
            client.send(&change.request).await?;
        }
        remaining = plan_service(client, declared, prune).await?.1;
    }
    remaining.first().map_or(Ok(()), |change| {
        Err(Failure::failed(format!(
            "it still differs from the file, which needs to {}",
            describe(client, change)
        )))
    })
}

fn summarize(client: &ServiceClient<'_>, change: &Change) -> String {
    let action = change.action.as_str();
    let name = change.name.as_ref().map(|name| format!("{name} of ")).unwrap_or_default();
    format!("{action} {} {name}{}", change.kind, client.label())
}

fn describe(client: &ServiceClient<'_>, change: &Change) -> String {
    let separator = if change.details.is_empty() { "" } else { ": " };
    format!("{}{separator}{}", summarize(client, change), change.details.join(", "))
}

fn report(plan: &ServicePlan<'_>, change: &Change, status: &str) -> Value {
    let key = &plan.client.key;
    json!({
        "action": change.action,
        "kind": change.kind,
        "namespaceId": key.namespace(),
        "groupName": key.group(),
        "serviceName": key.name(),
        "name": change.name,
        "details": change.details,
        "status": status,
    })
}
