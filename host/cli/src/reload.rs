//! `muster reload`: sends SIGHUP to a node, and reports the node's own result.
//!
//! The node counts its reloads in a file in its data directory. A route would need credentials, and could be
//! out of reach because of the very certificate that the reload renews.

use super::{Failure, arguments, exit, print_line, runtime, warn};
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_server::node::{LOCK_FILE, ReloadOutcome};
use muster_settings::{Settings, default_file, discover_data_dir};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

const RECORD_FILE: &str = "muster.reload";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, clap::Args)]
pub(crate) struct ReloadArgs {
    /// Process ID of the node
    #[arg(value_name = "PID", value_parser = process_id)]
    pid: Pid,
    /// Settings file of the node. Default: as for serve, or else that of the process
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Time to wait for the result
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = arguments::deadline)]
    timeout: Duration,
}

fn process_id(text: &str) -> Result<Pid, &'static str> {
    text.parse::<i32>().ok().filter(|pid| *pid > 0).and_then(Pid::from_raw).ok_or("expected a process ID")
}

/// The reloads of one process, with the result of the latest finished one.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReloadRecord {
    pid: i64,
    /// The node's settings file, as an absolute path.
    #[serde(default)]
    file: Option<PathBuf>,
    started: u64,
    finished: u64,
    errors: Vec<String>,
    need_restart: Vec<String>,
    warnings: Vec<String>,
}

impl ReloadRecord {
    fn read(path: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(path).ok()?).ok()
    }
}

/// The node's side of the record. Dropping it removes the file.
pub(super) struct ReloadFile {
    path: PathBuf,
    record: ReloadRecord,
}

impl ReloadFile {
    pub(super) fn create(settings: &Settings) -> Self {
        let file = settings.file.as_deref().and_then(|file| std::path::absolute(file).ok());
        let record = ReloadRecord { pid: std::process::id().into(), file, ..ReloadRecord::default() };
        let file = Self { path: settings.node.data_dir.join(RECORD_FILE), record };
        file.write();
        file
    }

    /// Call this before the settings are read.
    pub(super) fn begin(&mut self) {
        self.record.started += 1;
        self.write();
    }

    pub(super) fn finish(&mut self, outcome: ReloadOutcome) {
        self.record.finished = self.record.started;
        self.record.errors = outcome.errors;
        self.record.need_restart = outcome.need_restart;
        self.record.warnings = outcome.warnings;
        self.write();
    }

    fn write(&self) {
        let json = serde_json::to_vec(&self.record).map_err(io::Error::from);
        if let Err(error) = json.and_then(|json| atomic_file::write(&self.path, &json, PRIVATE, Fsync::Never))
        {
            tracing::warn!(file = %self.path.display(), %error, "failed to record the state of reloads");
            self.remove();
        }
    }

    fn remove(&self) {
        // The file may not exist, and the next start replaces it.
        let _ = fs::remove_file(&self.path);
    }
}

impl Drop for ReloadFile {
    fn drop(&mut self) {
        self.remove();
    }
}

pub(super) fn run(ReloadArgs { pid, config, timeout }: &ReloadArgs) -> Result<u8, Failure> {
    let number = pid.as_raw_nonzero().get();
    let named = config.clone().or_else(default_file);
    let directory = named.is_none().then(|| locked_data_dir(*pid)).flatten();
    let path =
        directory.or_else(|| discover_data_dir(config.as_deref())).map(|found| found.join(RECORD_FILE));
    // SIGHUP would end most other programs.
    let Some((before, path)) = path.as_deref().and_then(ReloadRecord::read).zip(path) else {
        return Err(Failure::failed(format!(
            "cannot confirm that process {number} is a node, so no signal was sent. Run this as the node's \
             user, and name its settings file with --config"
        )));
    };
    if before.pid != i64::from(number) {
        return Err(Failure::usage(format!(
            "the node with these settings is process {}, not {number}; no signal was sent",
            before.pid
        )));
    }
    // A copy of the file can lead to the same data directory.
    if let Some((named, own)) = named.as_deref().zip(before.file.as_deref())
        && fs::canonicalize(named).ok() != fs::canonicalize(own).ok()
    {
        return Err(Failure::usage(format!(
            "the node reads {}, not {}; no signal was sent",
            own.display(),
            named.display()
        )));
    }
    kill_process(*pid, Signal::HUP)
        .map_err(|error| Failure::failed(format!("cannot send SIGHUP to process {number}: {error}")))?;
    let waiting = async { tokio::time::timeout(*timeout, await_result(&path, *pid, &before)).await };
    let Some(record) = runtime()?.block_on(waiting).ok().flatten() else {
        return Err(Failure::failed("the node has reported no result of the reload; see its log"));
    };
    record.warnings.iter().for_each(warn);
    let mut errors = record.errors;
    if !record.need_restart.is_empty() {
        errors.push(format!(
            "the node has applied the other settings, but these need a restart: {}",
            record.need_restart.join(", ")
        ));
    }
    if !errors.is_empty() {
        return Err(Failure::failed(errors.join("\n")));
    }
    print_line("Reloaded the settings and certificates.");
    Ok(exit::OK)
}

/// Returns the data directory whose lock file a process has open. Only Linux shows that.
fn locked_data_dir(pid: Pid) -> Option<PathBuf> {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", pid.as_raw_nonzero())).ok()?;
    let mut files = descriptors.flatten().filter_map(|descriptor| fs::read_link(descriptor.path()).ok());
    Some(files.find(|file| file.ends_with(LOCK_FILE))?.parent()?.to_owned())
}

/// Returns `None` if the node stops first.
async fn await_result(path: &Path, pid: Pid, before: &ReloadRecord) -> Option<ReloadRecord> {
    loop {
        test_kill_process(pid).ok()?;
        let record = ReloadRecord::read(path).filter(|record| record.pid == before.pid)?;
        // A reload that was already running may have read the previous file.
        if record.finished > before.started {
            return Some(record);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
