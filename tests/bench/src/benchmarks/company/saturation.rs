//! Detection of a saturated load generator, whose times would not be the servers'.

use anyhow::Context;
use std::path::{Path, PathBuf};
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant};

const WINDOW: Duration = Duration::from_secs(1);
/// The busy share of a window from which the thread counts as saturated.
const SATURATED: f64 = 0.9;

/// The load of the clients' thread. It is busy while it runs or waits for its core.
#[derive(Debug)]
pub(super) struct Saturation {
    schedstat: PathBuf,
    first: Sample,
    last: Sample,
    /// The busy share of the busiest window.
    pub(super) peak: f64,
    /// The length of all saturated windows.
    pub(super) saturated: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    time: Instant,
    running: Duration,
    busy: Duration,
}

impl Saturation {
    /// Starts to watch the only worker thread of the current runtime.
    pub(super) async fn watch() -> anyhow::Result<Self> {
        let mut task = JoinSet::new();
        task.spawn(async { std::fs::canonicalize("/proc/thread-self/schedstat") });
        let schedstat = task.join_next().await.context("no worker thread")???;
        let first = Sample::read(&schedstat)?;
        Ok(Self { schedstat, first, last: first, peak: 0.0, saturated: Duration::ZERO })
    }

    /// Ends the current window if it is long enough.
    pub(super) fn poll(&mut self) -> anyhow::Result<()> {
        if self.last.time.elapsed() < WINDOW {
            return Ok(());
        }
        let previous = std::mem::replace(&mut self.last, Sample::read(&self.schedstat)?);
        let window = self.last.time - previous.time;
        let share = (self.last.busy - previous.busy).div_duration_f64(window).min(1.0);
        self.peak = self.peak.max(share);
        if share >= SATURATED {
            self.saturated += window;
        }
        Ok(())
    }

    /// Returns the thread's CPU time in the windows so far.
    pub(super) fn cpu_time(&self) -> Duration {
        self.last.running - self.first.running
    }
}

impl Sample {
    fn read(schedstat: &Path) -> anyhow::Result<Self> {
        let text = std::fs::read_to_string(schedstat)?;
        let mut times =
            text.split_whitespace().map_while(|field| field.parse().ok()).map(Duration::from_nanos);
        let (running, waiting) = times.next().zip(times.next()).context("cannot parse schedstat")?;
        Ok(Self { time: Instant::now(), running, busy: running + waiting })
    }
}
