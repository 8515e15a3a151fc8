//! Requests that the local CLI signs with the node's key file.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_core::Millis;
use ring::digest::{SHA256, digest};
use ring::hmac;

/// File name of the CLI signing key, which is regenerated at every start.
pub const CLI_KEY_FILE: &str = "command-line.key";
/// Prefix of the CLI key, so that no other file is mistaken for it.
pub const CLI_KEY_PREFIX: &str = "muster-command-line-";
/// Prefix of an API key, which tells it from a login token.
pub const API_KEY_PREFIX: &str = "muster-key-";
/// The `Authorization` scheme of requests signed with the node's CLI key.
pub const SIGNATURE_SCHEME: &str = "Muster ";
/// Maximum difference between a signature's timestamp and the current time, in either direction.
const MAX_SIGNATURE_SKEW_MS: u64 = 60_000;

/// The parts of a request that a signature covers.
#[derive(Clone, Copy)]
pub struct SignedRequest<'a> {
    /// The HTTP method.
    pub method: &'a str,
    /// Path and query.
    pub target: &'a str,
    /// The request body.
    pub body: &'a [u8],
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

/// Returns whether `text`, the `Authorization` value without its scheme, is a recent signature
/// of the request.
pub fn verify(key: &hmac::Key, text: &str, signed: &SignedRequest<'_>, now: Millis) -> bool {
    let parts = text.split_once('.').and_then(|(date, signature)| {
        Some((date.parse::<u64>().ok()?, URL_SAFE_NO_PAD.decode(signature).ok()?))
    });
    parts.is_some_and(|(date, signature)| {
        date.abs_diff(now.0) <= MAX_SIGNATURE_SKEW_MS
            && hmac::verify(key, &signing_input(signed, date), &signature).is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_is_bound_to_key_request_and_time() {
        let key = hmac::Key::new(hmac::HMAC_SHA256, b"one");
        let signed = SignedRequest { method: "POST", target: "/nacos/x?a=b", body: b"text" };
        let text = sign(&key, &signed, Millis(1_000_000));
        let text = text.strip_prefix(SIGNATURE_SCHEME).unwrap();
        let is_valid = |signed: &SignedRequest<'_>, now| verify(&key, text, signed, Millis(now));
        assert!(is_valid(&signed, 1_000_000) && is_valid(&signed, 1_050_000));
        assert!(!is_valid(&signed, 1_100_000) && !is_valid(&signed, 900_000));
        assert!(!is_valid(&SignedRequest { body: b"other", ..signed }, 1_000_000));
        assert!(!is_valid(&SignedRequest { target: "/nacos/y", ..signed }, 1_000_000));
        let other = hmac::Key::new(hmac::HMAC_SHA256, b"other");
        assert!(!verify(&other, text, &signed, Millis(1_000_000)));
    }
}
