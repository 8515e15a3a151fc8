//! File-based credentials: the key with which the local CLI signs requests, and the bootstrap token that
//! creates the first administrator. Only the node's OS user can read them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_core::Millis;
use muster_protocols::access::{SIGNED, Signed};
use ring::digest::{SHA256, digest};
use ring::hmac;
use std::io;
use std::path::{Path, PathBuf};

/// File name of the CLI signing key, which is regenerated at every start.
pub const COMMAND_LINE: &str = "command-line.key";
/// File name of the bootstrap token. The file exists until there is an administrator.
pub const FIRST: &str = "first-administrator.token";
/// Prefix of the CLI key, so that no other file is mistaken for it.
const BEGINNING: &str = "muster-command-line-";
const OF_MACHINE: &str = "muster-key-";
/// Maximum difference between a signature's timestamp and the current time, in either direction.
const LASTS: u64 = 60_000;

/// Returns 32 random bytes in Base64.
pub(crate) fn drawn() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

/// Returns a new API key and the digest to store.
pub(crate) fn new_key() -> (String, String) {
    let key = format!("{OF_MACHINE}{}", drawn());
    let digest = hex::encode(digest(&SHA256, key.as_bytes()));
    (key, digest)
}

/// Returns the digest of an API key, or `None` if `text` is not one.
pub(crate) fn digest_of_key(text: &str) -> Option<String> {
    text.starts_with(OF_MACHINE).then(|| hex::encode(digest(&SHA256, text.as_bytes())))
}

/// Writes a file that only its owner can read.
pub(crate) fn write(folder: &Path, name: &str, text: &str) -> io::Result<PathBuf> {
    let path = folder.join(name);
    atomic_file::write(&path, format!("{text}\n").as_bytes(), PRIVATE, Fsync::Never)?;
    Ok(path)
}

/// Generates the CLI signing key and writes it to its file.
pub(crate) fn begin(folder: &Path) -> io::Result<hmac::Key> {
    let text = format!("{BEGINNING}{}", drawn());
    write(folder, COMMAND_LINE, &text)?;
    Ok(hmac::Key::new(hmac::HMAC_SHA256, text.as_bytes()))
}

/// Reads the CLI signing key from `path`.
///
/// The server supplies the path, so the file name and key prefix are checked: an impostor must not learn
/// anything about other files.
///
/// # Errors
/// Fails if the file is unreadable or is not a CLI key.
pub fn key(path: &Path) -> io::Result<hmac::Key> {
    let wrong = || io::Error::other("not a Muster CLI key file");
    if path.file_name().is_none_or(|name| name != COMMAND_LINE) {
        return Err(wrong());
    }
    let text = std::fs::read_to_string(path)?;
    let text = text.trim();
    if !text.starts_with(BEGINNING) {
        return Err(wrong());
    }
    Ok(hmac::Key::new(hmac::HMAC_SHA256, text.as_bytes()))
}

fn message(signed: &Signed<'_>, date: u64) -> Vec<u8> {
    let Signed { method, target, body } = signed;
    let mut message = format!("{date}\n{method}\n{target}\n").into_bytes();
    message.extend_from_slice(digest(&SHA256, body).as_ref());
    message
}

/// Returns the `Authorization` value for a request. An eavesdropper can replay only this request, and only
/// for a minute.
pub fn sign(key: &hmac::Key, signed: &Signed<'_>, date: Millis) -> String {
    let signature = URL_SAFE_NO_PAD.encode(hmac::sign(key, &message(signed, date.0)));
    format!("{SIGNED}{}.{signature}", date.0)
}

pub(crate) fn verify(key: &hmac::Key, text: &str, signed: &Signed<'_>, now: Millis) -> bool {
    let parts = text.split_once('.').and_then(|(date, signature)| {
        Some((date.parse::<u64>().ok()?, URL_SAFE_NO_PAD.decode(signature).ok()?))
    });
    parts.is_some_and(|(date, signature)| {
        date.abs_diff(now.0) <= LASTS && hmac::verify(key, &message(signed, date), &signature).is_ok()
    })
}

/// Derives the bootstrap token, which is the same on all members.
pub(crate) fn first(tokens: &hmac::Key) -> String {
    hex::encode(&hmac::sign(tokens, b"first administrator").as_ref()[..20])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn who_reads_the_file_signs_and_nobody_else() {
        let folder = tempfile::tempdir().unwrap();
        let own = begin(folder.path()).unwrap();
        let path = folder.path().join(COMMAND_LINE);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let signed = Signed { method: "POST", target: "/nacos/x?a=b", body: b"text" };
        let text = sign(&key(&path).unwrap(), &signed, Millis(1_000_000));
        let text = text.strip_prefix(SIGNED).unwrap();
        let counts = |signed: &Signed<'_>, now| verify(&own, text, signed, Millis(now));
        assert!(counts(&signed, 1_000_000) && counts(&signed, 1_050_000));
        assert!(!counts(&signed, 1_100_000) && !counts(&signed, 900_000));
        assert!(!counts(&Signed { body: b"other", ..signed }, 1_000_000));
        assert!(!counts(&Signed { target: "/nacos/y", ..signed }, 1_000_000));
        let other = begin(folder.path()).unwrap();
        assert!(!verify(&other, text, &signed, Millis(1_000_000)));
    }

    #[test]
    fn no_other_file_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let other = folder.path().join("id_rsa");
        std::fs::write(&other, format!("{BEGINNING}x")).unwrap();
        assert!(key(&other).is_err());
        let same_name = folder.path().join(COMMAND_LINE);
        std::fs::write(&same_name, "something else").unwrap();
        assert!(key(&same_name).is_err());
    }

    #[test]
    fn a_key_of_a_machine_is_found_by_its_digest() {
        let (key, digest) = new_key();
        assert_eq!(digest_of_key(&key), Some(digest));
        assert_eq!(digest_of_key("eyJhbGciOiJIUzI1NiJ9.a.b"), None);
    }
}
