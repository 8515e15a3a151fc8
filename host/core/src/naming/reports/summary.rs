//! The health of a service in a few numbers.

use crate::check_state::CheckState;
use crate::instance::Instance;
use crate::naming::{Protection, ServiceSnapshot};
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
    /// All are unhealthy, apart from newcomers that have yet to pass.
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
    /// Enabled and unhealthy, but reported as healthy because no instance passes their check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spared: Option<usize>,
    /// Counted as healthy, but without a pass of their current check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<usize>,
    /// Enabled, but hidden from clients until their first pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_back: Option<usize>,
    /// Newcomers that clients get without a pass, because their check gives no verdicts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unverified: Option<usize>,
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
        let enabled_instances = || self.instances.iter().filter(|instance| instance.enabled);
        let mut enabled = 0;
        let mut healthy = 0;
        let mut pending = 0;
        let mut held_back = 0;
        let mut unverified = 0;
        let mut spared = 0;
        let mut served = 0;
        let mut protectable = 0;
        for instance in enabled_instances() {
            enabled += 1;
            healthy += usize::from(instance.healthy);
            pending += usize::from(instance.healthy && instance.check_state() == Some(CheckState::Pending));
            if instance.check.awaits_readiness() && self.is_held_back(instance) {
                held_back += 1;
                continue;
            }
            let is_spared = !instance.healthy && self.is_spared(instance);
            let has_timed_out = instance.check.awaits_readiness() && instance.check.lacks_verdicts();
            unverified += usize::from(instance.healthy && has_timed_out);
            spared += usize::from(is_spared);
            served += usize::from(instance.healthy || is_spared);
            protectable += usize::from(!instance.has_rejected_role());
        }
        let status = if enabled == 0 {
            ServiceStatus::Empty
        } else if healthy == enabled {
            ServiceStatus::Healthy
        } else if enabled_instances().any(|instance| instance.healthy && !instance.check.is_newcomer()) {
            ServiceStatus::Degraded
        } else {
            ServiceStatus::Down
        };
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
            pending: (pending > 0).then_some(pending),
            held_back: (held_back > 0).then_some(held_back),
            unverified: (unverified > 0).then_some(unverified),
            skips_batches: self.checks.skips_batches,
        }
    }

    /// Returns the confirmed primaries, if the service declares that it has one.
    pub fn primaries(&self) -> Option<Vec<&Arc<Instance>>> {
        self.metadata.as_ref().filter(|stored| facts::declares_single_primary(&stored.metadata))?;
        Some(self.instances.iter().filter(|instance| roles::is_confirmed_primary(instance)).collect())
    }
}
