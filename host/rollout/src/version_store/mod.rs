//! Stores installed plugin versions in the data directory, so that a restart needs no network.
//!
//! `DATA/plugins/SHA256.wasm` and `SHA256.toml` are content-addressed; the index `wanted.json` records which
//! ones each plugin uses. A digest mismatch is an error: there is no silent fallback to another version.

mod entry;
mod legacy;

pub(crate) use entry::PluginEntry;

use crate::package::PluginPackage;
use crate::plugins::{PluginIdentity, PluginStoreError};
use bytes::Bytes;
use muster_base::atomic_file::{self, DEFAULT_MODE, Fsync};
use muster_core::rollout::{PluginDigests, VersionId};
use muster_core::verdicts::plugin::PluginKind;
use muster_trust::{self as trust, PackageStatement, sha256};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Name of the store in the data directory.
pub(crate) const STORE_DIRECTORY: &str = "plugins";
pub(crate) const INDEX_FILE: &str = "wanted.json";
const INDEX_FORMAT: u32 = 2;

/// Returns the statement that signatures and approvals of this version cover.
pub(crate) fn signing_statement(version: &VersionId) -> PackageStatement {
    PackageStatement::from_digests(&version.component, &version.manifest)
}

/// Returns the file names of a version: component, manifest, and signatures if any.
pub(crate) fn file_names(version: &PluginDigests) -> impl Iterator<Item = String> {
    let signature = version.signature.as_ref().map(|item| format!("{item}.sig"));
    [format!("{}.wasm", version.component), format!("{}.toml", version.manifest)].into_iter().chain(signature)
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoreIndex<Entry> {
    format: u32,
    plugins: Vec<Entry>,
}

fn decode_index(text: &[u8]) -> Result<Vec<PluginEntry>, String> {
    let index: StoreIndex<Value> = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let decode = match index.format {
        INDEX_FORMAT => serde_json::from_value,
        legacy::FORMAT => legacy::decode,
        other => return Err(format!("unsupported format {other}, expected {INDEX_FORMAT}")),
    };
    index.plugins.into_iter().map(|entry| decode(entry).map_err(|error| error.to_string())).collect()
}

/// The installed plugin versions.
#[derive(Clone, Debug)]
pub struct PluginStore {
    directory: PathBuf,
    entries: BTreeMap<PluginIdentity, PluginEntry>,
}

impl PluginStore {
    /// Loads the index from the data directory.
    ///
    /// # Errors
    /// See [`PluginStoreError`].
    pub fn load(data_dir: &Path) -> Result<Self, PluginStoreError> {
        let directory = data_dir.join(STORE_DIRECTORY);
        let path = directory.join(INDEX_FILE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Self { directory, entries: BTreeMap::new() });
            }
            Err(source) => return Err(PluginStoreError::File { path, source }),
        };
        let invalid = |reason: String| PluginStoreError::InvalidIndex { path: path.clone(), reason };
        let mut entries = BTreeMap::new();
        for entry in decode_index(&text).map_err(invalid)? {
            let kind = PluginKind::from_world(&entry.kind)
                .ok_or_else(|| invalid(format!("unknown plugin kind {:?}", entry.kind)))?;
            entries.insert((kind, entry.name.clone()), entry);
        }
        Ok(Self { directory, entries })
    }

    /// Returns a handle for serving the files to other members.
    pub fn files(&self) -> PluginFiles {
        PluginFiles(self.directory.clone())
    }

    pub(crate) fn get(&self, identity: &PluginIdentity) -> Option<&PluginEntry> {
        self.entries.get(identity)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&PluginIdentity, &PluginEntry)> {
        self.entries.iter()
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&PluginIdentity, &mut PluginEntry) -> bool) {
        self.entries.retain(|identity, entry| keep(identity, entry));
    }

    /// Returns the entry of a plugin, creating it if needed.
    pub(crate) fn entry(&mut self, identity: &PluginIdentity) -> &mut PluginEntry {
        self.entries.entry(identity.clone()).or_insert_with(|| PluginEntry::new(identity))
    }

    /// Records that a stored file of the plugin directory runs provisionally.
    pub fn run_file(&mut self, package: &PluginPackage) {
        self.entry(&package.component.identity()).run_file(package.digests().id());
    }

    /// Writes the files of a package unless they exist. Blocks on the disk.
    pub(crate) fn store(&self, package: &PluginPackage) -> Result<PluginDigests, PluginStoreError> {
        let digests = package.digests();
        let files = [&package.files.wasm, &package.files.manifest];
        for (name, bytes) in file_names(&digests).zip(files.into_iter().chain(&package.files.signature)) {
            let path = self.directory.join(name);
            // A corrupt file is rewritten.
            if !fs::read(&path).is_ok_and(|found| found == bytes[..]) {
                self.write(&path, bytes)?;
            }
        }
        Ok(digests)
    }

    /// Reads a stored version.
    pub(crate) fn package(&self, digests: &PluginDigests) -> Result<PluginPackage, PluginStoreError> {
        let file = |name: &str, extension: &str| {
            self.read(&self.directory.join(format!("{name}.{extension}")), name)
        };
        let files = trust::Package {
            wasm: file(&digests.component, "wasm")?,
            manifest: file(&digests.manifest, "toml")?,
            signature: digests.signature.as_ref().map(|item| file(item, "sig")).transpose()?,
        };
        let path = self.directory.join(format!("{}.toml", digests.manifest));
        let origin = self.directory.join(format!("{}.wasm", digests.component));
        PluginPackage::new(origin, files)
            .map_err(|error| PluginStoreError::Manifest { path, reason: error.to_string() })
    }

    pub(crate) fn read(&self, path: &Path, digest: &str) -> Result<Bytes, PluginStoreError> {
        let index = self.directory.join(INDEX_FILE);
        let bytes = match fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(PluginStoreError::Missing { path: path.to_owned(), index });
            }
            Err(source) => return Err(PluginStoreError::File { path: path.to_owned(), source }),
        };
        let found = sha256(&bytes);
        if found == digest {
            Ok(bytes.into())
        } else {
            Err(PluginStoreError::Corrupt { path: path.to_owned(), found, index })
        }
    }

    /// Writes the index, then removes unreferenced files. Blocks on the disk.
    pub fn save(&self) -> Result<(), PluginStoreError> {
        let path = self.directory.join(INDEX_FILE);
        if self.entries.is_empty() && !path.exists() {
            return Ok(());
        }
        self.write(&path, &self.encode_index()?)?;
        self.remove_unreferenced();
        Ok(())
    }

    /// Returns the contents of [`INDEX_FILE`].
    pub(crate) fn encode_index(&self) -> Result<Vec<u8>, PluginStoreError> {
        let index = StoreIndex { format: INDEX_FORMAT, plugins: self.entries.values().cloned().collect() };
        let invalid = |error: serde_json::Error| PluginStoreError::InvalidIndex {
            path: self.directory.join(INDEX_FILE),
            reason: error.to_string(),
        };
        serde_json::to_vec_pretty(&index).map_err(invalid)
    }

    pub(crate) fn write(&self, path: &Path, bytes: &[u8]) -> Result<(), PluginStoreError> {
        let failed = |source| PluginStoreError::File { path: path.to_owned(), source };
        fs::create_dir_all(&self.directory).map_err(failed)?;
        atomic_file::write(path, bytes, DEFAULT_MODE, Fsync::FileAndDirectory).map_err(failed)
    }

    /// Removes unreferenced files. Failures are harmless and ignored.
    fn remove_unreferenced(&self) {
        let referenced: BTreeSet<String> =
            self.entries.values().flat_map(PluginEntry::digests).flat_map(file_names).collect();
        let Ok(files) = fs::read_dir(&self.directory) else { return };
        for file in files.flatten() {
            let name = file.file_name().to_string_lossy().into_owned();
            let is_version_file =
                matches!(name.len(), 68 | 69) && name.bytes().take(64).all(|byte| byte.is_ascii_hexdigit());
            if is_version_file && !referenced.contains(&name) {
                let _ = fs::remove_file(file.path());
            }
        }
    }
}

/// Serves this node's stored plugin files to other members. Cheap to clone.
#[derive(Clone, Debug)]
pub struct PluginFiles(pub(crate) PathBuf);
