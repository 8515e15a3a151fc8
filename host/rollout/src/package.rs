//! Plugin packages and the checks that they pass before compilation.

use crate::plugins::{PluginComponent, PluginsError};
use muster_core::rollout::PluginDigests;
use muster_trust::{self as trust, PluginOrigin, TrustError, TrustPolicy, TrustStatus, sha256};
use muster_wasm::LoadError;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// A component with its manifest and signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginPackage {
    /// The component and its parsed manifest.
    pub component: PluginComponent,
    /// The raw files, as signed.
    pub files: trust::Package,
}

impl PluginPackage {
    /// Creates a package from raw files.
    ///
    /// # Errors
    /// [`LoadError::Manifest`].
    pub fn new(origin: PathBuf, files: trust::Package) -> Result<Self, LoadError> {
        let manifest = files.parse_manifest()?;
        Ok(Self { component: PluginComponent { origin, wasm: files.wasm.clone(), manifest }, files })
    }

    /// Reads `NAME.wasm` and, if they exist, `NAME.toml` and `NAME.sig`.
    ///
    /// # Errors
    /// See [`PluginsError`].
    pub fn read(path: &Path) -> Result<Self, PluginsError> {
        let files = trust::Package::read(path)?;
        let load_error = |source| PluginsError::Load { path: path.with_extension("toml"), source };
        Self::new(path.to_owned(), files).map_err(load_error)
    }

    /// Returns the digests of its files.
    pub fn digests(&self) -> PluginDigests {
        PluginDigests {
            component: sha256(&self.files.wasm),
            manifest: sha256(&self.files.manifest),
            signature: self.files.signature.as_deref().map(sha256),
        }
    }
}

/// Checks the package against the trust policy. Called for everything that is compiled, at startup and later.
///
/// # Errors
/// See [`TrustError`].
pub(crate) fn check_trust(
    package: &PluginPackage,
    trust: &TrustPolicy,
    origin: VersionOrigin,
) -> Result<(), TrustError> {
    if let TrustStatus::Tolerated { signers, warn: true } = trust.admit(&package.files, origin.into())? {
        let plugin = package.component.manifest.plugin.name.as_str();
        tracing::warn!(plugin, ?signers, "accepting plugin without a trusted signature");
    }
    Ok(())
}

/// Checks trust, digest and kind. Every candidate passes through here before it is compiled.
///
/// # Errors
/// Returns a message for the operator.
pub(crate) fn verify(
    package: &PluginPackage,
    trust: &TrustPolicy,
    origin: VersionOrigin,
) -> Result<(), String> {
    check_trust(package, trust, origin).map_err(|error| error.to_string())?;
    check_component(package)
}

/// Checks that the component is complete, and is the one that its manifest describes.
///
/// # Errors
/// Returns a message for the operator.
pub(crate) fn check_component(package: &PluginPackage) -> Result<(), String> {
    let PluginComponent { wasm, manifest, .. } = &package.component;
    let found = muster_wasm::inspect(wasm).map_err(|error| error.to_string())?;
    let plugin = &manifest.plugin;
    if let Some(expected) = plugin.sha256.as_ref().filter(|expected| **expected != found.sha256) {
        return Err(format!("the component has sha256 {}, but its manifest says {expected}", found.sha256));
    }
    if found.kind != plugin.kind {
        return Err(format!(
            "the manifest says {}, but the component is a {}",
            plugin.kind.world(),
            found.kind.world()
        ));
    }
    Ok(())
}

/// Where a version came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum VersionOrigin {
    /// The plugin directory of this node, or of another member.
    #[serde(rename = "folder")]
    Directory,
    /// The API or another member, or a file that the other members would accept too.
    Installed,
}

impl VersionOrigin {
    /// Returns the origin to record for a file of the plugin directory.
    pub(crate) fn of_file(package: &PluginPackage, trust: &TrustPolicy, is_clustered: bool) -> Self {
        let is_shared = is_clustered && trust.admit(&package.files, PluginOrigin::Installed).is_ok();
        if is_shared { Self::Installed } else { Self::Directory }
    }
}

impl From<VersionOrigin> for PluginOrigin {
    fn from(origin: VersionOrigin) -> Self {
        match origin {
            VersionOrigin::Directory => Self::Directory,
            VersionOrigin::Installed => Self::Installed,
        }
    }
}
