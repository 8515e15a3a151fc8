//! Probe scheduling, concurrency limits and per-target state.
//!
//! Overload never fails a target: a probe that cannot start is queued, the next one is scheduled from its
//! actual start, and the delay is measured.

use super::effect::TargetId;
use super::history::History;
use super::line::Lines;
use super::warnings::Warned;
use crate::damping::Damping;
use crate::health::{self, Counts, Profile};
use crate::ids::{ClientId, ServiceKey};
use crate::plugin::{Outcome, Verdict};
use crate::time::Millis;
use arcstr::ArcStr;
use std::num::NonZeroU32;
use std::sync::Arc;

/// The result of a probe.
#[derive(Clone, Debug)]
pub struct Report {
    /// The checker's verdict; [`Outcome::Inconclusive`] for any failure that the target did not cause.
    pub verdict: Verdict,
    /// Duration of the probe.
    pub took: Millis,
}

/// State of one target, for `explain`.
#[derive(Clone, Debug, PartialEq)]
pub struct ProbeState {
    /// Consecutive results.
    pub counts: Counts,
    /// Current interval.
    pub interval: Millis,
    /// Probes started.
    pub runs: u64,
    /// Inconclusive probes.
    pub inconclusive: u64,
    /// The last verdict and its time.
    pub last: Option<(Millis, Arc<Verdict>)>,
    /// Recent verdicts.
    pub history: History,
    /// Flap damping state.
    pub damping: Damping,
    /// Delay of the last probe's start.
    pub lateness: Millis,
    /// Failures that other members did not confirm.
    pub contested: u64,
}

#[derive(Debug)]
pub(super) struct Probe {
    pub client: ClientId,
    pub service: ServiceKey,
    pub host: ArcStr,
    pub state: ProbeState,
    pub due: Millis,
    pub running: bool,
    waiting: bool,
    /// Deadline of a pending request for second opinions.
    asking: Option<Millis>,
    /// Conclusive verdicts without a warning that are needed to clear the last one.
    pub warned: u32,
}

/// Maximum numbers of concurrent probes.
#[derive(Clone, Copy, Debug)]
pub struct ProbeLimits {
    /// Per node.
    pub node: usize,
    /// Per target host.
    pub host: usize,
}

impl Default for ProbeLimits {
    fn default() -> Self {
        Self { node: 512, host: 32 }
    }
}

/// What to do when a target's timer fires.
pub(super) enum Due {
    Start,
    Skip,
    Gone,
}

#[derive(Debug)]
pub(super) struct Probes {
    /// Boxed, so that growth copies little and removed targets free their memory.
    slots: Vec<(NonZeroU32, Option<Box<Probe>>)>,
    free: Vec<u32>,
    running: usize,
    lines: Lines,
    most: usize,
    pub overlaps: u64,
    /// Targets held unhealthy by flap damping.
    pub held: usize,
    /// Number of times that suppression began.
    pub holds: u64,
    /// Targets with a warning.
    pub warned: Warned,
    /// Most targets get the same verdict, so they share this allocation.
    usual: Arc<Verdict>,
}

impl Probes {
    pub(super) fn new(limits: ProbeLimits) -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            running: 0,
            lines: Lines::new(limits.host),
            most: limits.node,
            overlaps: 0,
            held: 0,
            holds: 0,
            warned: Warned::default(),
            usual: Arc::new(Verdict::of_host(Outcome::Inconclusive, "", "")),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    pub(super) fn running(&self) -> usize {
        self.running
    }

    pub(super) fn waiting(&self) -> usize {
        self.lines.waiting()
    }

    /// Adds a target that is first due at `due`.
    pub(super) fn add(
        &mut self,
        client: &ClientId,
        service: &ServiceKey,
        host: &ArcStr,
        due: Millis,
        interval: Millis,
    ) -> TargetId {
        let state = ProbeState {
            counts: Counts::default(),
            interval,
            runs: 0,
            inconclusive: 0,
            last: None,
            history: History::default(),
            damping: Damping::default(),
            lateness: Millis(0),
            contested: 0,
        };
        let probe = Probe {
            client: client.clone(),
            service: service.clone(),
            host: host.clone(),
            state,
            due,
            running: false,
            waiting: false,
            asking: None,
            warned: 0,
        };
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push((NonZeroU32::MIN, None));
            u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX)
        });
        let slot = &mut self.slots[index as usize];
        slot.1 = Some(Box::new(probe));
        TargetId { index, generation: slot.0 }
    }

    pub(super) fn remove(&mut self, id: TargetId) {
        self.forget_warning(id);
        let Some(probe) = self.get_mut(id) else { return };
        let (running, held, host) = (probe.running, probe.state.damping.held(), probe.host.clone());
        self.held -= usize::from(held);
        if running {
            self.release(&host);
        }
        let slot = &mut self.slots[id.index as usize];
        *slot = (slot.0.checked_add(1).unwrap_or(NonZeroU32::MIN), None);
        self.free.push(id.index);
    }

    pub(super) fn get(&self, id: TargetId) -> Option<&Probe> {
        self.slots.get(id.index as usize).filter(|slot| slot.0 == id.generation)?.1.as_deref()
    }

    pub(super) fn get_mut(&mut self, id: TargetId) -> Option<&mut Probe> {
        self.slots.get_mut(id.index as usize).filter(|slot| slot.0 == id.generation)?.1.as_deref_mut()
    }

    /// Decides whether a due target starts, is queued, or is skipped because it is still running (Nacos:
    /// "started before last one finished"). In the last case the interval adapts as after a slow response.
    pub(super) fn due(&mut self, id: TargetId, profile: &Profile) -> Due {
        let room = self.running < self.most;
        let busy = self.get(id).is_some_and(|probe| self.lines.is_full(&probe.host));
        let Some(probe) = self.get_mut(id) else { return Due::Gone };
        if probe.waiting {
            return Due::Gone;
        }
        if probe.running {
            let slow = health::Result { outcome: Outcome::Failed, took: Millis(0) };
            probe.state.interval = health::next_interval(probe.state.interval, &slow, profile);
            self.overlaps += 1;
            return Due::Skip;
        }
        if room && !busy {
            return Due::Start;
        }
        probe.waiting = true;
        let host = probe.host.clone();
        self.lines.wait(&host, id);
        Due::Gone
    }

    /// Dequeues the next target that may start.
    pub(super) fn next_waiting(&mut self) -> Option<TargetId> {
        while self.running < self.most {
            let id = self.lines.next()?;
            if let Some(probe) = self.get_mut(id) {
                probe.waiting = false;
                return Some(id);
            }
        }
        None
    }

    /// Records the start of a probe.
    pub(super) fn started(&mut self, now: Millis, id: TargetId) {
        let Some(probe) = self.get_mut(id) else { return };
        probe.running = true;
        probe.state.runs += 1;
        probe.state.lateness = now.since(probe.due);
        let host = probe.host.clone();
        self.running += 1;
        self.lines.started(host);
    }

    /// Sets and returns the time at which a target is next due.
    pub(super) fn again(&mut self, now: Millis, id: TargetId, jitter: Millis) -> Option<Millis> {
        let probe = self.get_mut(id)?;
        probe.due = now + probe.state.interval + jitter;
        Some(probe.due)
    }

    /// Records a result, and returns the instance's new health if it changes.
    pub(super) fn finished(
        &mut self,
        now: Millis,
        id: TargetId,
        report: Report,
        healthy: bool,
        profile: &Profile,
    ) -> Option<bool> {
        let Report { verdict, took } = report;
        if *self.usual != verdict {
            self.usual = Arc::new(verdict);
        }
        let verdict = self.usual.clone();
        let probe = self.get_mut(id)?;
        let was_running = std::mem::take(&mut probe.running);
        let host = probe.host.clone();
        let outcome = verdict.outcome;
        let result = health::Result { outcome, took };
        probe.state.interval = health::next_interval(probe.state.interval, &result, profile);
        probe.state.inconclusive += u64::from(outcome == Outcome::Inconclusive);
        probe.state.history.note(now, &verdict);
        probe.state.last = Some((now, verdict));
        let state = &mut probe.state;
        let was_held = state.damping.held();
        let turned = state.counts.count(state.damping.believed(healthy), outcome, profile);
        let turned = state.damping.turn(now, healthy, outcome, turned, &profile.damping());
        let held = state.damping.held();
        self.held = self.held + usize::from(held) - usize::from(was_held);
        self.holds += u64::from(held && !was_held);
        if was_running {
            self.release(&host);
        }
        turned
    }

    /// Returns whether second opinions may be requested now, and if so records the request.
    pub(super) fn asks(&mut self, now: Millis, id: TargetId, until: Millis) -> bool {
        let Some(probe) = self.get_mut(id) else { return false };
        let may = probe.asking.is_none_or(|until| until <= now);
        if may {
            probe.asking = Some(until);
        }
        may
    }

    /// Records whether other members confirmed the failure. Returns `false` if no request was pending.
    pub(super) fn answered(&mut self, id: TargetId, confirmed: bool) -> bool {
        let Some(probe) = self.get_mut(id) else { return false };
        let asked = probe.asking.take().is_some();
        if asked && !confirmed {
            let state = &mut probe.state;
            let was_held = state.damping.held();
            state.contested += 1;
            state.damping.contested();
            self.held -= usize::from(was_held);
        }
        asked
    }

    fn release(&mut self, host: &ArcStr) {
        self.running = self.running.saturating_sub(1);
        self.lines.ended(host);
    }
}

impl Probes {
    /// Records an outcome, and returns the new warning state if it changed. A warning lasts until `rise`
    /// conclusive verdicts without one, so an intermittent warning is logged once.
    pub(super) fn conclude(&mut self, id: TargetId, outcome: Outcome, rise: u32) -> Option<bool> {
        let probe = self.get_mut(id)?;
        let left = match outcome {
            Outcome::Warning => rise.max(1),
            Outcome::Inconclusive => probe.warned,
            Outcome::Passed | Outcome::Failed | Outcome::FailedNow => probe.warned.saturating_sub(1),
        };
        let was_warned = std::mem::replace(&mut probe.warned, left) > 0;
        let is_warned = left > 0;
        let service = (was_warned != is_warned).then(|| probe.service.clone())?;
        self.warned.change(service, is_warned);
        Some(is_warned)
    }

    /// Clears the warning of a target that was removed or is now checked by another member.
    pub(super) fn forget_warning(&mut self, id: TargetId) {
        let Some(probe) = self.get_mut(id).filter(|probe| probe.warned > 0) else { return };
        probe.warned = 0;
        let service = probe.service.clone();
        self.warned.change(service, false);
    }
}
