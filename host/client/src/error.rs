//! Errors of a request.

use hyper_util::client::legacy;
use std::error::Error as StdError;
use std::time::Duration;

/// Why a request has no complete response. The message contains neither the URL nor a header.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The URL cannot be requested.
    #[error("the URL {0}")]
    InvalidUrl(&'static str),
    /// The host cannot be resolved or reached.
    #[error("{0}")]
    Connect(String),
    /// The TLS handshake failed.
    #[error("{0}")]
    Handshake(String),
    /// No connection was established in time.
    #[error("no connection within {0:?}")]
    ConnectTimeout(Duration),
    /// The connection ended before the response did.
    #[error("connection lost: {0}")]
    ConnectionLost(String),
    /// The response is not HTTP/1.
    #[error("invalid response: {0}")]
    InvalidResponse(String),
    /// The response was not complete in time.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// A streamed response stopped.
    #[error("no data received within {0:?}")]
    Stalled(Duration),
    /// The response exceeds this limit, in bytes.
    #[error("the response is larger than {0} bytes")]
    TooLarge(usize),
}

impl Error {
    /// Returns whether the server may have received the request. If so, the outcome of a write is unknown.
    pub const fn is_sent(&self) -> bool {
        !matches!(self, Self::InvalidUrl(_) | Self::Connect(_) | Self::Handshake(_) | Self::ConnectTimeout(_))
    }

    /// Returns whether the server has sent something other than an HTTP/1 response.
    pub fn is_other_protocol(&self) -> bool {
        // An HTTP/2 server speaks first. hyper has no method to identify the error that results.
        matches!(self, Self::InvalidResponse(_)) || self.to_string().contains("unexpected message")
    }

    pub(crate) fn from_pool(error: &legacy::Error) -> Self {
        if error.connect_info().is_some() {
            return Self::from_connection(error);
        }
        let from_connector = error.source().and_then(|source| source.downcast_ref::<Self>());
        from_connector.cloned().unwrap_or_else(|| Self::Connect(root_cause(error)))
    }

    pub(crate) fn from_connection(error: &(dyn StdError + 'static)) -> Self {
        let mut causes = std::iter::successors(Some(error), |&error| error.source());
        if causes.any(|cause| cause.downcast_ref().is_some_and(hyper::Error::is_parse)) {
            Self::InvalidResponse(root_cause(error))
        } else {
            Self::ConnectionLost(root_cause(error))
        }
    }
}

fn root_cause(error: &(dyn StdError + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
