//! Text output of `muster explain subscriber`.

use super::instance::protection;
use super::{display_value, table};
use serde_json::Value;

pub(super) fn as_text(data: &Value) -> String {
    let subscriber = &data["subscriber"];
    let mut rows = vec![vec![
        "subscriber".to_owned(),
        format!("{}, {}", display_value(&subscriber["ip"]), subscribed(subscriber)),
    ]];
    let steps = data["steps"].as_array().map(Vec::as_slice).unwrap_or_default();
    rows.push(vec!["sees".into(), format!("{} of {}", data["shown"], data["known"])]);
    for (index, step) in steps.iter().enumerate() {
        rows.push(vec![
            format!("{}. {}", index + 1, display_value(&step["step"])),
            describe_step(step, &data["query"]),
        ]);
    }
    let mut instances = vec![["", "instance", "cluster", "health", "list"].map(str::to_owned).to_vec()];
    instances.extend(data["instances"].as_array().into_iter().flatten().map(instance));
    format!("{}\n\n{}", table(&rows), table(&instances))
}

fn subscribed(subscriber: &Value) -> String {
    let details = [("app", &subscriber["app"]), ("agent", &subscriber["agent"])];
    let details = details.iter().filter(|(_, value)| value.as_str().is_some_and(|text| !text.is_empty()));
    let details: String = details.map(|(name, value)| format!(", {name} {}", display_value(value))).collect();
    match subscriber["member"].as_str() {
        Some(member) => format!("subscribed at member {member}{details}"),
        None if subscriber["subscriptions"] == 0 => format!("no subscription found{details}"),
        None => format!("subscribed{details}"),
    }
}

fn describe_step(step: &Value, query: &Value) -> String {
    let counts = format!("{} left, {} removed", step["left"], step["leftOut"]);
    match step["step"].as_str() {
        Some("clusters") => match query["clusters"].as_str().filter(|names| !names.trim().is_empty()) {
            Some(names) => format!("{counts}: requested {names}"),
            None => format!("{counts}: requested all"),
        },
        Some("unhealthy") if query["healthyOnly"] == false => {
            format!("{counts}: unhealthy instances were requested too")
        }
        Some("protection") => protection(step),
        Some("filter") => format!("{counts}: {}", filter(step)),
        _ => counts,
    }
}

fn filter(step: &Value) -> String {
    let mut text = format!(
        "{} {} ({})",
        display_value(&step["plugin"]),
        display_value(&step["version"]),
        display_value(&step["scope"])
    );
    let (own, mut assigned) = (&step["connectionLabels"], step["labels"].clone());
    if let Some(assigned) = assigned.as_object_mut() {
        assigned.retain(|name, _| own[name].is_null());
    }
    let (own, assigned) = (pairs(own), pairs(&assigned));
    if own.is_empty() && assigned.is_empty() {
        text.push_str(", no labels");
    }
    if !assigned.is_empty() {
        let network = step["network"].as_str().map(|network| format!(" from {network}")).unwrap_or_default();
        text.push_str(&format!(", labels {assigned}{network}"));
    }
    if !own.is_empty() {
        text.push_str(&format!(", labels {own} from its connection"));
    }
    let settings = pairs(&step["settings"]);
    if !settings.is_empty() {
        text.push_str(&format!(", settings {settings}"));
    }
    match &step["fault"] {
        Value::Null => text.push_str(&describe_inputs(&step["asked"])),
        fault => {
            let last = match (&fault["policy"], &fault["lastAnswerKnown"]) {
                (Value::String(policy), Value::Bool(false)) if policy == "last" => {
                    ", and there is no previous result"
                }
                _ => "",
            };
            let (code, policy) = (display_value(&fault["code"]), display_value(&fault["policy"]));
            text.push_str(&format!("; the filter failed ({code}): on-fault = {policy}{last}"));
        }
    }
    if step["all"] == true { text + "; all" } else { text }
}

/// Describes the subscriber attributes that the filter read. Subscribers with the same values get the same
/// result.
fn describe_inputs(inputs: &Value) -> String {
    let attributes =
        ["address", "app", "agent"].into_iter().filter(|name| !inputs[*name].is_null()).map(str::to_owned);
    let labels = inputs["labels"].as_object().into_iter().flatten();
    let labels = labels.map(|(key, value)| match value {
        Value::Null => format!("label {key} (none)"),
        value => format!("label {key} ({})", display_value(value)),
    });
    let all: Vec<String> = attributes.chain(labels).collect();
    if all.is_empty() {
        "; read no subscriber attributes".into()
    } else {
        format!("; read {}", all.join(", "))
    }
}

fn pairs(map: &Value) -> String {
    let pairs =
        map.as_object().into_iter().flatten().map(|(key, value)| format!("{key}={}", display_value(value)));
    pairs.collect::<Vec<_>>().join(" ")
}

fn instance(instance: &Value) -> Vec<String> {
    let health_label = |healthy: &Value| if healthy == true { "healthy" } else { "unhealthy" };
    let (reported, shown) = (health_label(&instance["healthy"]), health_label(&instance["shownHealthy"]));
    let list = match &instance["leftOutBy"] {
        Value::String(step) => format!("out: {step}"),
        _ if reported != shown => format!("shown as {shown}"),
        _ => "shown".to_owned(),
    };
    let mark = if instance["shown"] == true { "*" } else { "" };
    let address = format!("{}:{}", display_value(&instance["ip"]), instance["port"]);
    vec![mark.into(), address, display_value(&instance["clusterName"]), reported.into(), list]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn data() -> Value {
        let instance = |port: u16, healthy: bool, removed_by: Option<&str>| {
            json!({"ip": "10.0.0.5", "port": port, "clusterName": "A", "healthy": healthy, "enabled": true,
                "shown": removed_by.is_none(), "shownHealthy": removed_by.is_none().then_some(true), "leftOutBy": removed_by})
        };
        json!({
            "known": 4, "shown": 2, "query": {"clusters": "A", "healthyOnly": false},
            "subscriber": {"ip": "10.9.0.1", "app": "shop", "agent": "", "subscriptions": 1},
            "steps": [
                {"step": "clusters", "left": 4, "leftOut": 0},
                {"step": "disabled", "left": 3, "leftOut": 1},
                {"step": "unhealthy", "left": 3, "leftOut": 0},
                {"step": "protection", "mode": "nacos", "threshold": 0.8, "healthy": 2, "of": 3, "reached": true},
                {"step": "filter", "left": 2, "leftOut": 1, "plugin": "near", "version": "1.0.0",
                    "scope": "settings: everywhere", "labels": {"zone": "a"}, "network": "10.9.0.0/16",
                    "settings": {"key": "zone"}, "asked": {"address": null, "app": null, "agent": null, "labels": {"zone": "a"}}},
            ],
            "instances": [
                instance(1, true, None), instance(2, false, None), instance(3, true, Some("filter")),
                instance(4, true, Some("disabled")),
            ],
        })
    }

    #[test]
    fn output_has_a_line_per_step_and_instance() {
        let text = as_text(&data());
        for line in [
            "subscriber     10.9.0.1, subscribed, app shop",
            "sees           2 of 4",
            "1. clusters    4 left, 0 removed: requested A",
            "2. disabled    3 left, 1 removed",
            "4. protection  reached, all are shown as healthy: 2 of 3 are healthy, threshold 0.80 (nacos)",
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
        data["steps"][4]["fault"] =
            json!({"code": "plugin.trap", "policy": "last", "lastAnswerKnown": false});
        let text = as_text(&data);
        assert!(
            text.contains(
                "the filter failed (plugin.trap): on-fault = last, and there is no previous result"
            ),
            "{text}"
        );
    }
}
