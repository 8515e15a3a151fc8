//! `MYSQL`: an instance is healthy if the server accepts writes, or if a statement succeeds on it.
//!
//! A minimal client for MySQL 5.7, MySQL 8 and MariaDB that logs in and runs a query.
//! `host/docs/reference/check-codes.md` lists the verdicts.
//!
//! No server input may make the plugin trap: repeated faults quarantine the plugin, which stops the checks of
//! all other servers. `mysql_common` computes password hashes and serializes packets. Its parsers panic on
//! some hostile input, so they are used only where they cannot.

mod auth;
mod cluster;
mod comparison;
mod error;
mod identity;
mod lineage;
mod login;
mod options;
mod query;
mod replication;
mod rsa;
mod status;
mod variables;
mod verdict;
mod wire;

use error::MySqlError;
use login::LoginResult;
use muster_sdk::health_check::*;
use options::{CheckOptions, VerdictMode};
use query::Session;
use status::Status;

/// The statement that Nacos documents for distinguishing a primary from a replica.
///
/// Source: Nacos `MysqlHealthCheckProcessor.CHECK_MYSQL_MASTER_SQL`.
pub const NACOS_STATEMENT: &str = "show global variables where variable_name='read_only'";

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
            "verdict rules (`any` also passes replicas); defaults to `nacos` if cmd is set, otherwise to \
             `master`",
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
        .setting(Setting::integer("connect-timeout", 1, 60_000, "TCP connect timeout in milliseconds"))
        .setting(Setting::integer("max-lag", 0, i32::MAX, "seconds that a replica may lag"))
        .setting(
            Setting::choice(
                "writable-replica",
                &["warn", "replica", "primary"],
                "how to treat a server that replicates and accepts writes",
            )
            .default("warn"),
        )
        .setting(lineage::setting())
        .setting(comparison::query_setting())
        .setting(comparison::expect_setting())
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        options::validate(settings)
    }

    /// Reuses the connection to a healthy server, because a login costs much more than a statement. A failure
    /// on a reused connection is retried on a new one, which a proxy may route to another server.
    fn check(target: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let options = CheckOptions::from_settings(settings)?;
        let pooled_verdict = net.kept().map(|connection| probe(&options, Session::new(connection), net));
        if let Some(verdict) = pooled_verdict.filter(is_healthy) {
            return Ok(verdict);
        }
        let LoginResult { session, tls_failed } = login::open(&options, net);
        let verdict = match session {
            Ok(session) => probe(&options, session, net),
            Err(error) => verdict::for_error(&options, error),
        };
        Ok(match tls_failed {
            None => verdict,
            Some(reason) => {
                let address = &target.address;
                let port = target.port;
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
    let verdict =
        run_statements(&mut session, options).unwrap_or_else(|error| verdict::for_error(options, error));
    if is_healthy(&verdict) && session.is_reusable() {
        net.keep(session.into_connection(), query::QUIT_PACKET);
    } else {
        session.quit();
    }
    verdict
}

fn is_healthy(verdict: &Verdict) -> bool {
    matches!(verdict.outcome, Outcome::Passed | Outcome::Warning)
}

fn run_statements(
    session: &mut Session<impl Connection>,
    options: &CheckOptions<'_>,
) -> Result<Verdict, MySqlError> {
    match (options.mode, options.command) {
        // Nacos's driver rejects an empty statement without sending it.
        (VerdictMode::Nacos, "") => {
            Err(MySqlError::Server { code: 1065, message: "Query was empty".to_owned() })
        }
        (VerdictMode::Nacos, command) => Ok(verdict::nacos(command, &session.query(command)?.rows)),
        (VerdictMode::Master | VerdictMode::Any, command) => {
            let verdict = Status::query(session)?.verdict(options);
            // On the wrong server, the statement's error would hide the role.
            if verdict.outcome == Outcome::Failed {
                return Ok(verdict);
            }
            if !command.is_empty() {
                session.query(command)?;
            }
            let Some(comparison) = options.comparison else { return Ok(verdict) };
            let rows = session.query(comparison.query).map_err(MySqlError::into_query_error)?.rows;
            Ok(comparison.mismatch("mysql.mismatch", rows.first().map(Vec::as_slice)).unwrap_or(verdict))
        }
    }
}

muster_sdk::export_health_check!(MySql);

#[cfg(test)]
mod tests;
