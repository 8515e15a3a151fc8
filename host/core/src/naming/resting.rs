//! Targets that nobody checks, because checks are switched off or their cluster has no checker. They have no timer: looking at
//! a million of them every two seconds took a whole core. Whatever may end their rest wakes them, and they are looked at anew.

use super::{Naming, TargetId, Timer};
use crate::ids::ServiceKey;
use crate::time::Millis;

impl Naming {
    /// The target whose time has just come gets no next one.
    pub(super) fn rest(&mut self, id: TargetId, service: ServiceKey) {
        self.resting.entry(service).or_default().insert(id);
    }

    /// Answers whether it rested.
    pub(super) fn end_rest(&mut self, id: TargetId) -> bool {
        let Some(service) = self.probes.get(id).map(|probe| &probe.service) else { return false };
        let Some(resting) = self.resting.get_mut(service) else { return false };
        let rested = resting.remove(&id);
        if resting.is_empty() {
            self.resting.remove(service);
        }
        rested
    }

    /// One that rests is due within its interval: not all at once.
    pub(super) fn wake(&mut self, now: Millis, id: TargetId) {
        if !self.end_rest(id) {
            return;
        }
        let random = self.random();
        if let Some(probe) = self.probes.get_mut(id) {
            probe.due = now + Millis(random % probe.state.interval.0.max(1));
            self.wheel.insert(probe.due, Timer::Probe(id));
        }
    }

    /// The same for those of a service, or for all.
    pub(super) fn wake_all(&mut self, now: Millis, service: Option<&ServiceKey>) {
        let ids: Vec<TargetId> = match service {
            Some(service) => self.resting.get(service).into_iter().flatten().copied().collect(),
            None => self.resting.values().flatten().copied().collect(),
        };
        ids.into_iter().for_each(|id| self.wake(now, id));
    }
}
