//! `muster restore`.

use super::backup::{describe_backup, describe_keys};
use super::raft::{DataDirArgs, lock_failure};
use super::{Failure, eprint_line, exit, print_line};
use muster_raft::backup::{BackupReader, FileChunk};
use muster_raft::offline::{self, RestoreObserver, RestoreSummary};
use muster_rollout::PluginRestore;
use muster_server::node::{DATA_FILE, DataDir, LOCK_FILE};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::{Path, PathBuf};

/// Rows between progress messages.
const PROGRESS_INTERVAL_ROWS: u64 = 100_000;
const READ_BUFFER_BYTES: usize = 1 << 20;
/// Marker file that exists while a restore is in progress.
const UNFINISHED_MARKER: &str = "muster.unfinished";

#[derive(Debug, clap::Args)]
pub(super) struct RestoreArgs {
    /// Backup or export file; `-` is standard input
    #[arg(value_name = "BACKUP")]
    backup: PathBuf,
    #[command(flatten)]
    data_dir: DataDirArgs,
}

pub(super) fn run(restore: &RestoreArgs) -> Result<u8, Failure> {
    let (data_dir, node) = restore.data_dir.settings()?;
    let input: Box<dyn BufRead> = if restore.backup == Path::new("-") {
        Box::new(BufReader::with_capacity(READ_BUFFER_BYTES, io::stdin().lock()))
    } else {
        let file = File::open(&restore.backup).map_err(unusable(&restore.backup))?;
        Box::new(BufReader::with_capacity(READ_BUFFER_BYTES, file))
    };
    let lock = DataDir::open(&data_dir).map_err(lock_failure)?;
    let target = RestoreDirectory { data_dir: &data_dir };
    target.begin()?;
    let mut progress = RestoreProgress { plugins: PluginRestore::new(&data_dir), reported_intervals: 0 };
    let restored =
        offline::restore(&mut BackupReader::new(input), &data_dir.join(DATA_FILE), node, &mut progress);
    let restored = restored.map_err(|error| {
        // Report the original error. The next attempt removes any leftovers.
        let _ = target.clear();
        Failure::failed(error)
    })?;
    target.finish().map_err(unusable(&data_dir))?;
    drop(lock);
    print_line(&as_text(&data_dir, &restored, progress.plugins.files));
    Ok(exit::OK)
}

/// Returns a function for `map_err` that reports an I/O error as a wrong argument.
fn unusable(path: &Path) -> impl Fn(io::Error) -> Failure + Copy {
    move |error| Failure::usage(format!("{}: {error}", path.display()))
}

fn as_text(data_dir: &Path, restored: &RestoreSummary, files: u64) -> String {
    let RestoreSummary { node, group, rows, header: from, keys } = restored;
    let keys = describe_keys(keys);
    let from = match from {
        Some(header) => describe_backup(header),
        None => "from an export, which has no end marker: completeness cannot be verified".into(),
    };
    let plugins = if files == 0 { "" } else { "\nInstalled plugins were restored too." };
    format!(
        "Restored {rows} rows, {from}.{plugins}{keys}\n\
         Node {node} is the only member of the new group {group}.\n\
         Now start it on {}. Start the other members of the new cluster with empty data directories; they replicate all data from it.",
        data_dir.display()
    )
}

/// Writes plugin files and reports progress.
struct RestoreProgress {
    plugins: PluginRestore,
    reported_intervals: u64,
}

impl RestoreObserver for RestoreProgress {
    fn file(&mut self, chunk: &FileChunk) -> io::Result<()> {
        self.plugins.write_chunk(chunk)
    }

    fn rows(&mut self, count: u64) {
        if count / PROGRESS_INTERVAL_ROWS > self.reported_intervals {
            self.reported_intervals = count / PROGRESS_INTERVAL_ROWS;
            eprint_line(&format!("{count} rows …"));
        }
    }

    fn complete(&mut self) -> io::Result<()> {
        self.plugins.finish()
    }
}

/// The data directory being restored.
struct RestoreDirectory<'a> {
    data_dir: &'a Path,
}

impl RestoreDirectory<'_> {
    /// Removes the leftovers of a failed attempt and checks that the directory is empty.
    fn begin(&self) -> Result<(), Failure> {
        let failed = unusable(self.data_dir);
        if !self.has_data() && self.data_dir.join(UNFINISHED_MARKER).exists() {
            self.clear().map_err(failed)?;
        }
        if let Some(name) = self.find_unexpected_entry().map_err(failed)? {
            let text = format!(
                "{} contains {name}: a backup can only be restored into an empty directory",
                self.data_dir.display()
            );
            return Err(Failure::usage(text));
        }
        File::create(self.data_dir.join(UNFINISHED_MARKER)).map(drop).map_err(failed)
    }

    /// Returns whether a non-empty data file exists.
    fn has_data(&self) -> bool {
        fs::metadata(self.data_dir.join(DATA_FILE)).is_ok_and(|metadata| metadata.len() > 0)
    }

    /// Returns the name of an entry that prevents the restore. `lost+found` is allowed, for a dedicated
    /// volume.
    fn find_unexpected_entry(&self) -> io::Result<Option<String>> {
        for entry in fs::read_dir(self.data_dir)? {
            let name = entry?.file_name();
            let is_allowed =
                name == LOCK_FILE || name == "lost+found" || (name == DATA_FILE && !self.has_data());
            if !is_allowed {
                return Ok(Some(name.display().to_string()));
            }
        }
        Ok(None)
    }

    /// Removes the files of an incomplete restore.
    fn clear(&self) -> io::Result<()> {
        let ignore_missing = |removed: io::Result<()>| match removed {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        };
        ignore_missing(fs::remove_dir_all(self.data_dir.join("plugins")))?;
        ignore_missing(fs::remove_file(self.data_dir.join(DATA_FILE).with_extension("restoring")))?;
        self.finish()
    }

    fn finish(&self) -> io::Result<()> {
        fs::remove_file(self.data_dir.join(UNFINISHED_MARKER))
    }
}
