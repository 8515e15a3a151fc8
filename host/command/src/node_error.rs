//! Why a request to a node failed.

use http::StatusCode;
use muster_api::codes::RESOURCE_NOT_FOUND;
use muster_api::common::REQUEST_TIMED_OUT;
use muster_api::reasons::ErrorReason;
use muster_client::CertificateError;
use muster_core::persist::PREVIOUS_RELEASE;

/// A failed request, as the user is told about it.
#[derive(Debug, thiserror::Error)]
#[error("{}{error}{hint}", url.as_ref().map(|url| format!("{url}: ")).unwrap_or_default())]
pub struct RequestFailure {
    /// The node, unless it plays no part in the cause.
    pub url: Option<String>,
    pub error: Box<NodeError>,
    pub hint: String,
}

/// Why a request to a node failed.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// There is no complete response.
    #[error(transparent)]
    Transport(#[from] muster_client::Error),
    /// The node, or a proxy, responded with an error. `code` is that of the envelope.
    #[error("{message}")]
    Rejected {
        status: StatusCode,
        code: Option<u64>,
        reason: Option<Box<ErrorReason>>,
        message: String,
        /// Whether the response has no known form, so that it may not be from a node.
        is_unexpected: bool,
    },
    #[error(transparent)]
    InvalidRequest(#[from] http::Error),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("unexpected data: {0}; the node may run another release")]
    Json(#[from] serde_json::Error),
    #[error(
        "the node runs {release}, but this program needs {PREVIOUS_RELEASE} or later. Use the `muster` of \
         {release}, or upgrade the node; see \"Upgrades\" in the manual"
    )]
    TooOld { release: String },
    /// The failure of a whole batch.
    #[error(transparent)]
    Shared(std::sync::Arc<Self>),
    /// The key file cannot be read, or the request was not sent.
    #[error("{0}")]
    Local(String),
}

impl NodeError {
    /// Returns whether the node may have executed the request.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::Transport(error) if error.is_sent())
            || matches!(self, Self::Json(_))
            || matches!(self, Self::Shared(error) if error.is_outcome_unknown())
            || matches!(
                self,
                Self::Rejected { status: StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT, .. }
            )
    }

    /// Returns whether the request has brought no answer, so that a later one may: the node was unreachable,
    /// too slow, too busy or not serving.
    pub fn is_unanswered(&self) -> bool {
        match self {
            Self::Transport(_) => true,
            Self::Shared(error) => error.is_unanswered(),
            Self::Rejected { status, .. } => matches!(
                *status,
                StatusCode::TOO_MANY_REQUESTS
                    | StatusCode::BAD_GATEWAY
                    | StatusCode::SERVICE_UNAVAILABLE
                    | StatusCode::GATEWAY_TIMEOUT
            ),
            _ => false,
        }
    }

    /// Returns whether the node has given up the request after its `http.request-timeout`.
    pub fn is_node_timeout(&self) -> bool {
        matches!(self, Self::Rejected { status: StatusCode::SERVICE_UNAVAILABLE, message, .. }
            if message.contains(REQUEST_TIMED_OUT))
    }

    /// Returns whether the node has refused the credential, or it lacks a permission.
    pub fn is_denied(&self) -> bool {
        matches!(self, Self::Rejected { status: StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, .. })
    }

    /// Returns whether the node has refused the request with `expected`.
    pub fn has_code(&self, expected: muster_api::codes::ResultCode) -> bool {
        matches!(self, Self::Rejected { code, .. } if *code == Some(expected.number.into()))
    }

    /// Returns whether the node has refused the request for the reason `expected`.
    pub fn has_reason(&self, expected: &ErrorReason) -> bool {
        self.reason() == Some(expected)
    }

    /// Returns the reason for which the node has refused the request.
    pub fn reason(&self) -> Option<&ErrorReason> {
        if let Self::Rejected { reason, .. } = self { reason.as_deref() } else { None }
    }

    pub fn is_not_found(&self) -> bool {
        // The client API reports it with status 200.
        matches!(self, Self::Rejected { status: StatusCode::OK | StatusCode::NOT_FOUND, code, .. }
            if *code == Some(RESOURCE_NOT_FOUND.number.into()))
    }
}
