//! Plugin distribution as OCI artifacts, in a registry or a tar file.
//!
//! Artifacts follow the layout of the CNCF WebAssembly working group
//! (<https://tag-runtime.cncf.io/wgs/wasm/deliverables/wasm-oci-artifact/>). The only layer is the component,
//! so other tools can pull and run it; the plugin's manifest and signatures are annotations. The date is
//! fixed, so the same files always have the same digest, in a bundle and in a registry.
//!
//! - `artifact`: conversion between a plugin and an image manifest
//! - `bundle`: several artifacts in a tar file (OCI image layout)
//! - `reference`: registry, repository, tag and digest
//! - `registry`, `challenge`: the parts of the OCI distribution protocol that push and pull need

mod artifact;
mod bundle;
mod challenge;
mod error;
mod reference;
mod registry;

pub(crate) use artifact::{NamedPackage, OciArtifact};
pub(crate) use bundle::{read, write};
pub(crate) use error::RegistryError;
pub(crate) use reference::OciReference;
pub(crate) use registry::{RegistryClient, RegistryCredentials, RegistryOptions};
