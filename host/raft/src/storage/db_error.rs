//! Storage errors.

use crate::error::OpenError;
use std::io;
use std::path::PathBuf;

/// A failed transaction, with the file name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DbError {
    #[error("{path}: {source}")]
    Redb { path: String, source: Box<redb::Error> },
    #[error("{path}: {item} cannot be decoded: {reason}; was it written by a newer version?")]
    Undecodable { path: String, item: String, reason: String },
    #[error("{path} is closed")]
    Closed { path: String },
    #[error("{path}: storage task was interrupted: {reason}")]
    Interrupted { path: String, reason: String },
    #[error("{path} is damaged: {reason}")]
    Corrupt { path: PathBuf, reason: String },
}

/// A failure inside a transaction, before the name of the file is added.
#[derive(Debug)]
pub(crate) enum TxnError {
    Redb(Box<redb::Error>),
    Undecodable {
        item: String,
        reason: String,
    },
    /// The data file does not hold what was written.
    Corrupt(String),
}

impl<E: Into<redb::Error>> From<E> for TxnError {
    fn from(error: E) -> Self {
        Self::Redb(Box::new(error.into()))
    }
}

impl TxnError {
    pub(crate) fn undecodable(item: impl Into<String>, reason: impl ToString) -> Self {
        Self::Undecodable { item: item.into(), reason: reason.to_string() }
    }
}

impl From<DbError> for OpenError {
    fn from(error: DbError) -> Self {
        let message = error.to_string();
        match error {
            DbError::Corrupt { path, reason } => Self::Corrupt { path, reason },
            DbError::Undecodable { .. } => Self::Undecodable { message },
            DbError::Redb { .. } | DbError::Closed { .. } | DbError::Interrupted { .. } => {
                Self::Storage { message }
            }
        }
    }
}

/// Wraps an I/O error of an auxiliary file.
pub(crate) fn io_error(error: io::Error) -> TxnError {
    TxnError::from(redb::StorageError::from(error))
}
