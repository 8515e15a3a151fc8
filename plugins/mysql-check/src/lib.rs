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

/// The statement that Nacos's documentation gives for telling a master from a slave.
///
/// Source: Nacos `MysqlHealthCheckProcessor.CHECK_MYSQL_MASTER_SQL`.
pub const NACOS_STATEMENT: &str = "show global variables where variable_name='read_only'";

/// Asks MySQL 5.7 and 8 and MariaDB alike: a name that the server does not know is a row less, not an error.
const ROLE_STATEMENT: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN \
     ('read_only', 'super_read_only', 'innodb_read_only', 'version')";

/// Checks a MySQL or MariaDB server.
pub struct MySql;

impl HealthCheck for MySql {
    fn describe() -> Descriptor {
        Descriptor::new("MYSQL", env!("CARGO_PKG_VERSION"), "the server takes writes, or the statement runs")
            .setting(Setting::text("user", "who logs in").default(""))
            .setting(Setting::secret("pwd", "the user's password"))
            .setting(
                Setting::text("cmd", "a statement that must run; empty for the master check").default(""),
            )
            .setting(Setting::choice(
                "mode",
                &["master", "nacos"],
                "whose rules: without it `nacos` when there is a cmd, else `master`",
            ))
            .setting(
                Setting::choice(
                    "tls",
                    &["disabled", "preferred", "required"],
                    "`preferred` encrypts when the server can and goes on without when it fails",
                )
                .default("preferred"),
            )
            .setting(
                Setting::boolean("tls-verify", "whether the server's certificate must be trusted")
                    .default("false"),
            )
            .setting(
                Setting::boolean(
                    "public-key-retrieval",
                    "whether the password may be sent without TLS under a key that the server shows",
                )
                .default("false"),
            )
            .setting(Setting::integer("connect-timeout", 1, 60_000, "milliseconds for the TCP connection"))
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        options::problems(settings)
    }

    /// A statement costs much less than a login before it, so a connection on which all was well is left to the next check.
    /// What is not well on such a one is looked at again on a new one: between us and the server may be something that
    /// leads new connections elsewhere.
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
                log::warn(&format!("MySQL at {address}, port {port}: TLS failed, went on without: {why}"));
                verdict.fact("tls", format!("failed, went on without: {why}"))
            }
        })
    }
}

/// Asks, and leaves the connection to the next check or says goodbye.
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

/// Runs what the settings ask for. The rows are those of the first statement.
fn run(session: &mut Session<impl Connection>, options: &Options<'_>) -> Result<Rows, Trouble> {
    let role = if options.mode == Mode::Master { ROLE_STATEMENT } else { "" };
    let mut first = None;
    for statement in [role, options.command].into_iter().filter(|statement| !statement.is_empty()) {
        let rows = session.query(statement)?;
        first.get_or_insert(rows);
    }
    // Nacos's driver refuses an empty statement before it sends anything.
    first.ok_or(Trouble::Server { code: 1065, message: "Query was empty".to_owned() })
}

muster_sdk::export_health_check!(MySql);

#[cfg(test)]
mod tests;
