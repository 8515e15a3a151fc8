//! The log of what the clients saw, to be read beside the nodes' logs.

use rustix::time::{ClockId, clock_gettime};
use std::fmt::Arguments;
use std::fs::File;
use std::io::Write;

/// A log file, if the run keeps logs.
#[derive(Debug)]
pub(super) struct Journal(pub(super) Option<File>);

impl Journal {
    /// Appends `event` with the time of day in UTC.
    pub(super) fn write(&self, event: Arguments<'_>) {
        let Some(mut file) = self.0.as_ref() else { return };
        let now = clock_gettime(ClockId::Realtime);
        let [hour, minute, second] = [now.tv_sec / 3_600 % 24, now.tv_sec / 60 % 60, now.tv_sec % 60];
        let line = format!("{hour:02}:{minute:02}:{second:02}.{:03} {event}\n", now.tv_nsec / 1_000_000);
        // A full disk must not look like a fault of the server.
        let _ = file.write_all(line.as_bytes());
    }
}
