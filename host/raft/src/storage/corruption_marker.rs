//! Persists that the data file is corrupt.
//!
//! The first finding disables all further reads and writes. It is recorded in a separate marker file, because
//! the data file cannot be trusted. A node does not start while the marker exists.

use crate::storage::file::{sibling, sync_parent};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::watch;

/// The first corruption found in an open data file. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct CorruptionFlag {
    reason: watch::Sender<Option<Arc<str>>>,
    /// `None` if the file is only inspected.
    marker: Option<PathBuf>,
}

impl CorruptionFlag {
    /// Returns a flag that persists its finding beside the data file at `path`.
    pub(crate) fn persistent(path: &Path) -> Self {
        Self { marker: Some(marker_path(path)), ..Self::default() }
    }

    pub(crate) fn get(&self) -> Option<Arc<str>> {
        self.reason.borrow().clone()
    }

    /// Records `reason`, unless there is an earlier finding. Blocks until the marker is durable.
    pub(crate) fn raise(&self, reason: &str) {
        self.reason.send_if_modified(|current| {
            if current.is_some() {
                return false;
            }
            // Under the lock, so that the finding is durable before any caller learns of it.
            if let Some(marker) = &self.marker
                && let Err(error) = write_marker(marker, reason)
            {
                tracing::error!(marker = %marker.display(), %error, reason, "failed to record corruption");
            }
            *current = Some(reason.into());
            true
        });
    }

    /// Waits for a finding.
    pub(crate) async fn raised(&self) {
        // Fails only without a sender, and `self` is one.
        let _ = self.reason.subscribe().wait_for(Option::is_some).await;
    }
}

pub(crate) fn marker_path(path: &Path) -> PathBuf {
    sibling(path, "corrupt")
}

/// Returns the finding recorded for the data file at `path`.
pub(crate) fn recorded(path: &Path) -> io::Result<Option<String>> {
    let marker = marker_path(path);
    match fs::read(&marker) {
        Ok(text) => {
            let text = String::from_utf8_lossy(&text);
            // A full disk leaves an empty marker.
            let reason = Some(text.trim()).filter(|text| !text.is_empty()).unwrap_or("corruption was found");
            Ok(Some(format!("{reason}; recorded in {}", marker.display())))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Removes the marker of a data file that no longer exists.
pub(crate) fn remove_marker(path: &Path) -> io::Result<()> {
    match fs::remove_file(marker_path(path)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn write_marker(marker: &Path, reason: &str) -> io::Result<()> {
    let mut file = File::create(marker)?;
    sync_parent(marker)?;
    writeln!(file, "{reason}")?;
    file.sync_all()
}
