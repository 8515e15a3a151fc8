//! `muster backup`.

use super::node_api::Server;
use super::{Failure, eprint_line, exit, runtime};
use muster_raft::backup::{Follower, Head, Proof};
use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

/// Progress is told as often as so many bytes have come.
const TELL_EVERY: u64 = 256 << 20;

#[derive(Debug, clap::Args)]
pub(super) struct Backup {
    #[command(flatten)]
    server: Server,
    /// Where to write it; what is there is replaced when the new backup is complete. `-` is standard output, as without
    /// it where that is no terminal: then the exit code says whether it is complete
    #[arg(long, value_name = "FILE|-")]
    out: Option<PathBuf>,
}

pub(super) fn run(backup: &Backup) -> Result<u8, Failure> {
    let failed = |why: String| Failure::new(exit::FAILED, why);
    let proof = match &backup.out {
        None if io::stdout().is_terminal() => {
            return Err(Failure::new(exit::USAGE, "where to? --out FILE, or --out - for standard output"));
        }
        Some(path) if path != Path::new("-") => {
            let mut out = Target::new(path).map_err(|error| Failure::new(exit::USAGE, of(path, &error)))?;
            let proof = fetch(&backup.server, &mut out.file).map_err(failed)?;
            out.keep().map_err(|error| failed(of(path, &error)))?;
            proof
        }
        _ => fetch(&backup.server, &mut io::stdout().lock()).map_err(failed)?,
    };
    let Proof { head, rows, bytes } = proof;
    eprint_line(&format!("{rows} rows, {bytes} bytes, {}", position(&head)));
    Ok(exit::OK)
}

/// Writes what comes, and makes sure that it is all.
fn fetch(server: &Server, out: &mut dyn Write) -> Result<Proof, String> {
    let (mut follower, mut bytes) = (Follower::default(), 0);
    let mut take = |portion: &[u8]| {
        out.write_all(portion).map_err(|error| format!("cannot write: {error}"))?;
        let before = bytes / TELL_EVERY;
        bytes += portion.len() as u64;
        if bytes / TELL_EVERY > before {
            eprint_line(&format!("{} MiB …", bytes >> 20));
        }
        follower.take(portion).map_err(|error| format!("the backup {error}"))
    };
    let fetched = server.stream("/v3/admin/muster/backup", &mut take);
    runtime().map_err(|failure| failure.message().to_owned())?.block_on(fetched)?;
    out.flush().map_err(|error| format!("cannot write: {error}"))?;
    follower.end().map_err(|error| format!("the backup {error}"))
}

/// A file that takes the place of another when it is complete.
struct Target {
    file: NamedTempFile,
    folder: PathBuf,
    path: PathBuf,
}

impl Target {
    fn new(path: &Path) -> io::Result<Self> {
        // What a link points to is replaced, and not the link; and a device is not replaced at all.
        let path = match fs::canonicalize(path) {
            Ok(found) if !found.is_file() => return Err(io::Error::other("is there, and is no file")),
            Ok(found) => found,
            Err(_) => path.to_owned(),
        };
        let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        // readable by its owner only
        let file = tempfile::Builder::new().prefix(".muster-backup-").tempfile_in(folder)?;
        Ok(Self { file, folder: folder.to_owned(), path })
    }

    fn keep(self) -> io::Result<()> {
        self.file.as_file().sync_all()?;
        self.file.persist(&self.path)?;
        File::open(&self.folder)?.sync_all()
    }
}

pub(super) fn of(path: &Path, error: &io::Error) -> String {
    format!("{}: {error}", path.display())
}

/// What is in a backup, for people.
pub(super) fn position(head: &Head) -> String {
    let Head { taken, node, group, index, .. } = head;
    let index = index
        .map_or_else(|| "without log entries".into(), |index| format!("with all log entries up to {index}"));
    let group = group.as_deref().unwrap_or("none");
    format!("{index} of group {group}, taken on {} from node {node}", date(*taken))
}

/// `2026-01-31 23:59:59 UTC`, of milliseconds since the Unix epoch.
pub(super) fn date(millis: u64) -> String {
    let (days, seconds) = (millis / 86_400_000, millis / 1_000 % 86_400);
    // Years that begin in March, so that the leap day is the last; in eras of 400 years, which are all alike.
    let from_march = days + 719_468;
    let (era, day) = (from_march / 146_097, from_march % 146_097);
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let (month, later) = if month < 10 { (month + 3, 0) } else { (month - 9, 1) };
    let year = era * 400 + year + later;
    let (hour, minute, second) = (seconds / 3_600, seconds / 60 % 60, seconds % 60);
    format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02} UTC")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_those_of_the_calendar() {
        for (seconds, wanted) in [
            (0, "1970-01-01 00:00:00 UTC"),
            (951_782_399, "2000-02-28 23:59:59 UTC"),
            (951_782_400, "2000-02-29 00:00:00 UTC"),
            (951_868_800, "2000-03-01 00:00:00 UTC"),
            (1_798_761_599, "2026-12-31 23:59:59 UTC"),
            (4_107_542_400, "2100-03-01 00:00:00 UTC"),
        ] {
            assert_eq!(date(seconds * 1_000), wanted);
        }
    }

    #[test]
    fn a_file_is_replaced_when_the_new_one_is_complete_and_a_device_never() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        fs::write(&path, "old").unwrap();
        drop(Target::new(&path).unwrap());
        assert_eq!(fs::read(&path).unwrap(), b"old");
        let mut target = Target::new(&path).unwrap();
        target.file.write_all(b"new").unwrap();
        target.keep().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        let mode = std::os::unix::fs::PermissionsExt::mode(&fs::metadata(&path).unwrap().permissions());
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        assert!(Target::new(Path::new("/dev/null")).is_err());
    }
}
