//! Divides the time of one call into waiting, working and being held up by the node.

use super::io_watch::{HEARTBEAT, IoWatch};
use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

/// Maximum work that one poll counts for. A guest yields after 1 ms, so a longer poll was preempted.
const MAX_POLL_TIME: Duration = Duration::from_millis(3);

pub(super) struct TimeAccount {
    pub(super) started: Instant,
    watch: Arc<IoWatch>,
    pub(super) state: Mutex<AccountState>,
}

pub(super) struct AccountState {
    /// The start of the call plus its finished waits.
    pub(super) now: Instant,
    /// Time that the guest sees pass, but that is not the target's.
    pub(super) worked: Duration,
    /// CPU time since the guest first yielded. Most calls never do, and save the system calls.
    pub(super) cpu: Option<Duration>,
    /// The earliest value of `now` that a timer of the call waits for.
    pub(super) alarm: Option<Instant>,
    /// Number of running polls, woken tasks and [`Hold`]s. The call waits while it is zero.
    pub(super) active: u32,
    /// The call's turn to compute, which ends with its next wait.
    pub(super) turn: Option<OwnedSemaphorePermit>,
    waiting_since: Instant,
    poll_started: Option<Instant>,
}

impl AccountState {
    /// Returns the time on the guest's clocks.
    pub(super) fn guest_now(&self) -> Instant {
        self.now + self.worked + self.poll_time()
    }

    fn poll_time(&self) -> Duration {
        self.poll_started.map_or(Duration::ZERO, |started| started.elapsed().min(MAX_POLL_TIME))
    }

    /// Returns the earliest real time at which the alarm can be due.
    pub(super) fn alarm_due(&self) -> Option<Instant> {
        let left = self.alarm? - self.now;
        Some(if self.active == 0 { self.waiting_since + left } else { Instant::now() + left.max(HEARTBEAT) })
    }

    /// Advances to the alarm if the current wait had reached it by `seen_until`. Returns whether it had.
    pub(super) fn reach_alarm(&mut self, seen_until: Instant) -> bool {
        let Some(due) = self.alarm_due().filter(|due| *due <= seen_until) else { return false };
        self.now += due - self.waiting_since;
        self.waiting_since = due;
        true
    }
}

impl TimeAccount {
    pub(super) fn new(watch: Arc<IoWatch>) -> Arc<Self> {
        let started = Instant::now();
        let state = AccountState {
            now: started,
            worked: Duration::ZERO,
            cpu: None,
            alarm: None,
            active: 0,
            turn: None,
            waiting_since: started,
            poll_started: None,
        };
        Arc::new(Self { started, watch, state: Mutex::new(state) })
    }

    fn activate(&self, state: &mut AccountState) {
        if state.active == 0 {
            let end = state.now + self.watch.silence(state.waiting_since, Instant::now());
            // A late alarm must not use up the time for the guest's next attempt.
            state.now = state.alarm.map_or(end, |alarm| end.min(alarm.max(state.now) + HEARTBEAT));
        }
        state.active += 1;
    }

    fn deactivate(&self) {
        let mut state = self.state.lock();
        state.active -= 1;
        if state.active == 0 {
            state.waiting_since = Instant::now();
            let turn = state.turn.take();
            // Releasing the turn wakes another call, which takes its own lock.
            drop(state);
            drop(turn);
        }
    }

    /// Accounts for a poll of the call's own task, in which its timers register again.
    pub(super) fn work<T>(&self, poll: impl FnOnce() -> T) -> T {
        let mut state = self.state.lock();
        state.alarm = None;
        state.poll_started = Some(Instant::now());
        let cpu_before = state.cpu.map(|used| (used, thread_cpu_time()));
        drop(state);
        let polled = poll();
        let mut state = self.state.lock();
        let poll_time = state.poll_time();
        state.worked += poll_time;
        state.poll_started = None;
        if let Some((used, before)) = cpu_before {
            state.cpu = Some(used + thread_cpu_time().saturating_sub(before));
        }
        polled
    }
}

pub(crate) fn thread_cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// Stops the clock while the call waits for the node rather than for a peer.
pub(crate) struct Hold(pub(super) Arc<TimeAccount>);

impl Hold {
    pub(super) fn new(account: &Arc<TimeAccount>) -> Self {
        account.activate(&mut account.state.lock());
        Self(Arc::clone(account))
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.deactivate();
    }
}

/// One task of a call. It stops the clock from each wakeup to the end of the following poll.
pub(super) struct TrackedTask {
    wakeup: Arc<Wakeup>,
    pub(super) waker: Waker,
}

struct Wakeup {
    account: Arc<TimeAccount>,
    /// Written under the account's lock.
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut state = self.account.state.lock();
        if !self.is_woken.swap(true, Ordering::AcqRel) {
            self.account.activate(&mut state);
        }
        drop(state);
        self.task.wake();
    }
}

impl TrackedTask {
    /// Creates a task that is due for its first poll.
    pub(super) fn new(account: &Arc<TimeAccount>) -> Self {
        account.state.lock().active += 1;
        let wakeup = Wakeup { account: Arc::clone(account), is_woken: true.into(), task: AtomicWaker::new() };
        let wakeup = Arc::new(wakeup);
        Self { waker: Arc::clone(&wakeup).into(), wakeup }
    }

    /// Returns a hold for the next poll if the task was woken. Any other poll would interrupt its wait.
    pub(super) fn take_wakeup(&self, context: &Context<'_>) -> Option<Hold> {
        self.wakeup.task.register(context.waker());
        self.set_woken(false).then(|| Hold(Arc::clone(&self.wakeup.account)))
    }

    pub(super) fn poll<F: Future>(&self, future: Pin<&mut F>) -> Poll<F::Output> {
        let polled = future.poll(&mut Context::from_waker(&self.waker));
        // Tokio defers the wakeup of a task that has used up its budget, which would look like a wait.
        if polled.is_pending() && !tokio::task::coop::has_budget_remaining() {
            self.waker.wake_by_ref();
        }
        polled
    }

    fn set_woken(&self, is_woken: bool) -> bool {
        let _state = self.wakeup.account.state.lock();
        self.wakeup.is_woken.swap(is_woken, Ordering::AcqRel)
    }
}

impl Drop for TrackedTask {
    fn drop(&mut self) {
        // A socket may keep the waker, which has no effect from now on.
        drop(self.wakeup.task.take());
        if self.set_woken(true) {
            self.wakeup.account.deactivate();
        }
    }
}
