//! The times of a target's probes: the first probe, the next regular probe, and probes that are advanced.
//!
//! A timer is never cancelled. A change of `Target::due` adds another timer, and the obsolete timer is
//! ignored when it fires.
//!
//! A target that another member probes is on *standby*: most of its timers only set the next timer. The other
//! timers are *reviews*, in which `HealthChecks::probe_due` looks up the instance and its check.

use super::ProbeScheduler;
use super::target::Target;
use crate::base::time::Millis;
use crate::checks::health::CheckProfile;
use crate::model::instance::Instance;
use crate::naming::TargetId;
use crate::naming::checks::output::{Timer, Timers};
use crate::naming::checks::selection::{GroupKey, ResolvedCheck};
use crate::naming::checks::subject::Subject;
use crate::verdicts::check_state::STARTUP_INTERVAL;

/// Number of timers that a target on standby skips between two reviews.
const STANDBY_ROUNDS: u8 = 15;
/// The steps to which the time of a regular probe may be rounded down, in milliseconds. Each divides the
/// usual intervals, so that a rounded time stays on its step.
const STEPS: [u64; 3] = [100, 50, 20];
/// A step is at most this fraction of the interval.
const MIN_STEPS_PER_INTERVAL: usize = 20;
/// With fewer targets, hardly any would be due together.
const MIN_TARGETS_FOR_STEPS: usize = 100;

impl ProbeScheduler {
    /// Returns when a new target is first probed.
    ///
    /// That is after 2 to 7 s by default, biased to the low end as in Nacos (statement N287 in
    /// `tests/STATEMENTS.md`). Two cases skip this delay:
    ///
    /// - A server of a service that records its primary is due at once, because a new replica may have been
    ///   registered as healthy.
    /// - A new registration under a check that holds instances back (no calls before the first pass) is due
    ///   at `earliest_start`, because its deployment waits for that pass. That is at once, or up to 1 s later
    ///   if the target's group has just been probed.
    pub(super) fn first_probe_time(
        &mut self,
        now: Millis,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        group: GroupKey,
    ) -> Millis {
        let profile = &check.profile;
        let is_awaited = check.coverage.holds_back() && subject.instance.check.registration.is_some();
        let spread = self.random.up_to(profile.first_spread.0);
        let delay = profile.first_delay + Millis(self.random.up_to(spread));
        if subject.service.metadata.is_some_and(|stored| stored.records_primary()) {
            now
        } else if is_awaited {
            self.earliest_start(now, group)
        } else {
            // Join the group's time. A group is probed as soon as any of its targets is due. If a group of,
            // say, 40 targets drew 40 delays, the shortest would win, and nearly every group would be probed
            // after about 2 s.
            let earliest = now + profile.first_delay;
            let allowed = earliest..=earliest + profile.first_spread;
            self.group_due(group).filter(|due| allowed.contains(due)).unwrap_or(now + delay)
        }
    }

    /// Makes a target due after its interval and a new jitter. Returns the jitter.
    pub(crate) fn schedule_next(
        &mut self,
        now: Millis,
        id: TargetId,
        profile: &CheckProfile,
        timers: &mut Timers,
    ) -> Millis {
        let max = self.get(id).map_or(0, |target| fraction_of(target.interval, profile.jitter));
        let jitter = Millis(self.random.up_to(max));
        self.schedule_with_jitter(now, id, jitter, timers);
        jitter
    }

    /// Makes a target due after its interval and `jitter`.
    ///
    /// If the target `needs_spread`, a random time of up to half an interval is taken off this one pause, so
    /// that targets that have stopped sharing a probe are no longer due together. An instance that is
    /// starting (see `Target::is_starting`) waits a second at most.
    pub(super) fn schedule_with_jitter(
        &mut self,
        now: Millis,
        id: TargetId,
        jitter: Millis,
        timers: &mut Timers,
    ) {
        let Some(target) = self.get_mut(id) else { return };
        let max_advance = if std::mem::take(&mut target.needs_spread) { target.interval.0 / 2 } else { 0 };
        let advance = Millis(self.random.up_to(max_advance));
        let targets = self.target_count();
        let max_batch = self.capacity.max_batch();
        let Some(target) = self.get_mut(id) else { return };
        let pause = (target.interval + jitter).since(advance);
        let pause = if target.is_starting(now) { pause.min(STARTUP_INTERVAL) } else { pause };
        target.due = round_to_step(now + pause, pause, targets, max_batch);
        timers.insert(target.due, Timer::Probe(id));
    }

    /// Advances the next probe of an instance that has registered again, and so needs a new pass.
    pub(crate) fn follow_registration(
        &mut self,
        now: Millis,
        id: TargetId,
        instance: &Instance,
        timers: &mut Timers,
    ) {
        let registration = instance.check.registration;
        if registration.is_some() && self.get(id).is_some_and(|target| target.registration() != registration)
        {
            self.advance(now, id, timers);
        }
    }

    /// Brings the next probe forward to a second after the target's last result, but not before
    /// `earliest_start`. The pause keeps a client that registers in a loop from having its instance probed
    /// without end.
    ///
    /// Does nothing if the target has no result yet, or is due by that time anyway.
    pub(crate) fn advance(&mut self, now: Millis, id: TargetId, timers: &mut Timers) {
        let Some(earliest) = self.get(id).map(|target| self.earliest_start(now, target.group)) else {
            return;
        };
        let Some(target) = self.get_mut(id) else { return };
        let due = target.last_result.time().map(|at| earliest.max(at + STARTUP_INTERVAL));
        if let Some(due) = due.filter(|due| *due < target.due) {
            target.due = due;
            timers.insert(due, Timer::Probe(id));
        }
    }

    /// Makes a target due at once, unless a probe of it is running or queued.
    pub(crate) fn make_due(&mut self, now: Millis, id: TargetId, timers: &mut Timers) {
        if let Some(target) = self.get_mut(id).filter(|target| !target.is_running() && target.due > now) {
            target.due = now;
            timers.insert(now, Timer::Probe(id));
        }
    }

    /// Puts a target that another member probes on standby, unless a probe of the target still runs here.
    ///
    /// Its next `STANDBY_ROUNDS` timers skip the review. That saves work: most timers of a member belong to
    /// such targets, and each review reads the registry.
    pub(crate) fn begin_standby(&mut self, id: TargetId) {
        if let Some(target) = self.get_mut(id).filter(|target| !target.is_running()) {
            target.standby_rounds = STANDBY_ROUNDS;
        }
    }

    /// Ends the standby of a target, so that its next timer is handled in full.
    pub(crate) fn end_standby(&mut self, id: TargetId) {
        if let Some(target) = self.get_mut(id) {
            target.standby_rounds = 0;
        }
    }

    /// Returns `true` if the caller has nothing to do for a probe timer that has fired. That is so in two
    /// cases:
    ///
    /// - The timer is obsolete: the target has been removed, or is now due later.
    /// - The target is on standby, and `needs_review` returns `false`. This function then counts the round
    ///   and sets the next timer.
    ///
    /// Otherwise any standby ends, and the caller must handle the timer.
    pub(crate) fn skips_timer(
        &mut self,
        now: Millis,
        id: TargetId,
        needs_review: impl FnOnce(&Target) -> bool,
        timers: &mut Timers,
    ) -> bool {
        let Some(target) = self.get_mut(id) else { return true };
        if target.due > now {
            return true;
        }
        if target.standby_rounds == 0 || needs_review(target) {
            target.standby_rounds = 0;
            return false;
        }
        target.standby_rounds -= 1;
        self.schedule_with_jitter(now, id, Millis(0), timers);
        true
    }
}

/// Rounds the time of a probe down, so that the probes of a node with this many `targets` start in batches.
///
/// Waking the threads costs more than a probe. For example, 1,000 targets with an interval of 5 s would wake
/// them 87 times a second for two probes. With a step of 50 ms, they wake 20 times for ten probes.
/// The step is short enough that the average batch has at most `max_batch` probes.
fn round_to_step(due: Millis, interval: Millis, targets: usize, max_batch: usize) -> Millis {
    let longest = interval.0 / MIN_STEPS_PER_INTERVAL.max(targets.div_ceil(max_batch)) as u64;
    let step = STEPS.into_iter().find(|step| *step <= longest && targets >= MIN_TARGETS_FOR_STEPS);
    step.map_or(due, |step| Millis(due.0 - due.0 % step))
}

/// A xorshift64* generator for delays. Not for secrets.
#[derive(Debug)]
pub(super) struct Random(u64);

impl Random {
    pub(super) const fn new(seed: u64) -> Self {
        Self(seed | 1)
    }

    pub(super) fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_F491_4F6C_DD1D)
    }

    /// Returns a number in `0..=max`.
    fn up_to(&mut self, max: u64) -> u64 {
        if max == 0 { 0 } else { self.next() % (max + 1) }
    }
}

/// Returns `fraction` (0 to 1) of an interval, in milliseconds.
fn fraction_of(interval: Millis, fraction: f64) -> u64 {
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "an interval is far below 2^52 ms and never negative"
    )]
    let millis = (fraction.clamp(0.0, 1.0) * interval.0 as f64) as u64;
    millis
}
