//! Problems of the services that have a primary.

use super::service_text::{arguments, service_problem};
use crate::survey::problem::Problem;
use muster_api::overview::ProblemCode as Code;
use muster_api::views::ServiceSummary;
use muster_base::date::format_utc;
use muster_core::Millis;
use muster_core::naming::PrimaryStatus;

/// Returns the problem of a service that has a second writable server, or no primary.
pub(super) fn of_primary(service: &ServiceSummary) -> Option<Problem> {
    let status = service.primary.as_ref()?;
    let command = format!("muster service primary {}", arguments(service));
    let record = record_text(status);
    if !status.rivals.is_empty() {
        let rivals: Vec<_> = status.rivals.iter().map(|rival| &*rival.server.address).collect();
        let others = if status.recorded.is_some() { "other servers" } else { "servers" };
        let state = format!(
            "has a conflict of primaries: {record}; {others} that accept writes: {}",
            rivals.join(", ")
        );
        let mut advice = format!(
            "demote, stop or disable all but the right one, and record that with `{command} HOST:PORT`"
        );
        if status.is_implied {
            let service = arguments(service);
            advice += &format!("; for shards, run `muster service update {service} --single-primary=false`");
        }
        return Some(service_problem(service, Code::ServiceMultiplePrimaries, &state, &advice));
    }
    (service.health.primaries == Some(0)).then(|| {
        let advice =
            format!("see `{command}`; start or enable the primary, promote a replica, or fix the check");
        service_problem(
            service,
            Code::ServiceNoPrimary,
            &format!("has no confirmed primary: {record}"),
            &advice,
        )
    })
}

fn record_text(status: &PrimaryStatus) -> String {
    if status.lacks_roles {
        return "no server reports a role, so writers get every healthy one".to_owned();
    }
    match status.recorded.as_ref().zip(status.since) {
        Some((recorded, since)) => {
            let since = format_utc(Millis(since), "%F %T UTC");
            let effect = if status.is_working { "" } else { ", and writers get no server" };
            format!("{} is recorded since {since}{effect}", recorded.address)
        }
        None => "no server is recorded".to_owned(),
    }
}

/// Returns the problem of a service whose check sees a replica, and would pass a former primary that returns.
pub(super) fn of_missing_record(service: &ServiceSummary) -> Option<Problem> {
    service.lacks_primary_record.then(|| {
        let state = "has replicas, but no recorded primary, so a former primary that returns gets calls";
        let arguments = arguments(service);
        let advice = format!(
            "repeat `muster service check {arguments} …` with replication=follow; for shards, run \
             `muster service update {arguments} --single-primary=false`"
        );
        service_problem(service, Code::ServiceUnrecordedPrimary, state, &advice)
    })
}

/// Returns the problem of a service whose `MYSQL` check gives the writers to a replica that accepts writes.
pub(super) fn of_writable_replicas(service: &ServiceSummary) -> Option<Problem> {
    service.passes_writable_replicas.then(|| {
        let state = "has a single primary, but its MYSQL check also passes a replica that accepts writes";
        let advice = format!(
            "repeat `muster service check {} MYSQL …` with replication=follow, and for two masters also \
             writable-replica=primary; see \"Check a database\" in the manual",
            arguments(service)
        );
        service_problem(service, Code::ServiceWritableReplicas, state, &advice)
    })
}
