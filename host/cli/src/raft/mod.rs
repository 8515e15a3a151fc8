//! `muster raft`: inspects and repairs the Raft group and its durable data.

mod doctor;
mod export;
mod rebuild;
mod recover;
mod remove;
mod status;

use super::Failure;
use muster_server::node::{DATA_FILE, DataDir, DataDirError, ReadOnlyDataDir};
use muster_settings::Settings;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Show a running node's Raft status: role, leader, log, members and quarantine
    Status(status::RaftStatusArgs),
    /// Remove a permanently lost member from the Raft group
    ///
    /// You can run this against any node. Members are never removed automatically, and a lost member still
    /// counts towards the quorum. A member that comes back, even with a new disk, rejoins in its old place
    /// and need not be removed.
    Remove(remove::RemoveMemberArgs),
    /// Check the data of a stopped node without modifying it
    ///
    /// Verifies all checksums, the log (readable, without gaps), the consistency of snapshot, rows and log,
    /// every row, the membership and the quarantine, and suggests a fix for each finding. An unclean shutdown
    /// is not a finding: the next start repairs the file. Exits with 0 if there are no findings, 1 if there
    /// are, and 2 if the check could not run.
    Doctor(doctor::DoctorArgs),
    /// Export the durable rows of a stopped node as JSON lines, without modifying its data
    ///
    /// Each line is {"kind":…,"namespace":…,"group":…,"service":…,"id":…,"value":{…}}, sorted. kind is
    /// switches (value only), service (metadata; no id), instance (persistent; id is IP:PORT), overlay (an
    /// operator's overrides of an instance; id is IP:PORT:CLUSTER), or a plugin kind (its desired state on
    /// all members; id is its name). value is the stored form. `muster restore` reads this format. For a
    /// running node, `muster backup` writes the same rows with a digest that proves completeness.
    Export(export::RaftExportArgs),
    /// Rebuild a stopped member with damaged data from the other members
    ///
    /// Asks another member (--server) whether a quorum is running without this one, and changes nothing
    /// otherwise. Then moves the data file and its snapshots to DATA-DIR/before-rebuild-N; nothing is
    /// deleted. Start the node afterwards: it rejoins in its old place and replicates all data from the
    /// others. For a single node, use `muster restore`.
    Rebuild(rebuild::RebuildArgs),
    /// Recover from one node's data after the quorum is permanently lost
    ///
    /// Copies the data file, then makes the stopped node the only member of a new Raft group with all of its
    /// data. Acknowledged writes that this node had not received are lost; writes that it had received are
    /// kept, acknowledged or not. Run this on one node only: the one whose last log entry has the highest
    /// term and, among those, the highest index (`muster raft doctor` shows both). Then start that node, and
    /// start all others with empty data directories: they join and replicate all data. Never use this while a
    /// quorum can still be started.
    Recover(recover::RecoverArgs),
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::Status(status) => status::run(&status),
        Command::Remove(remove) => remove::run(&remove),
        Command::Doctor(doctor) => doctor::run(&doctor),
        Command::Export(export) => export::run(&export),
        Command::Rebuild(rebuild) => rebuild::run(&rebuild),
        Command::Recover(recover) => recover::run(&recover),
    }
}

/// Selects a data directory.
#[derive(Debug, clap::Args)]
#[group(multiple = false)]
pub(crate) struct DataDirArgs {
    /// Settings file of the node; its node.data-dir is used. Default: as for serve
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Data directory of the node
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

/// The data of a stopped node, locked so that the node cannot start.
struct LockedData<D> {
    file: PathBuf,
    /// Releases the lock when dropped.
    _directory: D,
}

impl DataDirArgs {
    /// Locks the data for modification.
    fn lock_for_write(&self) -> Result<LockedData<DataDir>, Failure> {
        self.lock_with(DataDir::open)
    }

    /// Locks the data for reading. Works on a read-only file system.
    fn lock_for_read(&self) -> Result<LockedData<ReadOnlyDataDir>, Failure> {
        self.lock_with(ReadOnlyDataDir::open)
    }

    fn lock_with<D>(&self, open: fn(&Path) -> Result<D, DataDirError>) -> Result<LockedData<D>, Failure> {
        let path = self.settings()?.0;
        let file = path.join(DATA_FILE);
        if !file.is_file() {
            let text = format!("{}: not a node's data directory: {DATA_FILE} is missing", path.display());
            return Err(Failure::usage(text));
        }
        Ok(LockedData { file, _directory: open(&path).map_err(lock_failure)? })
    }

    /// Returns the data directory and, for a standalone node, its configured id.
    pub(crate) fn settings(&self) -> Result<(PathBuf, Option<u64>), Failure> {
        match (&self.data_dir, &self.config) {
            (Some(path), _) => Ok((path.clone(), None)),
            // Never guess a directory that nothing names.
            (None, None) if muster_settings::default_file().is_none() && !muster_settings::is_container() => {
                Err(Failure::usage("--config or --data-dir is required"))
            }
            (None, config) => {
                let settings = Settings::discover(config.as_deref()).map_err(Failure::usage)?;
                let id = settings.node.id.filter(|_| !settings.is_clustered());
                Ok((settings.node.data_dir, id.map(NonZeroU64::get)))
            }
        }
    }
}

/// Converts a failure to lock the data directory into a usage error.
pub(crate) fn lock_failure(error: DataDirError) -> Failure {
    let text = match error {
        DataDirError::Locked { path, pid } => {
            let pid = pid.map(|pid| format!(" as process {pid}")).unwrap_or_default();
            let path = path.display();
            format!(
                "{path}: a node is running on this data directory{pid}; stop it first, or use \
                 `muster raft status`"
            )
        }
        error @ DataDirError::Unusable { .. } => error.to_string(),
    };
    Failure::usage(text)
}

/// Formats an optional log index.
fn format_index(index: Option<u64>) -> String {
    index.map_or_else(|| "none".into(), |index| index.to_string())
}
