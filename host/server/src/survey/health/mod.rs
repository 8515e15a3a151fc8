//! The verdict on the whole cluster, as `muster status` shows it.

mod tls;

use super::problem::{self, Impact, Problem, ProblemText};
use muster_access::key_backup;
use muster_api::access::ClientAccess;
use muster_api::members::{ClusterHealth, CodedFinding, MemberReport, RefusedRegistration};
use muster_api::migration::MigrationSummary;
use muster_base::date::format_utc;
use muster_base::shell;
use muster_core::ServiceKey;
use muster_core::migration::MAX_LAG;
use muster_core::model::host_drain::{HostDrain, HostDrains};
use muster_core::sites::Evacuation;
use serde_json::json;

/// Maximum number of warnings about services and configurations.
const MAX_NOTICES: usize = 100;
/// The time of a sync from which writes can exceed the 3 s that SDKs wait, in milliseconds.
const SLOW_SYNC_MS: u64 = 2_000;

pub(crate) fn verdict(mut problems: Vec<Problem>, members: Vec<MemberReport>) -> ClusterHealth {
    problem::sort(&mut problems);
    let [findings, mut warnings, mut notices] =
        [Impact::Fault, Impact::Transition, Impact::Notice].map(|impact| {
            let selected = problems.iter().filter(|problem| Impact::of(problem.code) == impact);
            selected.flat_map(coded_findings).collect::<Vec<_>>()
        });
    notices.splice(..0, silent_source(&members).into_iter().chain(tls::warnings(&members)));
    notices.splice(..0, members.iter().filter_map(lost_logins));
    notices.extend(members.iter().filter_map(slow_disk));
    notices.extend(ignored_deregistrations(&members));
    let well = findings.is_empty();
    let warning_count = warnings.len() + notices.len();
    let agreed = well && warnings.is_empty();
    warnings.extend(notices.into_iter().take(MAX_NOTICES));
    ClusterHealth {
        well,
        agreed,
        findings,
        warnings,
        warning_count,
        incidents: Vec::new(),
        members,
        migration: None,
    }
}

fn silent_source(members: &[MemberReport]) -> Option<CodedFinding> {
    let silence = members.iter().find_map(|member| member.read_status().ok()??.registry?.silent_source)?;
    let [elapsed, remaining] =
        [silence.elapsed_millis, silence.remaining_millis].map(|millis| millis / 1_000);
    Some(CodedFinding {
        code: "migration-source-silent".into(),
        what: format!(
            "Nacos has not been read for {elapsed} s, so the instances that are copied from it may be \
             outdated; they are kept for another {remaining} s"
        ),
        advice: "start Nacos and the link, or move their providers to Muster; see `muster migration status`"
            .into(),
    })
}

fn lost_logins(member: &MemberReport) -> Option<CodedFinding> {
    let status = member.read_status().ok()??;
    (status.backups_lack_logins && status.access?.clients == ClientAccess::Login).then(|| CodedFinding {
        code: "backup-without-logins".into(),
        what: format!("{} has no usable cluster.secret, so {}", member.member, key_backup::LOSS),
        advice: key_backup::REMEDY.into(),
    })
}

fn slow_disk(member: &MemberReport) -> Option<CodedFinding> {
    let time = member.read_status().ok()??.disk.sync_ms.filter(|time| *time >= SLOW_SYNC_MS)?;
    Some(CodedFinding {
        code: "disk-slow".into(),
        what: format!(
            "a disk sync takes {time} ms on {}, so its clients' writes can time out",
            member.member
        ),
        advice: "give it a faster disk, or stop it, so that its clients move".into(),
    })
}

fn ignored_deregistrations(members: &[MemberReport]) -> impl Iterator<Item = CodedFinding> {
    let ignored =
        members.iter().filter_map(|member| member.read_status().ok()??.admission?.ignored_deregistrations);
    ignored.flatten().map(|RefusedRegistration { service, address, reason, seconds_ago }| CodedFinding {
        code: "deregistration-ignored".into(),
        what: format!(
            "{seconds_ago} s ago, a deregistration by {address} removed nothing from {service}: {reason}"
        ),
        advice: "remove it with `muster instance deregister`, and correct `ephemeral` in the client; \
                 Spring Cloud Alibaba can deregister only ephemeral instances"
            .into(),
    })
}

/// Adds the warning that the services could not be examined.
pub(crate) fn warn_of_unknown_services(health: &mut ClusterHealth, reason: &str) {
    health.warnings.push(CodedFinding {
        code: "services-unknown".into(),
        what: format!("the state of the services is not known: {reason}"),
        advice: "ask another member".into(),
    });
    health.warning_count += 1;
}

/// Adds the evacuations. They come first, because a long list is cut off.
pub(crate) fn add_evacuations(health: &mut ClusterHealth, evacuations: &[Evacuation]) {
    let warnings = evacuations.iter().map(|Evacuation { scope, since, .. }| CodedFinding {
        code: "site-evacuated".into(),
        what: format!(
            "{scope} is evacuated since {}, so other sites take its calls where they have working copies",
            format_utc(*since, "%F %T UTC")
        ),
        advice: format!("see `muster site list`; to end it, run `{}`", shell::end_evacuation(scope)),
    });
    health.warnings.splice(..0, warnings);
    health.warning_count += evacuations.len();
}

/// Adds the drains of hosts, and the services that they leave without an enabled instance. They come first,
/// because a long list is cut off.
pub(crate) fn add_host_drains(
    health: &mut ClusterHealth,
    drains: &HostDrains,
    emptied: &[(ServiceKey, HostDrain)],
) {
    let undo = |drain: &HostDrain| format!("to end the drain, run `{}`", shell::end_host_drain(drain));
    let of_services = emptied.iter().map(|(service, drain)| CodedFinding {
        code: "host-drain-empties-service".into(),
        what: format!("service {service} has no enabled instance, because {drain} is drained"),
        advice: format!("start an instance on another host, or {}", undo(drain)),
    });
    let mut drains: Vec<_> = drains.iter().collect();
    drains.sort_unstable_by_key(|drain| (drain.since, &drain.host, &drain.namespace));
    let of_hosts = drains.iter().map(|drain| CodedFinding {
        code: "host-drained".into(),
        what: format!(
            "{drain} is drained since {}{}, so its instances get no calls",
            format_utc(drain.since, "%F %T UTC"),
            drain.user.as_ref().map(|user| format!(", by {user}")).unwrap_or_default()
        ),
        advice: undo(drain),
    });
    health.warnings.splice(..0, of_services.take(MAX_NOTICES).chain(of_hosts.take(MAX_NOTICES)));
    health.warning_count += emptied.len() + drains.len();
}

/// Adds the state of a migration. Its problems are warnings, because the cluster itself is healthy.
pub(crate) fn add_migration(health: &mut ClusterHealth, summary: MigrationSummary) {
    let MigrationSummary { running, conflicts, left_out, writable, .. } = summary;
    let lag = summary.lag_millis / 1_000;
    let warnings = [
        (
            !running,
            "stopped",
            format!("the link to Nacos is not running, and has copied nothing for {lag} s"),
            "start `muster import --follow --two-way` again, or run `muster migration end`",
        ),
        (
            running && summary.lag_millis > MAX_LAG.0,
            "lagging",
            format!("the link to Nacos is {lag} s behind"),
            "see `muster migration status` for its last error",
        ),
        (
            conflicts > 0,
            "conflicts",
            format!(
                "configurations that were changed in {} although {writable} is the writable side: \
                 {conflicts}",
                writable.other()
            ),
            "see `muster migration status`",
        ),
        (
            left_out > 0,
            "incomplete",
            format!("items that differ between Nacos and Muster: {left_out}"),
            "see `muster migration status`",
        ),
    ];
    let found = warnings.into_iter().filter(|(applies, ..)| *applies);
    for (position, (_, code, what, advice)) in found.enumerate() {
        health.warnings.insert(
            position,
            CodedFinding { code: format!("migration-{code}"), what, advice: advice.into() },
        );
        health.warning_count += 1;
    }
    health.migration = Some(summary);
}

pub(crate) fn coded_findings(problem: &Problem) -> impl Iterator<Item = CodedFinding> {
    let code = json!(problem.code).as_str().unwrap_or_default().to_owned();
    problem.findings.iter().map(move |ProblemText { what, advice }| CodedFinding {
        code: code.clone(),
        what: what.clone(),
        advice: advice.clone(),
    })
}

#[cfg(test)]
mod tests;
