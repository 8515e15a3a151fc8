//! Plugin trust settings, against which `muster-trust` verifies signatures.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fmt;
use std::str::FromStr;

/// Prefix of every public key, including those in signatures.
const SCHEME: &str = "ed25519:";
const MAX_NAME_CHARS: usize = 64;

/// Policy for plugins without a trusted signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsignedPolicy {
    /// Reject the plugin.
    Deny,
    /// Accept it and log a warning.
    Warn,
    /// Accept it. Only on a standalone node, and only from its plugin directory.
    Allow,
}

/// An Ed25519 public key, written `ed25519:BASE64`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey(pub [u8; 32]);

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}", STANDARD.encode(self.0))
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Error for a malformed public key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a public key must be \"ed25519:\" and 44 characters of base64, as printed by `muster plugin keygen`"
)]
pub struct KeyError;

impl FromStr for PublicKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let bytes = STANDARD.decode(text.strip_prefix(SCHEME).ok_or(KeyError)?).map_err(|_| KeyError)?;
        bytes.try_into().map(Self).map_err(|_| KeyError)
    }
}

/// A trusted public key with its name: `ed25519:BASE64 name`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustKey {
    /// The key.
    pub key: PublicKey,
    /// Display name; may be empty.
    pub name: String,
}

impl FromStr for TrustKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let text = text.trim();
        let (key, name) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let name = name.trim();
        if name.chars().count() > MAX_NAME_CHARS || name.chars().any(char::is_control) {
            return Err(KeyError);
        }
        Ok(Self { key: key.parse()?, name: name.to_owned() })
    }
}

impl fmt::Display for TrustKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.key.fmt(f)?;
        if self.name.is_empty() { Ok(()) } else { write!(f, " {}", self.name) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_parsed_with_its_name_and_other_text_is_refused() {
        for text in ["", "ed25519:", "ed25519:AAAA", "rsa:AAAA", "ed25519:!!!"] {
            assert_eq!(text.parse::<TrustKey>(), Err(KeyError), "{text}");
        }
        let key: TrustKey =
            "ed25519:PUAXw+hDiVqStwqnTRt+vJyYLM8uxJaMwM1V8Sr0Zgw=  the team ".parse().unwrap();
        assert_eq!(key.name, "the team");
        assert_eq!(key.to_string(), "ed25519:PUAXw+hDiVqStwqnTRt+vJyYLM8uxJaMwM1V8Sr0Zgw= the team");
    }
}
