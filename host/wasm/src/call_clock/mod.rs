//! The clock of a health check's call, which runs only while the call waits for a peer.
//!
//! It stops while any task of the call runs or is ready to, so it covers every way to wait. A wait counts as
//! far as the peer is known to have been silent. If the process is paused for a second, a silent target is
//! charged that second, and one whose response is there afterwards is charged nothing.
//!
//! The clock is task-local, because WASI's clocks and timers have no access to the call. Outside [`run`],
//! as for the other kinds of plugins, these functions use real time.

mod account;
mod compute_queue;
mod io_watch;

pub(crate) use account::thread_cpu_time;
pub(crate) use compute_queue::ComputeQueue;
pub(crate) use io_watch::IoWatch;

use account::{AccountState, Hold, TimeAccount, TrackedTask};
use io_watch::HEARTBEAT;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

/// Real time that a call may take beyond its timeout. It is below the 30 s after which a probe is reported.
pub(crate) const MAX_DELAY: Duration = Duration::from_secs(20);
/// The shortest timer, which makes tokio poll the sockets once more.
const LAST_LOOK: Duration = Duration::from_millis(1);

tokio::task_local! {
    static ACCOUNT: Arc<TimeAccount>;
}

/// A timeout has expired.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TimedOut;

impl From<TimedOut> for io::Error {
    fn from(TimedOut: TimedOut) -> Self {
        io::ErrorKind::TimedOut.into()
    }
}

/// Runs `call` with a clock of its own. Returns `None` after `cap` of real time.
pub(crate) async fn run<F: Future>(
    watch: &Arc<IoWatch>,
    cap: Duration,
    mut call: Pin<&mut F>,
) -> Option<F::Output> {
    let account = TimeAccount::new(Arc::clone(watch));
    let task = TrackedTask::new(&account);
    let capped_at = account.started + cap;
    let mut timer = pin!(tokio::time::sleep_until(account.started + HEARTBEAT));
    let mut last_fired = account.started;
    let mut heartbeat = None;
    let driver = poll_fn(|context| {
        if let Some(_hold) = task.take_wakeup(context) {
            if let Poll::Ready(output) = account.work(|| task.poll(call.as_mut())) {
                return Poll::Ready(Some(output));
            }
            // No alarm precedes the first timer, before which most calls end.
            let due = heartbeat.as_ref().and_then(|_| account.state.lock().alarm_due());
            if let Some(due) = due.filter(|due| *due < timer.deadline()) {
                timer.as_mut().reset(due);
            }
        }
        loop {
            ready!(timer.as_mut().poll(context));
            heartbeat.get_or_insert_with(|| watch.keep_running());
            // A timer proves nothing about its own time (pitfall 11).
            let seen_until = std::mem::replace(&mut last_fired, timer.deadline());
            if last_fired >= capped_at {
                return Poll::Ready(None);
            }
            if account.state.lock().reach_alarm(seen_until) {
                task.waker.wake_by_ref();
                last_fired = seen_until;
                return Poll::Pending;
            }
            let due = account.state.lock().alarm_due().map_or(capped_at, |due| due.min(capped_at));
            timer.as_mut().reset(if due <= last_fired { Instant::now() + LAST_LOOK } else { due });
        }
    });
    ACCOUNT.scope(Arc::clone(&account), driver).await
}

/// Makes `work`, which another task will run, a part of the current call. The clock stands from its end
/// until the returned hold is dropped. The work must not use the clock's timers.
pub(crate) fn track<F: Future>(work: F) -> impl Future<Output = (F::Output, Option<Hold>)> {
    let task = ACCOUNT.try_with(TrackedTask::new).ok();
    let mut work = Box::pin(work);
    poll_fn(move |context| {
        let Some(task) = &task else { return work.as_mut().poll(context).map(|output| (output, None)) };
        let Some(hold) = task.take_wakeup(context) else { return Poll::Pending };
        task.poll(work.as_mut()).map(|output| (output, Some(hold)))
    })
}

fn with_state<T>(access: impl FnOnce(&mut AccountState) -> T) -> Option<T> {
    ACCOUNT.try_with(|account| access(&mut account.state.lock())).ok()
}

/// Stops the clock until the result is dropped.
pub(crate) fn hold() -> Option<Hold> {
    ACCOUNT.try_with(Hold::new).ok()
}

/// Returns the time that deadlines refer to.
pub(crate) fn now() -> Instant {
    with_state(|state| state.now).unwrap_or_else(Instant::now)
}

/// Returns the time that the guest sees, which includes its own work. It is never ahead of real time, so it
/// is monotonic across the calls of an instance.
pub(crate) fn guest_now() -> Instant {
    with_state(|state| state.guest_now()).unwrap_or_else(Instant::now)
}

/// Returns for how long the node has held the call up.
pub(crate) fn delay() -> Duration {
    with_state(|state| state.guest_now().elapsed()).unwrap_or_default()
}

/// Returns the CPU time between the guest's first yield and its latest one.
pub(crate) fn cpu_time() -> Option<Duration> {
    with_state(|state| state.cpu)?
}

/// Gives back the time after `since`, in which the call waited for another host than its target.
pub(crate) fn refund(since: Instant) {
    with_state(|state| {
        state.worked += state.now - since;
        state.now = since;
    });
}

/// Waits until [`now`] has reached `deadline`, and the call has nothing else to do.
pub(crate) async fn sleep_until(deadline: Instant) {
    let poll = |state: &mut AccountState| {
        if state.now >= deadline && state.active == 1 {
            return Poll::Ready(());
        }
        state.alarm = Some(state.alarm.map_or(deadline, |alarm| alarm.min(deadline)));
        Poll::Pending
    };
    let has_clock = poll_fn(|_| with_state(poll).map_or(Poll::Ready(false), |polled| polled.map(|()| true)));
    if !has_clock.await {
        // The guest may use up the task's budget in every poll.
        tokio::task::unconstrained(tokio::time::sleep_until(deadline)).await;
    }
}

/// Awaits `future` until [`now`] has reached `deadline`.
pub(crate) async fn timeout_at<F: Future>(deadline: Instant, future: F) -> Result<F::Output, TimedOut> {
    let mut future = pin!(future);
    let mut expiry = pin!(sleep_until(deadline));
    poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Ready(output) => Poll::Ready(Ok(output)),
        Poll::Pending => expiry.as_mut().poll(context).map(|()| Err(TimedOut)),
    })
    .await
}

/// Awaits `future` for at most `limit` on the call's clock.
pub(crate) fn timeout<F: Future>(
    limit: Duration,
    future: F,
) -> impl Future<Output = Result<F::Output, TimedOut>> {
    timeout_at(now() + limit, future)
}

#[cfg(test)]
mod tests;
