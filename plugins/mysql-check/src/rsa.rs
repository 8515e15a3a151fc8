//! Password encryption with the server's RSA public key.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mysql_common::crypto::rsa::{GetRandom, Pkcs1OaepPadding, PublicKey};
use mysql_common::num_bigint::BigUint;

/// Accepted modulus sizes: 1024 to 8192 bits. Smaller keys are unsafe; larger ones make a check too slow.
const MODULUS_BYTES: std::ops::RangeInclusive<usize> = 128..=1024;
/// Padding overhead of OAEP with SHA-1, in bytes.
const OAEP_OVERHEAD: usize = 42;

/// XORs the NUL-terminated password with the challenge and encrypts it, as MySQL 8.0.5 and later expect.
pub(crate) fn encrypt_password(password: &[u8], nonce: &[u8], pem: &[u8]) -> Option<Vec<u8>> {
    let key = parse_pem(pem)?;
    let masked: Vec<u8> =
        password.iter().chain([&0]).zip(nonce.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect();
    if masked.len() + OAEP_OVERHEAD > key.num_octets() {
        return None;
    }
    key.encrypt_block(masked, Pkcs1OaepPadding::new(GetRandom)).ok()
}

/// Reads `-----BEGIN PUBLIC KEY-----` (PKCS #8) and `-----BEGIN RSA PUBLIC KEY-----` (PKCS #1).
fn parse_pem(pem: &[u8]) -> Option<PublicKey> {
    let text = std::str::from_utf8(pem).ok()?.trim_matches(['\0', ' ', '\r', '\n', '\t']);
    let (wrapped, body) = match between(text, "-----BEGIN PUBLIC KEY-----", "-----END PUBLIC KEY-----") {
        Some(body) => (true, body),
        None => (false, between(text, "-----BEGIN RSA PUBLIC KEY-----", "-----END RSA PUBLIC KEY-----")?),
    };
    let base64: Vec<u8> = body.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let der = STANDARD.decode(base64).ok()?;
    if wrapped { parse_spki(&der) } else { parse_pkcs1(&der) }
}

fn between<'a>(text: &'a str, begin: &str, end: &str) -> Option<&'a str> {
    text.split_once(begin)?.1.split_once(end).map(|(body, _)| body)
}

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const SEQUENCE: u8 = 0x30;

/// `SEQUENCE { algorithm, BIT STRING { key } }`
fn parse_spki(der: &[u8]) -> Option<PublicKey> {
    let (outer, _) = der_element(der, SEQUENCE)?;
    let (_algorithm, rest) = der_element(outer, SEQUENCE)?;
    let (bits, _) = der_element(rest, BIT_STRING)?;
    parse_pkcs1(bits.strip_prefix(&[0])?)
}

/// `SEQUENCE { modulus, exponent }`
fn parse_pkcs1(der: &[u8]) -> Option<PublicKey> {
    let (fields, _) = der_element(der, SEQUENCE)?;
    let (modulus, rest) = der_element(fields, INTEGER)?;
    let (exponent, _) = der_element(rest, INTEGER)?;
    let modulus = modulus.strip_prefix(&[0]).unwrap_or(modulus);
    let odd = modulus.last().is_some_and(|last| last & 1 == 1);
    let full = modulus.first().is_some_and(|first| *first >= 0x80);
    let is_valid = MODULUS_BYTES.contains(&modulus.len()) && odd && full && (1..=4).contains(&exponent.len());
    is_valid.then(|| PublicKey::new(BigUint::from_bytes_be(modulus), BigUint::from_bytes_be(exponent)))
}

/// Returns the content of a DER element with this tag, and the remaining input.
fn der_element(der: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (&found, rest) = der.split_first()?;
    let (&first, rest) = rest.split_first()?;
    let (length, rest) = match first {
        short @ 0..=0x7f => (usize::from(short), rest),
        0x81..=0x82 => {
            let (wide, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            (wide.iter().fold(0, |sum, &byte| sum << 8 | usize::from(byte)), rest)
        }
        _ => return None,
    };
    (found == tag).then_some(())?;
    rest.split_at_checked(length)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEM: &[u8] = include_bytes!("../tests/server.pub");

    #[test]
    fn password_is_encrypted_into_one_block() {
        let encrypted = encrypt_password(b"secret", &[7; 20], PEM).unwrap();
        assert_eq!(encrypted.len(), 256);
        assert_ne!(encrypt_password(b"secret", &[7; 20], PEM).unwrap(), encrypted, "the padding is random");
    }

    #[test]
    fn password_too_long_for_the_key_is_rejected() {
        assert!(encrypt_password(&[b'x'; 213], &[7; 20], PEM).is_some());
        assert!(encrypt_password(&[b'x'; 214], &[7; 20], PEM).is_none());
    }

    #[test]
    fn malformed_keys_do_not_panic() {
        for length in 0..PEM.len() {
            assert!(
                encrypt_password(b"secret", &[7; 20], &PEM[..length]).is_none() || length + 2 > PEM.len()
            );
        }
        let der = STANDARD.decode(
            between(std::str::from_utf8(PEM).unwrap(), "-----BEGIN PUBLIC KEY-----", "-----END")
                .unwrap()
                .replace('\n', ""),
        );
        let der = der.unwrap();
        for index in 0..der.len() {
            for value in [0, 1, 0x7f, 0x80, 0x82, 0xff] {
                let mut broken = der.clone();
                broken[index] = value;
                let text = STANDARD.encode(&broken);
                let pem = format!("-----BEGIN PUBLIC KEY-----\n{text}\n-----END PUBLIC KEY-----\n");
                let _ = encrypt_password(b"secret", &[7; 20], pem.as_bytes()); // any result is fine, but not a panic
            }
        }
    }
}
