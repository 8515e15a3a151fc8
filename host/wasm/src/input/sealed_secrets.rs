//! Sealed secrets, which a guest uses without seeing them. It receives the placeholder `${secret.KEY}`, and
//! the host substitutes the secret in request headers.
//!
//! Responses are redacted, since many servers echo what they receive. A malicious server can still leak the
//! secret in an unknown encoding, but it has the secret anyway.

use crate::input::redaction::Secrets;
use muster_core::plugin::{Descriptor, Settings};
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

const OPEN: &str = "${secret.";
const CLOSE: char = '}';
/// Minimum length of a secret that is redacted from responses. Shorter ones would match too much other text.
const SHORTEST: usize = 4;

/// The sealed settings of a plugin, each with its placeholder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sealed(Arc<BTreeMap<String, String>>);

impl Sealed {
    /// Seals the settings that the manifest names.
    ///
    /// # Errors
    /// Fails if a key is not a secret setting.
    pub(crate) fn new(keys: &[String], descriptor: &Descriptor) -> Result<Self, String> {
        let known = |key: &String| descriptor.secrets().any(|secret| secret == key);
        match keys.iter().find(|key| !known(key)) {
            Some(key) => Err(format!("grants.sealed-secrets: the plugin has no secret setting {key:?}")),
            None => Ok(Self(Arc::new(keys.iter().map(|key| (key.clone(), reference(key))).collect()))),
        }
    }

    /// Returns the placeholder for the setting `key`, or `None` if it is not sealed.
    pub(crate) fn told(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Returns whether all of the plugin's secrets are sealed.
    pub(crate) fn has_all(&self, descriptor: &Descriptor) -> bool {
        descriptor.secrets().all(|secret| self.0.contains_key(secret))
    }

    /// Returns the secret values for a call with these settings, or `None` if nothing is sealed.
    pub(crate) fn of_call(&self, settings: &Settings) -> Option<Box<Unsealed>> {
        if self.0.is_empty() {
            return None;
        }
        let value =
            |key: &String| Some((key.clone(), settings.get(key).filter(|value| !value.is_empty())?.clone()));
        let values = self.0.keys().filter_map(value).collect();
        Some(Box::new(Unsealed { values, sealed: self.clone(), secrets: OnceLock::new() }))
    }
}

/// Values of the sealed secrets for one call. Deliberately not `Debug`.
pub(crate) struct Unsealed {
    values: BTreeMap<String, String>,
    sealed: Sealed,
    /// Built on the first response.
    secrets: OnceLock<Secrets>,
}

/// A reference that cannot be resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NoSecret {
    /// The referenced key.
    pub(crate) key: String,
    /// The plugin may use the secret, but it is not set.
    pub(crate) is_granted: bool,
}

impl Unsealed {
    /// Returns the keys that the manifest names.
    pub(crate) fn keys(&self) -> Vec<String> {
        self.sealed.0.keys().cloned().collect()
    }

    /// Returns a redactor for the secrets that can have been sent. Multi-line values, such as certificates
    /// and keys, cannot be in a header.
    fn secrets(&self) -> &Secrets {
        let sendable = |value: &&String| value.len() >= SHORTEST && !value.contains(['\r', '\n']);
        self.secrets.get_or_init(|| Secrets::of(self.values.values().filter(sendable).cloned()))
    }

    /// Returns the length of the longest pattern that [`CallSecrets::redact`] searches for.
    pub(crate) fn longest(&self) -> usize {
        self.secrets().longest()
    }

    /// Returns `bytes` with all recognisable secrets redacted.
    pub(crate) fn strike(&self, bytes: &[u8]) -> Vec<u8> {
        self.secrets().strike(bytes)
    }

    /// Returns `text` with all recognisable secrets redacted.
    pub(crate) fn strike_text(&self, text: &str) -> String {
        self.secrets().strike_text(text)
    }
}

/// Replaces the secret references in `text` with their values.
///
/// # Errors
/// Returns [`MissingSecret`] for the first reference that cannot be resolved.
pub(crate) fn fill(unsealed: Option<&Unsealed>, text: &str) -> Result<String, NoSecret> {
    let mut filled = String::new();
    let mut rest = text;
    while let Some((before, from)) = rest.split_once(OPEN) {
        let Some((key, after)) = from.split_once(CLOSE) else { break };
        let value = unsealed.and_then(|unsealed| unsealed.values.get(key)).ok_or_else(|| NoSecret {
            key: key.to_owned(),
            is_granted: unsealed.is_some_and(|unsealed| unsealed.sealed.told(key).is_some()),
        })?;
        filled.push_str(before);
        filled.push_str(value);
        rest = after;
    }
    filled.push_str(rest);
    Ok(filled)
}

/// Returns the settings passed to the guest: with defaults filled in, and placeholders for sealed secrets.
pub(crate) fn lower<'a>(
    descriptor: &'a Descriptor,
    sealed: &'a Sealed,
    settings: &'a Settings,
) -> Vec<(&'a str, &'a str)> {
    let given =
        settings.iter().map(|(key, value)| (key.as_str(), sealed.told(key).unwrap_or(value.as_str())));
    let missing = descriptor.settings.iter().filter_map(|spec| {
        let default = spec.default.as_deref()?;
        (!settings.contains_key(&spec.key)).then_some((spec.key.as_str(), default))
    });
    given.chain(missing).collect()
}

fn reference(key: &str) -> String {
    format!("{OPEN}{key}{CLOSE}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::plugin::{SettingKind, SettingSpec};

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

    fn sealed(keys: &[&str]) -> Result<Sealed, String> {
        Sealed::new(&keys.iter().map(|key| (*key).to_owned()).collect::<Vec<_>>(), &descriptor())
    }

    #[test]
    fn only_a_secret_setting_can_be_sealed() {
        assert_eq!(sealed(&["token"]).unwrap().told("token"), Some("${secret.token}"));
        assert_eq!(sealed(&["token"]).unwrap().told("other"), None);
        assert!(sealed(&["path"]).unwrap_err().contains("\"path\""));
        assert!(sealed(&["absent"]).is_err());
        assert!(sealed(&["token", "other"]).unwrap().has_all(&descriptor()));
        assert!(!sealed(&["token"]).unwrap().has_all(&descriptor()));
    }

    #[test]
    fn a_reference_is_filled_and_nothing_else_is() {
        let settings = Settings::from([("token".into(), "s3cret".into()), ("other".into(), "seen".into())]);
        let unsealed = sealed(&["token"]).unwrap().of_call(&settings).unwrap();
        let filled = |text| fill(Some(&unsealed), text);
        assert_eq!(filled("Bearer ${secret.token}"), Ok("Bearer s3cret".into()));
        assert_eq!(filled("${secret.token}${secret.token}"), Ok("s3crets3cret".into()));
        assert_eq!(filled("${secret.token"), Ok("${secret.token".into()));
        assert_eq!(filled("plain"), Ok("plain".into()));
        let missing = |key: &str, is_granted| Err(NoSecret { key: key.into(), is_granted });
        assert_eq!(
            filled("${secret.other}"),
            missing("other", false),
            "a secret that is not sealed is not substituted"
        );
        assert_eq!(filled("${secret.}"), missing("", false));
        assert_eq!(fill(None, "${secret.token}"), missing("token", false));
        let without = sealed(&["token"]).unwrap().of_call(&Settings::new()).unwrap();
        assert_eq!(fill(Some(&without), "${secret.token}"), missing("token", true));
    }

    #[test]
    fn only_what_can_have_been_sent_is_struck_out() {
        let key = "-----BEGIN PRIVATE KEY-----\nMC4C\n-----END PRIVATE KEY-----".to_owned();
        let settings = Settings::from([("token".into(), "s3cret".into()), ("other".into(), key.clone())]);
        let unsealed = sealed(&["token", "other"]).unwrap().of_call(&settings).unwrap();
        assert_eq!(unsealed.strike_text("it is s3cret"), "it is ******");
        assert_eq!((unsealed.strike_text(&key), unsealed.longest()), (key, 12));
    }

    #[test]
    fn a_secret_that_refers_to_a_secret_is_just_text() {
        let settings =
            Settings::from([("token".into(), "${secret.other}".into()), ("other".into(), "x".into())]);
        let unsealed = sealed(&["token", "other"]).unwrap().of_call(&settings).unwrap();
        assert_eq!(fill(Some(&unsealed), "${secret.token}"), Ok("${secret.other}".into()));
    }
}
