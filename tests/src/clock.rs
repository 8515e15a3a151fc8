//! A system clock that a test can set, for the processes that it starts. Uses libfaketime.

use crate::config::Config;
use std::path::PathBuf;
use tempfile::TempDir;

/// One day in seconds.
pub const DAY: i64 = 86_400;

/// The system clock of one machine. Monotonic time is not affected.
#[derive(Debug)]
pub struct FakeClock(TempDir);

impl FakeClock {
    /// Creates a clock that shows the right time.
    ///
    /// # Panics
    /// If its file cannot be written.
    #[allow(clippy::new_without_default, reason = "it writes a file")]
    pub fn new() -> Self {
        let clock = Self(TempDir::with_prefix("muster-clock-").expect("a temporary directory"));
        clock.set_offset(0);
        clock
    }

    /// Sets the clock `seconds` ahead of the right time, or behind it if negative. Running processes see it at once.
    ///
    /// # Panics
    /// If its file cannot be written.
    pub fn set_offset(&self, seconds: i64) {
        let new = self.0.path().join("new");
        std::fs::write(&new, format!("{seconds:+}\n")).expect("the offset is written");
        std::fs::rename(new, self.file()).expect("the offset is renamed into place");
    }

    /// Returns the environment of a process that uses this clock.
    ///
    /// # Panics
    /// If libfaketime is not installed.
    pub fn environment(&self) -> [(&'static str, String); 5] {
        let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
        assert!(PathBuf::from(&library).exists(), "{library} does not exist; run tests/install");
        [
            ("LD_PRELOAD", library),
            ("FAKETIME_TIMESTAMP_FILE", self.file().to_string_lossy().into_owned()),
            ("FAKETIME_NO_CACHE", "1".into()),
            ("DONT_FAKE_MONOTONIC", "1".into()),
            ("NO_FAKE_STAT", "1".into()),
        ]
    }

    /// Returns `config` for a node that uses this clock.
    pub fn apply(&self, config: Config) -> Config {
        self.environment().iter().fold(config, |config, (name, value)| config.env(name, value))
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("offset")
    }
}
