//! A service with its checks and instances, as the CLI reads it.

use super::{EffectiveCheck, InstanceOrigin, Pairs, ServiceSelector, pairs};
use crate::common::{MissingMember, ServiceParams, is_default};
use muster_core::model::instance::Instance;
use muster_core::model::listed::{Health, Listed};
use muster_core::naming::{OverriddenInstance, PrimaryStatus, ServiceSnapshot};
use muster_core::verdicts::check_state::CheckState;
use muster_core::verdicts::concern::{Concern, ConcernKind};

types! {
    /// Get a service with its checks and all instances.
    ///
    /// The result is `null` if the service does not exist.
    #[derive(Default)]
    pub struct GetServiceState {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// Add `registered` to each persistent instance.
        #[serde(default, skip_serializing_if = "is_default")]
        pub registered: bool,
        /// Add `origin` and `overrides` to each instance, and `registered` if it has overrides.
        #[serde(default, skip_serializing_if = "is_default")]
        pub overrides: bool,
        /// Add `concerns` to the instances that have any. This asks the other members.
        #[serde(default, skip_serializing_if = "is_default")]
        pub concerns: bool,
        /// `strong` includes every acknowledged write, and needs a quorum. Default: `local`.
        pub consistency: Option<ReadConsistency>,
        /// Return only the instances at this `host:port`, with an IPv6 address in brackets.
        pub address: Option<String>,
    }

    // `I` lets the node encode the instances one at a time.
    #[derive(Default)]
    #[schemars(rename = "ServiceState")]
    pub struct ServiceContents<I = Vec<InstanceState>> {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        pub ephemeral: bool,
        pub protect_threshold: f64,
        pub metadata: Pairs,
        pub selector: ServiceSelector,
        /// A name that is valid in URLs, if this node serves the service over DNS.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub dns_name: Option<String>,
        /// Present if the service has a single primary.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub primary: Option<PrimaryStatus>,
        /// One for each service cluster that has instances or stored settings.
        pub checks: Vec<EffectiveCheck>,
        pub instances: I,
        /// The members whose `concerns` are missing.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    /// An instance with its actual health.
    pub struct InstanceState {
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
        pub healthy: bool,
        /// Whether clients get it although it is unhealthy, because no instance passes the check of its
        /// binding. Only in the state of a service.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub spared: bool,
        #[serde(flatten)]
        pub check: CheckProgress,
        #[serde(flatten)]
        pub values: InstanceValues,
        /// The values without overrides, if requested.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub registered: Option<InstanceValues>,
        /// Only if requested.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub overrides: Option<InstanceOverrides>,
        /// Only together with `overrides`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub origin: Option<InstanceOrigin>,
    }

    #[derive(Default)]
    pub struct CheckProgress {
        /// Its health and the state of its check in one word. It reflects `concerns` only where those are
        /// given.
        pub health: InstanceHealth,
        /// Absent if no check covers the instance.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub check_state: Option<CheckState>,
        /// Whether it is hidden from clients until its first pass.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub held_back: bool,
        /// Whether it is a newcomer that clients get without a pass, because its check gives no verdicts.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub unverified: bool,
        /// Whether its check rejects it as a replica, which is no problem.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub standby: bool,
        /// Whether it is a newcomer that clients get although it has only failed, because no instance passes.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub unready: bool,
        /// Worst first. Only in the details of a service, and on request in its state.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub concerns: Vec<Concern>,
    }

    /// The values of an instance that operators can override.
    pub struct InstanceValues {
        pub weight: f64,
        pub enabled: bool,
        pub metadata: Pairs,
    }

    /// The values that operators set, which take precedence over the registered ones.
    #[derive(Default)]
    pub struct InstanceOverrides {
        /// It is `false` during a drain.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub enabled: Option<bool>,
        /// Whether the instance has the mark of a drain.
        #[serde(default, skip_serializing_if = "is_default")]
        pub drained: bool,
        /// Whether its host is drained until an operator ends that.
        #[serde(default, skip_serializing_if = "is_default")]
        pub host_drained: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub weight: Option<f64>,
        #[serde(default, skip_serializing_if = "Pairs::is_empty")]
        pub metadata: Pairs,
    }
}

codes! {
    pub enum ReadConsistency { Local, Strong }

    /// The health of an instance as operators see it. The first value that applies wins.
    #[derive(Default, strum::IntoStaticStr)]
    #[strum(serialize_all = "kebab-case")]
    pub enum InstanceHealth {
        Standby,
        Unhealthy,
        Unready,
        HeldBack,
        Unverified,
        Unchecked,
        Pending,
        Flapping,
        Warning,
        Healthy,
        #[default]
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}

impl ServiceContents {
    pub fn check(&self, cluster: &str) -> Option<&EffectiveCheck> {
        self.checks.iter().find(|check| check.cluster_name == cluster)
    }
}

impl InstanceHealth {
    /// Decides the word. This is the only rule for it.
    fn of(is_healthy: bool, check: &CheckProgress) -> Self {
        let has = |kind| check.concerns.iter().any(|concern| concern.kind == kind);
        match check.check_state {
            _ if check.standby => Self::Standby,
            _ if !is_healthy => Self::Unhealthy,
            _ if check.unready => Self::Unready,
            _ if check.held_back => Self::HeldBack,
            _ if check.unverified => Self::Unverified,
            _ if has(ConcernKind::Unchecked) => Self::Unchecked,
            Some(CheckState::Pending) => Self::Pending,
            _ if has(ConcernKind::Flapping) => Self::Flapping,
            _ if has(ConcernKind::Warning) => Self::Warning,
            _ => Self::Healthy,
        }
    }

    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl CheckProgress {
    pub fn of(service: &ServiceSnapshot, instance: &Listed, concerns: Vec<Concern>) -> Self {
        let health = instance.health();
        let held_back = service.is_held_back(instance);
        let listed = (instance.enabled && !held_back).then_some(health);
        let details = Self {
            health: InstanceHealth::Unknown,
            check_state: instance.check_state(),
            held_back,
            unverified: listed == Some(Health::Unchecked) && instance.check.awaits_readiness(),
            standby: health == Health::Standby,
            unready: listed == Some(Health::Starting { has_failed: true }),
            concerns,
        };
        Self { health: InstanceHealth::of(instance.healthy, &details), ..details }
    }
}

impl InstanceState {
    pub fn address(&self) -> String {
        format_address(&self.ip, self.port)
    }
}

/// Returns `host:port`, with an IPv6 address in brackets.
pub fn format_address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl From<&Instance> for InstanceState {
    fn from(instance: &Instance) -> Self {
        Self {
            ip: instance.ip.to_string(),
            port: instance.port,
            cluster_name: instance.cluster.to_string(),
            healthy: instance.healthy,
            values: instance.into(),
            spared: false,
            check: CheckProgress::default(),
            registered: None,
            overrides: None,
            origin: None,
        }
    }
}

impl From<&Instance> for InstanceValues {
    fn from(instance: &Instance) -> Self {
        Self { weight: instance.weight, enabled: instance.enabled, metadata: pairs(&instance.metadata) }
    }
}

impl From<&OverriddenInstance> for InstanceOverrides {
    fn from(OverriddenInstance { overrides: overlay, is_host_drained, .. }: &OverriddenInstance) -> Self {
        Self {
            enabled: if *is_host_drained { Some(false) } else { overlay.effective_enabled() },
            drained: overlay.drain.is_some(),
            host_drained: *is_host_drained,
            weight: overlay.weight,
            metadata: pairs(&overlay.metadata),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn word(is_healthy: bool, mut details: Value) -> &'static str {
        details["health"] = json!("of-a-later-release");
        let details: CheckProgress = serde_json::from_value(details).unwrap();
        assert_eq!(details.health, InstanceHealth::Unknown);
        InstanceHealth::of(is_healthy, &details).as_str()
    }

    #[test]
    fn first_word_that_applies_wins() {
        let pending = |kind| {
            let concern =
                json!({"kind": kind, "instances": 1, "since": 0, "code": "", "message": "", "failures": 0});
            json!({"checkState": "pending", "concerns": [concern]})
        };
        assert_eq!(word(false, json!({"standby": true})), "standby");
        assert_eq!(word(true, json!({"checkState": "pending", "heldBack": true})), "held-back");
        assert_eq!(word(true, pending("unchecked")), "unchecked");
        assert_eq!(word(true, pending("flapping")), "pending");
    }
}
