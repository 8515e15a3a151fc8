//! `MYSQL`: an instance is healthy if the server accepts writes, or if a statement succeeds on it.
//!
//! A minimal client for MySQL 5.7, MySQL 8 and MariaDB that logs in and runs a query.
//! `host/docs/operations/mysql-check.md` lists the verdicts.
//!
//! No server input may make the plugin trap: repeated faults quarantine the plugin, which stops the checks of
//! all other servers. `mysql_common` computes password hashes and serializes packets. Its parsers panic on
//! some hostile input, so they are used only where they cannot.

mod auth;
mod error;
mod login;
mod options;
mod query;
mod rsa;
mod verdict;
mod wire;

use error::MySqlError;
use login::LoginResult;
use muster_sdk::health_check::*;
use options::{CheckOptions, VerdictMode};
use query::{Rows, Session};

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
        Descriptor::new(
            "MYSQL",
            env!("CARGO_PKG_VERSION"),
            "the server accepts writes, or the statement succeeds",
        )
        .setting(Setting::text("user", "user name").default(""))
        .setting(Setting::secret("pwd", "the user's password"))
        .setting(Setting::text("cmd", "statement that must succeed; empty for the master check").default(""))
        .setting(Setting::choice(
            "mode",
            &["master", "any", "nacos"],
            "verdict rules (`any` also passes replicas); defaults to `nacos` if cmd is set, otherwise to `master`",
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
            Setting::boolean("tls-verify", "whether to verify the server's certificate").default("false"),
        )
        .setting(
            Setting::boolean(
                "public-key-retrieval",
                "whether to send the password without TLS, encrypted with a public key from the server",
            )
            .default("false"),
        )
        .setting(Setting::integer(
            "connect-timeout",
            1,
            60_000,
            "TCP connect timeout in milliseconds",
        ))
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        options::validate(settings)
    }

    /// Reuses the connection of a passed check, because a login costs much more than a statement. A failure
    /// on a reused connection is retried on a new one, which a proxy may route to another server.
    fn check(target: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let options = CheckOptions::from_settings(settings)?;
        let pooled_verdict = net.kept().map(|connection| probe(&options, Session::new(connection), net));
        if let Some(verdict) = pooled_verdict.filter(is_passed) {
            return Ok(verdict);
        }
        let LoginResult { session, tls_failed } = login::open(&options, net);
        let verdict = match session {
            Ok(session) => probe(&options, session, net),
            Err(error) => evaluate(&options, Err(error)),
        };
        Ok(match tls_failed {
            None => verdict,
            Some(reason) => {
                let (address, port) = (&target.address, target.port);
                log::warn(&format!(
                    "MySQL at {address}, port {port}: TLS failed, fell back to plaintext: {reason}"
                ));
                verdict.fact("tls", format!("failed, went on without: {reason}"))
            }
        })
    }
}

/// Runs the statements, then keeps the connection for the next check or closes it.
fn probe<N: Net>(options: &CheckOptions<'_>, mut session: Session<N::Connection>, net: &N) -> Verdict {
    let verdict = evaluate(options, run_statements(&mut session, options));
    if is_passed(&verdict) && session.is_reusable() {
        net.keep(session.into_connection(), query::QUIT_PACKET);
    } else {
        session.quit();
    }
    verdict
}

fn is_passed(verdict: &Verdict) -> bool {
    verdict.outcome == Outcome::Passed
}

fn evaluate(options: &CheckOptions<'_>, result: Result<Rows, MySqlError>) -> Verdict {
    let result = result.map_err(|error| error.redact_password(options.password));
    match options.mode {
        VerdictMode::Master => verdict::master(result, options.password),
        VerdictMode::Any => verdict::any(result, options.password),
        VerdictMode::Nacos => verdict::nacos(options.command, result),
    }
}

/// Runs the configured statements and returns the rows of the first.
fn run_statements(
    session: &mut Session<impl Connection>,
    options: &CheckOptions<'_>,
) -> Result<Rows, MySqlError> {
    let role = if options.mode == VerdictMode::Nacos { "" } else { ROLE_STATEMENT };
    let mut first = None;
    for statement in [role, options.command].into_iter().filter(|statement| !statement.is_empty()) {
        let rows = session.query(statement)?;
        first.get_or_insert(rows);
    }
    // Nacos's driver rejects an empty statement without sending it.
    first.ok_or(MySqlError::Server { code: 1065, message: "Query was empty".to_owned() })
}

muster_sdk::export_health_check!(MySql);

#[cfg(test)]
mod tests;
