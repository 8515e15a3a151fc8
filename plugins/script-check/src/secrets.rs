//! Keeps the secret from the script, which handles placeholders instead.
//!
//! They are replaced in what is sent. A target may repeat the secret, so messages and facts are redacted.
//! What is received is not: a weak password may be an ordinary word of the response.

use crate::{PROBE, ScriptResult};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use regex_lite::Regex;
use rhai::Dynamic;

/// Maximum number of secrets per probe: the setting, and encodings and digests of texts that contain it.
const MAX_SECRETS: usize = 128;
const MASK: &str = "******";

/// The values behind the placeholders. The first is the setting.
#[derive(Default)]
pub(crate) struct Secrets(Vec<String>);

impl Secrets {
    pub(crate) fn new(secret: &str) -> Self {
        Self(if secret.is_empty() { Vec::new() } else { vec![secret.to_owned()] })
    }

    /// Returns a message or fact without secrets.
    pub(crate) fn redact_text(&self, text: &str) -> String {
        let text = self.0.iter().rev().fold(text.to_owned(), |text, secret| text.replace(secret, MASK));
        let secret = self.0.first().filter(|secret| text.len() >= secret.len());
        match secret.and_then(|secret| Regex::new(&any_spelling(secret)).ok()) {
            Some(spellings) => spellings.replace_all(&text, MASK).into_owned(),
            None => text,
        }
    }
}

/// Returns a pattern for `secret` in either case, in hexadecimal or with
/// any character escaped as in JSON, HTML or a URL.
fn any_spelling(secret: &str) -> String {
    let spell = |letter: char| match regex_lite::escape(&letter.to_string()) {
        plain if letter.is_ascii_alphanumeric() => plain,
        plain => format!(r"(?:\\*{plain}|(?:\\+u[0-9a-f]{{4}})+|\\+[nrt]|&#?\w+;|(?:%[0-9a-f]{{2}})+|\+)"),
    };
    // Rhai prints a blob in groups of hexadecimal digits.
    let in_hex: Vec<_> = secret.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("(?i){}|{}", secret.chars().map(spell).collect::<String>(), in_hex.join(" ?"))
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

/// Masks the usual spellings of a digest of the secret, from which a weak one could be guessed.
pub(crate) fn mask_digest(digest: &[u8]) -> ScriptResult<()> {
    let as_blob = Dynamic::from_blob(digest.to_vec()).to_string();
    let in_base64 = STANDARD_NO_PAD.encode(digest);
    let in_url = in_base64.replace('+', "%2B").replace('/', "%2F");
    let spellings = [hex::encode(digest), hex::encode_upper(digest), in_base64, in_url, as_blob];
    spellings.into_iter().try_for_each(|spelling| conceal(spelling).map(drop))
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
