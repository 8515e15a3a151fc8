//! Why a command failed, and the exit code that results.

use crate::exit;
use crate::node_error::RequestFailure;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// An argument, a setting or a file that the user wrote is invalid.
    #[error("{0}")]
    Usage(String),
    #[error(transparent)]
    Request(#[from] RequestFailure),
    #[error("cannot {action} {}: {source}", path.display())]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error("received a second stop signal; exiting immediately")]
    Interrupted,
    /// The command cannot reach its goal, for a reason that no caller needs to tell from others.
    #[error("{0}")]
    Failed(String),
}

impl Failure {
    pub fn usage(message: impl Display) -> Self {
        Self::Usage(message.to_string())
    }

    pub fn failed(message: impl Display) -> Self {
        Self::Failed(message.to_string())
    }

    /// Returns a function for `map_err`. `action` is a verb such as `read`.
    pub fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { action, path: path.to_owned(), source }
    }

    pub const fn code(&self) -> u8 {
        match self {
            Self::Usage(_) => exit::USAGE,
            Self::Interrupted => exit::INTERRUPTED,
            Self::Request(_) | Self::File { .. } | Self::Failed(_) => exit::FAILED,
        }
    }
}
