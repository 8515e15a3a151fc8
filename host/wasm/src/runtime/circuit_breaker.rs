//! Circuit breakers that quarantine a repeatedly failing plugin.
//!
//! The quarantine of a filter applies to the affected subscribers; see [`SubscriberClasses`]. If the fault
//! does not depend on them, it applies to the service, or to all services if the plugin fails for several and
//! succeeds for none. The probes of a health check never meet it: their targets have a [`TargetBackoff`].
//! No I/O: time is an argument, in milliseconds since any fixed instant.

use super::caller::PluginCaller;
use super::subscriber_classes::SubscriberClasses;
use super::target_backoff::TargetBackoff;
use crate::input::candidates::{FilterSubscriber, SubscriberReads};
use muster_core::Millis;
use std::collections::HashMap;

/// Number of consecutive faults that opens the breaker.
const MAX_CONSECUTIVE_FAULTS: u32 = 5;
/// Minimum number of calls in the window before the fault rate is evaluated.
const MIN_WINDOW_CALLS: u32 = 20;
/// Length of the sliding window for the fault rate.
const WINDOW: Millis = Millis::from_secs(60);
const WINDOW_BUCKETS: usize = 6;
/// Duration of the first quarantine. Each subsequent one doubles.
const INITIAL_QUARANTINE: Millis = Millis::from_secs(30);
const MAX_QUARANTINE: Millis = Millis::from_secs(600);

/// Outcome of a call, as counted by the breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallOutcome {
    Success,
    Fault,
    /// Not attributable to the plugin.
    Neutral,
}

/// Maximum number of callers with their own breaker. Faults of further callers are not counted; only the
/// per-call limits apply to them.
const MAX_TRACKED_CALLERS: usize = 4_096;

/// Scope and remaining duration of a quarantine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuarantineScope {
    Global(Millis),
    PerCaller(Millis),
    PerTarget(Millis),
}

/// The circuit breakers of one plugin. Faults caused by one service (bad settings, a misbehaving server) do
/// not disable the plugin for the others.
#[derive(Debug, Default)]
pub(crate) struct CircuitBreakers {
    global: CircuitBreaker,
    /// Breakers of callers with recent faults. Empty unless `global` is closed.
    per_caller: HashMap<PluginCaller, CircuitBreaker>,
    faulting_subscribers: SubscriberClasses,
    /// The last two services with a successful call, and its time.
    recent_successes: [Option<(PluginCaller, Millis)>; 2],
    pub(super) targets: TargetBackoff,
}

impl CircuitBreakers {
    /// Admits a call, or returns the time to wait.
    pub(crate) fn admit(&mut self, now: Millis, caller: PluginCaller) -> Result<(), QuarantineScope> {
        if let PluginCaller::Target(target) = caller {
            return self.targets.admit(now, target).map_err(QuarantineScope::PerTarget);
        }
        self.global.admit(now).map_err(QuarantineScope::Global)?;
        self.per_caller
            .get_mut(&caller)
            .map_or(Ok(()), |breaker| breaker.admit(now))
            .map_err(QuarantineScope::PerCaller)
    }

    /// Returns the class of `subscriber` if a filter has recently faulted for it, or else `service`.
    pub(crate) fn filter_caller(&self, service: PluginCaller, subscriber: &FilterSubscriber) -> PluginCaller {
        let mut classes = self.faulting_subscribers.matching(service, subscriber);
        classes.find(|class| self.per_caller.contains_key(class)).unwrap_or(service)
    }

    /// Returns the caller to which the fault of a filter belongs, given the attributes that it had read.
    pub(crate) fn attribute_fault(
        &mut self,
        now: Millis,
        caller: PluginCaller,
        reads: &SubscriberReads,
    ) -> PluginCaller {
        if !matches!(caller, PluginCaller::Service(_)) {
            return caller;
        }
        self.per_caller.retain(|_, breaker| !breaker.is_stale(now));
        self.faulting_subscribers.retain(|class| self.per_caller.contains_key(&class));
        // Half of the breakers are left to services.
        let has_room = self.per_caller.len() < MAX_TRACKED_CALLERS / 2;
        let Some(class) = has_room.then(|| self.faulting_subscribers.insert(caller, reads)).flatten() else {
            return caller;
        };
        // The call may have been the trial of the service's breaker.
        if let Some(breaker) = self.per_caller.get_mut(&caller) {
            breaker.record(now, CallOutcome::Neutral);
        }
        class
    }

    /// Like [`Self::record`], for any caller. The call has used `cpu_permille` of its CPU limit.
    pub(crate) fn record_call(
        &mut self,
        now: Millis,
        caller: PluginCaller,
        (outcome, cpu_permille): (CallOutcome, u16),
    ) -> Option<QuarantineScope> {
        let PluginCaller::Target(target) = caller else { return self.record(now, caller, outcome) };
        match outcome {
            CallOutcome::Success => self.targets.record_success(target),
            CallOutcome::Neutral => self.targets.record_neutral(target),
            CallOutcome::Fault => {
                return self.targets.record_fault(now, target, cpu_permille).map(QuarantineScope::PerTarget);
            }
        }
        None
    }

    /// Records the outcome of a call. Returns the quarantine that it triggered, if any.
    fn record(&mut self, now: Millis, caller: PluginCaller, outcome: CallOutcome) -> Option<QuarantineScope> {
        if outcome == CallOutcome::Success && matches!(caller, PluginCaller::Service(..)) {
            self.record_success(now, caller);
        }
        if self.global.state != BreakerState::Closed {
            return self
                .global
                .record(now, outcome)
                .then(|| QuarantineScope::Global(self.global.remaining(now)));
        }
        if outcome == CallOutcome::Fault && !self.per_caller.contains_key(&caller) {
            if self.per_caller.len() >= MAX_TRACKED_CALLERS {
                self.per_caller.retain(|_, breaker| !breaker.is_stale(now));
            }
            if self.per_caller.len() < MAX_TRACKED_CALLERS {
                self.per_caller.insert(caller, CircuitBreaker::default());
            }
        }
        let breaker = self.per_caller.get_mut(&caller)?;
        if !breaker.record(now, outcome) {
            if breaker.is_stale(now) {
                self.per_caller.remove(&caller);
            }
            return None;
        }
        let remaining = breaker.remaining(now);
        if !self.is_global_failure(now, caller) {
            return Some(QuarantineScope::PerCaller(remaining));
        }
        self.per_caller.clear();
        self.global.open(now);
        Some(QuarantineScope::Global(self.global.remaining(now)))
    }

    /// Returns the minimum remaining quarantine if the plugin serves no caller, or `None` if it serves one or
    /// has no recent faults.
    pub(crate) fn quarantined(&self, now: Millis) -> Option<Millis> {
        self.global.quarantined(now).or_else(|| self.targets.quarantined(now)).or_else(|| {
            // A stale breaker belongs to a caller that has stopped calling.
            let quarantine =
                |breaker: &CircuitBreaker| breaker.quarantined(now).filter(|_| !breaker.is_stale(now));
            let is_served = |(caller, _): &(PluginCaller, Millis)| {
                self.per_caller.get(caller).and_then(quarantine).is_none()
            };
            if self.recent_successes.iter().flatten().any(is_served) {
                return None;
            }
            let callers =
                self.per_caller.iter().filter(|(caller, _)| !matches!(caller, PluginCaller::Validation(_)));
            callers.filter_map(|(_, breaker)| quarantine(breaker)).min()
        })
    }

    fn record_success(&mut self, now: Millis, caller: PluginCaller) {
        if self.recent_successes[0].is_some_and(|(last, _)| last != caller) {
            self.recent_successes[1] = self.recent_successes[0];
        }
        self.recent_successes[0] = Some((caller, now));
    }

    fn serves_others(&self, now: Millis, caller: PluginCaller) -> bool {
        self.recent_successes
            .iter()
            .flatten()
            .any(|(other, succeeded_at)| *other != caller && now.since(*succeeded_at) < WINDOW)
    }

    /// Returns whether the plugin rather than the caller is at fault: it fails for the node itself or for
    /// other services too, and succeeds for none.
    fn is_global_failure(&self, now: Millis, caller: PluginCaller) -> bool {
        let fails = |own: u64, (other, breaker): (&PluginCaller, &CircuitBreaker)| {
            matches!(other, PluginCaller::Service(service) if *service != own) && !breaker.is_stale(now)
        };
        let is_plugin_fault = match caller {
            PluginCaller::Node => true,
            PluginCaller::Service(own) => self.per_caller.iter().any(|other| fails(own, other)),
            PluginCaller::Subscribers(_) | PluginCaller::Target(_) | PluginCaller::Validation(_) => false,
        };
        is_plugin_fault && !self.serves_others(now, caller)
    }
}

/// Opens after repeated faults and admits one trial call when the quarantine expires.
#[derive(Debug)]
struct CircuitBreaker {
    consecutive_faults: u32,
    buckets: [WindowBucket; WINDOW_BUCKETS],
    state: BreakerState,
    next_quarantine: Millis,
}

#[derive(Clone, Copy, Debug, Default)]
struct WindowBucket {
    start: Millis,
    calls: u32,
    faults: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BreakerState {
    Closed,
    Open {
        until: Millis,
    },
    /// A trial call is in flight.
    HalfOpen,
}

impl Default for CircuitBreaker {
    fn default() -> Self {
        Self {
            consecutive_faults: 0,
            buckets: [WindowBucket::default(); WINDOW_BUCKETS],
            state: BreakerState::Closed,
            next_quarantine: INITIAL_QUARANTINE,
        }
    }
}

impl CircuitBreaker {
    /// Admits a call, or returns the time to wait.
    fn admit(&mut self, now: Millis) -> Result<(), Millis> {
        match self.state {
            BreakerState::Closed => Ok(()),
            BreakerState::Open { until } if now < until => Err(until.since(now)),
            BreakerState::Open { .. } => {
                self.state = BreakerState::HalfOpen;
                Ok(())
            }
            BreakerState::HalfOpen => Err(Millis(1000)),
        }
    }

    /// Records the outcome of a call. Returns `true` if it opened the breaker.
    fn record(&mut self, now: Millis, outcome: CallOutcome) -> bool {
        match (self.state, outcome) {
            (BreakerState::HalfOpen, CallOutcome::Success) => *self = Self::default(),
            (BreakerState::HalfOpen, CallOutcome::Fault) => return self.open(now),
            // The trial was inconclusive, so the next call is the trial.
            (BreakerState::HalfOpen, CallOutcome::Neutral) => self.state = BreakerState::Open { until: now },
            // A call that started before the quarantine.
            (BreakerState::Open { .. }, _) | (BreakerState::Closed, CallOutcome::Neutral) => {}
            (BreakerState::Closed, CallOutcome::Success) => {
                self.consecutive_faults = 0;
                self.bucket(now).calls += 1;
            }
            (BreakerState::Closed, CallOutcome::Fault) => {
                self.consecutive_faults += 1;
                let bucket = self.bucket(now);
                bucket.calls += 1;
                bucket.faults += 1;
                if self.consecutive_faults >= MAX_CONSECUTIVE_FAULTS || self.exceeds_fault_rate(now) {
                    return self.open(now);
                }
            }
        }
        false
    }

    /// Returns the remaining quarantine, or `None` if the breaker is closed.
    fn quarantined(&self, now: Millis) -> Option<Millis> {
        match self.state {
            BreakerState::Closed => None,
            BreakerState::Open { until } => Some(until.since(now)),
            BreakerState::HalfOpen => Some(Millis(0)),
        }
    }

    fn remaining(&self, now: Millis) -> Millis {
        self.quarantined(now).unwrap_or_default()
    }

    /// Returns whether the breaker can be dropped: it has no recent faults, and no trial call followed the
    /// end of its quarantine.
    fn is_stale(&self, now: Millis) -> bool {
        let recent = self.buckets.iter().any(|bucket| bucket.faults > 0 && now.since(bucket.start) < WINDOW);
        let idle = match self.state {
            BreakerState::Closed => true,
            BreakerState::Open { until } => now.since(until) >= WINDOW,
            BreakerState::HalfOpen => false,
        };
        idle && !recent
    }

    fn open(&mut self, now: Millis) -> bool {
        self.state = BreakerState::Open { until: now + self.next_quarantine };
        self.next_quarantine = Millis((self.next_quarantine.0 * 2).min(MAX_QUARANTINE.0));
        self.consecutive_faults = 0;
        self.buckets = [WindowBucket::default(); WINDOW_BUCKETS];
        true
    }

    fn bucket(&mut self, now: Millis) -> &mut WindowBucket {
        let length = WINDOW.0 / WINDOW_BUCKETS as u64;
        let start = Millis(now.0 - now.0 % length);
        let bucket = &mut self.buckets[(now.0 / length) as usize % WINDOW_BUCKETS];
        if bucket.start != start {
            *bucket = WindowBucket { start, ..WindowBucket::default() };
        }
        bucket
    }

    fn exceeds_fault_rate(&self, now: Millis) -> bool {
        let recent = self.buckets.iter().filter(|bucket| now.since(bucket.start) < WINDOW);
        let (calls, faults) = recent.fold((0, 0), |(c, f), bucket| (c + bucket.calls, f + bucket.faults));
        calls >= MIN_WINDOW_CALLS && faults * 2 >= calls
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::verdicts::plugin::Settings;

    fn record_all(breaker: &mut CircuitBreaker, now: u64, outcomes: &[CallOutcome]) -> bool {
        outcomes.iter().fold(false, |_, outcome| breaker.record(Millis(now), *outcome))
    }

    #[test]
    fn quarantine_applies_only_to_the_failing_service() {
        let (good, bad) =
            (PluginCaller::for_service("", "g", "good"), PluginCaller::for_service("", "g", "bad"));
        let mut breakers = CircuitBreakers::default();
        assert_eq!(breakers.record(Millis(0), good, CallOutcome::Success), None);
        let faults: Vec<_> = (1..=5).map(|at| breakers.record(Millis(at), bad, CallOutcome::Fault)).collect();
        assert_eq!(faults, [None, None, None, None, Some(QuarantineScope::PerCaller(Millis(30_000)))]);
        assert_eq!(breakers.admit(Millis(6), good), Ok(()));
        assert_eq!(breakers.admit(Millis(6), bad), Err(QuarantineScope::PerCaller(Millis(29_999))));
        assert_eq!(breakers.quarantined(Millis(6)), None);
        // After a successful trial call the breaker is dropped.
        assert_eq!(breakers.admit(Millis(30_005), bad), Ok(()));
        breakers.record(Millis(30_006), bad, CallOutcome::Success);
        assert!(breakers.per_caller.is_empty(), "{breakers:?}");
    }

    /// After a restart or an upgrade, the first caller may be the one that triggers faults.
    #[test]
    fn failing_first_caller_does_not_quarantine_other_services() {
        let (good, bad) =
            (PluginCaller::for_service("", "g", "good"), PluginCaller::for_service("", "g", "bad"));
        let mut breakers = CircuitBreakers::default();
        let outcomes: Vec<_> = (0..5).map(|_| breakers.record(Millis(0), bad, CallOutcome::Fault)).collect();
        assert_eq!(outcomes[4], Some(QuarantineScope::PerCaller(INITIAL_QUARANTINE)));
        assert_eq!(breakers.quarantined(Millis(0)), Some(INITIAL_QUARANTINE), "no service is served");
        assert_eq!(breakers.admit(Millis(1), good), Ok(()));
        breakers.record(Millis(1), good, CallOutcome::Success);
        assert_eq!(breakers.quarantined(Millis(1)), None);
        assert!(breakers.admit(Millis(1), bad).is_err());
        for _ in 0..5 {
            breakers.record(Millis(2), good, CallOutcome::Fault);
        }
        assert_eq!(
            breakers.quarantined(Millis(2)),
            Some(INITIAL_QUARANTINE),
            "no service is served any longer"
        );
    }

    /// Any user can validate settings, and a failing service may be deleted.
    #[test]
    fn validation_and_stale_callers_do_not_mark_the_plugin_quarantined() {
        let mut breakers = CircuitBreakers::default();
        let validation =
            PluginCaller::for_validation(&Settings::from([("key".to_owned(), "that breaks it".to_owned())]));
        for caller in [validation, PluginCaller::for_service("", "g", "deleted")] {
            for _ in 0..5 {
                breakers.record(Millis(0), caller, CallOutcome::Fault);
            }
            assert!(breakers.admit(Millis(1), caller).is_err());
            let is_quarantined = breakers.quarantined(Millis(1)).is_some();
            assert_eq!(is_quarantined, caller != validation, "{caller:?}");
        }
        assert_eq!(breakers.quarantined(INITIAL_QUARANTINE + WINDOW), None);
    }

    #[test]
    fn plugin_failing_for_all_services_is_quarantined_globally() {
        let caller = |name: &str| PluginCaller::for_service("", "g", name);
        let mut breakers = CircuitBreakers::default();
        breakers.record(Millis(0), caller("a"), CallOutcome::Success);
        breakers.record(Millis(1), caller("b"), CallOutcome::Success);
        let now = WINDOW + Millis(1);
        breakers.record(now, PluginCaller::default(), CallOutcome::Success); // `describe` does not count as serving a service.
        (0..4).for_each(|_| assert_eq!(breakers.record(now, caller("b"), CallOutcome::Fault), None));
        assert_eq!(
            breakers.record(now, caller("a"), CallOutcome::Fault),
            None,
            "no service has five faults yet"
        );
        assert_eq!(
            breakers.record(now, caller("b"), CallOutcome::Fault),
            Some(QuarantineScope::Global(INITIAL_QUARANTINE))
        );
        assert_eq!(breakers.admit(now, caller("c")), Err(QuarantineScope::Global(INITIAL_QUARANTINE)));
        // One trial call, from the first caller.
        assert_eq!(breakers.admit(now + INITIAL_QUARANTINE, caller("c")), Ok(()));
        assert!(breakers.admit(now + INITIAL_QUARANTINE, caller("a")).is_err());
        breakers.record(now + INITIAL_QUARANTINE, caller("c"), CallOutcome::Success);
        assert_eq!(breakers.admit(now + INITIAL_QUARANTINE, caller("a")), Ok(()));
    }

    #[test]
    fn number_of_tracked_services_is_limited() {
        let mut breakers = CircuitBreakers::default();
        let caller = |index: usize| PluginCaller::Service(index as u64);
        breakers.record(Millis(0), caller(0), CallOutcome::Success);
        breakers.record(Millis(0), caller(1), CallOutcome::Success);
        for index in 0..MAX_TRACKED_CALLERS + 100 {
            for _ in 0..MAX_CONSECUTIVE_FAULTS {
                breakers.record(Millis(0), caller(index), CallOutcome::Fault);
            }
        }
        assert_eq!(breakers.per_caller.len(), MAX_TRACKED_CALLERS);
        assert_eq!(breakers.admit(Millis(0), caller(7)), Err(QuarantineScope::PerCaller(INITIAL_QUARANTINE)));
        breakers.record(INITIAL_QUARANTINE + WINDOW, PluginCaller::default(), CallOutcome::Fault);
        assert_eq!(breakers.per_caller.len(), 1, "stale breakers are evicted");
    }

    #[test]
    fn five_consecutive_faults_open_the_breaker_for_thirty_seconds() {
        let mut breaker = CircuitBreaker::default();
        assert!(!record_all(&mut breaker, 0, &[CallOutcome::Fault; 4]));
        assert!(!record_all(&mut breaker, 0, &[CallOutcome::Success]));
        assert!(record_all(&mut breaker, 1000, &[CallOutcome::Fault; 5]));
        assert_eq!(breaker.admit(Millis(1000)), Err(Millis(30_000)));
        assert_eq!(breaker.admit(Millis(30_999)), Err(Millis(1)));
        assert_eq!(breaker.admit(Millis(31_000)), Ok(()));
    }

    #[test]
    fn fault_rate_of_half_opens_the_breaker() {
        let mut breaker = CircuitBreaker::default();
        for round in 0..9 {
            assert!(!record_all(&mut breaker, round * 1000, &[CallOutcome::Success, CallOutcome::Fault]));
        }
        assert!(!record_all(&mut breaker, 9000, &[CallOutcome::Success]));
        assert!(record_all(&mut breaker, 9500, &[CallOutcome::Fault]));
    }

    #[test]
    fn faults_expire_after_a_minute() {
        let mut breaker = CircuitBreaker::default();
        for round in 0..60 {
            let now = round * 10_000;
            assert!(!record_all(&mut breaker, now, &[CallOutcome::Success, CallOutcome::Fault]), "at {now}");
        }
    }

    #[test]
    fn half_open_admits_one_call_and_backs_off_exponentially() {
        let mut breaker = CircuitBreaker::default();
        record_all(&mut breaker, 0, &[CallOutcome::Fault; 5]);
        let mut now = 30_000;
        for length in [60, 120, 240, 480, 600, 600] {
            assert_eq!(breaker.admit(Millis(now)), Ok(()));
            assert!(breaker.admit(Millis(now)).is_err(), "a second trial");
            assert!(breaker.record(Millis(now), CallOutcome::Fault));
            assert_eq!(breaker.quarantined(Millis(now)), Some(Millis(length * 1000)));
            now += length * 1000;
        }
        assert_eq!(breaker.admit(Millis(now)), Ok(()));
        breaker.record(Millis(now), CallOutcome::Success);
        assert_eq!(breaker.quarantined(Millis(now)), None);
        assert!(record_all(&mut breaker, now, &[CallOutcome::Fault; 5]));
        assert_eq!(breaker.quarantined(Millis(now)), Some(Millis(30_000)), "the backoff is reset");
    }

    #[test]
    fn neutral_trial_call_is_retried() {
        let mut breaker = CircuitBreaker::default();
        record_all(&mut breaker, 0, &[CallOutcome::Fault; 5]);
        assert_eq!(breaker.admit(Millis(30_000)), Ok(()));
        breaker.record(Millis(30_001), CallOutcome::Neutral);
        assert_eq!(breaker.admit(Millis(30_002)), Ok(()));
    }

    #[test]
    fn neutral_outcomes_are_not_counted() {
        let mut breaker = CircuitBreaker::default();
        assert!(!record_all(&mut breaker, 0, &[CallOutcome::Neutral; 100]));
        assert!(!record_all(&mut breaker, 0, &[CallOutcome::Fault; 4]));
        assert!(!record_all(&mut breaker, 0, &[CallOutcome::Neutral]));
        assert!(
            record_all(&mut breaker, 0, &[CallOutcome::Fault]),
            "a neutral outcome does not reset the count"
        );
    }
}
