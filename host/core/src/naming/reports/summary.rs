//! The health of a service in a few numbers.

use crate::model::listed::Health;
use crate::naming::{
    Calls, DecidedInstance, ExclusionStep, InstanceQuery, Protection, ServiceSnapshot, ServiceState,
};
use serde::{Deserialize, Serialize};

/// The [`ServiceState`] in the four values of the field `status`, which released clients rely on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ServiceStatus {
    /// No instance fails.
    Healthy,
    /// Some instances fail.
    Degraded,
    /// It has instances, and is down.
    Down,
    /// It has no instances.
    Empty,
}

/// Instance counts of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HealthSummary {
    /// The state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<ServiceState>,
    /// The state in fewer values.
    pub status: ServiceStatus,
    /// All instances.
    pub total: usize,
    /// Enabled and actually healthy, without those that are `unready`.
    pub healthy: usize,
    /// Enabled and reported to clients as healthy.
    pub effective_healthy: usize,
    /// Hidden from clients.
    pub disabled: usize,
    /// Whether the protection threshold makes clients see unhealthy instances as healthy.
    pub protected: bool,
    /// Number of [primaries](ServiceSnapshot::primaries), if the service declares that it has one.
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
    /// Newcomers that clients get although they have failed every probe, because no instance passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unready: Option<usize>,
    /// Enabled replicas that a check for the primary rejects. They are neither healthy nor a problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<usize>,
    /// Whether the service is idle rather than down without instances.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_empty: bool,
    /// Whether a check leaves out the instances that are registered in a batch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_batches: bool,
}

impl HealthSummary {
    /// Returns the number of enabled instances that are unhealthy, without standbys.
    pub fn unhealthy(&self) -> usize {
        self.total.saturating_sub(self.disabled + self.healthy + self.standby.unwrap_or(0))
    }
}

impl ServiceSnapshot {
    /// Counts the instances as a client that asks for all service clusters sees them.
    pub fn summary(&self, protection: Protection, state: ServiceState) -> HealthSummary {
        let decision = self.decide(&InstanceQuery { enabled_only: true, protection, ..Default::default() });
        let enabled = || decision.instances.iter().filter(|one| one.instance.enabled);
        let count = |is_counted: &dyn Fn(&DecidedInstance<'_>) -> bool| {
            enabled().filter(|one| is_counted(one)).count()
        };
        let if_any = |count: usize| (count > 0).then_some(count);
        let is_healthy = |one: &DecidedInstance<'_>| one.instance.healthy && !one.is_unready();
        let unverified = enabled().filter(|one| {
            (one.health, one.calls) == (Health::Unchecked, Calls::Served)
                && one.instance.check.awaits_readiness()
        });
        let in_service = || enabled().filter(|one| one.instance.is_in_service());
        let status = match state {
            _ if self.is_out_of_service() => ServiceStatus::Empty,
            ServiceState::Down => ServiceStatus::Down,
            _ if in_service().any(|one| one.health.is_failure()) => ServiceStatus::Degraded,
            _ => ServiceStatus::Healthy,
        };
        HealthSummary {
            state: Some(state),
            status,
            total: self.instances.len(),
            healthy: count(&is_healthy),
            effective_healthy: count(&|one| one.calls.is_listed_healthy()),
            disabled: self.instances.len() - enabled().count(),
            protected: enabled().any(|one| one.calls == Calls::Protected),
            primaries: self.primaries().map(|primaries| primaries.len()),
            spared: if_any(count(&|one| one.calls == Calls::Spared)),
            pending: if_any(count(&|one| is_healthy(one) && one.health != Health::Working)),
            held_back: if_any(count(&|one| one.calls == Calls::Excluded(ExclusionStep::HeldBack))),
            unverified: if_any(unverified.count()),
            unready: if_any(count(&|one| one.is_unready())),
            standby: if_any(count(&|one| one.health == Health::Standby)),
            may_be_empty: self.retirement().is_some(),
            skips_batches: self.checks.skips_batches(),
        }
    }
}
