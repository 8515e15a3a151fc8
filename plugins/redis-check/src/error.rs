//! Errors of a check, and their verdicts.

use muster_sdk::health_check::*;

/// The reason why a check has no status.
pub(crate) enum Error {
    /// The connection failed or broke.
    Dial(DialError),
    /// A TLS setting is invalid.
    Settings(Problem),
    /// The server replied to `AUTH` or `PING` with an error.
    Server(String),
    /// A role is required, and the server reports none for this reason.
    RoleUnknown(String),
    /// The server violated the protocol.
    Protocol,
}

impl Error {
    /// Returns the verdict. An error that says nothing about the server's health, such as a wrong password,
    /// is inconclusive.
    pub(crate) fn into_verdict(self, password: &str) -> Result<Verdict, Fault> {
        Ok(match self {
            Self::Dial(error) => error.verdict("redis"),
            Self::Settings(problem) => return Err(problem.into()),
            Self::Protocol => Verdict::failed("redis.protocol", "the response is not the Redis protocol"),
            Self::RoleUnknown(reason) if !reason.starts_with("NOPERM") => {
                Verdict::inconclusive("redis.role-unknown", redact(&reason, password))
            }
            Self::Server(reply) | Self::RoleUnknown(reply) => {
                server_verdict(&reply, redact(&reply, password))
            }
        })
    }
}

fn server_verdict(reply: &str, message: String) -> Verdict {
    let (kind, text) = reply.split_once(' ').unwrap_or((reply, ""));
    let text = text.to_ascii_lowercase();
    match kind {
        "LOADING" => Verdict::failed_now("redis.loading", message),
        "MISCONF" => {
            let cause = message.split(". ").next().unwrap_or_default();
            Verdict::failed(
                "redis.error",
                format!("the server refuses writes and PING, but may serve reads: {cause}"),
            )
        }
        "NOAUTH" | "WRONGPASS" | "NOPERM" | "DENIED" => Verdict::inconclusive("redis.access-denied", message),
        "ERR" if text.contains("auth") || text.contains("password") => {
            Verdict::inconclusive("redis.access-denied", message)
        }
        "ERR" if text.starts_with("max number of clients") => {
            Verdict::inconclusive("redis.too-many-connections", message)
        }
        "ERR" if text.starts_with("unknown command") => Verdict::inconclusive("redis.role-unknown", message),
        _ => Verdict::failed("redis.error", message),
    }
}

fn redact(reply: &str, password: &str) -> String {
    // The error for an unknown command repeats the arguments, possibly shortened.
    let message = reply.split(", with args").next().unwrap_or_default();
    if password.is_empty() { message.to_owned() } else { message.replace(password, "***") }
}
