//! The parameters and results of instance queries.

use crate::model::instance::Instance;
use crate::model::listed::Listed;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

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
    pub instances: Vec<Listed>,
    /// Whether too few are healthy (`reachProtectionThreshold`); see [`Listed::is_shown_healthy`].
    pub protected: bool,
}

/// The step of a query that excludes an instance. Source of the order: Nacos `ServiceUtil`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExclusionStep {
    /// It is in another service cluster.
    ClusterFilter,
    /// An operator or its client disabled it.
    Disabled,
    /// It is a newcomer that has yet to pass, and a passing instance takes the calls.
    HeldBack,
    /// Only healthy instances were requested.
    Unhealthy,
    /// It fails a check that omits its failures. A push filter runs before this step.
    Failing,
}

/// The evaluation of a protection threshold.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ThresholdCheck {
    /// The threshold of the service or its binding, 0 to 1.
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

/// The list that a push filter selects from: the [`QueryResult`], and the failing instances that it omits.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FilterInput {
    /// The instances, in snapshot order.
    pub instances: Vec<Arc<Instance>>,
    /// The indices of those that are omitted afterwards, ascending.
    omitted: Vec<usize>,
}

impl FilterInput {
    pub(in crate::naming) fn push(&mut self, instance: Arc<Instance>, is_omitted: bool) {
        self.omitted.extend(is_omitted.then_some(self.instances.len()));
        self.instances.push(instance);
    }

    /// Returns whether it has more instances than the query's result.
    pub fn has_omitted(&self) -> bool {
        !self.omitted.is_empty()
    }

    /// Translates a filter's selection into indices of the query's result.
    ///
    /// Returns `None` if it has selected only failing instances. The filter must then select from the result
    /// itself: one that ignores health would otherwise leave its subscriber with nothing.
    pub fn to_result_indices(&self, selected: &[u32]) -> Option<Vec<u32>> {
        let translate = |index: &u32| {
            let omitted_before = self.omitted.binary_search(&(*index as usize)).err()?;
            Some(index - u32::try_from(omitted_before).ok()?)
        };
        let indices: Vec<_> = selected.iter().filter_map(translate).collect();
        (selected.is_empty() || !indices.is_empty()).then_some(indices)
    }
}

/// A parsed `clusters` parameter.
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
