//! Why a registry does not do what it is asked.

use super::artifact::ArtifactError;
use http::{Method, StatusCode};
use std::path::PathBuf;

/// Why a registry does not do what it is asked.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// It cannot be reached.
    #[error("{host}: {why}")]
    Unreachable {
        /// whom
        host: String,
        /// why
        why: String,
    },
    /// It refuses.
    #[error("{method} {uri}: {status}{}{said}", if said.is_empty() { "" } else { ": " })]
    Refused {
        /// what was asked
        method: Method,
        /// of what
        uri: String,
        /// the answer
        status: StatusCode,
        /// the beginning of its text
        said: String,
    },
    /// It wants to know who asks.
    #[error("{host} wants to know who asks: --user NAME --password-file FILE")]
    Unauthorized {
        /// who wants it
        host: String,
    },
    /// Its answer makes no sense.
    #[error("{host}: {why}")]
    Answer {
        /// who
        host: String,
        /// what is wrong
        why: String,
    },
    /// The certificates of `--ca`, or our own.
    #[error("{}: {why}", path.display())]
    Certificates {
        /// the file
        path: PathBuf,
        /// why
        why: String,
    },
    /// A tag may be another artifact tomorrow.
    #[error(
        "{0} is not pinned: pull takes REFERENCE@sha256:…, which `muster plugin push` printed for whoever pushed it"
    )]
    NotPinned(String),
    /// The artifact is none of ours, or not the one that was asked for.
    #[error(transparent)]
    Artifact(#[from] ArtifactError),
}
