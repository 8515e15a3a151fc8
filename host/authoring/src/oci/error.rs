//! Errors of the OCI registry client.

use super::artifact::ArtifactError;
use http::{Method, StatusCode};
use muster_client::CertificateError;

/// Error communicating with an OCI registry.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    /// The registry is unreachable, or its response is invalid.
    #[error("{host}: {reason}")]
    Exchange {
        /// The host.
        host: String,
        /// The cause.
        reason: String,
    },
    /// The registry returned an unexpected status.
    #[error("{method} {uri}: {status}{}{excerpt}", if excerpt.is_empty() { "" } else { ": " })]
    UnexpectedStatus {
        /// The request method.
        method: Method,
        /// The request URI, without its query.
        uri: String,
        /// The response status.
        status: StatusCode,
        /// The start of the response body.
        excerpt: String,
    },
    /// The registry requires authentication.
    #[error("{host} requires authentication: pass --user NAME --password-file FILE")]
    Unauthorized {
        /// The registry's host.
        host: String,
    },
    /// The CA file is invalid.
    #[error(transparent)]
    Certificates(#[from] CertificateError),
    /// The reference has no digest. Tags are mutable, so they cannot be pulled.
    #[error("{0} is not pinned: pull requires REFERENCE@sha256:…, as printed by `muster plugin push`")]
    NotPinned(String),
    /// The artifact is not a plugin, or does not match the requested digest.
    #[error(transparent)]
    Artifact(#[from] ArtifactError),
}
