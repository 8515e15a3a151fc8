//! On-disk cache of compiled code.
//!
//! A `.cwasm` file is native code that this process executes, so it is loaded only if this installation wrote
//! it:
//!
//! - The directory must have mode 0700, be owned by the node's user and not be a symbolic link. Otherwise the
//!   cache is disabled.
//! - A file's name is the SHA-256 of the component and the compiler's compatibility hash.
//! - Each file is authenticated with HMAC-SHA256 over its name and content. The key is 32 random bytes in the
//!   file `key` (mode 0600) in the same directory. An attacker who can only write, replace or rename a
//!   `.cwasm` file, or copy one from another node, cannot forge the MAC. Only the node's user can read `key`,
//!   and that user could replace the binary anyway.
//! - The MAC is verified over the in-memory bytes passed to wasmtime, so later changes to the file have no
//!   effect.
//! - On any mismatch the file is deleted and the component is recompiled.
//!
//! Compiled code is never accepted from an upload, a plugin directory or another node.
//!
//! Unused code is retained because rollbacks are common. Above [`MAX_UNUSED_BYTES`], the least recently used
//! code is evicted.

use crate::clock_random::wall_time;
use muster_base::atomic_file::{self, AtomicFile, Fsync, PRIVATE};
use ring::hmac;
use rustix::process::geteuid;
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

const MAC_LEN: usize = 32;
/// Maximum size of code that no plugin uses. A Python plugin compiles to 50 MB.
const MAX_UNUSED_BYTES: u64 = 512 << 20;

/// Directory of compiled code.
pub(crate) struct CodeCache {
    dir: PathBuf,
    key: [u8; 32],
    /// Whether a file was added since the last eviction pass.
    grew: AtomicBool,
}

/// Reason why the cache is disabled.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CodeCacheError {
    #[error("{0} is not a directory with mode 0700 owned by the node's user")]
    NotPrivate(PathBuf),
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("failed to generate a random key")]
    NoRandom,
}

impl CodeCache {
    /// Opens the directory, creating it and its key if missing.
    pub(crate) fn open(dir: &Path) -> Result<Self, CodeCacheError> {
        if let Some(parent) = dir.parent() {
            fs::create_dir_all(parent)?;
        }
        match fs::DirBuilder::new().mode(0o700).create(dir) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error.into()),
            _ => {}
        }
        check_private(dir, fs::symlink_metadata(dir)?.is_dir())?;
        // Processes that start together must agree on the key, or they would discard each other's code.
        let lock = fs::File::open(dir)?;
        if let Err(error) = lock.lock() {
            tracing::debug!(%error, "failed to lock the code cache");
        }
        let key = key(&dir.join("key"))?;
        Ok(Self { dir: dir.to_owned(), key, grew: AtomicBool::new(false) })
    }

    /// Returns the component's compiled code if this installation has cached it.
    pub(crate) fn load(&self, engine: &Engine, digest: &str) -> Option<Component> {
        let name = file_name(engine, digest);
        let path = self.dir.join(&name);
        let bytes = match read_private(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => return self.discard(&path, &error.to_string()),
        };
        let Some(code) = self.verify(&name, &bytes) else { return self.discard(&path, "MAC mismatch") };
        match deserialize(engine, code) {
            Ok(component) => {
                let used = FileTimes::new().set_accessed(UNIX_EPOCH + wall_time());
                // On failure the file is merely evicted earlier.
                let _ = fs::File::open(&path).and_then(|file| file.set_times(used));
                Some(component)
            }
            Err(error) => self.discard(&path, &error),
        }
    }

    /// Stores the compiled code of `component` for the next start.
    pub(crate) fn store(&self, engine: &Engine, digest: &str, component: &Component) -> io::Result<()> {
        let name = file_name(engine, digest);
        let code = component.serialize().map_err(|error| io::Error::other(format!("{error:#}")))?;
        let mac = self.mac(&name, &code);
        let written = AtomicFile::create(&self.dir.join(&name), PRIVATE).and_then(|mut file| {
            file.write_all(mac.as_ref())?;
            file.write_all(&code)?;
            file.commit(Fsync::FileAndDirectory).map(drop)
        });
        self.grew.store(true, Ordering::Relaxed);
        written
    }

    /// If the cache has grown, evicts least recently used code until at most [`MAX_UNUSED_BYTES`] remain
    /// besides the digests `in_use`.
    ///
    /// Files that cannot be read or deleted are skipped: another process may be evicting concurrently.
    pub(crate) fn evict(&self, engine: &Engine, in_use: impl FnOnce() -> Vec<String>) {
        if !self.grew.swap(false, Ordering::Relaxed) {
            return;
        }
        let in_use: HashSet<PathBuf> =
            in_use().iter().map(|digest| self.dir.join(file_name(engine, digest))).collect();
        let Ok(entries) = fs::read_dir(&self.dir) else { return };
        let is_code = |path: &Path| {
            path.extension().is_some_and(|extension| extension == "cwasm" || extension == "tmp")
        };
        let unused =
            entries.flatten().filter(|entry| is_code(&entry.path()) && !in_use.contains(&entry.path()));
        let mut unused: Vec<(SystemTime, u64, PathBuf)> = unused
            .filter_map(|entry| {
                let metadata = entry.metadata().ok()?;
                Some((metadata.accessed().ok()?, metadata.len(), entry.path()))
            })
            .collect();
        unused.sort();
        let mut total: u64 = unused.iter().map(|(_, bytes, _)| bytes).sum();
        for (_, bytes, path) in unused {
            if total <= MAX_UNUSED_BYTES {
                return;
            }
            if fs::remove_file(path).is_ok() {
                total -= bytes;
            }
        }
    }

    fn discard<T>(&self, path: &Path, reason: &str) -> Option<T> {
        tracing::warn!(file = %path.display(), reason, "discarding cached compiled code");
        if let Err(error) = fs::remove_file(path) {
            tracing::warn!(file = %path.display(), %error, "failed to delete cache file");
        }
        None
    }

    fn verify<'a>(&self, name: &str, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let (mac, code) = bytes.split_at_checked(MAC_LEN)?;
        let expected = self.mac(name, code);
        // Constant-time comparison.
        let differs = mac.iter().zip(expected.as_ref()).fold(0, |differs, (a, b)| differs | (a ^ b));
        (differs == 0).then_some(code)
    }

    /// HMAC-SHA256 (RFC 2104) of the name and the code.
    fn mac(&self, name: &str, code: &[u8]) -> hmac::Tag {
        let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, &self.key));
        context.update(name.as_bytes());
        context.update(&[0]);
        context.update(code);
        context.sign()
    }
}

/// Deserializes native code from authenticated bytes.
#[allow(
    unsafe_code,
    reason = "see the SAFETY comment: these bytes were authenticated with this installation's key"
)]
fn deserialize(engine: &Engine, code: &[u8]) -> Result<Component, String> {
    // SAFETY: `Component::deserialize` must only be given the output of `Component::serialize`. The caller
    // has just verified, over these same in-memory bytes, a MAC that only this installation can compute (see
    // above), and MACs are written only in `store`, over the output of `serialize`. Wasmtime itself rejects
    // code built for another version, CPU or engine configuration.
    unsafe { Component::deserialize(engine, code) }.map_err(|error| format!("{error:#}"))
}

fn file_name(engine: &Engine, digest: &str) -> String {
    struct Sha256Hasher(Sha256);
    impl std::hash::Hasher for Sha256Hasher {
        fn write(&mut self, bytes: &[u8]) {
            self.0.update(bytes);
        }
        fn finish(&self) -> u64 {
            0
        }
    }
    let mut hasher = Sha256Hasher(Sha256::new_with_prefix(digest));
    std::hash::Hash::hash(&engine.precompile_compatibility_hash(), &mut hasher);
    format!("{}.cwasm", hex::encode(hasher.0.finalize()))
}

/// Rejects a path that another user could have written.
fn check_private(path: &Path, is_expected_type: bool) -> Result<(), CodeCacheError> {
    let metadata = fs::symlink_metadata(path)?;
    if is_expected_type && metadata.uid() == geteuid().as_raw() && metadata.mode() & 0o077 == 0 {
        Ok(())
    } else {
        Err(CodeCacheError::NotPrivate(path.to_owned()))
    }
}

fn read_private(path: &Path) -> io::Result<Vec<u8>> {
    let metadata = fs::symlink_metadata(path)?;
    check_private(path, metadata.is_file()).map_err(io::Error::other)?;
    let mut bytes = Vec::new();
    fs::File::open(path)?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Loads the HMAC key, generating it on first use.
fn key(path: &Path) -> Result<[u8; 32], CodeCacheError> {
    match read_private(path) {
        Ok(bytes) if bytes.len() == 32 => {
            let mut key = [0; 32];
            key.copy_from_slice(&bytes);
            return Ok(key);
        }
        Ok(_) => tracing::warn!(file = %path.display(), "code cache key is corrupt; generating a new one"),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error.into()),
    }
    let mut key = [0; 32];
    muster_client::verifier::crypto_provider()
        .secure_random
        .fill(&mut key)
        .map_err(|_| CodeCacheError::NoRandom)?;
    atomic_file::write(path, &key, PRIVATE, Fsync::File)?;
    Ok(key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;

    #[test]
    fn caches_that_are_opened_together_share_one_key() {
        let parent = tempfile::tempdir().unwrap();
        let start = Barrier::new(8);
        let open = || {
            start.wait();
            CodeCache::open(&parent.path().join("cache")).unwrap().key
        };
        let keys: HashSet<_> = std::thread::scope(|scope| {
            [(); 8].map(|()| scope.spawn(open)).into_iter().map(|thread| thread.join().unwrap()).collect()
        });
        assert_eq!(keys.len(), 1);
    }
}
