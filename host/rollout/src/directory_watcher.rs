//! Watches `plugins.directory` for new and changed files.

use crate::package::Package;
use crate::plugins::{Identity, PluginsError};
use muster_core::rollout::Digests;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Interval between scans. A file that is unchanged between two scans counts as complete, so a new one is
/// noticed within two intervals.
pub(crate) const LOOK: Duration = Duration::from_millis(700);

/// Size and modification time of a component, its manifest and its signature file, where they exist.
type Signature = [Option<(u64, Option<SystemTime>)>; 3];

/// Tracks the files in the plugin directory.
#[derive(Debug)]
pub(crate) struct Folder {
    path: PathBuf,
    seen: BTreeMap<PathBuf, Seen>,
}

#[derive(Debug)]
struct Seen {
    signature: Signature,
    /// Whether the file has been read since it last changed.
    read: bool,
    /// The version it contained, if it was usable.
    version: Option<(Identity, Digests)>,
}

impl Folder {
    pub(crate) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), seen: BTreeMap::new() }
    }

    /// Reads the complete files that are new or changed. Blocks on the disk.
    pub(crate) fn look(&mut self) -> Vec<Result<Package, PluginsError>> {
        let Ok(entries) = fs::read_dir(&self.path) else { return Vec::new() };
        let mut now = BTreeMap::new();
        for path in entries.flatten().map(|entry| entry.path()) {
            if path.extension().is_some_and(|extension| extension == "wasm") {
                let (manifest, signed) = (path.with_extension("toml"), path.with_extension("sig"));
                let signature = [&path, &manifest, &signed].map(|file| signature(file));
                now.insert(path, signature);
            }
        }
        self.seen.retain(|path, _| now.contains_key(path));
        let mut found = Vec::new();
        for (path, signature) in now {
            match self.seen.get_mut(&path) {
                Some(seen) if seen.signature == signature => {
                    if !std::mem::replace(&mut seen.read, true) {
                        let package = Package::of_file(&path);
                        let version = |package: &Package| (package.component.identity(), package.digests());
                        seen.version = package.as_ref().ok().map(version);
                        found.push(package);
                    }
                }
                _ => drop(self.seen.insert(path, Seen { signature, read: false, version: None })),
            }
        }
        found
    }

    /// Returns a file other than `path` that contains this version.
    pub(crate) fn other(&self, path: &Path, whom: &Identity, version: &Digests) -> Option<&Path> {
        let is_it =
            |seen: &Seen| seen.version.as_ref().is_some_and(|(name, of)| (name, of) == (whom, version));
        self.seen.iter().find(|(file, seen)| *file != path && is_it(seen)).map(|(file, _)| file.as_path())
    }
}

fn signature(path: &Path) -> Option<(u64, Option<SystemTime>)> {
    let found = fs::metadata(path).ok()?;
    Some((found.len(), found.modified().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANIFEST: &str = "[plugin]\nname = \"OWN\"\nkind = \"health-check\"\n";

    #[test]
    fn a_file_is_read_once_it_is_complete_and_once_for_every_change() {
        let folder = tempfile::tempdir().unwrap();
        let mut look = Folder::new(folder.path());
        let put = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        assert!(look.look().is_empty());
        put("own.wasm", "on");
        assert!(look.look().is_empty(), "it may still grow");
        put("own.wasm", "one");
        put("own.toml", MANIFEST);
        assert!(look.look().is_empty(), "it has grown");
        let found = look.look();
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].as_ref().unwrap().component.wasm, b"one"[..]);
        assert!(look.look().is_empty(), "it was read");
        put("own.toml", &format!("{MANIFEST}[limits]\nmemory = \"1MiB\"\n"));
        look.look();
        assert_eq!(look.look().len(), 1, "another manifest is another version");
    }

    #[test]
    fn a_component_without_a_manifest_is_complained_about_once() {
        let folder = tempfile::tempdir().unwrap();
        let mut look = Folder::new(folder.path());
        fs::write(folder.path().join("own.wasm"), "one").unwrap();
        look.look();
        let found = look.look();
        assert!(matches!(found[..], [Err(PluginsError::Package(_))]), "{found:?}");
        assert!(look.look().is_empty());
    }

    #[test]
    fn it_is_known_which_other_file_holds_a_version() {
        let folder = tempfile::tempdir().unwrap();
        let mut look = Folder::new(folder.path());
        for name in ["a", "b"] {
            fs::write(folder.path().join(format!("{name}.wasm")), name).unwrap();
            fs::write(folder.path().join(format!("{name}.toml")), MANIFEST).unwrap();
        }
        look.look();
        let found: Vec<Package> = look.look().into_iter().map(Result::unwrap).collect();
        let (first, second) = (&found[0], &found[1]);
        let whom = first.component.identity();
        let (path, other) = (&first.component.origin, &second.component.origin);
        assert_eq!(look.other(other, &whom, &first.digests()), Some(path.as_path()));
        assert_eq!(look.other(path, &whom, &first.digests()), None);
        fs::remove_file(path).unwrap();
        look.look();
        assert_eq!(look.other(other, &whom, &first.digests()), None);
    }
}
