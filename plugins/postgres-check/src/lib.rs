//! `POSTGRES`: an instance is healthy if the server answers a query, has the required role and does not lag.
//!
//! `host/docs/operations/database-checks.md` lists the verdicts.

mod error;
mod session;

use error::Error;
use muster_sdk::health_check::*;
use session::{Login, Session};

/// Returns whether the server is a replica, whether it streams from a primary, and its lag in seconds. Needs
/// no privileges.
///
/// A streaming replica that has replayed all it received has no lag, however old the last transaction is.
/// A primary always returns the same row, so the host can cache its verdict.
const STATUS_QUERY: &str = "\
    SELECT replica, streaming, CASE \
      WHEN NOT replica THEN 0 \
      WHEN streaming AND pg_last_wal_receive_lsn() <= pg_last_wal_replay_lsn() THEN 0 \
      ELSE greatest(0, floor(extract(epoch FROM \
        now() - coalesce(pg_last_xact_replay_timestamp(), pg_postmaster_start_time())))) \
    END::bigint \
    FROM (SELECT pg_is_in_recovery() AS replica, EXISTS (SELECT FROM pg_stat_wal_receiver) AS streaming) s";

/// Checks a PostgreSQL server, version 10 or later.
pub struct Postgres;

impl HealthCheck for Postgres {
    fn describe() -> Descriptor {
        Descriptor::new("POSTGRES", env!("CARGO_PKG_VERSION"), "the server answers a query")
            .setting(Setting::text("user", "user name").default("postgres"))
            .setting(Setting::secret("password", "the user's password"))
            .setting(Setting::text("database", "database to connect to").default("postgres"))
            .setting(
                Setting::choice("role", &["any", "primary", "replica"], "the role that the server must have")
                    .default("any"),
            )
            .setting(Setting::integer("max-lag", 0, i32::MAX, "seconds that a replica may lag"))
            .with_tls()
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let names = ["user", "database"].into_iter().filter(|key| {
            let name = settings.text(key);
            name.is_empty() || name.contains(char::is_control)
        });
        let problems = names.map(|key| Problem::new(key, "must be a name without control characters"));
        problems.chain(Tls::of(settings).err()).collect()
    }

    /// Reuses the connection of the previous check, because a login starts a server process and costs both
    /// sides thousands of hashes.
    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let login = Login {
            user: settings.text("user"),
            password: settings.text("password"),
            database: settings.text("database"),
            tls: Tls::of(settings)?,
        };
        let pooled = net.kept().and_then(|connection| query_status(Session::new(connection), net).ok());
        let status = match pooled {
            Some(status) => Ok(status),
            None => Session::open(net, &login).and_then(|session| query_status(session, net)),
        };
        match status {
            Ok(status) => Ok(status.verdict(settings.text("role"), settings.number("max-lag")?)),
            Err(error) => error.into_verdict(login.password),
        }
    }
}

/// Queries the status, and keeps the connection for the next check.
fn query_status<N: Net>(mut session: Session<N::Connection>, net: &N) -> Result<Status, Error> {
    let row = session.query_row(STATUS_QUERY)?;
    let status = Status::parse(&row).ok_or(Error::Protocol("the status query returned an unexpected row"))?;
    net.keep(session.into_connection(), session::TERMINATE);
    Ok(status)
}

/// The result of [`STATUS_QUERY`].
enum Status {
    Primary,
    Replica { is_streaming: bool, lag_seconds: u64 },
}

impl Status {
    fn parse(row: &[String]) -> Option<Self> {
        let [replica, streaming, lag] = row else { return None };
        match replica.as_str() {
            "f" => Some(Self::Primary),
            "t" => Some(Self::Replica { is_streaming: streaming == "t", lag_seconds: lag.parse().ok()? }),
            _ => None,
        }
    }

    fn verdict(&self, required_role: &str, max_lag: Option<u64>) -> Verdict {
        let role = if matches!(self, Self::Primary) { "primary" } else { "replica" };
        let verdict = match *self {
            _ if !["any", role].contains(&required_role) => {
                Verdict::failed("postgres.role", format!("the server is a {role}, not a {required_role}"))
            }
            Self::Replica { lag_seconds, .. } if max_lag.is_some_and(|max| lag_seconds > max) => {
                Verdict::failed("postgres.lag", "the replica lags by more than max-lag")
            }
            Self::Replica { is_streaming: false, .. } => {
                Verdict::warning("postgres.link-down", "the replica does not stream from a primary")
            }
            _ => Verdict::passed(),
        };
        match *self {
            Self::Primary => verdict.fact("role", role),
            Self::Replica { is_streaming, lag_seconds } => verdict
                .fact("role", role)
                .fact("link", if is_streaming { "up" } else { "down" })
                .fact("lag-seconds", lag_seconds.to_string()),
        }
    }
}

muster_sdk::export_health_check!(Postgres);

#[cfg(test)]
mod tests;
