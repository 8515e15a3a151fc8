//! Backup and restore of installed plugins: all files in `DATA/plugins`, the index last.

use crate::file_transfer::digest_in;
use crate::plugins::KeptError;
use crate::version_store::{FOLDER, Files, Kept, WANTED, files_of};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use muster_raft::backup::Piece;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// Maximum size of one chunk.
const PIECE: usize = 512 << 10;
/// How often the index is read if versions are replaced during the backup.
const TRIES: usize = 5;

/// Error returned when installed plugins cannot be backed up.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The plugin store cannot be read.
    #[error(transparent)]
    Kept(#[from] KeptError),
    /// The backup cannot be written.
    #[error("cannot write: {0}")]
    Write(#[from] io::Error),
}

impl Files {
    /// Passes the files that a node needs at startup to `sink`. Blocks on the disk and on `sink`.
    ///
    /// # Errors
    /// Returns a [`PluginBackupError`], with [`PluginStoreError::Missing`] if the files of an active version
    /// are missing.
    pub fn copy(&self, take: &mut dyn FnMut(&Piece) -> io::Result<()>) -> Result<(), CopyError> {
        let data_dir = self.0.parent().unwrap_or(Path::new("."));
        let mut copied = BTreeSet::new();
        for tried in 1..=TRIES {
            let kept = Kept::load(data_dir)?;
            if kept.all().next().is_none() {
                break;
            }
            for name in kept.all().flat_map(|(_, entry)| entry.digests()).flat_map(files_of) {
                if !copied.contains(&name) && self.copy_one(&name, take)? {
                    copied.insert(name);
                }
            }
            // A candidate's files may not have arrived yet, but a restored node cannot start without the
            // active ones.
            let active = kept.all().filter_map(|(_, entry)| entry.active.as_ref());
            let missing = active.flat_map(files_of).find(|name| !copied.contains(name));
            match missing {
                None => {
                    copy(WANTED, &kept.list()?, take)?;
                    break;
                }
                Some(name) if tried == TRIES => {
                    let (path, wanted) = (self.0.join(name), self.0.join(WANTED));
                    return Err(KeptError::Missing { path, wanted }.into());
                }
                // The version was just replaced; read the index again.
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Exports one file. Returns whether it exists.
    fn copy_one(
        &self,
        name: &str,
        take: &mut dyn FnMut(&Piece) -> io::Result<()>,
    ) -> Result<bool, CopyError> {
        let path = self.0.join(name);
        match fs::read(&path) {
            Ok(bytes) => copy(name, &bytes, take).map(|()| true).map_err(CopyError::Write),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(source) => Err(KeptError::File { path, source }.into()),
        }
    }
}

fn copy(name: &str, bytes: &[u8], take: &mut dyn FnMut(&Piece) -> io::Result<()>) -> io::Result<()> {
    let mut from = 0;
    // An empty file still has one chunk.
    for part in bytes.chunks(PIECE).chain(bytes.is_empty().then_some(&[][..])) {
        let name = format!("{FOLDER}/{name}");
        take(&Piece { name, from, size: bytes.len() as u64, base64: BASE64_STANDARD.encode(part) })?;
        from += part.len() as u64;
    }
    Ok(())
}

/// Restores plugin files from a backup into the data directory of a new node.
#[derive(Debug)]
pub struct Copied {
    folder: PathBuf,
    /// The file being written.
    open: Option<Open>,
    /// Number of complete files.
    pub files: u64,
}

#[derive(Debug)]
struct Open {
    name: String,
    file: File,
    digest: Sha256,
    at: u64,
    size: u64,
}

impl Copied {
    /// Creates the restore. Writes nothing yet.
    pub fn new(data_dir: &Path) -> Self {
        Self { folder: data_dir.join(FOLDER), open: None, files: 0 }
    }

    /// Writes the next chunk.
    ///
    /// # Errors
    /// Fails on I/O errors, unknown file names and inconsistent chunks.
    pub fn take(&mut self, piece: &Piece) -> io::Result<()> {
        let wrong = |why: &str| io::Error::new(ErrorKind::InvalidData, format!("{}: {why}", piece.name));
        let name = piece.name.strip_prefix(FOLDER).and_then(|name| name.strip_prefix('/'));
        let known = |name: &&str| *name == WANTED || digest_in(name).is_some();
        let name = name.filter(known).ok_or_else(|| wrong("this release does not know this file"))?;
        let mut open = match self.open.take() {
            Some(open) => open,
            None => self.begin(name, piece.size)?,
        };
        if open.name != name || open.at != piece.from || open.size != piece.size {
            return Err(wrong("a chunk is missing"));
        }
        let bytes = BASE64_STANDARD.decode(&piece.base64).map_err(|error| wrong(&error.to_string()))?;
        open.file.write_all(&bytes)?;
        open.digest.update(&bytes);
        open.at += bytes.len() as u64;
        if open.at < open.size {
            self.open = Some(open);
            return Ok(());
        }
        let digest = format!("{:x}", open.digest.finalize());
        if open.at > open.size || digest_in(name).is_some_and(|wanted| wanted != digest) {
            return Err(wrong("content does not match the digest in its name"));
        }
        self.files += 1;
        open.file.sync_all()
    }

    fn begin(&self, name: &str, size: u64) -> io::Result<Open> {
        fs::create_dir_all(&self.folder)?;
        let file = File::create(self.folder.join(name))?;
        Ok(Open { name: name.to_owned(), file, digest: Sha256::new(), at: 0, size })
    }

    /// Finishes the restore after the last chunk.
    ///
    /// # Errors
    /// The last file is incomplete, or the directory cannot be synced.
    pub fn complete(&mut self) -> io::Result<()> {
        if let Some(open) = &self.open {
            return Err(io::Error::new(
                ErrorKind::InvalidData,
                format!("{FOLDER}/{}: file is truncated", open.name),
            ));
        }
        if self.files == 0 {
            return Ok(());
        }
        File::open(&self.folder)?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::super::package::Package;
    use super::*;
    use crate::package::Origin;
    use muster_core::plugin::PluginKind;
    use muster_trust as trust;

    /// Creates a store with an active version of three chunks and a candidate whose files are missing.
    fn installed(data: &Path) -> Vec<Piece> {
        let mut kept = Kept::load(data).unwrap();
        let wasm = vec![7; 2 * PIECE + 10];
        let manifest = "[plugin]\nname = \"OWN\"\nkind = \"health-check\"\n";
        let files = trust::Package { wasm: wasm.into(), manifest: manifest.into(), signature: None };
        let active = kept.store(&Package::new("own".into(), files).unwrap()).unwrap();
        let mut coming = active.clone();
        coming.component = "a".repeat(64);
        let entry = kept.entry(&(PluginKind::HealthCheck, "OWN".into()), Origin::Installed);
        (entry.active, entry.candidate) = (Some(active), Some(coming));
        kept.save().unwrap();
        pieces(data).unwrap()
    }

    fn pieces(data: &Path) -> Result<Vec<Piece>, CopyError> {
        let mut all = Vec::new();
        Kept::load(data)?.files().copy(&mut |piece| {
            all.push(piece.clone());
            Ok(())
        })?;
        Ok(all)
    }

    fn put(data: &Path, pieces: &[Piece]) -> io::Result<()> {
        let mut copied = Copied::new(data);
        pieces.iter().try_for_each(|piece| copied.take(piece))?;
        copied.complete()
    }

    fn content(data: &Path) -> Vec<(std::ffi::OsString, Vec<u8>)> {
        let files = fs::read_dir(data.join(FOLDER)).unwrap().map(Result::unwrap);
        let mut all: Vec<_> = files.map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect();
        all.sort();
        all
    }

    #[test]
    fn a_new_folder_has_what_the_old_one_had() {
        let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let pieces = installed(old.path());
        assert_eq!(pieces.len(), 3 + 1 + 1);
        put(new.path(), &pieces).unwrap();
        assert_eq!(content(new.path()), content(old.path()));
        assert!(self::pieces(tempfile::tempdir().unwrap().path()).unwrap().is_empty());
    }

    #[test]
    fn an_active_version_without_its_files_is_no_backup() {
        let old = tempfile::tempdir().unwrap();
        installed(old.path());
        for (name, _) in content(old.path()).iter().filter(|(name, _)| name != WANTED) {
            fs::remove_file(old.path().join(FOLDER).join(name)).unwrap();
        }
        assert!(matches!(pieces(old.path()), Err(CopyError::Kept(KeptError::Missing { .. }))));
    }

    #[test]
    fn parts_that_do_not_fit_and_other_names_are_refused() {
        let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let pieces = installed(old.path());
        let refused = |pieces: &[Piece]| put(new.path(), pieces).unwrap_err().to_string();
        assert!(refused(&pieces[..2]).contains("file is truncated"));
        assert!(refused(&[pieces[0].clone(), pieces[2].clone()]).contains("a chunk is missing"));
        assert!(refused(&pieces[1..]).contains("a chunk is missing"));
        for name in ["muster.redb", "plugins/../muster.redb", "plugins/x.wasm", "/etc/passwd"] {
            let other = Piece { name: name.into(), ..pieces[4].clone() };
            assert!(refused(&[other]).contains("does not know this file"), "{name}");
        }
        let mut changed = pieces[3].clone();
        changed.base64 = BASE64_STANDARD.encode(vec![b'x'; changed.size as usize]);
        assert!(refused(&[changed]).contains("does not match the digest"));
    }
}
