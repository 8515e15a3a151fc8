//! Compiled code, kept between starts.
//!
//! A `.cwasm` file is native code that this process will run, so nothing is taken from it unless this very
//! installation wrote it:
//!
//! - The folder is the node's own: mode 0700, owned by the user the node runs as, no symbolic link. Anything else
//!   and the cache is off.
//! - A file's name is the sha256 of the component and of the compiler's own compatibility hash.
//! - Each file is sealed with HMAC-SHA256 over its name and its bytes. The key is 32 random bytes in the file `key`
//!   (mode 0600) of the same folder. Who can only write or exchange a `.cwasm` file, or copy one from another node
//!   or under another name, cannot seal it. Who can read `key` is the node's own user, who could as well exchange
//!   the node.
//! - The seal is checked over the bytes in memory that are then given to wasmtime: no later change of the file
//!   reaches running code.
//! - Any mismatch deletes the file, and the component is compiled.
//!
//! Compiled code never comes from an upload, a plugin folder or another node.
//!
//! What no plugin uses any more stays for a while: a version is often taken back. Of more than [`MOST`] the code that was used
//! longest ago goes.

use crate::clock_random::wall_time;
use muster_base::atomic_file::{self, AtomicFile, Fsync, PRIVATE};
use sha2::{Digest as _, Sha256};
use std::{
    collections::HashSet,
    fs::{self, FileTimes},
    io,
    io::{Read as _, Write as _},
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    time::{SystemTime, UNIX_EPOCH},
};
use wasmtime::{Engine, component::Component};

const SEAL: usize = 32;
/// Bytes of code that no plugin uses. One in Python has 50 MB.
const MOST: u64 = 512 << 20;

/// The folder of compiled code.
pub(crate) struct Cache {
    folder: PathBuf,
    key: [u8; 32],
    /// whether there is more than at the last look
    grew: AtomicBool,
}

/// Why the cache is off.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CacheError {
    #[error("{0} is not a folder of this node's own user with mode 0700")]
    NotOurs(PathBuf),
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("no random bytes for the key")]
    NoRandom,
}

impl Cache {
    /// Opens the folder, creating it and its key when they are missing.
    pub(crate) fn open(folder: &Path) -> Result<Self, CacheError> {
        if let Some(parent) = folder.parent() {
            fs::create_dir_all(parent)?;
        }
        match fs::DirBuilder::new().mode(0o700).create(folder) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error.into()),
            _ => {}
        }
        private(folder, fs::symlink_metadata(folder)?.is_dir())?;
        let key = key(&folder.join("key"))?;
        Ok(Self { folder: folder.to_owned(), key, grew: AtomicBool::new(false) })
    }

    /// The component's compiled code, when this installation compiled it before.
    pub(crate) fn take(&self, engine: &Engine, digest: &str) -> Option<Component> {
        let name = file_name(engine, digest);
        let path = self.folder.join(&name);
        let bytes = match read_private(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => return self.distrust(&path, &error.to_string()),
        };
        let Some(code) = self.unseal(&name, &bytes) else { return self.distrust(&path, "wrong seal") };
        match deserialize(engine, code) {
            Ok(component) => {
                let used = FileTimes::new().set_accessed(UNIX_EPOCH + wall_time());
                // at worst it goes earlier
                let _ = fs::File::open(&path).and_then(|file| file.set_times(used));
                Some(component)
            }
            Err(error) => self.distrust(&path, &error),
        }
    }

    /// Keeps `component`'s compiled code for the next start.
    pub(crate) fn keep(&self, engine: &Engine, digest: &str, component: &Component) -> io::Result<()> {
        let name = file_name(engine, digest);
        let code = component.serialize().map_err(|error| io::Error::other(format!("{error:#}")))?;
        let seal = self.seal(&name, &code);
        let written = AtomicFile::create(&self.folder.join(&name), PRIVATE).and_then(|mut file| {
            file.write_all(&seal)?;
            file.write_all(&code)?;
            file.commit(Fsync::FileAndDirectory).map(drop)
        });
        self.grew.store(true, Ordering::Relaxed);
        written
    }

    /// Where there is more than before: deletes code that was used longest ago until there is no more than [`MOST`] beside that
    /// of the components `in_use`, named by their digests. What cannot be read or deleted is left: another process may be
    /// doing the same.
    pub(crate) fn make_room(&self, engine: &Engine, in_use: impl FnOnce() -> Vec<String>) {
        if !self.grew.swap(false, Ordering::Relaxed) {
            return;
        }
        let in_use: HashSet<PathBuf> =
            in_use().iter().map(|digest| self.folder.join(file_name(engine, digest))).collect();
        let Ok(entries) = fs::read_dir(&self.folder) else { return };
        let is_code = |path: &Path| path.extension().is_some_and(|end| end == "cwasm" || end == "tmp");
        let idle =
            entries.flatten().filter(|entry| is_code(&entry.path()) && !in_use.contains(&entry.path()));
        let mut idle: Vec<(SystemTime, u64, PathBuf)> = idle
            .filter_map(|entry| {
                let about = entry.metadata().ok()?;
                Some((about.accessed().ok()?, about.len(), entry.path()))
            })
            .collect();
        idle.sort();
        let mut total: u64 = idle.iter().map(|(_, bytes, _)| bytes).sum();
        for (_, bytes, path) in idle {
            if total <= MOST {
                return;
            }
            if fs::remove_file(path).is_ok() {
                total -= bytes;
            }
        }
    }

    fn distrust<T>(&self, path: &Path, why: &str) -> Option<T> {
        tracing::warn!(file = %path.display(), why, "compiled code is not taken from the cache");
        if let Err(error) = fs::remove_file(path) {
            tracing::warn!(file = %path.display(), %error, "cannot delete it");
        }
        None
    }

    fn unseal<'a>(&self, name: &str, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let (seal, code) = bytes.split_at_checked(SEAL)?;
        let expected = self.seal(name, code);
        // no early end: the time taken says nothing about the seal
        let differs = seal.iter().zip(expected).fold(0, |differs, (a, b)| differs | (a ^ b));
        (differs == 0).then_some(code)
    }

    /// HMAC-SHA256 (RFC 2104) of the name and the code.
    fn seal(&self, name: &str, code: &[u8]) -> [u8; SEAL] {
        let padded = |pad: u8| {
            let mut block = [pad; 64];
            block.iter_mut().zip(self.key).for_each(|(byte, key)| *byte ^= key);
            Sha256::new_with_prefix(block)
        };
        let inner = padded(0x36).chain_update(name).chain_update([0]).chain_update(code).finalize();
        padded(0x5c).chain_update(inner).finalize().into()
    }
}

/// Native code from sealed bytes.
#[allow(
    unsafe_code,
    reason = "see the SAFETY comment: sealed by this installation, checked over these bytes"
)]
fn deserialize(engine: &Engine, code: &[u8]) -> Result<Component, String> {
    // SAFETY: `Component::deserialize` must only be given what `Component::serialize` gave. The caller has just
    // checked, over these very bytes in memory, a seal that only this installation can make (see above), and seals
    // are made only in `keep`, over the output of `serialize`. Wasmtime itself refuses code of another version,
    // CPU or engine setting.
    unsafe { Component::deserialize(engine, code) }.map_err(|error| format!("{error:#}"))
}

fn file_name(engine: &Engine, digest: &str) -> String {
    struct Into256(Sha256);
    impl std::hash::Hasher for Into256 {
        fn write(&mut self, bytes: &[u8]) {
            self.0.update(bytes);
        }
        fn finish(&self) -> u64 {
            0
        }
    }
    let mut hasher = Into256(Sha256::new_with_prefix(digest));
    std::hash::Hash::hash(&engine.precompile_compatibility_hash(), &mut hasher);
    format!("{}.cwasm", hex::encode(hasher.0.finalize()))
}

/// Refuses what another user could have written.
fn private(path: &Path, right_kind: bool) -> Result<(), CacheError> {
    let found = fs::symlink_metadata(path)?;
    let ours = fs::metadata("/proc/self")?.uid();
    if right_kind && found.uid() == ours && found.mode() & 0o077 == 0 {
        Ok(())
    } else {
        Err(CacheError::NotOurs(path.to_owned()))
    }
}

fn read_private(path: &Path) -> io::Result<Vec<u8>> {
    let found = fs::symlink_metadata(path)?;
    private(path, found.is_file()).map_err(io::Error::other)?;
    let mut bytes = Vec::new();
    fs::File::open(path)?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The key of the seals; made on first use.
fn key(path: &Path) -> Result<[u8; 32], CacheError> {
    match read_private(path) {
        Ok(bytes) if bytes.len() == 32 => {
            let mut key = [0; 32];
            key.copy_from_slice(&bytes);
            return Ok(key);
        }
        Ok(_) => tracing::warn!(file = %path.display(), "the cache's key is damaged; a new one is made"),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error.into()),
    }
    let mut key = [0; 32];
    rustls::crypto::ring::default_provider()
        .secure_random
        .fill(&mut key)
        .map_err(|_| CacheError::NoRandom)?;
    atomic_file::write(path, &key, PRIVATE, Fsync::File)?;
    Ok(key)
}
