//! `muster raft`: what an operator asks of the durable data, of a running node and of a stopped one.

mod doctor;
mod export;
mod rebuild;
mod recover;
mod remove;
mod status;

use super::{Failure, exit};
use muster_server::node::{DATA, DataDir, DataDirError, ReadDir};
use muster_settings::Settings;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Ask a running node what Raft does there: role, leader, log, members, quarantine
    Status(status::Status),
    /// Take a member that will not come back out of the group
    ///
    /// Any node may be asked. A group never gets smaller by itself, since a majority counts all who belong to it. A member that
    /// comes back, on a new disk too, takes its old place and need not be taken out.
    Remove(remove::Remove),
    /// Look for what is wrong with the data of a stopped node; nothing is written to them
    ///
    /// Checks all checksums, the log (readable, without gaps), snapshot, rows and log against each other, every row, the
    /// membership and the quarantine, and says for each finding what to do. A node that was killed is no finding: the
    /// next start repairs its file. Exit code 0: all is good. 1: there are findings. 2: it could not look.
    Doctor(doctor::Doctor),
    /// Write all durable rows of a stopped node as JSON, one a line; nothing is written to its data
    ///
    /// Each line is {"kind":…,"namespace":…,"group":…,"service":…,"id":…,"value":{…}}, sorted. kind is switches (no
    /// other field but value), service (metadata; no id), instance (persistent; id is IP:PORT), overlay (what an
    /// operator laid over an instance; id is IP:PORT:CLUSTER), or the kind of a plugin (what all members want of it; id
    /// is its name). value is as the node keeps it. `muster restore` reads it in again; of a node that runs, `muster
    /// backup` writes the same rows with a proof that none is missing.
    Export(export::Export),
    /// Rebuild a stopped member with damaged data from the other members
    ///
    /// Asks another member (--server) whether a quorum is running without this one, and changes nothing otherwise. Then moves
    /// the data file and its snapshots to DATA-DIR/before-rebuild-N; nothing is deleted. Start the node afterwards: it takes
    /// its old place and gets everything from the others. For a single node, use `muster restore`.
    Rebuild(rebuild::Rebuild),
    /// Go on with the data of one node when the majority of its cluster is gone for ever
    ///
    /// Makes the stopped node the only member of a new Raft group that has everything this node has, after a copy of
    /// the file was made beside it. What the lost members had acknowledged and this node had not received is lost; what
    /// this node had received is kept, acknowledged or not. Run it on one node only: the one whose last log entry is of
    /// the highest term, and of several the one with the highest entry (`muster raft doctor` shows both). Then start
    /// that node, and all others with empty data directories: they are let in and get everything. Never use it while a
    /// majority can still be started.
    Recover(recover::Recover),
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

/// Whose data.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Place {
    /// Settings of the node: its data are in node.data-dir
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Data directory of the node
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

/// The data of a node that does not run, and does not start while this is there.
struct Held<D> {
    file: PathBuf,
    /// frees the directory when dropped
    _directory: D,
}

impl Place {
    /// To change the data.
    fn hold(&self) -> Result<Held<DataDir>, Failure> {
        self.held(DataDir::open)
    }

    /// To read them, which also goes where nothing can be written.
    fn look(&self) -> Result<Held<ReadDir>, Failure> {
        self.held(ReadDir::open)
    }

    fn held<D>(&self, open: fn(&Path) -> Result<D, DataDirError>) -> Result<Held<D>, Failure> {
        let path = self.settings()?.0;
        let file = path.join(DATA);
        if !file.is_file() {
            let text = format!("{}: no data of a node: there is no {DATA}", path.display());
            return Err(Failure::new(exit::USAGE, text));
        }
        Ok(Held { file, _directory: open(&path).map_err(in_use)? })
    }

    /// The data directory, and the id that the settings give to a node that is alone.
    pub(crate) fn settings(&self) -> Result<(PathBuf, Option<u64>), Failure> {
        let usage = |error: &dyn std::fmt::Display| Failure::new(exit::USAGE, error);
        match (&self.data_dir, &self.config) {
            (Some(path), _) => Ok((path.clone(), None)),
            (None, Some(config)) => {
                let settings = Settings::load(config).map_err(|error| usage(&error))?;
                let id = settings.node.id.filter(|_| !settings.is_clustered());
                Ok((settings.node.data_dir, id.map(NonZeroU64::get)))
            }
            (None, None) => Err(usage(&"--config or --data-dir is needed")),
        }
    }
}

/// Why a data directory cannot be had, for somebody who is no node.
pub(crate) fn in_use(error: DataDirError) -> Failure {
    let text = match error {
        DataDirError::Taken { path, pid } => {
            let pid = pid.map(|pid| format!(" as process {pid}")).unwrap_or_default();
            let path = path.display();
            format!(
                "{path}: a node is running on these data{pid}; stop it first, or ask it with `muster raft status`"
            )
        }
        error @ DataDirError::Unusable { .. } => error.to_string(),
    };
    Failure::new(exit::USAGE, text)
}

/// An index, or that there is none.
fn shown(index: Option<u64>) -> String {
    index.map_or_else(|| "none".into(), |index| index.to_string())
}
