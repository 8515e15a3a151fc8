//! The `NAME.sig` file: a version line, then one line per signature with its public key.

use super::key::{SigningKey, verify};
use super::statement::PackageStatement;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_settings::trust::PublicKey;
use std::fmt;

/// The first line.
const VERSION: &str = "muster plugin signature v1";
/// Maximum number of signatures in a file. Several allow key rotation and co-signing.
pub const MAX_SIGNATURES: usize = 16;
/// Maximum size of a signature file.
pub(super) const MAX_SIGNATURE_FILE_BYTES: usize = 4 << 10;

/// A signature and its public key.
#[derive(Clone, PartialEq, Eq)]
pub struct Signature {
    /// The signer's public key.
    pub key: PublicKey,
    bytes: [u8; 64],
}

impl Signature {
    /// Returns whether the signature is valid for `statement`.
    pub fn verifies(&self, statement: &PackageStatement) -> bool {
        verify(&self.key, statement.bytes(), &self.bytes)
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Signature({})", self.key)
    }
}

/// Error parsing a signature file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    /// The version line is missing or unsupported.
    #[error("its first line is not \"{VERSION}\"")]
    Version,
    /// A line is malformed.
    #[error("line {0} is not a key and a signature, `ed25519:… …`")]
    Line(usize),
    /// The file has no signatures.
    #[error("it contains no signature")]
    Empty,
    /// The file has too many signatures.
    #[error("it contains more than {MAX_SIGNATURES} signatures")]
    TooMany,
    /// A key occurs twice.
    #[error("line {0}: duplicate key")]
    DuplicateKey(usize),
}

/// The signatures of a file; never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signatures(Vec<Signature>);

impl Signatures {
    /// Parses a signature file.
    ///
    /// # Errors
    /// See [`SignatureError`].
    pub fn parse(text: &[u8]) -> Result<Self, SignatureError> {
        let text = std::str::from_utf8(text).map_err(|_| SignatureError::Version)?;
        let mut lines = text.lines().enumerate();
        if lines.next().is_none_or(|(_, first)| first != VERSION) {
            return Err(SignatureError::Version);
        }
        let mut all: Vec<Signature> = Vec::new();
        for (index, line) in lines {
            let signature = parse_line(line).ok_or(SignatureError::Line(index + 1))?;
            if all.iter().any(|other| other.key == signature.key) {
                return Err(SignatureError::DuplicateKey(index + 1));
            }
            if all.len() == MAX_SIGNATURES {
                return Err(SignatureError::TooMany);
            }
            all.push(signature);
        }
        if all.is_empty() { Err(SignatureError::Empty) } else { Ok(Self(all)) }
    }

    /// Signs `statement` with `key`, keeping those of `others` that are still valid.
    pub fn sign(key: &SigningKey, statement: &PackageStatement, others: Option<Self>) -> Self {
        let added = Signature { key: key.public(), bytes: key.sign(statement.bytes()) };
        let others = others.map_or_else(Vec::new, |others| others.0);
        let retained = others
            .into_iter()
            .filter(|signature| signature.key != added.key && signature.verifies(statement));
        Self(retained.take(MAX_SIGNATURES - 1).chain([added.clone()]).collect())
    }

    /// Returns an iterator over the signatures.
    pub fn iter(&self) -> impl Iterator<Item = &Signature> {
        self.0.iter()
    }
}

impl fmt::Display for Signatures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{VERSION}")?;
        self.0
            .iter()
            .try_for_each(|signature| writeln!(f, "{} {}", signature.key, STANDARD.encode(signature.bytes)))
    }
}

fn parse_line(line: &str) -> Option<Signature> {
    let (key, signature) = line.split_once(' ')?;
    let bytes = STANDARD.decode(signature).ok()?.try_into().ok()?;
    Some(Signature { key: key.parse().ok()?, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> SigningKey {
        let directory = tempfile::tempdir().unwrap();
        SigningKey::create(&directory.path().join(name)).unwrap()
    }

    #[test]
    fn signatures_round_trip_and_match_only_the_signed_bytes() {
        let (one, two) = (key("one"), key("two"));
        let statement = PackageStatement::new(b"wasm", b"manifest");
        let first = Signatures::sign(&one, &statement, None);
        let both = Signatures::sign(&two, &statement, Some(first));
        let parsed = Signatures::parse(both.to_string().as_bytes()).unwrap();
        assert_eq!(parsed, both);
        assert_eq!(parsed.iter().map(|one| one.key).collect::<Vec<_>>(), [one.public(), two.public()]);
        assert!(parsed.iter().all(|one| one.verifies(&statement)));
        for other in
            [PackageStatement::new(b"wasn", b"manifest"), PackageStatement::new(b"wasm", b"manifest ")]
        {
            assert!(!parsed.iter().any(|one| one.verifies(&other)));
            let resigned = Signatures::sign(&one, &other, Some(parsed.clone()));
            assert_eq!(resigned.iter().count(), 1, "signatures of other content are dropped");
        }
    }

    #[test]
    fn malformed_signature_files_are_rejected() {
        let statement = PackageStatement::new(b"", b"");
        let good = Signatures::sign(&key("one"), &statement, None).to_string();
        let line = good.lines().nth(1).unwrap();
        let parse_error = |text: &str| Signatures::parse(text.as_bytes()).unwrap_err();
        assert_eq!(parse_error(""), SignatureError::Version);
        assert_eq!(parse_error(&good.replace("v1", "v2")), SignatureError::Version);
        assert_eq!(parse_error(VERSION), SignatureError::Empty);
        assert_eq!(parse_error(&format!("{VERSION}\n{line}\nx")), SignatureError::Line(3));
        assert_eq!(parse_error(&format!("{VERSION}\n{line}\n{line}")), SignatureError::DuplicateKey(3));
        assert_eq!(parse_error(&good.replace("ed25519", "ed448")), SignatureError::Line(2));
        assert_eq!(Signatures::parse(&[0xff]), Err(SignatureError::Version));
    }
}
