//! The manifest that `muster plugin build` embeds in a component, so that a plugin is one file.
//!
//! It is the text of `plugin.toml` in a custom section. It cannot name the digest of the component that
//! contains it, so [`with_digest`] adds that. The result is `NAME.toml` byte for byte, and therefore the file
//! alone and the pair are the same version.
//!
//! A checksum in the section before it reveals a damaged copy, as the digest in `NAME.toml` does for a pair.

use crate::statement::sha256;
use muster_wasm::{LoadError, PluginManifest};
use wasm_encoder::{CustomSection, Section};

/// Maximum size of a manifest, in bytes.
pub const MAX_MANIFEST_BYTES: usize = 64 << 10;
/// Name of the custom section. It is the last one, so a truncated file has none.
const MANIFEST_SECTION: &str = "muster-manifest";
const CHECKSUM_SECTION: &str = "muster-checksum";
/// The bytes before a checksum: the section's id and size, and its name with its size.
const CHECKSUM_HEADER_BYTES: usize = 3 + CHECKSUM_SECTION.len();

/// Returns the sections that embed `manifest` if they are appended to `component`.
pub fn manifest_sections(component: &[u8], manifest: &str) -> Vec<u8> {
    let checksum = checksum(component, manifest);
    let mut sections = Vec::new();
    for (name, text) in [(CHECKSUM_SECTION, checksum.as_str()), (MANIFEST_SECTION, manifest)] {
        CustomSection { name: name.into(), data: text.as_bytes().into() }.append_to(&mut sections);
    }
    sections
}

fn checksum(component: &[u8], manifest: &str) -> String {
    sha256((sha256(component) + manifest).as_bytes())
}

/// Returns the manifest in a component, if it has one.
///
/// # Errors
/// Returns [`LoadError::NotAComponent`], or [`LoadError::Manifest`] if the manifest is damaged.
pub fn embedded_manifest(wasm: &[u8]) -> Result<Option<&str>, LoadError> {
    let position = muster_wasm::custom_section(wasm, MANIFEST_SECTION)?;
    let Some(section) = position.and_then(|position| wasm.get(position)) else { return Ok(None) };
    let damaged = |reason: &str| LoadError::Manifest(format!("the embedded one is damaged: {reason}"));
    if section.len() > MAX_MANIFEST_BYTES {
        return Err(damaged(&format!("it exceeds {MAX_MANIFEST_BYTES} bytes")));
    }
    let text = std::str::from_utf8(section).map_err(|_| damaged("it is not UTF-8"))?;
    // Other tools may embed a manifest without a checksum.
    if let Some(position) = muster_wasm::custom_section(wasm, CHECKSUM_SECTION)? {
        let component = wasm.get(..position.start.saturating_sub(CHECKSUM_HEADER_BYTES)).unwrap_or_default();
        if wasm.get(position) != Some(checksum(component, text).as_bytes()) {
            let reason = "it is damaged, or was changed after its build; copy or build it again";
            return Err(LoadError::NotAComponent(reason.into()));
        }
    }
    match PluginManifest::parse(text) {
        Ok(_) => Ok(Some(text)),
        Err(LoadError::Manifest(reason)) => Err(damaged(&reason)),
        Err(other) => Err(other),
    }
}

/// Adds the component's digest to a manifest, unless that names one.
pub fn with_digest(manifest: &str, digest: &str) -> String {
    let is_header = |line: &str| line.split('#').next().is_some_and(|code| code.trim() == "[plugin]");
    let mut is_due = named_digest(manifest).is_none();
    let mut text = String::new();
    for line in manifest.split_inclusive('\n') {
        text += line;
        if is_due && is_header(line) {
            let end = if line.ends_with("\r\n") { "\r\n" } else { "\n" };
            text += &format!("sha256 = \"{digest}\"{end}");
            is_due = false;
        }
    }
    text
}

/// Returns the digest of the component that a valid manifest names.
pub fn named_digest(manifest: &str) -> Option<String> {
    PluginManifest::parse(manifest).ok()?.plugin.sha256
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_is_added_once_in_any_usual_form() {
        let digest = "a".repeat(64);
        for (header, end) in [("[plugin]", "\n"), ("[plugin]", "\r\n"), (" [plugin] # mine", "\n")] {
            let keys = format!("name = \"x\"{end}kind = \"health-check\"{end}");
            let with = with_digest(&format!("# [plugin]{end}{header}{end}{keys}"), &digest);
            assert_eq!(with, format!("# [plugin]{end}{header}{end}sha256 = \"{digest}\"{end}{keys}"));
            assert_eq!(with_digest(&with, &"b".repeat(64)), with);
        }
    }
}
