//! The facts `id` and `source`, which name a history: the system identifier and a timeline.

use crate::error::Error;
use crate::session::Session;
use crate::status::{Status, UNEXPECTED_ROW, boolean};
use muster_sdk::health_check::*;

/// Returns a primary's history, whether the account would see the source of a replica, and whether there is a
/// replica. The timeline in the control file changes only at the checkpoint after a promotion.
const PRIMARY_QUERY: &str = "\
    SELECT system_identifier || '/' \
        || ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint, \
      EXISTS (SELECT FROM pg_roles WHERE rolname = 'pg_read_all_stats' AND pg_has_role(oid, 'USAGE')), \
      EXISTS (SELECT FROM pg_stat_replication) \
    FROM pg_control_system()";

/// Returns the history that a replica streams, or no row.
const REPLICA_QUERY: &str = "\
    SELECT system_identifier || '/' || received_tli \
    FROM pg_control_system(), pg_stat_wal_receiver WHERE status = 'streaming'";

/// Adds the `id` of a primary, or the `source` of a replica, to the verdict.
pub(crate) fn add(
    session: &mut Session<impl Connection>,
    status: Status,
    verdict: Verdict,
) -> Result<Verdict, Error> {
    match status {
        Status::Primary { is_aurora: true } | Status::Replica(None) => Ok(verdict),
        Status::Primary { is_aurora: false } => add_id(session, verdict),
        Status::Replica(Some(_)) => Ok(match session.query_row_if_allowed(REPLICA_QUERY)?.as_deref() {
            Some([source]) => verdict.fact("source", source),
            _ => verdict,
        }),
    }
}

fn add_id(session: &mut Session<impl Connection>, verdict: Verdict) -> Result<Verdict, Error> {
    let Some(row) = session.query_row_if_allowed(PRIMARY_QUERY)? else { return Ok(verdict) };
    let [id, sees_sources, has_replicas] = &row[..] else { return Err(UNEXPECTED_ROW) };
    // Beside an id, replicas that name no source would count as strangers.
    if boolean(sees_sources)? {
        // A promotion keeps the system identifier. Only `initdb` and `pg_upgrade` change it.
        let system = id.split_inclusive('/').next().unwrap_or_default();
        return Ok(verdict.fact("origin", system).fact("installation", system).fact("id", id));
    }
    if !boolean(has_replicas)? || verdict.outcome != Outcome::Passed {
        return Ok(verdict);
    }
    let message = "the account cannot see whom the replicas stream from; grant it pg_read_all_stats";
    Ok(Verdict { facts: verdict.facts, ..Verdict::warning("postgres.missing-grant", message) })
}
