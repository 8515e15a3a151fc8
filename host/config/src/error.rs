//! Errors of reading and changing configurations.

use crate::syntax::Mistake;
use muster_core::config::{Kind, Over, Unfit};
use muster_raft::{GetError, ProposeError};

/// Why something was not published.
#[derive(Debug, thiserror::Error)]
pub enum PublishError {
    /// it may not be
    #[error(transparent)]
    Unfit(#[from] Unfit),
    /// it is not what its type says, and such texts are refused
    #[error("the text is no {}: {mistake}", kind.word())]
    Syntax {
        /// what it should be
        kind: Kind,
        /// where it is not
        mistake: Mistake,
    },
    /// reading it did not end
    #[error("the text could not be checked")]
    Judge,
    /// it has another version than the one that was asked for
    #[error("Cas publish fail, server md5 may have changed.")]
    Conflict,
    /// it has as many gray versions as there may be
    #[error("gray config version is over max count :{}", muster_core::config::MOST_GRAY)]
    TooMany,
    /// a quota does not allow it
    #[error(transparent)]
    Over(#[from] Over),
    /// a part of its text was lost on the way
    #[error("the text did not arrive as a whole: publish it again")]
    Torn,
    /// it could not be made durable
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// Why something was not read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// the storage failed
    #[error(transparent)]
    Get(#[from] GetError),
    /// it changes faster than it can be read
    #[error("requested file is being modified, please try later.")]
    Busy,
    /// this node does not have it, but may have missed its publication
    #[error(
        "the durable data of this node are not up to date, so this configuration may exist: ask another member"
    )]
    NotCurrent,
}
