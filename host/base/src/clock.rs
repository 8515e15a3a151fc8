//! The node's only clock: monotonic time that excludes process pauses, and slewed wall-clock time.

use muster_core::Millis;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::Instant;

/// Interval at which [`Clock::tick`] must be called.
pub const KEEP_EVERY: Duration = Duration::from_millis(200);
/// A longer gap between two clock reads counts as a process pause.
const STOOD_STILL: u64 = 1_000;
/// Maximum backward adjustment per tick. A quarter of [`TICK_INTERVAL`], so the date always advances.
const ADJUST_MOST: i64 = 50;
/// The forward adjustment per tick is up to `MAX_SLEW_MS` or the drift divided by this, whichever is larger.
/// A brief system clock error moves the date little, yet a weekend's suspend is corrected within two minutes.
const PART: i64 = 50;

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
    began: u64,
    /// Milliseconds from `start` to the latest read.
    looked: AtomicU64,
    /// Total pause time in milliseconds. Written under `resume_lock`.
    still: AtomicU64,
    waking: Mutex<()>,
    /// Latest results of `now` and `date`.
    latest: AtomicU64,
    dated: AtomicU64,
    /// System clock adjustment applied to the date so far, in milliseconds.
    set: AtomicI64,
}

impl Clock {
    /// Creates a clock that starts at the system time.
    pub fn system() -> Self {
        Self::starting_at(machine())
    }

    /// Starts at `time`, for tests.
    pub fn starting_at(time: Millis) -> Self {
        Self(Arc::new(Inner {
            start: Instant::now(),
            began: time.0,
            looked: AtomicU64::new(0),
            still: AtomicU64::new(0),
            waking: Mutex::new(()),
            latest: AtomicU64::new(0),
            dated: AtomicU64::new(0),
            set: AtomicI64::new(0),
        }))
    }

    /// Returns the monotonic time used for timeouts. It never jumps.
    pub fn now(&self) -> Millis {
        self.at(self.0.until(Instant::now()))
    }

    /// Returns `now` as of `elapsed` milliseconds after the start.
    fn at(&self, elapsed: u64) -> Millis {
        let inner = &*self.0;
        let pause = || elapsed.saturating_sub(inner.looked.load(Ordering::Acquire));
        // All threads resume at once: the first records the pause while the others wait.
        let _waking =
            (pause() > STOOD_STILL).then(|| inner.waking.lock().unwrap_or_else(PoisonError::into_inner));
        if pause() > STOOD_STILL {
            inner.still.fetch_add(pause(), Ordering::Release);
        }
        raise(&inner.looked, elapsed);
        let lived = elapsed.saturating_sub(inner.still.load(Ordering::Acquire));
        let now = inner.began.saturating_add(lived);
        Millis(raise(&inner.latest, now))
    }

    /// Returns the total time the process has been paused.
    pub fn stood_still(&self) -> Millis {
        Millis(self.0.still.load(Ordering::Acquire))
    }

    /// Returns the wall-clock time in milliseconds since the Unix epoch.
    pub fn date(&self) -> Millis {
        self.date_at(Instant::now())
    }

    /// Like [`date`](Self::date), but reuses a recent `Instant`. Reading the clock costs as much as a service
    /// lookup.
    pub fn date_at(&self, just_now: Instant) -> Millis {
        Millis(raise(&self.0.dated, self.reading(just_now)))
    }

    fn reading(&self, at: Instant) -> u64 {
        let ran = self.0.began.saturating_add(self.0.until(at));
        ran.saturating_add_signed(self.0.set.load(Ordering::Relaxed))
    }

    /// Converts an earlier result of `now` to wall-clock time.
    pub fn date_of(&self, time: Millis) -> Millis {
        self.date() - self.now().since(time)
    }

    /// Sleeps until `now` reaches `time`, or forever if it is `None`.
    pub async fn reach(&self, time: Option<Millis>) {
        let Some(time) = time else { return std::future::pending().await };
        loop {
            let left = time.since(self.now());
            if left == Millis(0) {
                return;
            }
            // Loop, because a pause does not count towards the deadline.
            tokio::time::sleep(Duration::from_millis(left.0)).await;
        }
    }

    /// Reads the clock, so that idleness is not mistaken for a pause, and slews the date towards the system
    /// time. Returns the drift in milliseconds.
    pub fn keep(&self) -> i64 {
        self.now();
        self.follow(machine())
    }

    fn follow(&self, machine: Millis) -> i64 {
        let signed = |millis: u64| i64::try_from(millis).unwrap_or(i64::MAX);
        let apart = signed(machine.0).saturating_sub(signed(self.reading(Instant::now())));
        let most = ADJUST_MOST.max(apart / PART);
        self.0.set.fetch_add(apart.clamp(-ADJUST_MOST, most), Ordering::Relaxed);
        apart
    }
}

impl Inner {
    fn until(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.start).as_millis()).unwrap_or(u64::MAX)
    }
}

fn machine() -> Millis {
    #[allow(clippy::disallowed_methods, reason = "the clock is the only reader of system time")]
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Atomic maximum that returns the new value. Skips the write when possible to avoid cache line contention.
fn raise(cell: &AtomicU64, to: u64) -> u64 {
    let known = cell.load(Ordering::Acquire);
    if known >= to { known } else { cell.fetch_max(to, Ordering::AcqRel).max(to) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_reaches_deadlines_and_only_those() {
        let clock = Clock::starting_at(Millis(1_000));
        clock.reach(Some(Millis(1_030))).await;
        assert!(clock.now() >= Millis(1_030));
        clock.reach(Some(Millis(10))).await;
        let forever = tokio::time::timeout(Duration::from_millis(20), clock.reach(None)).await;
        assert!(forever.is_err());
    }

    #[test]
    fn setting_the_machines_clock_moves_the_date_slowly_and_the_time_not_at_all() {
        let clock = Clock::starting_at(Millis(10_000));
        let soon = Millis(10_200); // The test finishes before this.
        assert!((1_800..=2_000).contains(&clock.follow(Millis(12_000))));
        let shown = clock.date();
        assert!(shown >= Millis(10_050) && shown < soon + Millis(50), "{shown:?}");
        assert!(clock.now() < soon);
        assert!(clock.date_of(Millis(10_000)) >= Millis(10_049), "{:?}", clock.date_of(Millis(10_000)));
        assert!(clock.follow(Millis(5_000)) <= -5_050);
        assert!(clock.reading(Instant::now()) < shown.0 && clock.date() >= shown);
        let apart = clock.follow(Millis(clock.reading(Instant::now()) + 40));
        assert!((1..=40).contains(&apart), "{apart}");
    }

    #[test]
    fn after_a_weekend_the_date_is_right_within_two_minutes() {
        let clock = Clock::starting_at(Millis(0));
        let monday = Millis::from_secs(60 * 3600);
        let looks = (0..600).position(|_| clock.follow(monday) < 1_000);
        assert!(looks.is_some(), "{:?}", clock.date());
        assert!(clock.now() < Millis::from_secs(60));
    }

    #[test]
    fn a_pause_of_the_node_does_not_count() {
        let clock = Clock::starting_at(Millis(0));
        for looked in [900, 1_900, 2_900] {
            assert_eq!(clock.at(looked), Millis(looked));
        }
        assert_eq!(clock.at(62_900), Millis(2_900));
        assert_eq!(clock.stood_still(), Millis(60_000));
        // A thread that read the time before the pause and resumes after it.
        assert_eq!(clock.at(2_950), Millis(2_900));
        assert_eq!(clock.at(63_400), Millis(3_400));
        assert_eq!(clock.stood_still(), Millis(60_000));
    }

    #[test]
    fn all_threads_that_wake_up_agree() {
        let clock = Clock::starting_at(Millis(0));
        clock.at(500);
        std::thread::scope(|scope| {
            for late in 0..8 {
                let clock = clock.clone();
                scope.spawn(move || assert!(clock.at(40_500 + late) <= Millis(507)));
            }
        });
        assert!((40_000..=40_007).contains(&clock.stood_still().0));
    }

    #[test]
    fn the_system_clock_shows_this_century() {
        assert!(Clock::system().now() > Millis(1_700_000_000_000));
    }
}
