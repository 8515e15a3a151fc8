//! Explanations as the API shows them.
//! They only describe decisions of `ServiceSnapshot` and the push filters.

use crate::filters::{FilterExplanation, FilterOutcome};
use crate::lists::ListExplanation;
use muster_api::explain::{
    CheckParameter, CheckProfile, DampingState, ExplainedInstance, FilterFault, FilterInputs, FilterStep,
    InstanceExplanation, LastVerdict, ListPresence, ListSelection, ListStep, ListStepKind, ProbeState,
    ProtectionState, ThresholdComparison, VerdictStreak,
};
use muster_base::clock::Clock;
use muster_core::Instance;
use muster_core::model::listed::Health;
use muster_core::model::listed::{FactAge, Listed};
use muster_core::naming::{
    self, Calls, Decision, ExclusionStep, HealthExplanation, InstanceQuery, Protection, ServiceSnapshot,
    ThresholdCheck,
};
use muster_core::verdicts::facts::FACT_PREFIX;
use serde_json::Number;

fn profile(HealthExplanation { profile, origins, .. }: &HealthExplanation) -> CheckProfile {
    let parameter = |name: &str, value: Number| {
        let origin = origins.iter().find(|origin| origin.field == name);
        CheckParameter { value, source: origin.map(|origin| origin.source.clone()).unwrap_or_default() }
    };
    let real = |value: f64| Number::from_f64(value).unwrap_or_else(|| 0.into());
    CheckProfile {
        rise: parameter("rise", profile.rise.into()),
        fall: parameter("fall", profile.fall.into()),
        min_interval: parameter("minInterval", profile.min_interval.0.into()),
        max_interval: parameter("maxInterval", profile.max_interval.0.into()),
        factor: parameter("factor", real(profile.factor)),
        timeout: parameter("timeout", profile.timeout.0.into()),
        first_delay: parameter("firstDelay", profile.first_delay.0.into()),
        first_spread: parameter("firstSpread", profile.first_spread.0.into()),
        jitter: parameter("jitter", real(profile.jitter)),
        second_opinions: parameter("secondOpinions", profile.second_opinions.into()),
        flap_half_life: parameter("flapHalfLife", profile.flap_half_life.0.into()),
        flap_suppress: parameter("flapSuppress", real(profile.flap_suppress)),
        flap_reuse: parameter("flapReuse", real(profile.flap_reuse)),
    }
}

pub(super) fn instance_view(found: &HealthExplanation, clock: &Clock) -> InstanceExplanation {
    let metadata = &found.instance.metadata;
    let facts = metadata
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(FACT_PREFIX)?.into(), value.into())));
    InstanceExplanation {
        ip: found.instance.ip.to_string(),
        port: found.instance.port,
        cluster_name: found.instance.cluster.to_string(),
        healthy: found.instance.healthy,
        enabled: found.instance.enabled,
        ephemeral: found.instance.ephemeral,
        time: clock.date_of(found.at).0,
        judged_here: found.is_responsible,
        judged_by: None,
        checker: found.checker.clone(),
        check_source: Some(found.check_source.clone().into()),
        check_state: found.instance.check_state(),
        unverified: found.instance.check.lacks_verdicts(),
        check_port: found.check_port.filter(|port| *port != found.instance.port),
        skipped_batch: found.is_skipped_batch,
        spared: false,
        standby: false,
        unready: false,
        published_facts: facts.collect(),
        facts_stale: found.instance.status().facts == FactAge::Stale,
        overrides: None,
        registered: None,
        profile: profile(found),
        silent_millis: found.silent.map(|silent| silent.0),
        origin: Some(found.origin.clone()),
        probe: found.probe.as_ref().map(|state| probe(state, found, clock)),
        protection: None,
        effective_healthy: None,
        list: None,
        missing_members: Vec::new(),
    }
}

fn probe(state: &naming::ProbeState, found: &HealthExplanation, clock: &Clock) -> ProbeState {
    let damping = found.profile.damping();
    let history = state.history.newest_first().map(|streak| VerdictStreak {
        outcome: streak.outcome.into(),
        code: streak.code.to_string(),
        count: streak.count,
        since: clock.date_of(streak.since).0,
        until: clock.date_of(streak.until).0,
    });
    ProbeState {
        passes: state.counts.passes(),
        failures: state.counts.failures(),
        interval_millis: state.interval.0,
        runs: state.runs,
        inconclusive: state.inconclusive,
        lateness_millis: state.lateness.0,
        contested: state.unconfirmed_failures,
        last: state.last.as_ref().map(|(at, verdict)| LastVerdict {
            time: clock.date_of(*at).0,
            outcome: verdict.outcome.into(),
            code: verdict.code.clone(),
            message: verdict.message.clone(),
            facts: verdict.facts.iter().cloned().collect(),
        }),
        history: history.collect(),
        damping: DampingState {
            held: state.damping.suppressed(),
            penalty: state.damping.penalty(found.at, &damping),
            held_for_millis: state.damping.suppressed_for(found.at, &damping).map(|time| time.0),
        },
    }
}

/// Adds how the unfiltered list of the service shows the instance.
pub(super) fn add_list_state(
    view: &mut InstanceExplanation,
    snapshot: &ServiceSnapshot,
    query: &InstanceQuery<'_>,
    instance: &Instance,
) {
    let Decision { instances, threshold } = snapshot.decide(query);
    let id = instance.metadata_id();
    let Some(decided) = instances.iter().find(|one| one.instance.metadata_id() == id) else {
        return;
    };
    let excluded_by = decided.calls.exclusion();
    view.protection = Some(protection(query.protection, threshold));
    view.spared = decided.calls == Calls::Spared;
    view.standby = decided.health == Health::Standby;
    view.unready = decided.is_unready();
    view.effective_healthy = Some(decided.is_effectively_healthy());
    view.list = Some(ListPresence { shown: excluded_by.is_none(), left_out_by: excluded_by.map(step_kind) });
    if excluded_by.is_none() && snapshot.falls_back(query) {
        view.spared = false;
        view.effective_healthy = Some(false);
        view.list = Some(ListPresence { shown: false, left_out_by: Some(ListStepKind::Sites) });
    }
}

pub(super) fn list_view(
    snapshot: &ServiceSnapshot,
    query: &InstanceQuery<'_>,
    explanation: &ListExplanation,
) -> ListSelection {
    let trace = &explanation.trace;
    let shown = explanation.result.instances.len();
    let step = |step, left, left_out| ListStep { step, left, left_out, protection: None, filter: None };
    let mut remaining = snapshot.instances.len();
    let mut steps = Vec::new();
    let count = |cause| trace.exclusions.iter().filter(|exclusion| **exclusion == Some(cause)).count();
    for cause in [
        ExclusionStep::ClusterFilter,
        ExclusionStep::Disabled,
        ExclusionStep::HeldBack,
        ExclusionStep::Unhealthy,
    ] {
        let excluded = count(cause);
        remaining -= excluded;
        if excluded > 0 || cause != ExclusionStep::HeldBack {
            steps.push(step(step_kind(cause), remaining, Some(excluded)));
        }
    }
    let protection = Some(protection(query.protection, trace.threshold));
    steps.push(ListStep { protection, ..step(ListStepKind::Protection, remaining, None) });
    // The filter sees these instances, but they are omitted whatever it selects.
    if let failing @ 1.. = count(ExclusionStep::Failing) {
        remaining -= failing;
        steps.push(step(ListStepKind::Failing, remaining, Some(failing)));
    }
    if let filter @ Some(_) = explanation.filter.as_ref().map(filter) {
        steps.push(ListStep { filter, ..step(ListStepKind::Filter, shown, Some(remaining - shown)) });
    }
    ListSelection {
        known: snapshot.instances.len(),
        shown,
        steps,
        instances: instances(snapshot, explanation),
        sites: Vec::new(),
    }
}

/// Returns each instance with the step that excluded it.
fn instances(snapshot: &ServiceSnapshot, explanation: &ListExplanation) -> Vec<ExplainedInstance> {
    let indices = explanation.filter.as_ref().and_then(|filter| filter.result.indices.as_deref());
    let protected = explanation.result.protected;
    let mut shown = explanation.result.instances.iter();
    let mut position = 0_u32; // Index among the query's results.
    let render = |(instance, excluded_by): (&Listed, &Option<ExclusionStep>)| {
        let mut excluded_by = excluded_by.map(step_kind);
        if excluded_by.is_none() {
            let is_selected = indices.is_none_or(|indices| indices.binary_search(&position).is_ok());
            excluded_by = (!is_selected).then_some(ListStepKind::Filter);
            position += 1;
        }
        ExplainedInstance {
            ip: instance.ip.to_string(),
            port: instance.port,
            cluster_name: instance.cluster.to_string(),
            healthy: instance.healthy,
            enabled: instance.enabled,
            check_state: instance.check_state(),
            shown: excluded_by.is_none(),
            shown_healthy: excluded_by
                .is_none()
                .then(|| shown.next())
                .flatten()
                .map(|shown| shown.is_shown_healthy(protected)),
            left_out_by: excluded_by,
        }
    };
    snapshot.instances.iter().zip(&explanation.trace.exclusions).map(render).collect()
}

fn protection(mode: Protection, check: Option<ThresholdCheck>) -> ProtectionState {
    let mode = match mode {
        Protection::Nacos => "nacos",
        Protection::Strict => "strict",
        Protection::Off => "off",
    };
    let comparison = check.map(|check| ThresholdComparison {
        threshold: check.threshold.into(),
        healthy: check.healthy,
        of: check.total,
    });
    ProtectionState { mode: mode.into(), reached: check.is_some_and(|check| check.reached), comparison }
}

fn filter(filter: &FilterExplanation) -> FilterStep {
    let (asked, fault) = match filter.result.outcome.clone() {
        FilterOutcome::Selected { inputs } => {
            let address = inputs.address;
            let app = inputs.app;
            let agent = inputs.agent;
            let labels = inputs.labels;
            (Some(FilterInputs { address, app, agent, labels }), None)
        }
        FilterOutcome::Fault { code, policy, used_last_result } => {
            let code = code.into();
            let policy = policy.as_str().into();
            (None, Some(FilterFault { code, policy, last_answer_known: used_last_result }))
        }
    };
    FilterStep {
        plugin: filter.plugin.clone(),
        version: filter.version.clone(),
        scope: filter.scope.clone(),
        settings: filter.settings.clone(),
        on_fault: filter.policy.as_str().into(),
        timeout_millis: u64::try_from(filter.timeout.as_millis()).unwrap_or(u64::MAX),
        network: filter.network.map(|network| network.to_string()),
        labels: filter.labels.clone(),
        connection_labels: filter.connection_labels.clone(),
        all: filter.result.indices.is_none(),
        asked,
        fault,
    }
}

const fn step_kind(step: ExclusionStep) -> ListStepKind {
    match step {
        ExclusionStep::ClusterFilter => ListStepKind::Clusters,
        ExclusionStep::Disabled => ListStepKind::Disabled,
        ExclusionStep::HeldBack => ListStepKind::HeldBack,
        ExclusionStep::Unhealthy => ListStepKind::Unhealthy,
        ExclusionStep::Failing => ListStepKind::Failing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filters::FilterResult;
    use muster_core::checks::health::CheckRules;
    use muster_core::model::service::ServiceMetadata;
    use muster_core::model::switches::Switches;
    use muster_core::naming::QueryResult;
    use muster_core::{Millis, ServiceKey};
    use muster_settings::FilterPolicy;
    use serde_json::json;
    use std::sync::Arc;
    use std::time::Duration;

    fn explanation() -> InstanceExplanation {
        let service = ServiceKey::new("", "", "db");
        let (profile, origins) =
            CheckRules::default().explain(&Switches::default(), &service, "DEFAULT", "TCP");
        let found = HealthExplanation {
            target: None,
            instance: Listed::from(Instance::new("10.0.0.5", 3306)),
            checker: Some("TCP".into()),
            is_skipped_batch: false,
            check_port: None,
            check_source: muster_core::checks::named_check::CheckSource::Default,
            profile,
            origins,
            probe: None,
            is_responsible: true,
            responsible_member: None,
            silent: Some(Millis(7)),
            origin: naming::InstanceOrigin::REGISTERED,
            at: Millis(9),
        };
        instance_view(&found, &Clock::starting_at(found.at))
    }

    #[test]
    fn every_check_parameter_is_shown_with_its_source() {
        let view = json!(explanation());
        assert_eq!(view["profile"]["minInterval"], json!({"value": 1000, "source": "switches"}));
        assert_eq!(view["profile"]["timeout"], json!({"value": 500, "source": "Nacos default"}));
        assert_eq!(view["profile"]["flapHalfLife"], json!({"value": 0, "source": "Muster default"}));
        let mut values = view["profile"].clone();
        for (name, parameter) in explanation().profile.parameters() {
            assert_eq!(values[name], json!(parameter));
            assert_ne!(parameter.source, "", "{name}");
            values[name] = json!(parameter.value);
        }
        let service = ServiceKey::new("", "", "db");
        assert_eq!(
            values,
            json!(CheckRules::default().explain(&Switches::default(), &service, "DEFAULT", "TCP").0)
        );
    }

    fn snapshot() -> ServiceSnapshot {
        let instance = |(port, cluster, healthy, enabled): (u16, &str, bool, bool)| {
            Listed::from(Instance {
                cluster: cluster.into(),
                healthy,
                enabled,
                ..Instance::new("10.0.0.5", port)
            })
        };
        let instances = [
            (1, "A", true, true),
            (2, "B", true, true),
            (3, "A", false, true),
            (4, "A", true, false),
            (5, "A", true, true),
        ];
        let metadata = ServiceMetadata { protect_threshold: 0.7, ..ServiceMetadata::default() };
        ServiceSnapshot {
            key: ServiceKey::new("", "", "orders"),
            ephemeral: true,
            revision: 1,
            metadata: Some(Arc::new(metadata)),
            instances: instances.map(instance).into_iter().collect(),
            checks: Default::default(),
        }
    }

    const QUERY: InstanceQuery<'static> = InstanceQuery {
        clusters: "A",
        healthy_only: false,
        enabled_only: true,
        protection: Protection::Nacos,
    };

    #[test]
    fn steps_report_remaining_counts_and_exclusions() {
        let snapshot = snapshot();
        let selected = snapshot.select(&QUERY);
        let result = QueryResult { instances: vec![selected.instances[2].clone()], ..selected };
        let filter = FilterExplanation {
            plugin: "nearest".into(),
            version: "1".into(),
            scope: "settings: everywhere".into(),
            settings: [("k".to_owned(), "v".to_owned())].into(),
            policy: FilterPolicy::Last,
            timeout: Duration::from_millis(200),
            network: "10.0.0.0/8".parse().ok(),
            labels: [("zone".to_owned(), "a".to_owned())].into(),
            connection_labels: [].into(),
            result: FilterResult {
                indices: Some([2].into()),
                outcome: FilterOutcome::Fault {
                    code: "plugin.trap",
                    policy: FilterPolicy::Last,
                    used_last_result: true,
                },
            },
        };
        let explanation = ListExplanation { trace: snapshot.trace(&QUERY), result, filter: Some(filter) };
        let selection = list_view(&snapshot, &QUERY, &explanation);
        let json = json!(selection);
        assert_eq!(serde_json::from_value::<ListSelection>(json.clone()).unwrap(), selection);
        let steps: Vec<_> = json["steps"]
            .as_array()
            .unwrap()
            .iter()
            .map(|s| (s["step"].as_str().unwrap(), s["left"].as_u64().unwrap()))
            .collect();
        assert_eq!(
            steps,
            [("clusters", 4), ("disabled", 3), ("unhealthy", 3), ("protection", 3), ("filter", 1)]
        );
        assert_eq!(json["steps"][3]["reached"], true, "2 of 3 are healthy, 0.7 is the threshold");
        assert_eq!(json["steps"][4]["fault"]["policy"], "last");
        let excluded: Vec<_> =
            json["instances"].as_array().unwrap().iter().map(|i| i["leftOutBy"].as_str()).collect();
        assert_eq!(excluded, [Some("filter"), Some("clusters"), Some("filter"), Some("disabled"), None]);
        assert_eq!((&json["known"], &json["shown"]), (&json!(5), &json!(1)));
    }

    #[test]
    fn protection_reports_an_unhealthy_instance_as_healthy() {
        let snapshot = snapshot();
        let mut view = explanation();
        add_list_state(&mut view, &snapshot, &QUERY, snapshot.instances.iter().nth(2).unwrap());
        assert_eq!(view.effective_healthy, Some(true));
        assert_eq!(json!(view.list), json!({ "shown": true, "leftOutBy": null }));
        add_list_state(&mut view, &snapshot, &QUERY, snapshot.instances.iter().nth(3).unwrap());
        assert_eq!(json!(view.list), json!({ "shown": false, "leftOutBy": "disabled" }));
        assert_eq!(json!(view.protection)["of"], 3);
    }
}
