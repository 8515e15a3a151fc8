//! The three files of a plugin. Each is read once, so the verified bytes are the bytes that are used.

use super::signature::MAX_SIGNATURE_FILE_BYTES;
use super::statement::PackageStatement;
use bytes::Bytes;
use muster_wasm::{LoadError, MAX_COMPONENT_BYTES, PluginManifest};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Maximum size of a manifest, in bytes.
pub const MAX_MANIFEST_BYTES: usize = 64 << 10;

/// A component, its manifest and its optional signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Package {
    /// Content of `NAME.wasm`.
    pub wasm: Bytes,
    /// Content of `NAME.toml`, verbatim.
    pub manifest: Bytes,
    /// Content of `NAME.sig`.
    pub signature: Option<Bytes>,
}

/// Error reading a plugin's files.
#[derive(Debug, thiserror::Error)]
pub enum PackageError {
    /// A file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        #[source]
        source: io::Error,
    },
    /// A file exceeds its size limit.
    #[error("{} exceeds the limit of {max} bytes", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
        /// The limit in bytes.
        max: usize,
    },
    /// The component has no manifest.
    #[error("{} has no manifest; write {}", component.display(), manifest.display())]
    NoManifest {
        /// The component file.
        component: PathBuf,
        /// Expected path of the manifest.
        manifest: PathBuf,
    },
    /// The file is WebAssembly but not a component.
    #[error("{}: {source}", path.display())]
    NotAComponent {
        /// The file.
        path: PathBuf,
        /// The inspection error.
        #[source]
        source: LoadError,
    },
}

impl Package {
    /// Reads the component at `path` with its manifest and signatures.
    ///
    /// # Errors
    /// See [`PackageError`].
    pub fn read(path: &Path) -> Result<Self, PackageError> {
        let manifest = path.with_extension("toml");
        let component = || path.to_owned();
        let manifest_bytes = read_limited(&manifest, MAX_MANIFEST_BYTES)?;
        let wasm = read_limited(path, MAX_COMPONENT_BYTES)?;
        let Some(text) = manifest_bytes else {
            // Report a core module first: it is the more common and more basic error.
            let wasm = wasm.filter(|wasm| wasm.starts_with(b"\0asm")).unwrap_or_default();
            return Err(match muster_wasm::inspect(&wasm) {
                Err(source @ LoadError::NotAComponent(_)) if !wasm.is_empty() => {
                    PackageError::NotAComponent { path: component(), source }
                }
                _ => PackageError::NoManifest { component: component(), manifest },
            });
        };
        let not_found = || io::Error::from(io::ErrorKind::NotFound);
        let wasm = wasm.ok_or_else(|| PackageError::Unreadable { path: component(), source: not_found() })?;
        let signature = read_limited(&path.with_extension("sig"), MAX_SIGNATURE_FILE_BYTES)?;
        Ok(Self { wasm, manifest: text, signature })
    }

    /// Parses the manifest.
    ///
    /// # Errors
    /// Returns [`LoadError::Manifest`] if it is invalid.
    pub fn parse_manifest(&self) -> Result<PluginManifest, LoadError> {
        let text = std::str::from_utf8(&self.manifest);
        PluginManifest::parse(text.map_err(|error| LoadError::Manifest(format!("not UTF-8: {error}")))?)
    }

    /// Returns the statement that signatures cover.
    pub fn statement(&self) -> PackageStatement {
        PackageStatement::new(&self.wasm, &self.manifest)
    }
}

/// Reads a file of at most `max` bytes. Returns `None` if it does not exist.
fn read_limited(path: &Path, max: usize) -> Result<Option<Bytes>, PackageError> {
    let unreadable = |source| PackageError::Unreadable { path: path.to_owned(), source };
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(unreadable)?,
    };
    let mut bytes = Vec::new();
    let limit = u64::try_from(max).unwrap_or(u64::MAX);
    file.take(limit.saturating_add(1)).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() > max {
        return Err(PackageError::TooLarge { path: path.to_owned(), max });
    }
    Ok(Some(bytes.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_verbatim_and_size_limited() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.wasm");
        assert!(matches!(Package::read(&path), Err(PackageError::NoManifest { .. })));
        std::fs::write(&path, b"\0asm\x01\0\0\0").unwrap();
        let error = Package::read(&path).unwrap_err().to_string();
        assert!(error.contains("it is a core module"), "{error}");
        std::fs::remove_file(&path).unwrap();
        std::fs::write(directory.path().join("a.toml"), b"\xff").unwrap();
        assert!(matches!(Package::read(&path), Err(PackageError::Unreadable { .. })));
        std::fs::write(&path, b"wasm").unwrap();
        let package = Package::read(&path).unwrap();
        assert!(package.manifest == b"\xff"[..] && package.signature.is_none());
        assert!(package.parse_manifest().unwrap_err().to_string().contains("UTF-8"));
        std::fs::write(directory.path().join("a.sig"), vec![b'x'; MAX_SIGNATURE_FILE_BYTES + 1]).unwrap();
        let error = Package::read(&path).unwrap_err().to_string();
        assert!(error.ends_with("a.sig exceeds the limit of 4096 bytes"), "{error}");
    }
}
