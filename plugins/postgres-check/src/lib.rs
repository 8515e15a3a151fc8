//! `POSTGRES`: an instance is healthy if the server answers a query, has the required role and does not lag.
//!
//! `host/docs/reference/check-codes.md` lists the verdicts.

#[path = "../../mysql-check/src/comparison.rs"]
mod comparison;
mod error;
mod identity;
#[path = "../../mysql-check/src/lineage.rs"]
mod lineage;
mod session;
mod status;

use comparison::Comparison;
use error::Error;
use muster_sdk::health_check::*;
use session::{Login, Session};
use status::Status;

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
            .setting(lineage::setting())
            .setting(comparison::query_setting())
            .setting(comparison::expect_setting())
            .with_tls()
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let names = ["user", "database"].into_iter().filter(|key| {
            let name = settings.text(key);
            name.is_empty() || name.contains(char::is_control)
        });
        let problems = names.map(|key| Problem::new(key, "must be a name without control characters"));
        problems.chain(comparison::validate(settings)).chain(Tls::of(settings).err()).collect()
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
        let pooled = net.kept().and_then(|connection| probe(Session::new(connection), settings, net).ok());
        if let Some(verdict) = pooled {
            return Ok(verdict);
        }
        let result = Session::open(net, &login).and_then(|session| probe(session, settings, net));
        result.or_else(|error| error.into_verdict(login.password))
    }
}

/// Returns the verdict, and keeps the connection for the next check.
fn probe<N: Net>(
    mut session: Session<N::Connection>,
    settings: &Settings,
    net: &N,
) -> Result<Verdict, Error> {
    let required_role = settings.text("role");
    let max_lag = settings.number("max-lag").map_err(Error::Settings)?;
    let status = Status::query(&mut session)?;
    let mut verdict = status.verdict(required_role, max_lag);
    let is_required_primary = required_role == "primary" && verdict.outcome == Outcome::Passed;
    if is_required_primary && let Some(warning) = status::write_problem(&mut session)? {
        verdict = Verdict { facts: verdict.facts, ..warning };
    }
    if lineage::is_followed(settings) {
        verdict = identity::add(&mut session, status, verdict)?;
    }
    // On the wrong server, the query's result would hide the role.
    if let Some(comparison) = Comparison::of(settings).filter(|_| verdict.outcome != Outcome::Failed) {
        let row = session.first_row(comparison.query).map_err(Error::into_query_error)?;
        verdict = comparison.mismatch("postgres.mismatch", row.as_deref()).unwrap_or(verdict);
    }
    if !session.is_in_transaction() {
        net.keep(session.into_connection(), session::TERMINATE);
    }
    Ok(verdict)
}

muster_sdk::export_health_check!(Postgres);

#[cfg(test)]
mod tests;
