//! The signed message.
//!
//! It starts with its purpose and version for domain separation. Its form is canonical, so it can be rebuilt
//! from the two files.

use sha2::{Digest, Sha256};
use std::fmt;

/// The digests of a component and its manifest, in the form that is signed.
#[derive(Clone, PartialEq, Eq)]
pub struct PackageStatement(String);

impl PackageStatement {
    /// Creates the statement for a component and its manifest.
    pub fn new(wasm: &[u8], manifest: &[u8]) -> Self {
        Self::from_digests(&sha256(wasm), &sha256(manifest))
    }

    /// Creates the statement from lower-case hex digests.
    pub fn from_digests(component: &str, manifest: &str) -> Self {
        Self(format!(
            "muster plugin statement v1\ncomponent sha256:{component}\nmanifest sha256:{manifest}\n"
        ))
    }

    /// Returns the bytes to sign.
    pub fn bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    /// Returns the package digest, `sha256:HEX`, which is used to approve upgrades.
    pub fn digest(&self) -> String {
        format!("sha256:{}", sha256(self.bytes()))
    }
}

impl fmt::Debug for PackageStatement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.trim_end())
    }
}

/// Returns the SHA-256 of `bytes` in lower-case hex.
pub fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Existing signatures must stay valid, so this text must never change.
    #[test]
    fn statement_format_is_stable() {
        let statement = PackageStatement::new(b"", b"abc");
        assert_eq!(
            statement.bytes(),
            b"muster plugin statement v1\n\
              component sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\n\
              manifest sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad\n"
        );
        assert_ne!(statement, PackageStatement::new(b"abc", b""), "the two are not interchangeable");
    }
}
