//! The health of a service in a few numbers.

use super::{Protection, ServiceSnapshot};
use crate::instance::Instance;
use crate::{facts, roles};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The state of a service, by the actual health of its enabled instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ServiceStatus {
    /// All are healthy.
    Healthy,
    /// Some are unhealthy.
    Degraded,
    /// None is healthy.
    Down,
    /// There are none.
    Empty,
}

/// Instance counts of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HealthSummary {
    /// The state.
    pub status: ServiceStatus,
    /// All instances.
    pub total: usize,
    /// Enabled and actually healthy.
    pub healthy: usize,
    /// Enabled and reported to clients as healthy.
    pub effective_healthy: usize,
    /// Hidden from clients.
    pub disabled: usize,
    /// Whether the protection threshold makes clients see unhealthy instances as healthy.
    pub protected: bool,
    /// Number of confirmed primaries, if the service declares that it has one.
    pub primaries: Option<usize>,
    /// Enabled and unhealthy, but reported as healthy because no instance passes the check of their binding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spared: Option<usize>,
    /// Whether a check leaves out the instances that are registered in a batch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_batches: bool,
}

impl HealthSummary {
    /// Returns the number of enabled instances that are unhealthy.
    pub const fn unhealthy(&self) -> usize {
        self.total - self.disabled - self.healthy
    }
}

impl ServiceSnapshot {
    /// Counts the instances as a client that asks for all service clusters sees them.
    pub fn summary(&self, protection: Protection) -> HealthSummary {
        let mut enabled = 0;
        let mut healthy = 0;
        let mut protectable = 0;
        for instance in self.instances.iter().filter(|instance| instance.enabled) {
            enabled += 1;
            healthy += usize::from(instance.healthy);
            protectable += usize::from(!instance.has_rejected_role());
        }
        let status = match healthy {
            _ if enabled == 0 => ServiceStatus::Empty,
            _ if healthy == enabled => ServiceStatus::Healthy,
            0 => ServiceStatus::Down,
            _ => ServiceStatus::Degraded,
        };
        let spared = self
            .checks
            .failures
            .iter()
            .flat_map(|failures| &failures.spared)
            .filter(|one| one.enabled)
            .count();
        let served = healthy + spared;
        let protected = served < protectable
            && self.threshold_for(served, protectable, protection).is_some_and(|check| check.reached);
        HealthSummary {
            status,
            total: self.instances.len(),
            healthy,
            effective_healthy: if protected { protectable } else { served },
            disabled: self.instances.len() - enabled,
            protected,
            primaries: self.primaries().map(|primaries| primaries.len()),
            spared: (spared > 0).then_some(spared),
            skips_batches: self.checks.skips_batches,
        }
    }

    /// Returns the confirmed primaries, if the service declares that it has one.
    pub fn primaries(&self) -> Option<Vec<&Arc<Instance>>> {
        self.metadata.as_ref().filter(|stored| facts::declares_single_primary(&stored.metadata))?;
        Some(self.instances.iter().filter(|instance| roles::is_confirmed_primary(instance)).collect())
    }
}
