//! Text output of `muster explain instance`.

use super::{check_source, format_duration, health_name};
use crate::columns::{table, with_header};
use crate::output::pairs;
use crate::{origin, overrides};
use muster_api::explain::{
    CheckParameter, CheckProfile, InstanceExplanation, ListPresence, ListStepKind, ProbeState,
    ProtectionState, ThresholdComparison,
};
use muster_core::verdicts::check_state::{CheckState, NO_VERDICT_TIMEOUT};

/// The parameters that are durations.
const TIMES: [&str; 6] =
    ["first-delay", "first-spread", "flap-half-life", "max-interval", "min-interval", "timeout"];

pub(super) fn as_text(data: &InstanceExplanation) -> String {
    let mut rows = vec![
        row("instance", format!("{}:{} of cluster {}", data.ip, data.port, data.cluster_name)),
        row("origin", origin::describe(data.origin.as_ref())),
        row("health", health(data)),
    ];
    if !is_protected(data) {
        rows.push(row("lists", lists(data.list.as_ref())));
    }
    rows.extend(overrides::rows(data.overrides.as_ref(), data.registered.as_ref()));
    rows.extend([row("protection", protection(data.protection.as_ref())), row("checked", checked(data))]);
    if let (Some(source), Some(_)) = (&data.check_source, &data.checker) {
        rows.push(row("source", check_source(source)));
    }
    rows.extend(data.check_state.map(|state| row("state", check_state(state, data))));
    if !data.published_facts.is_empty() {
        let stale = if data.facts_stale {
            " (stale: the check is inconclusive, or this member cannot write)"
        } else {
            ""
        };
        rows.push(row("published", pairs(&data.published_facts) + stale));
    }
    if is_manual(data) {
        return table(&rows);
    }
    if let Some(probe) = &data.probe {
        rows.extend(verdicts(probe, data.time));
        rows.extend([row("counts", counts(data, probe)), row("damping", damping(&data.profile, probe))]);
    }
    if data.checker.is_none() {
        return table(&rows);
    }
    let parameters = data.profile.parameters().map(|(name, CheckParameter { value, source })| {
        let key = setting_key(name);
        let is_time = TIMES.contains(&key.as_str());
        vec![key, format!("{value}{}", if is_time { "ms" } else { "" }), source.clone()]
    });
    format!("{}\n\n{}", table(&rows), with_header(&["SETTING", "VALUE", "SOURCE"], parameters))
}

/// Converts the name of a parameter in JSON to its key in `[health]`.
fn setting_key(name: &str) -> String {
    let letter = |c: char| c.is_ascii_uppercase().then_some('-').into_iter().chain([c.to_ascii_lowercase()]);
    name.chars().flat_map(letter).collect()
}

fn row(name: &str, text: String) -> Vec<String> {
    vec![name.to_owned(), text]
}

/// Returns whether clients get the instance as healthy only because of the protection threshold
/// or for lack of a replacement.
fn is_protected(data: &InstanceExplanation) -> bool {
    !data.healthy && data.effective_healthy == Some(true) && data.list.as_ref().is_some_and(|list| list.shown)
}

fn health(data: &InstanceExplanation) -> String {
    if data.standby {
        return "standby: its check rejects it as a replica".into();
    }
    if data.unready {
        return "unready: it has only failed; clients still get it, because no instance passes".into();
    }
    if !is_protected(data) {
        return health_name(data.healthy).to_owned();
    }
    if data.spared {
        return "unhealthy; clients still get it, because no passing instance replaces it".into();
    }
    let cause = match data.protection.as_ref().and_then(|protection| protection.comparison.as_ref()) {
        None | Some(ThresholdComparison { healthy: 0, .. }) => "no instance is healthy",
        Some(_) => "too few instances are healthy",
    };
    format!("unhealthy; clients still get it, because {cause} (protection threshold)")
}

fn check_state(state: CheckState, data: &InstanceExplanation) -> String {
    match state {
        CheckState::Pending if data.unverified => {
            format!("pending: its check has given no verdict for {} s", NO_VERDICT_TIMEOUT.0 / 1_000)
        }
        CheckState::Pending => "pending: it has not passed since it registered, or its check changed".into(),
        CheckState::Passing => "passing".into(),
        CheckState::Failing => "failing".into(),
        CheckState::Unknown => "unknown".into(),
    }
}

fn lists(list: Option<&ListPresence>) -> String {
    match list {
        Some(ListPresence { shown: true, .. }) => "shown".into(),
        Some(ListPresence { left_out_by: Some(ListStepKind::HeldBack), .. }) => {
            "not shown: held back until its first pass".into()
        }
        Some(ListPresence { left_out_by: Some(ListStepKind::Sites), .. }) => {
            "not shown: another site takes the calls".into()
        }
        Some(ListPresence { left_out_by: Some(step), .. }) => format!("not shown: {}", step.as_str()),
        _ => "not published yet".into(),
    }
}

/// Describes the protection threshold. Also used for subscribers.
pub(super) fn protection(protection: Option<&ProtectionState>) -> String {
    let Some(ProtectionState { mode, reached, comparison: Some(comparison) }) = protection else {
        return format!("not evaluated ({})", protection.map_or("none", |protection| &protection.mode));
    };
    let ThresholdComparison { threshold, healthy, of } = comparison;
    let compared = format!("{healthy} of {of} count as healthy, threshold {threshold:.2} ({mode})");
    if *reached { format!("reached, all are shown as healthy: {compared}") } else { compared }
}

fn is_manual(data: &InstanceExplanation) -> bool {
    data.checker.as_deref() == Some("NONE")
}

fn checked(data: &InstanceExplanation) -> String {
    if let Some(source) = origin::source(data.origin.as_ref()) {
        return format!("by {source}");
    }
    if origin::lacks_client(data.origin.as_ref()) && data.checker.is_none() {
        return "no, it keeps its last health while its client may return".into();
    }
    if is_manual(data) {
        return "no, its check is NONE; change its health with `muster instance set-health`".into();
    }
    let mut text = format!("by {}", data.checker.as_deref().unwrap_or("its client"));
    text.extend(data.check_port.map(|port| format!(" on port {port}")));
    text.extend(data.skipped_batch.then_some(" only, because its check skips batches"));
    if let Some(probe) = &data.probe {
        text.push_str(&format!(", every {}", format_duration(probe.interval_millis)));
    } else if let Some(silent) = data.silent_millis.filter(|_| data.checker.is_none()) {
        text.push_str(&format!("; last heartbeat {} ago", format_duration(silent)));
    }
    match &data.judged_by {
        Some(member) => format!("{text}; member {member} is responsible"),
        None if !data.judged_here => format!("{text}; no reachable member holds its connection"),
        None => text,
    }
}

/// Returns rows for the recent verdict streaks, newest first, and the latest message.
fn verdicts(probe: &ProbeState, now: u64) -> Vec<Vec<String>> {
    let ago = |at: u64| format_duration(now.saturating_sub(at));
    let mut rows = Vec::new();
    for streak in &probe.history {
        let times = match streak.count {
            1 => format!("once, {} ago", ago(streak.until)),
            count => format!("{count} times, {} to {} ago", ago(streak.since), ago(streak.until)),
        };
        let name = if rows.is_empty() { "verdicts" } else { "" };
        rows.push(row(name, format!("{} {} {times}", streak.outcome.0, streak.code)));
    }
    if rows.is_empty() {
        rows.push(row("verdicts", "none yet".into()));
    } else if let Some(last) = probe.last.as_ref().filter(|last| !last.message.is_empty()) {
        rows.push(row("", format!("last message: {}", last.message)));
    }
    if let Some(last) = probe.last.as_ref().filter(|last| !last.facts.is_empty()) {
        rows.push(row("facts", pairs(&last.facts)));
    }
    rows
}

fn counts(data: &InstanceExplanation, probe: &ProbeState) -> String {
    if data.healthy && data.check_state == Some(CheckState::Pending) && probe.failures == 0 {
        // The failures of a starting instance are not counted.
        "one pass needed".into()
    } else if data.healthy {
        format!("{} of {} failures needed to become unhealthy", probe.failures, data.profile.fall.value)
    } else {
        format!("{} of {} passes needed to become healthy", probe.passes, data.profile.rise.value)
    }
}

fn damping(profile: &CheckProfile, probe: &ProbeState) -> String {
    if profile.flap_half_life.value.as_u64() == Some(0) {
        return "off".into();
    }
    let penalty = probe.damping.penalty;
    let suppress = &profile.flap_suppress.value;
    let reuse = &profile.flap_reuse.value;
    match probe.damping.held_for_millis {
        Some(remaining) => format!(
            "held unhealthy for {} more if it stays stable: penalty {penalty:.2}, released below {reuse}",
            format_duration(remaining)
        ),
        None => format!("not held: penalty {penalty:.2}, threshold {suppress}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn data() -> InstanceExplanation {
        let number = |value: Value| json!({"value": value, "source": "switches"});
        let one = number(json!(1));
        let data = json!({
            "ip": "10.0.0.5", "port": 3306, "clusterName": "DEFAULT", "healthy": false, "enabled": true,
            "ephemeral": false, "time": 100_000, "judgedHere": true, "checker": "TCP", "silentMillis": 5,
            "effectiveHealthy": true, "list": {"shown": true, "leftOutBy": null},
            "protection": {"mode": "nacos", "threshold": 0.5, "healthy": 1, "of": 3, "reached": true},
            "profile": {
                "rise": number(json!(3)), "flapHalfLife": number(json!(60_000)), "flapSuppress": number(json!(2.5)),
                "flapReuse": number(json!(1.0)), "fall": one, "minInterval": one, "maxInterval": one, "factor": one,
                "timeout": one, "firstDelay": one, "firstSpread": one, "jitter": one, "secondOpinions": one,
            },
            "probe": {
                "passes": 1, "failures": 0, "intervalMillis": 1_000,
                "runs": 5, "inconclusive": 0, "latenessMillis": 0, "contested": 0,
                "history": [
                    {"outcome": "passed", "code": "tcp.connected", "count": 1, "since": 99_000, "until": 99_000},
                    {"outcome": "failed", "code": "tcp.timed-out", "count": 4, "since": 90_000, "until": 97_500},
                ],
                "last": {"time": 99_000, "outcome": "passed", "code": "tcp.connected", "message": "connected",
                    "facts": {"lag": "0", "role": "primary"}},
                "damping": {"held": true, "penalty": 2.61, "heldForMillis": 83_000},
            },
        });
        serde_json::from_value(data).unwrap()
    }

    #[test]
    fn output_explains_the_health_state() {
        let text = as_text(&data());
        for line in [
            "instance    10.0.0.5:3306 of cluster DEFAULT",
            "health      unhealthy; clients still get it, because too few instances are healthy (protection threshold)",
            "protection  reached, all are shown as healthy: 1 of 3 count as healthy, threshold 0.50 (nacos)",
            "checked     by TCP, every 1.0 s",
            "verdicts    passed tcp.connected once, 1.0 s ago",
            "            failed tcp.timed-out 4 times, 10.0 s to 2.5 s ago",
            "            last message: connected",
            "facts       lag=0 role=primary",
            "counts      1 of 3 passes needed to become healthy",
            "damping     held unhealthy for 83.0 s more if it stays stable: penalty 2.61, released below 1.0",
            "rise             3        switches",
            "flap-half-life   60000ms  switches",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\nin\n{text}");
        }
    }

    #[test]
    fn heartbeat_instance_has_no_health_check() {
        let text = as_text(&InstanceExplanation {
            checker: None,
            judged_here: false,
            silent_millis: Some(4_200),
            probe: None,
            list: Some(ListPresence { shown: false, left_out_by: Some(ListStepKind::Disabled) }),
            protection: Some(ProtectionState { mode: "nacos".into(), reached: false, comparison: None }),
            ..data()
        });
        assert!(text.contains("by its client; last heartbeat 4.2 s ago; no reachable member"), "{text}");
        assert!(text.contains("not shown: disabled") && text.contains("not evaluated (nacos)"), "{text}");
        let mut named = InstanceExplanation { judged_by: Some("127.0.0.2:8848".into()), ..data() };
        assert_eq!(checked(&named), "by TCP, every 1.0 s; member 127.0.0.2:8848 is responsible");
        named.probe = None;
        assert_eq!(checked(&named), "by TCP; member 127.0.0.2:8848 is responsible");
    }
}
