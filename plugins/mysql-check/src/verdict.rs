//! Verdicts for errors, and for results in `nacos` mode.

use crate::NACOS_STATEMENT;
use crate::error::MySqlError;
use crate::options::{CheckOptions, VerdictMode};
use crate::query::Rows;
use muster_sdk::health_check::*;

/// Returns the verdict for an error. One that says nothing about the server's health, such as a wrong
/// password or too many connections, is inconclusive, except in `nacos` mode.
pub(crate) fn for_error(options: &CheckOptions<'_>, error: MySqlError) -> Verdict {
    let error = error.redact_password(options.password);
    let (outcome, code) = classify(&error);
    // Nacos has no limits of its own that could deny a connection.
    let follows_nacos = options.mode == VerdictMode::Nacos && error != MySqlError::Dial(DialError::Denied);
    let outcome = if follows_nacos { Outcome::FailedNow } else { outcome };
    match explain_block(&error) {
        Some(message) if follows_nacos => Verdict::failed_now(code, message),
        Some(message) => Verdict::inconclusive("mysql.blocked", message),
        None => Verdict { outcome, ..Verdict::failed(code, error_message(&error)) },
    }
}

/// Explains the errors that checks themselves can cause, and that outlast their cause.
fn explain_block(error: &MySqlError) -> Option<String> {
    let MySqlError::Login { code, .. } = error else { return None };
    let explanation = match code {
        1129 => {
            "the server has blocked this member's address after unfinished handshakes, such as probes \
             that timed out; run `mysqladmin flush-hosts` on the server, and raise max_connect_errors"
        }
        // MySQL, MariaDB.
        3955 | 4150 => {
            "the server has blocked the account after wrong passwords; correct pwd, then run FLUSH PRIVILEGES"
        }
        _ => return None,
    };
    Some(format!("error {code}: {explanation}"))
}

/// Returns the verdict in `nacos` mode. Source: Nacos `MysqlHealthCheckProcessor`.
pub(crate) fn nacos(statement: &str, rows: &Rows) -> Verdict {
    if statement == NACOS_STATEMENT { read_only_verdict(rows) } else { Verdict::passed() }
}

fn read_only_verdict(rows: &Rows) -> Verdict {
    match rows.first().map(|row| row.get(1)) {
        Some(Some(Some(value))) if value == b"ON" => {
            Verdict::failed("mysql.read-only", "current node is slave!").fact("role", "replica")
        }
        Some(Some(_)) => Verdict::passed().fact("role", "primary"),
        // Nacos's driver reports a missing column as an error, and every driver error fails immediately.
        _ => Verdict::failed_now("mysql.no-row", "the server does not report whether it is read-only"),
    }
}

/// Returns the outcome and verdict code for an error.
fn classify(error: &MySqlError) -> (Outcome, &'static str) {
    match error {
        MySqlError::Dial(error) => classify_dial_error(error),
        MySqlError::Server { code, .. } => classify_server_error(*code),
        MySqlError::Login { code, .. } => classify_login_error(*code),
        MySqlError::Query { code, .. } => classify_query_error(*code),
        MySqlError::Protocol(_) => (Outcome::Failed, "mysql.protocol"),
        MySqlError::NoTls => (Outcome::Inconclusive, "mysql.no-tls"),
        MySqlError::TlsNeeded(_) => (Outcome::Inconclusive, "mysql.tls-needed"),
        MySqlError::UnknownAuth(_) => (Outcome::Inconclusive, "mysql.unknown-auth"),
    }
}

const fn classify_dial_error(error: &DialError) -> (Outcome, &'static str) {
    match error {
        DialError::Refused => (Outcome::FailedNow, "mysql.refused"),
        DialError::TimedOut => (Outcome::Failed, "mysql.timed-out"),
        DialError::Unreachable => (Outcome::Failed, "mysql.unreachable"),
        DialError::Closed => (Outcome::Failed, "mysql.closed"),
        DialError::Denied => (Outcome::Inconclusive, "mysql.denied"),
        DialError::Tls(_) => (Outcome::Inconclusive, "mysql.tls-failed"),
        DialError::Other(_) => (Outcome::Failed, "mysql.failed"),
    }
}

/// Source of the numbers: the server error references of MySQL 8.4 and MariaDB.
const fn classify_server_error(code: u16) -> (Outcome, &'static str) {
    match code {
        // Too many connections, globally or for this user; user resource limit exceeded.
        1040 | 1203 | 1226 => (Outcome::Inconclusive, "mysql.too-many-connections"),
        // Wrong credentials, missing privilege, host not allowed or blocked, account locked, password
        // expired.
        1044 | 1045 | 1129 | 1130 | 1142 | 1143 | 1227 | 1370 | 1698 | 1820 | 1862 | 3118 | 4151 => {
            (Outcome::Inconclusive, "mysql.access-denied")
        }
        // Temporarily blocked after failed logins, which the check itself can cause (MySQL, MariaDB).
        3955 | 4150 => (Outcome::Inconclusive, "mysql.access-denied"),
        // The server requires encrypted connections.
        3159 => (Outcome::Inconclusive, "mysql.tls-needed"),
        // Unsupported authentication method, or bad handshake.
        1043 | 1251 | 1275 | 1524 => (Outcome::Inconclusive, "mysql.unknown-auth"),
        1053 => (Outcome::FailedNow, "mysql.shutting-down"),
        _ => (Outcome::Failed, "mysql.error"),
    }
}

/// Classifies an error of the setting `query`. A mistake in it would otherwise fail all servers at once.
const fn classify_query_error(code: u16) -> (Outcome, &'static str) {
    match code {
        // Wrong syntax, grouping, operands or arguments.
        1052 | 1055 | 1064 | 1065 | 1111 | 1140 | 1149 | 1235 | 1238 | 1241 | 1267 | 1318 | 1582 => {
            (Outcome::Inconclusive, "mysql.bad-query")
        }
        // Unknown database, column, table, variable or function.
        1046 | 1049 | 1051 | 1054 | 1109 | 1146 | 1193 | 1305 | 1630 => {
            (Outcome::Inconclusive, "mysql.bad-query")
        }
        _ => classify_server_error(code),
    }
}

/// Classifies an error received during login.
///
/// Unknown codes from 3000 to 4999 count as account problems, because MySQL and MariaDB keep adding such
/// errors there. Lower codes are closed lists, or client errors with which a proxy reports that its backend
/// is down.
const fn classify_login_error(code: u16) -> (Outcome, &'static str) {
    /// The server accepts only administrators.
    const ER_SERVER_OFFLINE_MODE: u16 = 3032;
    match classify_server_error(code) {
        (Outcome::Failed, _) if code >= 3000 && code < 5000 && code != ER_SERVER_OFFLINE_MODE => {
            (Outcome::Inconclusive, "mysql.access-denied")
        }
        known => known,
    }
}

fn error_message(error: &MySqlError) -> String {
    match error {
        MySqlError::Dial(error) => error.reason(),
        MySqlError::Server { code, message }
        | MySqlError::Login { code, message }
        | MySqlError::Query { code, message } => {
            format!("error {code}: {message}")
        }
        MySqlError::Protocol(reason) | MySqlError::TlsNeeded(reason) => (*reason).to_owned(),
        MySqlError::NoTls => "TLS is required, but the server does not support it".to_owned(),
        MySqlError::UnknownAuth(name) => {
            format!("the server requires the unsupported authentication method {name}")
        }
    }
}
