//! Errors of a check, and their verdicts.

use muster_sdk::health_check::*;

/// The codes for an unsupported feature, an unknown function and an unknown table.
const UNSUPPORTED: [&str; 3] = ["0A000", "42883", "42P01"];

/// The reason why a check has no status.
pub(crate) enum Error {
    /// The connection failed or broke.
    Dial(DialError),
    /// A setting is invalid.
    Settings(Problem),
    /// The server returned an error.
    Server { sqlstate: String, message: String },
    /// The setting `query` has a mistake.
    Query(String),
    /// The server violated the protocol.
    Protocol(&'static str),
    /// The settings do not allow the login that the server requires.
    Login { code: &'static str, message: &'static str },
}

impl From<DialError> for Error {
    fn from(error: DialError) -> Self {
        Self::Dial(error)
    }
}

impl Error {
    /// Returns whether the server lacks something that a query uses, or denies it to the account.
    pub(crate) fn is_query_refused(&self) -> bool {
        matches!(
            self,
            Self::Server { sqlstate, .. } if sqlstate == "42501" || UNSUPPORTED.contains(&&**sqlstate)
        )
    }

    /// Blames the setting `query` for the errors that a mistake in it causes. They would otherwise fail all
    /// servers at once.
    pub(crate) fn into_query_error(self) -> Self {
        // Unsupported feature, invalid data, unknown schema, and syntax error or access rule violation.
        const CLASSES: [&str; 4] = ["0A", "22", "3F", "42"];
        match self {
            Self::Server { sqlstate, message } if CLASSES.iter().any(|class| sqlstate.starts_with(class)) => {
                Self::Query(format!("error {sqlstate}: {message}"))
            }
            // The server has just answered another query, so it does speak the protocol.
            Self::Protocol(_) => Self::Query("the query's result is too large; select one value".to_owned()),
            other => other,
        }
    }

    /// Returns the verdict. An error that says nothing about the server's health, such as a wrong password,
    /// is inconclusive.
    pub(crate) fn into_verdict(self, password: &str) -> Result<Verdict, Fault> {
        // A server that received the password as it is could echo it.
        let redact = |text: String| if password.is_empty() { text } else { text.replace(password, "***") };
        Ok(match self {
            Self::Query(message) => Verdict::inconclusive("postgres.bad-query", redact(message)),
            Self::Dial(error) => error.verdict("postgres"),
            Self::Settings(problem) => return Err(problem.into()),
            Self::Protocol(reason) => Verdict::failed("postgres.protocol", reason),
            Self::Login { code, message } => Verdict::inconclusive(code, message),
            Self::Server { sqlstate, message } => {
                let text = redact(format!("error {sqlstate}: {message}"));
                server_verdict(original_sqlstate(&sqlstate, &message), text)
            }
        })
    }
}

/// Returns the code that PostgreSQL has for an error. PgBouncer reports its own errors as protocol
/// violations, and older versions also those that they forward, so only the message tells them apart.
fn original_sqlstate<'a>(sqlstate: &'a str, message: &str) -> &'a str {
    const PROTOCOL_VIOLATION: &str = "08P01";
    const PHRASES: [(&str, &[&str]); 4] = [
        ("28000", &["authentication failed", "password", "no such user", "login rejected", "pg_hba.conf"]),
        ("28000", &["ssl required", "not allowed", "not permitted", "no authentication method"]),
        ("3D000", &["no such database", "does not exist", "permission denied"]),
        ("53300", &["no more connections", "connections exceeded", "too many", "connection slots"]),
    ];
    if sqlstate != PROTOCOL_VIOLATION {
        return sqlstate;
    }
    let message = message.to_ascii_lowercase();
    let known = PHRASES.iter().find(|(_, phrases)| phrases.iter().any(|phrase| message.contains(phrase)));
    known.map_or(sqlstate, |(original, _)| original)
}

/// Source of the codes: appendix A of the PostgreSQL manual.
fn server_verdict(sqlstate: &str, message: String) -> Verdict {
    match sqlstate {
        // Rejected by pg_hba.conf, wrong password, unknown database, missing privilege.
        "28000" | "28P01" | "3D000" | "42501" => Verdict::inconclusive("postgres.access-denied", message),
        "53300" => Verdict::inconclusive("postgres.too-many-connections", message),
        // Starting up, shutting down, or recovering from a crash.
        "57P03" => Verdict::failed_now("postgres.unavailable", message),
        _ if UNSUPPORTED.contains(&sqlstate) => Verdict::inconclusive("postgres.role-unknown", message),
        _ => Verdict::failed("postgres.error", message),
    }
}
