//! `MYSQL`: an instance is healthy when it is a server that takes writes, or when a statement runs on it.
//!
//! A client of MySQL 5.7 and 8 and of MariaDB, as far as a check needs one: it logs in and asks one thing.
//! `host/docs/operations/mysql-check.md` has the table of verdicts.
//!
//! Everything a server sends is parsed here and cannot make the plugin trap: a trap is a fault of the plugin and
//! would in the end silence the checks of all other servers. `mysql_common` does the arithmetic of passwords and
//! writes the packets; its readers panic on some hostile input and are used only where they cannot.

mod auth;
mod judge;
mod login;
mod options;
mod query;
mod rsa;
mod trouble;
mod wire;

use login::Opened;
use muster_sdk::health_check::*;
use options::{Mode, Options};
use query::{Rows, Session};
use trouble::Trouble;

/// The statement that Nacos documents for distinguishing a primary from a replica.
///
/// Source: Nacos `MysqlHealthCheckProcessor.CHECK_MYSQL_MASTER_SQL`.
pub const NACOS_STATEMENT: &str = "show global variables where variable_name='read_only'";

/// Works on MySQL 5.7, MySQL 8 and MariaDB: an unknown variable yields no row instead of an error.
const ROLE_STATEMENT: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN \
     ('read_only', 'super_read_only', 'innodb_read_only', 'version')";

/// Checks a MySQL or MariaDB server.
pub struct MySql;

impl HealthCheck for MySql {
    fn describe() -> Descriptor {
        Descriptor::new("MYSQL", env!("CARGO_PKG_VERSION"), "the server accepts writes, or the statement succeeds")
            .setting(Setting::text("user", "user name").default(""))
            .setting(Setting::secret("pwd", "the user's password"))
            .setting(
                Setting::text("cmd", "statement that must succeed; empty for the master check").default(""),
            )
            .setting(Setting::choice(
                "mode",
                &["master", "nacos"],
                "verdict rules; defaults to `nacos` if cmd is set, otherwise to `master`",
            ))
            .setting(
                Setting::choice(
                    "tls",
                    &["disabled", "preferred", "required"],
                    "`preferred` uses TLS if the server supports it and falls back to plaintext if it fails",
                )
                .default("preferred"),
            )
            .setting(
                Setting::boolean("tls-verify", "whether to verify the server's certificate")
                    .default("false"),
            )
            .setting(
                Setting::boolean(
                    "public-key-retrieval",
                    "whether to send the password without TLS, encrypted with a public key from the server",
                )
                .default("false"),
            )
            .setting(Setting::integer("connect-timeout", 1, 60_000, "TCP connect timeout in milliseconds"))
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        options::problems(settings)
    }

    /// Reuses the connection of a passed check, because a login costs much more than a statement. A failure
    /// on a reused connection is retried on a new one, which a proxy may route to another server.
    fn check(target: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let options = Options::of(settings)?;
        let left = net.kept().map(|connection| look(&options, Session::new(connection), net));
        if let Some(verdict) = left.filter(is_well) {
            return Ok(verdict);
        }
        let Opened { session, tls_failed } = login::open(&options, net);
        let verdict = match session {
            Ok(session) => look(&options, session, net),
            Err(trouble) => judge(&options, Err(trouble)),
        };
        Ok(match tls_failed {
            None => verdict,
            Some(why) => {
                let (address, port) = (&target.address, target.port);
                log::warn(&format!("MySQL at {address}, port {port}: TLS failed, fell back to plaintext: {why}"));
                verdict.fact("tls", format!("failed, went on without: {why}"))
            }
        })
    }
}

/// Runs the statements, then keeps the connection for the next check or closes it.
fn look<N: Net>(options: &Options<'_>, mut session: Session<N::Connection>, net: &N) -> Verdict {
    let verdict = judge(options, run(&mut session, options));
    if is_well(&verdict) && session.is_clean() {
        net.keep(session.into_connection(), query::GOODBYE);
    } else {
        session.quit();
    }
    verdict
}

fn is_well(verdict: &Verdict) -> bool {
    verdict.outcome == Outcome::Passed
}

fn judge(options: &Options<'_>, seen: Result<Rows, Trouble>) -> Verdict {
    let seen = seen.map_err(|trouble| trouble.without(options.password));
    match options.mode {
        Mode::Master => judge::master(seen, options.password),
        Mode::Nacos => judge::nacos(options.command, seen),
    }
}

/// Runs the configured statements and returns the rows of the first.
fn run(session: &mut Session<impl Connection>, options: &Options<'_>) -> Result<Rows, Trouble> {
    let role = if options.mode == Mode::Master { ROLE_STATEMENT } else { "" };
    let mut first = None;
    for statement in [role, options.command].into_iter().filter(|statement| !statement.is_empty()) {
        let rows = session.query(statement)?;
        first.get_or_insert(rows);
    }
    // Nacos's driver rejects an empty statement without sending it.
    first.ok_or(Trouble::Server { code: 1065, message: "Query was empty".to_owned() })
}

muster_sdk::export_health_check!(MySql);

#[cfg(test)]
mod tests;
