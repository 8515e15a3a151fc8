//! Reports the progress of a snapshot transfer in the log, on the sender and on the receiver.

use crate::types::NodeId;
use std::time::Duration;
use tokio::time::Instant;

/// Minimum time between two progress lines.
const INTERVAL: Duration = Duration::from_secs(5);

/// One chunk of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Chunk {
    pub(crate) offset: u64,
    pub(crate) len: usize,
    pub(crate) is_last: bool,
    /// Bytes of the whole snapshot, if the sender has announced them.
    pub(crate) total: Option<u64>,
}

impl Chunk {
    pub(crate) fn end(self) -> u64 {
        self.offset.saturating_add(self.len as u64)
    }
}

/// Logs the first and the last chunk of a transfer, and one in between every [`INTERVAL`].
#[derive(Debug, Default)]
pub(crate) struct TransferLog {
    logged_at: Option<Instant>,
}

impl TransferLog {
    /// Records that `member` acknowledged `chunk`. The last chunk is acknowledged after the installation.
    pub(crate) fn sent(&mut self, member: NodeId, chunk: Chunk) {
        if !self.is_due(chunk, Instant::now()) {
            return;
        }
        let bytes = chunk.end();
        let total = chunk.total;
        if chunk.is_last {
            tracing::info!(member, bytes, "snapshot sent and installed");
        } else {
            tracing::info!(member, bytes, total, "sending snapshot");
        }
    }

    /// Records that `chunk` has arrived.
    pub(crate) fn received(&mut self, chunk: Chunk) {
        if !self.is_due(chunk, Instant::now()) {
            return;
        }
        let bytes = chunk.end();
        let total = chunk.total;
        if chunk.is_last {
            tracing::info!(bytes, "snapshot received; installing it");
        } else {
            tracing::info!(bytes, total, "receiving snapshot");
        }
    }

    fn is_due(&mut self, chunk: Chunk, now: Instant) -> bool {
        let is_due =
            chunk.offset == 0 || chunk.is_last || self.logged_at.is_none_or(|at| now - at >= INTERVAL);
        if is_due {
            self.logged_at = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_is_logged_at_both_ends_and_at_intervals() {
        let (mut log, start) = (TransferLog::default(), Instant::now());
        let logged_seconds = (0..13).filter(|second| {
            let chunk = Chunk { offset: *second, len: 1, is_last: *second == 12, total: Some(13) };
            log.is_due(chunk, start + Duration::from_secs(*second))
        });
        assert_eq!(logged_seconds.collect::<Vec<_>>(), [0, 5, 10, 12]);
    }
}
