//! Formats the versions and the rollout of a plugin for the terminal.

use crate::escaped;
use crate::output::date;
use muster_api::plugins::{
    FormerPluginVersion, MemberPlugins, PluginHistoryEntry, PluginRollback, PluginVersion,
    PluginVersionState as State, PluginVersions, Rollout,
};
use muster_core::rollout::{Difference, MAX_DIFFERENCES};
use serde_json::json;

/// Maximum number of earlier versions to show, besides the previous one.
const MAX_EARLIER_VERSIONS: usize = 1;

pub(super) fn all_as_text(plugins: &[PluginVersions]) -> String {
    plugins.iter().map(as_text).collect::<Vec<_>>().join("\n")
}

/// Formats each member with its plugins or its error.
pub(super) fn members_as_text(members: &[MemberPlugins]) -> String {
    let member = |entry: &MemberPlugins| {
        let heading = format!("member {} ({})", entry.member, entry.state.as_deref().unwrap_or("-"));
        let plugins = match &entry.error {
            Some(error) => format!("{error}\n"),
            None => all_as_text(entry.plugins.as_deref().unwrap_or_default()) + "\n",
        };
        plugins.lines().fold(heading, |text, line| text + "\n  " + line)
    };
    members.iter().map(member).collect::<Vec<_>>().join("\n")
}

/// Formats a version's rollout history, one line per event.
pub(super) fn history_lines(story: &[PluginHistoryEntry]) -> Vec<String> {
    story.iter().map(|event| format!("{}  {}", date(event.time), event.text)).collect()
}

/// Describes what a rollout is waiting for. The text does not change with the progress.
pub(super) fn waiting_for(rollout: &Rollout) -> String {
    awaited(rollout).map(|(text, _)| format!("    waiting for {text}")).unwrap_or_default()
}

/// Returns what a rollout is waiting for, and how many of them it has if they are counted.
fn awaited(rollout: &Rollout) -> Option<(&str, Option<u64>)> {
    // Only a counted wait has a goal.
    let text = rollout.goal.as_ref().or(rollout.waits_for.as_ref())?;
    Some((text.as_str(), rollout.reached))
}

/// Lists the differences of a paused candidate, and the commands that decide. `arguments` select the plugin.
pub(super) fn decision_lines(plugin: &PluginVersions, rollout: &Rollout, arguments: &str) -> Vec<String> {
    let manifest = plugin.in_use().last().and_then(|candidate| candidate.manifest_sha256.as_deref());
    let manifest = manifest.map(|digest| format!("-{}", short_digest(digest))).unwrap_or_default();
    let arguments = format!("{arguments} --digest {}{manifest}", short_digest(&rollout.sha256));
    let mut lines = vec!["With the new version:".to_owned()];
    for difference in &rollout.differences {
        let value = escaped(&json!(difference));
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
    if rollout.differences.len() >= MAX_DIFFERENCES {
        lines.push(format!("  Only the first {MAX_DIFFERENCES} differences are listed."));
    }
    if rollout.uncompared > 0 {
        lines.push(format!("  More may follow; targets that are not compared yet: {}.", rollout.uncompared));
    }
    lines.push(format!("If that is intended:  muster plugin accept {arguments}"));
    lines.push(format!("Otherwise:            muster plugin rollback {arguments}"));
    lines
}

/// Describes the stage of a rollout, its progress and how long it may take.
fn rollout_lines(plugin: &PluginVersions, rollout: &Rollout) -> Vec<String> {
    let summary = match rollout.stage.as_str() {
        "paused" => {
            let heading = "paused: the new version differs from the active one".to_owned();
            return [vec![heading], decision_lines(plugin, rollout, &plugin.name)].concat();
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
    let compared = rollout.agreed + rollout.disagreed;
    let disagreed = rollout.disagreed;
    if compared > 0 {
        let accepted = if rollout.accepted { "; differences are accepted" } else { "" };
        lines.push(format!("{disagreed} of {compared} compared results differ{accepted}"));
    }
    if let Some(millis) = rollout.remaining_millis.filter(|_| !rollout.quiet) {
        let end = if rollout.stage == "probation" { "probation ends" } else { "active" };
        lines.push(format!("{end} in about {} s", millis.div_ceil(1000).max(1)));
    }
    lines
}

fn rollback_reason(failed: &PluginRollback) -> String {
    let example = failed.example.as_ref().map(|text| format!(" ({text})")).unwrap_or_default();
    format!("rolled back in {}: {}{example}", failed.stage, failed.message)
}

/// Formats the versions and rollout of one plugin.
pub(super) fn as_text(plugin: &PluginVersions) -> String {
    let mut text = format!("{} {}", plugin.kind, plugin.name);
    let mut add = |label: &str, heading: &str, details: &[String]| {
        text.push_str(format!("\n  {label:<12} {heading}").trim_end());
        details.iter().for_each(|line| text.extend(["\n      ", line]));
    };
    for version in &plugin.versions {
        let history = history_lines(version.story.as_deref().unwrap_or_default());
        let number = version.version.clone().unwrap_or_default();
        let (label, summary) = match (version.state, version.calls) {
            (State::Failed | State::Withdrawn, _) => {
                // The history ends with the reason.
                let failed = version.failed.as_ref().filter(|_| history.is_empty());
                ("rolled back".into(), failed.map_or(number, rollback_reason))
            }
            (state, None) => (state.to_string(), number),
            (state, Some(0)) => (state.to_string(), format!("{number}, no calls yet")),
            (state, Some(calls)) => {
                (state.to_string(), format!("{number}, {calls} calls, {}", call_statistics(version)))
            }
        };
        add(&label, &format!("{}  {summary}", short_digest(&version.sha256)), &history);
    }
    let is_previous = |version: &&FormerPluginVersion| {
        plugin.has_previous && plugin.previous.as_ref() == Some(&version.sha256)
    };
    let heading = |version: &FormerPluginVersion| {
        format!("{}  {}", short_digest(&version.sha256), version.version.as_deref().unwrap_or("-"))
    };
    match plugin.former.iter().find(is_previous) {
        Some(previous) => add("previous", &heading(previous), &history_lines(&previous.story)),
        None if plugin.has_previous => {
            add("previous", plugin.previous.as_deref().map_or("bundled", short_digest), &[])
        }
        None => {}
    }
    let mut earlier = plugin.former.iter().filter(|version| !is_previous(version));
    for version in earlier.by_ref().take(MAX_EARLIER_VERSIONS) {
        add("earlier", &heading(version), &history_lines(&version.story));
    }
    if let omitted @ 1.. = earlier.count() {
        add("earlier", &format!("{omitted} more (see -o json)"), &[]);
    }
    let lines = plugin.rollout.as_ref().map(|rollout| rollout_lines(plugin, rollout)).unwrap_or_default();
    if let Some((summary, details)) = lines.split_first() {
        add("rollout", summary, details);
    }
    text
}

fn call_statistics(version: &PluginVersion) -> String {
    let faults: u64 = version.faults.iter().flatten().map(|(_, count)| count).sum();
    let scaled = |value: Option<u64>, unit: f64| value.unwrap_or_default() as f64 / unit;
    format!(
        "{faults} faults, median {:.2} ms, p99 {:.2} ms, CPU {} ms, memory {:.1} MiB",
        scaled(version.p50_micros, 1000.0),
        scaled(version.p99_micros, 1000.0),
        version.cpu_millis.unwrap_or_default(),
        scaled(version.memory_bytes, 1024.0 * 1024.0),
    )
}

fn short_digest(sha256: &str) -> &str {
    sha256.get(..12).unwrap_or(sha256)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plugin(versions: Vec<PluginVersion>) -> PluginVersions {
        PluginVersions { kind: "health-check".into(), name: "PING".into(), versions, ..Default::default() }
    }

    fn version(state: State, digest: &str, number: &str) -> PluginVersion {
        PluginVersion { state, sha256: digest.repeat(16), version: Some(number.into()), ..Default::default() }
    }

    fn rollback(stage: &str, message: &str, example: Option<&str>) -> Option<PluginRollback> {
        let (stage, message, example) = (stage.into(), message.into(), example.map(Into::into));
        Some(PluginRollback { stage, message, example, ..Default::default() })
    }

    fn rollout(stage: &str, waits_for: &str) -> Rollout {
        Rollout { stage: stage.into(), waits_for: Some(waits_for.into()), ..Default::default() }
    }

    fn counting(count: u64, goal: &str) -> Rollout {
        Rollout {
            goal: Some(goal.into()),
            reached: Some(count),
            ..rollout("shadow", &format!("{count} of {goal}"))
        }
    }

    #[test]
    fn progress_of_an_older_node_is_shown_in_its_words() {
        let lines = rollout_lines(&plugin(vec![]), &rollout("shadow", "3 of 50 comparisons"));
        assert_eq!(lines, ["shadow: waiting for 3 of 50 comparisons"]);
    }

    #[test]
    fn unreachable_member_is_listed_with_its_error() {
        let members = json!([
            {"member": "10.0.0.1:8848", "state": "UP", "plugins": [plugin(vec![])], "error": null},
            {"member": "10.0.0.2:8848", "state": "DOWN", "plugins": null, "error": "it is not reached"},
        ]);
        let members: Vec<MemberPlugins> = serde_json::from_value(members).unwrap();
        let text = "member 10.0.0.1:8848 (UP)\n  health-check PING\nmember 10.0.0.2:8848 (DOWN)\n  it is not reached";
        assert_eq!(members_as_text(&members), text);
    }

    #[test]
    fn output_shows_versions_and_rollout_progress() {
        let called = |state, digest| PluginVersion {
            calls: Some(7),
            faults: Some([("plugin.trap".into(), 2)].into()),
            p50_micros: Some(90),
            p99_micros: Some(900),
            cpu_millis: Some(3),
            memory_bytes: Some(2 << 20),
            ..version(state, digest, "1.2.0")
        };
        let rollout = Rollout { agreed: 3, remaining_millis: Some(84_200), ..counting(3, "50 comparisons") };
        let data = PluginVersions {
            has_previous: true,
            rollout: Some(rollout),
            ..plugin(vec![
                called(State::Active, "abcd"),
                called(State::Shadow, "0123"),
                PluginVersion {
                    failed: rollback("shadow", "trapped in 1 of 3 calls", Some("PING: trapped: oh")),
                    ..called(State::Failed, "9876")
                },
            ])
        };
        let expected = "health-check PING\n  \
            active       abcdabcdabcd  1.2.0, 7 calls, 2 faults, median 0.09 ms, p99 0.90 ms, CPU 3 ms, memory 2.0 MiB\n  \
            shadow       012301230123  1.2.0, 7 calls, 2 faults, median 0.09 ms, p99 0.90 ms, CPU 3 ms, memory 2.0 MiB\n  \
            rolled back  987698769876  rolled back in shadow: trapped in 1 of 3 calls (PING: trapped: oh)\n  \
            previous     bundled\n  \
            rollout      shadow: waiting for 50 comparisons (3 so far)\n      \
            0 of 3 compared results differ\n      \
            active in about 85 s";
        assert_eq!(as_text(&data), expected);
    }

    #[test]
    fn each_rolled_back_version_shows_its_own_reason() {
        let failed = |digest, message| PluginVersion {
            failed: rollback("active", message, None),
            ..version(State::Failed, digest, "1.1.0")
        };
        let data = plugin(vec![
            failed("0123", "an operator rolled it back"),
            failed("4567", "trapped in 1 of 3 calls"),
        ]);
        let expected = "health-check PING\n  \
            rolled back  012301230123  rolled back in active: an operator rolled it back\n  \
            rolled back  456745674567  rolled back in active: trapped in 1 of 3 calls";
        assert_eq!(as_text(&data), expected);
    }

    #[test]
    fn rollout_history_is_printed_below_its_version() {
        let step = |time, text: &str| PluginHistoryEntry { time, text: text.into(), ..Default::default() };
        let story =
            vec![step(1_000, "installed by dana at 10.0.0.9"), step(3_000, "rolled back in shadow: trapped")];
        let failed = rollback("shadow", "trapped", None);
        let bad = PluginVersion { failed, story: Some(story), ..version(State::Failed, "9876", "1.1.0") };
        let former = FormerPluginVersion {
            version: Some("1.0.0".into()),
            sha256: "0123".repeat(16),
            manifest_sha256: String::new(),
            story: vec![step(4_000, "replaced by 1.2.0")],
        };
        let data = PluginVersions { former: vec![former], ..plugin(vec![bad]) };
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
        let line_at = |count: u64| waiting_for(&counting(count, "50 checks, at least 60 s"));
        assert_eq!([line_at(0), line_at(49)], ["    waiting for 50 checks, at least 60 s"; 2]);
    }

    #[test]
    fn paused_rollout_shows_both_messages_and_the_commands() {
        let verdict =
            |outcome: &str, message: &str| json!({"outcome": outcome, "code": "role", "message": message});
        let difference = json!({"kind": "health", "namespace": "public", "group": "G", "service": "cache",
            "address": "10.0.0.5:6379", "recorded": false,
            "active": verdict("passed", "PONG"), "candidate": verdict("failed", "a replica\nforged")});
        let differences = vec![serde_json::from_value(difference).unwrap()];
        let rollout =
            Some(Rollout { differences, sha256: "0123".repeat(16), ..rollout("paused", "a decision") });
        let paused = PluginVersion {
            manifest_sha256: Some("ab".repeat(32)),
            ..version(State::Paused, "0123", "2.0.0")
        };
        let text = as_text(&PluginVersions { name: "redis".into(), rollout, ..plugin(vec![paused]) });
        assert_eq!(
            text.lines().skip(2).map(str::trim).collect::<Vec<_>>(),
            [
                "rollout      paused: the new version differs from the active one",
                "With the new version:",
                "10.0.0.5:6379 of public#G@@cache would be unhealthy",
                "active version: passed, PONG",
                "new version:    failed, a replica\\nforged",
                "If that is intended:  muster plugin accept redis --digest 012301230123-abababababab",
                "Otherwise:            muster plugin rollback redis --digest 012301230123-abababababab",
            ]
        );
    }
}
