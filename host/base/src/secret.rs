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
const SAMPLES: [&str; 10] = [
    "nacos",
    "admin",
    "administrator",
    "password",
    "123456",
    "12345678",
    "changeme",
    "root",
    "muster",
    // Nacos's manual, for `nacos.core.auth.plugin.nacos.token.secret.key`
    "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=",
];
/// Prefix of the default secret that Nacos shipped until 2.2.0, and of its variations.
const SHIPPED: &str = "SecretKey0123456789";

/// Returns whether `text` is a publicly known secret.
pub fn is_sample(text: &str) -> bool {
    text.starts_with(SHIPPED) || SAMPLES.iter().any(|sample| text.eq_ignore_ascii_case(sample))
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
pub fn variable(name: &str) -> Option<String> {
    std::env::var_os(name)?.into_string().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_manuals_print_is_no_secret() {
        let shipped = "SecretKey012345678901234567890123456789012345678901234567890123456789";
        assert!(["Nacos", SAMPLES[9], shipped].into_iter().all(is_sample));
        assert!(!is_sample("kept by the members"));
    }
}
