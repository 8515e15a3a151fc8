//! Problems of services and of configuration listeners.

use super::primaries;
use super::service_text::{arguments, service_problem};
use crate::survey::cluster::ClusterSurvey;
use crate::survey::problem::{Problem, ProblemText, Subject};
use muster_api::overview::ProblemCode as Code;
use muster_api::views::ServiceSummary;
use muster_base::date::format_utc;
use muster_base::shell;
use muster_core::Millis;
use muster_core::config::ConfigKey;
use muster_core::naming::{ServiceState, ServiceStatus};
use muster_core::verdicts::concern::{Concern, ConcernKind};
use std::collections::BTreeMap;

/// Returns the problems of a service. `since` is when it got into its state.
pub(crate) fn of_service(service: &ServiceSummary, since: impl Fn() -> Option<Millis>) -> Vec<Problem> {
    let dated = |problem: Problem| problem.with_since(since());
    let problems = [
        of_state(service).map(dated),
        of_failures(service).map(dated),
        primaries::of_primary(service),
        primaries::of_writable_replicas(service),
        primaries::of_missing_record(service),
        of_batches(service),
        of_unverified(service),
    ];
    let concerns = service.concerns.iter().map(|concern| of_concern(service, concern));
    problems.into_iter().chain(concerns).flatten().collect()
}

fn explain_advice(service: &ServiceSummary) -> String {
    let arguments = arguments(service);
    format!(
        "find the instances with `muster instance list {arguments}`, and see why with \
         `muster explain instance {arguments} HOST:PORT`"
    )
}

fn of_concern(service: &ServiceSummary, concern: &Concern) -> Option<Problem> {
    let Concern { instances, failures, .. } = concern;
    let (code, state) = match concern.kind {
        ConcernKind::Unchecked => (Code::ServiceUnchecked, "gets no verdicts from its check".to_owned()),
        ConcernKind::Flapping => {
            (Code::ServiceFlapping, format!("is flapping, with up to {failures} failures"))
        }
        ConcernKind::Warning => (Code::ServiceWarning, "gets warnings from its check".to_owned()),
        ConcernKind::Unknown => return None,
    };
    let since = format_utc(concern.since, "%F %T UTC");
    let cause = [&concern.message, &concern.code].into_iter().find(|text| !text.is_empty());
    let cause = cause.map(|text| format!(": {text}")).unwrap_or_default();
    let state = format!("{state} for {instances} of its instances since {since}{cause}");
    Some(service_problem(service, code, &state, &explain_advice(service)).with_since(Some(concern.since)))
}

/// Returns the problem of a service that is down, or idle although it has subscribers.
fn of_state(service: &ServiceSummary) -> Option<Problem> {
    let health = &service.health;
    let revive = || {
        let arguments = arguments(service);
        let remedy = match health.total {
            0 => "start its providers".to_owned(),
            _ => format!("enable an instance, or give it a weight; see `muster instance list {arguments}`"),
        };
        format!("{remedy}; if it was stopped on purpose, run `muster service retire {arguments}`")
    };
    let lack = if health.total == 0 { "no instances" } else { "no enabled instance with a weight" };
    let (code, state, advice) = match health.state? {
        ServiceState::Down if health.status == ServiceStatus::Empty => {
            (Code::ServiceDown, format!("is down: it has {lack}"), revive())
        }
        ServiceState::Down => {
            (Code::ServiceDown, "is down: no instance works".to_owned(), explain_advice(service))
        }
        // It has had no instance here, and the other sites have it.
        ServiceState::Idle if !service.fallback_sites.is_empty() && service.since.is_none() => return None,
        ServiceState::Idle if service.subscribers > 0 && !health.may_be_empty => (
            Code::ServiceEmpty,
            format!("has subscribers but {lack}"),
            format!("check the name that its subscribers use, or {}", revive()),
        ),
        _ => return None,
    };
    Some(service_problem(service, code, &with_destination(service, state), &advice))
}

fn with_destination(service: &ServiceSummary, state: String) -> String {
    match &service.destination {
        None => state,
        Some(destination) => format!("{state}; {destination}"),
    }
}

/// Returns the problem of a service's failing instances, unless its being down says it all.
fn of_failures(service: &ServiceSummary) -> Option<Problem> {
    let explain = || explain_advice(service);
    let health = &service.health;
    let failing =
        || format!("has unhealthy instances: {} of {}", health.unhealthy(), health.total - health.disabled);
    // Working instances that have yet to be probed do not show that none passes.
    let awaits_passes = health.status == ServiceStatus::Degraded && health.pending.is_some();
    let (code, state, advice) = match health.status {
        _ if health.spared.is_some() && !awaits_passes => (
            Code::ServiceSpared,
            format!("{}; clients still get them, because none passes their check", failing()),
            format!("{}; if the check is wrong, see `muster check list`", explain()),
        ),
        ServiceStatus::Degraded if health.protected => (
            Code::ServiceProtected,
            format!("{}; its protection threshold lists them as healthy", failing()),
            explain(),
        ),
        ServiceStatus::Degraded => (Code::ServiceDegraded, with_destination(service, failing()), explain()),
        ServiceStatus::Down | ServiceStatus::Empty | ServiceStatus::Healthy => return None,
    };
    Some(service_problem(service, code, &state, &advice))
}

/// Returns the problem of a service whose newcomers get calls although their check has given no verdict.
fn of_unverified(service: &ServiceSummary) -> Option<Problem> {
    let count = service.health.unverified?;
    let arguments = arguments(service);
    let state = format!("has new instances that are listed without a verdict of their check: {count}");
    let advice = format!(
        "find the unverified instances with `muster instance list {arguments}`, and see why with \
         `muster explain instance {arguments} HOST:PORT`"
    );
    Some(service_problem(service, Code::ServiceUnverified, &state, &advice))
}

/// Returns the problem of a service whose check leaves out batches, as those of releases before 0.6.0 do.
fn of_batches(service: &ServiceSummary) -> Option<Problem> {
    service.health.skips_batches.then(|| {
        let advice = format!(
            "try `muster service check {} --batches --dry-run`, or set `batches = true` in the named check; \
             the value false ends this warning too",
            arguments(service)
        );
        let state = "has instances that are registered in a batch, which its check does not probe";
        service_problem(service, Code::BatchesSkipped, state, &advice)
    })
}

/// Returns one problem per configuration, and the total number of stale listeners.
pub(crate) fn of_configs(
    survey: &ClusterSurvey,
    is_visible: impl Fn(&ConfigKey) -> bool,
) -> (Vec<Problem>, u64) {
    let mut found = BTreeMap::<&ConfigKey, (u64, Millis)>::new();
    for stale in
        survey.activities().flat_map(|activity| &activity.stale.items).filter(|one| is_visible(&one.key))
    {
        let (listeners, since) = found.entry(&stale.key).or_insert((0, stale.since));
        *listeners = listeners.saturating_add(stale.listeners);
        *since = stale.since.min(*since);
    }
    let total = found.values().fold(0, |total: u64, (listeners, _)| total.saturating_add(*listeners));
    let problems = found.into_iter().map(|(key, (listeners, since))| {
        let [namespace_id, group_name, data_id] =
            [key.namespace(), key.group(), key.data_id()].map(str::to_owned);
        let finding = ProblemText::new(
            format!(
                "the configuration {namespace_id}/{group_name}/{data_id} is out of date on {listeners} \
                     of its listeners"
            ),
            format!(
                "find them with `muster explain config {}`",
                shell::select(&namespace_id, &group_name, &data_id)
            ),
        );
        let subject = Subject::Config { namespace_id, group_name, data_id, listeners };
        Problem::new(Code::ConfigStale, subject, vec![finding]).with_since(Some(since))
    });
    (problems.collect(), total)
}
