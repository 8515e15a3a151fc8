//! Errors of the readers.

use crate::source::notice::Notice;

/// Why a source could not be read. The message is complete, and has no password, token or content.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The file cannot be read, or is not a dump of Nacos.
    #[error("{0}")]
    File(String),
    /// A fault at a line of a dump.
    #[error("line {line}: {reason}")]
    Dump {
        /// The line, counted from 1.
        line: u64,
        /// Description of the error.
        reason: String,
    },
    /// The dump changed after it was opened.
    #[error("the dump changed while it was being read; wait until it is complete, then try again")]
    Changed,
    /// An option has an invalid value.
    #[error("{0}")]
    Options(String),
    /// The server rejected the login.
    #[error("the source rejected the login of user {user} (HTTP {status}); check the name and the password")]
    Login {
        /// The user name.
        user: String,
        /// The HTTP status.
        status: u16,
    },
    /// The server denied a request.
    #[error("the source denied {request}; log in to it as an administrator")]
    Forbidden {
        /// Method, path and query.
        request: String,
    },
    /// A request failed, or its response was not understood.
    #[error("{request} failed at the source: {reason}")]
    Request {
        /// Method, path and query.
        request: String,
        /// Description of the error.
        reason: String,
    },
    /// No server responded, or each that was tried reported a fault of its own.
    #[error("{request} failed at the source: {reason}")]
    Unavailable {
        /// Method, path and query.
        request: String,
        /// Description of the error.
        reason: String,
    },
    /// The server refused the parameters of a request.
    #[error("{request} failed at the source: {reason}")]
    BadRequest {
        /// Method, path and query.
        request: String,
        /// Description of the error.
        reason: String,
    },
    /// A single item exists, but cannot be imported.
    #[error("{0}")]
    Unusable(Notice),
    /// The reader or its consumer stopped before the end.
    #[error("reading the source was interrupted")]
    Interrupted,
}

impl Error {
    pub(crate) fn at(line: u64, reason: impl Into<String>) -> Self {
        Self::Dump { line, reason: reason.into() }
    }
}

impl From<Error> for muster_command::Failure {
    fn from(error: Error) -> Self {
        Self::failed(error)
    }
}
