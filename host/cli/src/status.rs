//! `muster status`: shows the members, and the problems that the node finds.

use super::access::lockouts;
use super::node_api::NodeClient;
use super::{Failure, columns, eprint_line, exit, runtime};
use crate::arguments::deadline;
use crate::incidents::{describe_finding, down_services, headline, is_service_down};
use crate::node_error::NodeError;
use crate::output::OutputArgs;
use muster_api::members::{
    ClusterHealth, GetStatus, MemberCondition, MemberReport, RaftProgress, StatusReport, StatusResponse,
};
use muster_api::reasons::ErrorReason;
use muster_base::escape;
use muster_base::units::format_size;
use serde::Deserialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Maximum number of lines in a list of warnings.
const MAX_LISTED_WARNINGS: usize = 20;
const MAX_HEADLINES: usize = 3;
/// Pause between two queries of `--wait`.
const WAIT_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time that a query of `--wait` gets. A node waits some seconds for the members that are down.
const MIN_QUERY_TIME: Duration = Duration::from_secs(10);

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

#[derive(Debug, clap::Args)]
pub(super) struct ClusterStatusArgs {
    /// List the clients that requiring logins would lock out, even if the cluster has no administrator yet
    #[arg(long)]
    lockouts: bool,
    /// Wait until the node responds and the cluster is healthy, for at most DURATION [default: 5m]
    #[arg(long, value_name = "DURATION", value_parser = deadline)]
    #[arg(num_args = 0..=1, default_missing_value = "5m")]
    wait: Option<Duration>,
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(status: &ClusterStatusArgs) -> Result<u8, Failure> {
    let result = runtime()?.block_on(async {
        match status.wait {
            Some(time_limit) => wait(status, time_limit).await,
            None => query(status).await,
        }
    });
    let health = match result {
        Err(Failure::Request(failure)) if failure.error.has_reason(&ErrorReason::Forbidden) => {
            return Err(Failure::failed(format!(
                "{failure}\nFor the state of the services that you may read, run `muster incidents`."
            )));
        }
        result => result?,
    };
    status.output.show(&json!(health), &as_text(&health, status.lockouts))?;
    Ok(if health.well { exit::OK } else { exit::FAILED })
}

async fn query(status: &ClusterStatusArgs) -> Result<ClusterHealth, Failure> {
    let request = GetStatus { problems: true, brief: status.output.is_table(), ..GetStatus::of_cluster() };
    match status.server.call(&request).await?.data {
        StatusResponse::Health(health) => Ok(health),
        StatusResponse::Members(_) | StatusResponse::Node(_) => {
            Err(Failure::failed("cannot parse the response; the node may run a newer release"))
        }
    }
}

/// Repeats the query until the cluster is healthy or the time is up, and returns its last result.
async fn wait(status: &ClusterStatusArgs, time_limit: Duration) -> Result<ClusterHealth, Failure> {
    let started = Instant::now();
    let mut reported = String::new();
    loop {
        let query_time = time_limit.saturating_sub(started.elapsed()).max(MIN_QUERY_TIME);
        let no_response = |_| Failure::failed(format!("{}: no response in time", status.server.url));
        let result = timeout(query_time, query(status)).await.map_err(no_response)?;
        // The text of a problem may have a number that changes with every query.
        let (kind, reason) = match &result {
            Ok(ClusterHealth { findings, .. }) if !findings.is_empty() => {
                (findings[0].code.clone(), findings[0].what.clone())
            }
            Err(Failure::Request(failure)) if is_temporary(&failure.error) => {
                (failure.to_string(), failure.to_string())
            }
            _ => return result,
        };
        if started.elapsed() >= time_limit {
            return result;
        }
        if kind != reported {
            eprint_line(&format!("muster: waiting: {}", escape::line(&reason)));
            reported = kind;
        }
        sleep(WAIT_INTERVAL.min(time_limit.saturating_sub(started.elapsed()))).await;
    }
}

/// Returns whether a node that is starting, or a proxy before it, can cause `error`.
fn is_temporary(error: &NodeError) -> bool {
    match error {
        NodeError::Transport(muster_client::Error::InvalidUrl(_) | muster_client::Error::Handshake(_)) => {
            false
        }
        NodeError::Transport(error) => !error.is_other_protocol(),
        NodeError::Rejected { status, .. } => status.is_server_error(),
        _ => false,
    }
}

fn as_text(health: &ClusterHealth, wants_lockouts: bool) -> String {
    let ClusterHealth { members, findings, warnings, .. } = health;
    let read = |member: &MemberReport| Option::deserialize(crate::escaped(&member.status)).ok().flatten();
    let statuses: Vec<Option<StatusReport>> = members.iter().map(read).collect();
    let leader = statuses.iter().flatten().map(|status| &status.raft).find(|raft| raft.role() == "leader");
    let rows = members.iter().zip(&statuses).map(|(member, status)| row(member, status.as_ref(), leader));
    let verdict = match (health.well, health.agreed) {
        (false, _) => "Problems:",
        (true, false) => "The cluster has no problems, but its members may answer differently.",
        (true, true) => "The cluster is healthy.",
    };
    let (mut down, mut warnings): (Vec<_>, Vec<_>) = warnings.iter().partition(|one| is_service_down(one));
    warnings.splice(..0, down.drain(down.len().min(MAX_LISTED_WARNINGS)..));
    let mut lines: Vec<_> = down_services(&down).map(|block| block + "\n").into_iter().collect();
    lines.extend(headlines(health));
    lines.extend([columns::with_header(&HEADERS, rows), String::new(), verdict.to_owned()]);
    lines.extend(findings.iter().map(describe_finding));
    lines.extend(health.migration.as_ref().map(crate::migration::describe));
    lines.extend(list(
        "Warnings:",
        warnings.into_iter().map(describe_finding),
        health.warning_count.saturating_sub(down.len()),
    ));
    lines.extend(check_warnings(statuses.iter().flatten()));
    lines.extend(refused_registrations(statuses.iter().flatten()));
    let access: Vec<_> = statuses.iter().map(|status| status.as_ref()?.access.as_ref()).collect();
    if wants_lockouts || access.iter().flatten().any(|access| access.is_in_use()) {
        lines.extend(lockouts::lines(&access));
    }
    lines.join("\n")
}

/// Returns the first lines of the worst incidents.
fn headlines(health: &ClusterHealth) -> Vec<String> {
    let hint = match health.incidents.len() {
        0 => return Vec::new(),
        1..=MAX_HEADLINES => "  -> see `muster incidents`\n",
        _ => "  -> see `muster incidents`, which lists further ones\n",
    };
    health.incidents.iter().take(MAX_HEADLINES).map(headline).chain([hint.to_owned()]).collect()
}

/// Returns the first of `total` items under a title, or nothing if there are none.
fn list(title: &str, items: impl Iterator<Item = String>, total: usize) -> Vec<String> {
    let title = (total > 0).then(|| format!("\n{title}"));
    let more = (total > MAX_LISTED_WARNINGS).then(|| format!("- and {} more", total - MAX_LISTED_WARNINGS));
    title.into_iter().chain(items.take(MAX_LISTED_WARNINGS)).chain(more).collect()
}

/// Lists the services whose checks pass with a warning.
fn check_warnings<'a>(statuses: impl Iterator<Item = &'a StatusReport>) -> Vec<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let registries: Vec<_> = statuses.flat_map(|status| &status.registry).collect();
    for (service, count) in registries.iter().flat_map(|all| &all.warnings) {
        *counts.entry(service).or_default() += count;
    }
    let lines = counts.iter().map(|(service, count)| format!("- {count} of {service}"));
    list(
        "Healthy instances with a health check warning (see `muster explain instance SERVICE HOST:PORT`):",
        lines,
        registries.iter().filter_map(|all| all.warned_services).fold(counts.len(), usize::max),
    )
}

/// Lists the latest refusal for each service and client, newest first.
fn refused_registrations<'a>(statuses: impl Iterator<Item = &'a StatusReport>) -> Vec<String> {
    let mut refused: Vec<_> =
        statuses.flat_map(|status| &status.admission).flat_map(|all| &all.refused).collect();
    refused.sort_by_key(|one| one.seconds_ago);
    let mut seen = BTreeSet::new();
    refused.retain(|one| seen.insert((&one.service, &one.address)));
    let lines = refused.iter().map(|one| {
        format!("- {} from {}, {} s ago: {}", one.service, one.address, one.seconds_ago, one.reason)
    });
    list("Registrations refused in the last 15 minutes:", lines, refused.len())
}

fn row(member: &MemberReport, status: Option<&StatusReport>, leader: Option<&RaftProgress>) -> Vec<String> {
    let holds = |condition: &MemberCondition| if condition.ok { "yes" } else { "no" }.to_owned();
    let registry = status.and_then(|status| status.registry.as_ref());
    // The lag of a member that is down says only that nothing was written since.
    let id = member.id.filter(|_| !member.status.is_null());
    let cells = [
        Some(member.member.clone()),
        Some(member.state.as_str().to_owned()),
        status.map(|status| holds(&status.ready)),
        status.map(|status| status.raft.role().to_owned()),
        status.map(|status| status.raft.term.to_string()),
        leader.zip(id).and_then(|(leader, id)| leader.lag_of(id.0)).map(|lag| lag.to_string()),
        status.map(|status| holds(&status.writes_possible)),
        registry.map(|registry| registry.instances.to_string()),
        registry.map(|registry| registry.clients.to_string()),
        status.and_then(|status| status.disk.file_bytes).map(format_size),
        status.and_then(|status| status.disk.log_bytes).map(format_size),
        if member.older { Some("older release".into()) } else { member.version.clone() },
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".into())).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    fn text(change: impl FnOnce(&mut Value)) -> String {
        let leader = json!({"id": 1, "address": "127.0.0.1:7848", "voter": true});
        let member = |id: u64| {
            let (role, lag) =
                if id == 1 { ("leader", json!({"2": 0, "3": 7})) } else { ("follower", json!({})) };
            json!({
                "member": format!("127.0.0.{id}:8848"), "id": id, "state": "UP", "version": "muster-0.1.0",
                "status": {
                    "ready": {"ok": true}, "writesPossible": {"ok": true},
                    "raft": {"role": role, "term": 4, "lag": lag, "leader": leader},
                    "disk": {"fileBytes": 1_600_000, "logBytes": 20_000},
                    "registry": {"instances": 60, "clients": 61},
                },
            })
        };
        let mut health = json!({
            "well": true, "agreed": true, "findings": [], "warnings": [], "warningCount": 0,
            "members": [member(1), member(2), member(3)],
        });
        change(&mut health);
        as_text(&serde_json::from_value(health).unwrap(), false)
    }

    #[test]
    fn healthy_cluster_prints_rows_and_a_summary() {
        let text = text(|_| ());
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].starts_with("MEMBER          STATE  READY  ROLE      TERM  LAG"), "{text}");
        assert!(lines[1].starts_with("127.0.0.1:8848  UP     yes    leader    4     -"), "{text}");
        assert!(
            lines[3].starts_with("127.0.0.3:8848  UP     yes    follower  4     7    yes     60"),
            "{text}"
        );
        assert!(lines[3].ends_with("1.5 MiB  19.5 KiB  muster-0.1.0"), "{text}");
        assert_eq!(lines[4..], ["", "The cluster is healthy."]);
    }

    #[test]
    fn a_leader_without_a_quorum_is_shown_as_isolated() {
        let text = text(|health| health["members"][0]["status"]["raft"]["leader"] = Value::Null);
        assert!(text.contains("yes    isolated"), "{text}");
    }

    #[test]
    fn a_member_that_is_down_has_no_lag() {
        let text = text(|health| {
            (health["members"][2]["status"], health["members"][2]["state"]) = (Value::Null, "DOWN".into());
            health["well"] = false.into();
            health["findings"] =
                json!([{"code": "member-down", "what": "it is\u{1b}down", "do": "start it"}]);
        });
        assert!(text.contains("DOWN   -      -         -     -    -"), "{text}");
        assert!(text.ends_with("Problems:\n- it is\\u001bdown\n  -> start it"), "{text}");
    }

    #[test]
    fn members_that_are_not_shown_to_agree_are_not_called_healthy() {
        let text = text(|health| {
            let warning = json!({"code": "settings-differ", "what": "a", "do": "b"});
            (health["agreed"], health["warningCount"]) = (false.into(), 23.into());
            health["warnings"] = vec![warning; 21].into();
        });
        assert!(
            text.contains("differently.\n\nWarnings:\n- a\n  -> b") && text.ends_with("b\n- and 3 more"),
            "{text}"
        );
    }

    #[test]
    fn check_warnings_are_summed_per_service_across_members() {
        let warnings = json!({"public#G@@orders": 2, "public#G@@carts": 1});
        let text = text(|health| {
            (0..2).for_each(|index| {
                health["members"][index]["status"]["registry"]["warnings"] = warnings.clone()
            });
        });
        assert!(text.ends_with("- 2 of public#G@@carts\n- 4 of public#G@@orders"), "{text}");
    }
}
