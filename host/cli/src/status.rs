//! `muster status`: cluster overview with problems and suggested fixes.

use super::access::lockouts::{self, AccessStatus};
use super::node_api::NodeClient;
use super::plugin_failures::PluginFailuresReport;
use super::{Failure, exit, print_line, runtime};
use crate::output::OutputArgs;
use http::Method;
use hyper::body::Bytes;
use muster_server::{MAX_LAG_ENTRIES, MIN_FREE_BYTES};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const PATH: &str = "/v3/admin/muster/status?scope=cluster";
/// Maximum number of services with warnings to list.
const MAX_LISTED_WARNINGS: usize = 20;

#[derive(Debug, clap::Args)]
pub(super) struct ClusterStatusArgs {
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

/// A member as reported by the queried node.
#[derive(Debug, Deserialize)]
struct MemberReport {
    member: String,
    id: Option<u64>,
    state: String,
    version: Option<String>,
    #[serde(default)]
    older: bool,
    error: Option<String>,
    status: Option<NodeReport>,
}

/// A member's own status.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeReport {
    ready: ReportedCondition,
    /// Not reported by older releases.
    data_loaded: Option<ReportedCondition>,
    data_current: ReportedCondition,
    writes_possible: ReportedCondition,
    raft: RaftReport,
    disk: DiskReport,
    registry: Option<RegistryReport>,
    quarantined_plugins: Vec<String>,
    paused_rollouts: Vec<String>,
    plugin_failures: PluginFailuresReport,
    /// Not reported by older releases.
    access: Option<AccessStatus>,
}

#[derive(Debug, Default, Deserialize)]
struct ReportedCondition {
    ok: bool,
    reason: Option<String>,
}

impl ReportedCondition {
    /// Returns the reason if the condition does not hold.
    fn failure(&self) -> Option<&str> {
        (!self.ok).then(|| self.reason.as_deref().unwrap_or("no reason given"))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RaftReport {
    group: Option<String>,
    role: String,
    term: u64,
    leader: Option<RaftMemberReport>,
    members: Vec<RaftMemberReport>,
    lag: BTreeMap<u64, u64>,
    quarantined: u64,
    corruption: Option<CorruptionReport>,
}

impl RaftReport {
    /// Returns the role. Older releases report a leader that has lost its quorum as `leader`.
    fn role(&self) -> &str {
        if self.role == "leader" && self.leader.is_none() { "isolated" } else { &self.role }
    }
}

#[derive(Debug, Deserialize)]
struct CorruptionReport {
    #[serde(rename = "what")]
    problem: String,
    remedy: String,
}

#[derive(Debug, Deserialize)]
struct RaftMemberReport {
    id: u64,
    address: String,
    voter: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct DiskReport {
    file_bytes: Option<u64>,
    log_bytes: Option<u64>,
    free_bytes: Option<u64>,
}

#[derive(Debug, Deserialize)]
struct RegistryReport {
    instances: u64,
    clients: u64,
    /// Number of instances per service that pass this member's checks with a warning.
    #[serde(default)]
    warnings: BTreeMap<String, u64>,
}

/// A problem and its suggested fix.
#[derive(Debug, PartialEq, Eq)]
struct StatusFinding {
    problem: String,
    advice: String,
}

impl StatusFinding {
    fn new(problem: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { problem: problem.into(), advice: advice.into() }
    }
}

pub(super) fn run(status: &ClusterStatusArgs) -> Result<u8, Failure> {
    let failed = |reason: String| Failure::new(exit::FAILED, reason);
    let request = status.server.request(Method::GET, PATH, Bytes::new());
    let data = runtime()?.block_on(request).map_err(failed)?;
    let members: Vec<MemberReport> = serde_json::from_value(if status.output.is_structured() {
        data.clone()
    } else {
        crate::escaped(&data)
    })
    .map_err(|error| {
        failed(format!("cannot parse the response; the node may run a newer release: {error}"))
    })?;
    let findings = findings(&members);
    print_line(&if status.output.is_structured() {
        status.output.format(&as_json(&findings, &data))
    } else {
        as_text(&members, &findings)
    });
    Ok(if findings.is_empty() { exit::OK } else { exit::FAILED })
}

fn as_json(findings: &[StatusFinding], members: &Value) -> Value {
    let shown =
        findings.iter().map(|StatusFinding { problem, advice }| json!({"what": problem, "do": advice}));
    json!({"well": findings.is_empty(), "findings": shown.collect::<Vec<_>>(), "members": members})
}

/// Returns all problems, most severe first.
fn findings(members: &[MemberReport]) -> Vec<StatusFinding> {
    let mut result = group_findings(members);
    for member in members {
        match &member.status {
            Some(report) => result.extend(member_findings(&member.member, report)),
            None if member.older && member.state == "UP" => {}
            None => {
                let reason = member.error.as_deref().unwrap_or("no response");
                result.push(StatusFinding::new(
                    format!("{} is {}: {reason}", member.member, member.state),
                    advice_for_down_member(members),
                ));
            }
        }
    }
    result.extend(rollout_findings(members));
    result
}

/// Returns one finding for each paused rollout, however many members report it.
fn rollout_findings(members: &[MemberReport]) -> impl Iterator<Item = StatusFinding> {
    let reports = members.iter().filter_map(|member| member.status.as_ref());
    let paused: BTreeSet<_> = reports.flat_map(|report| &report.paused_rollouts).collect();
    paused.into_iter().map(|name| {
        StatusFinding::new(
            format!("the rollout of the plugin {name} is paused: the new version differs from the active one"),
            format!(
                "review the differences with `muster plugin status {name}`, then run `muster plugin accept` or \
                 `muster plugin rollback`"
            ),
        )
    })
}

/// Suggests `muster raft remove` only if it can succeed, which takes a leader with a quorum.
fn advice_for_down_member(members: &[MemberReport]) -> String {
    let mut reports = members.iter().filter_map(|member| member.status.as_ref());
    let otherwise = if reports.any(|report| report.raft.leader.is_some()) {
        "if it is permanently lost, remove it from the member list and run `muster raft remove`"
    } else {
        "no member can be removed until there is a quorum again"
    };
    format!("check its log and start it, with its data directory if that still exists; {otherwise}")
}

/// Returns the problems of the Raft group.
fn group_findings(members: &[MemberReport]) -> Vec<StatusFinding> {
    let reports = || members.iter().filter_map(|member| Some((member, member.status.as_ref()?)));
    let mut findings = Vec::new();
    let groups: BTreeSet<&String> = reports().filter_map(|(_, report)| report.raft.group.as_ref()).collect();
    if groups.len() > 1 {
        findings.push(StatusFinding::new(
            format!("the members belong to {} different Raft groups", groups.len()),
            "save the data of each group with `muster backup` or `muster raft export`; only then keep one group, and start the \
             members of the others with empty data directories",
        ));
    }
    let mut unwritable: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (member, report) in reports().filter(|(_, report)| report.raft.corruption.is_none()) {
        if let Some(reason) = report.writes_possible.failure() {
            unwritable.entry(reason).or_default().push(&member.member);
        }
    }
    findings.extend(unwritable.into_iter().map(|(reason, addresses)| {
        let problem = format!("durable writes fail through {}: {reason}", addresses.join(", "));
        StatusFinding::new(problem, advice_for_writes(reason))
    }));
    // The leader has the authoritative membership.
    let Some((_, leader)) = reports().find(|(_, report)| report.raft.role() == "leader") else {
        return findings;
    };
    let listed: BTreeSet<u64> = members.iter().filter_map(|member| member.id).collect();
    if listed.len() == members.len() {
        let unlisted = leader.raft.members.iter().filter(|raft_member| !listed.contains(&raft_member.id));
        findings.extend(unlisted.map(|raft_member| {
            StatusFinding::new(
                format!(
                    "{} at {} belongs to the Raft group but is not in the member list",
                    raft_member.id, raft_member.address
                ),
                format!("if it is permanently lost, remove it: muster raft remove {}", raft_member.id),
            )
        }));
    }
    for (member, id) in members.iter().filter_map(|member| Some((member, member.id?))) {
        let is_voter =
            leader.raft.members.iter().any(|raft_member| raft_member.id == id && raft_member.voter);
        let lag = leader.raft.lag.get(&id).copied().unwrap_or_default();
        if !is_voter && member.status.is_some() {
            findings.push(StatusFinding::new(
                format!("{} is not a voter yet", member.member),
                "wait for it to catch up; if that takes more than a minute, check the leader's log",
            ));
        } else if lag > MAX_LAG_ENTRIES && member.status.is_some() {
            findings.push(StatusFinding::new(
                format!("{} is {lag} log entries behind", member.member),
                "wait; if the lag does not shrink, check its disk and network",
            ));
        }
    }
    findings
}

/// Returns advice for a durable write failure. Members report the reason as text, which varies by release.
fn advice_for_writes(reason: &str) -> &'static str {
    if reason.starts_with("no room") {
        "free space on the disk, or delete configurations, which works on a full disk; writes resume \
         automatically"
    } else if ["no leader", "nobody leads"].iter().any(|prefix| reason.starts_with(prefix)) {
        "start the members that are down; only if the quorum is permanently lost, run `muster raft \
         recover` on one remaining member"
    } else {
        "check the logs of these members"
    }
}

fn member_findings(name: &str, report: &NodeReport) -> Vec<StatusFinding> {
    if let Some(CorruptionReport { problem, remedy }) = &report.raft.corruption {
        // All its other problems follow from the corruption.
        return vec![StatusFinding::new(format!("{name} serves no durable data: {problem}"), remedy)];
    }
    let mut findings = Vec::new();
    if let Some(reason) = report.ready.failure() {
        findings.push(StatusFinding::new(format!("{name} is not ready: {reason}"), "wait, or check its log"));
    }
    if let Some(reason) = report.data_loaded.as_ref().and_then(ReportedCondition::failure) {
        let problem = format!("{name} refuses requests for durable data: {reason}");
        findings.push(StatusFinding::new(
            problem,
            "clients use the other members meanwhile; its log shows the progress or the cause",
        ));
    } else if let Some(reason) = report.data_current.failure() {
        let problem = format!("{name} may serve stale persistent instances from before it started: {reason}");
        findings.push(StatusFinding::new(problem, "make sure that it can reach a leader"));
    }
    if report.raft.quarantined > 0 {
        findings.push(StatusFinding::new(
            format!("{name} could not apply {} committed commands", report.raft.quarantined),
            "list them with `muster raft status`, and see \"Troubleshooting\" in the manual",
        ));
    }
    match report.disk {
        DiskReport { file_bytes: None, .. } => findings.push(StatusFinding::new(
            format!("the data file of {name} was deleted; its data is lost when the process exits"),
            "restart it: it replicates all data from the others if they have a quorum; otherwise restore a backup",
        )),
        DiskReport { free_bytes: Some(free), .. } if free < MIN_FREE_BYTES => findings.push(StatusFinding::new(
            format!("{name} has {} left on its data volume", size(free)),
            "free disk space: a node with a full disk rejects new durable data",
        )),
        DiskReport { .. } => {}
    }
    findings.extend(report.quarantined_plugins.iter().map(|plugin| {
        StatusFinding::new(
            format!("{name} has quarantined the plugin {plugin}, after repeated faults or at an operator's request"),
            format!("see `muster plugin status {plugin}` for the reason; its instances keep their current health"),
        )
    }));
    let failures = report.plugin_failures.describe(name);
    findings.extend(failures.into_iter().map(|(problem, advice)| StatusFinding::new(problem, advice)));
    findings
}

const HEADERS: [&str; 12] = [
    "MEMBER",
    "STATE",
    "READY",
    "ROLE",
    "TERM",
    "LAG",
    "WRITES",
    "INSTANCES",
    "CLIENTS",
    "DATA",
    "LOG",
    "VERSION",
];

fn as_text(members: &[MemberReport], findings: &[StatusFinding]) -> String {
    let lag = members.iter().filter_map(|member| member.status.as_ref());
    let lag = lag.map(|report| &report.raft).find(|raft| raft.role() == "leader").map(|raft| &raft.lag);
    let rows: Vec<[String; 12]> = std::iter::once(HEADERS.map(str::to_owned))
        .chain(members.iter().map(|member| row(member, lag)))
        .collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..HEADERS.len()).map(width).collect();
    let line = |row: &[String; 12]| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    let mut lines: Vec<String> = rows.iter().map(line).collect();
    lines.push(String::new());
    if findings.is_empty() {
        lines.push(format!("The cluster is healthy.{}", notes(members)));
    } else {
        lines.push("Problems:".into());
        lines.extend(
            findings.iter().map(|StatusFinding { problem, advice }| format!("- {problem}\n  -> {advice}")),
        );
    }
    lines.extend(warnings(members));
    let access: Vec<_> = members.iter().map(|member| member.status.as_ref()?.access.as_ref()).collect();
    lines.extend(lockouts::lines(&access));
    lines.join("\n")
}

/// Lists services whose checks pass with a warning. These are not cluster problems.
fn warnings(members: &[MemberReport]) -> Vec<String> {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    let registries = members.iter().filter_map(|member| member.status.as_ref()?.registry.as_ref());
    for (service, count) in registries.flat_map(|registry| &registry.warnings) {
        *counts.entry(service).or_default() += count;
    }
    let line = |(service, count)| format!("- {count} of {service}");
    let more = counts.len().saturating_sub(MAX_LISTED_WARNINGS);
    let mut lines: Vec<String> = counts.into_iter().take(MAX_LISTED_WARNINGS).map(line).collect();
    if more > 0 {
        lines.push(format!("- and {more} more services"));
    }
    if !lines.is_empty() {
        lines.insert(
            0,
            "\nHealthy instances with a health check warning (see `muster explain instance`):".into(),
        );
    }
    lines
}

/// Returns a note that explains gaps in the table.
fn notes(members: &[MemberReport]) -> String {
    match members.iter().filter(|member| member.older).count() {
        0 => String::new(),
        older => format!(
            " {older} of {} members run an older release that does not report its status.",
            members.len()
        ),
    }
}

fn row(member: &MemberReport, lag: Option<&BTreeMap<u64, u64>>) -> [String; 12] {
    let none = || "-".to_owned();
    let or_none = |number: Option<u64>| number.map_or_else(none, |number| number.to_string());
    let sized = |bytes: Option<u64>| bytes.map_or_else(none, size);
    let report = member.status.as_ref();
    let yes_or_no = |condition: fn(&NodeReport) -> &ReportedCondition| {
        report.map_or_else(none, |report| if condition(report).ok { "yes".into() } else { "no".into() })
    };
    let registry = report.and_then(|report| report.registry.as_ref());
    [
        member.member.clone(),
        member.state.clone(),
        yes_or_no(|report| &report.ready),
        report.map_or_else(none, |report| report.raft.role().to_owned()),
        or_none(report.map(|report| report.raft.term)),
        // The lag of a member that is down says only that nothing was written since.
        or_none(
            lag.filter(|_| report.is_some() || member.older).and_then(|lag| lag.get(&member.id?).copied()),
        ),
        yes_or_no(|report| &report.writes_possible),
        or_none(registry.map(|registry| registry.instances)),
        or_none(registry.map(|registry| registry.clients)),
        sized(report.and_then(|report| report.disk.file_bytes)),
        sized(report.and_then(|report| report.disk.log_bytes)),
        if member.older { "older release".into() } else { member.version.clone().unwrap_or_else(none) },
    ]
}

/// Formats a byte count.
fn size(bytes: u64) -> String {
    let units = [(1 << 30, "GB"), (1 << 20, "MB"), (1 << 10, "KB")];
    let unit = units.into_iter().find(|(unit, _)| bytes >= *unit);
    unit.map_or_else(
        || format!("{bytes} B"),
        |(unit, name)| {
            let tenths = bytes.saturating_mul(10) / unit;
            format!("{}.{} {name}", tenths / 10, tenths % 10)
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, change: impl FnOnce(&mut Value)) -> Value {
        let ok = json!({"ok": true, "reason": null});
        let voter = |id: u64| json!({"id": id, "address": format!("127.0.0.{id}:7848"), "voter": true});
        let role = if id == 1 { "leader" } else { "follower" };
        let lag = if id == 1 { json!({"2": 0, "3": 7}) } else { json!({}) };
        let mut member = json!({
            "member": format!("127.0.0.{id}:8848"), "id": id, "state": "UP", "version": "muster-0.1.0",
            "older": false, "error": null,
            "status": {
                "status": "UP", "ready": ok, "dataCurrent": ok, "writesPossible": ok,
                "raft": {
                    "id": id, "group": "00ab", "role": role, "term": 4, "elections": 1, "lag": lag, "quarantined": 0,
                    "leader": voter(1), "members": [voter(1), voter(2), voter(3)], "lastLog": 12, "committed": 12,
                },
                "disk": {"fileBytes": 1_600_000, "logBytes": 20_000, "freeBytes": 1_u64 << 40, "totalBytes": 1_u64 << 41},
                "registry": {"services": 2, "instances": 60, "clients": 61, "subscriptions": 3},
                "quarantinedPlugins": [],
            },
        });
        change(&mut member);
        member
    }

    fn cluster(change: impl FnOnce(&mut Value)) -> Vec<MemberReport> {
        let members = json!([member(1, |_| ()), member(2, |_| ()), member(3, change)]);
        serde_json::from_value(members).unwrap()
    }

    fn mark_down(member: &mut Value) {
        member["status"] = Value::Null;
        member["state"] = "DOWN".into();
        member["error"] = "it is not reached, or does not answer".into();
    }

    #[track_caller]
    fn assert_findings(members: &[MemberReport], expected: &[&str]) {
        let found = findings(members);
        let problems: Vec<&str> = found.iter().map(|finding| &*finding.problem).collect();
        assert_eq!(problems.len(), expected.len(), "{problems:?}");
        for (problem, expected) in problems.iter().zip(expected) {
            assert!(problem.contains(expected), "{problems:?}");
        }
        assert!(found.iter().all(|finding| !finding.advice.is_empty()));
    }

    #[test]
    fn healthy_cluster_prints_rows_and_a_summary() {
        let members = cluster(|_| ());
        assert_findings(&members, &[]);
        let text = as_text(&members, &[]);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].starts_with("MEMBER          STATE  READY  ROLE      TERM  LAG"), "{text}");
        assert!(lines[1].starts_with("127.0.0.1:8848  UP     yes    leader    4     -"), "{text}");
        assert!(
            lines[3].starts_with("127.0.0.3:8848  UP     yes    follower  4     7    yes     60"),
            "{text}"
        );
        assert!(lines[3].ends_with("1.5 MB  19.5 KB  muster-0.1.0"), "{text}");
        assert_eq!(lines[5], "The cluster is healthy.");
    }

    #[test]
    fn a_leader_without_a_quorum_is_shown_as_isolated() {
        let alone = member(1, |leader| leader["status"]["raft"]["leader"] = Value::Null);
        let members: Vec<MemberReport> =
            serde_json::from_value(json!([alone, member(2, mark_down), member(3, mark_down)])).unwrap();
        let text = as_text(&members, &findings(&members));
        assert!(text.contains("yes    isolated") && !text.contains("raft remove"), "{text}");
    }

    #[test]
    fn a_member_that_is_down_has_no_lag_and_can_be_removed() {
        let members = cluster(mark_down);
        let text = as_text(&members, &findings(&members));
        assert!(
            text.contains("DOWN   -      -         -     -    -") && text.contains("raft remove"),
            "{text}"
        );
    }

    #[test]
    fn warnings_are_summed_per_service_across_members() {
        let warned = |member: &mut Value| {
            member["status"]["registry"]["warnings"] = json!({"public#G@@orders": 2, "public#G@@carts": 1});
        };
        let members: Vec<MemberReport> =
            serde_json::from_value(json!([member(1, warned), member(2, warned), member(3, |_| ())])).unwrap();
        assert_findings(&members, &[]);
        let text = as_text(&members, &[]);
        assert!(
            text.contains("The cluster is healthy.")
                && text.ends_with("- 2 of public#G@@carts\n- 4 of public#G@@orders"),
            "{text}"
        );
    }

    #[test]
    fn down_member_is_a_finding_but_older_release_is_not() {
        let members = cluster(mark_down);
        assert_findings(&members, &["127.0.0.3:8848 is DOWN"]);
        assert!(as_text(&members, &findings(&members)).contains("Problems:\n- 127.0.0.3:8848 is DOWN"));
        let members = cluster(|member| {
            mark_down(member);
            (member["state"], member["older"]) = ("UP".into(), true.into());
        });
        assert_findings(&members, &[]);
        assert!(
            as_text(&members, &[])
                .ends_with("1 of 3 members run an older release that does not report its status.")
        );
    }

    #[test]
    fn a_paused_rollout_is_reported_once() {
        let mut members = cluster(|_| {});
        for report in members.iter_mut().filter_map(|member| member.status.as_mut()) {
            report.paused_rollouts = vec!["ping".into()];
        }
        assert_findings(&members, &["the rollout of the plugin ping is paused"]);
    }

    #[test]
    fn member_problems_are_reported_with_advice() {
        let failing = || json!({"ok": false, "reason": "because"});
        let with_status =
            |change: fn(&mut Value, Value)| cluster(|member| change(&mut member["status"], failing()));
        assert_findings(&with_status(|status, failing| status["ready"] = failing), &["not ready: because"]);
        assert_findings(
            &with_status(|status, failing| status["dataLoaded"] = failing),
            &["refuses requests for durable data: because"],
        );
        assert_findings(
            &with_status(|status, failing| status["dataCurrent"] = failing),
            &["before it started: because"],
        );
        assert_findings(
            &with_status(|status, failing| status["writesPossible"] = failing),
            &["through 127.0.0.3:8848: because"],
        );
        assert_findings(
            &with_status(|status, _| status["raft"]["quarantined"] = 2.into()),
            &["could not apply 2"],
        );
        let corrupt = with_status(|status, failing| {
            status["raft"]["corruption"] = json!({"what": "muster.redb is damaged", "remedy": "rebuild it"});
            (status["ready"], status["writesPossible"]) = (failing.clone(), failing);
        });
        assert_findings(&corrupt, &["127.0.0.3:8848 serves no durable data: muster.redb is damaged"]);
        assert_findings(&with_status(|status, _| status["disk"]["fileBytes"] = Value::Null), &["data file"]);
        assert_findings(
            &with_status(|status, _| status["disk"]["freeBytes"] = 1024.into()),
            &["1.0 KB left"],
        );
        assert_findings(
            &with_status(|status, _| status["quarantinedPlugins"] = json!(["HTTP"])),
            &["the plugin HTTP"],
        );
        assert_findings(
            &with_status(|status, _| status["raft"]["group"] = "other".into()),
            &["2 different Raft groups"],
        );
    }

    #[test]
    fn learners_lagging_and_unlisted_members_are_reported() {
        let with_leader = |change: fn(&mut Value)| {
            let mut leader = member(1, |_| ());
            change(&mut leader["status"]["raft"]);
            serde_json::from_value::<Vec<MemberReport>>(json!([leader, member(2, |_| ()), member(3, |_| ())]))
                .unwrap()
        };
        assert_findings(
            &with_leader(|raft| raft["lag"]["3"] = 1_001.into()),
            &["127.0.0.3:8848 is 1001 log entries behind"],
        );
        assert_findings(
            &with_leader(|raft| raft["members"][2]["voter"] = false.into()),
            &["127.0.0.3:8848 is not a voter"],
        );
        let replaced = |raft: &mut Value| raft["members"][2]["id"] = 9.into();
        assert_findings(&with_leader(replaced), &["9 at 127.0.0.3:7848", "127.0.0.3:8848 is not a voter"]);
    }

    #[test]
    fn advice_matches_the_write_failure_reason() {
        let advice = |reason: String| {
            let members =
                cluster(|member| member["status"]["writesPossible"] = json!({"ok": false, "reason": reason}));
            findings(&members).remove(0).advice
        };
        let full = muster_raft::ProposeError::DiskFull { reason: "the disk of this node is full".into() };
        assert!(advice(full.to_string()).starts_with("free space on the disk"));
        assert!(advice("nobody leads: 2 of the 3 voters".into()).contains("muster raft recover"));
        assert!(!advice("the store of this node has stopped".into()).contains("recover"));
    }

    #[test]
    fn lost_quorum_is_reported_once() {
        let failing = json!({"ok": false, "reason": "no leader"});
        let survivor = |id| {
            member(id, |member| {
                member["status"]["writesPossible"] = failing.clone();
                member["status"]["raft"]["role"] = "candidate".into();
            })
        };
        let members = serde_json::from_value::<Vec<MemberReport>>(json!([
            survivor(1),
            survivor(2),
            member(3, mark_down)
        ]))
        .unwrap();
        assert_findings(
            &members,
            &["through 127.0.0.1:8848, 127.0.0.2:8848: no leader", "127.0.0.3:8848 is DOWN"],
        );
    }
}
