//! Maps the result of a check to a verdict, in each mode.

use crate::NACOS_STATEMENT;
use crate::error::{MySqlError, redact};
use crate::query::Rows;
use crate::wire::sanitize;
use muster_sdk::health_check::*;

/// Returns the verdict in `master` mode: a writable server is healthy. Errors that say nothing about its
/// health, such as a wrong password or too many connections, are inconclusive.
pub(crate) fn master(result: Result<Rows, MySqlError>, password: &str) -> Verdict {
    match result {
        Ok(rows) => role_verdict(&rows, password),
        Err(error) => {
            let (outcome, code) = classify(&error);
            verdict(outcome, code, error_message(&error))
        }
    }
}

/// Returns the verdict in `any` mode: as in `master` mode, but a read-only server passes.
pub(crate) fn any(result: Result<Rows, MySqlError>, password: &str) -> Verdict {
    match master(result, password) {
        Verdict { code, facts, .. } if code == "mysql.read-only" => Verdict { facts, ..Verdict::passed() },
        other => other,
    }
}

fn role_verdict(rows: &Rows, password: &str) -> Verdict {
    let variables: Vec<(String, &[u8])> = rows.iter().filter_map(|row| parse_variable(row)).collect();
    let (version, variables): (Vec<_>, Vec<_>) =
        variables.into_iter().partition(|(name, _)| name == "version");
    let read_only: Vec<&str> =
        variables.iter().filter(|(_, value)| is_on(value)).map(|(name, _)| &**name).collect();
    let verdict = match (variables.is_empty(), read_only.is_empty()) {
        (true, _) => {
            Verdict::inconclusive("mysql.role-unknown", "the server does not report whether it is read-only")
        }
        (false, true) => Verdict::passed().fact("role", "primary"),
        (false, false) => {
            let names = read_only.join(", ");
            Verdict::failed("mysql.read-only", format!("the server is read-only: {names}"))
                .fact("role", "replica")
                .fact("read-only", names)
        }
    };
    match version.first() {
        Some((_, version)) => verdict.fact("version", redact(sanitize(version, 64), password)),
        None => verdict,
    }
}

fn parse_variable(row: &[Option<Vec<u8>>]) -> Option<(String, &[u8])> {
    let [Some(name), Some(value), ..] = row else { return None };
    Some((sanitize(name, 32).to_ascii_lowercase(), value))
}

/// Treats every value but `OFF` and `0` as on, because MariaDB 12 has more values than `ON`.
fn is_on(value: &[u8]) -> bool {
    !value.eq_ignore_ascii_case(b"OFF") && value != b"0"
}

/// Returns the verdict in `nacos` mode. Source: Nacos `MysqlHealthCheckProcessor`.
pub(crate) fn nacos(statement: &str, result: Result<Rows, MySqlError>) -> Verdict {
    match result {
        Ok(rows) if statement == NACOS_STATEMENT => read_only_verdict(&rows),
        Ok(_) => Verdict::passed(),
        Err(error @ MySqlError::Dial(DialError::Denied)) => {
            // Denied by the node's own limits, which Nacos does not have.
            verdict(Outcome::Inconclusive, classify(&error).1, error_message(&error))
        }
        Err(error) => verdict(Outcome::FailedNow, classify(&error).1, error_message(&error)),
    }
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
        MySqlError::Server { code, message } | MySqlError::Login { code, message } => {
            format!("error {code}: {message}")
        }
        MySqlError::Protocol(reason) | MySqlError::TlsNeeded(reason) => (*reason).to_owned(),
        MySqlError::NoTls => "TLS is required, but the server does not support it".to_owned(),
        MySqlError::UnknownAuth(name) => {
            format!("the server requires the unsupported authentication method {name}")
        }
    }
}

fn verdict(outcome: Outcome, code: &str, message: String) -> Verdict {
    let mut verdict = Verdict::failed(code, message);
    verdict.outcome = outcome;
    verdict
}
