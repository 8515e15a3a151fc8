//! The identity of a plugin version, and of its files.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A plugin version: its component and its manifest. A signature is no part of it.
///
/// It is displayed as `COMPONENT-MANIFEST`, both abbreviated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VersionId {
    /// SHA-256 of the component, in lower-case hex.
    pub component: String,
    /// SHA-256 of the manifest.
    pub manifest: String,
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.12}-{:.12}", self.component, self.manifest)
    }
}

/// The digests of the files of a version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PluginDigests {
    /// SHA-256 of the component, in lower-case hex.
    pub component: String,
    /// SHA-256 of the manifest. Different grants make a different version.
    pub manifest: String,
    /// SHA-256 of the signatures, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<String>,
}

impl PluginDigests {
    /// Returns the version.
    pub fn id(&self) -> VersionId {
        VersionId { component: self.component.clone(), manifest: self.manifest.clone() }
    }

    /// Returns whether these are files of `version`.
    pub fn is(&self, version: &VersionId) -> bool {
        self.component == version.component && self.manifest == version.manifest
    }
}

/// A version that a plugin's row has named, with one of its signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownVersion {
    /// Digests of its files.
    pub version: PluginDigests,
    /// Whether it was rolled back while active, or removed, and has not been activated since.
    #[serde(rename = "withdrawn", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_withdrawn: bool,
    /// Whether a member's plugin directory has had it, so that it travels without a signature.
    #[serde(rename = "shared", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_shared: bool,
}
