//! Errors of a check.

use muster_sdk::health_check::DialError;

/// The reason why a check has no result. Never contains the configured password.
#[derive(Debug, PartialEq)]
pub(crate) enum MySqlError {
    /// The TCP connection failed or broke.
    Dial(DialError),
    /// The server returned an error.
    Server { code: u16, message: String },
    /// The server returned an error during login.
    Login { code: u16, message: String },
    /// The server returned an error for the setting `query`.
    Query { code: u16, message: String },
    /// The server violated the MySQL protocol.
    Protocol(&'static str),
    /// TLS is required, but the server does not support it.
    NoTls,
    /// The password cannot be sent without TLS.
    TlsNeeded(&'static str),
    /// The server requires an unsupported authentication method.
    UnknownAuth(String),
}

impl From<std::io::Error> for MySqlError {
    fn from(error: std::io::Error) -> Self {
        Self::Dial(error.into())
    }
}

impl From<DialError> for MySqlError {
    fn from(error: DialError) -> Self {
        Self::Dial(error)
    }
}

impl MySqlError {
    /// Redacts the password from the server's message. After full authentication the server knows the
    /// password and may echo it.
    pub(crate) fn redact_password(self, password: &str) -> Self {
        match self {
            Self::Server { code, message } => Self::Server { code, message: redact(message, password) },
            Self::Login { code, message } => Self::Login { code, message: redact(message, password) },
            Self::Query { code, message } => Self::Query { code, message: redact(message, password) },
            Self::UnknownAuth(name) => Self::UnknownAuth(redact(name, password)),
            other => other,
        }
    }

    /// Marks a server error as received during login.
    pub(crate) fn into_login_error(self) -> Self {
        match self {
            Self::Server { code, message } => Self::Login { code, message },
            other => other,
        }
    }

    /// Marks a server error as the response to the setting `query`.
    pub(crate) fn into_query_error(self) -> Self {
        match self {
            Self::Server { code, message } => Self::Query { code, message },
            other => other,
        }
    }

    /// Returns the reason if this is a TLS error.
    pub(crate) fn tls_failure(&self) -> Option<&str> {
        match self {
            Self::Dial(DialError::Tls(reason)) => Some(reason),
            _ => None,
        }
    }
}

/// Replaces `password` in `text` with `***`.
pub(crate) fn redact(text: String, password: &str) -> String {
    if password.is_empty() { text } else { text.replace(password, "***") }
}
