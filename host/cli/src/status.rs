//! `muster status`: cluster overview with problems and suggested fixes.

use super::access::lockouts::{self, AccessStatus};
use super::node_api::Server;
use super::plugin::pretty;
use super::{Failure, exit, print_line, runtime};
use http::Method;
use hyper::body::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const PATH: &str = "/v3/admin/muster/status?scope=cluster";
/// Maximum replication lag. Beyond it the log may be purged before the member catches up, which forces a
/// snapshot transfer.
const LAG_MOST: u64 = 1_000;
/// Maximum number of services with warnings to list.
const WARNINGS_MOST: usize = 20;
/// Minimum free space for the data directory. A new snapshot is written before the old one is deleted.
const FREE_LEAST: u64 = 1 << 30;

#[derive(Debug, clap::Args)]
pub(super) struct Status {
    #[command(flatten)]
    server: Server,
    /// Print JSON: {"well":…,"findings":[{"what":…,"do":…}],"members":[…]}
    #[arg(long)]
    json: bool,
}

/// A member as reported by the queried node.
#[derive(Debug, Deserialize)]
struct Member {
    member: String,
    id: Option<u64>,
    state: String,
    version: Option<String>,
    #[serde(default)]
    older: bool,
    error: Option<String>,
    status: Option<Look>,
}

/// A member's own status.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Look {
    ready: Fact,
    /// Not reported by older releases.
    data_loaded: Option<Fact>,
    data_current: Fact,
    writes_possible: Fact,
    raft: Raft,
    disk: Disk,
    registry: Option<Registry>,
    quarantined_plugins: Vec<String>,
    /// Older releases do not report it.
    access: Option<AccessStatus>,
}

#[derive(Debug, Default, Deserialize)]
struct Fact {
    ok: bool,
    reason: Option<String>,
}

impl Fact {
    /// Returns the reason if the condition does not hold.
    fn failure(&self) -> Option<&str> {
        (!self.ok).then(|| self.reason.as_deref().unwrap_or("no reason given"))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Raft {
    group: Option<String>,
    role: String,
    term: u64,
    members: Vec<Voter>,
    lag: BTreeMap<u64, u64>,
    quarantined: u64,
    corruption: Option<Corruption>,
}

#[derive(Debug, Deserialize)]
struct Corruption {
    what: String,
    remedy: String,
}

#[derive(Debug, Deserialize)]
struct Voter {
    id: u64,
    address: String,
    voter: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Disk {
    file_bytes: Option<u64>,
    log_bytes: Option<u64>,
    free_bytes: Option<u64>,
}

#[derive(Debug, Deserialize)]
struct Registry {
    instances: u64,
    clients: u64,
    /// Number of instances per service that pass this member's checks with a warning.
    #[serde(default)]
    warnings: BTreeMap<String, u64>,
}

/// A problem and its suggested fix.
#[derive(Debug, PartialEq, Eq)]
struct Finding {
    what: String,
    then: String,
}

impl Finding {
    fn new(what: impl Into<String>, then: impl Into<String>) -> Self {
        Self { what: what.into(), then: then.into() }
    }
}

pub(super) fn run(status: &Status) -> Result<u8, Failure> {
    let failed = |why: String| Failure::new(exit::FAILED, why);
    let asked = status.server.ask(Method::GET, PATH, Bytes::new());
    let data = runtime()?.block_on(asked).map_err(failed)?;
    let members: Vec<Member> =
        serde_json::from_value(if status.json { data.clone() } else { crate::escaped(&data) })
            .map_err(|error| failed(format!("cannot parse the response; the node may run a newer release: {error}")))?;
    let findings = findings(&members);
    print_line(&if status.json { pretty(&as_json(&findings, &data)) } else { as_text(&members, &findings) });
    Ok(if findings.is_empty() { exit::OK } else { exit::FAILED })
}

fn as_json(findings: &[Finding], members: &Value) -> Value {
    let shown = findings.iter().map(|Finding { what, then }| json!({"what": what, "do": then}));
    json!({"well": findings.is_empty(), "findings": shown.collect::<Vec<_>>(), "members": members})
}

/// Returns all problems, most severe first.
fn findings(members: &[Member]) -> Vec<Finding> {
    let mut all = of_group(members);
    for member in members {
        match &member.status {
            Some(look) => all.extend(of_member(&member.member, look)),
            None if member.older && member.state == "UP" => {}
            None => {
                let why = member.error.as_deref().unwrap_or("no response");
                all.push(Finding::new(
                    format!("{} is {}: {why}", member.member, member.state),
                    "check its log and start it, with its data directory if that still exists; if it \
                     is permanently lost, remove it from the member list and run `muster raft remove`",
                ));
            }
        }
    }
    all
}

/// Returns the problems of the Raft group.
fn of_group(members: &[Member]) -> Vec<Finding> {
    let looks = || members.iter().filter_map(|member| Some((member, member.status.as_ref()?)));
    let mut all = Vec::new();
    let groups: BTreeSet<&String> = looks().filter_map(|(_, look)| look.raft.group.as_ref()).collect();
    if groups.len() > 1 {
        all.push(Finding::new(
            format!("the members belong to {} different Raft groups", groups.len()),
            "save the data of each group with `muster backup` or `muster raft export`; only then keep one group, and start the \
             members of the others with empty data directories",
        ));
    }
    let mut unwritable: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (member, look) in looks().filter(|(_, look)| look.raft.corruption.is_none()) {
        if let Some(why) = look.writes_possible.failure() {
            unwritable.entry(why).or_default().push(&member.member);
        }
    }
    all.extend(unwritable.into_iter().map(|(why, through)| {
        let what = format!("durable writes fail through {}: {why}", through.join(", "));
        Finding::new(what, advice_for_writes(why))
    }));
    // The leader has the authoritative membership.
    let Some((_, leader)) = looks().find(|(_, look)| look.raft.role == "leader") else { return all };
    let listed: BTreeSet<u64> = members.iter().filter_map(|member| member.id).collect();
    if listed.len() == members.len() {
        let gone = leader.raft.members.iter().filter(|one| !listed.contains(&one.id));
        all.extend(gone.map(|one| {
            Finding::new(
                format!("{} at {} belongs to the Raft group but is not in the member list", one.id, one.address),
                format!("if it is permanently lost, remove it: muster raft remove {}", one.id),
            )
        }));
    }
    for (member, id) in members.iter().filter_map(|member| Some((member, member.id?))) {
        let votes = leader.raft.members.iter().any(|one| one.id == id && one.voter);
        let lag = leader.raft.lag.get(&id).copied().unwrap_or_default();
        if !votes && member.status.is_some() {
            all.push(Finding::new(
                format!("{} is not a voter yet", member.member),
                "wait for it to catch up; if that takes more than a minute, check the leader's log",
            ));
        } else if lag > LAG_MOST && member.status.is_some() {
            all.push(Finding::new(
                format!("{} is {lag} log entries behind", member.member),
                "wait; if the lag does not shrink, check its disk and network",
            ));
        }
    }
    all
}

/// Returns advice for a durable write failure. Members of every release report the reason as text.
fn advice_for_writes(reason: &str) -> &'static str {
    if reason.starts_with("no room") {
        "free space on the disk, or delete configurations, which works on a full disk; writes resume \
         automatically"
    } else if reason.starts_with("nobody leads") {
        "start the members that are down; only if the quorum is permanently lost, run `muster raft \
         recover` on one remaining member"
    } else {
        "check the logs of these members"
    }
}

fn of_member(name: &str, look: &Look) -> Vec<Finding> {
    if let Some(Corruption { what, remedy }) = &look.raft.corruption {
        // All its other problems follow from the corruption.
        return vec![Finding::new(format!("{name} serves no durable data: {what}"), remedy)];
    }
    let mut all = Vec::new();
    if let Some(why) = look.ready.failure() {
        all.push(Finding::new(format!("{name} is not ready: {why}"), "wait, or check its log"));
    }
    if let Some(why) = look.data_loaded.as_ref().and_then(Fact::failure) {
        let what = format!("{name} refuses requests for durable data: {why}");
        all.push(Finding::new(
            what,
            "clients use the other members meanwhile; its log shows the progress or the cause",
        ));
    } else if let Some(why) = look.data_current.failure() {
        let what = format!("{name} may serve stale persistent instances from before it started: {why}");
        all.push(Finding::new(what, "make sure that it can reach a leader"));
    }
    if look.raft.quarantined > 0 {
        all.push(Finding::new(
            format!("{name} could not apply {} committed commands", look.raft.quarantined),
            "list them with `muster raft status`, and see host/docs/operations/troubleshooting.md",
        ));
    }
    match look.disk {
        Disk { file_bytes: None, .. } => all.push(Finding::new(
            format!("the data file of {name} was deleted; its data is lost when the process exits"),
            "restart it: it replicates all data from the others if they have a quorum; otherwise restore a backup",
        )),
        Disk { free_bytes: Some(free), .. } if free < FREE_LEAST => all.push(Finding::new(
            format!("{name} has {} left on its data volume", size(free)),
            "free disk space: a node with a full disk rejects new durable data",
        )),
        Disk { .. } => {}
    }
    all.extend(look.quarantined_plugins.iter().map(|plugin| {
        Finding::new(
            format!("{name} has quarantined the plugin {plugin}, after repeated faults or at an operator's request"),
            format!("see `muster plugin status {plugin}` for the reason; its instances keep their current health"),
        )
    }));
    all
}

const TITLES: [&str; 12] = [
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

fn as_text(members: &[Member], findings: &[Finding]) -> String {
    let lag = members.iter().filter_map(|member| member.status.as_ref());
    let lag = lag.map(|look| &look.raft).find(|raft| raft.role == "leader").map(|raft| &raft.lag);
    let rows: Vec<[String; 12]> = std::iter::once(TITLES.map(str::to_owned))
        .chain(members.iter().map(|member| row(member, lag)))
        .collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..TITLES.len()).map(width).collect();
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
        lines.extend(findings.iter().map(|Finding { what, then }| format!("- {what}\n  -> {then}")));
    }
    lines.extend(warnings(members));
    let access: Vec<_> = members.iter().map(|member| member.status.as_ref()?.access.as_ref()).collect();
    lines.extend(lockouts::lines(&access));
    lines.join("\n")
}

/// Lists services whose checks pass with a warning. These are not cluster problems.
fn warnings(members: &[Member]) -> Vec<String> {
    let mut all: BTreeMap<&str, u64> = BTreeMap::new();
    let registries = members.iter().filter_map(|member| member.status.as_ref()?.registry.as_ref());
    for (service, count) in registries.flat_map(|registry| &registry.warnings) {
        *all.entry(service).or_default() += count;
    }
    let line = |(service, count)| format!("- {count} of {service}");
    let more = all.len().saturating_sub(WARNINGS_MOST);
    let mut lines: Vec<String> = all.into_iter().take(WARNINGS_MOST).map(line).collect();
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
fn notes(members: &[Member]) -> String {
    match members.iter().filter(|member| member.older).count() {
        0 => String::new(),
        older => format!(" {older} of {} members run an older release that does not report its status.", members.len()),
    }
}

fn row(member: &Member, lag: Option<&BTreeMap<u64, u64>>) -> [String; 12] {
    let none = || "-".to_owned();
    let or_none = |number: Option<u64>| number.map_or_else(none, |number| number.to_string());
    let sized = |bytes: Option<u64>| bytes.map_or_else(none, size);
    let look = member.status.as_ref();
    let yes = |fact: fn(&Look) -> &Fact| {
        look.map_or_else(none, |look| if fact(look).ok { "yes".into() } else { "no".into() })
    };
    let registry = look.and_then(|look| look.registry.as_ref());
    [
        member.member.clone(),
        member.state.clone(),
        yes(|look| &look.ready),
        look.map_or_else(none, |look| look.raft.role.clone()),
        or_none(look.map(|look| look.raft.term)),
        or_none(lag.and_then(|lag| lag.get(&member.id?).copied())),
        yes(|look| &look.writes_possible),
        or_none(registry.map(|registry| registry.instances)),
        or_none(registry.map(|registry| registry.clients)),
        sized(look.and_then(|look| look.disk.file_bytes)),
        sized(look.and_then(|look| look.disk.log_bytes)),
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
        let yes = json!({"ok": true, "reason": null});
        let voter = |id: u64| json!({"id": id, "address": format!("127.0.0.{id}:7848"), "voter": true});
        let role = if id == 1 { "leader" } else { "follower" };
        let lag = if id == 1 { json!({"2": 0, "3": 7}) } else { json!({}) };
        let mut member = json!({
            "member": format!("127.0.0.{id}:8848"), "id": id, "state": "UP", "version": "muster-0.1.0",
            "older": false, "error": null,
            "status": {
                "status": "UP", "ready": yes, "dataCurrent": yes, "writesPossible": yes,
                "raft": {
                    "id": id, "group": "00ab", "role": role, "term": 4, "elections": 1, "lag": lag, "quarantined": 0,
                    "members": [voter(1), voter(2), voter(3)], "lastLog": 12, "committed": 12,
                },
                "disk": {"fileBytes": 1_600_000, "logBytes": 20_000, "freeBytes": 1_u64 << 40, "totalBytes": 1_u64 << 41},
                "registry": {"services": 2, "instances": 60, "clients": 61, "subscriptions": 3},
                "quarantinedPlugins": [],
            },
        });
        change(&mut member);
        member
    }

    fn cluster(change: impl FnOnce(&mut Value)) -> Vec<Member> {
        let members = json!([member(1, |_| ()), member(2, |_| ()), member(3, change)]);
        serde_json::from_value(members).unwrap()
    }

    fn away(member: &mut Value) {
        member["status"] = Value::Null;
        member["state"] = "DOWN".into();
        member["error"] = "it is not reached, or does not answer".into();
    }

    #[track_caller]
    fn finds(members: &[Member], wanted: &[&str]) {
        let found = findings(members);
        let whats: Vec<&str> = found.iter().map(|finding| &*finding.what).collect();
        assert_eq!(whats.len(), wanted.len(), "{whats:?}");
        for (what, wanted) in whats.iter().zip(wanted) {
            assert!(what.contains(wanted), "{whats:?}");
        }
        assert!(found.iter().all(|finding| !finding.then.is_empty()));
    }

    #[test]
    fn a_cluster_that_is_well_is_a_row_for_each_member_and_a_line_that_says_so() {
        let members = cluster(|_| ());
        finds(&members, &[]);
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
    fn services_with_warnings_are_named_once_with_what_all_members_found() {
        let warned = |member: &mut Value| {
            member["status"]["registry"]["warnings"] = json!({"public#G@@orders": 2, "public#G@@carts": 1});
        };
        let members: Vec<Member> =
            serde_json::from_value(json!([member(1, warned), member(2, warned), member(3, |_| ())])).unwrap();
        finds(&members, &[]);
        let text = as_text(&members, &[]);
        assert!(
            text.contains("The cluster is healthy.")
                && text.ends_with("- 2 of public#G@@carts\n- 4 of public#G@@orders"),
            "{text}"
        );
    }

    #[test]
    fn a_member_that_is_away_is_named_and_one_of_an_older_release_is_no_fault() {
        let members = cluster(away);
        finds(&members, &["127.0.0.3:8848 is DOWN"]);
        assert!(as_text(&members, &findings(&members)).contains("Problems:\n- 127.0.0.3:8848 is DOWN"));
        let members = cluster(|member| {
            away(member);
            (member["state"], member["older"]) = ("UP".into(), true.into());
        });
        finds(&members, &[]);
        assert!(as_text(&members, &[]).ends_with("1 of 3 members run an older release that does not report its status."));
    }

    #[test]
    fn what_a_member_says_of_itself_is_said_with_what_to_do() {
        let no = || json!({"ok": false, "reason": "because"});
        let of = |change: fn(&mut Value, Value)| cluster(|member| change(&mut member["status"], no()));
        finds(&of(|status, no| status["ready"] = no), &["not ready: because"]);
        finds(&of(|status, no| status["dataLoaded"] = no), &["refuses requests for durable data: because"]);
        finds(&of(|status, no| status["dataCurrent"] = no), &["before it started: because"]);
        finds(&of(|status, no| status["writesPossible"] = no), &["through 127.0.0.3:8848: because"]);
        finds(&of(|status, _| status["raft"]["quarantined"] = 2.into()), &["could not apply 2"]);
        let corrupt = of(|status, no| {
            status["raft"]["corruption"] = json!({"what": "muster.redb is damaged", "remedy": "rebuild it"});
            (status["ready"], status["writesPossible"]) = (no.clone(), no);
        });
        finds(&corrupt, &["127.0.0.3:8848 serves no durable data: muster.redb is damaged"]);
        finds(&of(|status, _| status["disk"]["fileBytes"] = Value::Null), &["data file"]);
        finds(&of(|status, _| status["disk"]["freeBytes"] = 1024.into()), &["1.0 KB left"]);
        finds(&of(|status, _| status["quarantinedPlugins"] = json!(["HTTP"])), &["the plugin HTTP"]);
        finds(&of(|status, _| status["raft"]["group"] = "other".into()), &["2 different Raft groups"]);
    }

    #[test]
    fn the_leader_knows_who_has_no_vote_who_lags_and_who_is_nobody() {
        let of = |change: fn(&mut Value)| {
            let mut leader = member(1, |_| ());
            change(&mut leader["status"]["raft"]);
            serde_json::from_value::<Vec<Member>>(json!([leader, member(2, |_| ()), member(3, |_| ())]))
                .unwrap()
        };
        finds(&of(|raft| raft["lag"]["3"] = 1_001.into()), &["127.0.0.3:8848 is 1001 log entries behind"]);
        finds(&of(|raft| raft["members"][2]["voter"] = false.into()), &["127.0.0.3:8848 is not a voter"]);
        let replaced = |raft: &mut Value| raft["members"][2]["id"] = 9.into();
        finds(&of(replaced), &["9 at 127.0.0.3:7848", "127.0.0.3:8848 is not a voter"]);
    }

    #[test]
    fn the_advice_fits_the_reason_why_nothing_can_be_written() {
        let advice = |reason: String| {
            let members =
                cluster(|member| member["status"]["writesPossible"] = json!({"ok": false, "reason": reason}));
            findings(&members).remove(0).then
        };
        let full = muster_raft::ProposeError::Full { reason: "the disk of this node is full".into() };
        assert!(advice(full.to_string()).starts_with("free space on the disk"));
        assert!(advice("nobody leads: 2 of the 3 voters".into()).contains("muster raft recover"));
        assert!(!advice("the store of this node has stopped".into()).contains("recover"));
    }

    #[test]
    fn a_majority_that_is_gone_is_said_once_for_all_who_are_left() {
        let no = json!({"ok": false, "reason": "nobody leads"});
        let left = |id| {
            member(id, |member| {
                member["status"]["writesPossible"] = no.clone();
                member["status"]["raft"]["role"] = "candidate".into();
            })
        };
        let members =
            serde_json::from_value::<Vec<Member>>(json!([left(1), left(2), member(3, away)])).unwrap();
        finds(&members, &["through 127.0.0.1:8848, 127.0.0.2:8848: nobody leads", "127.0.0.3:8848 is DOWN"]);
    }
}
