//! What can be shown by who can read a file of the node: the command line on its machine signs its requests with one, and another
//! one makes the first administrator. Both are for the user that the node runs as, and for nobody else.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_core::Millis;
use muster_protocols::access::{SIGNED, Signed};
use ring::digest::{SHA256, digest};
use ring::hmac;
use std::io;
use std::path::{Path, PathBuf};

/// What the command line signs with; made anew at each start.
pub const COMMAND_LINE: &str = "command-line.key";
/// What makes the first administrator; there until there is one.
pub const FIRST: &str = "first-administrator.token";
/// How the first of them begins, so that no other file is taken for it.
const BEGINNING: &str = "muster-command-line-";
/// How keys of machines begin.
const OF_MACHINE: &str = "muster-key-";
/// How long a signature counts, in milliseconds, before and after it was made.
const LASTS: u64 = 60_000;

/// 32 random bytes as text.
pub(crate) fn drawn() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

/// A key of a machine, and what is kept of it.
pub(crate) fn new_key() -> (String, String) {
    let key = format!("{OF_MACHINE}{}", drawn());
    let digest = hex::encode(digest(&SHA256, key.as_bytes()));
    (key, digest)
}

/// What is kept of a key of a machine; none for a text that is none.
pub(crate) fn digest_of_key(text: &str) -> Option<String> {
    text.starts_with(OF_MACHINE).then(|| hex::encode(digest(&SHA256, text.as_bytes())))
}

/// Writes a file that only its owner can read.
///
/// # Errors
/// Why it cannot be written.
pub(crate) fn write(folder: &Path, name: &str, text: &str) -> io::Result<PathBuf> {
    let path = folder.join(name);
    atomic_file::write(&path, format!("{text}\n").as_bytes(), PRIVATE, Fsync::Never)?;
    Ok(path)
}

/// A new file for the command line, and the key in it.
pub(crate) fn begin(folder: &Path) -> io::Result<hmac::Key> {
    let text = format!("{BEGINNING}{}", drawn());
    write(folder, COMMAND_LINE, &text)?;
    Ok(hmac::Key::new(hmac::HMAC_SHA256, text.as_bytes()))
}

/// What a request is signed with by who can read the file at `path`, which the node itself names. Only a file of that name which
/// begins as ours do is looked at: whoever answers in place of a node learns nothing of others.
///
/// # Errors
/// Why it cannot be read.
pub fn key(path: &Path) -> io::Result<hmac::Key> {
    let wrong = || io::Error::other("it is no key of a node");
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

/// The value of `Authorization` for a request. Whoever reads it on its way can do that one thing once more, within a minute, and
/// nothing else.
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

/// What makes the first administrator: the same text on all members, known to who can read a file of any of them.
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
