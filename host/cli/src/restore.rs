//! `muster restore`.

use super::backup::{of, position};
use super::raft::{Place, in_use};
use super::{Failure, eprint_line, exit, print_line};
use muster_raft::backup::{Piece, Reader};
use muster_raft::offline::{self, Restored, Watch};
use muster_registry::rollout::Copied;
use muster_server::node::{DATA, DataDir, LOCK};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::{Path, PathBuf};

/// Rows between progress messages.
const TELL_EVERY: u64 = 100_000;
const BUFFER: usize = 1 << 20;
/// Marker file that exists while a restore is in progress.
const UNFINISHED: &str = "muster.unfinished";

#[derive(Debug, clap::Args)]
pub(super) struct Restore {
    /// Backup or export file; `-` is standard input
    #[arg(value_name = "BACKUP")]
    backup: PathBuf,
    #[command(flatten)]
    place: Place,
}

pub(super) fn run(restore: &Restore) -> Result<u8, Failure> {
    let (data_dir, node) = restore.place.settings()?;
    let usage =
        |path: &Path, error: &io::Error| Failure::new(exit::USAGE, format!("{}: {error}", path.display()));
    let input: Box<dyn BufRead> = if restore.backup == Path::new("-") {
        Box::new(BufReader::with_capacity(BUFFER, io::stdin().lock()))
    } else {
        let file = File::open(&restore.backup).map_err(|error| usage(&restore.backup, &error))?;
        Box::new(BufReader::with_capacity(BUFFER, file))
    };
    let held = DataDir::open(&data_dir).map_err(in_use)?;
    let target = Target { data_dir: &data_dir };
    target.begin()?;
    let mut beside = Beside { plugins: Copied::new(&data_dir), told: 0 };
    let restored = offline::restore(&mut Reader::new(input), &data_dir.join(DATA), node, &mut beside);
    let restored = restored.map_err(|error| {
        // Report the original error. The next attempt removes any leftovers.
        let _ = target.clear();
        Failure::new(exit::FAILED, error)
    })?;
    target.end().map_err(|error| usage(&data_dir, &error))?;
    drop(held);
    print_line(&as_text(&data_dir, &restored, beside.plugins.files));
    Ok(exit::OK)
}

fn as_text(data_dir: &Path, restored: &Restored, files: u64) -> String {
    let Restored { node, group, rows, from } = restored;
    let from = match from {
        Some(head) => position(head),
        None => "from an export, which has no end marker: completeness cannot be verified".into(),
    };
    let plugins = if files == 0 { "" } else { "\ninstalled plugins were restored too" };
    format!(
        "{rows} rows, {from}{plugins}\n\
         node {node} is the only member of the new group {group}\n\
         Now start it on {}. Start the other members of the new cluster with empty data directories; they replicate all data from it.",
        data_dir.display()
    )
}

/// Writes plugin files and reports progress.
struct Beside {
    plugins: Copied,
    told: u64,
}

impl Watch for Beside {
    fn file(&mut self, piece: &Piece) -> io::Result<()> {
        self.plugins.take(piece)
    }

    fn rows(&mut self, count: u64) {
        if count / TELL_EVERY > self.told {
            self.told = count / TELL_EVERY;
            eprint_line(&format!("{count} rows …"));
        }
    }

    fn complete(&mut self) -> io::Result<()> {
        self.plugins.complete()
    }
}

/// The data directory being restored.
struct Target<'a> {
    data_dir: &'a Path,
}

impl Target<'_> {
    /// Removes the leftovers of a failed attempt and checks that the directory is empty.
    fn begin(&self) -> Result<(), Failure> {
        let failed = |error| Failure::new(exit::USAGE, of(self.data_dir, &error));
        if !self.has_data() && self.data_dir.join(UNFINISHED).exists() {
            self.clear().map_err(failed)?;
        }
        if let Some(name) = self.in_the_way().map_err(failed)? {
            let text = format!(
                "{} contains {name}: a backup can only be restored into an empty directory",
                self.data_dir.display()
            );
            return Err(Failure::new(exit::USAGE, text));
        }
        File::create(self.data_dir.join(UNFINISHED)).map(drop).map_err(failed)
    }

    /// Returns whether a non-empty data file exists.
    fn has_data(&self) -> bool {
        fs::metadata(self.data_dir.join(DATA)).is_ok_and(|found| found.len() > 0)
    }

    /// Returns the name of an entry that prevents the restore. `lost+found` is allowed, for a dedicated
    /// volume.
    fn in_the_way(&self) -> io::Result<Option<String>> {
        for found in fs::read_dir(self.data_dir)? {
            let name = found?.file_name();
            let may_be = name == LOCK || name == "lost+found" || (name == DATA && !self.has_data());
            if !may_be {
                return Ok(Some(name.display().to_string()));
            }
        }
        Ok(None)
    }

    /// Removes the files of an incomplete restore.
    fn clear(&self) -> io::Result<()> {
        let gone = |removed: io::Result<()>| match removed {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        };
        gone(fs::remove_dir_all(self.data_dir.join("plugins")))?;
        gone(fs::remove_file(self.data_dir.join(DATA).with_extension("restoring")))?;
        self.end()
    }

    fn end(&self) -> io::Result<()> {
        fs::remove_file(self.data_dir.join(UNFINISHED))
    }
}
