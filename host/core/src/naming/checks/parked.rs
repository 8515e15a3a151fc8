//! Parks targets whose checks are disabled.
//!
//! A parked target has no timer, because polling a million of them every two seconds takes a whole core. Any
//! change that may enable its checks wakes it.

use super::{HealthChecks, Timer};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::naming::TargetId;

impl HealthChecks {
    /// Parks a target whose timer has just fired.
    pub(super) fn park(&mut self, id: TargetId, service: ServiceKey) {
        self.parked.entry(service).or_default().insert(id);
    }

    /// Returns whether the target was parked.
    pub(super) fn unpark(&mut self, id: TargetId) -> bool {
        let Some(service) = self.probes.get(id).map(|probe| &probe.service) else { return false };
        let Some(parked) = self.parked.get_mut(service) else { return false };
        let was_parked = parked.remove(&id);
        if parked.is_empty() {
            self.parked.remove(service);
        }
        was_parked
    }

    /// Schedules a parked target at a random time within its interval.
    pub(super) fn wake(&mut self, now: Millis, id: TargetId) {
        if !self.unpark(id) {
            return;
        }
        let random = self.random();
        if let Some(probe) = self.probes.get_mut(id) {
            probe.due = now + Millis(random % probe.state.interval.0.max(1));
            self.timers.insert(probe.due, Timer::Probe(id));
        }
    }

    /// Wakes the targets of one service, or all.
    pub(super) fn wake_all(&mut self, now: Millis, service: Option<&ServiceKey>) {
        let ids: Vec<TargetId> = match service {
            Some(service) => self.parked.get(service).into_iter().flatten().copied().collect(),
            None => self.parked.values().flatten().copied().collect(),
        };
        ids.into_iter().for_each(|id| self.wake(now, id));
    }
}
