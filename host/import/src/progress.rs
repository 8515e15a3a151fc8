//! Progress lines on standard error.

use muster_base::clock::Clock;
use muster_command::eprint_line;
use muster_core::Millis;

const INTERVAL: Millis = Millis(2_000);

/// Prints a line every two seconds at most, and none for short work.
pub(super) struct Progress {
    clock: Clock,
    printed_at: Millis,
}

impl Progress {
    pub(super) fn start() -> Self {
        let clock = Clock::system();
        Self { printed_at: clock.now(), clock }
    }

    pub(super) fn update(&mut self, line: impl FnOnce() -> String) {
        let now = self.clock.now();
        if now >= self.printed_at + INTERVAL {
            self.printed_at = now;
            eprint_line(&line());
        }
    }
}
