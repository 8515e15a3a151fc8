//! `/v3/admin/muster/overview` and `incidents`: the state of everything that the caller may see.

use crate::survey::activity::View;
use crate::survey::changes::RecentChanges;
use crate::survey::cluster::{ClusterSurvey, Surveyor};
use crate::survey::health::coded_findings;
use crate::survey::problem::{self, Problem, Subject};
use crate::survey::rules;
use crate::survey::services::{ServiceFindings, examine};
use crate::survey::settings_rules::RuleChecker;
use muster_api::overview::{
    ClusterTotals, ConfigTotals, GetOverview, IncidentList, ListIncidents, LoadSample, Overview,
    ProblemCode as Code,
};
use muster_base::status::NodeStatus;
use muster_cluster::{Aggregated, MissingMember, missing_members};
use muster_config::ConfigIndex;
use muster_core::access::{AccessRequirement, Action, ResourceKind, ResourceRef};
use muster_core::config::ConfigKey;
use muster_core::rollout::RolloutStage;
use muster_core::{Millis, ServiceKey};
use muster_events::Events;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::{HttpCall, HttpRoutes, V3};
use muster_protocols::route;
use muster_registry::http::NamingApi;
use muster_registry::http::survey::{self as services};
use muster_rollout::RolloutHandle;
use std::sync::Arc;

const MAX_PROBLEMS: usize = 100;

/// Shared state of the overview and status routes.
pub(crate) struct OverviewApi {
    pub(crate) surveyor: Arc<Surveyor>,
    pub(crate) services: Arc<NamingApi>,
    pub(crate) configs: Arc<ConfigIndex>,
    pub(crate) changes: RecentChanges,
    pub(crate) rules: RuleChecker,
    pub(crate) rollouts: RolloutHandle,
    pub(crate) events: Events,
    pub(crate) status: Arc<NodeStatus>,
}

type Call<'a> = HttpCall<'a, OverviewApi>;

pub(super) fn routes(table: &mut HttpRoutes<'_, OverviewApi>) {
    route!(table, V3, GetOverview => async overview);
}

pub(super) fn incident_routes(table: &mut HttpRoutes<'_, OverviewApi>) {
    route!(table, V3, ListIncidents => async incidents);
}

pub(super) async fn examine_services(
    call: &Call<'_>,
    only: Option<ServiceKey>,
) -> Result<ServiceFindings, ApiError> {
    let naming = call.with_state(&*call.app.services);
    Box::pin(examine(&naming, &call.app.events, &call.app.changes, only)).await
}

async fn incidents(call: &Call<'_>, request: ListIncidents) -> Result<IncidentList, ApiError> {
    let [namespace, group] = [request.namespace_id, request.group_name].map(Option::unwrap_or_default);
    let only = request.service_name.map(|name| ServiceKey::new(&namespace, &group, &name));
    if let Some(service) = &only {
        call.authorize_action(Action::Read, ResourceRef::from(service))?;
    } else if !namespace.is_empty()
        && !call.principal.allows_any_in(Action::Read, ResourceKind::Services, &namespace)
    {
        // An empty list would claim that the namespace has no incident.
        call.authorize_action(Action::Read, ResourceRef::all_in(ResourceKind::Services, &namespace))?;
    }
    let found = examine_services(call, only).await?;
    let others = found.problems.iter().filter(|one| !one.is_covered() && !one.follows_from_incident());
    Ok(IncidentList {
        time: call.app.surveyor.clock.date().0,
        incidents: found.incidents,
        incident_count: found.incident_count,
        losses_known_since: found.losses_known_since,
        problem_count: others.clone().count(),
        problems: others.take(MAX_PROBLEMS).flat_map(coded_findings).collect(),
        missing_members: missing_members(found.missing),
    })
}

async fn overview(call: &Call<'_>, request: GetOverview) -> Result<Overview, ApiError> {
    let may_read = |kind| call.principal.satisfies(AccessRequirement::Permission(Action::Read, kind));
    let naming = call.with_state(&*call.app.services);
    let (survey, found) =
        tokio::join!(call.app.surveyor.survey(View::Overview), examine_services(call, None));
    let ServiceFindings {
        incidents,
        incident_count,
        losses_known_since,
        problems: of_services,
        totals,
        mut missing,
    } = found?;

    let namespace = request.namespace_id.as_deref();
    let (problems, stale_listeners) = problems(call, namespace, &survey, of_services);
    let worst = problems.iter().find_map(|problem| match &problem.subject {
        _ if matches!(
            problem.code,
            Code::ServiceUnchecked | Code::ServiceFlapping | Code::ServiceWarning
        ) =>
        {
            None
        }
        Subject::Service { service } => Some(((**service).clone(), problem.since)),
        _ => None,
    });
    let incident = match worst {
        Some((service, since)) => services::incident(&naming, service, since).await?,
        None => Aggregated::complete(None),
    };
    missing
        .extend(incident.missing.into_iter().chain(survey.missing.iter().cloned()).chain(truncated(&survey)));
    let others = problems.iter().filter(|problem| !problem.is_covered());
    Ok(Overview {
        incidents,
        incident_count,
        losses_known_since,
        other_problem_count: others.clone().count(),
        other_problems: others.take(MAX_PROBLEMS).cloned().map(Into::into).collect(),
        time: call.app.surveyor.clock.date().0,
        problem_count: problems.len(),
        problems: problems.into_iter().take(MAX_PROBLEMS).map(Into::into).collect(),
        incident: incident.value,
        services: may_read(ResourceKind::Services).then_some(totals),
        configs: may_read(ResourceKind::Configs)
            .then(|| ConfigTotals { total: config_count(call, namespace), stale_listeners }),
        cluster: may_read(ResourceKind::Members).then(|| cluster_totals(&survey)),
        missing_members: missing_members(MissingMember::merge(missing)),
    })
}

/// Returns the problems that the caller may see, worst first, and the number of stale listeners.
pub(super) fn problems(
    call: &Call<'_>,
    namespace: Option<&str>,
    survey: &ClusterSurvey,
    of_services: Vec<Problem>,
) -> (Vec<Problem>, u64) {
    let may_read_members =
        call.principal.satisfies(AccessRequirement::Permission(Action::Read, ResourceKind::Members));
    let is_visible =
        |key: &ConfigKey| namespace.is_none_or(|one| one == key.namespace()) && call.may_read(key);
    let (mut problems, stale_listeners) = rules::of_configs(survey, is_visible);
    problems.extend(of_services);
    // Everybody's writes fail without a quorum.
    problems.extend(rules::of_quorum(survey));
    if may_read_members {
        problems.extend(rules::of_members(survey));
    }
    // The members' status names these plugins too.
    let may_see_plugin = |plugin: &str| may_read_members || may_read_plugin(call, plugin);
    problems.extend(rules::of_plugins(survey, may_see_plugin));
    problems.extend(rules::of_rollouts(survey, may_see_plugin, |plugin| paused_since(call, plugin)));
    problem::sort(&mut problems);
    (problems, stale_listeners)
}

fn may_read_plugin(call: &Call<'_>, name: &str) -> bool {
    call.may_read(ResourceRef::global(ResourceKind::Plugins, name))
}

/// Returns when this node saw a rollout pause.
fn paused_since(call: &Call<'_>, plugin: &str) -> Option<Millis> {
    let views = call.app.rollouts.views();
    let candidates =
        views.iter().filter(|view| view.name == plugin).filter_map(|view| view.candidate.as_ref());
    let paused =
        candidates.map(|one| &one.rollout).find(|rollout| rollout.stage() == RolloutStage::Paused)?;
    Some(call.app.surveyor.clock.date_of(paused.entered_at()))
}

fn truncated(survey: &ClusterSurvey) -> impl Iterator<Item = MissingMember> {
    let members =
        survey.members.iter().filter(|one| one.activity.as_ref().is_some_and(|all| all.stale.truncated));
    members.map(|one| MissingMember::new(&one.listed.address, "too many configurations have stale listeners"))
}

fn config_count(call: &Call<'_>, namespace: Option<&str>) -> usize {
    let index = &call.app.configs;
    let selected = index.counts().into_iter().filter(|(id, _)| namespace.is_none_or(|one| one == id));
    let visible = selected.map(|(id, count)| {
        if call.may_read(ResourceRef::all_in(ResourceKind::Configs, &id)) {
            count
        } else {
            index.count_matching(&id, |key| call.may_read(key))
        }
    });
    visible.sum()
}

fn cluster_totals(survey: &ClusterSurvey) -> ClusterTotals {
    let connections = survey.activities().map(|activity| activity.details.connections);
    ClusterTotals {
        members: survey.members.len(),
        members_up: survey.members.iter().filter(|member| member.is_up).count(),
        leader: survey.leader().map(|leader| leader.listed.address.clone()),
        quorum: survey.quorum(),
        connections: connections.fold(0, u64::saturating_add),
        pushes_per_second: survey.activities().map(|activity| activity.pushes_per_second).sum::<f64>(),
        series: series(survey),
    }
}

/// Returns the longest series, with the connections of all members. Every member counts all instances.
fn series(survey: &ClusterSurvey) -> Vec<LoadSample> {
    let all = || survey.activities().map(|activity| &activity.series);
    let summed = all().max_by_key(|series| series.len()).into_iter().flatten().map(|sample| {
        let latest = all().filter_map(|series| series.iter().rfind(|other| other.time <= sample.time));
        LoadSample {
            connections: latest.map(|other| other.connections).fold(0, u64::saturating_add),
            ..*sample
        }
    });
    summed.collect()
}
