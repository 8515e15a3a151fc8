//! Plugin signatures and trust policy.
//!
//! A signature covers a [`PackageStatement`]: the digests of the component and of the manifest's exact bytes,
//! so the node enforces what was signed. Every plugin that is not bundled must pass [`TrustPolicy::admit`]
//! before it is compiled. Bundled plugins need no signature.
//!
//! - `key`: signing keys and signature verification
//! - `statement`: the signed message
//! - `signature`: the `NAME.sig` file
//! - `policy`: trusted keys and the handling of untrusted plugins
//! - `package`, `manifest`: the files of a plugin, and the manifest inside its component
//! - `capabilities`: capability differences between versions, and their approval

mod capabilities;
mod key;
mod manifest;
mod package;
mod policy;
mod signature;
mod statement;

pub use capabilities::{
    Capabilities, CapabilityChange, CapabilityDifference, NotApproved, check_upgrade, differences,
};
pub use key::{KeyFileError, SigningKey};
pub use manifest::{MAX_MANIFEST_BYTES, embedded_manifest, manifest_sections, named_digest, with_digest};
pub use muster_settings::trust::{KeyError, PublicKey, TrustKey, UnsignedPolicy};
pub use package::{Package, PackageError, own_manifest};
pub use policy::{PluginOrigin, TrustError, TrustPolicy, TrustStatus};
pub use signature::{MAX_SIGNATURES, Signature, SignatureError, Signatures};
pub use statement::PackageStatement;
pub use statement::sha256;
