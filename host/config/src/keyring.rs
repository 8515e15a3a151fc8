//! The keys of this node, and the encryption of secrets with AES-256-GCM.
//!
//! A content and its digest are each stored as the Base64 of a random nonce, the cipher text and the tag. The
//! name of the configuration is associated data, so a content cannot be moved to a name that more users may
//! read.

use crate::md5_of;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use muster_core::base::scope::Scope;
use muster_core::config::{Config, ConfigKey, ConfigVersion, Md5, Seal};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

const FINGERPRINT_BYTES: usize = 6;
/// Parts of the associated data, which keep a digest from being taken for a content.
const CONTENT: &str = "content";
const DIGEST: &str = "digest";

/// Error for a key in another form.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("a key must be 32 random bytes in Base64: create one with `openssl rand -base64 32`")]
pub struct InvalidKey;

/// A key for secrets. Its `Debug` output has no key material.
#[derive(Clone, Debug)]
pub struct EncryptionKey {
    fingerprint: Box<str>,
    cipher: LessSafeKey,
}

/// The stored form of a secret's content.
pub(crate) struct SealedContent {
    pub(crate) text: String,
    pub(crate) seal: Seal,
}

fn associated_data(purpose: &str, name: &ConfigKey) -> Aad<Vec<u8>> {
    let parts = [purpose, name.namespace(), name.group(), name.data_id()];
    Aad::from(parts.iter().flat_map(|part| format!("{}:{part}", part.len()).into_bytes()).collect::<Vec<_>>())
}

impl EncryptionKey {
    /// Parses a key.
    ///
    /// # Errors
    /// Fails unless `text` is the Base64 of 32 bytes.
    pub fn parse(text: &str) -> Result<Self, InvalidKey> {
        let bytes = BASE64_STANDARD.decode(text.trim()).map_err(|_| InvalidKey)?;
        let cipher = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &bytes).map_err(|_| InvalidKey)?);
        let digest = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &bytes), b"muster key fingerprint");
        Ok(Self { fingerprint: hex::encode(&digest.as_ref()[..FINGERPRINT_BYTES]).into(), cipher })
    }

    /// Returns the name by which stored data and members refer to the key.
    pub fn fingerprint(&self) -> &str {
        &self.fingerprint
    }

    /// Encrypts the content of `name`. Fails only for a length that no content has.
    pub(crate) fn seal(&self, name: &ConfigKey, content: String) -> Option<SealedContent> {
        let seal = self.seal_digest(name, md5_of(&content), content.len() as u64)?;
        Some(SealedContent { text: self.encrypt(CONTENT, name, content.into_bytes())?, seal })
    }

    /// Encrypts the MD5 and the size of a plain text.
    pub(crate) fn seal_digest(&self, name: &ConfigKey, md5: Md5, size: u64) -> Option<Seal> {
        let digest = self.encrypt(DIGEST, name, [&md5.0[..], &size.to_be_bytes()].concat())?.into();
        Some(Seal { key: self.fingerprint.clone(), digest, is_open: false })
    }

    /// Decrypts a content of `name`. Fails if another key or name was used, or if it was altered.
    pub(crate) fn open(&self, name: &ConfigKey, stored: &str) -> Option<String> {
        String::from_utf8(self.decrypt(CONTENT, name, stored)?).ok()
    }

    fn encrypt(&self, purpose: &str, name: &ConfigKey, mut bytes: Vec<u8>) -> Option<String> {
        let nonce: [u8; NONCE_LEN] = rand::random();
        let data = associated_data(purpose, name);
        self.cipher.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), data, &mut bytes).ok()?;
        Some(BASE64_STANDARD.encode([&nonce[..], &bytes].concat()))
    }

    fn decrypt(&self, purpose: &str, name: &ConfigKey, stored: &str) -> Option<Vec<u8>> {
        let mut bytes = BASE64_STANDARD.decode(stored).ok()?;
        let (nonce, rest) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        Some(self.cipher.open_in_place(nonce, associated_data(purpose, name), rest).ok()?.to_vec())
    }
}

/// The keys of a node, and the rules that select secrets.
#[derive(Clone, Debug, Default)]
pub struct Keyring {
    /// All decrypt. The first that all members have encrypts.
    pub keys: Vec<EncryptionKey>,
    /// The configurations to encrypt.
    pub rules: Vec<Scope>,
}

impl Keyring {
    pub(crate) fn key(&self, fingerprint: &str) -> Option<&EncryptionKey> {
        self.keys.iter().find(|key| key.fingerprint() == fingerprint)
    }

    /// Returns the fingerprints of the keys, in order.
    pub fn fingerprints(&self) -> Vec<String> {
        self.keys.iter().map(|key| key.fingerprint().to_owned()).collect()
    }

    pub(crate) fn selects(&self, name: &ConfigKey) -> bool {
        self.rules.iter().any(|rule| rule.covers_config(name))
    }

    /// Returns the MD5 and the size of the plain text.
    pub(crate) fn open_digest(&self, name: &ConfigKey, seal: &Seal) -> Option<(Md5, u64)> {
        let bytes = self.key(&seal.key)?.decrypt(DIGEST, name, &seal.digest)?;
        let (md5, size) = bytes.split_first_chunk()?;
        Some((Md5(*md5), u64::from_be_bytes(size.try_into().ok()?)))
    }

    /// Gives a stored `version` the MD5 and size that clients see. Without its key, it stays locked.
    pub(crate) fn open_version(&self, name: &ConfigKey, version: &mut ConfigVersion) {
        if let Some(seal) = &mut version.seal
            && let Some(digest) = self.open_digest(name, seal)
        {
            (version.md5, version.size) = digest;
            seal.is_open = true;
        }
    }

    /// Applies [`Self::open_version`] to all versions.
    pub(crate) fn open_config(&self, name: &ConfigKey, stored: &Config) -> Config {
        let mut config = stored.clone();
        let versions = config.formal.iter_mut().chain(config.gray.values_mut().map(|gray| &mut gray.version));
        versions.for_each(|version| self.open_version(name, version));
        config
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn key(byte: u8) -> EncryptionKey {
        EncryptionKey::parse(&format!("{}\r\n", BASE64_STANDARD.encode([byte; 32]))).unwrap()
    }

    #[test]
    fn content_opens_only_unaltered_with_its_key_and_name() {
        let name = ConfigKey::new("", "G", "db");
        let SealedContent { text, seal } = key(1).seal(&name, "pw=密码".into()).unwrap();
        assert_eq!(key(1).open(&name, &text).unwrap(), "pw=密码");
        assert_ne!(key(1).seal(&name, "pw=密码".into()).unwrap().text, text, "nonces are random");
        assert_eq!(key(2).open(&name, &text), None);
        assert_eq!(key(1).open(&ConfigKey::new("", "Gd", "b"), &text), None);
        assert_eq!(key(1).open(&name, &seal.digest), None);
        for length in 0..text.len() {
            assert_eq!(key(1).open(&name, &text[..length]), None);
        }
    }

    /// Stored data depends on the fingerprint and the format. The values were computed with OpenSSL.
    #[test]
    fn stored_format_is_stable() {
        assert_eq!(key(1).fingerprint(), "60f85fff460e");
        let stored = "BwcHBwcHBwcHBwcH/ZKZ13jBw8Ukq9u7BstyAChSx30ziHeeJ2A=";
        assert_eq!(key(1).open(&ConfigKey::new("dev", "G", "db"), stored).unwrap(), "password=1");
    }

    #[test]
    fn keys_of_other_forms_are_refused() {
        for text in ["", "password", &BASE64_STANDARD.encode([1; 16]), &hex::encode([1; 32])] {
            assert!(EncryptionKey::parse(text).is_err(), "{text}");
        }
    }
}
