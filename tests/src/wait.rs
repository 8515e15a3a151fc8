//! Polling with a deadline. Tests do not sleep and hope: they poll until a condition holds, or check that it
//! holds for a stated time.

use std::time::{Duration, Instant};

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Backs off to a tenth of the time waited so far, so that long waits do not load the node under test.
fn poll_interval(clock: &Stopwatch) -> Duration {
    (clock.elapsed() / 10).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)
}

/// Measures real elapsed time.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts the stopwatch.
    #[allow(clippy::disallowed_methods, reason = "tests measure a real node in real time")]
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// Time since the start.
    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }

    /// Sleeps until `offset` after the start. Use it where the specification states a time, not to guess how
    /// long work takes.
    pub fn sleep_until(&self, offset: Duration) {
        pause(offset.saturating_sub(self.elapsed()));
    }
}

/// Sleeps. Only the helpers in this file use it for polling.
#[allow(clippy::disallowed_methods, reason = "the one sleep of the tests, inside polling loops")]
pub fn pause(time: Duration) {
    std::thread::sleep(time);
}

/// Polls until the closure returns `Ok`.
///
/// # Panics
/// On timeout, with the closure's last error.
#[track_caller]
pub fn eventually<T>(deadline: Duration, mut poll: impl FnMut() -> Result<T, String>) -> T {
    let clock = Stopwatch::start();
    loop {
        // Only a poll that started after the deadline may fail the test: this thread can stall, too.
        let is_last = clock.elapsed() >= deadline;
        match poll() {
            Ok(value) => return value,
            Err(message) => assert!(!is_last, "not within {deadline:?}: {message}"),
        }
        pause(poll_interval(&clock));
    }
}

/// Polls for the whole of `time` and fails on the first error.
///
/// # Panics
/// If the closure returns an error.
#[track_caller]
pub fn never(time: Duration, mut poll: impl FnMut() -> Result<(), String>) {
    let clock = Stopwatch::start();
    while clock.elapsed() < time {
        if let Err(message) = poll() {
            unreachable!("after {:?}: {message}", clock.elapsed());
        }
        pause(poll_interval(&clock));
    }
}

/// Asserts that a timer of `seconds` did not fire early. Start the clock before the event that sets the timer, so that a slow
/// machine can only make `elapsed` longer. That it is not late is tested in virtual time, in the timer's crate.
///
/// # Panics
/// If it fired early.
#[track_caller]
pub fn assert_not_before(elapsed: Duration, seconds: f64) {
    // Allow for the resolution of the node's timers and clocks.
    let earliest = Duration::from_secs_f64(seconds).saturating_sub(Duration::from_millis(200));
    assert!(elapsed >= earliest, "after {elapsed:?}, before {seconds} s");
}

/// Returns `Ok` if `condition` holds. For use in closures passed to [`eventually`].
///
/// # Errors
/// Returns the message otherwise.
pub fn ensure(condition: bool, message: impl FnOnce() -> String) -> Result<(), String> {
    if condition { Ok(()) } else { Err(message()) }
}

/// Wall-clock milliseconds since the epoch.
#[allow(clippy::disallowed_methods, reason = "tests compare the node's timestamps with the wall clock")]
pub fn now_ms() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.map(|d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX)).unwrap_or_default()
}
