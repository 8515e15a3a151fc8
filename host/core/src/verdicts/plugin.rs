//! Domain types exchanged with plugins.

use crate::base::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// Settings of a plugin, flattened to text.
pub type Settings = BTreeMap<String, String>;

/// Caps on the `[limits]` of a manifest. `None` accepts the manifest's value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PluginLimitCaps {
    /// Bytes of linear memory.
    pub memory: Option<u64>,
    /// CPU time of one call.
    pub cpu: Option<Duration>,
    /// Connections that one check may open.
    pub connections: Option<u32>,
    /// Bytes that one check may send and receive together.
    pub traffic: Option<u64>,
}

/// A checker's conclusion about its target.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Hash,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
    strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Outcome {
    /// Healthy.
    Passed,
    /// Healthy, with a warning for operators.
    Warning,
    /// Counts towards the failure threshold.
    Failed,
    /// Marks the instance unhealthy immediately.
    FailedNow,
    /// No conclusion; health is unchanged.
    Inconclusive,
}

impl Outcome {
    /// Returns whether the target is healthy, with or without a warning.
    pub const fn is_pass(self) -> bool {
        matches!(self, Self::Passed | Self::Warning)
    }

    /// Returns whether the target has failed.
    pub const fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::FailedNow)
    }

    /// Returns the stable name used in metrics, logs and the CLI.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The result of a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Effect on health.
    pub outcome: Outcome,
    /// Stable dotted code, at most 64 bytes.
    pub code: String,
    /// Human-readable message, at most 256 bytes.
    pub message: String,
    /// Observations about the target, at most 16 pairs.
    pub facts: Vec<(String, String)>,
}

impl Verdict {
    /// Creates a verdict that the host issues itself, without facts.
    pub fn from_host(outcome: Outcome, code: &str, message: impl Into<String>) -> Self {
        Self { outcome, code: code.to_owned(), message: message.into(), facts: Vec::new() }
    }
}

/// The target of a health check.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Target {
    /// Literal address, or the host name the instance was registered with.
    pub address: String,
    /// Port to check.
    pub port: u16,
    /// Namespace id.
    pub namespace: String,
    /// Group of the service.
    pub group: String,
    /// Bare service name.
    pub service: String,
    /// Cluster of the instance.
    pub cluster: String,
    /// The instance's metadata, overlay included.
    pub metadata: Vec<(String, String)>,
}

/// A server that a member lookup found.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FoundMember {
    /// IP address or host name.
    pub address: String,
    /// `None` means the main port setting.
    pub port: Option<u16>,
    /// Arbitrary key/value pairs.
    pub metadata: Vec<(String, String)>,
}

/// The response of a member lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LookupResponse {
    /// A new list.
    Changed {
        /// The servers.
        members: Vec<FoundMember>,
        /// Opaque state passed to the next call, at most 4 KiB.
        cookie: Vec<u8>,
        /// Delay before the next lookup.
        next: Millis,
        /// The DNS query for IPv6 addresses failed, so members with one may be missing.
        lacks_ipv6: bool,
    },
    /// No change; holds the delay before the next lookup.
    Unchanged(Millis),
}

/// The response of a push filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The whole list.
    All,
    /// Strictly ascending, valid indices into the list.
    Only(Vec<u32>),
}

/// The kinds of plugin, one world each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PluginKind {
    /// Checks one instance.
    HealthCheck,
    /// Finds the servers of the cluster.
    MemberLookup,
    /// Narrows a list for one subscriber.
    PushFilter,
    /// Delivers events to an external system.
    EventHook,
    /// Checks a configuration before it is stored.
    ConfigValidator,
}

impl PluginKind {
    /// All kinds.
    pub const ALL: [Self; 5] =
        [Self::HealthCheck, Self::MemberLookup, Self::PushFilter, Self::EventHook, Self::ConfigValidator];

    /// Returns the kind whose WIT world has this name.
    pub fn from_world(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.world() == name)
    }

    /// Returns the name of its WIT world, which is also its `kind` in a manifest.
    pub const fn world(self) -> &'static str {
        match self {
            Self::HealthCheck => "health-check",
            Self::MemberLookup => "member-lookup",
            Self::PushFilter => "push-filter",
            Self::EventHook => "event-hook",
            Self::ConfigValidator => "config-validator",
        }
    }

    /// Returns [`Self::world`] with its indefinite article, for messages.
    pub fn with_article(self) -> String {
        format!("{} {}", if self == Self::EventHook { "an" } else { "a" }, self.world())
    }
}

/// Schema of one plugin setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingSpec {
    /// Name of the setting.
    pub key: String,
    /// Value type.
    pub kind: SettingKind,
    /// Whether it must be given.
    pub required: bool,
    /// Default value.
    pub default: Option<String>,
    /// Human-readable description.
    pub summary: String,
}

impl SettingSpec {
    /// Returns a plausible valid value.
    fn sample_value(&self, secret: &str) -> String {
        match &self.kind {
            SettingKind::Text if self.key.contains("url") => "http://127.0.0.1:1/".into(),
            SettingKind::Text => "x".into(),
            SettingKind::Integer(low, high) => (*low).max(1).min(*high).to_string(),
            SettingKind::Boolean => "false".into(),
            SettingKind::Choice(choices) => choices.first().cloned().unwrap_or_default(),
            SettingKind::Secret => secret.into(),
        }
    }
}

/// Value type of a setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingKind {
    /// Any text.
    Text,
    /// A whole number within inclusive bounds.
    Integer(i32, i32),
    /// `true` or `false`
    Boolean,
    /// One of these words.
    Choice(Vec<String>),
    /// A reference to a secret of the node.
    Secret,
}

/// A validation error in a plugin's settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("setting '{key}': {message}")]
pub struct SettingError {
    /// The setting.
    pub key: String,
    /// The problem and the expected value.
    pub message: String,
}

/// A plugin's self-description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Descriptor {
    /// Name that selects the plugin.
    pub name: String,
    /// Its own version.
    pub version: String,
    /// One-line description.
    pub summary: String,
    /// Supported settings.
    pub settings: Vec<SettingSpec>,
}

impl Descriptor {
    /// Validates `settings` against the schema without calling the plugin. Returns all unknown keys, missing
    /// keys and type errors.
    pub fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        let unknown =
            settings.keys().filter(|key| !self.settings.iter().any(|s| s.key == **key)).map(|key| {
                let known: Vec<&str> = self.settings.iter().map(|s| s.key.as_str()).collect();
                let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
                SettingError {
                    key: key.clone(),
                    message: format!("{} has no such setting; it has: {known}", self.name),
                }
            });
        let invalid = self.settings.iter().filter_map(|spec| {
            let message = match settings.get(&spec.key) {
                None if spec.required && spec.default.is_none() => "is required".to_owned(),
                None => return None,
                Some(text) => spec.kind.validation_error(text)?,
            };
            Some(SettingError { key: spec.key.clone(), message })
        });
        unknown.chain(invalid).collect()
    }

    /// Fills in sample values for missing required settings, and `secret` for missing secrets.
    pub fn with_samples(&self, mut settings: Settings, secret: &str) -> Settings {
        for spec in &self.settings {
            let is_needed = spec.kind == SettingKind::Secret || (spec.required && spec.default.is_none());
            if is_needed {
                settings.entry(spec.key.clone()).or_insert_with(|| spec.sample_value(secret));
            }
        }
        settings
    }

    /// Returns `settings` with defaults filled in.
    pub fn with_defaults(&self, settings: &Settings) -> Settings {
        let mut complete = settings.clone();
        for spec in &self.settings {
            if let Some(default) = &spec.default {
                complete.entry(spec.key.clone()).or_insert_with(|| default.clone());
            }
        }
        complete
    }

    /// Returns the keys that hold secrets.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        self.settings.iter().filter(|s| s.kind == SettingKind::Secret).map(|s| s.key.as_str())
    }
}

impl SettingKind {
    fn validation_error(&self, text: &str) -> Option<String> {
        match self {
            Self::Text | Self::Secret => None,
            Self::Integer(low, high) => match text.parse::<i32>() {
                Ok(number) if (low..=high).contains(&&number) => None,
                _ => Some(format!("must be a whole number from {low} to {high}, is {text:?}")),
            },
            Self::Boolean => {
                (!matches!(text, "true" | "false")).then(|| format!("must be true or false, is {text:?}"))
            }
            Self::Choice(choices) => (!choices.iter().any(|choice| choice == text))
                .then(|| format!("must be one of {}, is {text:?}", choices.join(", "))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn descriptor() -> Descriptor {
        let spec = |key: &str, kind, required, default: Option<&str>| SettingSpec {
            key: key.into(),
            kind,
            required,
            default: default.map(Into::into),
            summary: String::new(),
        };
        Descriptor {
            name: "X".into(),
            version: "0.1.0".into(),
            summary: String::new(),
            settings: vec![
                spec("n", SettingKind::Integer(1, 5), false, Some("3")),
                spec("must", SettingKind::Text, true, None),
                spec("flag", SettingKind::Boolean, false, None),
            ],
        }
    }

    fn validate(pairs: &[(&str, &str)]) -> Vec<String> {
        let settings = pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        descriptor().validate(&settings).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn settings_are_validated_against_the_schema() {
        assert_eq!(validate(&[("must", "x"), ("n", "5"), ("flag", "true")]), [""; 0]);
        assert_eq!(validate(&[]), ["setting 'must': is required"]);
        assert_eq!(
            validate(&[("must", ""), ("n", "6")]),
            ["setting 'n': must be a whole number from 1 to 5, is \"6\""]
        );
        assert_eq!(
            validate(&[("must", ""), ("pth", "/")]),
            ["setting 'pth': X has no such setting; it has: n, must, flag"]
        );
    }

    #[test]
    fn defaults_fill_only_what_is_missing() {
        let settings = Settings::from([("must".into(), "x".into())]);
        assert_eq!(descriptor().with_defaults(&settings)["n"], "3");
        let settings = Settings::from([("n".into(), "4".into())]);
        assert_eq!(descriptor().with_defaults(&settings)["n"], "4");
    }
}
