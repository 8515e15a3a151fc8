//! File-based credentials: the key with which the local CLI signs requests, and the bootstrap token that
//! creates the first administrator. Only the node's OS user can read them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_core::Millis;
use muster_protocols::access::{SIGNATURE_SCHEME, SignedRequest};
use ring::digest::{SHA256, digest};
use ring::hmac;
use std::io;
use std::path::{Path, PathBuf};

/// File name of the CLI signing key, which is regenerated at every start.
pub const CLI_KEY_FILE: &str = "command-line.key";
/// File name of the bootstrap token. The file exists until there is an administrator.
pub const BOOTSTRAP_TOKEN_FILE: &str = "first-administrator.token";
/// Prefix of the CLI key, so that no other file is mistaken for it.
const CLI_KEY_PREFIX: &str = "muster-command-line-";
const API_KEY_PREFIX: &str = "muster-key-";
/// Maximum difference between a signature's timestamp and the current time, in either direction.
const MAX_SIGNATURE_SKEW_MS: u64 = 60_000;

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

/// Reads the CLI signing key from `path`.
///
/// The server supplies the path, so the file name and key prefix are checked: an impostor must not learn
/// anything about other files.
///
/// # Errors
/// Fails if the file is unreadable or is not a CLI key.
pub fn read_cli_key(path: &Path) -> io::Result<hmac::Key> {
    let invalid = || io::Error::other("not a Muster CLI key file");
    if path.file_name().is_none_or(|name| name != CLI_KEY_FILE) {
        return Err(invalid());
    }
    let text = std::fs::read_to_string(path)?;
    let text = text.trim();
    if !text.starts_with(CLI_KEY_PREFIX) {
        return Err(invalid());
    }
    Ok(hmac::Key::new(hmac::HMAC_SHA256, text.as_bytes()))
}

fn signing_input(signed: &SignedRequest<'_>, date: u64) -> Vec<u8> {
    let SignedRequest { method, target, body } = signed;
    let mut message = format!("{date}\n{method}\n{target}\n").into_bytes();
    message.extend_from_slice(digest(&SHA256, body).as_ref());
    message
}

/// Returns the `Authorization` value for a request. An eavesdropper can replay only this request, and only
/// for a minute.
pub fn sign(key: &hmac::Key, signed: &SignedRequest<'_>, date: Millis) -> String {
    let signature = URL_SAFE_NO_PAD.encode(hmac::sign(key, &signing_input(signed, date.0)));
    format!("{SIGNATURE_SCHEME}{}.{signature}", date.0)
}

pub(crate) fn verify(key: &hmac::Key, text: &str, signed: &SignedRequest<'_>, now: Millis) -> bool {
    let parts = text.split_once('.').and_then(|(date, signature)| {
        Some((date.parse::<u64>().ok()?, URL_SAFE_NO_PAD.decode(signature).ok()?))
    });
    parts.is_some_and(|(date, signature)| {
        date.abs_diff(now.0) <= MAX_SIGNATURE_SKEW_MS
            && hmac::verify(key, &signing_input(signed, date), &signature).is_ok()
    })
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
    fn signature_is_bound_to_key_request_and_time() {
        let dir = tempfile::tempdir().unwrap();
        let node_key = create_cli_key(dir.path()).unwrap();
        let path = dir.path().join(CLI_KEY_FILE);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let signed = SignedRequest { method: "POST", target: "/nacos/x?a=b", body: b"text" };
        let text = sign(&read_cli_key(&path).unwrap(), &signed, Millis(1_000_000));
        let text = text.strip_prefix(SIGNATURE_SCHEME).unwrap();
        let is_valid = |signed: &SignedRequest<'_>, now| verify(&node_key, text, signed, Millis(now));
        assert!(is_valid(&signed, 1_000_000) && is_valid(&signed, 1_050_000));
        assert!(!is_valid(&signed, 1_100_000) && !is_valid(&signed, 900_000));
        assert!(!is_valid(&SignedRequest { body: b"other", ..signed }, 1_000_000));
        assert!(!is_valid(&SignedRequest { target: "/nacos/y", ..signed }, 1_000_000));
        let other = create_cli_key(dir.path()).unwrap();
        assert!(!verify(&other, text, &signed, Millis(1_000_000)));
    }

    #[test]
    fn other_files_are_rejected_as_keys() {
        let dir = tempfile::tempdir().unwrap();
        let other = dir.path().join("id_rsa");
        std::fs::write(&other, format!("{CLI_KEY_PREFIX}x")).unwrap();
        assert!(read_cli_key(&other).is_err());
        let same_name = dir.path().join(CLI_KEY_FILE);
        std::fs::write(&same_name, "something else").unwrap();
        assert!(read_cli_key(&same_name).is_err());
    }

    #[test]
    fn api_key_is_found_by_its_digest() {
        let (key, digest) = generate_api_key();
        assert_eq!(api_key_digest(&key), Some(digest));
        assert_eq!(api_key_digest("eyJhbGciOiJIUzI1NiJ9.a.b"), None);
    }
}
