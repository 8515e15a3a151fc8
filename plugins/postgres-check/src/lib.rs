//! `POSTGRES`: an instance is healthy if the server answers a query, has the required role and does not lag.
//!
//! `host/docs/reference/check-codes.md` lists the verdicts.

mod error;
mod session;
mod status;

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
    let status = Status::query(&mut session)?;
    net.keep(session.into_connection(), session::TERMINATE);
    Ok(status)
}

muster_sdk::export_health_check!(Postgres);

#[cfg(test)]
mod tests;
