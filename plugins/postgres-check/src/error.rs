//! Errors of a check, and their verdicts.

use muster_sdk::health_check::*;

/// The reason why a check has no status.
pub(crate) enum Error {
    /// The connection failed or broke.
    Dial(DialError),
    /// A TLS setting is invalid.
    Settings(Problem),
    /// The server returned an error.
    Server { sqlstate: String, message: String },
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
    /// Returns the verdict. An error that says nothing about the server's health, such as a wrong password,
    /// is inconclusive.
    pub(crate) fn into_verdict(self, password: &str) -> Result<Verdict, Fault> {
        Ok(match self {
            Self::Dial(error) => error.verdict("postgres"),
            Self::Settings(problem) => return Err(problem.into()),
            Self::Protocol(reason) => Verdict::failed("postgres.protocol", reason),
            Self::Login { code, message } => Verdict::inconclusive(code, message),
            Self::Server { sqlstate, message } => {
                // A server that received the password as it is could echo it.
                let text = format!("error {sqlstate}: {message}");
                let text = if password.is_empty() { text } else { text.replace(password, "***") };
                server_verdict(&sqlstate, text)
            }
        })
    }
}

/// Source of the codes: appendix A of the PostgreSQL manual.
fn server_verdict(sqlstate: &str, message: String) -> Verdict {
    match sqlstate {
        // Rejected by pg_hba.conf, wrong password, unknown database, missing privilege.
        "28000" | "28P01" | "3D000" | "42501" => Verdict::inconclusive("postgres.access-denied", message),
        "53300" => Verdict::inconclusive("postgres.too-many-connections", message),
        // Starting up, shutting down, or recovering from a crash.
        "57P03" => Verdict::failed_now("postgres.unavailable", message),
        _ => Verdict::failed("postgres.error", message),
    }
}
