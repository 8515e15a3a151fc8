//! File-based credentials: the key with which the local CLI signs requests, and the bootstrap token that
//! creates the first administrator. Only the node's OS user can read them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_api::signature::{API_KEY_PREFIX, CLI_KEY_FILE, CLI_KEY_PREFIX};
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use ring::digest::{SHA256, digest};
use ring::hmac;
use std::io;
use std::path::{Path, PathBuf};

/// File name of the bootstrap token. The file exists until there is an administrator.
pub const BOOTSTRAP_TOKEN_FILE: &str = "first-administrator.token";

/// Returns 32 random bytes in Base64.
pub(crate) fn random_token() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

/// Returns a new API key and the digest to store.
pub(crate) fn generate_api_key() -> (String, String) {
    let key = format!("{API_KEY_PREFIX}{}", random_token());
    let digest = hex::encode(digest(&SHA256, key.as_bytes()));
    (key, digest)
}

/// Returns the digest of an API key, or `None` if `text` is not one.
pub(crate) fn api_key_digest(text: &str) -> Option<String> {
    text.starts_with(API_KEY_PREFIX).then(|| hex::encode(digest(&SHA256, text.as_bytes())))
}

/// Writes a file that only its owner can read.
pub(crate) fn write(dir: &Path, name: &str, text: &str) -> io::Result<PathBuf> {
    let path = dir.join(name);
    atomic_file::write(&path, format!("{text}\n").as_bytes(), PRIVATE, Fsync::Never)?;
    Ok(path)
}

/// Generates the CLI signing key and writes it to its file.
pub(crate) fn create_cli_key(dir: &Path) -> io::Result<hmac::Key> {
    let text = format!("{CLI_KEY_PREFIX}{}", random_token());
    write(dir, CLI_KEY_FILE, &text)?;
    Ok(hmac::Key::new(hmac::HMAC_SHA256, text.as_bytes()))
}

/// Derives the bootstrap token, which is the same on all members.
pub(crate) fn bootstrap_token(token_key: &hmac::Key) -> String {
    hex::encode(&hmac::sign(token_key, b"first administrator").as_ref()[..20])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn only_the_owner_can_read_the_cli_key() {
        let dir = tempfile::tempdir().unwrap();
        create_cli_key(dir.path()).unwrap();
        let path = dir.path().join(CLI_KEY_FILE);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn api_key_is_found_by_its_digest() {
        let (key, digest) = generate_api_key();
        assert_eq!(api_key_digest(&key), Some(digest));
        assert_eq!(api_key_digest("eyJhbGciOiJIUzI1NiJ9.a.b"), None);
    }
}
