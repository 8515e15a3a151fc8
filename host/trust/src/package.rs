//! The files of a plugin. Each is read once, so the verified bytes are the bytes that are used.

use super::manifest::{MAX_MANIFEST_BYTES, embedded_manifest, named_digest, with_digest};
use super::signature::MAX_SIGNATURE_FILE_BYTES;
use super::statement::{PackageStatement, sha256};
use bytes::Bytes;
use muster_wasm::{LoadError, MAX_COMPONENT_BYTES, PluginManifest};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// A component, its manifest and its optional signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Package {
    /// Content of `NAME.wasm`.
    pub wasm: Bytes,
    /// Content of `NAME.toml`, verbatim. Without that file, the embedded manifest with the digest.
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
    #[error(
        "{} has no manifest; write {}, or run `muster plugin embed {}`",
        component.display(),
        manifest.display(),
        component.display()
    )]
    NoManifest {
        /// The component file.
        component: PathBuf,
        /// Expected path of the manifest.
        manifest: PathBuf,
    },
    /// The manifest belongs to another component, for example because a copy is under way.
    #[error(
        "{} has sha256 {found}, but its manifest says {expected}; replace or delete {}",
        component.display(),
        component.with_extension("toml").display()
    )]
    OtherManifest {
        /// The component file.
        component: PathBuf,
        /// Its digest.
        found: String,
        /// The digest in the manifest.
        expected: String,
    },
    /// The file is no complete component, or its embedded manifest is damaged.
    #[error("{}: {source}", path.display())]
    Invalid {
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
        let beside = read_limited(&path.with_extension("toml"), MAX_MANIFEST_BYTES)?;
        let not_found =
            || PackageError::Unreadable { path: path.to_owned(), source: io::ErrorKind::NotFound.into() };
        let wasm = read_limited(path, MAX_COMPONENT_BYTES)?.ok_or_else(not_found)?;
        let manifest = match beside {
            Some(beside) => manifest_of_pair(path, &wasm, beside)?,
            None => manifest_of_file(path, &wasm)?,
        };
        let signature = read_limited(&path.with_extension("sig"), MAX_SIGNATURE_FILE_BYTES)?;
        Ok(Self { wasm, manifest, signature })
    }

    /// Returns `false` if the component at `path` has neither an embedded manifest nor one beside it.
    pub fn has_manifest(path: &Path) -> bool {
        !matches!(Self::read(path), Err(PackageError::NoManifest { .. }))
    }

    /// Returns whether the component alone has this manifest, so that it needs no `NAME.toml`.
    pub fn is_self_contained(&self) -> bool {
        manifest_of_file(Path::new(""), &self.wasm).is_ok_and(|own| own == self.manifest)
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

/// Returns the manifest that a component has without a `NAME.toml`, if any.
///
/// # Errors
/// See [`embedded_manifest`].
pub fn own_manifest(wasm: &[u8]) -> Result<Option<Bytes>, LoadError> {
    Ok(embedded_manifest(wasm)?.map(|text| with_digest(text, &sha256(wasm)).into()))
}

fn manifest_of_file(path: &Path, wasm: &[u8]) -> Result<Bytes, PackageError> {
    match own_manifest(wasm) {
        Ok(Some(manifest)) => Ok(manifest),
        Ok(None) => Err(PackageError::NoManifest {
            component: path.to_owned(),
            manifest: path.with_extension("toml"),
        }),
        Err(source) => Err(PackageError::Invalid { path: path.to_owned(), source }),
    }
}

/// The manifest `beside` a component wins, unless it names another one. Then the embedded manifest applies
/// only if they differ in nothing else, because an operator may have edited the file.
fn manifest_of_pair(path: &Path, wasm: &[u8], beside: Bytes) -> Result<Bytes, PackageError> {
    let Some(expected) = std::str::from_utf8(&beside).ok().and_then(named_digest) else { return Ok(beside) };
    let found = sha256(wasm);
    if found == expected {
        return Ok(beside);
    }
    match embedded_manifest(wasm) {
        Ok(Some(text)) if with_digest(text, &expected) == beside => Ok(with_digest(text, &found).into()),
        Ok(_) => Err(PackageError::OtherManifest { component: path.to_owned(), found, expected }),
        Err(source) => Err(PackageError::Invalid { path: path.to_owned(), source }),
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
    use crate::manifest_sections;

    const HEADER: &[u8] = b"\0asm\x0d\0\x01\0";
    const MANIFEST: &str = "[plugin]\nname = \"own\"\nkind = \"health-check\"\n";

    /// Returns the pair that a build writes. `code` has three letters, and tells the builds apart.
    fn build(code: &str, manifest: &str) -> Package {
        let module = [b"\0asm\x01\0\0\0\0\x04\x03", code.as_bytes()].concat();
        let component = [HEADER, &[1, module.len() as u8], &module].concat();
        let wasm = [&*component, &manifest_sections(&component, manifest)].concat();
        Package { manifest: with_digest(manifest, &sha256(&wasm)).into(), wasm: wasm.into(), signature: None }
    }

    fn read(wasm: &[u8], manifest: Option<&[u8]>) -> Result<Package, PackageError> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.wasm");
        std::fs::write(&path, wasm).unwrap();
        manifest.inspect(|text| std::fs::write(path.with_extension("toml"), text).unwrap());
        Package::read(&path)
    }

    #[test]
    fn the_file_alone_and_the_pair_are_the_same_version() {
        let [old, new] = ["old", "new"].map(|code| build(code, MANIFEST));
        for manifest in [None, Some(&*new.manifest), Some(&*old.manifest)] {
            assert_eq!(read(&new.wasm, manifest).unwrap(), new);
        }
        assert!(new.is_self_contained());
    }

    #[test]
    fn an_edited_manifest_wins_and_makes_another_component_wait() {
        let [old, new] = ["old", "new"].map(|code| build(code, MANIFEST));
        let edited = [&old.manifest[..], b"# edited"].concat();
        for manifest in [&edited[..], MANIFEST.as_bytes()] {
            let package = read(&old.wasm, Some(manifest)).unwrap();
            assert!(package.manifest == manifest && !package.is_self_contained());
        }
        for wasm in [&new.wasm[..], HEADER] {
            let error = read(wasm, Some(&edited)).unwrap_err().to_string();
            assert!(error.contains("; replace or delete ") && error.ends_with("a.toml"), "{error}");
        }
    }

    #[test]
    fn no_partial_or_damaged_file_is_a_version() {
        let whole = build("new", MANIFEST);
        for length in 0..whole.wasm.len() {
            for manifest in [None, Some(&*whole.manifest)] {
                assert!(read(&whole.wasm[..length], manifest).is_err(), "{length} bytes");
            }
        }
        for word in [&b"new"[..], b"own"] {
            let mut damaged = whole.wasm.to_vec();
            damaged[whole.wasm.windows(3).position(|bytes| bytes == word).unwrap()] = b'x';
            assert!(read(&damaged, None).unwrap_err().to_string().contains("it is damaged"));
        }
        let error = read(&build("new", "[plugin").wasm, None).unwrap_err().to_string();
        assert!(error.contains("a.wasm: manifest: the embedded one is damaged"), "{error}");
    }

    #[test]
    fn files_are_read_verbatim_and_size_limited() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.wasm");
        std::fs::write(&path, HEADER).unwrap();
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
