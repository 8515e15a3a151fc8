//! Limits how often a line is logged whose cause can occur thousands of times a second.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// Minimum time between two lines.
const INTERVAL: Duration = Duration::from_secs(10);

/// Admits one line every 10 s, and counts the others.
#[derive(Debug, Default)]
pub struct LogLimit(Mutex<Option<LastLine>>);

#[derive(Debug)]
struct LastLine {
    at: Instant,
    skipped: u64,
}

impl LogLimit {
    /// Creates a limit that admits its first line.
    pub const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Records an occurrence. If it is to be logged, returns how many were skipped since the last line.
    pub fn admit(&self) -> Option<u64> {
        self.admit_at(Instant::now())
    }

    fn admit_at(&self, now: Instant) -> Option<u64> {
        let mut last = self.0.lock();
        if let Some(last) = last.as_mut().filter(|last| now.duration_since(last.at) < INTERVAL) {
            last.skipped += 1;
            return None;
        }
        Some(last.replace(LastLine { at: now, skipped: 0 }).map_or(0, |last| last.skipped))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_is_one_line_per_interval_with_the_number_of_skipped_ones() {
        let limit = LogLimit::new();
        let start = Instant::now();
        let times = (0..2_500).map(|tick| start + Duration::from_millis(10 * tick));
        assert_eq!(times.filter_map(|now| limit.admit_at(now)).collect::<Vec<_>>(), [0, 999, 999]);
    }
}
