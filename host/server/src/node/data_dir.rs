//! The data directory, locked by one node or shared by offline readers.

use std::fs::{self, DirBuilder, File, Permissions, TryLockError};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Name of the file with the Raft log and the rows.
pub const DATA_FILE: &str = "muster.redb";
/// Name of the file with the last-known ephemeral instances.
pub const LAST_KNOWN_FILE: &str = "remembered.jsonl";
/// Name of the directory with the saved copies of other sites.
pub const SITES_DIRECTORY: &str = "sites";
/// Name of the lock file.
pub const LOCK_FILE: &str = "muster.lock";
/// Permission bits of the group and of other users.
const GROUP_AND_OTHERS: u32 = 0o077;
/// The sticky bit, which marks a directory that users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// Why the data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process holds the lock.
    #[error(
        "node.data-dir {}: another Muster node uses it{}; stop that node, or choose another directory",
        path.display(),
        pid.as_ref().map(|pid| format!(" (process {pid})")).unwrap_or_default()
    )]
    Locked {
        /// The directory.
        path: PathBuf,
        /// The other process, if it wrote its id.
        pid: Option<String>,
    },
    /// The directory cannot be created or written to.
    #[error("node.data-dir {}: {source}{}", path.display(), advice(source))]
    Unusable {
        /// The directory or the file in it.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
            "; run as the directory's owner, or choose a writable directory. The package's systemd service \
             needs data-dir = \"/var/lib/muster\""
        }
        _ => "",
    }
}

/// The data directory, locked exclusively until this is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    lock: File,
}

impl DataDir {
    /// Creates the directory if needed and locks it. This blocks.
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        let unusable = |source| DataDirError::Unusable { path: path.to_owned(), source };
        create(path).map_err(unusable)?;
        let mut options = File::options();
        let lock = options.read(true).write(true).create(true).truncate(false).open(path.join(LOCK_FILE));
        let mut lock = lock.map_err(unusable)?;
        acquire_lock(path, &mut lock, File::try_lock)?;
        write_pid(&mut lock).map_err(unusable)?;
        muster_base::atomic_file::remove_leftovers(path);
        make_private(path);
        Ok(Self { path: path.to_owned(), lock })
    }

    /// Returns the path of a file in the directory.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Returns whether nothing durable was ever written. A crash before the first write leaves an empty file.
    pub(super) fn is_new(&self) -> bool {
        fs::metadata(self.file(DATA_FILE)).map_or(true, |metadata| metadata.len() == 0)
    }
}

/// A shared lock on the data directory of a stopped node, which need not be writable. No node starts until
/// this is dropped.
#[derive(Debug)]
pub struct ReadOnlyDataDir {
    /// `None` if there is no lock file; the data file has its own lock.
    _lock: Option<File>,
}

impl ReadOnlyDataDir {
    /// Takes the shared lock without creating anything.
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        let unusable = |source| DataDirError::Unusable { path: path.to_owned(), source };
        let file = path.join(LOCK_FILE);
        let writable = File::options().read(true).write(true).open(&file);
        let is_writable = writable.is_ok();
        let mut lock = match writable.or_else(|_| File::open(&file)) {
            Ok(lock) => lock,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self { _lock: None }),
            Err(source) => return Err(unusable(source)),
        };
        acquire_lock(path, &mut lock, File::try_lock_shared)?;
        if is_writable {
            write_pid(&mut lock).map_err(unusable)?;
        }
        Ok(Self { _lock: Some(lock) })
    }
}

/// Creates a directory and its parents, syncing each parent so that they survive a crash.
fn create(path: &Path) -> io::Result<()> {
    let parent =
        path.parent().map(|parent| if parent.as_os_str().is_empty() { Path::new(".") } else { parent });
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == ErrorKind::NotFound && parent.is_some() => {
            parent.map_or(Ok(()), create)?;
            return create(path);
        }
        Err(_) if path.is_dir() => return Ok(()),
        created => created?,
    }
    match parent.map(File::open) {
        Some(Ok(parent)) => parent.sync_all(),
        // A parent may be writable but not readable, and then cannot be synced.
        Some(Err(error)) if error.kind() != ErrorKind::PermissionDenied => Err(error),
        Some(Err(_)) | None => Ok(()),
    }
}

/// Restricts the directory and the `muster.*` files in it to their owner.
/// Earlier releases left their modes to the umask.
fn make_private(directory: &Path) {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let files = entries.filter(|entry| {
        entry.file_name().as_encoded_bytes().starts_with(b"muster.")
            && entry.file_type().is_ok_and(|kind| kind.is_file())
    });
    for path in std::iter::once(directory.to_owned()).chain(files.map(|entry| entry.path())) {
        match restrict(&path) {
            Ok(false) => {}
            Ok(true) => tracing::info!(path = %path.display(), "removed the permissions of other users"),
            Err(error) => tracing::warn!(
                path = %path.display(),
                %error,
                "other users of this machine have access to the data; restrict it with `chmod go=`, or \
                 choose another node.data-dir"
            ),
        }
    }
}

/// Returns whether the mode had to be changed.
fn restrict(path: &Path) -> io::Result<bool> {
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & GROUP_AND_OTHERS == 0 {
        return Ok(false);
    }
    if mode & STICKY != 0 {
        return Err(io::Error::other("it is a shared directory"));
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !GROUP_AND_OTHERS)).map(|()| true)
}

/// Takes the lock, or reports which process holds it.
fn acquire_lock(
    path: &Path,
    lock: &mut File,
    try_lock: impl Fn(&File) -> Result<(), TryLockError>,
) -> Result<(), DataDirError> {
    match try_lock(lock) {
        Ok(()) => Ok(()),
        Err(TryLockError::WouldBlock) => {
            let mut pid = String::new();
            // Only for the message: the lock alone decides.
            let _ = lock.read_to_string(&mut pid);
            let pid = Some(pid.trim().to_owned()).filter(|pid| !pid.is_empty());
            Err(DataDirError::Locked { path: path.to_owned(), pid })
        }
        Err(TryLockError::Error(source)) => Err(DataDirError::Unusable { path: path.to_owned(), source }),
    }
}

fn write_pid(lock: &mut File) -> io::Result<()> {
    lock.set_len(0)?;
    lock.write_all(format!("{}\n", std::process::id()).as_bytes())
}

impl Drop for DataDir {
    fn drop(&mut self) {
        // Closing the file also releases the lock.
        let _ = self.lock.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_error_names_the_owning_process() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("data");
        let first = DataDir::open(&path).unwrap();
        let error = DataDir::open(&path).unwrap_err().to_string();
        let pid = std::process::id();
        let expected = format!(
            "node.data-dir {}: another Muster node uses it (process {pid}); stop that node, or choose another directory",
            path.display()
        );
        assert_eq!(error, expected);
        drop(first);
        DataDir::open(&path).unwrap();
    }

    #[test]
    fn read_lock_is_shared_creates_nothing_and_excludes_nodes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("data");
        fs::create_dir(&path).unwrap();
        drop(ReadOnlyDataDir::open(&path).unwrap());
        assert_eq!(fs::read_dir(&path).unwrap().count(), 0);
        let node = DataDir::open(&path).unwrap();
        assert!(matches!(ReadOnlyDataDir::open(&path), Err(DataDirError::Locked { pid: Some(_), .. })));
        drop(node);
        let readers = [ReadOnlyDataDir::open(&path).unwrap(), ReadOnlyDataDir::open(&path).unwrap()];
        assert!(matches!(DataDir::open(&path), Err(DataDirError::Locked { pid: Some(_), .. })));
        drop(readers);
        DataDir::open(&path).unwrap();
    }

    #[test]
    fn a_shared_directory_and_foreign_files_keep_their_modes() {
        let directory = tempfile::tempdir().unwrap();
        let modes = [("", 0o1777, 0o1777), ("notes", 0o644, 0o644), (DATA_FILE, 0o644, 0o600)];
        for (name, before, _) in modes {
            let path = directory.path().join(name);
            if !path.exists() {
                fs::write(&path, "").unwrap();
            }
            fs::set_permissions(path, Permissions::from_mode(before)).unwrap();
        }
        DataDir::open(directory.path()).unwrap();
        for (name, _, after) in modes {
            assert_eq!(
                fs::metadata(directory.path().join(name)).unwrap().permissions().mode() & 0o7777,
                after
            );
        }
    }

    #[test]
    fn parent_directories_are_created() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a/b/c");
        for _ in 0..2 {
            assert!(DataDir::open(&path).unwrap().is_new());
        }
        fs::write(path.join(DATA_FILE), "").unwrap();
        assert!(DataDir::open(&path).unwrap().is_new());
        fs::write(path.join(DATA_FILE), "x").unwrap();
        assert!(!DataDir::open(&path).unwrap().is_new());
    }

    #[test]
    fn error_names_the_unusable_path() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "").unwrap();
        let error = DataDir::open(&path.join("data")).unwrap_err().to_string();
        assert!(
            error.starts_with(&format!("node.data-dir {}/file/data: ", directory.path().display())),
            "{error}"
        );
    }

    #[test]
    fn read_only_directory_names_the_fix() {
        let error =
            DataDirError::Unusable { path: "data".into(), source: ErrorKind::ReadOnlyFilesystem.into() };
        assert!(error.to_string().ends_with(r#"data-dir = "/var/lib/muster""#), "{error}");
    }
}
