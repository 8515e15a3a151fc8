//! Sealed secrets, which a guest uses without seeing them. It receives the placeholder `${secret.KEY}`, and
//! the host substitutes the secret in request headers.
//!
//! Responses are redacted, since many servers echo what they receive. A malicious server can still leak the
//! secret in an unknown encoding, but it has the secret anyway.

use crate::input::redaction::{MIN_REDACTED_LEN, SecretRedactor};
use muster_core::verdicts::plugin::{Descriptor, Settings};
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

const REFERENCE_PREFIX: &str = "${secret.";
const REFERENCE_SUFFIX: char = '}';

/// The sealed settings of a plugin, each with its placeholder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SealedSecrets(Arc<BTreeMap<String, String>>);

impl SealedSecrets {
    /// Seals the settings that the manifest names.
    ///
    /// # Errors
    /// Fails if a key is not a secret setting.
    pub(crate) fn new(keys: &[String], descriptor: &Descriptor) -> Result<Self, String> {
        let is_secret = |key: &String| descriptor.secrets().any(|secret| secret == key);
        match keys.iter().find(|key| !is_secret(key)) {
            Some(key) => Err(format!("grants.sealed-secrets: the plugin has no secret setting {key:?}")),
            None => Ok(Self(Arc::new(keys.iter().map(|key| (key.clone(), reference(key))).collect()))),
        }
    }

    /// Returns the placeholder for the setting `key`, or `None` if it is not sealed.
    pub(crate) fn placeholder(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Returns whether all of the plugin's secrets are sealed.
    pub(crate) fn covers_all(&self, descriptor: &Descriptor) -> bool {
        descriptor.secrets().all(|secret| self.0.contains_key(secret))
    }

    /// Returns the secret values for a call with these settings, or `None` if nothing is sealed.
    pub(crate) fn for_call(&self, settings: &Settings) -> Option<Box<CallSecrets>> {
        if self.0.is_empty() {
            return None;
        }
        let value =
            |key: &String| Some((key.clone(), settings.get(key).filter(|value| !value.is_empty())?.clone()));
        let values = self.0.keys().filter_map(value).collect();
        Some(Box::new(CallSecrets { values, sealed: self.clone(), redactor: OnceLock::new() }))
    }
}

/// Values of the sealed secrets for one call. Deliberately not `Debug`.
pub(crate) struct CallSecrets {
    values: BTreeMap<String, String>,
    sealed: SealedSecrets,
    /// Built on the first response.
    redactor: OnceLock<SecretRedactor>,
}

/// A reference that cannot be resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MissingSecret {
    /// The referenced key.
    pub(crate) key: String,
    /// The plugin may use the secret, but it is not set.
    pub(crate) is_granted: bool,
}

impl CallSecrets {
    /// Returns the keys that the manifest names.
    pub(crate) fn keys(&self) -> Vec<String> {
        self.sealed.0.keys().cloned().collect()
    }

    /// Returns a redactor for the secrets that can have been sent. Multi-line values, such as certificates
    /// and keys, cannot be in a header.
    fn redactor(&self) -> &SecretRedactor {
        let sendable = |value: &&String| value.len() >= MIN_REDACTED_LEN && !value.contains(['\r', '\n']);
        self.redactor.get_or_init(|| SecretRedactor::new(self.values.values().filter(sendable).cloned()))
    }

    /// Returns the length of the longest pattern that [`CallSecrets::redact`] searches for.
    pub(crate) fn max_pattern_len(&self) -> usize {
        self.redactor().max_pattern_len()
    }

    /// Returns `bytes` with all recognisable secrets redacted.
    pub(crate) fn redact(&self, bytes: &[u8]) -> Vec<u8> {
        self.redactor().redact(bytes)
    }

    /// Returns `text` with all recognisable secrets redacted.
    pub(crate) fn redact_text(&self, text: &str) -> String {
        self.redactor().redact_text(text)
    }
}

/// Replaces the secret references in `text` with their values.
///
/// # Errors
/// Returns [`MissingSecret`] for the first reference that cannot be resolved.
pub(crate) fn substitute(secrets: Option<&CallSecrets>, text: &str) -> Result<String, MissingSecret> {
    let mut substituted = String::new();
    let mut rest = text;
    while let Some((before, tail)) = rest.split_once(REFERENCE_PREFIX) {
        let Some((key, after)) = tail.split_once(REFERENCE_SUFFIX) else { break };
        let value = secrets.and_then(|secrets| secrets.values.get(key)).ok_or_else(|| MissingSecret {
            key: key.to_owned(),
            is_granted: secrets.is_some_and(|secrets| secrets.sealed.placeholder(key).is_some()),
        })?;
        substituted.push_str(before);
        substituted.push_str(value);
        rest = after;
    }
    substituted.push_str(rest);
    Ok(substituted)
}

/// Returns the settings passed to the guest: with defaults filled in, and placeholders for sealed secrets.
pub(crate) fn guest_settings<'a>(
    descriptor: &'a Descriptor,
    sealed: &'a SealedSecrets,
    settings: &'a Settings,
) -> Vec<(&'a str, &'a str)> {
    let provided =
        settings.iter().map(|(key, value)| (key.as_str(), sealed.placeholder(key).unwrap_or(value.as_str())));
    let missing = descriptor.settings.iter().filter_map(|spec| {
        let default = spec.default.as_deref()?;
        (!settings.contains_key(&spec.key)).then_some((spec.key.as_str(), default))
    });
    provided.chain(missing).collect()
}

fn reference(key: &str) -> String {
    format!("{REFERENCE_PREFIX}{key}{REFERENCE_SUFFIX}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::verdicts::plugin::{SettingKind, SettingSpec};

    fn descriptor() -> Descriptor {
        let spec = |key: &str, kind| SettingSpec {
            key: key.into(),
            kind,
            required: false,
            default: None,
            summary: String::new(),
        };
        let settings = vec![
            spec("path", SettingKind::Text),
            spec("token", SettingKind::Secret),
            spec("other", SettingKind::Secret),
        ];
        Descriptor { name: "x".into(), version: "1.0.0".into(), summary: String::new(), settings }
    }

    fn sealed(keys: &[&str]) -> Result<SealedSecrets, String> {
        SealedSecrets::new(&keys.iter().map(|key| (*key).to_owned()).collect::<Vec<_>>(), &descriptor())
    }

    #[test]
    fn only_a_secret_setting_can_be_sealed() {
        assert_eq!(sealed(&["token"]).unwrap().placeholder("token"), Some("${secret.token}"));
        assert_eq!(sealed(&["token"]).unwrap().placeholder("other"), None);
        assert!(sealed(&["path"]).unwrap_err().contains("\"path\""));
        assert!(sealed(&["absent"]).is_err());
        assert!(sealed(&["token", "other"]).unwrap().covers_all(&descriptor()));
        assert!(!sealed(&["token"]).unwrap().covers_all(&descriptor()));
    }

    #[test]
    fn only_sealed_references_are_substituted() {
        let settings = Settings::from([("token".into(), "s3cret".into()), ("other".into(), "seen".into())]);
        let secrets = sealed(&["token"]).unwrap().for_call(&settings).unwrap();
        let substituted = |text| substitute(Some(&secrets), text);
        assert_eq!(substituted("Bearer ${secret.token}"), Ok("Bearer s3cret".into()));
        assert_eq!(substituted("${secret.token}${secret.token}"), Ok("s3crets3cret".into()));
        assert_eq!(substituted("${secret.token"), Ok("${secret.token".into()));
        assert_eq!(substituted("plain"), Ok("plain".into()));
        let missing = |key: &str, is_granted| Err(MissingSecret { key: key.into(), is_granted });
        assert_eq!(
            substituted("${secret.other}"),
            missing("other", false),
            "a secret that is not sealed is not substituted"
        );
        assert_eq!(substituted("${secret.}"), missing("", false));
        assert_eq!(substitute(None, "${secret.token}"), missing("token", false));
        let unset = sealed(&["token"]).unwrap().for_call(&Settings::new()).unwrap();
        assert_eq!(substitute(Some(&unset), "${secret.token}"), missing("token", true));
    }

    #[test]
    fn only_sendable_secrets_are_redacted() {
        let key = "-----BEGIN PRIVATE KEY-----\nMC4C\n-----END PRIVATE KEY-----".to_owned();
        let settings = Settings::from([("token".into(), "s3cret".into()), ("other".into(), key.clone())]);
        let secrets = sealed(&["token", "other"]).unwrap().for_call(&settings).unwrap();
        assert_eq!(secrets.redact_text("it is s3cret"), "it is ******");
        assert_eq!((secrets.redact_text(&key), secrets.max_pattern_len()), (key, 12));
    }

    #[test]
    fn substitution_is_not_recursive() {
        let settings =
            Settings::from([("token".into(), "${secret.other}".into()), ("other".into(), "x".into())]);
        let secrets = sealed(&["token", "other"]).unwrap().for_call(&settings).unwrap();
        assert_eq!(substitute(Some(&secrets), "${secret.token}"), Ok("${secret.other}".into()));
    }
}
