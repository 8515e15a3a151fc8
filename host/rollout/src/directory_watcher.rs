//! Watches `plugins.directory` for new and changed files, and remembers why a file is skipped.

use crate::package::PluginPackage;
use crate::plugins::{PluginIdentity, component_files};
use muster_core::rollout::PluginDigests;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Interval between scans. A file that is unchanged between two scans counts as complete, so a new one is
/// noticed within two intervals.
pub(crate) const SCAN_INTERVAL: Duration = Duration::from_millis(700);

/// Maximum length of a reason, which may quote a manifest.
const MAX_REASON_CHARS: usize = 1_000;

/// Changes when a file needs to be read again.
#[derive(Debug, PartialEq)]
struct FileStamp {
    size: u64,
    inode: u64,
    /// Seconds and nanoseconds of the last change of its content, mode or owner. Unlike the time of its
    /// modification, no archive can set it.
    changed: (i64, i64),
    /// The mode, because two changes can fall into one tick of the clock.
    mode: u32,
}

/// Tracks the files in the plugin directory.
#[derive(Debug)]
pub(crate) struct DirectoryWatcher {
    path: PathBuf,
    files: BTreeMap<PathBuf, WatchedFile>,
    /// Why the latest scan could not list the directory.
    error: Option<String>,
    scans: u64,
}

#[derive(Debug, Default)]
struct WatchedFile {
    /// Of the component, its manifest and its signature file, where they exist.
    stamps: [Option<FileStamp>; 3],
    /// Whether the file has been read since it last changed.
    is_read: bool,
    status: FileStatus,
}

/// The result of reading a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileStatus {
    /// The version it contained, if it was usable.
    pub(crate) version: Option<(PluginIdentity, PluginDigests)>,
    /// Why no rollout was started for it.
    pub(crate) refusal: Option<String>,
}

/// The plugin directory at the latest scan.
#[derive(Debug, Default)]
pub(crate) struct DirectoryStatus {
    pub(crate) path: PathBuf,
    pub(crate) error: Option<String>,
    pub(crate) files: Vec<(PathBuf, FileStatus)>,
    /// Number of scans so far.
    pub(crate) scans: u64,
}

impl DirectoryWatcher {
    pub(crate) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), files: BTreeMap::new(), error: None, scans: 0 }
    }

    /// Reads the complete files that are new or changed, and skips the unreadable ones. Blocks on the disk.
    pub(crate) fn scan(&mut self) -> Vec<PluginPackage> {
        self.scans += 1;
        let listed = component_files(&self.path);
        self.error = listed.as_ref().err().map(ToString::to_string);
        let Ok(paths) = listed else { return Vec::new() };
        let known = self.files.len();
        self.files.retain(|path, _| paths.binary_search(path).is_ok());
        // A file may have been skipped because the removed one had its plugin's name.
        let retries_skipped = self.files.len() < known;
        let mut found = Vec::new();
        for path in paths {
            let stamps = ["wasm", "toml", "sig"].map(|extension| stamp(&path.with_extension(extension)));
            let Some(watched) = self.files.get_mut(&path).filter(|watched| watched.stamps == stamps) else {
                self.files.insert(path, WatchedFile { stamps, ..WatchedFile::default() });
                continue;
            };
            let is_due = !watched.is_read || (retries_skipped && watched.status.refusal.is_some());
            if !is_due {
                continue;
            }
            watched.is_read = true;
            match PluginPackage::read(&path) {
                Ok(package) => {
                    let version = Some((package.component.identity(), package.digests()));
                    watched.status = FileStatus { version, refusal: None };
                    found.push(package);
                }
                Err(error) => self.skip(&path, error.without_section()),
            }
        }
        found
    }

    /// Logs why a file is not used, and reports that until the file changes.
    pub(crate) fn skip(&mut self, path: &Path, error: &dyn Display) {
        tracing::warn!(file = %path.display(), %error, "skipping file in plugins.directory");
        if let Some(watched) = self.files.get_mut(path) {
            watched.status.refusal = Some(error.to_string().chars().take(MAX_REASON_CHARS).collect());
        }
    }

    pub(crate) fn status(&self) -> DirectoryStatus {
        let files = self.files.iter().map(|(path, watched)| (path.clone(), watched.status.clone()));
        let path = self.path.clone();
        DirectoryStatus { path, error: self.error.clone(), files: files.collect(), scans: self.scans }
    }

    /// Returns whether every file in the directory has been read since its last change.
    pub(crate) fn has_read_all(&self) -> bool {
        self.error.is_none() && self.files.values().all(|watched| watched.is_read)
    }

    /// Returns the first file that contains this version.
    pub(crate) fn find(&self, version: &PluginDigests) -> Option<PathBuf> {
        let has_version =
            |status: &FileStatus| status.version.as_ref().is_some_and(|(_, own)| own == version);
        self.files.iter().find(|(_, watched)| has_version(&watched.status)).map(|(path, _)| path.clone())
    }
}

fn stamp(path: &Path) -> Option<FileStamp> {
    let found = fs::metadata(path).ok()?;
    let changed = (found.ctime(), found.ctime_nsec());
    Some(FileStamp { size: found.len(), inode: found.ino(), changed, mode: found.mode() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    const MANIFEST: &str = "[plugin]\nname = \"OWN\"\nkind = \"health-check\"\n";

    #[test]
    fn file_is_read_once_per_change_when_stable() {
        let directory = tempfile::tempdir().unwrap();
        let mut watcher = DirectoryWatcher::new(directory.path());
        let put = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        assert!(watcher.scan().is_empty());
        put("own.wasm", "on");
        assert!(watcher.scan().is_empty(), "it may still grow");
        put("own.wasm", "one");
        put("own.toml", MANIFEST);
        assert!(watcher.scan().is_empty(), "it has grown");
        let found = watcher.scan();
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].component.wasm, b"one"[..]);
        assert!(watcher.scan().is_empty(), "it was read");
        put("own.toml", &format!("{MANIFEST}[limits]\nmemory = \"1MiB\"\n"));
        watcher.scan();
        assert_eq!(watcher.scan().len(), 1, "another manifest is another version");
        fs::set_permissions(directory.path().join("own.wasm"), fs::Permissions::from_mode(0o444)).unwrap();
        watcher.scan();
        assert_eq!(watcher.scan().len(), 1, "it may have become readable");

        // As a reproducible archive is unpacked.
        let modified = fs::metadata(directory.path().join("own.wasm")).unwrap().modified().unwrap();
        put("new", "two");
        let new = fs::File::open(directory.path().join("new")).unwrap();
        new.set_modified(modified).unwrap();
        new.set_permissions(fs::Permissions::from_mode(0o444)).unwrap();
        fs::rename(directory.path().join("new"), directory.path().join("own.wasm")).unwrap();
        watcher.scan();
        assert_eq!(watcher.scan().len(), 1, "it has the same size and time");
    }

    #[test]
    fn missing_manifest_or_directory_is_reported_while_it_lasts() {
        let directory = tempfile::tempdir().unwrap();
        let mut watcher = DirectoryWatcher::new(directory.path());
        fs::write(directory.path().join("own.wasm"), b"\0asm\x0d\0\x01\0").unwrap();
        watcher.scan();
        assert!(watcher.scan().is_empty());
        assert!(watcher.status().files[0].1.refusal.as_ref().unwrap().contains("has no manifest"));
        fs::remove_dir_all(directory.path()).unwrap();
        watcher.scan();
        assert!(watcher.status().error.unwrap().contains("create this directory"));
        fs::create_dir(directory.path()).unwrap();
        watcher.scan();
        assert_eq!((watcher.status().error, watcher.status().files.len()), (None, 0));
    }

    #[test]
    fn skipped_duplicate_is_read_again_when_the_first_file_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        let mut watcher = DirectoryWatcher::new(directory.path());
        for name in ["a", "b"] {
            fs::write(directory.path().join(format!("{name}.wasm")), name).unwrap();
            fs::write(directory.path().join(format!("{name}.toml")), MANIFEST).unwrap();
        }
        watcher.scan();
        let [first, second]: [PluginPackage; 2] = watcher.scan().try_into().unwrap();
        assert_eq!(watcher.find(&first.digests()).unwrap(), first.component.origin);
        watcher.skip(&second.component.origin, &"the name is taken");
        assert!(watcher.scan().is_empty());
        fs::remove_file(&first.component.origin).unwrap();
        assert_eq!(watcher.scan(), [second]);
        assert_eq!(watcher.find(&first.digests()), None);
        assert_eq!(watcher.status().files[0].1.refusal, None);
    }
}
