//! The events that this node has to deliver, and the schedule of its attempts.
//!
//! Events go in order, and a failed batch is retried. A hook cannot say whether the receiver is down or
//! refuses this batch only, so repeated failures are followed by a *probe* with one other event. If that is
//! delivered, the batch is *set aside*: later events pass it, and it is retried in halves until the refused
//! events are isolated.

use muster_core::Millis;
use muster_settings::{HookSettings, MAX_HOOK_RETRY_DELAY, millis};
use muster_wasm::HookEvent;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// Number of failures of a batch after which each one is followed by a probe.
const FAILURES_BEFORE_PROBE: u32 = 5;
/// An isolated event is dropped after this many failures that each follow the delivery of other events.
const MAX_REFUSALS: u32 = 5;
/// Longest delay that a receiver can ask for.
const MAX_REQUESTED_DELAY: Duration = Duration::from_secs(600);

/// The counters of a hook on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HookStats {
    /// Whether this member delivers the hook's events.
    pub is_active: bool,
    /// Events that are waiting or being delivered.
    pub queued: usize,
    /// Events that were delivered.
    pub delivered: u64,
    /// Events that were dropped because the queue was full.
    pub overflowed: u64,
    /// Events that the receiver rejected permanently.
    pub rejected: u64,
    /// Attempts that failed.
    pub failures: u64,
}

/// A queued event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    /// Counts the events that entered the backlog.
    pub(super) number: u64,
    /// Whether this node derived the event, and did not take it over.
    pub(super) is_derived: bool,
    pub(super) event: Arc<HookEvent>,
}

/// The events of one call of the plugin. They stay in the backlog meanwhile.
#[derive(Debug)]
pub(crate) struct Attempt {
    lane: Lane,
    entries: Vec<Entry>,
}

impl Attempt {
    pub(crate) fn events(&self) -> Arc<[HookEvent]> {
        self.entries.iter().map(|entry| HookEvent::clone(&entry.event)).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lane {
    Ordered,
    Probe,
    SetAside,
}

/// The result of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Delivered,
    Rejected,
    /// A failure that the events may have caused.
    Failed,
    /// The receiver did not respond in time, or asked for this delay.
    Unavailable(Duration),
}

#[derive(Debug)]
struct SetAside {
    entries: Vec<Entry>,
    refusals: u32,
    /// The number of delivered events as of its last attempt.
    delivered: u64,
}

/// Exponential backoff.
#[derive(Debug, Default)]
struct Backoff {
    failures: u32,
    due: Millis,
}

impl Backoff {
    fn fail(&mut self, now: Millis, first_delay: Duration) {
        let delay = first_delay.saturating_mul(2_u32.saturating_pow(self.failures));
        self.due = now + millis(delay.min(MAX_HOOK_RETRY_DELAY));
        self.failures = self.failures.saturating_add(1);
    }
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    ordered: VecDeque<Entry>,
    /// The number of leading events of `ordered` that are being delivered or retried.
    batch_len: usize,
    /// When the next batch has been collected for long enough; `None` until it is first looked at.
    collected_at: Option<Millis>,
    backoff: Backoff,
    is_probe_due: bool,
    set_aside: VecDeque<SetAside>,
    set_aside_backoff: Backoff,
    /// The earliest time that the rate limit allows.
    not_before: Millis,
    next_number: u64,
    /// Counts the changes that other members must learn.
    version: u64,
    stats: HookStats,
}

impl Backlog {
    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.set_aside.iter().flat_map(|batch| &batch.entries).chain(&self.ordered)
    }

    /// Returns the events that have not been attempted.
    pub(super) fn unsent(&self) -> impl Iterator<Item = &Entry> {
        self.ordered.iter().skip(self.batch_len)
    }

    pub(super) fn ordered_len(&self) -> usize {
        self.ordered.len()
    }

    pub(super) const fn next_number(&self) -> u64 {
        self.next_number
    }

    pub(super) const fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn stats(&self) -> HookStats {
        HookStats { queued: self.ordered.len() + self.set_aside_len(), ..self.stats }
    }

    /// Appends an event that this node derived.
    pub(super) fn push(&mut self, event: Arc<HookEvent>, settings: &HookSettings) {
        let entry = self.number(event, true);
        self.ordered.push_back(entry);
        self.drop_overflow(settings);
    }

    /// Merges events from another member or an earlier process, by time. Both sequences keep their order.
    pub(super) fn adopt(&mut self, events: Vec<Arc<HookEvent>>, settings: &HookSettings) {
        let ids: BTreeSet<&str> = self.entries().map(|entry| entry.event.id.as_str()).collect();
        let events: Vec<_> = events.into_iter().filter(|event| !ids.contains(event.id.as_str())).collect();
        let mut own = std::mem::take(&mut self.ordered);
        for event in events {
            let earlier =
                std::iter::from_fn(|| own.pop_front_if(|entry| entry.event.time_ms <= event.time_ms));
            self.ordered.extend(earlier);
            let entry = self.number(event, false);
            self.ordered.push_back(entry);
        }
        self.ordered.extend(own);
        self.drop_overflow(settings);
    }

    /// Removes events that another member delivers.
    pub(super) fn remove(&mut self, is_removed: impl Fn(u64) -> bool) {
        self.batch_len -=
            self.ordered.iter().take(self.batch_len).filter(|entry| is_removed(entry.number)).count();
        self.ordered.retain(|entry| !is_removed(entry.number));
        self.set_aside.iter_mut().for_each(|batch| batch.entries.retain(|entry| !is_removed(entry.number)));
        self.set_aside.retain(|batch| !batch.entries.is_empty());
        if self.batch_len == 0 {
            (self.backoff, self.is_probe_due) = Default::default();
        }
        self.collected_at = self.collected_at.filter(|_| !self.ordered.is_empty());
        self.version += 1;
    }

    /// Makes the retries due, because the settings have changed.
    pub(super) fn retry_now(&mut self) {
        (self.backoff.due, self.set_aside_backoff.due) = Default::default();
        self.reset_batch_delay();
    }

    /// Starts the wait for a batch anew.
    pub(super) const fn reset_batch_delay(&mut self) {
        self.collected_at = None;
    }

    /// Returns the next attempt if one is due, and otherwise when it is.
    /// It has only events with numbers below `end`.
    pub(super) fn take(
        &mut self,
        now: Millis,
        end: u64,
        settings: &HookSettings,
    ) -> Result<Attempt, Option<Millis>> {
        if std::mem::take(&mut self.is_probe_due)
            && let Some(entry) = self.probe_entry()
        {
            return Ok(Attempt { lane: Lane::Probe, entries: vec![entry.clone()] });
        }
        let ordered = self.ordered_due(now, settings).map(|due| due.max(self.not_before));
        let set_aside = self.set_aside.front().filter(|_| self.backoff.failures == 0);
        let set_aside_due = set_aside.map(|_| self.set_aside_backoff.due.max(self.not_before));
        let is_due = |due: Option<Millis>| due.is_some_and(|due| due <= now);
        // Events that were set aside are older, and so go first until they fail.
        let has_turn = self.set_aside_backoff.failures == 0 || !is_due(ordered);
        if let Some(batch) = set_aside.filter(|_| is_due(set_aside_due) && has_turn) {
            return Ok(Attempt { lane: Lane::SetAside, entries: batch.entries.clone() });
        }
        if is_due(ordered) {
            let limit = if self.batch_len > 0 { self.batch_len } else { usize::MAX };
            let batch = self.ordered.iter().take(limit.min(settings.max_batch));
            let entries: Vec<_> = batch.take_while(|entry| entry.number < end).cloned().collect();
            if !entries.is_empty() {
                self.batch_len = entries.len();
                return Ok(Attempt { lane: Lane::Ordered, entries });
            }
        }
        Err(ordered.into_iter().chain(set_aside_due).min())
    }

    /// Records the result of an attempt, and returns the number of events that this drops.
    pub(super) fn finish(
        &mut self,
        now: Millis,
        attempt: &Attempt,
        outcome: Outcome,
        settings: &HookSettings,
    ) -> u64 {
        let count = attempt.entries.len() as u64;
        let rejected = self.stats.rejected;
        // A probe does not wait, so that the receiver has no time to recover in between.
        // The pause follows it.
        let pause = settings.min_interval * if attempt.lane == Lane::Probe { 2 } else { 1 };
        let requested = if let Outcome::Unavailable(delay) = outcome { delay } else { Duration::ZERO };
        self.not_before = now + millis(pause.max(requested.min(MAX_REQUESTED_DELAY)));
        self.version += 1;
        self.stats.failures += u64::from(outcome != Outcome::Delivered);
        match outcome {
            Outcome::Delivered => self.stats.delivered += count,
            Outcome::Rejected => self.stats.rejected += count,
            Outcome::Failed | Outcome::Unavailable(_) => {}
        }
        match (attempt.lane, outcome) {
            (Lane::Ordered, Outcome::Delivered | Outcome::Rejected) => {
                self.remove_attempted(attempt);
                self.end_batch();
            }
            (Lane::Ordered, Outcome::Failed | Outcome::Unavailable(_)) => {
                self.backoff.fail(now, settings.retry_delay);
                self.is_probe_due =
                    outcome == Outcome::Failed && self.backoff.failures >= FAILURES_BEFORE_PROBE;
            }
            (Lane::Probe, Outcome::Delivered) => {
                self.remove_attempted(attempt);
                self.set_batch_aside(settings);
            }
            (Lane::Probe, Outcome::Rejected) => self.remove_attempted(attempt),
            (Lane::Probe, Outcome::Failed | Outcome::Unavailable(_)) => {}
            (Lane::SetAside, Outcome::Delivered | Outcome::Rejected) => {
                self.set_aside.pop_front();
                self.set_aside_backoff = Backoff::default();
            }
            (Lane::SetAside, Outcome::Failed) => {
                self.set_aside_backoff.fail(now, settings.retry_delay);
                self.isolate();
            }
            (Lane::SetAside, Outcome::Unavailable(_)) => {
                self.set_aside_backoff.fail(now, settings.retry_delay)
            }
        }
        self.stats.rejected - rejected
    }

    fn number(&mut self, event: Arc<HookEvent>, is_derived: bool) -> Entry {
        self.version += 1;
        self.next_number += 1;
        Entry { number: self.next_number - 1, is_derived, event }
    }

    fn drop_overflow(&mut self, settings: &HookSettings) {
        let excess = self.ordered.len().saturating_sub(self.batch_len + settings.max_queued);
        self.ordered.drain(self.batch_len..self.batch_len + excess);
        self.stats.overflowed += excess as u64;
    }

    fn set_aside_len(&self) -> usize {
        self.set_aside.iter().map(|batch| batch.entries.len()).sum()
    }

    fn ordered_due(&mut self, now: Millis, settings: &HookSettings) -> Option<Millis> {
        match self.ordered.len() {
            0 => None,
            _ if self.backoff.failures > 0 => Some(self.backoff.due),
            len if len >= settings.max_batch.min(settings.max_queued) => Some(now),
            _ => Some(*self.collected_at.get_or_insert(now + millis(settings.batch_delay))),
        }
    }

    /// Alternates between the events after the batch, in order and wrapping around, and the newest one.
    fn probe_entry(&self) -> Option<&Entry> {
        let len = Some(self.ordered.len()).filter(|len| *len > 1)?;
        let round = self.backoff.failures.saturating_sub(FAILURES_BEFORE_PROBE) as usize;
        self.ordered.get(if round.is_multiple_of(2) { (self.batch_len + round / 2) % len } else { len - 1 })
    }

    /// Events that were adopted during the attempt may precede its events, so they are found by number.
    fn remove_attempted(&mut self, attempt: &Attempt) {
        for attempted in &attempt.entries {
            if let Some(index) = self.ordered.iter().position(|entry| entry.number == attempted.number) {
                self.ordered.remove(index);
                self.batch_len -= usize::from(index < self.batch_len);
            }
        }
    }

    fn end_batch(&mut self) {
        (self.batch_len, self.collected_at, self.backoff) = Default::default();
    }

    fn set_batch_aside(&mut self, settings: &HookSettings) {
        let entries: Vec<_> = self.ordered.drain(..self.batch_len).collect();
        self.end_batch();
        if entries.is_empty() {
            return;
        }
        // It is retried at once: if the receiver has just recovered, only the probe is out of order.
        self.set_aside.push_front(SetAside { entries, refusals: 0, delivered: 0 });
        self.set_aside_backoff = Backoff::default();
        while self.set_aside.len() > 1 && self.set_aside_len() > settings.max_queued {
            self.stats.overflowed += self.set_aside.pop_back().map_or(0, |batch| batch.entries.len() as u64);
        }
    }

    /// Splits the batch that has failed again, or counts the refusal of a single event.
    fn isolate(&mut self) {
        let Some(SetAside { mut entries, refusals, delivered }) = self.set_aside.pop_front() else { return };
        let is_refusal = entries.len() == 1 && self.stats.delivered > delivered;
        let refusals = refusals + u32::from(is_refusal);
        let delivered = self.stats.delivered;
        if refusals >= MAX_REFUSALS {
            self.stats.rejected += 1;
            return;
        }
        let second = entries.split_off(entries.len() / 2);
        let halves = [entries, second].into_iter().filter(|entries| !entries.is_empty());
        self.set_aside.extend(halves.map(|entries| SetAside { entries, refusals, delivered }));
    }
}
