//! Shows on a terminal what a command is doing, once that has taken two seconds.
//!
//! The status is one line of standard error, which is erased before any other output. Scripts get nothing.

use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::sync::OnceLock;
use std::time::Duration;

const TICKS_PER_SECOND: u32 = 5;
const TICK: Duration = Duration::from_millis(1_000 / TICKS_PER_SECOND as u64);
const SILENT_TICKS: u32 = 2 * TICKS_PER_SECOND;
/// Returns to the start of the line, and erases it.
const ERASE: &str = "\r\x1b[K";

static DISPLAY: Mutex<Display> = Mutex::new(Display { tasks: BTreeMap::new(), next_id: 0, is_shown: false });
static STARTED: Condvar = Condvar::new();

struct Display {
    /// The first one is shown, since the others are usually its parts.
    tasks: BTreeMap<u64, Task>,
    next_id: u64,
    is_shown: bool,
}

struct Task {
    activity: &'static str,
    unit: &'static str,
    done: u64,
    total: Option<usize>,
    ticks: u32,
}

impl Task {
    fn status(&self) -> Option<String> {
        let Self { activity, unit, done, total, ticks } = self;
        let amount = match total {
            Some(total) => format!(": {done} of {total} {unit}"),
            None if *done > 0 => format!(": {done} {unit}"),
            None => String::new(),
        };
        (*ticks >= SILENT_TICKS).then(|| format!("{activity}{amount} ({} s)", ticks / TICKS_PER_SECOND))
    }
}

impl Display {
    fn show(&mut self, status: Option<String>) {
        if std::mem::replace(&mut self.is_shown, status.is_some()) || self.is_shown {
            let _ = write!(io::stderr(), "{ERASE}{}", status.unwrap_or_default());
        }
    }
}

/// Work that is shown until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Progress(Option<u64>);

impl Progress {
    /// Starts work that cannot be counted. `activity` is a phrase such as `Checking the data file`.
    pub fn start(activity: &'static str) -> Self {
        Self::counting(activity, "", None)
    }

    /// Starts work that is counted in a `unit`, such as `files`.
    pub fn counting(activity: &'static str, unit: &'static str, total: Option<usize>) -> Self {
        static IS_ENABLED: OnceLock<bool> = OnceLock::new();
        let spawn = || std::thread::Builder::new().name("progress".into()).spawn(refresh).is_ok();
        Self(IS_ENABLED.get_or_init(|| io::stderr().is_terminal() && spawn()).then(|| {
            let mut display = DISPLAY.lock();
            let id = display.next_id;
            display.next_id += 1;
            display.tasks.insert(id, Task { activity, unit, done: 0, total, ticks: 0 });
            STARTED.notify_one();
            id
        }))
    }

    /// Counts further units as done.
    pub fn advance(&self, units: usize) {
        self.update(|done| done + units as u64);
    }

    /// Sets the number of units that are done.
    pub fn set(&self, done: u64) {
        self.update(|_| done);
    }

    fn update(&self, change: impl FnOnce(u64) -> u64) {
        if let Some(id) = self.0 {
            DISPLAY.lock().tasks.entry(id).and_modify(|task| task.done = change(task.done));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        let Some(id) = self.0 else { return };
        let mut display = DISPLAY.lock();
        display.tasks.remove(&id);
        if display.tasks.range(..id).next().is_none() {
            display.show(None);
        }
    }
}

/// Runs `print`, which writes to the terminal, without the status in its way.
pub(crate) fn suspend<T>(print: impl FnOnce() -> T) -> T {
    let mut display = DISPLAY.lock();
    display.show(None);
    print()
}

/// Redraws the status. Never returns.
fn refresh() {
    let mut display = DISPLAY.lock();
    loop {
        STARTED.wait_while(&mut display, |display| display.tasks.is_empty());
        STARTED.wait_while_for(&mut display, |_| true, TICK);
        display.tasks.values_mut().for_each(|task| task.ticks += 1);
        let status = display.tasks.values().next().and_then(Task::status);
        display.show(status);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_appears_after_two_seconds_with_what_is_known() {
        let status =
            |ticks, done, total| Task { activity: "Reading", unit: "files", done, total, ticks }.status();
        assert_eq!(status(SILENT_TICKS - 1, 3, Some(9)), None);
        assert_eq!(status(SILENT_TICKS, 3, Some(9)).unwrap(), "Reading: 3 of 9 files (2 s)");
        assert_eq!(status(SILENT_TICKS, 3, None).unwrap(), "Reading: 3 files (2 s)");
        assert_eq!(status(SILENT_TICKS * 2, 0, None).unwrap(), "Reading (4 s)");
    }
}
