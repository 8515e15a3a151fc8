//! The incidents and problems of the services that a caller may read.

use super::changes::RecentChanges;
use super::problem::{self, Problem};
use super::rules;
use muster_api::overview::ServiceTotals;
use muster_api::views::ServiceSummary;
use muster_cluster::{Aggregated, MissingMember};
use muster_core::access::Action;
use muster_core::events::HealthState;
use muster_core::incidents::Incident;
use muster_core::naming::ServiceState;
use muster_core::{Millis, ServiceKey};
use muster_events::Events;
use muster_protocols::http::HttpCall;
use muster_protocols::http::error::ApiError;
use muster_registry::http::NamingApi;
use muster_registry::http::survey::{self, AsOf, VisibleServices};
use std::sync::Arc;

const MAX_INCIDENTS: usize = 20;

#[derive(Default)]
pub(crate) struct ServiceFindings {
    /// The largest ones.
    pub(crate) incidents: Vec<Incident>,
    pub(crate) incident_count: usize,
    pub(crate) losses_known_since: Option<u64>,
    /// Worst first.
    pub(crate) problems: Vec<Problem>,
    pub(crate) totals: ServiceTotals,
    pub(crate) missing: Vec<MissingMember>,
}

/// Examines the services in the request's `namespaceId`, or returns what concerns `only` one of them.
pub(crate) async fn examine(
    call: &HttpCall<'_, NamingApi>,
    events: &Events,
    changes: &RecentChanges,
    only: Option<ServiceKey>,
) -> Result<ServiceFindings, ApiError> {
    let Aggregated { value: VisibleServices { mut summaries, grouping, lost, losses_known_since }, missing } =
        survey::services(call, AsOf::Survey).await?;
    let rules = call.app.published().check_rules();
    let changes = if grouping.incidents.is_empty() {
        Arc::default()
    } else {
        changes.history(&call.app.clock, &rules).await?
    };
    let has_all_changes = call.app.status.data_current.failure().is_none();
    let principal = call.principal.clone();
    let events = events.clone();
    let compute = move || {
        let mut found = ServiceFindings {
            losses_known_since: losses_known_since.map(|since| since.0),
            missing,
            totals: totals(&summaries, lost),
            ..Default::default()
        };
        summaries.retain(|service| only.as_ref().is_none_or(|key| *key == service.name.0));
        for service in &summaries {
            let problems = rules::of_service(service, || since(&events, service));
            if service.lost > 0 || !problems.is_empty() {
                found.totals.troubled += 1;
            } else if service.health.state == Some(ServiceState::Working) {
                found.totals.untroubled += 1;
            }
            found.problems.extend(problems);
        }
        problem::sort(&mut found.problems);
        let all = grouping.incidents.iter();
        let selected = all.filter(|(_, services)| only.as_ref().is_none_or(|key| services.contains(key)));
        found.incident_count = selected.clone().count();
        for (incident, services) in selected.take(MAX_INCIDENTS) {
            let failures = incident.since..=incident.last_failure;
            let mut before =
                changes.before(failures, services, |object| principal.allows(Action::Read, object));
            before.complete &= has_all_changes && incident.since_exact;
            found.incidents.push(Incident { before, ..incident.clone() });
        }
        found
    };
    survey::offload(call, compute).await
}

/// Returns when the service got into its state, or else when its oldest failure began.
fn since(events: &Events, service: &ServiceSummary) -> Option<Millis> {
    let track = events.history().service(&service.name.0);
    let state =
        service.health.state.map(HealthState::of_service).filter(|state| *state != HealthState::Unknown);
    // The history lags behind the snapshots by a moment, and has no orderly stops.
    track.since().filter(|_| state == Some(track.state()) && track.is_exact()).or(service.since.map(Millis))
}

fn totals(services: &[ServiceSummary], lost_instances: usize) -> ServiceTotals {
    let sum = |count: fn(&ServiceSummary) -> usize| services.iter().map(count).sum::<usize>();
    let count = |state| services.iter().filter(|service| service.health.state == Some(state)).count();
    ServiceTotals {
        total: services.len(),
        healthy: count(ServiceState::Working),
        degraded: count(ServiceState::Degraded),
        down: count(ServiceState::Down),
        starting: count(ServiceState::Starting),
        unknown: count(ServiceState::Unknown),
        instances: sum(|service| service.health.total),
        unhealthy_instances: sum(|service| service.health.unhealthy()),
        disabled_instances: sum(|service| service.health.disabled),
        lost_instances,
        ..ServiceTotals::default()
    }
}
