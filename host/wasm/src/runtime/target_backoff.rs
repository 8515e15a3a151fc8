//! Back-off for the targets on which a health check faults.
//!
//! A target whose last call succeeded, or that has had none, is always probed. Every other call is a *retry*,
//! and all retries of a plugin share one CPU budget. No I/O: time is an argument.

use muster_core::Millis;
use std::collections::HashMap;

/// Number of consecutive faults after which a target's retries are delayed. A rollout needs as many to
/// confirm a timeout.
const UNDELAYED_FAULTS: u32 = 5;
const FIRST_DELAY: Millis = Millis::from_secs(30);
const MAX_DELAY: Millis = Millis::from_secs(60);
/// The budget is counted in the time that earns it. This much pays for a retry that uses its whole CPU limit.
const FULL_COST: u64 = 30_000;
const MAX_CREDIT: u64 = 20 * FULL_COST;
/// Each further fault of a target, up to this number, leaves the price of one more retry to the others.
/// So the targets take turns, and one that has faulted once goes first.
const MAX_RANK: u32 = 10;
/// Maximum number of targets with faults. Further ones are not delayed.
const MAX_TARGETS: usize = 1 << 20;
/// Time without a probe after which a target is forgotten.
const EXPIRY: Millis = Millis::from_secs(600);

#[derive(Debug, Default)]
struct FaultingTarget {
    faults: u32,
    /// The cost of its latest fault.
    cost: u64,
    /// The cost that was paid in advance for a retry in flight.
    reserved: u64,
    retry_at: Millis,
    last_probe: Millis,
    /// Whether a probe of it has been delayed.
    is_suspended: bool,
}

/// The faulting targets of one plugin version, by the hash of their identity.
#[derive(Debug, Default)]
pub(crate) struct TargetBackoff {
    targets: HashMap<u64, FaultingTarget>,
    /// The part of [`MAX_CREDIT`] that was spent at `updated_at`.
    spent: u64,
    updated_at: Millis,
    last_served: Option<u64>,
}

impl TargetBackoff {
    /// Admits a call, or returns the least time to wait.
    pub(crate) fn admit(&mut self, now: Millis, target: u64) -> Result<(), Millis> {
        let Some(target) = self.targets.get_mut(&target) else { return Ok(()) };
        target.last_probe = now;
        self.spent = self.spent.saturating_sub(now.since(self.updated_at).0);
        self.updated_at = self.updated_at.max(now);
        let left_to_others = u64::from((target.faults - 1).min(MAX_RANK)) * FULL_COST;
        let lacking = (self.spent + target.cost + left_to_others).saturating_sub(MAX_CREDIT);
        let wait = target.retry_at.since(now).max(Millis(lacking));
        if wait > Millis(0) {
            target.is_suspended = true;
            return Err(wait);
        }
        self.spent += target.cost;
        target.reserved = target.cost;
        Ok(())
    }

    /// Records a call that gave a verdict. A retry earns its cost, so that a recovery of all gathers speed.
    pub(crate) fn record_success(&mut self, target: u64) {
        self.last_served = Some(target);
        if let Some(target) = self.targets.remove(&target) {
            self.spent = self.spent.saturating_sub(2 * target.reserved);
        }
    }

    /// Records a call whose outcome says nothing about the plugin.
    pub(crate) fn record_neutral(&mut self, target: u64) {
        if let Some(target) = self.targets.get_mut(&target) {
            self.spent = self.spent.saturating_sub(std::mem::take(&mut target.reserved));
        }
    }

    /// Records a fault that used `cpu_permille` of its CPU limit. Returns the target's first delay.
    pub(crate) fn record_fault(&mut self, now: Millis, target: u64, cpu_permille: u16) -> Option<Millis> {
        if self.targets.len() >= MAX_TARGETS && !self.targets.contains_key(&target) {
            return None;
        }
        let target = self.targets.entry(target).or_default();
        target.cost = FULL_COST * u64::from(cpu_permille.clamp(1, 1000)) / 1000;
        if let reserved @ 1.. = std::mem::take(&mut target.reserved) {
            self.spent = (self.spent + target.cost).saturating_sub(reserved);
        }
        target.faults = target.faults.saturating_add(1);
        target.last_probe = now;
        if target.faults >= UNDELAYED_FAULTS {
            target.is_suspended = true;
            target.retry_at = now + if target.faults == UNDELAYED_FAULTS { FIRST_DELAY } else { MAX_DELAY };
        }
        (target.faults == UNDELAYED_FAULTS).then_some(FIRST_DELAY)
    }

    /// Returns the least delay of a target, if some are suspended and the plugin serves no other.
    pub(crate) fn quarantined(&self, now: Millis) -> Option<Millis> {
        let is_served = |target: u64| self.targets.get(&target).is_none_or(|target| !target.is_suspended);
        if self.last_served.is_some_and(is_served) {
            return None;
        }
        let suspended = self.targets.values().filter(|target| target.is_suspended);
        // One that is no longer probed has left.
        let probed = suspended.filter(|target| now.since(target.last_probe.max(target.retry_at)) < MAX_DELAY);
        probed.map(|target| target.retry_at.since(now)).min()
    }

    /// Forgets the targets that are no longer probed.
    pub(crate) fn sweep(&mut self, now: Millis) {
        self.targets.retain(|_, target| now.since(target.last_probe) < EXPIRY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::Range;

    const LOOPS: u16 = 1000;

    /// Probes each of `targets` every 5 s, and returns the number of calls.
    fn probe(
        backoff: &mut TargetBackoff,
        seconds: Range<u64>,
        targets: Range<u64>,
        cpu: Option<u16>,
    ) -> usize {
        let mut calls = 0;
        for now in seconds.step_by(5).map(Millis::from_secs) {
            for target in targets.clone() {
                if backoff.admit(now, target).is_err() {
                    continue;
                }
                calls += 1;
                match cpu {
                    Some(cpu) => _ = backoff.record_fault(now, target, cpu),
                    None => backoff.record_success(target),
                }
            }
        }
        calls
    }

    #[test]
    fn a_faulting_target_backs_off_alone_and_returns_within_a_minute() {
        let mut backoff = TargetBackoff::default();
        assert_eq!(probe(&mut backoff, 0..50, 0..1, Some(LOOPS)), 5);
        assert_eq!(backoff.quarantined(Millis::from_secs(45)), Some(Millis::from_secs(5)), "none is served");
        assert_eq!(probe(&mut backoff, 45..50, 1..4, None), 3);
        assert_eq!(backoff.quarantined(Millis::from_secs(45)), None);
        assert_eq!(probe(&mut backoff, 50..3_650, 0..1, Some(LOOPS)), 60);
        assert_eq!(probe(&mut backoff, 3_650..3_700, 0..1, None), 10);
    }

    #[test]
    fn thousands_of_looping_targets_share_one_retry_in_thirty_seconds() {
        let mut backoff = TargetBackoff::default();
        assert_eq!(probe(&mut backoff, 0..5, 0..5_000, Some(LOOPS)), 5_000);
        let retries = probe(&mut backoff, 5..605, 0..5_000, Some(LOOPS));
        assert!((20..=40).contains(&retries), "{retries}");
        assert!(backoff.targets.values().all(|target| target.faults <= 3), "they take turns");
        assert!(backoff.quarantined(Millis::from_secs(600)).is_some());
        assert_eq!(probe(&mut backoff, 600..605, 5_000..5_010, None), 10, "the others are always probed");
        probe(&mut backoff, 605..645, 0..5_000, None);
        assert!(backoff.targets.is_empty(), "{} have not recovered", backoff.targets.len());
    }

    #[test]
    fn a_target_that_has_left_is_forgotten() {
        let mut backoff = TargetBackoff::default();
        probe(&mut backoff, 0..25, 0..1, Some(1));
        assert_eq!(backoff.quarantined(Millis::from_secs(110)), None);
        backoff.sweep(Millis::from_secs(20) + EXPIRY);
        assert!(backoff.targets.is_empty());
    }
}
