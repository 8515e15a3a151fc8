//! Secrets: configurations that the node encrypts before it stores them.
//!
//! The stored content of a secret is cipher text, and so are its stored MD5 and size.
//! Commands are therefore applied, and data is verified and restored, without a key.

use super::{Config, ConfigVersion};
use crate::base::scope::{Names, Scope};

/// Maximum size of the plain text of a secret.
pub const MAX_SECRET_BYTES: usize = 1 << 20;
/// Nacos's encryption plugins act on data ids with this prefix, so users take such a
/// configuration for encrypted.
pub const CIPHER_PREFIX: &str = "cipher-";

impl ConfigVersion {
    /// Returns whether it is encrypted, and this node could not decrypt its MD5.
    pub fn is_locked(&self) -> bool {
        self.seal.as_ref().is_some_and(|seal| !seal.is_open)
    }

    /// Returns whether it is the publication `before`, stored under another key.
    pub fn is_reencryption_of(&self, before: &Self) -> bool {
        let [key, old_key] = [self, before].map(|version| version.seal.as_ref().map(|seal| &seal.key));
        self.modified == before.modified && key != old_key
    }
}

impl Config {
    /// Returns all versions with their gray names, which is empty for the formal one.
    pub fn versions(&self) -> impl Iterator<Item = (&str, &ConfigVersion)> {
        let gray = self.gray.iter().map(|(name, gray)| (&**name, &gray.version));
        self.formal.iter().map(|formal| ("", formal)).chain(gray)
    }

    /// Returns whether the node has encrypted any version. All later versions are then encrypted too.
    pub fn is_secret(&self) -> bool {
        self.versions().any(|(_, version)| version.seal.is_some())
    }
}

impl Scope {
    /// Returns the scope of the names that begin with [`CIPHER_PREFIX`].
    pub fn cipher_names() -> Self {
        Self { data_id: Names::patterns([format!("{CIPHER_PREFIX}*")]), ..Self::default() }
    }
}
