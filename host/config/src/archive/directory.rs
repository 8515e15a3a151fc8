//! Reads the configurations of a directory that is laid out like an unpacked archive.
//!
//! Unlike in an archive, the files alone say which configurations there are: metadata may list fewer or more.

use super::entries::{IGNORED_NAMES, is_document};
use super::metadata::{self, ArchiveMetadata};
use super::read::{item, parse};
use super::{ArchiveItem, LEGACY_METADATA, METADATA, names};
use crate::encoding::decode;
use muster_core::config::{ConfigType, MAX_CONTENT_LEN, check};
use muster_core::model::name_rules::NameRules;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Size of the longest content in UTF-16 with a byte order mark.
const MAX_FILE_BYTES: u64 = 2 * MAX_CONTENT_LEN as u64 + 2;

/// The contents of a directory.
#[derive(Debug, Default)]
pub struct DirectoryContents {
    /// The configurations with their files, by group and data id.
    pub items: BTreeMap<(String, String), (PathBuf, ArchiveItem)>,
    /// The types that `.metadata.yml` states, by group and data id. The others are only inferred.
    pub types: BTreeMap<(String, String), ConfigType>,
    /// The hidden files that were skipped in the groups, by group and data id.
    pub hidden: BTreeMap<(String, String), PathBuf>,
    /// The paths that cannot be read as configurations, with the reasons.
    pub problems: Vec<(PathBuf, String)>,
}

/// Reads the files `GROUP/NAME` below `root`. Hidden files are skipped unless `.metadata.yml` lists them.
pub fn read_directory(root: &Path) -> DirectoryContents {
    let mut reader = DirectoryReader::default();
    if let Err(reason) = reader.read_root(root) {
        reader.contents.problems.push((root.to_owned(), reason));
    }
    reader.contents
}

#[derive(Default)]
struct DirectoryReader {
    listed: ArchiveMetadata,
    apps: BTreeMap<String, String>,
    contents: DirectoryContents,
}

impl DirectoryReader {
    fn read_root(&mut self, root: &Path) -> Result<(), String> {
        let entries = entries(root)?;
        let text = |name| entries.get(name).map(|path| read_file(path));
        let listed = parse(METADATA, text(METADATA), |text| metadata::read(text, usize::MAX));
        let apps =
            parse(LEGACY_METADATA, text(LEGACY_METADATA), |text| metadata::read_legacy(text, usize::MAX));
        self.listed = listed.map_err(|error| error.to_string())?.unwrap_or_default();
        self.contents.types =
            self.listed.iter().filter_map(|(key, metadata)| Some((key.clone(), metadata.kind?))).collect();
        self.apps = apps.map_err(|error| error.to_string())?.unwrap_or_default();
        for (name, path) in entries {
            let is_hidden = name.starts_with('.') && self.listed.keys().all(|(group, _)| *group != name);
            let result = match () {
                () if is_hidden || (is_document(&name) && !path.is_dir()) => Ok(()),
                () if path.is_symlink() => Err(SYMBOLIC_LINK.into()),
                () if path.is_dir() => self.read_group(&name, &path),
                () => Err("it is in no group: move it to a directory such as DEFAULT_GROUP".into()),
            };
            self.contents.problems.extend(result.err().map(|reason| (path, reason)));
        }
        Ok(())
    }

    fn read_group(&mut self, group: &str, directory: &Path) -> Result<(), String> {
        for (name, path) in entries(directory)? {
            let key = (names::decode(group), names::decode(&name));
            let is_listed = self.listed.contains_key(&key);
            if name.starts_with('.') && !is_listed {
                self.contents.hidden.insert(key, path);
                continue;
            }
            let listed = is_listed.then_some(&mut self.listed);
            let item =
                item(&format!("{group}/{name}"), read_file(&path), listed, &self.apps).and_then(validate);
            let problem = match item {
                Ok(item) => {
                    let other = self.contents.items.insert(key, (path.clone(), item));
                    other.map(|(other, _)| format!("it names the same configuration as {}", other.display()))
                }
                Err(reason) => Some(reason),
            };
            self.contents.problems.extend(problem.map(|reason| (path, reason)));
        }
        Ok(())
    }
}

/// Links are not followed, because a change to a repository could otherwise publish any file of the machine.
const SYMBOLIC_LINK: &str = "it is a symbolic link: replace it with a copy";

/// Lists a directory by name, without the files that operating systems and tools leave there.
fn entries(directory: &Path) -> Result<BTreeMap<String, PathBuf>, String> {
    let all = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let mut entries = BTreeMap::new();
    for entry in all.map_err(|error| error.to_string())? {
        let name = entry.file_name().into_string();
        let name = name.map_err(|name| format!("the name {} is not UTF-8: rename it", name.display()))?;
        if !IGNORED_NAMES.contains(&&*name) {
            entries.insert(name, entry.path());
        }
    }
    Ok(entries)
}

fn read_file(path: &Path) -> Result<String, String> {
    let file = path.symlink_metadata().map_err(|error| error.to_string())?;
    match () {
        () if file.is_symlink() => Err(SYMBOLIC_LINK.into()),
        () if !file.is_file() => Err("it is not a file: pass the directory that holds GROUP/NAME".into()),
        () if file.len() > MAX_FILE_BYTES => Err(format!("it is larger than {} MiB", MAX_CONTENT_LEN >> 20)),
        () => decode(fs::read(path).map_err(|error| error.to_string())?).map_err(|error| error.to_string()),
    }
}

/// Rejects what no node accepts.
fn validate(item: ArchiveItem) -> Result<ArchiveItem, String> {
    NameRules::Relaxed
        .config(&item.group, &item.data_id)
        .map_err(|error| format!("rename or remove the file: {error}"))?;
    if item.content.trim().is_empty() {
        return Err("it is empty, which a configuration cannot be: add content or remove the file".into());
    }
    check(&item.content, &item.metadata, None).map_err(|error| error.to_string())?;
    Ok(item)
}
