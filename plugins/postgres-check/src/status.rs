//! The role and replication state of a server, and their verdict.

use crate::error::Error;
use crate::session::Session;
use muster_sdk::health_check::*;

/// Returns whether the server is a replica, and whether it is Amazon Aurora, which would log an error for
/// every [`REPLICATION_QUERY`]. A primary always returns the same row, so the host can cache its verdict.
const ROLE_QUERY: &str = "SELECT pg_is_in_recovery(), to_regproc('aurora_version') IS NOT NULL";

/// Returns whether the server is still a replica, whether it streams from a primary, and its lag in seconds.
///
/// A streaming replica that has replayed all it received has no lag, however old the last transaction is.
/// A receiver alone proves nothing: on a replica that cannot follow its primary's timeline, it stays
/// connected, and waits. Its status is `NULL` for an account without `pg_read_all_stats`.
const REPLICATION_QUERY: &str = "\
    SELECT pg_is_in_recovery(), streaming, CASE \
      WHEN streaming IS NOT FALSE AND pg_last_wal_receive_lsn() <= pg_last_wal_replay_lsn() THEN 0 \
      ELSE greatest(0, floor(extract(epoch FROM \
        now() - coalesce(pg_last_xact_replay_timestamp(), pg_postmaster_start_time())))) \
    END::bigint \
    FROM (SELECT count(*) > 0 AND bool_or(status = 'streaming') AS streaming FROM pg_stat_wal_receiver) s";

/// Returns whether transactions are read-only, other than by a setting of the check's own account; and
/// whether commits wait for a replica while none is connected. Only a privileged account could tell which
/// ones are.
const WRITE_QUERY: &str = "\
    SELECT current_setting('default_transaction_read_only')::bool AND EXISTS (SELECT FROM pg_settings \
        WHERE name = 'default_transaction_read_only' AND source NOT IN ('user', 'database user')), \
      current_setting('synchronous_standby_names') <> '' \
        AND current_setting('synchronous_commit') NOT IN ('off', 'local') \
        AND NOT EXISTS (SELECT FROM pg_stat_replication)";

pub(crate) const UNEXPECTED_ROW: Error = Error::Protocol("the status query returned an unexpected row");

/// The role of a server.
#[derive(Clone, Copy)]
pub(crate) enum Status {
    Primary {
        is_aurora: bool,
    },
    /// Has no details if the server does not support them, or hides them from the account.
    Replica(Option<Replication>),
}

/// The state of a replica.
#[derive(Clone, Copy)]
pub(crate) struct Replication {
    link: Link,
    lag_seconds: Option<u64>,
}

/// The state of a replica's WAL receiver.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Link {
    Streaming,
    /// The account may not see whether it streams.
    Connected,
    Down,
}

impl Status {
    /// Queries the status, and leaves the session ready for another query.
    pub(crate) fn query(session: &mut Session<impl Connection>) -> Result<Self, Error> {
        let row = session.query_row(ROLE_QUERY)?;
        let [replica, aurora] = &row[..] else { return Err(UNEXPECTED_ROW) };
        match (boolean(replica)?, boolean(aurora)?) {
            (false, is_aurora) => Ok(Self::Primary { is_aurora }),
            (true, true) => Ok(Self::Replica(None)),
            (true, false) => Self::query_replication(session),
        }
    }

    fn query_replication(session: &mut Session<impl Connection>) -> Result<Self, Error> {
        let Some(row) = session.query_row_if_allowed(REPLICATION_QUERY)? else {
            return Ok(Self::Replica(None));
        };
        let [replica, streaming, lag] = &row[..] else { return Err(UNEXPECTED_ROW) };
        let link = match streaming.as_str() {
            "" => Link::Connected,
            known if boolean(known)? => Link::Streaming,
            _ => Link::Down,
        };
        let lag: u64 = lag.parse().map_err(|_| UNEXPECTED_ROW)?;
        // Only a replica that streams can know that it lacks nothing.
        let lag_seconds = (link == Link::Streaming || lag > 0).then_some(lag);
        let replication = Replication { link, lag_seconds };
        Ok(if boolean(replica)? {
            Self::Replica(Some(replication))
        } else {
            Self::Primary { is_aurora: false }
        })
    }

    pub(crate) fn verdict(self, required_role: &str, max_lag: Option<u64>) -> Verdict {
        let role = if matches!(self, Self::Primary { .. }) { "primary" } else { "replica" };
        let verdict = match self {
            _ if !["any", role].contains(&required_role) => {
                Verdict::failed("postgres.role", format!("the server is a {role}, not a {required_role}"))
            }
            Self::Replica(None) if max_lag.is_some() => {
                Verdict::warning("postgres.lag-unknown", "max-lag has no effect: the server reports no lag")
            }
            Self::Replica(Some(state))
                if state.lag_seconds.zip(max_lag).is_some_and(|(lag, max)| lag > max) =>
            {
                Verdict::failed("postgres.lag", "the replica lags by more than max-lag")
            }
            Self::Replica(Some(state)) if state.link == Link::Connected && max_lag.is_some() => {
                Verdict::warning(
                    "postgres.lag-unknown",
                    "the account cannot see whether the replica streams; grant it pg_read_all_stats",
                )
            }
            Self::Replica(Some(state)) if state.link == Link::Down => {
                Verdict::warning("postgres.link-down", "the replica does not stream from a primary")
            }
            _ => Verdict::passed(),
        };
        let verdict = verdict.fact("role", role);
        let Self::Replica(Some(Replication { link, lag_seconds })) = self else { return verdict };
        let verdict = verdict.fact("link", if link == Link::Down { "down" } else { "up" });
        match lag_seconds {
            Some(lag) => verdict.fact("lag-seconds", lag.to_string()),
            None => verdict,
        }
    }
}

/// Finds out whether a primary refuses writes, without sending one. That is only a warning: a session can
/// override both settings, and no other server can take the writes.
pub(crate) fn write_problem(session: &mut Session<impl Connection>) -> Result<Option<Verdict>, Error> {
    let Some(row) = session.query_row_if_allowed(WRITE_QUERY)? else { return Ok(None) };
    let [is_read_only, lacks_replicas] = &row[..] else { return Err(UNEXPECTED_ROW) };
    if boolean(is_read_only)? {
        let message = "the primary refuses writes: default_transaction_read_only is on";
        return Ok(Some(Verdict::warning("postgres.read-only", message)));
    }
    let message = "commits wait: synchronous_standby_names is set, and no replica is connected";
    Ok(boolean(lacks_replicas)?.then(|| Verdict::warning("postgres.no-replicas", message)))
}

pub(crate) fn boolean(column: &str) -> Result<bool, Error> {
    match column {
        "t" => Ok(true),
        "f" => Ok(false),
        _ => Err(UNEXPECTED_ROW),
    }
}
