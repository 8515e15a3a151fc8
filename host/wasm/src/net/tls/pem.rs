//! Certificates and keys as people have them: several in a text, with other text around them, lines that end as on Windows or
//! are indented, and `\n` where a variable had no place for lines. What is said of them never repeats them.

use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

/// Bytes of a text: all public authorities are less.
const MOST: usize = 512 << 10;

/// All certificates of a text; at least one.
///
/// # Errors
/// What is wrong with the text, to be said after its name.
pub(super) fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = tidy(text)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    match found {
        Ok(found) if found.is_empty() => {
            Err("holds no certificate: it begins with -----BEGIN CERTIFICATE-----".to_owned())
        }
        Ok(found) => Ok(found),
        Err(_) => Err("holds a certificate that was cut or changed".to_owned()),
    }
}

/// The first private key of a text.
///
/// # Errors
/// As [`certificates`].
pub(super) fn key(text: &str) -> Result<PrivateKeyDer<'static>, String> {
    let text = tidy(text)?;
    if text.contains("ENCRYPTED") {
        return Err("holds a key with a passphrase: `openssl pkey -in FILE` writes it without".to_owned());
    }
    let found = PrivateKeyDer::pem_slice_iter(text.as_bytes()).next();
    found
        .ok_or_else(|| "holds no private key: it begins with -----BEGIN PRIVATE KEY-----".to_owned())?
        .map_err(|_| "holds a key that was cut or changed".to_owned())
}

fn tidy(text: &str) -> Result<String, String> {
    if text.len() > MOST {
        return Err(format!("has more than {} KiB", MOST >> 10));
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
    fn whatever_stands_around_them_they_are_found() {
        let in_a_variable = RSA.replace('\n', "\\n");
        let of_windows = RSA.replace('\n', "\r\n");
        let indented = RSA.replace('\n', "\n  ");
        for text in [RSA, &in_a_variable, &of_windows, &indented] {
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
    fn what_is_wrong_is_said_without_showing_it() {
        let cut = &RSA_KEY[..RSA_KEY.len() / 2];
        let broken = RSA_KEY.replace("-----BEGIN RSA", "-----BEGIN RSA PRIVATE KEY Marked-Secret-");
        for text in [cut, &broken, RSA, "", "Marked-Secret"] {
            let why = key(text).unwrap_err();
            assert!(!why.contains("Marked") && why.starts_with("holds "), "{why}");
        }
        assert!(
            key(include_str!("../../../tests/plugins/tls/encrypted.key")).unwrap_err().contains("passphrase")
        );
        assert!(certificates(&"x".repeat(MOST + 1)).unwrap_err().contains("512 KiB"));
    }
}
