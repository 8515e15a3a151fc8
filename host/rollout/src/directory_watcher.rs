//! Watches `plugins.directory` for new and changed files.

use crate::package::PluginPackage;
use crate::plugins::{PluginIdentity, PluginsError};
use muster_core::rollout::PluginDigests;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Interval between scans. A file that is unchanged between two scans counts as complete, so a new one is
/// noticed within two intervals.
pub(crate) const SCAN_INTERVAL: Duration = Duration::from_millis(700);

/// Size and modification time of a component, its manifest and its signature file, where they exist.
type FileStamps = [Option<(u64, Option<SystemTime>)>; 3];

/// Tracks the files in the plugin directory.
#[derive(Debug)]
pub(crate) struct DirectoryWatcher {
    path: PathBuf,
    files: BTreeMap<PathBuf, WatchedFile>,
}

#[derive(Debug)]
struct WatchedFile {
    stamps: FileStamps,
    /// Whether the file has been read since it last changed.
    is_read: bool,
    /// The version it contained, if it was usable.
    version: Option<(PluginIdentity, PluginDigests)>,
}

impl DirectoryWatcher {
    pub(crate) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), files: BTreeMap::new() }
    }

    /// Reads the complete files that are new or changed. Blocks on the disk.
    pub(crate) fn scan(&mut self) -> Vec<Result<PluginPackage, PluginsError>> {
        let Ok(entries) = fs::read_dir(&self.path) else { return Vec::new() };
        let mut current = BTreeMap::new();
        for path in entries.flatten().map(|entry| entry.path()) {
            if path.extension().is_some_and(|extension| extension == "wasm") {
                let (manifest, signature_file) = (path.with_extension("toml"), path.with_extension("sig"));
                let stamps = [&path, &manifest, &signature_file].map(|file| stamp(file));
                current.insert(path, stamps);
            }
        }
        self.files.retain(|path, _| current.contains_key(path));
        let mut found = Vec::new();
        for (path, stamps) in current {
            match self.files.get_mut(&path) {
                Some(watched) if watched.stamps == stamps => {
                    if !std::mem::replace(&mut watched.is_read, true) {
                        let package = PluginPackage::read(&path);
                        let version =
                            |package: &PluginPackage| (package.component.identity(), package.digests());
                        watched.version = package.as_ref().ok().map(version);
                        found.push(package);
                    }
                }
                _ => drop(self.files.insert(path, WatchedFile { stamps, is_read: false, version: None })),
            }
        }
        found
    }

    /// Treats a file as new, so that it is read again.
    pub(crate) fn forget(&mut self, path: &Path) {
        self.files.remove(path);
    }

    /// Returns a file other than `path` that contains this version.
    pub(crate) fn find_other_file(
        &self,
        path: &Path,
        identity: &PluginIdentity,
        version: &PluginDigests,
    ) -> Option<&Path> {
        let matches = |watched: &WatchedFile| {
            watched.version.as_ref().is_some_and(|(name, digests)| (name, digests) == (identity, version))
        };
        self.files
            .iter()
            .find(|(file, watched)| *file != path && matches(watched))
            .map(|(file, _)| file.as_path())
    }
}

fn stamp(path: &Path) -> Option<(u64, Option<SystemTime>)> {
    let found = fs::metadata(path).ok()?;
    Some((found.len(), found.modified().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert_eq!(found[0].as_ref().unwrap().component.wasm, b"one"[..]);
        assert!(watcher.scan().is_empty(), "it was read");
        put("own.toml", &format!("{MANIFEST}[limits]\nmemory = \"1MiB\"\n"));
        watcher.scan();
        assert_eq!(watcher.scan().len(), 1, "another manifest is another version");
    }

    #[test]
    fn missing_manifest_is_reported_once() {
        let directory = tempfile::tempdir().unwrap();
        let mut watcher = DirectoryWatcher::new(directory.path());
        fs::write(directory.path().join("own.wasm"), "one").unwrap();
        watcher.scan();
        let found = watcher.scan();
        assert!(matches!(found[..], [Err(PluginsError::Package(_))]), "{found:?}");
        assert!(watcher.scan().is_empty());
    }

    #[test]
    fn other_file_with_the_same_version_is_found() {
        let directory = tempfile::tempdir().unwrap();
        let mut watcher = DirectoryWatcher::new(directory.path());
        for name in ["a", "b"] {
            fs::write(directory.path().join(format!("{name}.wasm")), name).unwrap();
            fs::write(directory.path().join(format!("{name}.toml")), MANIFEST).unwrap();
        }
        watcher.scan();
        let found: Vec<PluginPackage> = watcher.scan().into_iter().map(Result::unwrap).collect();
        let (first, second) = (&found[0], &found[1]);
        let identity = first.component.identity();
        let (path, other) = (&first.component.origin, &second.component.origin);
        assert_eq!(watcher.find_other_file(other, &identity, &first.digests()), Some(path.as_path()));
        assert_eq!(watcher.find_other_file(path, &identity, &first.digests()), None);
        fs::remove_file(path).unwrap();
        watcher.scan();
        assert_eq!(watcher.find_other_file(other, &identity, &first.digests()), None);
    }
}
