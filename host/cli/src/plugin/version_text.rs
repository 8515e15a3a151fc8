//! Formats the versions and the rollout of a plugin for the terminal.

use super::super::backup::date;
use crate::escaped;
use muster_core::rollout::{Difference, MAX_DIFFERENCES};
use serde_json::Value;

/// Maximum number of earlier versions to show, besides the previous one.
const MAX_EARLIER_VERSIONS: usize = 1;

pub(super) fn all_as_text(plugins: &Value) -> String {
    plugins.as_array().into_iter().flatten().map(as_text).collect::<Vec<_>>().join("\n")
}

/// Formats each member with its plugins or its error.
pub(super) fn members_as_text(members: &Value) -> String {
    let member = |entry: &Value| {
        let heading =
            format!("member {} ({})", display_value(&entry["member"]), display_value(&entry["state"]));
        let plugins = match entry["error"].as_str() {
            Some(error) => format!("{error}\n"),
            None => all_as_text(&entry["plugins"]) + "\n",
        };
        plugins.lines().fold(heading, |text, line| text + "\n  " + line)
    };
    members.as_array().into_iter().flatten().map(member).collect::<Vec<_>>().join("\n")
}

/// Formats a version's rollout history, one line per event. Older nodes report none.
pub(super) fn history_lines(version: &Value) -> Vec<String> {
    let line = |event: &Value| {
        format!("{}  {}", date(event["time"].as_u64().unwrap_or_default()), display_value(&event["text"]))
    };
    version["story"].as_array().into_iter().flatten().map(line).collect()
}

/// Describes what a rollout is waiting for. The text does not change with the progress.
pub(super) fn waiting_for(rollout: &Value) -> String {
    awaited(rollout).map(|(text, _)| format!("    waiting for {text}")).unwrap_or_default()
}

/// Returns what a rollout is waiting for, and how many of them it has if they are counted.
fn awaited(rollout: &Value) -> Option<(&str, Option<&str>)> {
    let text = rollout["waitsFor"].as_str()?;
    let counted = text.split_once(" of ").filter(|(count, _)| count.bytes().all(|c| c.is_ascii_digit()));
    Some(counted.map_or((text, None), |(count, rest)| (rest, Some(count))))
}

/// Lists the differences of a paused candidate, and the commands that decide. `arguments` select the plugin.
pub(super) fn decision_lines(rollout: &Value, arguments: &str) -> Vec<String> {
    let mut lines = vec!["With the new version:".to_owned()];
    let differences = rollout["differences"].as_array().map(Vec::as_slice).unwrap_or_default();
    for value in differences {
        let value = escaped(value);
        // A newer node may report a kind that this program does not know.
        let Ok(difference) = serde_json::from_value::<Difference>(value.clone()) else {
            lines.push(format!("  {value}"));
            continue;
        };
        lines.push(format!("  {}", difference.headline()));
        if let Some((active, candidate)) = difference.verdicts() {
            lines.extend([
                format!("      active version: {active}"),
                format!("      new version:    {candidate}"),
            ]);
        }
    }
    if differences.len() >= MAX_DIFFERENCES {
        lines.push(format!("  Only the first {MAX_DIFFERENCES} differences are listed."));
    }
    lines.push(format!("If that is intended:  muster plugin accept {arguments}"));
    lines.push(format!("Otherwise:            muster plugin rollback {arguments}"));
    lines
}

/// Describes the stage of a rollout, its progress and how long it may take.
fn rollout_lines(plugin: &Value) -> Vec<String> {
    let rollout = &plugin["rollout"];
    let summary = match rollout["stage"].as_str().unwrap_or_default() {
        "paused" => {
            let heading = "paused: the new version differs from the active one".to_owned();
            return [vec![heading], decision_lines(rollout, &display_value(&plugin["name"]))].concat();
        }
        "received" => "verifying the new version",
        "verified" => "compiling the new version",
        "compiled" | "validated" => "validating the new version",
        stage => stage,
    };
    let waiting = awaited(rollout).map(|(text, count)| {
        format!(": waiting for {text}{}", count.map(|count| format!(" ({count} so far)")).unwrap_or_default())
    });
    let mut lines = vec![format!("{summary}{}", waiting.unwrap_or_default())];
    let count = |key: &str| rollout[key].as_u64().unwrap_or_default();
    let (compared, disagreed) = (count("agreed") + count("disagreed"), count("disagreed"));
    if compared > 0 {
        let accepted = if rollout["accepted"] == true { "; differences are accepted" } else { "" };
        lines.push(format!("{disagreed} of {compared} compared results differ{accepted}"));
    }
    if let Some(millis) = rollout["remainingMillis"].as_u64().filter(|_| rollout["quiet"] != true) {
        let end = if rollout["stage"] == "probation" { "probation ends" } else { "active" };
        lines.push(format!("{end} in about {} s", millis.div_ceil(1000).max(1)));
    }
    lines
}

pub(super) fn rollback_reason(failed: &Value) -> String {
    let example = failed["example"].as_str().map(|text| format!(" ({text})")).unwrap_or_default();
    format!(
        "rolled back in {}: {}{example}",
        display_value(&failed["stage"]),
        display_value(&failed["message"])
    )
}

/// Formats the versions and rollout of one plugin.
pub(super) fn as_text(plugin: &Value) -> String {
    let mut text = format!("{} {}", display_value(&plugin["kind"]), display_value(&plugin["name"]));
    let mut add = |label: &str, heading: &str, details: &[String]| {
        text.push_str(format!("\n  {label:<12} {heading}").trim_end());
        details.iter().for_each(|line| text.extend(["\n      ", line]));
    };
    for version in plugin["versions"].as_array().into_iter().flatten() {
        let (state, history) = (display_value(&version["state"]), history_lines(version));
        let number = version["version"].as_str().unwrap_or_default();
        let (label, summary) = match state.as_str() {
            "failed" | "withdrawn" if !history.is_empty() => ("rolled back", number.to_owned()),
            // Older nodes report only the latest failure.
            "failed" if version["failed"].is_null() => ("rolled back", rollback_reason(&plugin["failed"])),
            "failed" | "withdrawn" => ("rolled back", rollback_reason(&version["failed"])),
            state if version["calls"].is_null() => (state, number.to_owned()),
            state => (state, format!("{number}, {}", call_statistics(version))),
        };
        add(label, &format!("{}  {summary}", short_digest(&version["sha256"])), &history);
    }
    let former = plugin["former"].as_array().into_iter().flatten();
    let is_previous =
        |version: &&Value| plugin["hasPrevious"] == true && version["sha256"] == plugin["previous"];
    let heading = |version: &Value| {
        format!("{}  {}", short_digest(&version["sha256"]), display_value(&version["version"]))
    };
    match former.clone().find(is_previous) {
        Some(previous) => add("previous", &heading(previous), &history_lines(previous)),
        None if plugin["hasPrevious"] == true => add("previous", &short_digest(&plugin["previous"]), &[]),
        None => {}
    }
    for version in former.filter(|version| !is_previous(version)).take(MAX_EARLIER_VERSIONS) {
        add("earlier", &heading(version), &history_lines(version));
    }
    if let Some((summary, details)) =
        rollout_lines(plugin).split_first().filter(|_| !plugin["rollout"].is_null())
    {
        add("rollout", summary, details);
    }
    text
}

fn call_statistics(version: &Value) -> String {
    let faults: u64 =
        version["faults"].as_object().into_iter().flatten().filter_map(|(_, count)| count.as_u64()).sum();
    let scaled = |key: &str, unit: f64| version[key].as_f64().unwrap_or_default() / unit;
    if version["calls"] == 0 {
        return "no calls yet".into();
    }
    format!(
        "{} calls, {faults} faults, median {:.2} ms, p99 {:.2} ms, CPU {} ms, memory {:.1} MiB",
        version["calls"],
        scaled("p50Micros", 1000.0),
        scaled("p99Micros", 1000.0),
        version["cpuMillis"],
        scaled("memoryBytes", 1024.0 * 1024.0),
    )
}

fn short_digest(sha256: &Value) -> String {
    sha256.as_str().map_or_else(|| "bundled     ".into(), |text| text.chars().take(12).collect())
}

pub(super) fn display_value(value: &Value) -> String {
    match value {
        Value::Null => "-".into(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn unreachable_member_is_listed_with_its_error() {
        let plugin = json!({"kind": "health-check", "name": "PING", "versions": []});
        let members = json!([
            {"member": "10.0.0.1:8848", "state": "UP", "plugins": [plugin], "error": null},
            {"member": "10.0.0.2:8848", "state": "DOWN", "plugins": null, "error": "it is not reached"},
        ]);
        let text = "member 10.0.0.1:8848 (UP)\n  health-check PING\nmember 10.0.0.2:8848 (DOWN)\n  it is not reached";
        assert_eq!(members_as_text(&members), text);
    }

    #[test]
    fn output_shows_versions_and_rollout_progress() {
        let version = |state: &str, sha: &str| {
            json!({"state": state, "sha256": sha.repeat(16), "version": "1.2.0", "calls": 7,
                "faults": {"plugin.trap": 2}, "p50Micros": 90, "p99Micros": 900, "cpuMillis": 3, "memoryBytes": 2 << 20})
        };
        let data = json!({
            "kind": "health-check", "name": "PING", "hasPrevious": true, "previous": null,
            "versions": [version("active", "abcd"), version("shadow", "0123"), version("failed", "9876")],
            "rollout": {"stage": "shadow", "waitsFor": "3 of 50 comparisons", "agreed": 3, "disagreed": 0,
                "remainingMillis": 84_200},
            "failed": {"stage": "canary", "message": "trapped in 1 of 3 calls", "example": "PING: trapped: oh"},
        });
        let expected = "health-check PING\n  \
            active       abcdabcdabcd  1.2.0, 7 calls, 2 faults, median 0.09 ms, p99 0.90 ms, CPU 3 ms, memory 2.0 MiB\n  \
            shadow       012301230123  1.2.0, 7 calls, 2 faults, median 0.09 ms, p99 0.90 ms, CPU 3 ms, memory 2.0 MiB\n  \
            rolled back  987698769876  rolled back in canary: trapped in 1 of 3 calls (PING: trapped: oh)\n  \
            previous     bundled\n  \
            rollout      shadow: waiting for 50 comparisons (3 so far)\n      \
            0 of 3 compared results differ\n      \
            active in about 85 s";
        assert_eq!(as_text(&data), expected);
    }

    #[test]
    fn each_rolled_back_version_shows_its_own_reason() {
        let failed = |sha: &str, message: &str| {
            let failure = json!({"stage": "active", "message": message, "example": null});
            json!({"state": "failed", "sha256": sha.repeat(16), "failed": failure})
        };
        let data = json!({
            "kind": "health-check", "name": "PING",
            "versions": [failed("0123", "an operator rolled it back"), failed("4567", "trapped in 1 of 3 calls")],
        });
        let expected = "health-check PING\n  \
            rolled back  012301230123  rolled back in active: an operator rolled it back\n  \
            rolled back  456745674567  rolled back in active: trapped in 1 of 3 calls";
        assert_eq!(as_text(&data), expected);
    }

    #[test]
    fn rollout_history_is_printed_below_its_version() {
        let step = |seconds: u64, text: &str| json!({"time": seconds * 1_000, "text": text});
        let failed = json!({"stage": "shadow", "message": "trapped", "example": null});
        let bad = json!({"state": "failed", "sha256": "9876".repeat(16), "version": "1.1.0", "failed": failed,
            "story": [step(1, "installed by dana at 10.0.0.9"), step(3, "rolled back in shadow: trapped")]});
        let former =
            json!({"version": "1.0.0", "sha256": "0123".repeat(16), "story": [step(4, "replaced by 1.2.0")]});
        let data = json!({"kind": "health-check", "name": "PING", "versions": [bad], "former": [former]});
        let expected = "health-check PING\n  \
            rolled back  987698769876  1.1.0\n      \
            1970-01-01 00:00:01 UTC  installed by dana at 10.0.0.9\n      \
            1970-01-01 00:00:03 UTC  rolled back in shadow: trapped\n  \
            earlier      012301230123  1.0.0\n      \
            1970-01-01 00:00:04 UTC  replaced by 1.2.0";
        assert_eq!(as_text(&data), expected);
    }

    #[test]
    fn waiting_line_does_not_change_with_progress() {
        let line_at =
            |count: u64| waiting_for(&json!({"waitsFor": format!("{count} of 50 checks, at least 60 s")}));
        assert_eq!([line_at(0), line_at(49)], ["    waiting for 50 checks, at least 60 s"; 2]);
    }

    #[test]
    fn paused_rollout_shows_both_messages_and_the_commands() {
        let verdict =
            |outcome: &str, message: &str| json!({"outcome": outcome, "code": "role", "message": message});
        let difference = json!({"kind": "health", "namespace": "public", "group": "G", "service": "cache",
            "address": "10.0.0.5:6379", "recorded": false,
            "active": verdict("passed", "PONG"), "candidate": verdict("failed", "a replica\nforged")});
        let rollout = json!({"stage": "paused", "differences": [difference]});
        let text = as_text(&json!({"kind": "health-check", "name": "redis", "rollout": rollout}));
        assert_eq!(
            text.lines().skip(1).map(str::trim).collect::<Vec<_>>(),
            [
                "rollout      paused: the new version differs from the active one",
                "With the new version:",
                "10.0.0.5:6379 of public#G@@cache would be unhealthy",
                "active version: passed, PONG",
                "new version:    failed, a replica\\nforged",
                "If that is intended:  muster plugin accept redis",
                "Otherwise:            muster plugin rollback redis",
            ]
        );
    }
}
