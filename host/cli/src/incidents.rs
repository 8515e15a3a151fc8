//! `muster incidents`: shows what is down, since when, and what changed before.

use crate::node_api::NodeClient;
use crate::output::{OutputArgs, count, date, pairs};
use crate::{Failure, exit, runtime, warn};
use muster_api::common::MissingMember;
use muster_api::members::CodedFinding;
use muster_api::overview::{IncidentList, ListIncidents};
use muster_base::date::format_utc;
use muster_base::{escape, shell};
use muster_command::namespaces;
use muster_core::incidents::{
    AffectedService, CauseCount, ChangeKind, CommonTraits, Incident, PrecedingChange,
};
use muster_core::model::instance::Cause;
use muster_core::naming::ServiceState;
use serde_json::json;
use std::collections::BTreeSet;

/// Maximum number of names in one line.
const MAX_NAMES: usize = 3;
const MAX_CHANGES: usize = 5;

#[derive(Debug, clap::Args)]
pub(super) struct IncidentArgs {
    /// Namespace ID or name [default: all that you may read]
    #[arg(long, short, value_name = "NAMESPACE")]
    namespace: Option<String>,
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(arguments: &IncidentArgs) -> Result<u8, Failure> {
    let list = runtime()?.block_on(fetch(arguments))?;
    arguments.output.show(&json!(list), &as_text(&list))?;
    warn_of_missing(&list.missing_members);
    Ok(exit::OK)
}

async fn fetch(IncidentArgs { namespace, server, .. }: &IncidentArgs) -> Result<IncidentList, Failure> {
    let mut request = ListIncidents::default();
    if let Some(namespace) = namespace {
        request.namespace_id = Some(namespaces::resolve(server, namespace).await?);
    }
    let list = server.call(&request).await?.data;
    if list.incident_count == 0
        && list.problem_count == 0
        && let Some(id) = &request.namespace_id
        && namespaces::missing(server, id).await?.is_some()
    {
        return Err(Failure::failed(format!("the namespace {id} does not exist, or you may not read it")));
    }
    Ok(list)
}

/// Warns that the problems which only these members know are not shown.
pub(crate) fn warn_of_missing(members: &[MissingMember]) {
    for MissingMember { member, reason, .. } in members {
        warn(format!("problems that only {member} knows may be missing: {reason}"));
    }
}

fn as_text(list: &IncidentList) -> String {
    let (down, others): (Vec<_>, Vec<_>) = list.problems.iter().partition(|one| is_service_down(one));
    let mut blocks: Vec<_> = down_services(&down).into_iter().collect();
    blocks.extend(list.incidents.iter().map(describe));
    if blocks.is_empty() {
        let is_complete = list.missing_members.is_empty();
        blocks.push(if is_complete { "There is no incident." } else { "No incident is known." }.into());
    }
    let unlisted = list.incident_count.saturating_sub(list.incidents.len());
    blocks.extend((unlisted > 0).then(|| format!("And {}.", count(unlisted, "further incident"))));
    if let Some(since) = list.losses_known_since {
        blocks.push(format!("Losses before {}, when recording began, are not known.", date(since)));
    }
    if list.problem_count > down.len() {
        let mut lines = vec!["Other problems of services:".to_owned()];
        lines.extend(others.into_iter().map(describe_finding));
        let unlisted = list.problem_count.saturating_sub(list.problems.len());
        lines.extend((unlisted > 0).then(|| format!("- and {unlisted} more")));
        blocks.push(lines.join("\n"));
    }
    blocks.join("\n\n")
}

pub(crate) fn is_service_down(finding: &CodedFinding) -> bool {
    finding.code == "service-down"
}

/// Returns the block that names the services that are down, if there are any.
pub(crate) fn down_services(findings: &[&CodedFinding]) -> Option<String> {
    let lines: Vec<_> = findings.iter().copied().map(describe_finding).collect();
    (!lines.is_empty()).then(|| format!("Services that are down:\n{}", lines.join("\n")))
}

pub(crate) fn describe_finding(finding: &CodedFinding) -> String {
    format!("- {}\n  -> {}", escape::line(&finding.what), escape::line(&finding.advice))
}

/// Returns the first line of an incident.
pub(crate) fn headline(incident: &Incident) -> String {
    let bound = if incident.at_least { "at least " } else { "" };
    let instances = format!("{bound}{}", count(incident.instances, "instance"));
    let is_one = incident.instances == 1;
    let services = match &incident.services[..] {
        [only] => service_name(only),
        _ => count(incident.service_count, "service"),
    };
    let down: Vec<_> = down_in(incident).map(service_name).collect();
    let what = if down.is_empty() {
        format!(
            "{} of {services} {} down",
            instances.replacen("at", "At", 1),
            if is_one { "is" } else { "are" }
        )
    } else {
        format!(
            "{} {} down: {instances}{} {} failed",
            names(down.into_iter(), incident.services_down),
            if incident.services_down == 1 { "is" } else { "are" },
            if incident.service_count == 1 { String::new() } else { format!(" of {services}") },
            if is_one { "has" } else { "have" },
        )
    };
    let doubt = if incident.since_exact { "" } else { " or earlier" };
    let text = format!("{what} since {}{doubt}{}", date(incident.since.0), common_traits(&incident.common));
    escape::line(&text).into_owned()
}

fn down_in(incident: &Incident) -> impl Iterator<Item = &AffectedService> {
    incident.services.iter().filter(|service| service.state == Some(ServiceState::Down))
}

fn common_traits(CommonTraits { hosts, host_count, cluster, metadata }: &CommonTraits) -> String {
    let hosts = match &hosts[..] {
        [] => None,
        [only] => Some(format!(" on {only}")),
        _ => Some(format!(" on {host_count} hosts")),
    };
    let cluster = cluster.as_ref().map(|name| format!(" in {name}"));
    let metadata = (!metadata.is_empty()).then(|| format!(" with {}", pairs(metadata)));
    let text: String = [hosts, cluster, metadata].into_iter().flatten().collect();
    if text.is_empty() { text } else { format!(", all{text}") }
}

fn describe(incident: &Incident) -> String {
    let Incident { common, before, .. } = incident;
    let mut causes = causes(&incident.causes);
    let others = incident.instances.saturating_sub(incident.causes.iter().map(|one| one.instances).sum());
    causes.extend((others > 0).then(|| format!("others ({others})")));
    let mut rows = vec![("cause", causes.join(", "))];
    if incident.service_count > 1 {
        rows.push(("services", names(incident.services.iter().map(service_name), incident.service_count)));
    }
    if common.host_count > 1 {
        rows.push(("hosts", names(common.hosts.iter().cloned(), common.host_count)));
    }
    rows.push(("consumers", consumers(incident)));
    let moved = incident.services.iter().filter(|service| !service.fallback_sites.is_empty());
    let sites: BTreeSet<_> = moved.clone().flat_map(|service| &service.fallback_sites).cloned().collect();
    if !sites.is_empty() {
        let services = names(moved.clone().map(service_name), moved.count());
        rows.push(("calls", format!("those of {services} go to {}", Vec::from_iter(sites).join(", "))));
    }
    let mut changes: Vec<_> = before.changes.iter().take(MAX_CHANGES).map(change).collect();
    let unlisted = before.count.saturating_sub(changes.len());
    changes.extend((unlisted > 0).then(|| format!("and {unlisted} more")));
    if !before.complete {
        changes.push("the search for changes was incomplete".into());
    } else if changes.is_empty() {
        changes.push("no change that you may read is recorded in the 10 minutes before".into());
    }
    rows.extend(["before"].into_iter().chain(std::iter::repeat("")).zip(changes));
    if let Some(service) = down_in(incident).find(|service| service.empty) {
        let arguments = shell::select(&service.namespace_id, &service.group_name, &service.service_name);
        rows.push((
            "advice",
            format!("if it was stopped on purpose, run `muster service retire {arguments}`"),
        ));
    }
    let rows = rows.iter().map(|(label, text)| format!("  {label:<9}  {}", escape::line(text)));
    [headline(incident)].into_iter().chain(rows).collect::<Vec<_>>().join("\n")
}

fn service_name(service: &AffectedService) -> String {
    format!("{}/{}/{}", service.namespace_id, service.group_name, service.service_name)
}

fn names(first: impl Iterator<Item = String>, total: usize) -> String {
    let listed = first.take(MAX_NAMES).collect::<Vec<_>>().join(", ");
    if total > MAX_NAMES { format!("{listed} and {} more", total - MAX_NAMES) } else { listed }
}

/// Adds up the causes that read the same, as those of different plugins may.
fn causes(all: &[CauseCount]) -> Vec<String> {
    let mut sums: Vec<(&str, usize)> = Vec::new();
    for one in all {
        match sums.iter_mut().find(|(text, _)| *text == cause(one)) {
            Some((_, sum)) => *sum += one.instances,
            None => sums.push((cause(one), one.instances)),
        }
    }
    sums.iter().map(|(text, sum)| format!("{text} ({sum})")).collect()
}

fn cause(CauseCount { kind, code, message, .. }: &CauseCount) -> &str {
    match kind {
        Cause::Check if !message.is_empty() => message,
        Cause::Check if !code.is_empty() => code,
        Cause::Check => "check failed",
        Cause::Heartbeat => "heartbeats stopped",
        Cause::Connection => "connection lost",
        Cause::Request => "set to unhealthy",
    }
}

fn consumers(Incident { consumers, services_down, .. }: &Incident) -> String {
    let bound = if consumers.at_least { "at least " } else { "" };
    let who = match (consumers.application_count, consumers.subscribers) {
        (0, 0) => "none known".to_owned(),
        (0, subscribers) => format!("{bound}{}", count(subscribers, "subscriber")),
        (total, _) => {
            let first = names(consumers.applications.iter().cloned(), total);
            format!("{bound}{} ({first})", count(total, "application"))
        }
    };
    match services_down {
        0 => format!("{who}; no service is down"),
        1 => format!("{who}; 1 service is down"),
        _ => format!("{who}; {services_down} services are down"),
    }
}

fn change(change: &PrecedingChange) -> String {
    let name = &change.name;
    let object = format!("{}/{}/{name}", change.namespace_id, change.group_name);
    let host = change.host.as_deref().unwrap_or_default();
    let what = match change.kind {
        ChangeKind::ConfigPublished => format!("{object} was published"),
        ChangeKind::BetaChanged => format!("a beta release of {object} was changed"),
        ChangeKind::ConfigDeleted => format!("{object} was deleted"),
        ChangeKind::CheckChanged => format!("the check of {object} was changed"),
        ChangeKind::ServiceChanged => format!("the service {object} was changed"),
        ChangeKind::BindingChanged => format!("the check binding {name} was changed"),
        ChangeKind::Drained => format!("instances on {host} were disabled"),
        ChangeKind::InstanceChanged => format!("instances on {host} were changed"),
        ChangeKind::PluginChanged => format!("the plugin {name} was changed"),
        ChangeKind::Unknown => format!("{name} was changed"),
    };
    let author = change.author.as_ref().map(|author| format!(" by {author}")).unwrap_or_default();
    format!("{}  {what}{author}", format_utc(change.at, "%T"))
}
