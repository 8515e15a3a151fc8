//! What identifies a version of a plugin, and the files of that version.
//!
//! A *version* is a WebAssembly component with its manifest, identified by their digests and not by the
//! version number that the plugin declares. A signature is no part of a version: signing the active version
//! with a new key must not start a rollout. So [`VersionId`] compares versions, and [`PluginDigests`] names
//! the exact files to store or fetch.
//!
//! The *row* is the plugin's entry in the Raft state (`desired.rs`). Change `version_op.rs` for how the row
//! remembers versions and replaces signatures.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A plugin version: its component and its manifest, without any signature.
///
/// The displayed form is `COMPONENT-MANIFEST`, with 12 digits of each, as in `3fa9c1d07b52-81be64d0a7c3`.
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

/// The digests of the files of a version, including its signature.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PluginDigests {
    /// SHA-256 of the component, in lower-case hex.
    pub component: String,
    /// SHA-256 of the manifest. The same component with a manifest that requests other access is another
    /// version.
    pub manifest: String,
    /// SHA-256 of the signatures, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<String>,
}

impl PluginDigests {
    /// Returns the version to which these files belong.
    pub fn id(&self) -> VersionId {
        VersionId { component: self.component.clone(), manifest: self.manifest.clone() }
    }

    /// Returns whether these are files of `version`, with whatever signature.
    pub fn is(&self, version: &VersionId) -> bool {
        self.component == version.component && self.manifest == version.manifest
    }
}

/// A version that a plugin's row remembers. A version has one entry for each of its signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownVersion {
    /// Digests of the version's files.
    pub version: PluginDigests,
    /// Whether the version was rolled back while active, or removed, and has not been activated since.
    /// Members stop running such a version.
    #[serde(rename = "withdrawn", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_withdrawn: bool,
    /// Whether some member's plugin directory has had the version. Members that would load such a file from
    /// their own directory then fetch the version even without a signature.
    #[serde(rename = "shared", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_shared: bool,
}
