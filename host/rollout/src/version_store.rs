//! Stores installed plugin versions in the data directory, so that a restart needs no network.
//!
//! `DATA/plugins/SHA256.wasm` and `SHA256.toml` are content-addressed; the index `wanted.json` records which
//! ones each plugin uses. A digest mismatch is an error: there is no silent fallback to another version.

use crate::package::{Origin, Package};
use crate::plugins::{Identity, KeptError};
use bytes::Bytes;
use muster_base::atomic_file::{self, DEFAULT_MODE, Fsync};
use muster_core::plugin::PluginKind;
use muster_core::rollout::Digests;
use muster_trust::{self as trust, Statement, sha256};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Name of the store in the data directory.
pub(crate) const FOLDER: &str = "plugins";
pub(crate) const WANTED: &str = "wanted.json";
const FORMAT: u32 = 1;

/// Returns the statement that signatures and approvals of this version cover.
pub(crate) fn statement_of(version: &Digests) -> Statement {
    Statement::of_digests(&version.component, &version.manifest)
}

/// Returns the file names of a version: component, manifest, and signatures if any.
pub(crate) fn files_of(version: &Digests) -> impl Iterator<Item = String> {
    let signature = version.signature.as_ref().map(|one| format!("{one}.sig"));
    [format!("{}.wasm", version.component), format!("{}.toml", version.manifest)].into_iter().chain(signature)
}

/// The versions of one plugin. `None` means the bundled version, or no version if none is bundled under that
/// name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Entry {
    pub(crate) kind: String,
    pub(crate) name: String,
    /// Origin of the active version.
    pub(crate) origin: Origin,
    #[serde(default)]
    pub(crate) active: Option<Digests>,
    #[serde(default)]
    pub(crate) previous: Option<Digests>,
    /// Whether there is a previous version, which may be the bundled one.
    #[serde(default)]
    pub(crate) has_previous: bool,
    #[serde(default)]
    pub(crate) candidate: Option<Digests>,
    /// A version received over the API whose installation may not be committed yet.
    #[serde(default)]
    pub(crate) sending: Option<Digests>,
    /// [`Statement::digest`] of the version that is approved to request more than the active one.
    #[serde(default)]
    pub(crate) approved: Option<String>,
    /// The last file taken from `plugins.directory`. It is taken again when it changes.
    #[serde(default)]
    pub(crate) folder: Option<Digests>,
    /// Whether `directory_file` was refused before it ran. The settings may be the cause, so the next start
    /// retries it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) retry: bool,
    /// Whether an operator has quarantined the plugin.
    #[serde(default)]
    pub(crate) called_off: bool,
}

impl Entry {
    fn of(identity: &Identity, origin: Origin) -> Self {
        Self {
            kind: identity.0.world().to_owned(),
            name: identity.1.clone(),
            origin,
            active: None,
            previous: None,
            has_previous: false,
            candidate: None,
            sending: None,
            approved: None,
            folder: None,
            retry: false,
            called_off: false,
        }
    }

    /// Records that a file of `plugins.directory` became active without a rollout.
    pub(crate) fn activate_file(&mut self, file: Digests) {
        self.candidate.take_if(|candidate| *candidate == file);
        (self.origin, self.retry) = (Origin::Folder, false);
        (self.active, self.folder) = (Some(file.clone()), Some(file));
    }

    pub(crate) fn digests(&self) -> impl Iterator<Item = &Digests> {
        [&self.active, &self.previous, &self.candidate, &self.sending].into_iter().flatten()
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Wanted {
    format: u32,
    plugins: Vec<Entry>,
}

/// The installed plugin versions.
#[derive(Clone, Debug)]
pub struct Kept {
    folder: PathBuf,
    entries: BTreeMap<Identity, Entry>,
}

impl Kept {
    /// Loads the index from the data directory.
    ///
    /// # Errors
    /// See [`PluginStoreError`].
    pub fn load(data_dir: &Path) -> Result<Self, KeptError> {
        let folder = data_dir.join(FOLDER);
        let path = folder.join(WANTED);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Self { folder, entries: BTreeMap::new() });
            }
            Err(source) => return Err(KeptError::File { path, source }),
        };
        let wrong = |why: String| KeptError::Wanted { path: path.clone(), why };
        let wanted: Wanted = serde_json::from_slice(&text).map_err(|error| wrong(error.to_string()))?;
        if wanted.format != FORMAT {
            return Err(wrong(format!("unsupported format {}, expected {FORMAT}", wanted.format)));
        }
        let mut entries = BTreeMap::new();
        for entry in wanted.plugins {
            let kind = PluginKind::of_world(&entry.kind)
                .ok_or_else(|| wrong(format!("unknown plugin kind {:?}", entry.kind)))?;
            entries.insert((kind, entry.name.clone()), entry);
        }
        Ok(Self { folder, entries })
    }

    /// Returns a handle for serving the files to other members.
    pub fn files(&self) -> Files {
        Files(self.folder.clone())
    }

    pub(crate) fn get(&self, identity: &Identity) -> Option<&Entry> {
        self.entries.get(identity)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&Identity, &Entry)> {
        self.entries.iter()
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&Identity, &Entry) -> bool) {
        self.entries.retain(|identity, entry| keep(identity, entry));
    }

    /// Returns the entry of a plugin, creating it if needed.
    pub(crate) fn entry(&mut self, identity: &Identity, origin: Origin) -> &mut Entry {
        self.entries.entry(identity.clone()).or_insert_with(|| Entry::of(identity, origin))
    }

    /// Writes the files of a package unless they exist. Blocks on the disk.
    pub(crate) fn store(&self, package: &Package) -> Result<Digests, KeptError> {
        let digests = package.digests();
        let files = [&package.files.wasm, &package.files.manifest];
        for (name, bytes) in files_of(&digests).zip(files.into_iter().chain(&package.files.signature)) {
            let path = self.folder.join(name);
            // A corrupt file is rewritten.
            if !fs::read(&path).is_ok_and(|found| found == bytes[..]) {
                self.write(&path, bytes)?;
            }
        }
        Ok(digests)
    }

    /// Reads a stored version.
    pub(crate) fn package(&self, digests: &Digests) -> Result<Package, KeptError> {
        let file = |name: &str, end: &str| self.read(&self.folder.join(format!("{name}.{end}")), name);
        let files = trust::Package {
            wasm: file(&digests.component, "wasm")?,
            manifest: file(&digests.manifest, "toml")?,
            signature: digests.signature.as_ref().map(|one| file(one, "sig")).transpose()?,
        };
        let path = self.folder.join(format!("{}.toml", digests.manifest));
        let origin = self.folder.join(format!("{}.wasm", digests.component));
        Package::new(origin, files).map_err(|error| KeptError::Manifest { path, why: error.to_string() })
    }

    pub(crate) fn read(&self, path: &Path, digest: &str) -> Result<Bytes, KeptError> {
        let wanted = self.folder.join(WANTED);
        let bytes = match fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(KeptError::Missing { path: path.to_owned(), wanted });
            }
            Err(source) => return Err(KeptError::File { path: path.to_owned(), source }),
        };
        let found = sha256(&bytes);
        if found == digest {
            Ok(bytes.into())
        } else {
            Err(KeptError::Broken { path: path.to_owned(), found, wanted })
        }
    }

    /// Writes the index, then removes unreferenced files. Blocks on the disk.
    pub fn save(&self) -> Result<(), KeptError> {
        let path = self.folder.join(WANTED);
        if self.entries.is_empty() && !path.exists() {
            return Ok(());
        }
        self.write(&path, &self.list()?)?;
        self.collect();
        Ok(())
    }

    /// Returns the contents of [`INDEX_FILE`].
    pub(crate) fn list(&self) -> Result<Vec<u8>, KeptError> {
        let wanted = Wanted { format: FORMAT, plugins: self.entries.values().cloned().collect() };
        let wrong = |error: serde_json::Error| KeptError::Wanted {
            path: self.folder.join(WANTED),
            why: error.to_string(),
        };
        serde_json::to_vec_pretty(&wanted).map_err(wrong)
    }

    pub(crate) fn write(&self, path: &Path, bytes: &[u8]) -> Result<(), KeptError> {
        let failed = |source| KeptError::File { path: path.to_owned(), source };
        fs::create_dir_all(&self.folder).map_err(failed)?;
        atomic_file::write(path, bytes, DEFAULT_MODE, Fsync::FileAndDirectory).map_err(failed)
    }

    /// Removes unreferenced files. Failures are harmless and ignored.
    fn collect(&self) {
        let wanted: BTreeSet<String> =
            self.entries.values().flat_map(Entry::digests).flat_map(files_of).collect();
        let Ok(files) = fs::read_dir(&self.folder) else { return };
        for file in files.flatten() {
            let name = file.file_name().to_string_lossy().into_owned();
            let ours =
                matches!(name.len(), 68 | 69) && name.bytes().take(64).all(|byte| byte.is_ascii_hexdigit());
            if ours && !wanted.contains(&name) {
                let _ = fs::remove_file(file.path());
            }
        }
    }
}

/// Serves this node's stored plugin files to other members. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Files(pub(crate) PathBuf);
