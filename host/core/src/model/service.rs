//! Stored service metadata: protection threshold, selector, metadata and service cluster settings.

use crate::model::instance::Metadata;
use crate::verdicts::facts::KEY_SINGLE_PRIMARY;
use crate::verdicts::readiness::{HOLD_BACK, KEY_READINESS, Readiness};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Metadata key of a service. With the value `true`, the service stays while it has no instances.
pub const KEY_KEEP: &str = "muster.keep";
/// Service metadata key. If `true`, the service is idle rather than down while it has no instances.
pub const KEY_MAY_BE_EMPTY: &str = "muster.may-be-empty";
/// Service metadata key. Limits [`KEY_MAY_BE_EMPTY`] to a service that has become empty by this time, in
/// milliseconds since the Unix epoch, so that a retirement hides no crash of providers that return.
pub const KEY_EMPTY_BY: &str = "muster.may-be-empty.by";
/// Service metadata key: when [`KEY_MAY_BE_EMPTY`] was last declared, in milliseconds since the Unix epoch.
pub const KEY_RETIRED_AT: &str = "muster.may-be-empty.at";

/// Metadata key of a service cluster: whether its check probes instances that are registered in a batch.
pub const KEY_BATCHES: &str = "muster.check.batches";

/// Metadata key of a service cluster. With the value `true`, its check omits and spares failing instances
/// as a binding does.
pub const KEY_HIDE_FAILING: &str = "muster.check.hide-failing";

/// Stored service metadata. Its presence enables the selector and the protection threshold (Nacos
/// `ServiceUtil`).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ServiceMetadata {
    /// Whether the service holds ephemeral instances.
    #[serde(default)]
    pub ephemeral: bool,
    /// Protection threshold, 0.0 to 1.0; a negative value counts as 0.
    #[serde(default)]
    pub protect_threshold: f32,
    /// Arbitrary key/value pairs.
    #[serde(default)]
    pub metadata: Metadata,
    /// Filters instances per subscriber.
    #[serde(default)]
    pub selector: Selector,
    /// Settings of named clusters; a cluster without an entry has [`ClusterSettings::default`].
    #[serde(default)]
    pub clusters: BTreeMap<String, ClusterSettings>,
    /// The entry of `clusters` before its last change. Releases before 0.6.0 did not record it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub previous: BTreeMap<String, Option<ClusterSettings>>,
}

impl ServiceMetadata {
    /// Returns whether the service stays when it has no instances.
    pub fn is_kept(&self) -> bool {
        self.metadata.get(KEY_KEEP) == Some("true")
    }

    /// Returns whether the cluster keeps a record of its primary: it declares a single one, or one of its own
    /// checks follows the replication.
    pub fn records_primary(&self) -> bool {
        match self.metadata.get(KEY_SINGLE_PRIMARY) {
            Some(declared) => declared == "true",
            None => self.clusters.values().any(|own| own.checker.follows_replication()),
        }
    }
}

/// A rule that filters instances by attributes of the subscriber.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Selector {
    /// No filtering.
    #[default]
    None,
    /// Label equality through a CMDB; without one it filters nothing.
    Label {
        /// The original expression.
        expression: String,
        /// The label names that must be equal.
        labels: Vec<String>,
    },
}

/// Why a selector was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    /// No selector of that name.
    #[error("not match any type of selector!")]
    UnknownType,
    /// Not `CONSUMER.label.x = PROVIDER.label.x [& …]`.
    #[error("parse expression failed!")]
    Expression,
}

impl Selector {
    /// Parses a selector of type `kind`. Only `label` uses the expression.
    ///
    /// # Errors
    /// Returns a [`SelectorError`] with Nacos's message.
    pub fn parse(kind: &str, expression: &str) -> Result<Self, SelectorError> {
        match kind {
            "none" | "" => Ok(Self::None),
            "label" => {
                let labels = expression.split('&').map(parse_label).collect::<Option<Vec<_>>>();
                let labels = labels.ok_or(SelectorError::Expression)?;
                Ok(Self::Label { expression: expression.to_owned(), labels })
            }
            _ => Err(SelectorError::UnknownType),
        }
    }
}

/// Returns the label of a term `CONSUMER.label.x = PROVIDER.label.x`, or `None` unless both sides name the
/// same label.
fn parse_label(term: &str) -> Option<String> {
    let (left, right) = term.split_once('=')?;
    let consumer = left.trim().strip_prefix("CONSUMER.label.")?;
    let provider = right.trim().strip_prefix("PROVIDER.label.")?;
    (!consumer.is_empty() && consumer == provider).then(|| consumer.to_owned())
}

/// Settings of one cluster of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClusterSettings {
    /// Port to check unless `use_instance_port` is set. Source: Nacos `ClusterMetadata` (80).
    pub check_port: u16,
    /// Check each instance at its own port.
    pub use_instance_port: bool,
    /// The checker and its settings.
    pub checker: CheckerSettings,
    /// Arbitrary key/value pairs.
    #[serde(default)]
    pub metadata: Metadata,
}

impl ClusterSettings {
    /// Returns the port to check, or `None` for that of each instance.
    pub fn port(&self) -> Option<u16> {
        (!self.use_instance_port).then_some(self.check_port)
    }

    /// Sets the port to check.
    #[must_use]
    pub fn with_port(self, port: Option<u16>) -> Self {
        Self { check_port: port.unwrap_or(self.check_port), use_instance_port: port.is_none(), ..self }
    }

    /// Returns whether [`KEY_HIDE_FAILING`] is set.
    pub fn hides_failing(&self) -> bool {
        self.metadata.get(KEY_HIDE_FAILING) == Some("true")
    }

    /// Sets or removes [`KEY_HIDE_FAILING`].
    #[must_use]
    pub fn with_hide_failing(self, hides: bool) -> Self {
        let others = self.metadata.iter().filter(|(key, _)| *key != KEY_HIDE_FAILING);
        Self { metadata: others.chain(hides.then_some((KEY_HIDE_FAILING, "true"))).collect(), ..self }
    }

    /// Returns the value of [`KEY_HIDE_FAILING`].
    pub fn hide_failing(&self) -> Option<bool> {
        self.metadata.get(KEY_HIDE_FAILING)?.parse().ok()
    }

    /// Returns the value of [`KEY_READINESS`].
    pub fn readiness(&self) -> Readiness {
        Readiness::from_value(self.metadata.get(KEY_READINESS))
    }

    /// Adds the options of a first check that are not set: it holds back newcomers, and hides failures.
    #[must_use]
    pub fn with_default_options(self) -> Self {
        let defaults = [(KEY_READINESS, HOLD_BACK), (KEY_HIDE_FAILING, "true")];
        let defaults = defaults.into_iter().filter(|_| !self.checker.is_none());
        Self { metadata: defaults.chain(self.metadata.iter()).collect(), ..self }
    }

    /// Sets a metadata key, unless `value` is `None`.
    #[must_use]
    pub fn with_flag(self, key: &str, value: Option<bool>) -> Self {
        let pair = value.map(|value| (key, if value { "true" } else { "false" }));
        Self { metadata: self.metadata.iter().chain(pair).collect(), ..self }
    }

    /// Returns the value of [`KEY_BATCHES`].
    pub fn batches(&self) -> Option<bool> {
        self.metadata.get(KEY_BATCHES)?.parse().ok()
    }

    /// Sets [`KEY_BATCHES`], unless `batches` is `None`.
    #[must_use]
    pub fn with_batches(self, batches: Option<bool>) -> Self {
        self.with_flag(KEY_BATCHES, batches)
    }
}

impl Default for ClusterSettings {
    fn default() -> Self {
        Self {
            check_port: 80,
            use_instance_port: true,
            checker: CheckerSettings::default(),
            metadata: Metadata::new(),
        }
    }
}

/// The `healthChecker` object: its type, and its other fields flattened to text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CheckerSettings {
    /// Plugin name: `TCP`, `HTTP`, `MYSQL`, `NONE` or a custom one.
    pub kind: String,
    /// The other fields of the object.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
}

/// The setting of a database check that selects its rules for replication.
pub const SETTING_REPLICATION: &str = "replication";
/// Its value in a new check, which implies a record of the primary.
pub const FOLLOW_REPLICATION: &str = "follow";
/// The checker types that have [`SETTING_REPLICATION`].
pub const DATABASE_CHECKERS: [&str; 3] = ["MYSQL", "POSTGRES", "REDIS"];

impl CheckerSettings {
    /// Returns whether it is a database check that can tell a primary from its replicas.
    /// With a `cmd`, `MYSQL` only imitates Nacos unless it has another mode.
    pub fn can_follow_replication(&self) -> bool {
        let setting =
            |name: &str| self.settings.get(name).map(|text| text.trim()).filter(|text| !text.is_empty());
        let imitates_nacos = setting("mode").map_or(setting("cmd").is_some(), |mode| mode == "nacos");
        DATABASE_CHECKERS.contains(&self.kind.as_str()) && !imitates_nacos
    }

    /// Returns whether it is a database check that does.
    pub fn follows_replication(&self) -> bool {
        self.settings.get(SETTING_REPLICATION).is_some_and(|value| value == FOLLOW_REPLICATION)
            && self.can_follow_replication()
    }
}

/// The checker type that never checks. Source: Nacos `HealthCheckType.NONE`.
pub const NO_CHECKER: &str = "NONE";

/// Maximum size of a checker's JSON, which is passed to every probe.
pub const MAX_CHECKER_BYTES: usize = 16 << 10;

/// A checker exceeds [`MAX_CHECKER_BYTES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the check is too large: its script and other settings may have {MAX_CHECKER_BYTES} bytes as JSON")]
pub struct CheckerTooLarge;

impl Default for CheckerSettings {
    fn default() -> Self {
        Self { kind: "TCP".into(), settings: BTreeMap::new() }
    }
}

impl CheckerSettings {
    /// Returns whether health checks are disabled.
    pub fn is_none(&self) -> bool {
        self.kind == NO_CHECKER
    }

    /// Returns it as the parameter `healthChecker`.
    pub fn to_json(&self) -> String {
        let mut fields = self.settings.clone();
        fields.insert("type".into(), self.kind.clone());
        serde_json::json!(fields).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n028_default_cluster_settings_are_tcp_port_80_and_the_instance_port() {
        let settings = ClusterSettings::default();
        assert_eq!(
            (settings.checker.kind.as_str(), settings.check_port, settings.use_instance_port),
            ("TCP", 80, true)
        );
    }

    #[test]
    fn n123_unknown_selector_type_is_rejected_with_the_nacos_message() {
        let error = Selector::parse("zone", "").unwrap_err();
        assert_eq!(error.to_string(), "not match any type of selector!");
    }

    #[test]
    fn n124_label_expressions_need_the_same_label_on_both_sides() {
        let good = Selector::parse(
            "label",
            "CONSUMER.label.zone = PROVIDER.label.zone & CONSUMER.label.a=PROVIDER.label.a",
        );
        assert!(matches!(good, Ok(Selector::Label { labels, .. }) if labels == ["zone", "a"]));
        for bad in ["", "zone=zone", "CONSUMER.label.a = PROVIDER.label.b", "CONSUMER.label.=PROVIDER.label."]
        {
            assert_eq!(
                Selector::parse("label", bad).unwrap_err().to_string(),
                "parse expression failed!",
                "{bad}"
            );
        }
    }
}
