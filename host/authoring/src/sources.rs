//! Records the sources of a project's build, to detect that the build is stale.
//!
//! Contents are compared, because a copy or a checkout changes modification times.

use crate::project::{self, MANIFEST};
use muster_base::shell;
use muster_command::{Failure, warn};
use muster_trust::sha256;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

const RECORD: &str = "target/muster/sources.json";
const CARGO_LOCK: &str = "Cargo.lock";
/// File names and extensions of sources. A project also holds traces, keys and logs, which must not count.
const CARGO_SOURCES: [&str; 5] = [MANIFEST, "Cargo.toml", CARGO_LOCK, "rs", "wit"];
const SCRIPT_SOURCES: [&str; 18] = [
    "build",
    "common",
    "Makefile",
    "go.mod",
    "package.json",
    "package-lock.json",
    "requirements.txt",
    "c",
    "cc",
    "cpp",
    "h",
    "hpp",
    "go",
    "js",
    "mjs",
    "ts",
    "py",
    "zig",
];
const GENERATED_DIRECTORIES: [&str; 4] = ["target", "dist", "node_modules", "venv"];

/// The digests of a project's sources, by path relative to the project.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SourceDigests(BTreeMap<PathBuf, String>);

#[derive(Serialize, Deserialize)]
struct BuildRecord {
    /// Digest of the component.
    component: String,
    sources: SourceDigests,
}

impl BuildRecord {
    fn read(root: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(root.join(RECORD)).ok()?).ok()
    }
}

impl SourceDigests {
    /// Reads the sources in the project, and any other inputs of its last build.
    pub(super) fn read(root: &Path) -> Self {
        let recorded = BuildRecord::read(root).map(|record| record.sources).unwrap_or_default();
        Self::read_with(root, recorded.0.into_keys().collect())
    }

    fn read_with(root: &Path, mut files: Vec<PathBuf>) -> Self {
        let root = root.canonicalize().unwrap_or_else(|_| root.to_owned());
        let mut patterns = CARGO_SOURCES.to_vec();
        if !root.join("Cargo.toml").is_file() {
            patterns.extend(SCRIPT_SOURCES);
        }
        collect(&root, &patterns, &mut files);
        let mut digests = BTreeMap::new();
        for file in &files {
            let file = file.strip_prefix(&root).unwrap_or(file);
            if !digests.contains_key(file) {
                digests.extend(digest(&root.join(file)).map(|digest| (file.to_owned(), digest)));
            }
        }
        Self(digests)
    }

    /// Returns the sources that a build saw, from those before (`self`) and after it. A file that was saved
    /// meanwhile keeps its old digest, except for the lock file, which the build writes itself.
    pub(super) fn seen_by_build(&self, mut after: Self) -> Self {
        for (file, digest) in &mut after.0 {
            if let Some(before) = self.0.get(file).filter(|_| !file.ends_with(CARGO_LOCK)) {
                digest.clone_from(before);
            }
        }
        after
    }
}

/// Returns the digest of a regular file.
pub(super) fn digest(file: &Path) -> Option<String> {
    file.is_file().then(|| fs::read(file))?.ok().map(|content| sha256(&content))
}

fn collect(directory: &Path, patterns: &[&str], files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let Some(name) = name.to_str() else { continue };
        if name.starts_with('.') || GENERATED_DIRECTORIES.contains(&name) {
            continue;
        }
        let extension = name.rsplit('.').next().unwrap_or(name);
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            collect(&entry.path(), patterns, files);
        } else if patterns.contains(&name) || patterns.contains(&extension) {
            files.push(entry.path());
        }
    }
}

/// Returns the prerequisites of a rule in Makefile syntax.
fn prerequisites(rule: &str) -> Vec<PathBuf> {
    let files = rule.split_once(": ").unwrap_or_default().1.replace("\\ ", "\0");
    files.split_whitespace().map(|file| file.replace('\0', " ").into()).collect()
}

/// Records a build that began with the sources `before`. Beside its `output`, cargo lists further inputs,
/// such as included files and path dependencies.
pub(super) fn record_build(
    root: &Path,
    before: &SourceDigests,
    output: &Path,
    component_digest: &str,
) -> Result<(), Failure> {
    let inputs = prerequisites(&fs::read_to_string(output.with_extension("d")).unwrap_or_default());
    let sources = before.seen_by_build(SourceDigests::read_with(root, inputs));
    let record = BuildRecord { component: component_digest.to_owned(), sources };
    project::write(&root.join(RECORD), &serde_json::to_vec(&record).map_err(Failure::failed)?)
}

/// Returns the sources that were edited, removed or added since `component` was built, if that is known.
fn changed_since_build(root: &Path, component: &Path) -> Option<Vec<PathBuf>> {
    let component = digest(component)?;
    let built = BuildRecord::read(root).filter(|record| record.component == component)?.sources.0;
    let current = SourceDigests::read(root).0;
    let edited = built.keys().filter(|file| built.get(*file) != current.get(*file));
    let added = current.keys().filter(|file| !built.contains_key(*file));
    Some(edited.chain(added).cloned().collect())
}

/// Returns whether the project's build is known to match its sources.
pub(super) fn is_built(root: &Path) -> bool {
    let changed = project::component_path(root).ok().and_then(|path| changed_since_build(root, &path));
    changed.is_some_and(|files| files.is_empty())
}

/// Warns if `component`, which the argument `plugin` names, is a stale build of a project. It does not build,
/// because that runs the project's code outside the sandbox.
///
/// # Errors
/// Refuses a project directory whose manifest has changed: the old one would deny what was just granted.
pub fn check_build(plugin: &str, component: &Path) -> Result<(), Failure> {
    let Some(root) = project::root_of(component) else { return Ok(()) };
    let names_project = Path::new(plugin).is_dir();
    let directory = if names_project { plugin.to_owned() } else { root.display().to_string() };
    let fix = format!("run `muster plugin build {}`", shell::quote(&directory));
    let shown = component.display();
    let Some(changed) = changed_since_build(&root, component) else {
        warn(format!("{shown} may be out of date: there is no record of its sources; {fix}"));
        return Ok(());
    };
    let manifest = changed.iter().find(|file| file.as_path() == Path::new(MANIFEST));
    let Some(file) = manifest.or(changed.first()) else { return Ok(()) };
    let message = format!("{shown} is out of date: {} has changed since the build; {fix}", file.display());
    if manifest.is_some() && names_project {
        return Err(Failure::usage(message));
    }
    warn(message);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_to_sources_make_a_build_stale() {
        let directory = tempfile::TempDir::new().unwrap();
        let root = directory.path();
        let write = |file: &str, text: &str| project::write(&root.join(file), text.as_bytes()).unwrap();
        for file in ["Cargo.toml", CARGO_LOCK, "a query.sql", "gone.rs", "raced.rs", "same.rs", "dist/p.wasm"]
        {
            write(file, "1");
        }
        let changed = || changed_since_build(root, &root.join("dist/p.wasm"));
        assert_eq!(changed(), None);

        let before = SourceDigests::read(root);
        write("target/p.d", "p.wasm: same.rs a\\ query.sql\n");
        write(CARGO_LOCK, "2");
        write("raced.rs", "2");
        record_build(root, &before, &root.join("target/p.wasm"), &sha256(b"1")).unwrap();
        for file in ["a query.sql", "src/new.rs", "good.trace", "pong.py", "target/made.rs", ".#same.rs"] {
            write(file, "2");
        }
        write("same.rs", "1");
        fs::remove_file(root.join("gone.rs")).unwrap();
        assert_eq!(
            changed().unwrap(),
            ["a query.sql", "gone.rs", "raced.rs", "src/new.rs"].map(PathBuf::from)
        );

        write("dist/p.wasm", "another build");
        assert_eq!(changed(), None);
    }
}
