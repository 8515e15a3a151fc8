//! Text output of `muster explain instance`.

use super::{check_source, display_value, format_duration, table};
use crate::overrides::{self, InstanceOverrides, InstanceValues};
use serde::Deserialize;
use serde_json::Value;

pub(super) fn as_text(data: &Value) -> String {
    let mut rows = vec![
        row(
            "instance",
            format!(
                "{}:{} of cluster {}",
                display_value(&data["ip"]),
                data["port"],
                display_value(&data["clusterName"])
            ),
        ),
        row("health", health(data)),
    ];
    if !is_protected(data) {
        rows.push(row("lists", lists(data)));
    }
    rows.extend(overrides::rows(
        InstanceOverrides::deserialize(&data["overrides"]).ok().as_ref(),
        InstanceValues::deserialize(&data["registered"]).ok().as_ref(),
    ));
    rows.extend([row("protection", protection(&data["protection"])), row("checked", checked(data))]);
    if data["checkSource"].is_object() && !data["checker"].is_null() {
        rows.push(row("source", check_source(&data["checkSource"])));
    }
    rows.extend(published_facts(data).map(|text| row("published", text)));
    let probe = &data["probe"];
    if probe.is_object() {
        rows.extend(verdicts(data));
        rows.push(row("counts", counts(data)));
        rows.push(row("damping", damping(data)));
    }
    let parameters = data["profile"].as_object().into_iter().flatten();
    let number = |(name, number): (&String, &Value)| {
        vec![format!("  {name}"), display_value(&number["value"]), display_value(&number["source"])]
    };
    let parameters: Vec<_> = parameters.map(number).collect();
    if data["checker"].is_null() {
        return table(&rows);
    }
    format!("{}\n\nparameters (times in ms)\n{}", table(&rows), table(&parameters))
}

fn row(name: &str, text: String) -> Vec<String> {
    vec![name.to_owned(), text]
}

fn published_facts(data: &Value) -> Option<String> {
    let facts = data["publishedFacts"].as_object().filter(|facts| !facts.is_empty())?;
    let facts: Vec<_> =
        facts.iter().map(|(name, value)| format!("{name}={}", display_value(value))).collect();
    let stale = if data["factsStale"] == true {
        " (stale: the check is inconclusive, or this member cannot write)"
    } else {
        ""
    };
    Some(format!("{}{stale}", facts.join(" ")))
}

/// Returns whether clients get the instance as healthy only because of the protection threshold.
fn is_protected(data: &Value) -> bool {
    data["healthy"] == false && data["effectiveHealthy"] == true && data["list"]["shown"] == true
}

fn health(data: &Value) -> String {
    if !is_protected(data) {
        return if data["healthy"] == true { "healthy" } else { "unhealthy" }.to_owned();
    }
    let cause = match number(&data["protection"]["healthy"]) {
        0 => "no instance is healthy",
        _ => "too few instances are healthy",
    };
    format!("unhealthy; clients still get it, because {cause} (protection threshold)")
}

fn lists(data: &Value) -> String {
    match (&data["list"]["shown"], &data["list"]["leftOutBy"]) {
        (Value::Bool(true), _) => "shown".into(),
        (Value::Bool(false), Value::String(step)) => format!("not shown: {step}"),
        _ => "not published yet".into(),
    }
}

/// Describes the protection threshold. Also used for subscribers.
pub(super) fn protection(protection: &Value) -> String {
    if protection["threshold"].is_null() {
        return format!("not evaluated ({})", display_value(&protection["mode"]));
    }
    let compared = format!(
        "{} of {} are healthy, threshold {:.2} ({})",
        protection["healthy"],
        protection["of"],
        protection["threshold"].as_f64().unwrap_or(0.0),
        display_value(&protection["mode"])
    );
    if protection["reached"] == true {
        format!("reached, all are shown as healthy: {compared}")
    } else {
        compared
    }
}

fn checked(data: &Value) -> String {
    let mut text = match &data["checker"] {
        Value::Null => "by its client".to_owned(),
        checker => format!("by {}", display_value(checker)),
    };
    if let Some(interval) = data["probe"]["intervalMillis"].as_u64() {
        text.push_str(&format!(", every {}", format_duration(interval)));
    } else if let Some(silent) = data["silentMillis"].as_u64().filter(|_| data["checker"].is_null()) {
        text.push_str(&format!("; last heartbeat {} ago", format_duration(silent)));
    }
    match data["judgedBy"].as_str() {
        Some(member) => format!("{text}; member {member} is responsible"),
        None if data["judgedHere"] == false => format!("{text}; no reachable member holds its connection"),
        None => text,
    }
}

/// Returns rows for the recent verdict streaks, newest first, and the latest message.
fn verdicts(data: &Value) -> Vec<Vec<String>> {
    let now = number(&data["time"]);
    let ago = |at: &Value| format_duration(now.saturating_sub(number(at)));
    let probe = &data["probe"];
    let mut rows = Vec::new();
    for streak in probe["history"].as_array().into_iter().flatten() {
        let times = match number(&streak["count"]) {
            1 => format!("once, {} ago", ago(&streak["until"])),
            count => format!("{count} times, {} to {} ago", ago(&streak["since"]), ago(&streak["until"])),
        };
        let name = if rows.is_empty() { "verdicts" } else { "" };
        rows.push(row(
            name,
            format!("{} {} {times}", display_value(&streak["outcome"]), display_value(&streak["code"])),
        ));
    }
    if rows.is_empty() {
        rows.push(row("verdicts", "none yet".into()));
    } else if let Some(message) = probe["last"]["message"].as_str().filter(|message| !message.is_empty()) {
        rows.push(row("", format!("last message: {message}")));
    }
    let facts = probe["last"]["facts"].as_object().into_iter().flatten();
    let facts: Vec<String> = facts.map(|(key, value)| format!("{key}={}", display_value(value))).collect();
    if !facts.is_empty() {
        rows.push(row("facts", facts.join(" ")));
    }
    rows
}

fn counts(data: &Value) -> String {
    let probe = &data["probe"];
    let needed = |name: &str| data["profile"][name]["value"].to_string();
    if data["healthy"] == true {
        format!("{} of {} failures needed to become unhealthy", probe["failures"], needed("fall"))
    } else {
        format!("{} of {} passes needed to become healthy", probe["passes"], needed("rise"))
    }
}

fn damping(data: &Value) -> String {
    if number(&data["profile"]["flapHalfLife"]["value"]) == 0 {
        return "off".into();
    }
    let damping = &data["probe"]["damping"];
    let penalty = damping["penalty"].as_f64().unwrap_or(0.0);
    let (suppress, reuse) =
        (&data["profile"]["flapSuppress"]["value"], &data["profile"]["flapReuse"]["value"]);
    match damping["heldForMillis"].as_u64() {
        Some(remaining) => format!(
            "held unhealthy for {} more if it stays stable: penalty {penalty:.2}, released below {reuse}",
            format_duration(remaining)
        ),
        None => format!("not held: penalty {penalty:.2}, threshold {suppress}"),
    }
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn output_explains_the_health_state() {
        let number = |value: Value| json!({"value": value, "source": "switches"});
        let data = json!({
            "ip": "10.0.0.5", "port": 3306, "clusterName": "DEFAULT", "healthy": false, "enabled": true,
            "ephemeral": false, "time": 100_000, "judgedHere": true, "checker": "TCP", "silentMillis": 5,
            "effectiveHealthy": true, "list": {"shown": true, "leftOutBy": null},
            "protection": {"mode": "nacos", "threshold": 0.5, "healthy": 1, "of": 3, "reached": true},
            "profile": {
                "rise": number(json!(3)), "flapHalfLife": number(json!(60_000)), "flapSuppress": number(json!(2.5)),
                "flapReuse": number(json!(1.0)),
            },
            "probe": {
                "passes": 1, "failures": 0, "intervalMillis": 1_000,
                "history": [
                    {"outcome": "passed", "code": "tcp.connected", "count": 1, "since": 99_000, "until": 99_000},
                    {"outcome": "failed", "code": "tcp.timed-out", "count": 4, "since": 90_000, "until": 97_500},
                ],
                "last": {"message": "connected", "facts": {"lag": "0", "role": "primary"}},
                "damping": {"held": true, "penalty": 2.61, "heldForMillis": 83_000},
            },
        });
        let text = as_text(&data);
        for line in [
            "instance    10.0.0.5:3306 of cluster DEFAULT",
            "health      unhealthy; clients still get it, because too few instances are healthy (protection threshold)",
            "overrides   unknown: the node runs an older release",
            "protection  reached, all are shown as healthy: 1 of 3 are healthy, threshold 0.50 (nacos)",
            "checked     by TCP, every 1.0 s",
            "verdicts    passed tcp.connected once, 1.0 s ago",
            "            failed tcp.timed-out 4 times, 10.0 s to 2.5 s ago",
            "            last message: connected",
            "facts       lag=0 role=primary",
            "counts      1 of 3 passes needed to become healthy",
            "damping     held unhealthy for 83.0 s more if it stays stable: penalty 2.61, released below 1.0",
            "  rise          3      switches",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\nin\n{text}");
        }
    }

    #[test]
    fn heartbeat_instance_has_no_health_check() {
        let data = json!({
            "ip": "10.0.0.5", "port": 80, "clusterName": "A", "healthy": true, "checker": null, "judgedHere": false,
            "silentMillis": 4_200, "probe": null, "profile": {}, "effectiveHealthy": true,
            "list": {"shown": false, "leftOutBy": "disabled"}, "protection": {"mode": "nacos", "reached": false},
        });
        let text = as_text(&data);
        assert!(text.contains("by its client; last heartbeat 4.2 s ago; no reachable member"), "{text}");
        let mut named =
            json!({"judgedBy": "127.0.0.2:8848", "checker": "TCP", "probe": {"intervalMillis": 5_000}});
        assert_eq!(checked(&named), "by TCP, every 5.0 s; member 127.0.0.2:8848 is responsible");
        named["probe"] = Value::Null;
        assert_eq!(checked(&named), "by TCP; member 127.0.0.2:8848 is responsible");
        assert!(text.contains("not shown: disabled") && text.contains("not evaluated (nacos)"), "{text}");
    }
}
