//! `muster apply`: makes services, checks and persistent instances match a file.

mod plan;

use crate::node_api::NodeClient;
use crate::output::{OutputArgs, count};
use crate::{Failure, exit, print_line, runtime, warn};
use muster_base::escape;
use muster_command::namespaces;
use muster_command::service_client::ServiceClient;
use muster_settings::declaration::{self, DeclaredService};
use plan::{Action, Change};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(crate) struct ApplyArgs {
    /// File that declares the services; see "Manage services" in the manual
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Print the plan and change nothing
    #[arg(long)]
    dry_run: bool,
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
    changes: Vec<Change>,
}

pub(crate) fn run(arguments: &ApplyArgs) -> Result<u8, Failure> {
    let declared = declaration::load(&arguments.file).map_err(Failure::usage)?;
    let result = runtime()?.block_on(apply(arguments, &declared));
    result.map(|()| exit::OK)
}

async fn apply(arguments: &ApplyArgs, services: &[DeclaredService]) -> Result<(), Failure> {
    let ApplyArgs { dry_run, prune, server, output, .. } = arguments;
    for id in services.iter().map(|declared| declared.key.namespace()).collect::<BTreeSet<_>>() {
        namespaces::missing(server, id).await.into_iter().for_each(warn);
    }
    let mut plans = Vec::new();
    for declared in services {
        let client = ServiceClient { server, key: declared.key.clone() };
        let changes = plan_service(&client, declared, *prune).await;
        let changes = changes.map_err(|reason| {
            Failure::failed(format!("service {}: {reason}\nnothing was changed", client.label()))
        })?;
        plans.push(ServicePlan { declared, client, changes });
    }

    let is_text = output.is_table();
    let (mut reports, mut applied, mut failure) = (Vec::new(), 0, None);
    for plan in &plans {
        for change in &plan.changes {
            let status = if *dry_run {
                "planned"
            } else if failure.is_some() {
                "skipped"
            } else if let Err(reason) = plan.client.send(&change.request).await {
                failure = Some(format!("cannot {}: {reason}", describe(&plan.client, change)));
                "failed"
            } else {
                applied += 1;
                "done"
            };
            if is_text {
                let line = format!("{status:<7}  {}", describe(&plan.client, change));
                print_line(&escape::line(&line));
            }
            reports.push(report(plan, change, status));
        }
        if !*dry_run && failure.is_none() && !plan.changes.is_empty() {
            let result = converge(plan, *prune).await;
            failure = result.err().map(|reason| format!("service {}: {reason}", plan.client.label()));
        }
    }

    let total = reports.len();
    output.print(&json!({ "dryRun": dry_run, "changes": reports, "error": failure }))?;
    if let Some(failure) = failure {
        return Err(Failure::failed(format!(
            "{failure}\n{applied} of {total} changes are confirmed; fix the cause and apply the file again"
        )));
    }
    if is_text {
        let changes = count(total, "change");
        print_line(&match (total, dry_run) {
            (0, _) => "There are no changes.".into(),
            (_, true) => format!("{changes} planned; run without --dry-run to apply."),
            (_, false) => format!("{changes} made."),
        });
    }
    for plan in plans.iter().filter(|plan| is_created_empty(plan)) {
        warn(format!(
            "service {} has no instances; it is removed with its checks unless one registers within \
             naming.empty-service-expiry",
            plan.client.label()
        ));
    }
    plans.iter().for_each(warn_of_unused_checks);
    Ok(())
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
        && plan.changes.iter().any(|change| (change.kind, change.action) == ("service", Action::Create))
}

/// Reads the current state, has the node validate the checks, and returns the changes.
async fn plan_service(
    client: &ServiceClient<'_>,
    declared: &DeclaredService,
    prune: bool,
) -> Result<Vec<Change>, Failure> {
    let current = client.current_state().await?;
    if let Some(current) = current.as_ref().filter(|current| current.ephemeral != declared.ephemeral) {
        let kind = if current.ephemeral { "ephemeral" } else { "persistent" };
        return Err(Failure::failed(format!(
            "it exists as a service of {kind} instances; declare `ephemeral = {}`, or delete it first",
            current.ephemeral
        )));
    }
    let mut stored_checkers = BTreeSet::new();
    for (cluster, check) in &declared.checks {
        let is_stored = client.validate_check(cluster, &check.checker).await;
        if is_stored.map_err(|reason| Failure::failed(format!("check of cluster {cluster}: {reason}")))? {
            stored_checkers.insert(cluster.as_str());
        }
    }
    Ok(plan::plan(declared, current.as_ref(), &stored_checkers, prune))
}

/// Verifies that a service matches its declaration. An operator's update of an instance may override the new
/// registration, which shows only now; a second round corrects that.
async fn converge(plan: &ServicePlan<'_>, prune: bool) -> Result<(), Failure> {
    let ServicePlan { declared, client, .. } = plan;
    let mut remaining = plan_service(client, declared, prune).await?;
    if !remaining.is_empty() {
        for change in &remaining {
            client.send(&change.request).await?;
        }
        remaining = plan_service(client, declared, prune).await?;
    }
    remaining.first().map_or(Ok(()), |change| {
        Err(Failure::failed(format!(
            "it still differs from the file, which needs to {}",
            describe(client, change)
        )))
    })
}

fn describe(client: &ServiceClient<'_>, change: &Change) -> String {
    let action = match change.action {
        Action::Create => "create",
        Action::Update => "update",
        Action::Delete => "delete",
    };
    let name = change.name.as_ref().map(|name| format!("{name} of ")).unwrap_or_default();
    let separator = if change.details.is_empty() { "" } else { ": " };
    format!("{action} {} {name}{}{separator}{}", change.kind, client.label(), change.details.join(", "))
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
