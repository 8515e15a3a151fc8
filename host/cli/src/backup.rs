//! `muster backup`.

use super::node_api::NodeClient;
use super::{Failure, eprint_line, exit, runtime, warn};
use crate::output::date;
use muster_access::key_backup;
use muster_api::access::GetSession;
use muster_api::members::GetBackup;
use muster_base::atomic_file::{AtomicFile, Fsync, PRIVATE};
use muster_raft::backup::{BackupHeader, BackupVerifier, VerifiedBackup};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub(super) struct BackupArgs {
    #[command(flatten)]
    server: NodeClient,
    /// Output file, replaced only when the new backup is complete. `-` is standard output (the default when
    /// it is not a terminal); check the exit code to see whether the backup is complete
    #[arg(long, value_name = "FILE|-")]
    out: Option<PathBuf>,
}

pub(super) fn run(backup: &BackupArgs) -> Result<u8, Failure> {
    let verified = match &backup.out {
        None if io::stdout().is_terminal() => {
            return Err(Failure::usage("no output given: pass --out FILE, or --out - for standard output"));
        }
        Some(path) if path != Path::new("-") => {
            let mut out = create_output(path).map_err(|error| Failure::usage(path_error(path, &error)))?;
            let verified = download(&backup.server, &mut out)?;
            out.commit(Fsync::FileAndDirectory).map_err(|error| Failure::failed(path_error(path, &error)))?;
            verified
        }
        _ => download(&backup.server, &mut io::stdout().lock())?,
    };
    let VerifiedBackup { header, rows, bytes, keys, files } = verified;
    eprint_line(&format!(
        "Backed up {rows} rows, {bytes} bytes, {}.{}",
        describe_backup(&header),
        describe_keys(&keys)
    ));
    if !files.contains(key_backup::FILE_NAME) {
        warn_of_lost_logins(&backup.server)?;
    }
    Ok(exit::OK)
}

/// Says what a backup without the token signing key loses, unless clients need no login.
fn warn_of_lost_logins(server: &NodeClient) -> Result<(), Failure> {
    let session = runtime()?.block_on(server.call(&GetSession {}));
    if !session.is_ok_and(|session| !session.data.auth_enabled) {
        warn(format!(
            "the node has no usable cluster.secret, so {}. To prevent that, {}",
            key_backup::LOSS,
            key_backup::REMEDY
        ));
    }
    Ok(())
}

/// Streams the backup to `out` and verifies that it is complete.
fn download(server: &NodeClient, out: &mut dyn Write) -> Result<VerifiedBackup, Failure> {
    let unwritable = |error| Failure::failed(format!("cannot write: {error}"));
    let invalid = |error| Failure::failed(format!("the backup {error}"));
    let mut verifier = BackupVerifier::default();
    let progress = crate::Progress::counting("Backing up", "bytes", None);
    let mut on_chunk = |chunk: &[u8]| {
        out.write_all(chunk).map_err(unwritable)?;
        progress.advance(chunk.len());
        verifier.feed(chunk).map_err(invalid)
    };
    runtime()?.block_on(server.download(&GetBackup {}, &mut on_chunk))?;
    out.flush().map_err(unwritable)?;
    verifier.finish().map_err(invalid)
}

/// Starts the file that replaces `path`. A symbolic link is followed, and a device is never replaced.
fn create_output(path: &Path) -> io::Result<AtomicFile> {
    match fs::canonicalize(path) {
        Ok(resolved) if !resolved.is_file() => Err(io::Error::other("exists and is not a regular file")),
        Ok(resolved) => AtomicFile::create(&resolved, PRIVATE),
        Err(_) => AtomicFile::create(path, PRIVATE),
    }
}

fn path_error(path: &Path, error: &io::Error) -> String {
    format!("{}: {error}", path.display())
}

/// Describes the log position and origin of a backup.
pub(super) fn describe_backup(header: &BackupHeader) -> String {
    let BackupHeader { created_at, node, group, index, .. } = header;
    let index = index
        .map_or_else(|| "without log entries".into(), |index| format!("with all log entries up to {index}"));
    let group = group.as_deref().unwrap_or("none");
    format!("{index} of group {group}, taken on {} from node {node}", date(*created_at))
}

/// Returns a further line that names the keys of the secrets, if there are any.
pub(super) fn describe_keys(keys: &BTreeSet<String>) -> String {
    if keys.is_empty() {
        return String::new();
    }
    let keys: Vec<_> = keys.iter().map(String::as_str).collect();
    format!(
        "\nThe backup has no encryption keys; its secrets need these in config.encryption.keys: {}",
        keys.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_replaced_atomically_and_devices_are_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup");
        fs::write(&path, "old").unwrap();
        drop(create_output(&path).unwrap());
        assert_eq!(fs::read(&path).unwrap(), b"old");
        let mut target = create_output(&path).unwrap();
        target.write_all(b"new").unwrap();
        target.commit(Fsync::FileAndDirectory).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        let mode = std::os::unix::fs::PermissionsExt::mode(&fs::metadata(&path).unwrap().permissions());
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        assert!(create_output(Path::new("/dev/null")).is_err());
    }
}
