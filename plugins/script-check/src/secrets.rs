//! Keeps the secret from the script, which handles placeholders instead.
//!
//! They are replaced in what is sent. What is received is redacted, in case the target repeats the secret.

use crate::{PROBE, ScriptResult};

/// Maximum number of secrets per probe: the setting, and encodings of texts that contain it.
const MAX_SECRETS: usize = 32;
/// Shorter secrets are not redacted from responses, which they would corrupt. Source: the host's sealed secrets.
const MIN_REDACTED_BYTES: usize = 4;

/// The values behind the placeholders. The first is the setting.
#[derive(Default)]
pub(crate) struct Secrets(Vec<String>);

impl Secrets {
    pub(crate) fn new(secret: &str) -> Self {
        if secret.is_empty() {
            return Self::default();
        }
        // A target would repeat the second form in JSON.
        let quoted = serde_json::Value::from(secret).to_string();
        Self(vec![secret.to_owned(), quoted[1..quoted.len() - 1].to_owned()])
    }

    /// Returns a message or fact without secrets.
    pub(crate) fn redact_text(&self, text: &str) -> String {
        self.0.iter().rev().fold(text.to_owned(), |text, secret| text.replace(secret, "******"))
    }
}

fn placeholder(index: usize) -> String {
    format!("<secret-{index}>")
}

/// Returns the placeholder of the setting.
pub(crate) fn secret() -> ScriptResult<String> {
    let is_set = PROBE.with_borrow(|probe| !probe.secrets.0.is_empty());
    if is_set { Ok(placeholder(0)) } else { Err("the setting secret is not set".into()) }
}

/// Returns a placeholder for `value`.
pub(crate) fn conceal(value: String) -> ScriptResult<String> {
    PROBE.with_borrow_mut(|probe| {
        let secrets = &mut probe.secrets.0;
        if secrets.len() >= MAX_SECRETS {
            return Err("the secret is encoded too often".into());
        }
        secrets.push(value);
        Ok(placeholder(secrets.len() - 1))
    })
}

/// Replaces the placeholders with their values.
pub(crate) fn reveal(bytes: &[u8]) -> Vec<u8> {
    PROBE.with_borrow(|probe| {
        let secrets = probe.secrets.0.iter().enumerate();
        secrets.fold(bytes.to_vec(), |bytes, (index, secret)| {
            replace(&bytes, placeholder(index).as_bytes(), secret.as_bytes())
        })
    })
}

pub(crate) fn reveal_text(text: &str) -> String {
    String::from_utf8_lossy(&reveal(text.as_bytes())).into_owned()
}

/// Overwrites the secrets in received data, keeping its length.
pub(crate) fn redact(bytes: Vec<u8>) -> Vec<u8> {
    PROBE.with_borrow(|probe| {
        let secrets = probe.secrets.0.iter().rev().filter(|secret| secret.len() >= MIN_REDACTED_BYTES);
        secrets.fold(bytes, |bytes, secret| replace(&bytes, secret.as_bytes(), &vec![b'*'; secret.len()]))
    })
}

/// Returns the offset of the first `pattern`, which must not be empty.
pub(crate) fn find(bytes: &[u8], pattern: &[u8]) -> Option<usize> {
    bytes.windows(pattern.len()).position(|window| window[0] == pattern[0] && window == pattern)
}

fn replace(mut bytes: &[u8], pattern: &[u8], replacement: &[u8]) -> Vec<u8> {
    let mut replaced = Vec::with_capacity(bytes.len());
    while let Some(offset) = find(bytes, pattern) {
        replaced.extend_from_slice(&bytes[..offset]);
        replaced.extend_from_slice(replacement);
        bytes = &bytes[offset + pattern.len()..];
    }
    replaced.extend_from_slice(bytes);
    replaced
}
