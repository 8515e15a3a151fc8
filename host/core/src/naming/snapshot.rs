//! Immutable snapshots of a service, and queries on them.

use super::instances::InstanceList;
use crate::health::CheckRules;
use crate::ids::ServiceKey;
use crate::instance::Instance;
use crate::named_check::SelectedCheck;
use crate::service::ServiceMetadata;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A service at one point in time.
#[derive(Debug, PartialEq)]
pub struct ServiceSnapshot {
    /// The service.
    pub key: ServiceKey,
    /// Whether it holds ephemeral instances.
    pub ephemeral: bool,
    /// Increases with every change of this node's registry.
    pub revision: u64,
    /// Stored metadata. Without it, the selector and the protection threshold do not apply (N111).
    pub metadata: Option<Arc<ServiceMetadata>>,
    /// The instances with overlays applied and their actual health.
    pub instances: InstanceList,
    /// The effects of its checks other than on health.
    pub checks: CheckNotes,
}

/// The ephemeral instances that fail the check of a binding.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct BoundFailures {
    pub all: InstanceList,
    /// Healthy copies of those whose binding no instance passes. Queries return these.
    pub spared: InstanceList,
}

/// The effects of a service's checks other than on health.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CheckNotes {
    pub(super) failures: Option<Box<BoundFailures>>,
    /// Whether a check leaves out instances because they are registered in a batch, without having
    /// been told to.
    pub(super) skips_batches: bool,
}

/// When the protection threshold applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protection {
    /// Like Nacos: with stored metadata, when healthy / total `<=` threshold, even for a threshold of 0.
    #[default]
    Nacos,
    /// Only for a threshold above 0, and only when healthy / total is below it.
    Strict,
    /// Never.
    Off,
}

/// Parameters of an instance query.
#[derive(Clone, Copy, Debug, Default)]
pub struct InstanceQuery<'a> {
    /// Comma-separated service clusters; empty means all.
    pub clusters: &'a str,
    /// Exclude unhealthy instances.
    pub healthy_only: bool,
    /// Exclude disabled instances.
    pub enabled_only: bool,
    /// When the protection threshold applies.
    pub protection: Protection,
}

/// The result of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryResult {
    /// The instances, in snapshot order.
    pub instances: Vec<Arc<Instance>>,
    /// Whether too few are healthy (`reachProtectionThreshold`); see [`Instance::is_shown_healthy`].
    pub protected: bool,
}

/// The step of a query that excludes an instance. Source of the order: Nacos `ServiceUtil`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExclusionStep {
    /// It is in another service cluster.
    ClusterFilter,
    /// An operator or its client disabled it.
    Disabled,
    /// Only healthy instances were requested, or it fails the check of a binding.
    Unhealthy,
}

/// The evaluation of a protection threshold.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ThresholdCheck {
    /// The service's threshold, 0 to 1.
    pub threshold: f32,
    /// Number of healthy instances.
    pub healthy: usize,
    /// Number of instances that were not excluded, without those that failed for their role.
    pub total: usize,
    /// Whether all must be reported as healthy.
    pub reached: bool,
}

/// Explains the result of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryTrace {
    /// For each instance of the snapshot, the step that excluded it, if any.
    pub exclusions: Vec<Option<ExclusionStep>>,
    /// The protection threshold, if it was evaluated.
    pub threshold: Option<ThresholdCheck>,
}

impl InstanceQuery<'_> {
    /// Decides whether an instance is listed, before the protection threshold.
    fn excludes(&self, clusters: &ClusterFilter<'_>, instance: &Instance) -> Option<ExclusionStep> {
        if !clusters.contains(&instance.cluster) {
            return Some(ExclusionStep::ClusterFilter);
        }
        if self.enabled_only && !instance.enabled {
            return Some(ExclusionStep::Disabled);
        }
        (self.healthy_only && !instance.healthy).then_some(ExclusionStep::Unhealthy)
    }
}

impl ServiceSnapshot {
    /// Returns whether it lists ephemeral instances.
    /// Any other list, also an empty one, depends on durable data.
    pub fn has_ephemeral_instances(&self) -> bool {
        self.ephemeral && !self.instances.is_empty()
    }

    /// Returns the snapshot of an unknown service.
    pub fn empty(key: ServiceKey, revision: u64) -> Self {
        Self {
            key,
            ephemeral: true,
            revision,
            metadata: None,
            instances: InstanceList::default(),
            checks: CheckNotes::default(),
        }
    }

    pub(super) fn spared(&self, instance: &Instance) -> Option<&Arc<Instance>> {
        self.checks.failures.as_ref()?.spared.get(instance.sort_key())
    }

    /// Returns whether clients get an unhealthy instance as healthy, because its binding must not
    /// empty the service.
    pub fn is_spared(&self, instance: &Instance) -> bool {
        self.spared(instance).is_some()
    }

    /// Returns the instances as queries get them, before the protection threshold.
    pub fn served(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.instances.iter().map(|instance| self.spared(instance).unwrap_or(instance))
    }

    /// Returns the checks of the instances in `cluster`, in order of precedence; without instances, that of
    /// a new one.
    pub fn checks_of(&self, rules: &CheckRules, cluster: &str) -> Vec<SelectedCheck> {
        let checks: Vec<_> = rules.candidates(&self.key, cluster, self.metadata.as_deref()).collect();
        if checks.len() == 1 {
            return checks;
        }
        let position = |instance: &Instance| checks.iter().position(|check| check.selects(instance));
        let instances = self.instances.iter().filter(|instance| instance.cluster == cluster);
        let mut used: BTreeSet<_> = instances.filter_map(|instance| position(instance)).collect();
        if used.is_empty() {
            used.extend(position(&Instance { ephemeral: self.ephemeral, ..Instance::new("", 0) }));
        }
        checks.into_iter().enumerate().filter_map(|(at, check)| used.contains(&at).then_some(check)).collect()
    }

    /// Returns the first of [`Self::checks_of`].
    pub fn check_of(&self, rules: &CheckRules, cluster: &str) -> SelectedCheck {
        self.checks_of(rules, cluster).into_iter().next().unwrap_or_default()
    }

    /// Returns whether a query omits an instance that it would show as unhealthy. A binding's failures are
    /// omitted like disabled instances, because Dubbo calls whatever is listed, healthy or not.
    fn omits(&self, query: &InstanceQuery<'_>, is_protected: bool, served: &Instance) -> bool {
        let Some(failures) = self.checks.failures.as_ref().filter(|_| query.enabled_only) else {
            return false;
        };
        !served.is_shown_healthy(is_protected) && failures.all.get(served.sort_key()).is_some()
    }

    /// Returns the instances that match `query`.
    pub fn select(&self, query: &InstanceQuery<'_>) -> QueryResult {
        let clusters = ClusterFilter::parse(query.clusters);
        let keep = |i: &&Arc<Instance>| query.excludes(&clusters, i).is_none();
        let mut instances: Vec<_> = self.served().filter(keep).cloned().collect();
        let protected = self.threshold(&instances, query.protection).is_some_and(|t| t.reached);
        instances.retain(|instance| !self.omits(query, protected, instance));
        QueryResult { instances, protected }
    }

    /// Explains the result of [`Self::select`], using the same rules.
    pub fn trace(&self, query: &InstanceQuery<'_>) -> QueryTrace {
        let clusters = ClusterFilter::parse(query.clusters);
        let mut exclusions: Vec<_> = self.served().map(|i| query.excludes(&clusters, i)).collect();
        let included = self.served().zip(&exclusions).filter(|(_, step)| step.is_none());
        let instances: Vec<_> = included.map(|(instance, _)| instance.clone()).collect();
        let threshold = self.threshold(&instances, query.protection);
        for (instance, step) in self.served().zip(&mut exclusions) {
            if self.omits(query, threshold.is_some_and(|threshold| threshold.reached), instance) {
                step.get_or_insert(ExclusionStep::Unhealthy);
            }
        }
        QueryTrace { threshold, exclusions }
    }

    /// Evaluates the protection threshold. Returns `None` without stored metadata (N111), without instances
    /// (N113), or if protection is off.
    fn threshold(&self, instances: &[Arc<Instance>], mode: Protection) -> Option<ThresholdCheck> {
        let total = instances.iter().filter(|i| !i.has_rejected_role()).count();
        self.threshold_for(instances.iter().filter(|i| i.healthy).count(), total, mode)
    }

    pub(super) fn threshold_for(
        &self,
        healthy: usize,
        total: usize,
        mode: Protection,
    ) -> Option<ThresholdCheck> {
        let metadata = self.metadata.as_ref()?;
        if total == 0 || mode == Protection::Off {
            return None;
        }
        let threshold = metadata.protect_threshold.max(0.0);
        #[allow(clippy::cast_precision_loss, reason = "counts of instances are far below 2^24")]
        let ratio = healthy as f32 / total as f32;
        let reached = match mode {
            Protection::Nacos => ratio <= threshold,
            Protection::Strict => threshold > 0.0 && ratio < threshold,
            Protection::Off => false,
        };
        Some(ThresholdCheck { threshold, healthy, total, reached })
    }

    /// Returns the number of instances in each service cluster.
    pub fn clusters(&self) -> BTreeMap<&str, usize> {
        let mut clusters = BTreeMap::new();
        for instance in &self.instances {
            *clusters.entry(&*instance.cluster).or_default() += 1;
        }
        clusters
    }

    /// Returns the number of healthy instances, including disabled ones.
    pub fn healthy_count(&self) -> usize {
        self.instances.iter().filter(|i| i.healthy).count()
    }

    /// Returns the instance at `ip:port` in `cluster`.
    pub fn find(&self, ip: &str, port: u16, cluster: &str) -> Option<&Arc<Instance>> {
        self.instances.get((ip, port, cluster))
    }
}

/// A parsed `clusters` parameter.
enum ClusterFilter<'a> {
    All,
    Named(Vec<&'a str>),
}

impl<'a> ClusterFilter<'a> {
    fn parse(list: &'a str) -> Self {
        if list.trim().is_empty() {
            return Self::All;
        }
        Self::Named(list.split(',').map(str::trim).filter(|name| !name.is_empty()).collect())
    }

    fn contains(&self, cluster: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named(names) => names.contains(&cluster),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(threshold: Option<f32>, instances: &[(u16, &str, bool, bool)]) -> ServiceSnapshot {
        let make = |(port, cluster, healthy, enabled): &(u16, &str, bool, bool)| {
            Arc::new(Instance {
                cluster: (*cluster).into(),
                healthy: *healthy,
                enabled: *enabled,
                ..Instance::new("10.0.0.5", *port)
            })
        };
        let metadata = threshold
            .map(|t| Arc::new(ServiceMetadata { protect_threshold: t, ..ServiceMetadata::default() }));
        ServiceSnapshot {
            key: ServiceKey::new("", "", "orders"),
            ephemeral: true,
            revision: 1,
            metadata,
            instances: instances.iter().map(make).collect(),
            checks: Default::default(),
        }
    }

    fn run_query(snapshot: &ServiceSnapshot, query: InstanceQuery<'_>) -> (Vec<u16>, bool) {
        let selected = snapshot.select(&query);
        (selected.instances.iter().map(|i| i.port).collect(), selected.protected)
    }

    const ENABLED: InstanceQuery<'static> = InstanceQuery {
        clusters: "",
        healthy_only: false,
        enabled_only: true,
        protection: Protection::Nacos,
    };

    #[test]
    fn n108_n109_protection_applies_at_the_threshold_but_not_above() {
        assert_eq!(
            run_query(&snapshot(Some(0.5), &[(1, "A", true, true), (2, "A", false, true)]), ENABLED),
            (vec![1, 2], true)
        );
        let two_of_three = [(1, "A", true, true), (2, "A", true, true), (3, "A", false, true)];
        assert_eq!(run_query(&snapshot(Some(0.5), &two_of_three), ENABLED), (vec![1, 2, 3], false));
    }

    #[test]
    fn n110_n111_n112_n113_threshold_zero_protects_only_with_stored_metadata() {
        let unhealthy = [(1, "A", false, true)];
        assert!(run_query(&snapshot(Some(0.0), &unhealthy), ENABLED).1);
        assert!(run_query(&snapshot(Some(-1.0), &unhealthy), ENABLED).1);
        assert!(!run_query(&snapshot(None, &unhealthy), ENABLED).1);
        assert!(!run_query(&snapshot(Some(0.0), &[]), ENABLED).1);
    }

    #[test]
    fn n114_healthy_only_never_returns_protected_ones_below_threshold_one() {
        let half = [(1, "A", true, true), (2, "A", false, true)];
        let query = InstanceQuery { healthy_only: true, ..ENABLED };
        assert_eq!(run_query(&snapshot(Some(0.5), &half), query), (vec![1], false));
        assert_eq!(run_query(&snapshot(Some(1.0), &half), query), (vec![1], true));
    }

    #[test]
    fn n115_n116_cluster_and_disabled_filters_apply_before_protection() {
        let hosts = [(1, "A", true, true), (2, "B", false, true), (3, "A", false, false)];
        assert_eq!(
            run_query(&snapshot(Some(0.5), &hosts), InstanceQuery { clusters: "A", ..ENABLED }),
            (vec![1], false)
        );
        assert_eq!(
            run_query(&snapshot(Some(0.5), &hosts), InstanceQuery { clusters: "B", ..ENABLED }),
            (vec![2], true)
        );
    }

    #[test]
    fn n078_n079_clusters_are_a_list_of_exact_names() {
        let hosts = [(1, "A", true, true), (2, "B", true, true), (3, "C", true, true)];
        let ports_of = |clusters| run_query(&snapshot(None, &hosts), InstanceQuery { clusters, ..ENABLED }).0;
        assert_eq!(
            (ports_of("A,B"), ports_of(""), ports_of("a"), ports_of(" A , C ")),
            (vec![1, 2], vec![1, 2, 3], vec![], vec![1, 3])
        );
    }

    #[test]
    fn strict_protection_needs_a_threshold_and_being_below_it() {
        let half = [(1, "A", true, true), (2, "A", false, true)];
        let strict = InstanceQuery { protection: Protection::Strict, ..ENABLED };
        assert!(!run_query(&snapshot(Some(0.5), &half), strict).1);
        assert!(run_query(&snapshot(Some(0.6), &half), strict).1);
        assert!(!run_query(&snapshot(Some(0.0), &[(1, "A", false, true)]), strict).1);
        assert!(
            !run_query(&snapshot(Some(0.6), &half), InstanceQuery { protection: Protection::Off, ..ENABLED })
                .1
        );
    }
}
