//! Lasting failures of plugins, as a member reports them in its status.

use crate::Millis;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// The kind of plugin that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[serde(rename_all = "lowercase")]
pub enum FailureKind {
    /// A member lookup.
    Lookup,
    /// A health check.
    Check,
    /// A push filter.
    Filter,
    /// An event hook.
    Hook,
}

/// Consecutive failures for one subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[serde(rename_all = "camelCase")]
pub struct PluginFailure {
    /// The kind of plugin.
    pub kind: FailureKind,
    /// Plugin name.
    pub plugin: String,
    /// Error code of the latest failure.
    pub code: String,
    /// Its message.
    pub message: String,
    /// Namespace of the service, for a check or filter.
    pub namespace_id: Option<String>,
    /// Group of the service.
    pub group_name: Option<String>,
    /// Name of the service.
    pub service_name: Option<String>,
    /// The instance, subscriber or hook.
    pub target: Option<String>,
    /// Number of consecutive failures.
    pub count: u64,
    /// Date of the first.
    #[schemars(with = "u64")]
    pub since: Millis,
    /// Date of the latest.
    #[schemars(with = "u64")]
    pub last: Millis,
}

impl PluginFailure {
    /// Returns the service as `NAMESPACE/GROUP/NAME`.
    pub fn service(&self) -> Option<String> {
        let (namespace, group) = self.namespace_id.as_ref().zip(self.group_name.as_ref())?;
        Some(format!("{namespace}/{group}/{}", self.service_name.as_ref()?))
    }
}

/// The lasting failures of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct LastingFailures {
    /// Their number, including those that are not listed.
    pub total: usize,
    /// The oldest of each kind.
    #[serde(deserialize_with = "known_failures")]
    pub items: Vec<PluginFailure>,
}

/// Skips the failures whose kind only a newer release knows.
fn known_failures<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<PluginFailure>, D::Error> {
    let items = Vec::<Value>::deserialize(deserializer)?;
    Ok(items.iter().filter_map(|item| PluginFailure::deserialize(item).ok()).collect())
}
