//! The parameters and results of instance queries.
//!
//! An [`InstanceQuery`] has the options of Nacos's list requests, such as `clusters` and `healthyOnly`. A
//! snapshot answers it with a [`QueryResult`] for clients, a [`QueryTrace`] for operators who ask why an
//! instance is missing, or a [`FilterInput`] for a push filter, which is a plugin that narrows the list for
//! each subscriber.
//!
//! The rules that compute these values are in `calls.rs`. A new reason to exclude an instance needs a variant
//! of [`ExclusionStep`] here, and its rule there.

use crate::model::instance::Instance;
use crate::model::listed::Listed;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// When the protection threshold counts as reached, so that clients get unhealthy instances as healthy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protection {
    /// As in Nacos: when healthy / total `<=` threshold. Even a threshold of 0 is reached when no instance is
    /// healthy, provided that the service has stored metadata.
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
    /// Whether to exclude unhealthy instances, as Nacos's `healthyOnly` does.
    pub healthy_only: bool,
    /// Whether to exclude disabled instances, as the queries of clients do. Only such a query omits the
    /// instances that a check hides, and falls back to other sites.
    pub enabled_only: bool,
    /// When the protection threshold applies.
    pub protection: Protection,
}

/// The result of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryResult {
    /// The instances, in snapshot order.
    pub instances: Vec<Listed>,
    /// Whether the protection threshold is reached (Nacos's `reachProtectionThreshold`).
    ///
    /// `instances` do not reflect that. Use [`Listed::is_shown_healthy`] for the health that a client gets.
    pub protected: bool,
}

/// The step of a query that excludes an instance. Source of the order: Nacos `ServiceUtil`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExclusionStep {
    /// The instance is in a service cluster that the query does not name.
    ClusterFilter,
    /// An operator or the instance's client has disabled the instance.
    Disabled,
    /// The instance has yet to pass its check, and another instance takes the calls, or the instance may be a
    /// replica.
    HeldBack,
    /// The instance is unhealthy, and the query asks only for healthy instances.
    Unhealthy,
    /// The instance fails a check that hides failing instances. A push filter runs before this step.
    Failing,
}

/// The evaluation of a protection threshold.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ThresholdCheck {
    /// The threshold of the service or its binding, 0 to 1.
    pub threshold: f32,
    /// Number of instances that are healthy or spared.
    pub healthy: usize,
    /// Number of instances that no earlier step has excluded, without the servers whose role the check
    /// rejects.
    pub total: usize,
    /// Whether the threshold is reached, so that all these instances are reported as healthy.
    pub reached: bool,
}

/// Explains the result of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryTrace {
    /// For each instance of the snapshot, in its order, the step that excluded the instance. `None` if it is
    /// listed.
    pub exclusions: Vec<Option<ExclusionStep>>,
    /// The protection threshold, if it was evaluated.
    pub threshold: Option<ThresholdCheck>,
}

/// The list that a push filter selects from: the instances of the [`QueryResult`], and the failing instances
/// that the result omits.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FilterInput {
    /// The instances, in snapshot order.
    pub instances: Vec<Arc<Instance>>,
    /// The indices in `instances` of the failing instances that the result omits, ascending.
    omitted: Vec<usize>,
}

impl FilterInput {
    pub(in crate::naming) fn push(&mut self, instance: Arc<Instance>, is_omitted: bool) {
        self.omitted.extend(is_omitted.then_some(self.instances.len()));
        self.instances.push(instance);
    }

    /// Returns whether the filter gets more instances than the query's result has.
    pub fn has_omitted(&self) -> bool {
        !self.omitted.is_empty()
    }

    /// Translates a filter's selection from indices of `instances` into indices of the query's result.
    ///
    /// For example, if the instances are A, B and C, and the result omits B, the selection `[1, 2]` becomes
    /// `[1]`.
    ///
    /// Returns `None` if the filter has selected only omitted instances. The caller must then run the filter
    /// again on the result itself. Otherwise a filter that ignores health would leave its subscriber with an
    /// empty list.
    pub fn to_result_indices(&self, selected: &[u32]) -> Option<Vec<u32>> {
        let translate = |index: &u32| {
            let omitted_before = self.omitted.binary_search(&(*index as usize)).err()?;
            Some(index - u32::try_from(omitted_before).ok()?)
        };
        let indices: Vec<_> = selected.iter().filter_map(translate).collect();
        (selected.is_empty() || !indices.is_empty()).then_some(indices)
    }
}

/// The service clusters that a query asks for: Nacos's parameter `clusters`, parsed.
pub(in crate::naming) enum ClusterFilter<'a> {
    All,
    Named(Vec<&'a str>),
}

impl<'a> ClusterFilter<'a> {
    pub(in crate::naming) fn parse(list: &'a str) -> Self {
        if list.trim().is_empty() {
            return Self::All;
        }
        Self::Named(list.split(',').map(str::trim).filter(|name| !name.is_empty()).collect())
    }

    pub(in crate::naming) fn contains(&self, cluster: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named(names) => names.contains(&cluster),
        }
    }
}
