//! The health checks of service clusters.

use super::{InstanceParams, Pairs};
use crate::common::ServiceParams;
use crate::plugins::PluginSetting;
use muster_core::checks::named_check;
use serde_json::{Map, Value};

types! {
    /// Replace the health check and metadata of a service cluster.
    pub struct UpdateServiceCluster {
        #[serde(flatten)]
        pub service: ServiceParams,
        pub cluster_name: String,
        pub check_port: u16,
        /// Check the port of each instance instead of `checkPort`.
        pub use_instance_port4_check: bool,
        /// A JSON object with `type` and the settings. `******` keeps a stored secret.
        pub health_checker: String,
        /// A JSON object. The keys `muster.check.*` set the check's interval, timeout and thresholds, and
        /// whether it hides failing instances.
        pub metadata: Option<String>,
        /// The `version` of `/v3/admin/muster/services/detail`. If it has changed, the response is 409.
        pub expected_version: Option<String>,
        /// Also remove the `muster.*` keys that `metadata` omits. `expectedVersion` implies it.
        #[serde(default)]
        pub replace_metadata: bool,
    }

    /// Validate a health checker without storing it.
    ///
    /// Needs write access to the service.
    pub struct ValidateCheck {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// Default: `DEFAULT`.
        pub cluster_name: Option<String>,
        /// A JSON object with `type` and the settings.
        pub health_checker: String,
    }

    pub struct ValidatedCheck {
        /// Whether the checker equals the stored one.
        pub stored: bool,
        /// Always true. Without it, the commands of 0.10.0 give a first check no default options.
        #[serde(default)]
        pub supports_readiness: bool,
        /// Likely mistakes in the settings. Absent if there are none.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<String>,
    }

    /// Remove the stored settings of a service cluster, so that its named or default check applies.
    pub struct RemoveCheck {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// Default: `DEFAULT`.
        pub cluster_name: Option<String>,
    }

    /// Undo the last change of the stored settings of a service cluster.
    pub struct UndoCheck {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// Default: `DEFAULT`.
        pub cluster_name: Option<String>,
    }

    /// List the health checks with the descriptions of their settings.
    pub struct ListCheckTypes {
        pub namespace_id: Option<String>,
        pub group_name: Option<String>,
        /// The service whose rules give `defaultTiming`. Without it, only the rules for all services apply.
        pub service_name: Option<String>,
        /// Default: `DEFAULT`.
        pub cluster_name: Option<String>,
        /// Gives the `defaultTiming` of a check with `readiness`.
        pub readiness: Option<bool>,
        /// Gives the `defaultTiming` of a check that hides failing instances.
        pub hide_failing: Option<bool>,
    }

    pub struct CheckType {
        pub name: String,
        pub summary: String,
        pub settings: Vec<PluginSetting>,
        /// The keys of the settings that the caller may not use, because they need an administrator.
        pub forbidden: Vec<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub default_timing: Option<DefaultCheckTiming>,
    }

    /// The timing of a check that does not set its own.
    pub struct DefaultCheckTiming {
        pub min_interval_millis: u64,
        pub max_interval_millis: u64,
        pub timeout_millis: u64,
        pub rise: u32,
        pub fall: u32,
    }

    /// List the checker types with their default settings.
    pub struct ListCheckers {}

    /// Set the health of a persistent instance whose checker is `NONE`.
    pub struct SetInstanceHealth {
        #[serde(flatten)]
        pub instance: InstanceParams,
        pub healthy: bool,
    }

    /// The effective check of a service cluster.
    #[schemars(rename = "CheckState")]
    pub struct EffectiveCheck {
        pub cluster_name: String,
        pub health_checker: HealthChecker,
        /// `null` for the port of each instance.
        pub port: Option<u16>,
        pub metadata: Pairs,
        pub source: CheckSource,
        /// The facts that are published as instance metadata.
        pub facts: Vec<String>,
        /// The facts that are exported as metrics.
        pub metrics: Vec<String>,
        /// Whether it has `--readiness`. With the metadata `muster.check.readiness=hold-back`, it holds back
        /// new instances too.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub readiness: bool,
        /// The protection threshold of its binding, which applies if that of the service is 0.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub protect_threshold: Option<f64>,
    }

    /// The type of a checker, and its settings. Secrets are `******`.
    /// A service shows only the type of a named check. Only its state has the settings of a bound one.
    pub struct HealthChecker {
        #[serde(rename = "type")]
        pub kind: String,
        #[serde(flatten)]
        pub settings: Map<String, Value>,
    }

    /// Where the check of a service cluster comes from.
    pub struct CheckSource {
        pub kind: CheckSourceKind,
        /// The name of the named check.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub name: Option<String>,
        /// The scope of the binding, or of the rule that binds the named check.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub rule: Option<String>,
        /// The named check that would apply without the one from the API.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub overrides: Option<String>,
    }
}

codes! {
    pub enum CheckSourceKind {
        Api,
        Binding,
        Named,
        Default,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}

impl EffectiveCheck {
    /// Returns whether it was set through the API.
    pub fn is_stored(&self) -> bool {
        self.source.kind == CheckSourceKind::Api
    }

    pub fn kind(&self) -> &str {
        &self.health_checker.kind
    }
}

impl From<named_check::CheckSource> for CheckSource {
    fn from(source: named_check::CheckSource) -> Self {
        let default = Self { kind: CheckSourceKind::Default, name: None, rule: None, overrides: None };
        match source {
            named_check::CheckSource::Api { overrides } => {
                Self { kind: CheckSourceKind::Api, overrides, ..default }
            }
            named_check::CheckSource::Named { name, rule } => {
                Self { kind: CheckSourceKind::Named, name: Some(name), rule: Some(rule), ..default }
            }
            named_check::CheckSource::Binding { scope } => {
                Self { kind: CheckSourceKind::Binding, rule: Some(scope), ..default }
            }
            named_check::CheckSource::Default => default,
        }
    }
}
