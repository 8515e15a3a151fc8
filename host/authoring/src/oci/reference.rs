//! OCI references: `REGISTRY/REPOSITORY[:TAG][@sha256:HEX]`.

use muster_trust::sha256;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// `sha256:` and 64 lower-case hex digits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct OciDigest(String);

impl OciDigest {
    /// Computes the digest of `bytes`.
    pub(crate) fn compute(bytes: &[u8]) -> Self {
        Self(format!("sha256:{}", sha256(bytes)))
    }

    /// Returns the hex digits.
    pub(crate) fn hex(&self) -> &str {
        self.0.strip_prefix("sha256:").unwrap_or(&self.0)
    }
}

impl TryFrom<String> for OciDigest {
    type Error = ReferenceError;

    fn try_from(text: String) -> Result<Self, ReferenceError> {
        let is_hex =
            |hex: &str| hex.len() == 64 && hex.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        match text.strip_prefix("sha256:") {
            Some(hex) if is_hex(hex) => Ok(Self(text)),
            _ => Err(ReferenceError::Digest(text)),
        }
    }
}

impl From<OciDigest> for String {
    fn from(digest: OciDigest) -> Self {
        digest.0
    }
}

impl fmt::Display for OciDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Error parsing a reference.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ReferenceError {
    /// The registry host is missing or invalid.
    #[error("{0:?} has no registry host; expected HOST[:PORT]/REPOSITORY[:TAG][@sha256:HEX]")]
    Registry(String),
    /// The repository is invalid.
    #[error("invalid repository {0:?}: use lower-case letters and digits, separated by . _ - or /")]
    Repository(String),
    /// The tag is invalid.
    #[error("invalid tag {0:?}: use at most 128 letters, digits and . _ -, not starting with . or -")]
    Tag(String),
    /// The digest is invalid.
    #[error("invalid digest {0:?}: expected sha256: and 64 lower-case hex digits")]
    Digest(String),
}

/// The location of an artifact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OciReference {
    /// `host` or `host:port`.
    pub registry: String,
    /// The repository, such as `team/plugin`.
    pub repository: String,
    /// A mutable tag.
    pub tag: Option<String>,
    /// The digest that pins the artifact.
    pub digest: Option<OciDigest>,
}

impl FromStr for OciReference {
    type Err = ReferenceError;

    /// Source: OCI distribution specification 1.1, "Pulling manifests".
    fn from_str(text: &str) -> Result<Self, ReferenceError> {
        let bare = text.strip_prefix("oci://").unwrap_or(text);
        let (name, digest) = match bare.split_once('@') {
            Some((name, digest)) => (name, Some(OciDigest::try_from(digest.to_owned())?)),
            None => (bare, None),
        };
        let no_registry = || ReferenceError::Registry(text.to_owned());
        let (registry, path) = name.split_once('/').ok_or_else(no_registry)?;
        // Docker would treat any other first component as a Docker Hub namespace.
        let is_host = registry.contains(['.', ':']) || registry == "localhost";
        if !is_host || registry.parse::<http::uri::Authority>().is_err() || registry.contains('@') {
            return Err(no_registry());
        }
        let (repository, tag) = match path.split_once(':') {
            Some((repository, tag)) => (repository, Some(tag.to_owned())),
            None => (path, None),
        };
        if repository.len() > 255 || !repository.split('/').all(is_path_component) {
            return Err(ReferenceError::Repository(repository.to_owned()));
        }
        if let Some(tag) = tag.as_ref().filter(|tag| !is_tag(tag)) {
            return Err(ReferenceError::Tag(tag.clone()));
        }
        Ok(Self { registry: registry.to_owned(), repository: repository.to_owned(), tag, digest })
    }
}

impl fmt::Display for OciReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.registry, self.repository)?;
        self.tag.iter().try_for_each(|tag| write!(f, ":{tag}"))?;
        self.digest.iter().try_for_each(|digest| write!(f, "@{digest}"))
    }
}

/// Returns whether `part` is a valid repository path component.
fn is_path_component(part: &str) -> bool {
    let is_word_byte = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let ends = [part.bytes().next(), part.bytes().last()];
    ends.into_iter().all(|end| end.is_some_and(is_word_byte))
        && part.bytes().all(|byte| is_word_byte(byte) || matches!(byte, b'.' | b'_' | b'-'))
}

fn is_tag(tag: &str) -> bool {
    let is_word_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    tag.len() <= 128
        && tag.bytes().next().is_some_and(is_word_byte)
        && tag.bytes().all(|byte| is_word_byte(byte) || matches!(byte, b'.' | b'-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reference_round_trips() {
        let digest = OciDigest::compute(b"").to_string();
        for text in ["ghcr.io/team/probe", "localhost:5000/probe:1.0", "127.0.0.1:5000/a/b-c_d.e:v1"] {
            assert_eq!(text.parse::<OciReference>().unwrap().to_string(), text);
            let pinned = format!("{text}@{digest}");
            assert_eq!(pinned.parse::<OciReference>().unwrap().to_string(), pinned);
        }
        let parsed: OciReference = "oci://localhost:5000/probe:1".parse().unwrap();
        assert_eq!((parsed.registry.as_str(), parsed.repository.as_str()), ("localhost:5000", "probe"));
        assert_eq!(parsed.tag.as_deref(), Some("1"));
    }

    #[test]
    fn invalid_references_are_rejected() {
        use ReferenceError as Error;
        let parse_error = |text: &str| text.parse::<OciReference>().unwrap_err();
        for text in ["probe", "team/probe:1", "user@host.io/x", "a b.c/x", "/x"] {
            assert!(matches!(parse_error(text), Error::Registry(_) | Error::Digest(_)), "{text}");
        }
        for text in ["a.b/Probe", "a.b/", "a.b/x//y", "a.b/-x", "a.b/../x"] {
            assert!(matches!(parse_error(text), Error::Repository(_)), "{text}");
        }
        assert!(matches!(parse_error("a.b/x:"), Error::Tag(_)));
        assert!(matches!(parse_error("a.b/x:.y"), Error::Tag(_)));
        assert!(matches!(parse_error("a.b/x@sha256:AB"), Error::Digest(_)));
    }
}
