//! JSON views of explanations. They only describe decisions made by `ServiceSnapshot` and the push filters.

use crate::filters::{FilterExplanation, FilterOutcome};
use crate::http::error::ApiError;
use crate::lists::ListExplanation;
use muster_base::clock::Clock;
use muster_core::Instance;
use muster_core::facts::{FACT_PREFIX, KEY_STALE};
use muster_core::health::ParamOrigin;
use muster_core::naming::{
    ExclusionStep, HealthExplanation, InstanceQuery, ProbeState, Protection, ServiceSnapshot, ThresholdCheck,
    VerdictStreak,
};
use serde_json::{Map, Value, json};
use std::sync::Arc;

/// Renders each check parameter with its origin; durations are in milliseconds.
fn profile_view(found: &HealthExplanation) -> Result<Value, ApiError> {
    let values = serde_json::to_value(found.profile).map_err(|error| ApiError::server_error(&error))?;
    let with_source = |origin: &ParamOrigin| {
        (origin.field.to_owned(), json!({ "value": values[origin.field], "source": origin.source }))
    };
    Ok(Value::Object(found.origins.iter().map(with_source).collect()))
}

pub(super) fn instance_view(found: &HealthExplanation, clock: &Clock) -> Result<Value, ApiError> {
    let metadata = &found.instance.metadata;
    let facts = metadata
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(FACT_PREFIX)?.into(), value.into())));
    Ok(json!({
        "ip": found.instance.ip,
        "port": found.instance.port,
        "clusterName": found.instance.cluster,
        "healthy": found.instance.healthy,
        "enabled": found.instance.enabled,
        "ephemeral": found.instance.ephemeral,
        "time": clock.date_of(found.at),
        "judgedHere": found.is_responsible,
        "judgedBy": null,
        "checker": found.checker,
        "checkSource": found.check_source,
        "publishedFacts": facts.collect::<Map<String, Value>>(),
        "factsStale": metadata.get(KEY_STALE).is_some(),
        "profile": profile_view(found)?,
        "silentMillis": found.silent,
        "probe": found.probe.as_ref().map(|state| probe(state, found, clock)),
    }))
}

fn probe(state: &ProbeState, found: &HealthExplanation, clock: &Clock) -> Value {
    let damping = found.profile.damping();
    json!({
        "passes": state.counts.passes(),
        "failures": state.counts.failures(),
        "intervalMillis": state.interval,
        "runs": state.runs,
        "inconclusive": state.inconclusive,
        "latenessMillis": state.lateness,
        "contested": state.unconfirmed_failures,
        "last": state.last.as_ref().map(|(at, verdict)| {
            let facts = verdict.facts.iter().map(|(key, value)| (key.clone(), value.as_str().into()));
            json!({
                "time": clock.date_of(*at),
                "outcome": verdict.outcome.as_str(),
                "code": verdict.code,
                "message": verdict.message,
                "facts": facts.collect::<Map<String, Value>>(),
            })
        }),
        "history": state.history.newest_first().map(|entry| streak(entry, clock)).collect::<Vec<_>>(),
        "damping": {
            "held": state.damping.suppressed(),
            "penalty": state.damping.penalty(found.at, &damping),
            "heldForMillis": state.damping.suppressed_for(found.at, &damping),
        },
    })
}

fn streak(streak: &VerdictStreak, clock: &Clock) -> Value {
    json!({
        "outcome": streak.outcome.as_str(),
        "code": streak.code,
        "count": streak.count,
        "since": clock.date_of(streak.since),
        "until": clock.date_of(streak.until),
    })
}

/// Adds how the unfiltered list of the service shows the instance.
pub(super) fn add_list_state(
    view: &mut Value,
    snapshot: &ServiceSnapshot,
    query: &InstanceQuery<'_>,
    instance: &Instance,
) {
    let trace = snapshot.trace(query);
    let is_same_instance = |other: &Arc<Instance>| {
        other.ip == instance.ip && other.port == instance.port && other.cluster == instance.cluster
    };
    let mut entries = snapshot.instances.iter().zip(trace.exclusions);
    let Some((listed, excluded_by)) = entries.find(|(other, _)| is_same_instance(other)) else { return };
    let protected = trace.threshold.is_some_and(|threshold| threshold.reached);
    view["protection"] = protection(query.protection, trace.threshold);
    view["effectiveHealthy"] = listed.is_shown_healthy(protected).into();
    view["list"] = json!({ "shown": excluded_by.is_none(), "leftOutBy": excluded_by.map(step_name) });
}

pub(super) fn list_view(
    snapshot: &ServiceSnapshot,
    query: &InstanceQuery<'_>,
    explanation: &ListExplanation,
) -> Value {
    let trace = &explanation.trace;
    let mut remaining = snapshot.instances.len();
    let mut steps = Vec::new();
    for step in [ExclusionStep::ClusterFilter, ExclusionStep::Disabled, ExclusionStep::Unhealthy] {
        let excluded = trace.exclusions.iter().filter(|exclusion| **exclusion == Some(step)).count();
        remaining -= excluded;
        steps.push(json!({ "step": step_name(step), "leftOut": excluded, "left": remaining }));
    }
    let mut protection = protection(query.protection, trace.threshold);
    protection["step"] = "protection".into();
    protection["left"] = remaining.into();
    steps.push(protection);
    if let Some(explained_filter) = &explanation.filter {
        let mut step = filter(explained_filter);
        step["leftOut"] = (remaining - explanation.result.instances.len()).into();
        step["left"] = explanation.result.instances.len().into();
        steps.push(step);
    }
    json!({
        "known": snapshot.instances.len(),
        "shown": explanation.result.instances.len(),
        "steps": steps,
        "instances": instances(snapshot, explanation),
    })
}

/// Renders each instance with the step that excluded it.
fn instances(snapshot: &ServiceSnapshot, explanation: &ListExplanation) -> Vec<Value> {
    let indices = explanation.filter.as_ref().and_then(|filter| filter.result.indices.as_deref());
    let protected = explanation.result.protected;
    let mut position = 0_u32; // Index among the query's results.
    let render = |(instance, excluded_by): (&Arc<Instance>, &Option<ExclusionStep>)| {
        let mut excluded_by = excluded_by.map(step_name);
        if excluded_by.is_none() {
            let is_selected = indices.is_none_or(|indices| indices.binary_search(&position).is_ok());
            excluded_by = (!is_selected).then_some("filter");
            position += 1;
        }
        json!({
            "ip": instance.ip,
            "port": instance.port,
            "clusterName": instance.cluster,
            "healthy": instance.healthy,
            "enabled": instance.enabled,
            "shown": excluded_by.is_none(),
            "shownHealthy": excluded_by.is_none().then_some(instance.is_shown_healthy(protected)),
            "leftOutBy": excluded_by,
        })
    };
    snapshot.instances.iter().zip(&explanation.trace.exclusions).map(render).collect()
}

fn protection(mode: Protection, threshold: Option<ThresholdCheck>) -> Value {
    let mode = match mode {
        Protection::Nacos => "nacos",
        Protection::Strict => "strict",
        Protection::Off => "off",
    };
    let mut view = json!({ "mode": mode, "reached": false });
    if let Some(ThresholdCheck { threshold, healthy, total, reached }) = threshold {
        view["threshold"] = threshold.into();
        view["healthy"] = healthy.into();
        view["of"] = total.into();
        view["reached"] = reached.into();
    }
    view
}

fn filter(filter: &FilterExplanation) -> Value {
    let mut step = json!({
        "step": "filter",
        "plugin": filter.plugin,
        "version": filter.version,
        "scope": filter.scope,
        "settings": filter.settings,
        "onFault": filter.policy.as_str(),
        "timeoutMillis": u64::try_from(filter.timeout.as_millis()).unwrap_or(u64::MAX),
        "network": filter.network.map(|network| network.to_string()),
        "labels": filter.labels,
        "connectionLabels": filter.connection_labels,
        "all": filter.result.indices.is_none(),
    });
    match &filter.result.outcome {
        FilterOutcome::Selected { inputs } => {
            step["asked"] = json!({
                "address": inputs.address, "app": inputs.app, "agent": inputs.agent, "labels": inputs.labels,
            });
        }
        FilterOutcome::Fault { code, policy, used_last_result } => {
            step["fault"] =
                json!({ "code": code, "policy": policy.as_str(), "lastAnswerKnown": used_last_result });
        }
    }
    step
}

/// These names are part of the API.
const fn step_name(step: ExclusionStep) -> &'static str {
    match step {
        ExclusionStep::ClusterFilter => "clusters",
        ExclusionStep::Disabled => "disabled",
        ExclusionStep::Unhealthy => "unhealthy",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filters::FilterResult;
    use muster_core::health::CheckRules;
    use muster_core::naming::QueryResult;
    use muster_core::service::ServiceMetadata;
    use muster_core::switches::Switches;
    use muster_core::{Millis, ServiceKey};
    use muster_settings::FilterPolicy;
    use std::time::Duration;

    #[test]
    fn every_check_parameter_is_shown_with_its_source() {
        let service = ServiceKey::new("", "", "db");
        let (profile, origins) =
            CheckRules::default().explain(&Switches::default(), &service, "DEFAULT", "TCP");
        let found = HealthExplanation {
            instance: Arc::new(Instance::new("10.0.0.5", 3306)),
            checker: Some("TCP".into()),
            check_source: muster_core::named_check::CheckSource::Default,
            profile,
            origins,
            probe: None,
            is_responsible: true,
            responsible_member: None,
            silent: Millis(7),
            at: Millis(9),
        };
        let view = instance_view(&found, &Clock::starting_at(found.at)).unwrap();
        assert_eq!(view["profile"]["minInterval"], json!({"value": 1000, "source": "switches"}));
        assert_eq!(view["profile"]["timeout"], json!({"value": 500, "source": "Nacos default"}));
        assert_eq!(view["profile"]["flapHalfLife"], json!({"value": 0, "source": "Muster default"}));
        let profile_view = view["profile"].as_object().unwrap();
        assert_eq!(profile_view.len(), 13);
        assert!(profile_view.values().all(|number| number["value"].is_number()), "{profile_view:?}");
    }

    fn snapshot() -> ServiceSnapshot {
        let instance = |(port, cluster, healthy, enabled): (u16, &str, bool, bool)| {
            Arc::new(Instance {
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
        let json = list_view(&snapshot, &QUERY, &explanation);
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
        let mut view = json!({});
        add_list_state(&mut view, &snapshot, &QUERY, snapshot.instances.iter().nth(2).unwrap());
        assert_eq!(view["effectiveHealthy"], true);
        assert_eq!(view["list"], json!({ "shown": true, "leftOutBy": null }));
        add_list_state(&mut view, &snapshot, &QUERY, snapshot.instances.iter().nth(3).unwrap());
        assert_eq!(view["list"], json!({ "shown": false, "leftOutBy": "disabled" }));
        assert_eq!(view["protection"]["of"], 3);
    }
}
