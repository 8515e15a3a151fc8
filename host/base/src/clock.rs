//! The node's only clock: monotonic time that excludes process pauses, and the date.

use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::cluster::date::DateVote;
use muster_core::naming::{CatchUp, ListTimeFloor};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::Instant;

/// Interval at which [`Clock::tick`] must be called.
pub const TICK_INTERVAL: Duration = Duration::from_millis(200);
/// A longer gap between two clock reads counts as a process pause.
const PAUSE_THRESHOLD_MS: u64 = 1_000;
/// A longer pause is a stall: it exceeds the request timeout of the SDKs, which then reconnect.
const STALL_THRESHOLD_MS: u64 = 3_000;
/// A longer gap between two ticks is a stall too: the process runs, but every task waits that long for its
/// turn, and an exchange with a client takes several turns.
const OVERLOAD_THRESHOLD_MS: u64 = 1_500;

/// A client that leaves within this time of a stall has probably given up because of it.
const STALL_AFTERMATH: Millis = Millis::from_secs(10);

/// The node's clock. Clones are cheap and share their state.
///
/// | purpose | method | when a system clock is set |
/// |---|---|---|
/// | timeouts | [`now`](Self::now) | unaffected; nor does it count a pause |
/// | stored times, expiry | [`date`](Self::date) | follows it, unless the other members outvote it |
/// | deleting data by age | [`deletion_date`](Self::deletion_date) | unknown for an hour |
/// | `lastRefTime` | [`list_time`](Self::list_time) | never decreases |
///
/// Counting a pause (VM migration, `SIGSTOP`) would expire clients whose heartbeats wait in socket buffers.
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
    /// Holds the time of the latest stall.
    resume_lock: Mutex<Option<Millis>>,
    /// The value of `now` at the latest tick.
    last_tick: AtomicU64,
    /// Latest results of `now` and `list_time`.
    last_now: AtomicU64,
    last_list_time: AtomicU64,
    /// The [`ListTimeFloor`], which continues the list time of the previous process or of another member.
    list_time_floor: AtomicU64,
    /// Offset from the real system clock. Zero except in tests.
    test_offset: i64,
    /// Offsets from the time since `start`, as of the last tick. Written under the lock of `vote`.
    system_offset: AtomicI64,
    date_offset: AtomicI64,
    gradual_offset: AtomicI64,
    vote: Mutex<DateVote>,
}

impl Clock {
    /// Creates a clock that starts at the system time.
    pub fn system() -> Self {
        Self::new(system_time(), 0)
    }

    /// Creates a clock that starts at `time`, for tests.
    pub fn starting_at(time: Millis) -> Self {
        Self::new(time, time.offset_from(system_time()))
    }

    fn new(time: Millis, test_offset: i64) -> Self {
        let offset = time.0.cast_signed();
        Self(Arc::new(Inner {
            start: Instant::now(),
            start_wall_time: time.0,
            last_read: AtomicU64::new(0),
            paused: AtomicU64::new(0),
            resume_lock: Mutex::new(None),
            last_tick: AtomicU64::new(u64::MAX),
            last_now: AtomicU64::new(0),
            last_list_time: AtomicU64::new(0),
            list_time_floor: AtomicU64::new(0),
            test_offset,
            system_offset: AtomicI64::new(offset),
            date_offset: AtomicI64::new(offset),
            gradual_offset: AtomicI64::new(offset),
            vote: Mutex::new(DateVote::new(offset)),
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
        let mut waking = (pause() > PAUSE_THRESHOLD_MS).then(|| inner.resume_lock.lock());
        if let Some(last_stall) = waking.as_deref_mut().filter(|_| pause() > PAUSE_THRESHOLD_MS) {
            if pause() > STALL_THRESHOLD_MS {
                *last_stall = Some(Millis(inner.last_now.load(Ordering::Acquire)));
            }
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

    /// Returns the value of `now` during the latest pause or overload that was long enough for clients
    /// to give up.
    pub fn last_stall(&self) -> Option<Millis> {
        *self.0.resume_lock.lock()
    }

    /// Returns [`Self::last_stall`] if it has ended within the last 10 s.
    pub fn recent_stall(&self) -> Option<Millis> {
        // This notices a pause that has just ended.
        let now = self.now();
        self.last_stall().filter(|at| now.since(*at) < STALL_AFTERMATH)
    }

    /// Returns the time since the Unix epoch: that of the system clock, or of the other members' clocks if
    /// they outvote it. It jumps in either direction when they are corrected.
    pub fn date(&self) -> Millis {
        self.date_and_offset().0
    }

    /// Returns the date, and an offset that changes by the amount of each of its jumps.
    pub fn date_and_offset(&self) -> (Millis, i64) {
        let offset = self.0.date_offset.load(Ordering::Relaxed);
        (self.0.uptime().shifted(offset), offset)
    }

    /// Returns the date of this machine's clock, for comparing it with others, and with times that other
    /// programs on this machine took.
    pub fn system_date(&self) -> Millis {
        system_time().shifted(self.0.test_offset)
    }

    /// Returns a date by which data may be deleted, or `None` if the date has not been steady
    /// for long enough.
    pub fn deletion_date(&self) -> Option<Millis> {
        self.0.vote().deletion_date(self.0.uptime())
    }

    /// Returns the time since the date last jumped, or since the start.
    pub fn steady_time(&self) -> Millis {
        self.0.vote().steady_time(self.0.uptime())
    }

    /// Returns a date that a brief error of one clock hardly moves, for values that cannot be taken back.
    pub fn gradual_date(&self) -> Millis {
        self.0.uptime().shifted(self.0.gradual_offset.load(Ordering::Relaxed))
    }

    /// Returns the gradual date for an instance list.
    /// It never decreases, because clients discard a list older than the one they have.
    pub fn list_time(&self) -> Millis {
        self.list_time_at(Instant::now())
    }

    /// Like [`list_time`](Self::list_time), but reuses a recent `Instant`.
    /// Reading the clock costs as much as a service lookup.
    pub fn list_time_at(&self, instant: Instant) -> Millis {
        let time = self.0.list_time_at(Millis(self.0.elapsed_at(instant)));
        Millis(store_max(&self.0.last_list_time, time.0))
    }

    /// Returns the latest list time that a client may hold, or zero.
    pub fn latest_list_time(&self) -> Millis {
        let floor = self.0.floor_at(self.0.uptime());
        let latest = Millis(self.0.last_list_time.load(Ordering::Relaxed));
        if floor > self.gradual_date() { latest.max(floor) } else { latest }
    }

    /// Returns the list time that other members must keep up with, or `None` if no client can hold one.
    pub fn shared_list_time(&self) -> Option<Millis> {
        (self.latest_list_time() > Millis(0)).then(|| self.0.list_time_at(self.0.uptime()))
    }

    /// Catches up with the list time of another member, if this node's is too far behind it.
    pub fn follow_list_time(&self, time: Millis) -> Option<CatchUp> {
        let catch_up = CatchUp::between(self.0.list_time_at(self.0.uptime()), time)?;
        self.resume_list_time(time);
        Some(catch_up)
    }

    /// Continues from a list time that clients may hold. If that is ahead of the date, list times advance
    /// more slowly until the date has caught up.
    pub fn resume_list_time(&self, time: Millis) {
        store_max(&self.0.list_time_floor, ListTimeFloor::through(self.0.uptime(), time).0);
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

    /// Records that the system clock of `member` showed `date` at `instant`. It counts from the next tick.
    pub fn record_member(&self, member: NodeId, date: Millis, instant: Instant) {
        let uptime = Millis(self.0.elapsed_at(instant));
        self.0.vote().record(uptime, member, date.offset_from(uptime));
    }

    /// Reads the clock, so that idleness is not mistaken for a pause, and updates the date. Returns how many
    /// milliseconds the system clock is ahead of it.
    pub fn tick(&self) -> i64 {
        self.record_tick(self.now());
        let inner = &*self.0;
        let mut vote = self.0.vote();
        let before = inner.uptime();
        let date = self.system_date();
        let after = inner.uptime();
        // Neither rounding nor a delay between these reads may move the date.
        let min = date.offset_from(after) - 1;
        let max = date.offset_from(before) + 1;
        let system = inner.system_offset.load(Ordering::Relaxed).max(min).min(max);
        vote.count(after, system, inner.last_list_time.load(Ordering::Relaxed) > 0);
        inner.system_offset.store(system, Ordering::Relaxed);
        inner.date_offset.store(vote.offset(), Ordering::Relaxed);
        inner.gradual_offset.store(vote.gradual_offset(), Ordering::Relaxed);
        system.saturating_sub(vote.offset())
    }

    fn record_tick(&self, now: Millis) {
        if now.0.saturating_sub(self.0.last_tick.swap(now.0, Ordering::Relaxed)) > OVERLOAD_THRESHOLD_MS {
            *self.0.resume_lock.lock() = Some(now);
        }
    }
}

impl Inner {
    fn vote(&self) -> MutexGuard<'_, DateVote> {
        self.vote.lock()
    }

    fn floor_at(&self, uptime: Millis) -> Millis {
        ListTimeFloor(self.list_time_floor.load(Ordering::Relaxed)).at(uptime)
    }

    /// Returns the list time without recording it as served.
    fn list_time_at(&self, uptime: Millis) -> Millis {
        uptime.shifted(self.gradual_offset.load(Ordering::Relaxed)).max(self.floor_at(uptime))
    }

    /// Returns the time since the start, including pauses.
    fn uptime(&self) -> Millis {
        Millis(self.elapsed_at(Instant::now()))
    }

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
    fn only_the_date_follows_members_that_set_it_back() {
        let (start, earlier) = (Millis::from_secs(9_000), Millis::from_secs(1_000));
        let clock = Clock::starting_at(start);
        let listed = clock.list_time();
        for member in [1, 2] {
            clock.record_member(NodeId(member), earlier, Instant::now());
        }
        assert!(clock.tick() > 7_000_000);
        assert!((earlier..Millis::from_secs(2_000)).contains(&clock.date()));
        assert!(clock.now() >= start && clock.list_time() >= listed);
        assert_eq!(clock.deletion_date(), None);
    }

    #[test]
    fn a_lead_spreads_only_once_a_client_may_hold_it() {
        let [ahead, right] = [9_000, 1_000].map(|seconds| Clock::starting_at(Millis::from_secs(seconds)));
        assert_eq!(ahead.shared_list_time(), None);
        let held = ahead.list_time();
        let shared = ahead.shared_list_time().unwrap();
        assert_eq!(right.follow_list_time(shared), Some(CatchUp::FollowAndPush));
        assert_eq!(right.follow_list_time(shared), None);
        assert!(right.latest_list_time() >= held && right.list_time() >= held);
        assert!(right.date() < Millis::from_secs(2_000));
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
    fn only_a_long_pause_is_a_stall() {
        let clock = Clock::starting_at(Millis(0));
        clock.at(500);
        clock.at(3_500);
        assert_eq!(clock.last_stall(), None);
        clock.at(3_600);
        clock.at(6_601);
        assert_eq!(clock.last_stall(), Some(Millis(600)));
    }

    #[test]
    fn a_late_tick_is_a_stall() {
        let clock = Clock::starting_at(Millis(0));
        clock.record_tick(Millis(10_000));
        clock.record_tick(Millis(11_500));
        assert_eq!(clock.last_stall(), None);
        clock.record_tick(Millis(13_001));
        assert_eq!(clock.last_stall(), Some(Millis(13_001)));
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
