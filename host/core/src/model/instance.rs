//! Service instances and the metadata keys that Nacos reserves.

use crate::base::ids::{self, ServiceKey};
use crate::base::time::Millis;
use crate::verdicts::check_state::{CheckRecord, Revisions};
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

pub use crate::base::metadata::Metadata;

/// Default heartbeat interval. Source: Nacos `Constants.DEFAULT_HEART_BEAT_INTERVAL`.
pub const BEAT_INTERVAL: Millis = Millis::from_secs(5);
/// Time without a heartbeat after which an ephemeral HTTP instance becomes unhealthy. Source: Nacos
/// `Constants.DEFAULT_HEART_BEAT_TIMEOUT`.
pub const BEAT_TIMEOUT: Millis = Millis::from_secs(15);
/// Time without a heartbeat after which it is removed. Source: Nacos `Constants.DEFAULT_IP_DELETE_TIMEOUT`.
pub const DELETE_TIMEOUT: Millis = Millis::from_secs(30);

/// Metadata key that overrides [`BEAT_INTERVAL`] for one instance (milliseconds, digits only).
pub const KEY_BEAT_INTERVAL: &str = "preserved.heart.beat.interval";
/// Metadata key that overrides [`BEAT_TIMEOUT`] for one instance (milliseconds, digits only).
pub const KEY_BEAT_TIMEOUT: &str = "preserved.heart.beat.timeout";
/// Metadata key that overrides [`DELETE_TIMEOUT`] for one instance (milliseconds, digits only).
pub const KEY_DELETE_TIMEOUT: &str = "preserved.ip.delete.timeout";
/// Metadata key that selects how an instance id is made: `simple` or `snowflake`.
pub const KEY_ID_GENERATOR: &str = "preserved.instance.id.generator";

/// Metadata key that marks an instance that a link has exported to another registry.
/// Its value is the id of the cluster that has the original.
pub const KEY_COPY: &str = "muster.copy";

/// IP address, port and service cluster.
pub(crate) type InstanceSortKey<'a> = (&'a str, u16, &'a str);

/// An instance as it is registered, stored and sent. Lists have a [`Listed`](crate::Listed) instead.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Instance {
    /// IPv4 address, IPv6 address or host name.
    pub ip: ArcStr,
    /// Port number.
    pub port: u16,
    /// Name of the cluster within the service.
    pub cluster: ArcStr,
    /// Load-balancing weight, 0.0 to 10000.0.
    pub weight: f64,
    /// The health that its client, its heartbeats or an operator report. The check of a persistent instance
    /// sets it too.
    pub healthy: bool,
    /// False hides it from queries and pushes.
    pub enabled: bool,
    /// Whether it lives only as long as its client.
    pub ephemeral: bool,
    /// Arbitrary key/value pairs.
    pub metadata: Metadata,
    /// Client-chosen or generated id; `None` means the `simple` format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<ArcStr>,
    /// The results of its health check. The naming state sets them, and ignores those of a new registration.
    #[serde(default, skip_serializing_if = "CheckRecord::has_nothing_stored")]
    pub check: CheckRecord,
}

impl Instance {
    /// Creates a healthy, enabled, ephemeral instance of weight 1 in cluster `DEFAULT`.
    pub fn new(ip: &str, port: u16) -> Self {
        Self {
            ip: ip.into(),
            port,
            cluster: ids::cluster(""),
            weight: 1.0,
            healthy: true,
            enabled: true,
            ephemeral: true,
            metadata: Metadata::new(),
            id: None,
            check: CheckRecord::default(),
        }
    }

    /// Shares equal fields with `other` to save memory. Instances of a service mostly have the same metadata.
    pub(crate) fn share_allocations(&mut self, other: &Self) {
        if self.cluster == other.cluster {
            self.cluster = other.cluster.clone();
        }
        if self.metadata == other.metadata {
            self.metadata = other.metadata.clone();
        }
    }

    /// Returns the key that identifies and orders instances within a service.
    pub(crate) fn sort_key(&self) -> InstanceSortKey<'_> {
        (&self.ip, self.port, &self.cluster)
    }

    /// Returns whether it differs from `other` at most in its check record.
    pub(crate) fn has_same_values(&self, other: &Self) -> bool {
        if self.check == other.check {
            self == other
        } else {
            *self == Self { check: self.check.clone(), ..other.clone() }
        }
    }

    /// Returns whether operators and its client let consumers call it. Only such instances count for the
    /// state of their service.
    pub fn is_in_service(&self) -> bool {
        self.enabled && self.weight > 0.0
    }

    /// Returns `ip:port`, the key of its client.
    pub fn address(&self) -> String {
        format!("{}:{}", self.ip, self.port)
    }

    /// Returns `ip:port:cluster`, the key of its overlay. Source: Nacos `InstancePublishInfo.genMetadataId`.
    pub fn metadata_id(&self) -> String {
        Self::metadata_id_of(&self.ip, self.port, &self.cluster)
    }

    /// Returns the [`Self::metadata_id`] of an instance that need not be registered.
    pub fn metadata_id_of(ip: &str, port: u16, cluster: &str) -> String {
        [ip, itoa::Buffer::new().format(port), cluster].join(":")
    }

    /// Returns the id shown to clients: its own, or `ip#port#cluster#group@@service`.
    pub fn instance_id(&self, service: &ServiceKey) -> String {
        match &self.id {
            Some(id) => id.to_string(),
            None => [&self.ip, itoa::Buffer::new().format(self.port), &self.cluster, service.as_grouped()]
                .join("#"),
        }
    }

    /// Returns the heartbeat interval.
    pub fn beat_interval(&self) -> Millis {
        timing(&self.metadata, KEY_BEAT_INTERVAL).unwrap_or(BEAT_INTERVAL)
    }

    /// Returns the time without a heartbeat after which it becomes unhealthy.
    pub fn beat_timeout(&self) -> Millis {
        timing(&self.metadata, KEY_BEAT_TIMEOUT).unwrap_or(BEAT_TIMEOUT)
    }

    /// Returns the time without a heartbeat after which it is removed.
    pub fn delete_timeout(&self) -> Millis {
        timing(&self.metadata, KEY_DELETE_TIMEOUT).unwrap_or(DELETE_TIMEOUT)
    }
}

/// Parses the reserved timing `key` in `metadata`. Returns `None` unless it is all digits.
pub fn timing(metadata: &Metadata, key: &str) -> Option<Millis> {
    let text = metadata.get(key)?;
    if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) {
        text.parse().ok().map(Millis)
    } else {
        None
    }
}

/// Why an instance changed its health or was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "HealthCause")]
pub enum Cause {
    /// A health check.
    Check,
    /// Its heartbeats stopped or resumed.
    Heartbeat,
    /// Its client's connection ended without a deregistration.
    Connection,
    /// A registration, deregistration or update.
    Request,
}

/// Operator overrides for an instance, stored separately from what its client publishes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Overlay {
    /// Replaces the published flag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Replaces the published weight.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<f64>,
    /// Merged over the published metadata. Can override keys but not remove them.
    #[serde(default, skip_serializing_if = "Metadata::is_empty")]
    pub metadata: Metadata,
    /// Published facts of the instance's health check, by metadata key. Operators' updates keep them.
    #[serde(default, skip_serializing_if = "Metadata::is_empty")]
    pub facts: Metadata,
    /// The date of its drain, which disables it whatever `enabled` says. Operators' updates keep it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<Millis>,
}

/// Overlay key for the result of an active check of an ephemeral instance, which overrides the client's
/// report. It is in the metadata map so that older members preserve it.
pub const KEY_CHECKED: &str = "muster.checked";
/// Value of [`KEY_CHECKED`] while the check fails.
pub const CHECK_FAILED: &str = "failed";
/// Overlay key for the [`Revisions`] of a failure that may hide the instance.
pub(crate) const KEY_FAILED_BINDING: &str = "muster.checked.failed";
/// Overlay key under which release 0.6.0 stored passes. Nothing reads it, but stored overlays may have it.
const KEY_PASSED_BINDING: &str = "muster.checked.passed";
/// The overlay keys that clients do not see.
pub(crate) const VERDICT_KEYS: [&str; 3] = [KEY_CHECKED, KEY_FAILED_BINDING, KEY_PASSED_BINDING];
/// Service metadata key. If `true`, check warnings are added to instance metadata.
pub const KEY_WARNINGS: &str = "muster.warnings";
/// Instance metadata key that holds the warning code.
pub const KEY_WARNING: &str = "muster.warning";

/// Returns whether health checks write this key of an overlay's metadata.
pub fn is_check_result_key(key: &str) -> bool {
    key == KEY_WARNING || VERDICT_KEYS.contains(&key)
}

impl Overlay {
    /// Returns whether an active check marks the instance unhealthy.
    pub fn is_failed(&self) -> bool {
        self.metadata.get(KEY_CHECKED).is_some_and(|found| found == CHECK_FAILED)
    }

    /// Returns the flag that replaces the published one.
    pub fn effective_enabled(&self) -> Option<bool> {
        self.drain.map(|_| false).or(self.enabled)
    }

    /// Returns the revisions of the check under which its failure may hide the instance.
    pub(crate) fn failed_revisions(&self) -> Revisions {
        self.metadata.get(KEY_FAILED_BINDING).map(Revisions::parse).unwrap_or_default()
    }

    /// Returns `instance` with the values of this overlay, but without the results of its check.
    pub fn apply(&self, instance: &Instance) -> Instance {
        let mut merged = instance.clone();
        merged.enabled = self.effective_enabled().unwrap_or(merged.enabled);
        merged.weight = self.weight.unwrap_or(merged.weight);
        let mut visible = self.metadata.iter().filter(|(key, _)| !VERDICT_KEYS.contains(key)).peekable();
        if visible.peek().is_some() {
            merged.metadata = instance.metadata.iter().chain(visible).collect();
        }
        merged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(key: &str, value: &str) -> Instance {
        let metadata = Metadata::from([(key.into(), value.into())]);
        Instance { metadata, ..Instance::new("10.0.0.5", 8080) }
    }

    #[test]
    fn n009_a_generated_id_is_ip_port_cluster_and_grouped_name() {
        let id = Instance::new("10.0.0.5", 8080).instance_id(&ServiceKey::new("", "", "orders"));
        assert_eq!(id, "10.0.0.5#8080#DEFAULT#DEFAULT_GROUP@@orders");
    }

    #[test]
    fn n038_a_timing_that_is_not_all_digits_is_ignored() {
        assert_eq!(with(KEY_BEAT_INTERVAL, "5s").beat_interval(), BEAT_INTERVAL);
        assert_eq!(with(KEY_BEAT_INTERVAL, "-1").beat_interval(), BEAT_INTERVAL);
        assert_eq!(with(KEY_BEAT_INTERVAL, "700").beat_interval(), Millis(700));
    }

    #[test]
    fn a_pass_that_release_0_6_0_has_stored_stays_hidden() {
        let metadata = Metadata::from([("muster.checked.passed".into(), "1a2b".into())]);
        let published = with("zone", "a");
        assert_eq!(Overlay { metadata, ..Overlay::default() }.apply(&published), published);
    }

    #[test]
    fn n071_an_overlay_overrides_published_keys_and_removes_none() {
        let published = with("zone", "a");
        let overlay = Overlay {
            metadata: Metadata::from([("zone".into(), "b".into()), ("x".into(), "1".into())]),
            ..Overlay::default()
        };
        let merged = overlay.apply(&published);
        assert_eq!(merged.metadata.get("zone"), Some("b"));
        assert_eq!(merged.metadata.get("x"), Some("1"));
        assert_eq!(published.metadata.get("zone"), Some("a"));
        assert_eq!(Overlay::default().apply(&published), published);
    }
}
