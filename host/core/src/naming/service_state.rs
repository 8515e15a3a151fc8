//! The state of a service. Every view shows the result of [`ServiceState::of`].
//!
//! A service is down from losing its last working instance until one works. Only the instances that are
//! [in service](Instance::is_in_service) count, also for whether a service is empty.

use super::outage::ServiceOutage;
use crate::base::time::Millis;
use crate::model::listed::{Health, Listed};
use serde::{Deserialize, Serialize};

/// The number of a service's instances in each [`Health`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HealthCounts {
    /// [`Health::Working`].
    pub working: u32,
    /// [`Health::Pending`].
    pub pending: u32,
    /// [`Health::Starting`].
    pub starting: u32,
    /// [`Health::Unchecked`].
    pub unchecked: u32,
    /// [`Health::Failing`] and [`Health::ReportedDown`].
    pub failing: u32,
    /// [`Health::Standby`].
    pub standby: u32,
}

impl HealthCounts {
    /// Counts those of `instances` that are in service.
    pub fn of<'a>(instances: impl IntoIterator<Item = &'a Listed>) -> Self {
        let mut counts = Self::default();
        instances.into_iter().for_each(|instance| counts.replace(None, Some(instance)));
        counts
    }

    /// Follows the change of one instance.
    pub fn replace(&mut self, old: Option<&Listed>, new: Option<&Listed>) {
        if let Some(count) = old.and_then(|old| self.count_of(old)) {
            *count = count.saturating_sub(1);
        }
        if let Some(count) = new.and_then(|new| self.count_of(new)) {
            *count += 1;
        }
    }

    fn count_of(&mut self, instance: &Listed) -> Option<&mut u32> {
        instance.is_in_service().then(|| match instance.health() {
            Health::Working => &mut self.working,
            Health::Pending => &mut self.pending,
            Health::Starting { .. } => &mut self.starting,
            Health::Unchecked => &mut self.unchecked,
            Health::Failing | Health::ReportedDown => &mut self.failing,
            Health::Standby => &mut self.standby,
        })
    }

    /// Returns whether there are none.
    pub fn is_empty(self) -> bool {
        self == Self::default()
    }
}

/// The state of a service.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema, strum::IntoStaticStr,
)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ServiceHealthState")]
#[strum(serialize_all = "lowercase")]
pub enum ServiceState {
    /// An instance works, and none fails.
    Working,
    /// An instance works, and another fails.
    Degraded,
    /// Its first instances have yet to pass their check.
    Starting,
    /// No instance works.
    Down,
    /// It has no instances, and that is no outage.
    Idle,
    /// Its check gives no verdicts, or the member's data is not current. Also a state of a later release.
    #[serde(other)]
    Unknown,
}

impl ServiceState {
    /// Decides the state. `is_current` is that of the member's [fitness](crate::cluster::fitness::Fitness).
    pub fn of(
        now: Millis,
        counts: HealthCounts,
        outage: Option<&ServiceOutage>,
        is_subscribed: bool,
        is_current: bool,
    ) -> Self {
        // After an outage, only a pass shows that it is over.
        let works = counts.working > 0 || (counts.pending > 0 && outage.is_none());
        let is_overdue = outage.is_some_and(|outage| now >= outage.grace_end);
        match counts {
            _ if !is_current => Self::Unknown,
            HealthCounts { failing: 1.., .. } if works => Self::Degraded,
            _ if works => Self::Working,
            HealthCounts { unchecked: 1.., .. } => Self::Unknown,
            HealthCounts { failing: 1.., .. } | HealthCounts { standby: 1.., .. } => Self::Down,
            _ if outage.is_some_and(|outage| outage.is_down(now, is_subscribed)) => Self::Down,
            // The outage follows the instances by a moment, and has yet to record how they ended.
            _ if counts.is_empty() && outage.is_some_and(|outage| outage.down_since.is_some()) => Self::Down,
            _ if counts.is_empty() => Self::Idle,
            _ if is_overdue => Self::Down,
            _ => Self::Starting,
        }
    }

    /// Returns its name in the API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}
