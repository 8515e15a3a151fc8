//! Tracks up to when the guest threads have seen all responses.
//!
//! A throttled process notices a response late, and cannot tell when it arrived. Tokio polls the sockets
//! before it fires timers, so a heartbeat timer shows how recently it has looked.

use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// Interval of the heartbeat. It runs only while some call has lasted longer than this.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(5);
/// Maximum age of the latest observation on threads that keep up: two heartbeats and their rounding.
const TOLERANCE: Duration = Duration::from_millis(15);

/// The heartbeat of one runtime.
#[derive(Default)]
pub(crate) struct IoWatch {
    /// Every response that arrived earlier has woken its call.
    seen_until: Mutex<Option<Instant>>,
    users: AtomicUsize,
    needed: Notify,
}

/// Keeps the heartbeat running.
pub(super) struct WatchGuard<'a>(&'a IoWatch);

impl IoWatch {
    /// Runs the heartbeat until the runtime stops.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.needed.notified().await;
            let mut previous = Instant::now();
            while self.users.load(Ordering::Acquire) > 0 {
                let due = Instant::now() + HEARTBEAT;
                sleep_until(due).await;
                // A timer proves nothing about its own time (pitfall 11).
                *self.seen_until.lock() = Some(previous);
                previous = due;
            }
        }
    }

    pub(super) fn keep_running(&self) -> WatchGuard<'_> {
        if self.users.fetch_add(1, Ordering::AcqRel) == 0 {
            self.needed.notify_one();
        }
        WatchGuard(self)
    }

    /// Returns how long a peer is known to have been silent in a wait from `since` to `now`.
    pub(super) fn silence(&self, since: Instant, now: Instant) -> Duration {
        if now - since <= TOLERANCE {
            return now - since;
        }
        let seen_until = self.seen_until.lock().unwrap_or(since);
        if now - seen_until <= TOLERANCE { now - since } else { seen_until - since }
    }
}

impl Drop for WatchGuard<'_> {
    fn drop(&mut self) {
        self.0.users.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_that_is_noticed_late_counts_from_the_last_look() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let watch = IoWatch { seen_until: Mutex::new(Some(at(100))), ..IoWatch::default() };
        let silence = |since, now| watch.silence(at(since), at(now)).as_millis();
        assert_eq!([silence(0, 110), silence(0, 900)], [110, 100]);
        assert_eq!([silence(200, 203), silence(200, 900)], [3, 0]);
    }
}
