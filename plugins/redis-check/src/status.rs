//! Determines the state of a server that has answered `PING`.

use crate::client::{Client, Reply};
use crate::error::Error;
use crate::info::Info;
use muster_sdk::health_check::*;

/// The commands that follow every `PING`. Their replies are short and change rarely, so the host can cache
/// the verdict. Before Redis 7, `INFO` takes only one section.
pub(crate) const COMMANDS: [&[&str]; 2] = [&["INFO", "replication"], &["INFO", "cluster"]];

const NO_ROLE: &str = "the server does not report its role";

/// Reads the replies to [`COMMANDS`], requests the details that they call for, and returns the verdict.
pub(crate) fn verdict(
    client: &mut Client<impl Connection>,
    required_role: &str,
    follows_replication: bool,
) -> Result<Verdict, Error> {
    let replication = client.receive()?;
    let cluster = client.receive()?;
    let is_in_cluster = is_cluster(&cluster);
    let role_error = replication.as_ref().err().cloned();
    let info = Info(replication.unwrap_or_default());
    let verdict = match info.role() {
        Some(role) if !["any", role].contains(&required_role) => {
            Verdict::failed("redis.role", format!("the server is a {role}, not a {required_role}"))
        }
        role => {
            let cluster_warning = match cluster_problem(client, &cluster)? {
                // The failure has no role: the rest of the cluster may have replaced this primary.
                Some(failure) if failure.outcome == Outcome::Failed => return Ok(failure),
                warning => warning,
            };
            let problem = match role {
                None if required_role != "any" => {
                    return Err(Error::RoleUnknown(role_error.unwrap_or_else(|| NO_ROLE.to_owned())));
                }
                Some("replica") => link_problem(client, &info)?,
                Some(_) if required_role == "primary" => write_problem(client, &info)?,
                _ => None,
            };
            problem.or(cluster_warning).unwrap_or_else(Verdict::passed)
        }
    };
    let verdict = match info.role() {
        Some(role @ "replica") => {
            verdict.fact("role", role).fact("link", if info.is_linked() { "up" } else { "down" })
        }
        Some(role) => verdict.fact("role", role),
        None => verdict,
    };
    Ok(match (info.role(), info.field("master_replid")) {
        _ if !follows_replication => verdict,
        _ if is_in_cluster => verdict.fact("topology", "multi-primary"),
        // The id names a history, which replicas share with their primary.
        (Some("primary"), Some(history)) => match info.field("master_replid2") {
            // The history before the promotion, or zeros.
            Some(earlier) => verdict.fact("origin", earlier).fact("id", history),
            None => verdict.fact("id", history),
        },
        (Some(_), Some(history)) if info.is_linked() => verdict.fact("source", history),
        _ => verdict,
    })
}

fn is_cluster(section: &Reply) -> bool {
    section.as_ref().is_ok_and(|text| text.lines().any(|line| line == "cluster_enabled:1"))
}

/// `section` is the reply to `INFO cluster`. An account that is denied `INFO` may still have `CLUSTER INFO`.
fn cluster_problem(client: &mut Client<impl Connection>, section: &Reply) -> Result<Option<Verdict>, Error> {
    let is_denied = section.as_ref().is_err_and(|error| error.starts_with("NOPERM"));
    let is_enabled = is_cluster(section);
    if !is_enabled && !is_denied {
        return Ok(None);
    }
    let info = Info(client.call(&["CLUSTER", "INFO"])?.unwrap_or_default());
    Ok(match info.field("cluster_state") {
        Some("ok") => None,
        Some(_) => Some(Verdict::failed("redis.cluster-down", "the server reports that its cluster is down")),
        None => is_enabled.then(|| {
            Verdict::warning("redis.cluster-unknown", "the cluster's state is unknown: allow CLUSTER INFO")
        }),
    })
}

fn link_problem(client: &mut Client<impl Connection>, replication: &Info) -> Result<Option<Verdict>, Error> {
    if replication.is_linked() {
        return Ok(None);
    }
    // A restarted replica has never been connected either, but has loaded its data from disk.
    let is_empty =
        replication.was_never_linked() && section(client, "keyspace")?.databases().next().is_none();
    Ok(Some(if is_empty {
        Verdict::failed("redis.syncing", "the replica has not received its primary's data yet")
    } else {
        Verdict::warning("redis.link-down", "the replica has lost its primary")
    }))
}

/// Finds out whether a primary refuses writes, without sending one. That is only a warning: it still serves
/// reads, and no other server can take the writes.
fn write_problem(client: &mut Client<impl Connection>, replication: &Info) -> Result<Option<Verdict>, Error> {
    if replication.field("master_failover_state") == Some("waiting-for-sync") {
        let message = "writes wait: FAILOVER needs a replica to catch up; FAILOVER ABORT ends it";
        return Ok(Some(Verdict::warning("redis.failover", message)));
    }
    // The field exists only if at least one replica is required.
    let lacks_replicas = match replication.number("min_slaves_good_slaves") {
        None => false,
        Some(0) => true,
        Some(good) => {
            let required = client.config("min-slaves-to-write")?.and_then(|text| text.parse::<i64>().ok());
            required.is_some_and(|required| good < required)
        }
    };
    if lacks_replicas {
        let message = "the primary refuses writes: it has fewer replicas than min-replicas-to-write";
        return Ok(Some(Verdict::warning("redis.no-replicas", message)));
    }
    let is_full = section(client, "default")?.is_out_of_memory();
    Ok(is_full
        .then(|| Verdict::warning("redis.out-of-memory", "the primary refuses writes: it is over maxmemory")))
}

fn section(client: &mut Client<impl Connection>, name: &str) -> Result<Info, Error> {
    Ok(Info(client.call(&["INFO", name])?.unwrap_or_default()))
}
