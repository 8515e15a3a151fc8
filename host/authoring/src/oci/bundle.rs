//! Plugin bundles: tar files in the OCI image layout (OCI image specification 1.1, "Image layout").

use super::artifact::{
    ArtifactError, ArtifactManifest, BlobDescriptor, MANIFEST_TYPE, MAX_IMAGE_MANIFEST_BYTES, NamedPackage,
    OciArtifact,
};
use super::reference::OciDigest;
use bytes::Bytes;
use muster_wasm::ComponentInfo;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use tar::{Archive, Builder, EntryType, Header};

/// Maximum size of a bundle, in bytes. A bundle is read into memory.
pub(crate) const MAX_BUNDLE_BYTES: u64 = 256 << 20;
/// Maximum number of plugins in a bundle.
const MAX_PLUGINS: usize = 256;
/// Content of the `oci-layout` file.
const LAYOUT: &str = r#"{"imageLayoutVersion":"1.0.0"}"#;
const LAYOUT_FILE: &str = "oci-layout";
const INDEX_FILE: &str = "index.json";
const INDEX_TYPE: &str = "application/vnd.oci.image.index.v1+json";
const REF_NAME: &str = "org.opencontainers.image.ref.name";

/// Error reading or writing a bundle.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BundleError {
    /// The tar file cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file is not a valid bundle.
    #[error("invalid bundle: {0}")]
    Invalid(String),
    /// An entry is not a valid plugin.
    #[error("{name}: {source}")]
    Artifact {
        /// Name of the entry.
        name: String,
        /// The cause.
        source: ArtifactError,
    },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ImageIndex {
    schema_version: u32,
    #[serde(default)]
    media_type: Option<String>,
    manifests: Vec<BlobDescriptor>,
}

/// Writes a reproducible bundle and returns the digest of each artifact.
///
/// # Errors
/// See [`BundleError`].
pub(crate) fn write(
    plugins: &[(NamedPackage, ComponentInfo)],
    out: impl Write,
) -> Result<Vec<OciDigest>, BundleError> {
    if plugins.len() > MAX_PLUGINS {
        return Err(BundleError::Invalid(format!(
            "{} plugins exceed the limit of {MAX_PLUGINS}",
            plugins.len()
        )));
    }
    let mut blobs = BTreeMap::new();
    let mut manifests = Vec::new();
    for (plugin, inspection) in plugins {
        let artifact_error = |source| BundleError::Artifact { name: plugin.name.clone(), source };
        let artifact = OciArtifact::new(plugin, inspection).map_err(artifact_error)?;
        let mut entry = BlobDescriptor::new(MANIFEST_TYPE, &artifact.manifest);
        entry.annotations.insert(REF_NAME.to_owned(), plugin.name.clone());
        manifests.push(entry);
        for blob in artifact.blobs().into_iter().chain([&artifact.manifest]) {
            blobs.insert(blob_path(&OciDigest::compute(blob)), blob.clone());
        }
    }
    let digests = manifests.iter().map(|entry| entry.digest.clone()).collect();
    let index = ImageIndex { schema_version: 2, media_type: Some(INDEX_TYPE.into()), manifests };
    let index = serde_json::to_vec(&index).map_err(io::Error::from)?;
    let mut tar = Builder::new(out);
    append(&mut tar, LAYOUT_FILE, LAYOUT.as_bytes())?;
    append(&mut tar, INDEX_FILE, &index)?;
    for (path, blob) in &blobs {
        append(&mut tar, path, blob)?;
    }
    tar.into_inner()?.flush()?;
    Ok(digests)
}

fn append(tar: &mut Builder<impl Write>, path: &str, bytes: &[u8]) -> io::Result<()> {
    let mut header = Header::new_ustar();
    header.set_entry_type(EntryType::Regular);
    header.set_size(u64::try_from(bytes.len()).map_err(io::Error::other)?);
    header.set_mode(0o644);
    header.set_mtime(0);
    tar.append_data(&mut header, path, bytes)
}

fn blob_path(digest: &OciDigest) -> String {
    format!("blobs/sha256/{}", digest.hex())
}

/// Reads a bundle and verifies its digests. The caller must verify the signatures.
///
/// # Errors
/// See [`BundleError`].
pub(crate) fn read(input: impl Read) -> Result<Vec<NamedPackage>, BundleError> {
    let files = files(input)?;
    let invalid = |reason: String| BundleError::Invalid(reason);
    let index = files.get(INDEX_FILE).ok_or_else(|| invalid(format!("{INDEX_FILE} is missing")))?;
    let index: ImageIndex = serde_json::from_slice(index).map_err(|error| invalid(error.to_string()))?;
    if index.manifests.is_empty() || index.manifests.len() > MAX_PLUGINS {
        return Err(invalid(format!("found {} plugins, expected 1 to {MAX_PLUGINS}", index.manifests.len())));
    }
    let plugin = |entry: &BlobDescriptor| {
        let name = entry.annotations.get(REF_NAME).cloned().unwrap_or_else(|| entry.digest.to_string());
        let blob = |digest: &OciDigest| {
            let missing = || ArtifactError::Other(format!("the bundle does not contain {digest}"));
            files.get(&blob_path(digest)).cloned().ok_or_else(missing)
        };
        let read = || {
            let manifest = blob(&entry.digest)?;
            entry.digest.check(&manifest)?;
            if manifest.len() > MAX_IMAGE_MANIFEST_BYTES {
                return Err(ArtifactError::Other("its image manifest is too large".into()));
            }
            let artifact = ArtifactManifest::read(&manifest)?;
            let component = blob(artifact.component())?;
            artifact.into_package(component)
        };
        read().map_err(|source| BundleError::Artifact { name, source })
    };
    index.manifests.iter().map(plugin).collect()
}

/// Reads the regular files of a tar archive.
fn files(input: impl Read) -> Result<BTreeMap<String, Bytes>, BundleError> {
    let mut files = BTreeMap::new();
    let mut remaining = MAX_BUNDLE_BYTES;
    let mut tar = Archive::new(input.take(MAX_BUNDLE_BYTES));
    for entry in tar.entries()? {
        let entry = entry?;
        if entry.header().entry_type() == EntryType::Directory {
            continue;
        }
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let path = path.strip_prefix("./").unwrap_or(&path).to_owned();
        if entry.header().entry_type() != EntryType::Regular {
            return Err(BundleError::Invalid(format!("{path:?} is not a regular file")));
        }
        remaining = remaining.checked_sub(entry.size()).ok_or_else(|| {
            BundleError::Invalid(format!("it exceeds the limit of {MAX_BUNDLE_BYTES} bytes"))
        })?;
        let size = entry.size();
        let mut bytes = Vec::new();
        entry.take(size).read_to_end(&mut bytes)?;
        if files.insert(path.clone(), Bytes::from(bytes)).is_some() {
            return Err(BundleError::Invalid(format!("{path:?} occurs twice")));
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::super::artifact::tests::plugin;
    use super::*;

    fn bundle() -> (Vec<(NamedPackage, ComponentInfo)>, Vec<u8>) {
        let plugins = vec![plugin("one"), plugin("two")];
        let mut out = Vec::new();
        write(&plugins, &mut out).unwrap();
        (plugins, out)
    }

    #[test]
    fn bundle_round_trips_and_is_reproducible() {
        let (plugins, bytes) = bundle();
        assert_eq!(bytes, bundle().1);
        let read = read(&bytes[..]).unwrap();
        assert_eq!(read, plugins.into_iter().map(|(plugin, _)| plugin).collect::<Vec<_>>());
    }

    #[test]
    fn modified_bundle_is_rejected() {
        let (_, bytes) = bundle();
        let layer = bytes.windows(512).position(|block| block.starts_with(b"wasm\0")).unwrap();
        let mut changed = bytes.clone();
        changed[layer] = b'W';
        let error = read(&changed[..]).unwrap_err().to_string();
        assert!(error.contains("digest mismatch"), "{error}");
        for length in [0, 100, 600, bytes.len() / 2] {
            assert!(read(&bytes[..length]).is_err(), "{length} bytes");
        }
        assert!(read(&vec![b'x'; 2048][..]).is_err());
    }

    #[test]
    fn links_and_duplicate_entries_are_rejected() {
        let tar = |entries: &[(&str, EntryType)]| {
            let mut builder = Builder::new(Vec::new());
            for (path, kind) in entries {
                let mut header = Header::new_ustar();
                header.set_entry_type(*kind);
                header.set_size(0);
                header.set_link_name("/etc/passwd").unwrap();
                builder.append_data(&mut header, path, io::empty()).unwrap();
            }
            read(&builder.into_inner().unwrap()[..]).unwrap_err().to_string()
        };
        assert!(tar(&[("index.json", EntryType::Symlink)]).contains("not a regular file"));
        let twice = [("a", EntryType::Regular), ("./a", EntryType::Regular)];
        assert!(tar(&twice).contains("twice"));
        assert!(tar(&[("a", EntryType::Regular)]).contains("index.json is missing"));
    }
}
