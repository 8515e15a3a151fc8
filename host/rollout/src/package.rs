//! Plugin packages and the checks that they pass before compilation.

use crate::plugins::{Component, PluginsError};
use muster_core::rollout::Digests;
use muster_trust::{self as trust, Source, Standing, Trust, TrustError, sha256};
use muster_wasm::LoadError;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// A component with its manifest and signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Package {
    /// The component and its parsed manifest.
    pub component: Component,
    /// The raw files, as signed.
    pub files: trust::Package,
}

impl Package {
    /// Creates a package from raw files.
    ///
    /// # Errors
    /// [`LoadError::Manifest`].
    pub fn new(origin: PathBuf, files: trust::Package) -> Result<Self, LoadError> {
        let manifest = files.parse_manifest()?;
        Ok(Self { component: Component { origin, wasm: files.wasm.clone(), manifest }, files })
    }

    /// Reads `NAME.wasm`, `NAME.toml` and, if it exists, `NAME.sig`.
    ///
    /// # Errors
    /// See [`PluginsError`].
    pub fn of_file(path: &Path) -> Result<Self, PluginsError> {
        let files = trust::Package::read(path)?;
        let refused = |source| PluginsError::Load { path: path.with_extension("toml"), source };
        Self::new(path.to_owned(), files).map_err(refused)
    }

    /// Returns the digests that identify this version.
    pub fn digests(&self) -> Digests {
        Digests {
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
pub(crate) fn admit(package: &Package, trust: &Trust, origin: Origin) -> Result<(), TrustError> {
    let source = match origin {
        Origin::Folder => Source::Folder,
        Origin::Installed => Source::Installed,
    };
    if let Standing::Tolerated { signers, warn: true } = trust.admit(&package.files, source)? {
        let plugin = package.component.manifest.plugin.name.as_str();
        tracing::warn!(plugin, ?signers, "accepting plugin without a trusted signature");
    }
    Ok(())
}

/// Checks trust, digest and kind. Every candidate passes through here before it is compiled.
///
/// # Errors
/// Returns a message for the operator.
pub(crate) fn verify(package: &Package, trust: &Trust, origin: Origin) -> Result<(), String> {
    admit(package, trust, origin).map_err(|error| error.to_string())?;
    let Component { wasm, manifest, .. } = &package.component;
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
pub(crate) enum Origin {
    /// `plugins.directory`. The version is removed with its file.
    Folder,
    /// The API.
    Installed,
}
