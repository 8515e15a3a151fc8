//! `muster site evacuate`: moves the calls of a scope to the other sites, or brings them back.

use super::text::{print_first, print_some};
use crate::node_api::NodeClient;
use crate::output::count;
use crate::{Failure, print_line, warn};
use muster_api::common::MissingMember;
use muster_api::sites::{
    EndEvacuation, Evacuate, EvacuationGap, EvacuationPlan, ListEvacuations, PlanEvacuation,
};
use muster_base::{escape, shell};
use muster_command::namespaces;
use muster_core::base::ids::PUBLIC;
use muster_core::config::canonical_namespace;
use muster_core::sites::EvacuationScope;

#[derive(Debug, clap::Args)]
pub(crate) struct EvacuateArgs {
    /// Service name, in which * is a wildcard and a leading ! excludes; repeat for several
    #[arg(long = "service", value_name = "PATTERN", required = true)]
    services: Vec<String>,
    /// Namespace ID or name, or a pattern of IDs
    #[arg(long, short, value_name = "NAMESPACE", env = "MUSTER_NAMESPACE", default_value = PUBLIC)]
    namespace: String,
    /// Group name, or a pattern
    #[arg(long, short, value_name = "GROUP", default_value = "*")]
    group: String,
    /// End the evacuation that has exactly this scope
    #[arg(long)]
    undo: bool,
    /// Move the calls even if a service has nowhere to go, or fewer instances there
    #[arg(long)]
    force: bool,
    /// Name such services, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    server: NodeClient,
}

impl EvacuateArgs {
    async fn scope(&self) -> Result<EvacuationScope, Failure> {
        let namespace = match &self.namespace {
            pattern if pattern.contains('*') => pattern.clone(),
            name if self.undo => namespaces::resolve_or_assume_id(&self.server, name).await?,
            name => namespaces::resolve(&self.server, name).await?,
        };
        let namespace = canonical_namespace(&namespace).to_owned();
        let scope = EvacuationScope { namespace, group: self.group.clone(), services: self.services.clone() };
        scope.validate().map_err(Failure::usage)?;
        Ok(scope)
    }
}

pub(super) async fn run(arguments: &EvacuateArgs) -> Result<(), Failure> {
    let EvacuateArgs { server, force, .. } = arguments;
    let scope = arguments.scope().await?;
    let label = escape::line(&scope.to_string()).into_owned();
    if arguments.undo && arguments.dry_run {
        return preview_undo(arguments, scope, &label).await;
    }
    if arguments.undo {
        return undo(server, &EndEvacuation { scope, force: *force }, &label).await;
    }
    let plan = server.call(&PlanEvacuation { scope: scope.clone(), end: false }).await?.data;
    print_gaps(&plan, "Not enough working copies:");
    for MissingMember { member, reason, .. } in &plan.missing_members {
        warn(format!("it is not known whether the callers at member {member} would move: {reason}"));
    }
    match obstacle(&plan) {
        Some(obstacle) if *force => warn(obstacle),
        Some(obstacle) if plan.services == 0 => {
            return Err(Failure::failed(format!(
                "nothing was evacuated, because {obstacle}. Check the names and -n ({label}), or pass --force"
            )));
        }
        Some(obstacle) => {
            return Err(Failure::failed(format!(
                "nothing was evacuated, because {obstacle}. See `muster site list`; narrow the scope, or \
                 pass --force"
            )));
        }
        None => {}
    }
    if arguments.dry_run {
        print_line(&format!("Would evacuate {label}: {}.", outcome(&plan)));
        return Ok(());
    }
    let undo = shell::end_evacuation(&scope);
    let plan = server.call(&Evacuate { scope, force: *force }).await?.data;
    print_line(&format!("Evacuated {label}: {}.", outcome(&plan)));
    print_line(&escape::line(&format!("To bring the calls back, run `{undo}`.")));
    Ok(())
}

async fn preview_undo(arguments: &EvacuateArgs, scope: EvacuationScope, label: &str) -> Result<(), Failure> {
    let plan = arguments.server.call(&PlanEvacuation { scope, end: true }).await?.data;
    print_gaps(&plan, "Not enough healthy instances here:");
    if !plan.gaps.is_empty() && !arguments.force {
        return Err(Failure::failed(
            "the calls would return to fewer instances. Start the missing ones, or pass --force",
        ));
    }
    let services = count(plan.services, "service");
    print_line(&format!("Would end the evacuation of {label}, for {services}."));
    Ok(())
}

async fn undo(server: &NodeClient, request: &EndEvacuation, label: &str) -> Result<(), Failure> {
    server.call(request).await?;
    print_line(&format!("Ended the evacuation of {label}."));
    match server.call(&ListEvacuations {}).await {
        Ok(others) if others.data.is_empty() => {}
        Ok(others) => {
            let scopes: Vec<_> = others.data.iter().map(|other| other.scope.to_string()).collect();
            print_some("These stay evacuated:", &scopes);
        }
        Err(failure) => {
            warn(format!("cannot tell whether another evacuation covers these services: {failure}"))
        }
    }
    Ok(())
}

fn obstacle(plan: &EvacuationPlan) -> Option<String> {
    if plan.services == 0 {
        return Some("no service in this scope has an instance in service here".into());
    }
    if !plan.gaps.is_empty() {
        return Some("the other sites cannot take all of these calls".into());
    }
    let members = Some(plan.members_without_copies.join(", ")).filter(|all| !all.is_empty())?;
    Some(format!("the callers at these members would stay, for lack of copies: {members}"))
}

fn outcome(plan: &EvacuationPlan) -> String {
    let sites = plan.sites.join(", ");
    match (plan.sites.is_empty(), plan.gaps.iter().any(|gap| gap.copies == 0)) {
        (true, _) => "no call moves until another site has working copies".into(),
        (false, true) if plan.gaps.iter().any(|gap| gap.copies == 0 && gap.metadata.is_some()) => {
            format!("calls go to {sites}, also those that need an instance which has no copy")
        }
        (false, true) => format!("the calls that have a copy go to {sites}, and the others stay here"),
        (false, false) => format!("the calls of {} go to {sites}", count(plan.services, "service")),
    }
}

fn print_gaps(plan: &EvacuationPlan, title: &str) {
    let line = |gap: &EvacuationGap| {
        let EvacuationGap { namespace_id, group_name, service_name, instances, copies, .. } = gap;
        let part = match (&gap.cluster_name, gap.metadata.as_deref()) {
            (Some(name), _) => format!(", service cluster {name}"),
            (None, Some("protocol=")) => ", without a protocol".into(),
            (None, Some(pair)) => format!(", {pair}"),
            (None, None) => String::new(),
        };
        let there = match copies {
            0 => "nowhere to go".into(),
            _ if copies < instances => format!("only {copies} there"),
            _ => format!("{copies} there"),
        };
        format!(
            "{namespace_id}/{group_name}/{service_name}{part}: {} here, {there}",
            count(*instances, "instance")
        )
    };
    if !plan.gaps.is_empty() {
        let total = plan.gaps.len() + plan.omitted_gaps;
        let lines: Vec<_> = plan.gaps.iter().map(line).collect();
        print_first(title, &lines, total);
    }
}
