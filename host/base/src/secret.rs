//! Secret strings and their sources.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// A string that is redacted in `Debug` and `Display` output.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Arc<str>);

impl Secret {
    /// Wraps `text`.
    pub fn new(text: &str) -> Self {
        Self(text.into())
    }

    /// Returns the secret value.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(hidden)")
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("hidden")
    }
}

/// Secrets that appear in manuals, images and commonly copied settings.
const WELL_KNOWN_SECRETS: [&str; 10] = [
    "nacos",
    "admin",
    "administrator",
    "password",
    "123456",
    "12345678",
    "changeme",
    "root",
    "muster",
    // From the Nacos manual, for `nacos.core.auth.plugin.nacos.token.secret.key`.
    "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=",
];
/// Prefix of the default secret that Nacos shipped until 2.2.0, and of its variations.
const NACOS_DEFAULT_PREFIX: &str = "SecretKey0123456789";

/// Returns whether `text` is a publicly known secret.
pub fn is_well_known(text: &str) -> bool {
    text.starts_with(NACOS_DEFAULT_PREFIX)
        || WELL_KNOWN_SECRETS.iter().any(|sample| text.eq_ignore_ascii_case(sample))
}

/// Source of a secret. Its `Debug` output never contains the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretSource {
    /// A literal in the settings.
    Value(Secret),
    /// The content of a file, without the newline at its end.
    File(PathBuf),
    /// The value of an environment variable.
    Variable(String),
}

/// Returns an environment variable, if it is set and valid UTF-8.
pub fn env_var(name: &str) -> Option<String> {
    std::env::var_os(name)?.into_string().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documented_secrets_are_well_known() {
        let shipped = "SecretKey012345678901234567890123456789012345678901234567890123456789";
        assert!(["Nacos", WELL_KNOWN_SECRETS[9], shipped].into_iter().all(is_well_known));
        assert!(!is_well_known("kept by the members"));
    }
}
