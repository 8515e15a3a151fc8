//! Ed25519 keys.
//!
//! A public key is written as `ed25519:BASE64`. A private key is a PKCS#8 PEM file (RFC 8410), as from
//! `openssl genpkey -algorithm ed25519`, readable only by its owner.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_settings::trust::PublicKey;
use ring::rand::{SecureRandom, SystemRandom};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use std::fmt;
use std::fs::OpenOptions;
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// PKCS#8 encoding of an Ed25519 key up to the seed (RFC 8410, section 7).
const PKCS8_PREFIX: [u8; 16] =
    [0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];
/// Maximum size of a key file.
const MAX_KEY_FILE_BYTES: u64 = 16 << 10;

/// Returns whether `signature` is a valid signature of `message` by `key`.
pub(super) fn verify(key: &PublicKey, message: &[u8], signature: &[u8]) -> bool {
    UnparsedPublicKey::new(&ED25519, key.0).verify(message, signature).is_ok()
}

/// Error reading or creating a private key.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The file cannot be read or written.
    #[error("{}: {source}", path.display())]
    Io {
        /// The key file.
        path: PathBuf,
        /// The I/O error.
        #[source]
        source: io::Error,
    },
    /// The file already exists.
    #[error("{} already exists and keys are never overwritten: choose another file", path.display())]
    Exists {
        /// The key file.
        path: PathBuf,
    },
    /// Users other than the owner can access the file.
    #[error("{path} is accessible to other users; run: chmod 600 {path}", path = path.display())]
    InsecurePermissions {
        /// The key file.
        path: PathBuf,
    },
    /// The file does not contain a key.
    #[error(
        "{} contains no Ed25519 private key in PEM format (BEGIN PRIVATE KEY); create one with \
         `muster plugin keygen`",
        path.display()
    )]
    NoKey {
        /// The key file.
        path: PathBuf,
    },
    /// The system's random number generator failed.
    #[error("the system's random number generator failed")]
    NoRandom,
}

/// A private signing key. `Debug` shows only the public key.
pub struct SigningKey(Ed25519KeyPair);

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningKey(hidden, {})", self.public())
    }
}

impl SigningKey {
    /// Generates a key and writes it to `path` with mode 0600. The file must not exist.
    ///
    /// # Errors
    /// See [`KeyFileError`].
    pub fn create(path: &Path) -> Result<Self, KeyFileError> {
        let mut seed = [0; 32];
        SystemRandom::new().fill(&mut seed).map_err(|_| KeyFileError::NoRandom)?;
        let pair = Ed25519KeyPair::from_seed_unchecked(&seed).map_err(|_| KeyFileError::NoRandom)?;
        let pem = STANDARD.encode([&PKCS8_PREFIX[..], &seed].concat());
        let text = format!("-----BEGIN PRIVATE KEY-----\n{pem}\n-----END PRIVATE KEY-----\n");
        let file_error = |source: io::Error| match source.kind() {
            io::ErrorKind::AlreadyExists => KeyFileError::Exists { path: path.to_owned() },
            _ => KeyFileError::Io { path: path.to_owned(), source },
        };
        let mut file =
            OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map_err(file_error)?;
        file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(file_error)?;
        Ok(Self(pair))
    }

    /// Loads a key from a file that only its owner may access.
    ///
    /// # Errors
    /// See [`KeyFileError`].
    pub fn load(path: &Path) -> Result<Self, KeyFileError> {
        let file_error = |source| KeyFileError::Io { path: path.to_owned(), source };
        let file = std::fs::File::open(path).map_err(file_error)?;
        if file.metadata().map_err(file_error)?.mode() & 0o077 != 0 {
            return Err(KeyFileError::InsecurePermissions { path: path.to_owned() });
        }
        let mut text = Vec::new();
        file.take(MAX_KEY_FILE_BYTES).read_to_end(&mut text).map_err(file_error)?;
        let no_key = || KeyFileError::NoKey { path: path.to_owned() };
        let der = PrivatePkcs8KeyDer::from_pem_slice(&text).map_err(|_| no_key())?;
        let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(der.secret_pkcs8_der());
        pair.map(Self).map_err(|_| no_key())
    }

    /// Returns the public key.
    ///
    /// # Panics
    /// Never: Ed25519 public keys have 32 bytes.
    pub fn public(&self) -> PublicKey {
        let mut key = [0; 32];
        key.copy_from_slice(self.0.public_key().as_ref());
        PublicKey(key)
    }

    pub(super) fn sign(&self, message: &[u8]) -> [u8; 64] {
        let mut signature = [0; 64];
        signature.copy_from_slice(self.0.sign(message).as_ref());
        signature
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn key_file_is_private_and_round_trips() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("own.key");
        let created = SigningKey::create(&path).unwrap();
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o600);
        assert_eq!(SigningKey::load(&path).unwrap().public(), created.public());
        assert!(matches!(SigningKey::create(&path), Err(KeyFileError::Exists { .. })));
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).unwrap();
        let error = SigningKey::load(&path).unwrap_err().to_string();
        assert!(error.ends_with(&format!("run: chmod 600 {}", path.display())), "{error}");
        assert!(!format!("{created:?}").contains("PRIVATE"));
    }

    /// Test vector 2 of RFC 8032, section 7.1, with the key in OpenSSL's format.
    #[test]
    fn signatures_match_rfc_8032() {
        let hex = |text: &str| hex::decode(text).unwrap();
        let seed = hex("4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb");
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rfc.key");
        let pem = STANDARD.encode([&PKCS8_PREFIX[..], &seed].concat());
        std::fs::write(&path, format!("-----BEGIN PRIVATE KEY-----\n{pem}\n-----END PRIVATE KEY-----\n"))
            .unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        let key = SigningKey::load(&path).unwrap();
        assert_eq!(
            key.public().0[..],
            hex("3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c")
        );
        let signature = key.sign(&[0x72]);
        let expected = "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da\
                        085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00";
        assert_eq!(signature[..], hex(expected));
        assert!(verify(&key.public(), &[0x72], &signature) && !verify(&key.public(), &[0x73], &signature));
    }

    #[test]
    fn invalid_key_file_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("no.key");
        std::fs::write(&path, "hello").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        assert!(matches!(SigningKey::load(&path), Err(KeyFileError::NoKey { .. })));
    }
}
