//! Parks the targets whose check is `NONE`, or is turned off by the operator's switches.
//!
//! A parked target has no timer, because polling a million of them every two seconds takes a whole core. Any
//! change that may enable the check wakes the target, which is parked again if the check is still off.

use super::ProbeScheduler;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::naming::TargetId;
use crate::naming::checks::output::{Timer, Timers};

impl ProbeScheduler {
    /// Parks a target whose timer has just fired.
    pub(crate) fn park(&mut self, id: TargetId, service: ServiceKey) {
        self.parked.entry(service).or_default().insert(id);
    }

    /// Returns whether the target was parked.
    pub(super) fn unpark(&mut self, id: TargetId) -> bool {
        let Some(service) = self.get(id).map(|target| target.service.clone()) else { return false };
        let Some(parked) = self.parked.get_mut(&service) else { return false };
        let was_parked = parked.remove(&id);
        if parked.is_empty() {
            self.parked.remove(&service);
        }
        was_parked
    }

    /// Schedules a parked target at a random time within its interval, so that targets that wake together are
    /// not probed together.
    pub(crate) fn wake(&mut self, now: Millis, id: TargetId, timers: &mut Timers) {
        if !self.unpark(id) {
            return;
        }
        let random = self.random.next();
        if let Some(target) = self.get_mut(id) {
            target.due = now + Millis(random % target.interval.0.max(1));
            timers.insert(target.due, Timer::Probe(id));
        }
    }

    /// Wakes the targets of one service, or of all services.
    pub(crate) fn wake_all(&mut self, now: Millis, service: Option<&ServiceKey>, timers: &mut Timers) {
        let ids: Vec<TargetId> = match service {
            Some(service) => self.parked.get(service).into_iter().flatten().copied().collect(),
            None => self.parked.values().flatten().copied().collect(),
        };
        ids.into_iter().for_each(|id| self.wake(now, id, timers));
    }

    #[cfg(test)]
    pub(crate) fn parked_services(&self) -> usize {
        self.parked.len()
    }
}
