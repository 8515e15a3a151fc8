//! Text output of `muster explain subscriber`.

use super::health_name;
use super::instance::protection;
use crate::columns::{table, with_header};
use crate::output::pairs;
use muster_api::explain::{
    ExplainedInstance, ExplainedQuery, ExplainedSubscriber, FilterFault, FilterInputs, FilterStep,
    ListExplanation, ListStep, ListStepKind,
};
use muster_api::views::{ListServiceSummaries, PushDelivery};
use muster_command::service_client::ServiceClient;
use muster_command::warn;
use muster_core::verdicts::check_state::CheckState;

pub(super) fn as_text(ListExplanation { selection, subscriber, query, .. }: &ListExplanation) -> String {
    let mut rows = vec![
        vec!["subscriber".to_owned(), format!("{}, {}", subscriber.ip, subscribed(subscriber))],
        vec!["sees".into(), format!("{} of {}", selection.shown, selection.known)],
    ];
    if !selection.sites.is_empty() {
        let sites = selection.sites.join(", ");
        rows.push(vec!["site".into(), format!("these are the copies from {sites}; see `muster site list`")]);
    }
    rows.extend(subscriber.push.map(|push| vec!["push".into(), describe_push(push.state).into()]));
    for (index, step) in selection.steps.iter().enumerate() {
        rows.push(vec![format!("{}. {}", index + 1, step.step.as_str()), describe_step(step, query)]);
    }
    let instances = selection.instances.iter().map(instance);
    format!("{}\n\n{}", table(&rows), with_header(&["", "INSTANCE", "CLUSTER", "HEALTH", "LIST"], instances))
}

/// Names the services of the same name that have instances in another group or namespace. Providers and
/// consumers that differ in those are the commonest cause of an empty list.
pub(super) async fn warn_of_namesakes(client: &ServiceClient<'_>) {
    let request = ListServiceSummaries { search: Some(client.key.name().to_owned()), ..Default::default() };
    // The explanation's own request has reported errors.
    let Ok(found) = client.server.call(&request).await else { return };
    for service in found.data.services {
        let key = &service.name.0;
        if key.name() == client.key.name() && *key != client.key && service.health.total > 0 {
            warn(format!(
                "{:?} has instances in the group {:?} of the namespace {:?}; a subscriber gets only those of \
                 its own group and namespace",
                key.name(),
                key.group(),
                key.namespace()
            ));
        }
    }
}

fn subscribed(subscriber: &ExplainedSubscriber) -> String {
    let details = [("app", &subscriber.app), ("agent", &subscriber.agent)];
    let details = details.iter().filter(|(_, value)| !value.is_empty());
    let details: String = details.map(|(name, value)| format!(", {name} {value}")).collect();
    match &subscriber.member {
        Some(member) => format!("subscribed at member {member}{details}"),
        None if subscriber.subscriptions == 0 => format!("no subscription found{details}"),
        None => format!("subscribed{details}"),
    }
}

const fn describe_push(state: PushDelivery) -> &'static str {
    match state {
        PushDelivery::Acknowledged => "acknowledged",
        PushDelivery::Pending => "pending: it may still have an earlier list",
        PushDelivery::Failing => "failing: it does not acknowledge its pushes",
        PushDelivery::Unknown => "unknown",
    }
}

fn describe_step(step: &ListStep, query: &ExplainedQuery) -> String {
    let counts = format!("{} left, {} removed", step.left, step.left_out.unwrap_or(0));
    match (step.step, &step.filter) {
        (ListStepKind::Clusters, _) if query.clusters.trim().is_empty() => format!("{counts}: requested all"),
        (ListStepKind::Clusters, _) => format!("{counts}: requested {}", query.clusters),
        (ListStepKind::HeldBack, _) => format!("{counts}: new instances get no calls until their first pass"),
        (ListStepKind::Failing, _) => format!("{counts}: their check hides failing instances"),
        (ListStepKind::Unhealthy, _) if !query.healthy_only && step.left_out == Some(0) => {
            format!("{counts}: unhealthy instances were requested too")
        }
        (ListStepKind::Protection, _) => protection(step.protection.as_ref()),
        (ListStepKind::Filter, Some(step)) => format!("{counts}: {}", filter(step)),
        _ => counts,
    }
}

fn filter(step: &FilterStep) -> String {
    let mut text = format!("{} {} ({})", step.plugin, step.version, step.scope);
    let own = pairs(&step.connection_labels);
    let assigned = pairs(step.labels.iter().filter(|(name, _)| !step.connection_labels.contains_key(*name)));
    if own.is_empty() && assigned.is_empty() {
        text.push_str(", no labels");
    }
    if !assigned.is_empty() {
        let network = step.network.as_ref().map(|network| format!(" from {network}")).unwrap_or_default();
        text.push_str(&format!(", labels {assigned}{network}"));
    }
    if !own.is_empty() {
        text.push_str(&format!(", labels {own} from its connection"));
    }
    if !step.settings.is_empty() {
        text.push_str(&format!(", settings {}", pairs(&step.settings)));
    }
    text.extend(step.asked.as_ref().map(describe_inputs));
    if let Some(FilterFault { code, policy, last_answer_known }) = &step.fault {
        let last =
            if policy == "last" && !last_answer_known { ", and there is no previous result" } else { "" };
        text.push_str(&format!("; the filter failed ({code}): on-fault = {policy}{last}"));
    }
    if step.all { text + "; all" } else { text }
}

/// Describes the subscriber attributes that the filter read. Subscribers with the same values get the same
/// result.
fn describe_inputs(inputs: &FilterInputs) -> String {
    let attributes = [("address", &inputs.address), ("app", &inputs.app), ("agent", &inputs.agent)];
    let attributes =
        attributes.into_iter().filter(|(_, value)| value.is_some()).map(|(name, _)| name.to_owned());
    let labels = inputs
        .labels
        .iter()
        .map(|(key, value)| format!("label {key} ({})", value.as_deref().unwrap_or("none")));
    let all: Vec<String> = attributes.chain(labels).collect();
    if all.is_empty() {
        "; read no subscriber attributes".into()
    } else {
        format!("; read {}", all.join(", "))
    }
}

fn instance(instance: &ExplainedInstance) -> Vec<String> {
    let reported = health_name(instance.healthy);
    let shown = health_name(instance.shown_healthy == Some(true));
    let list = match instance.left_out_by {
        Some(step) => format!("out: {}", step.as_str()),
        None if reported != shown => format!("shown as {shown}"),
        None => "shown".to_owned(),
    };
    let is_pending = instance.healthy && instance.check_state == Some(CheckState::Pending);
    let health = if is_pending { "pending" } else { reported };
    let mark = if instance.shown { "*" } else { "" };
    let address = format!("{}:{}", instance.ip, instance.port);
    vec![mark.into(), address, instance.cluster_name.clone(), health.into(), list]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn data() -> ListExplanation {
        let instance = |port: u16, healthy: bool, removed_by: Option<&str>| {
            json!({"ip": "10.0.0.5", "port": port, "clusterName": "A", "healthy": healthy, "enabled": true,
                "shown": removed_by.is_none(), "shownHealthy": removed_by.is_none().then_some(true), "leftOutBy": removed_by})
        };
        let data = json!({
            "namespaceId": "public", "groupName": "DEFAULT_GROUP", "serviceName": "orders",
            "known": 4, "shown": 2, "query": {"clusters": "A", "healthyOnly": false},
            "subscriber": {"ip": "10.9.0.1", "app": "shop", "agent": "", "subscriptions": 1, "push": {"state": "pending", "since": 5}},
            "steps": [
                {"step": "clusters", "left": 4, "leftOut": 0},
                {"step": "disabled", "left": 3, "leftOut": 1},
                {"step": "unhealthy", "left": 3, "leftOut": 0},
                {"step": "protection", "left": 3, "mode": "nacos", "threshold": 0.8, "healthy": 2, "of": 3, "reached": true},
                {"step": "filter", "left": 2, "leftOut": 1, "plugin": "near", "version": "1.0.0",
                    "onFault": "last", "timeoutMillis": 200, "all": false,
                    "scope": "settings: everywhere", "labels": {"zone": "a"}, "network": "10.9.0.0/16",
                    "settings": {"key": "zone"}, "asked": {"address": null, "app": null, "agent": null, "labels": {"zone": "a"}}},
            ],
            "instances": [
                instance(1, true, None), instance(2, false, None), instance(3, true, Some("filter")),
                instance(4, true, Some("disabled")),
            ],
        });
        serde_json::from_value(data).unwrap()
    }

    #[test]
    fn output_has_a_line_per_step_and_instance() {
        let text = as_text(&data());
        for line in [
            "subscriber     10.9.0.1, subscribed, app shop",
            "sees           2 of 4",
            "push           pending: it may still have an earlier list",
            "1. clusters    4 left, 0 removed: requested A",
            "2. disabled    3 left, 1 removed",
            "4. protection  reached, all are shown as healthy: 2 of 3 count as healthy, threshold 0.80 \
             (nacos)",
            "5. filter      2 left, 1 removed: near 1.0.0 (settings: everywhere), labels zone=a from 10.9.0.0/16, settings key=zone; read label zone (a)",
            "*  10.0.0.5:2  A        unhealthy  shown as healthy",
            "   10.0.0.5:3  A        healthy    out: filter",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\nin\n{text}");
        }
    }

    #[test]
    fn filter_fault_is_shown_with_its_policy() {
        let mut data = data();
        data.selection.steps[4].filter.as_mut().unwrap().fault =
            Some(FilterFault { code: "plugin.trap".into(), policy: "last".into(), last_answer_known: false });
        let text = as_text(&data);
        assert!(
            text.contains(
                "the filter failed (plugin.trap): on-fault = last, and there is no previous result"
            ),
            "{text}"
        );
    }
}
