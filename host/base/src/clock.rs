//! The node's only clock: monotonic time that excludes process pauses, and slewed wall-clock time.

use muster_core::Millis;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::Instant;

/// Interval at which [`Clock::tick`] must be called.
pub const TICK_INTERVAL: Duration = Duration::from_millis(200);
/// A longer gap between two clock reads counts as a process pause.
const PAUSE_THRESHOLD_MS: u64 = 1_000;
/// Maximum backward adjustment per tick. A quarter of [`TICK_INTERVAL`], so the date always advances.
const MAX_SLEW_MS: i64 = 50;
/// The forward adjustment per tick is up to `MAX_SLEW_MS` or the drift divided by this, whichever is larger.
/// A brief system clock error moves the date little, yet a weekend's suspend is corrected within two minutes.
const CATCH_UP_DIVISOR: i64 = 50;

/// The node's clock. Clones are cheap and share their state.
///
/// Timeouts use [`now`](Self::now), which starts at the system time and advances only while the process runs.
/// Neither a system clock step nor a pause (VM migration, `SIGSTOP`) expires clients whose heartbeats wait in
/// socket buffers. Timestamps sent to others use [`date`](Self::date), which slews towards the system clock
/// and never decreases, because clients discard a list older than the one they have.
#[derive(Clone, Debug)]
pub struct Clock(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    start: Instant,
    /// System time at `start`.
    start_wall_time: u64,
    /// Milliseconds from `start` to the latest read.
    last_read: AtomicU64,
    /// Total pause time in milliseconds. Written under `resume_lock`.
    paused: AtomicU64,
    resume_lock: Mutex<()>,
    /// Latest results of `now` and `date`.
    last_now: AtomicU64,
    last_date: AtomicU64,
    /// System clock adjustment applied to the date so far, in milliseconds.
    wall_offset: AtomicI64,
}

impl Clock {
    /// Creates a clock that starts at the system time.
    pub fn system() -> Self {
        Self::starting_at(system_time())
    }

    /// Creates a clock that starts at `time`, for tests.
    pub fn starting_at(time: Millis) -> Self {
        Self(Arc::new(Inner {
            start: Instant::now(),
            start_wall_time: time.0,
            last_read: AtomicU64::new(0),
            paused: AtomicU64::new(0),
            resume_lock: Mutex::new(()),
            last_now: AtomicU64::new(0),
            last_date: AtomicU64::new(0),
            wall_offset: AtomicI64::new(0),
        }))
    }

    /// Returns the monotonic time used for timeouts. It never jumps.
    pub fn now(&self) -> Millis {
        self.at(self.0.elapsed_at(Instant::now()))
    }

    /// Returns `now` as of `elapsed` milliseconds after the start.
    fn at(&self, elapsed: u64) -> Millis {
        let inner = &*self.0;
        let pause = || elapsed.saturating_sub(inner.last_read.load(Ordering::Acquire));
        // All threads resume at once: the first records the pause while the others wait.
        let _waking = (pause() > PAUSE_THRESHOLD_MS)
            .then(|| inner.resume_lock.lock().unwrap_or_else(PoisonError::into_inner));
        if pause() > PAUSE_THRESHOLD_MS {
            inner.paused.fetch_add(pause(), Ordering::Release);
        }
        store_max(&inner.last_read, elapsed);
        let running = elapsed.saturating_sub(inner.paused.load(Ordering::Acquire));
        let now = inner.start_wall_time.saturating_add(running);
        Millis(store_max(&inner.last_now, now))
    }

    /// Returns the total time the process has been paused.
    pub fn paused_time(&self) -> Millis {
        Millis(self.0.paused.load(Ordering::Acquire))
    }

    /// Returns the wall-clock time in milliseconds since the Unix epoch.
    pub fn date(&self) -> Millis {
        self.date_at(Instant::now())
    }

    /// Like [`date`](Self::date), but reuses a recent `Instant`. Reading the clock costs as much as a service
    /// lookup.
    pub fn date_at(&self, instant: Instant) -> Millis {
        Millis(store_max(&self.0.last_date, self.wall_time_at(instant)))
    }

    fn wall_time_at(&self, at: Instant) -> u64 {
        let unadjusted = self.0.start_wall_time.saturating_add(self.0.elapsed_at(at));
        unadjusted.saturating_add_signed(self.0.wall_offset.load(Ordering::Relaxed))
    }

    /// Converts an earlier result of `now` to wall-clock time.
    pub fn date_of(&self, time: Millis) -> Millis {
        self.date() - self.now().since(time)
    }

    /// Sleeps until `now` reaches `time`, or forever if it is `None`.
    pub async fn sleep_until(&self, time: Option<Millis>) {
        let Some(time) = time else { return std::future::pending().await };
        loop {
            let remaining = time.since(self.now());
            if remaining == Millis(0) {
                return;
            }
            // Loop, because a pause does not count towards the deadline.
            tokio::time::sleep(Duration::from_millis(remaining.0)).await;
        }
    }

    /// Reads the clock, so that idleness is not mistaken for a pause, and slews the date towards the system
    /// time. Returns the drift in milliseconds.
    pub fn tick(&self) -> i64 {
        self.now();
        self.slew_towards(system_time())
    }

    fn slew_towards(&self, system_time: Millis) -> i64 {
        let signed = |millis: u64| i64::try_from(millis).unwrap_or(i64::MAX);
        let drift = signed(system_time.0).saturating_sub(signed(self.wall_time_at(Instant::now())));
        let max = MAX_SLEW_MS.max(drift / CATCH_UP_DIVISOR);
        self.0.wall_offset.fetch_add(drift.clamp(-MAX_SLEW_MS, max), Ordering::Relaxed);
        drift
    }
}

impl Inner {
    fn elapsed_at(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.start).as_millis()).unwrap_or(u64::MAX)
    }
}

fn system_time() -> Millis {
    #[allow(clippy::disallowed_methods, reason = "the clock is the only reader of system time")]
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Millis(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

/// Atomic maximum that returns the new value. Skips the write when possible to avoid cache line contention.
fn store_max(cell: &AtomicU64, value: u64) -> u64 {
    let current = cell.load(Ordering::Acquire);
    if current >= value { current } else { cell.fetch_max(value, Ordering::AcqRel).max(value) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn sleep_until_returns_only_at_the_deadline() {
        let clock = Clock::starting_at(Millis(1_000));
        clock.sleep_until(Some(Millis(1_030))).await;
        assert!(clock.now() >= Millis(1_030));
        clock.sleep_until(Some(Millis(10))).await;
        let forever = tokio::time::timeout(Duration::from_millis(20), clock.sleep_until(None)).await;
        assert!(forever.is_err());
    }

    #[test]
    fn system_clock_step_slews_the_date_and_leaves_now_unchanged() {
        let clock = Clock::starting_at(Millis(10_000));
        let soon = Millis(10_200); // The test finishes before this.
        assert!((1_800..=2_000).contains(&clock.slew_towards(Millis(12_000))));
        let date = clock.date();
        assert!(date >= Millis(10_050) && date < soon + Millis(50), "{date:?}");
        assert!(clock.now() < soon);
        assert!(clock.date_of(Millis(10_000)) >= Millis(10_049), "{:?}", clock.date_of(Millis(10_000)));
        assert!(clock.slew_towards(Millis(5_000)) <= -5_050);
        assert!(clock.wall_time_at(Instant::now()) < date.0 && clock.date() >= date);
        let drift = clock.slew_towards(Millis(clock.wall_time_at(Instant::now()) + 40));
        assert!((1..=40).contains(&drift), "{drift}");
    }

    #[test]
    fn date_catches_up_within_two_minutes_after_a_long_suspend() {
        let clock = Clock::starting_at(Millis(0));
        let monday = Millis::from_secs(60 * 3600);
        let ticks = (0..600).position(|_| clock.slew_towards(monday) < 1_000);
        assert!(ticks.is_some(), "{:?}", clock.date());
        assert!(clock.now() < Millis::from_secs(60));
    }

    #[test]
    fn process_pauses_are_excluded() {
        let clock = Clock::starting_at(Millis(0));
        for elapsed in [900, 1_900, 2_900] {
            assert_eq!(clock.at(elapsed), Millis(elapsed));
        }
        assert_eq!(clock.at(62_900), Millis(2_900));
        assert_eq!(clock.paused_time(), Millis(60_000));
        // A thread that read the time before the pause and resumes after it.
        assert_eq!(clock.at(2_950), Millis(2_900));
        assert_eq!(clock.at(63_400), Millis(3_400));
        assert_eq!(clock.paused_time(), Millis(60_000));
    }

    #[test]
    fn concurrent_readers_count_a_pause_once() {
        let clock = Clock::starting_at(Millis(0));
        clock.at(500);
        std::thread::scope(|scope| {
            for delay in 0..8 {
                let clock = clock.clone();
                scope.spawn(move || assert!(clock.at(40_500 + delay) <= Millis(507)));
            }
        });
        assert!((40_000..=40_007).contains(&clock.paused_time().0));
    }

    #[test]
    fn system_clock_starts_at_unix_time() {
        assert!(Clock::system().now() > Millis(1_700_000_000_000));
    }
}
