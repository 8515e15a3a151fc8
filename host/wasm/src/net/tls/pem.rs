//! Lenient PEM parsing. Accepts bundles, surrounding text, CRLF, indentation and a literal `\n` from
//! single-line variables. Errors never include the input.

use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

/// Maximum input size. The bundle of all public CAs is smaller.
const MAX_PEM_BYTES: usize = 512 << 10;

/// Parses all certificates in `text`; there must be at least one.
///
/// # Errors
/// Returns a message to print after the setting's name.
pub(super) fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = normalize(text)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    match found {
        Ok(found) if found.is_empty() => {
            Err("contains no certificate: expected -----BEGIN CERTIFICATE-----".to_owned())
        }
        Ok(found) => Ok(found),
        Err(_) => Err("contains a truncated or corrupt certificate".to_owned()),
    }
}

/// Parses the first private key in `text`.
///
/// # Errors
/// See [`certificates`].
pub(super) fn key(text: &str) -> Result<PrivateKeyDer<'static>, String> {
    let text = normalize(text)?;
    if text.contains("ENCRYPTED") {
        return Err("contains a key with a passphrase: decrypt it with `openssl pkey -in FILE`".to_owned());
    }
    let found = PrivateKeyDer::pem_slice_iter(text.as_bytes()).next();
    found
        .ok_or_else(|| "contains no private key: expected -----BEGIN PRIVATE KEY-----".to_owned())?
        .map_err(|_| "contains a truncated or corrupt key".to_owned())
}

fn normalize(text: &str) -> Result<String, String> {
    if text.len() > MAX_PEM_BYTES {
        return Err(format!("exceeds {} KiB", MAX_PEM_BYTES >> 10));
    }
    Ok(text.replace("\\n", "\n").lines().flat_map(|line| [line.trim(), "\n"]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: &str = include_str!("../../../tests/plugins/tls/ec-sec1-both.pem");
    const RSA: &str = include_str!("../../../tests/plugins/tls/rsa-text.pem");
    const RSA_KEY: &str = include_str!("../../../tests/plugins/tls/rsa-pkcs1.key");

    #[test]
    fn pem_is_parsed_in_common_layouts() {
        let escaped = RSA.replace('\n', "\\n");
        let crlf = RSA.replace('\n', "\r\n");
        let indented = RSA.replace('\n', "\n  ");
        for text in [RSA, &escaped, &crlf, &indented] {
            assert_eq!(certificates(text).unwrap(), certificates(RSA).unwrap());
        }
        assert_eq!(certificates(&[RSA, BOTH, RSA_KEY].concat()).unwrap().len(), 2);
        assert!(matches!(key(BOTH).unwrap(), PrivateKeyDer::Sec1(_)));
        assert!(matches!(key(RSA_KEY).unwrap(), PrivateKeyDer::Pkcs1(_)));
        assert!(matches!(
            key(include_str!("../../../tests/plugins/tls/key.pem")).unwrap(),
            PrivateKeyDer::Pkcs8(_)
        ));
    }

    #[test]
    fn errors_do_not_reveal_the_input() {
        let truncated = &RSA_KEY[..RSA_KEY.len() / 2];
        let broken = RSA_KEY.replace("-----BEGIN RSA", "-----BEGIN RSA PRIVATE KEY Marked-Secret-");
        for text in [truncated, &broken, RSA, "", "Marked-Secret"] {
            let reason = key(text).unwrap_err();
            assert!(!reason.contains("Marked") && reason.starts_with("contains "), "{reason}");
        }
        assert!(
            key(include_str!("../../../tests/plugins/tls/encrypted.key")).unwrap_err().contains("passphrase")
        );
        assert!(certificates(&"x".repeat(MAX_PEM_BYTES + 1)).unwrap_err().contains("512 KiB"));
    }
}
