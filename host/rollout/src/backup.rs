//! Backup and restore of installed plugins: all files in `DATA/plugins`, the index last.

use crate::file_transfer::digest_from_name;
use crate::plugins::PluginStoreError;
use crate::version_store::{INDEX_FILE, PluginFiles, PluginStore, STORE_DIRECTORY, file_names};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use muster_raft::backup::FileChunk;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// Maximum size of one chunk.
const CHUNK_BYTES: usize = 512 << 10;
/// Maximum number of times the index is read if versions are replaced during the backup.
const MAX_ATTEMPTS: usize = 5;

/// Error returned when installed plugins cannot be backed up.
#[derive(Debug, thiserror::Error)]
pub enum PluginBackupError {
    /// The plugin store cannot be read.
    #[error(transparent)]
    Store(#[from] PluginStoreError),
    /// The backup cannot be written.
    #[error("cannot write: {0}")]
    Write(#[from] io::Error),
}

impl PluginFiles {
    /// Passes the files that a node needs at startup to `sink`. Blocks on the disk and on `sink`.
    ///
    /// # Errors
    /// Returns a [`PluginBackupError`], with [`PluginStoreError::Missing`] if the files of an active version
    /// are missing.
    pub fn export(
        &self,
        sink: &mut dyn FnMut(&FileChunk) -> io::Result<()>,
    ) -> Result<(), PluginBackupError> {
        let data_dir = self.0.parent().unwrap_or(Path::new("."));
        let mut copied = BTreeSet::new();
        for attempt in 1..=MAX_ATTEMPTS {
            let store = PluginStore::load(data_dir)?;
            if store.all().next().is_none() {
                break;
            }
            for name in store.all().flat_map(|(_, entry)| entry.digests()).flat_map(file_names) {
                if !copied.contains(&name) && self.export_file(&name, sink)? {
                    copied.insert(name);
                }
            }
            // A restored node cannot start without the files of the active versions.
            let active = store.all().flat_map(|(_, entry)| {
                entry.digests().filter(|files| entry.active.iter().any(|active| files.is(active))).last()
            });
            let missing = active.flat_map(file_names).find(|name| !copied.contains(name));
            match missing {
                None => {
                    emit_chunks(INDEX_FILE, &store.encode_index()?, sink)?;
                    break;
                }
                Some(name) if attempt == MAX_ATTEMPTS => {
                    let path = self.0.join(name);
                    let index = self.0.join(INDEX_FILE);
                    return Err(PluginStoreError::Missing { path, index }.into());
                }
                // The version was just replaced; read the index again.
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Exports one file. Returns whether it exists.
    fn export_file(
        &self,
        name: &str,
        sink: &mut dyn FnMut(&FileChunk) -> io::Result<()>,
    ) -> Result<bool, PluginBackupError> {
        let path = self.0.join(name);
        match fs::read(&path) {
            Ok(bytes) => emit_chunks(name, &bytes, sink).map(|()| true).map_err(PluginBackupError::Write),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(source) => Err(PluginStoreError::File { path, source }.into()),
        }
    }
}

fn emit_chunks(
    name: &str,
    bytes: &[u8],
    sink: &mut dyn FnMut(&FileChunk) -> io::Result<()>,
) -> io::Result<()> {
    let mut from = 0;
    // An empty file still has one chunk.
    for part in bytes.chunks(CHUNK_BYTES).chain(bytes.is_empty().then_some(&[][..])) {
        let name = format!("{STORE_DIRECTORY}/{name}");
        sink(&FileChunk { name, from, size: bytes.len() as u64, base64: BASE64_STANDARD.encode(part) })?;
        from += part.len() as u64;
    }
    Ok(())
}

/// Restores plugin files from a backup into the data directory of a new node.
#[derive(Debug)]
pub struct PluginRestore {
    directory: PathBuf,
    /// The file being written.
    open: Option<PartialFile>,
    /// Number of complete files.
    pub files: u64,
}

#[derive(Debug)]
struct PartialFile {
    name: String,
    file: File,
    digest: Sha256,
    offset: u64,
    size: u64,
}

impl PluginRestore {
    /// Creates the restore. Writes nothing yet.
    pub fn new(data_dir: &Path) -> Self {
        Self { directory: data_dir.join(STORE_DIRECTORY), open: None, files: 0 }
    }

    /// Writes the next chunk.
    ///
    /// # Errors
    /// Fails on I/O errors, unknown file names and inconsistent chunks.
    pub fn write_chunk(&mut self, chunk: &FileChunk) -> io::Result<()> {
        let invalid =
            |reason: &str| io::Error::new(ErrorKind::InvalidData, format!("{}: {reason}", chunk.name));
        let name = chunk.name.strip_prefix(STORE_DIRECTORY).and_then(|name| name.strip_prefix('/'));
        let is_known = |name: &&str| *name == INDEX_FILE || digest_from_name(name).is_some();
        let name = name.filter(is_known).ok_or_else(|| invalid("this release does not know this file"))?;
        let mut open = match self.open.take() {
            Some(open) => open,
            None => self.begin(name, chunk.size)?,
        };
        if open.name != name || open.offset != chunk.from || open.size != chunk.size {
            return Err(invalid("a chunk is missing"));
        }
        let bytes = BASE64_STANDARD.decode(&chunk.base64).map_err(|error| invalid(&error.to_string()))?;
        open.file.write_all(&bytes)?;
        open.digest.update(&bytes);
        open.offset += bytes.len() as u64;
        if open.offset < open.size {
            self.open = Some(open);
            return Ok(());
        }
        let digest = hex::encode(open.digest.finalize());
        if open.offset > open.size || digest_from_name(name).is_some_and(|expected| expected != digest) {
            return Err(invalid("content does not match the digest in its name"));
        }
        self.files += 1;
        open.file.sync_all()
    }

    fn begin(&self, name: &str, size: u64) -> io::Result<PartialFile> {
        fs::create_dir_all(&self.directory)?;
        let file = File::create(self.directory.join(name))?;
        Ok(PartialFile { name: name.to_owned(), file, digest: Sha256::new(), offset: 0, size })
    }

    /// Finishes the restore after the last chunk.
    ///
    /// # Errors
    /// The last file is incomplete, or the directory cannot be synced.
    pub fn finish(&mut self) -> io::Result<()> {
        if let Some(open) = &self.open {
            return Err(io::Error::new(
                ErrorKind::InvalidData,
                format!("{STORE_DIRECTORY}/{}: file is truncated", open.name),
            ));
        }
        if self.files == 0 {
            return Ok(());
        }
        File::open(&self.directory)?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::super::package::PluginPackage;
    use super::*;
    use crate::package::VersionOrigin;
    use muster_core::verdicts::plugin::PluginKind;
    use muster_trust as trust;

    /// Creates a store with an active version of three chunks and a candidate whose files are missing.
    fn installed(data: &Path) -> Vec<FileChunk> {
        let mut store = PluginStore::load(data).unwrap();
        let wasm = vec![7; 2 * CHUNK_BYTES + 10];
        let manifest = "[plugin]\nname = \"OWN\"\nkind = \"health-check\"\n";
        let files = trust::Package { wasm: wasm.into(), manifest: manifest.into(), signature: None };
        let active = store.store(&PluginPackage::new("own".into(), files).unwrap()).unwrap();
        let mut candidate = active.clone();
        candidate.component = "a".repeat(64);
        let entry = store.entry(&(PluginKind::HealthCheck, "OWN".into()));
        entry.active = Some(active.id());
        entry.add_files(active, VersionOrigin::Installed);
        entry.add_files(candidate, VersionOrigin::Installed);
        store.save().unwrap();
        chunks(data).unwrap()
    }

    fn chunks(data: &Path) -> Result<Vec<FileChunk>, PluginBackupError> {
        let mut all = Vec::new();
        PluginStore::load(data)?.files().export(&mut |chunk| {
            all.push(chunk.clone());
            Ok(())
        })?;
        Ok(all)
    }

    fn restore(data: &Path, chunks: &[FileChunk]) -> io::Result<()> {
        let mut restore = PluginRestore::new(data);
        chunks.iter().try_for_each(|chunk| restore.write_chunk(chunk))?;
        restore.finish()
    }

    fn content(data: &Path) -> Vec<(std::ffi::OsString, Vec<u8>)> {
        let files = fs::read_dir(data.join(STORE_DIRECTORY)).unwrap().map(Result::unwrap);
        let mut all: Vec<_> = files.map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect();
        all.sort();
        all
    }

    #[test]
    fn restored_directory_equals_the_original() {
        let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let chunks = installed(old.path());
        assert_eq!(chunks.len(), 3 + 1 + 1);
        restore(new.path(), &chunks).unwrap();
        assert_eq!(content(new.path()), content(old.path()));
        assert!(self::chunks(tempfile::tempdir().unwrap().path()).unwrap().is_empty());
    }

    #[test]
    fn backup_fails_if_active_files_are_missing() {
        let old = tempfile::tempdir().unwrap();
        installed(old.path());
        for (name, _) in content(old.path()).iter().filter(|(name, _)| name != INDEX_FILE) {
            fs::remove_file(old.path().join(STORE_DIRECTORY).join(name)).unwrap();
        }
        assert!(matches!(
            chunks(old.path()),
            Err(PluginBackupError::Store(PluginStoreError::Missing { .. }))
        ));
    }

    #[test]
    fn inconsistent_chunks_and_unknown_names_are_rejected() {
        let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let chunks = installed(old.path());
        let rejection = |chunks: &[FileChunk]| restore(new.path(), chunks).unwrap_err().to_string();
        assert!(rejection(&chunks[..2]).contains("file is truncated"));
        assert!(rejection(&[chunks[0].clone(), chunks[2].clone()]).contains("a chunk is missing"));
        assert!(rejection(&chunks[1..]).contains("a chunk is missing"));
        for name in ["muster.redb", "plugins/../muster.redb", "plugins/x.wasm", "/etc/passwd"] {
            let other = FileChunk { name: name.into(), ..chunks[4].clone() };
            assert!(rejection(&[other]).contains("does not know this file"), "{name}");
        }
        let mut changed = chunks[3].clone();
        changed.base64 = BASE64_STANDARD.encode(vec![b'x'; changed.size as usize]);
        assert!(rejection(&[changed]).contains("does not match the digest"));
    }
}
