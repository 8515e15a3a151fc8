//! Converts a plugin to and from an OCI image manifest with a WebAssembly config and one layer.

use super::reference::OciDigest;
use bytes::Bytes;
use muster_trust::{MAX_MANIFEST_BYTES, Package};
use muster_wasm::{ComponentInfo, LoadError, MAX_COMPONENT_BYTES};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Media types. Source: OCI image specification 1.1, and the WebAssembly artifact layout.
pub(super) const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG_TYPE: &str = "application/vnd.wasm.config.v0+json";
const LAYER_TYPE: &str = "application/wasm";
/// Annotations for the name and the verbatim `NAME.toml` and `NAME.sig`.
const TITLE: &str = "org.opencontainers.image.title";
const PLUGIN_MANIFEST: &str = "io.github.muster-registry.plugin.manifest";
const PLUGIN_SIGNATURE: &str = "io.github.muster-registry.plugin.signature";
/// Maximum size of an image manifest, in bytes. Registries may reject more than 4 MiB.
pub(super) const MAX_IMAGE_MANIFEST_BYTES: usize = 1 << 20;
/// The layout requires a date. A fixed one keeps the digest reproducible.
const CREATED: &str = "1970-01-01T00:00:00Z";

/// Error reading or building a plugin artifact.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ArtifactError {
    /// The image manifest is malformed.
    #[error("invalid image manifest: {0}")]
    Json(#[from] serde_json::Error),
    /// The image is not a Muster plugin.
    #[error("not a Muster plugin: {0}")]
    Other(String),
    /// A blob does not match its digest.
    #[error("digest mismatch: expected {expected}, found {found}")]
    Digest {
        /// The digest in the manifest.
        expected: OciDigest,
        /// The digest of the content.
        found: OciDigest,
    },
    /// The plugin's manifest is invalid.
    #[error(transparent)]
    Manifest(#[from] LoadError),
    /// The plugin's name is not a valid file name.
    #[error("plugin.name {0:?} is not a valid file name: use letters, digits, dots, dashes and underscores")]
    Name(String),
}

/// An OCI content descriptor.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BlobDescriptor {
    pub(super) media_type: String,
    pub(super) digest: OciDigest,
    pub(super) size: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) annotations: BTreeMap<String, String>,
}

impl BlobDescriptor {
    pub(super) fn new(media_type: &str, bytes: &[u8]) -> Self {
        let size = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        let digest = OciDigest::compute(bytes);
        Self { media_type: media_type.into(), digest, size, annotations: BTreeMap::new() }
    }

    /// Returns the size if it is at most `max`.
    pub(super) fn size_within(&self, max: usize) -> Option<usize> {
        usize::try_from(self.size).ok().filter(|size| *size <= max)
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ImageManifest {
    schema_version: u32,
    #[serde(default)]
    media_type: Option<String>,
    config: BlobDescriptor,
    layers: Vec<BlobDescriptor>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

/// `application/vnd.wasm.config.v0+json`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct WasmConfig<'a> {
    created: &'a str,
    architecture: &'a str,
    os: &'a str,
    layer_digests: Vec<OciDigest>,
    component: WasmComponent<'a>,
}

#[derive(Debug, Serialize)]
struct WasmComponent<'a> {
    exports: &'a [String],
    imports: &'a [String],
    target: &'a str,
}

/// A package with its validated name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NamedPackage {
    /// The name from the manifest, safe to use as a file name.
    pub name: String,
    /// The plugin's files.
    pub package: Package,
}

impl NamedPackage {
    /// Takes the name from the manifest.
    ///
    /// # Errors
    /// Fails if the manifest is invalid or the name is not a valid file name.
    pub(crate) fn new(package: Package) -> Result<Self, ArtifactError> {
        let name = package.parse_manifest()?.plugin.name;
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        if name.starts_with('.') || !name.chars().all(is_allowed) {
            return Err(ArtifactError::Name(name));
        }
        Ok(Self { name, package })
    }
}

/// The image manifest and blobs of one plugin.
#[derive(Clone, Debug)]
pub(crate) struct OciArtifact {
    /// The image manifest, whose digest identifies the artifact.
    pub manifest: Bytes,
    /// The config blob (`application/vnd.wasm.config.v0+json`).
    pub config: Bytes,
    /// The component.
    pub layer: Bytes,
}

impl OciArtifact {
    /// Builds the artifact for an inspected plugin.
    ///
    /// # Errors
    /// Returns [`ArtifactError::Other`] if the manifest or signature file is not UTF-8.
    pub(crate) fn new(plugin: &NamedPackage, inspection: &ComponentInfo) -> Result<Self, ArtifactError> {
        let package = &plugin.package;
        let layer = BlobDescriptor::new(LAYER_TYPE, &package.wasm);
        let config = serde_json::to_vec(&WasmConfig {
            created: CREATED,
            architecture: "wasm",
            os: "wasip2",
            layer_digests: vec![layer.digest.clone()],
            component: WasmComponent {
                exports: &inspection.exports,
                imports: &inspection.imports,
                target: &inspection.world,
            },
        })?;
        let mut annotations = BTreeMap::from([
            (TITLE.to_owned(), plugin.name.clone()),
            (PLUGIN_MANIFEST.to_owned(), text(&package.manifest)?),
        ]);
        if let Some(signature) = &package.signature {
            annotations.insert(PLUGIN_SIGNATURE.to_owned(), text(signature)?);
        }
        let manifest = ImageManifest {
            schema_version: 2,
            media_type: Some(MANIFEST_TYPE.into()),
            config: BlobDescriptor::new(CONFIG_TYPE, &config),
            layers: vec![layer],
            annotations,
        };
        Ok(Self {
            manifest: serde_json::to_vec(&manifest)?.into(),
            config: config.into(),
            layer: package.wasm.clone(),
        })
    }

    /// Returns the artifact's digest.
    pub(crate) fn digest(&self) -> OciDigest {
        OciDigest::compute(&self.manifest)
    }

    /// Returns the blobs that the manifest references.
    pub(crate) fn blobs(&self) -> [&Bytes; 2] {
        [&self.config, &self.layer]
    }
}

fn text(bytes: &Bytes) -> Result<String, ArtifactError> {
    let text = std::str::from_utf8(bytes).map(str::to_owned);
    text.map_err(|_| ArtifactError::Other("the manifest and signature file must be UTF-8".into()))
}

/// A parsed image manifest whose component has not been fetched yet.
#[derive(Clone, Debug)]
pub(crate) struct ArtifactManifest {
    layer: BlobDescriptor,
    manifest: Bytes,
    signature: Option<Bytes>,
}

impl ArtifactManifest {
    /// Parses an image manifest.
    ///
    /// # Errors
    /// See [`ArtifactError`].
    pub(crate) fn read(image_manifest: &[u8]) -> Result<Self, ArtifactError> {
        let mut image: ImageManifest = serde_json::from_slice(image_manifest)?;
        let reject = |reason: String| Err(ArtifactError::Other(reason));
        if image.config.media_type != CONFIG_TYPE {
            return reject(format!("its config is {:?}, not {CONFIG_TYPE:?}", image.config.media_type));
        }
        let layer = match <[BlobDescriptor; 1]>::try_from(image.layers) {
            Ok([layer]) if layer.media_type == LAYER_TYPE => layer,
            Ok([layer]) => return reject(format!("its layer is {:?}, not {LAYER_TYPE:?}", layer.media_type)),
            Err(layers) => return reject(format!("it has {} layers, not one", layers.len())),
        };
        if layer.size_within(MAX_COMPONENT_BYTES).is_none() {
            return reject(format!(
                "the component has {} bytes, and the limit is {MAX_COMPONENT_BYTES}",
                layer.size
            ));
        }
        let Some(manifest) = image.annotations.remove(PLUGIN_MANIFEST) else {
            return reject(format!("the annotation {PLUGIN_MANIFEST} is missing"));
        };
        if manifest.len() > MAX_MANIFEST_BYTES {
            return reject(format!("its manifest exceeds the limit of {MAX_MANIFEST_BYTES} bytes"));
        }
        let signature = image.annotations.remove(PLUGIN_SIGNATURE).map(Bytes::from);
        Ok(Self { layer, manifest: manifest.into(), signature })
    }

    /// Returns the component's digest.
    pub(crate) fn component(&self) -> &OciDigest {
        &self.layer.digest
    }

    /// Returns the component's size in bytes.
    pub(crate) fn size(&self) -> usize {
        self.layer.size_within(MAX_COMPONENT_BYTES).unwrap_or(MAX_COMPONENT_BYTES)
    }

    /// Verifies the component and completes the package.
    ///
    /// # Errors
    /// Returns [`ArtifactError::Digest`] if the component does not match, or an error of
    /// [`NamedPackage::new`].
    pub(crate) fn into_package(self, wasm: Bytes) -> Result<NamedPackage, ArtifactError> {
        self.layer.digest.check(&wasm)?;
        NamedPackage::new(Package { wasm, manifest: self.manifest, signature: self.signature })
    }
}

impl OciDigest {
    /// Verifies that `bytes` have this digest.
    ///
    /// # Errors
    /// Returns [`ArtifactError::Digest`] on a mismatch.
    pub(crate) fn check(&self, bytes: &[u8]) -> Result<(), ArtifactError> {
        let found = Self::compute(bytes);
        if found == *self { Ok(()) } else { Err(ArtifactError::Digest { expected: self.clone(), found }) }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use muster_wasm::PluginKind;

    pub(in crate::oci) fn plugin(name: &str) -> (NamedPackage, ComponentInfo) {
        let manifest = format!("[plugin]\nname = \"{name}\"\nkind = \"health-check\"\n");
        let package = Package { wasm: "wasm".into(), manifest: manifest.into(), signature: Some("s".into()) };
        let inspection = ComponentInfo {
            kind: PluginKind::HealthCheck,
            world: "muster:plugin/health-check@0.1.1".into(),
            api: "0.1.1".into(),
            imports: vec!["muster:plugin/dial@0.1.1".into()],
            exports: vec!["muster:plugin/checker@0.1.1".into()],
            size: 4,
            sha256: String::new(),
        };
        (NamedPackage::new(package).unwrap(), inspection)
    }

    #[test]
    fn artifact_follows_the_cncf_layout_and_round_trips() {
        let (plugin, inspection) = plugin("one");
        let artifact = OciArtifact::new(&plugin, &inspection).unwrap();
        assert_eq!(
            OciArtifact::new(&plugin, &inspection).unwrap().digest(),
            artifact.digest(),
            "the digest is reproducible"
        );
        let manifest: serde_json::Value = serde_json::from_slice(&artifact.manifest).unwrap();
        assert_eq!(manifest["schemaVersion"], 2);
        assert_eq!(manifest["mediaType"], "application/vnd.oci.image.manifest.v1+json");
        assert_eq!(manifest["config"]["mediaType"], "application/vnd.wasm.config.v0+json");
        assert_eq!(manifest["layers"][0]["mediaType"], "application/wasm");
        assert_eq!(manifest["layers"][0]["size"], 4);
        assert_eq!(manifest["annotations"]["org.opencontainers.image.title"], "one");
        let config: serde_json::Value = serde_json::from_slice(&artifact.config).unwrap();
        assert_eq!((&config["architecture"], &config["os"]), (&"wasm".into(), &"wasip2".into()));
        assert_eq!(config["layerDigests"][0], manifest["layers"][0]["digest"]);
        assert_eq!(config["component"]["imports"][0], "muster:plugin/dial@0.1.1");
        let parsed = ArtifactManifest::read(&artifact.manifest).unwrap();
        assert_eq!(parsed.clone().into_package("wasm".into()).unwrap(), plugin);
        assert!(matches!(parsed.into_package("wasn".into()), Err(ArtifactError::Digest { .. })));
    }

    #[test]
    fn foreign_artifacts_are_rejected() {
        let (plugin, inspection) = plugin("one");
        let artifact = OciArtifact::new(&plugin, &inspection).unwrap();
        let good = String::from_utf8(artifact.manifest.to_vec()).unwrap();
        for (from, to, expected) in [
            ("vnd.wasm.config.v0", "vnd.oci.image.config.v1", "config"),
            ("application/wasm", "application/tar", "layer"),
            ("plugin.manifest", "plugin.manifesto", "annotation"),
            ("\"size\":4", "\"size\":4000000000", "bytes"),
            ("sha256:", "sha512:", "sha256"),
        ] {
            let error = ArtifactManifest::read(good.replace(from, to).as_bytes()).unwrap_err().to_string();
            assert!(error.contains(expected), "{expected}: {error}");
        }
        let mut image: serde_json::Value = serde_json::from_str(&good).unwrap();
        image["layers"] = serde_json::json!([]);
        assert!(
            ArtifactManifest::read(image.to_string().as_bytes())
                .unwrap_err()
                .to_string()
                .contains("0 layers")
        );
    }

    #[test]
    fn names_cannot_escape_the_directory() {
        for name in ["../x", ".x", "a/b", "a b"] {
            let manifest = format!("[plugin]\nname = \"{name}\"\nkind = \"health-check\"\n");
            let package = Package { wasm: Bytes::new(), manifest: manifest.into(), signature: None };
            assert!(matches!(NamedPackage::new(package), Err(ArtifactError::Name(_))), "{name}");
        }
    }
}
