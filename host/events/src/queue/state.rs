//! The queue of one hook as this node knows it, and the rules by which members share it.
//! There is no I/O here.
//!
//! One member queues an event, and announces it to the others before it delivers it. They replace their own
//! copy by the announced one. A member that takes over thus has the events that were not delivered, with
//! their ids, and the events that it saw and its predecessor did not.
//!
//! Without a confirmed [`Contact`], the queue is *on hold*: it collects events, but delivers and announces
//! none, and ignores the member list. Afterwards it drops them if another member has carried on, and
//! otherwise delivers them.

use super::backlog::{Attempt, Backlog, Entry, HookStats, Outcome};
use super::duty::Deliverers;
use super::identity::{Unpaired, is_observation, is_within, subject_member};
use super::mirror::{Intent, Mirror, QueueUpdate, UpdateContent, UpdateReply};
use crate::contact::Contact;
use muster_cluster::member::{Member, MemberState};
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::events::EventKind;
use muster_settings::{HookSettings, millis};
use muster_wasm::HookEvent;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// Time within which a member that died is no longer seen as up.
const FAILURE_DETECTION: Millis = Millis::from_secs(10);
/// Time within which a member that is up, but stale or without a leader, is seen to give up its hooks.
const STALL_DETECTION: Millis = Millis::from_secs(30);
/// Longest time that a member which begins to deliver waits for the older events of the others.
const MAX_HAND_OVER_WAIT: Millis = Millis::from_secs(10);
/// Time by which a member may derive an event later than another.
/// Beyond it, the two copies count as two events.
const MAX_LAG: Millis = Millis::from_secs(3);
/// Time around a member's start in which it may or may not derive an event that another member derives.
/// The others queue events for that long after it has begun to deliver.
const JOIN_OVERLAP: Millis = Millis::from_secs(1);

/// The part of this node's backlog that another member has confirmed.
#[derive(Clone, Copy, Debug, Default)]
struct Cursor {
    next: u64,
    version: Option<u64>,
}

/// An event that another member has taken over. That member's successor may have no copy of it.
#[derive(Debug)]
struct Transferred {
    to: NodeId,
    /// See [`UpdateReply::backlog_end`].
    backlog_end: u64,
    event: Arc<HookEvent>,
}

/// A period without a confirmed [`Contact`].
#[derive(Debug)]
struct Hold {
    is_lost: bool,
    /// The number of the first event that was queued in it.
    first: u64,
    /// The members that had the hook when it began, and have not restarted since.
    witnesses: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The node's data are not yet up to date.
    Starting,
    /// The node has derived events since this date.
    Live(Millis),
    Stopping,
    /// Another member has taken over, and this node ignores further events.
    Left,
}

#[derive(Debug)]
pub(crate) struct QueueState {
    settings: Arc<HookSettings>,
    phase: Phase,
    hold: Option<Hold>,
    /// Whether another member has older events, which those of this node must not overtake.
    awaits_hand_over: bool,
    backlog: Backlog,
    /// Events about this node's own quorum. They are neither held nor shared.
    alerts: Backlog,
    /// Whether the current attempt is from `alerts`.
    is_alerting: bool,
    own_id: Option<NodeId>,
    deliverers: Deliverers,
    /// Members that are still seen as serving, but have announced that they are stopping.
    left: BTreeSet<NodeId>,
    /// When members began to deliver, for [`JOIN_OVERLAP`].
    joined: BTreeMap<NodeId, Millis>,
    /// For the address of each member that went down, the members that began to deliver since. They never
    /// saw it fail, so they will not report its return.
    missed_failures: BTreeMap<String, BTreeSet<NodeId>>,
    /// Events that this node derived and that the given member has not announced.
    /// An older release never does.
    standby: Unpaired<(NodeId, Arc<HookEvent>)>,
    /// When events were announced that this node has not derived yet.
    expected: Unpaired<Millis>,
    mirrors: BTreeMap<NodeId, Mirror>,
    transferred: VecDeque<Transferred>,
    /// One for each other member that is up.
    cursors: BTreeMap<NodeId, Cursor>,
    run: u64,
    serial: u64,
    /// Events with lower numbers may be known to other members.
    announced: u64,
}

impl QueueState {
    /// Creates an empty queue. `run` is a random number.
    pub(super) fn new(settings: HookSettings, run: u64) -> Self {
        Self {
            settings: Arc::new(settings),
            phase: Phase::Starting,
            hold: None,
            awaits_hand_over: false,
            backlog: Backlog::default(),
            alerts: Backlog::default(),
            is_alerting: false,
            own_id: None,
            deliverers: Deliverers::default(),
            left: BTreeSet::new(),
            joined: BTreeMap::new(),
            missed_failures: BTreeMap::new(),
            standby: Unpaired::default(),
            expected: Unpaired::default(),
            mirrors: BTreeMap::new(),
            transferred: VecDeque::new(),
            cursors: BTreeMap::new(),
            run,
            serial: 0,
            announced: 0,
        }
    }

    pub(crate) const fn settings(&self) -> &Arc<HookSettings> {
        &self.settings
    }

    /// Replaces the settings. Events that were already selected stay.
    pub(crate) fn set_settings(&mut self, settings: HookSettings) {
        if *self.settings != settings {
            self.settings = Arc::new(settings);
            self.backlog.retry_now();
        }
    }

    pub(crate) fn stats(&self) -> HookStats {
        HookStats {
            is_active: self.deliverers.is_local_first() && !self.is_contact_lost(),
            ..self.backlog.stats()
        }
    }

    /// Returns whether another member delivers the events, and this node has none left.
    pub(crate) fn is_idle_standby(&self) -> bool {
        !self.deliverers.is_local_first()
            && self.backlog.entries().chain(self.alerts.entries()).next().is_none()
    }

    /// Returns the events that this node has to deliver, oldest first, without what it observed in isolation.
    pub(crate) fn events(&self) -> Vec<Arc<HookEvent>> {
        let lost_from = self.hold.as_ref().filter(|hold| hold.is_lost).map_or(u64::MAX, |hold| hold.first);
        let is_unconfirmed =
            |entry: &Entry| entry.number >= lost_from && entry.is_derived && is_observation(&entry.event);
        self.backlog
            .entries()
            .filter(|entry| !is_unconfirmed(entry))
            .map(|entry| entry.event.clone())
            .collect()
    }

    /// Returns the number that the next queued event gets.
    pub(crate) const fn next_number(&self) -> u64 {
        self.backlog.next_number()
    }

    /// Returns whether an event with a number below `end` is still queued.
    pub(crate) fn holds_any_below(&self, end: u64) -> bool {
        self.backlog.entries().any(|entry| entry.number < end)
    }

    /// Adds an event that this node derived.
    pub(super) fn offer(&mut self, event: HookEvent) {
        if let Some(address) = subject_member(&event).filter(|_| event.kind == EventKind::MemberDown.as_str())
        {
            self.missed_failures.insert(address.to_owned(), self.joined.keys().copied().collect());
        }
        if self.may_pair(&event) && self.expected.take(&event).is_some() {
            self.standby.remove_outdated(&event, |_| true);
        } else if self.phase != Phase::Left {
            self.route(Arc::new(event));
        }
    }

    /// Queues an event that this node delivers itself, even on hold.
    pub(crate) fn alert(&mut self, event: HookEvent) {
        self.alerts.push(Arc::new(event), &self.settings);
        self.alerts.retry_now();
    }

    pub(super) fn is_batch_begun_or_full(&self) -> bool {
        [1, self.settings.max_batch].contains(&self.backlog.ordered_len())
    }

    /// Queues events of another member or of an earlier process.
    pub(crate) fn adopt(&mut self, events: Vec<Arc<HookEvent>>) {
        self.backlog.adopt(events, &self.settings);
    }

    /// Returns the next attempt if one is due, and otherwise when it is.
    /// It has only events with numbers below `end`.
    pub(crate) fn take(&mut self, now: Millis, end: u64) -> Result<Attempt, Option<Millis>> {
        let alert = self.alerts.take(now, u64::MAX, &self.settings);
        self.is_alerting = alert.is_ok();
        if self.is_alerting || self.hold.is_some() || self.awaits_hand_over {
            return alert;
        }
        self.backlog.take(now, end, &self.settings)
    }

    /// Records the result of an attempt, and returns the number of events that this drops.
    pub(crate) fn finish(&mut self, now: Millis, attempt: &Attempt, outcome: Outcome) -> u64 {
        let source = if self.is_alerting { &mut self.alerts } else { &mut self.backlog };
        source.finish(now, attempt, outcome, &self.settings)
    }

    /// Stops collecting batches and taking over events.
    pub(crate) fn begin_stop(&mut self) {
        if !matches!(self.phase, Phase::Stopping | Phase::Left) {
            self.phase = Phase::Stopping;
            self.backlog.reset_batch_delay();
            Arc::make_mut(&mut self.settings).batch_delay = Duration::ZERO;
        }
    }

    /// Begins or ends a hold. Call it before [`Self::set_members`], with the same list.
    pub(crate) fn set_contact(&mut self, date: Millis, contact: Contact, members: &[Member]) {
        if !matches!(self.phase, Phase::Live(_)) {
            return;
        }
        if contact != Contact::Confirmed {
            let hold = self.hold.get_or_insert_with(|| Hold {
                is_lost: false,
                first: self.backlog.next_number(),
                witnesses: self.deliverers.others().collect(),
            });
            hold.is_lost = contact == Contact::Lost;
        } else if let Some(hold) = self.hold.take() {
            // A member that has started meanwhile will not derive the changes that this node reports now.
            let started = self.deliverers.others().filter(|member| !hold.witnesses.contains(member));
            self.joined.extend(started.map(|member| (member, date)));
            if !hold.is_lost {
                return;
            }
            self.phase = Phase::Live(date);
            // The others have discarded their copies of the backlog.
            self.cursors.clear();
            let deliverers = Deliverers::new(&self.settings.name, members, &self.left);
            if hold.witnesses.iter().any(|member| deliverers.is_up(*member)) {
                self.rejoin(deliverers);
            }
        }
    }

    /// Forgets the events that `deliverers` have taken over or derived themselves.
    fn rejoin(&mut self, deliverers: Deliverers) {
        let only_here =
            self.backlog.entries().filter(|entry| !entry.is_derived && entry.number >= self.announced);
        let only_here: BTreeSet<_> = only_here.map(|entry| entry.number).collect();
        self.backlog.remove(|number| !only_here.contains(&number));
        self.standby = Unpaired::default();
        self.transferred.clear();
        self.mirrors.retain(|member, _| deliverers.contains(*member));
        self.deliverers = deliverers;
    }

    fn is_contact_lost(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| hold.is_lost)
    }

    /// Returns whether another member's copy may replace this node's. Observations that are on hold stay
    /// complete: if they are delivered late, a failure must still be followed by its recovery.
    fn may_pair(&self, event: &HookEvent) -> bool {
        let may_deliver_late =
            self.hold.as_ref().is_some_and(|hold| hold.is_lost || self.deliverers.is_local_first());
        !(may_deliver_late && is_observation(event))
    }

    /// Applies the member list, whose first entry is this node, and takes over from members that have gone.
    pub(crate) fn set_members(&mut self, date: Millis, members: &[Member], is_live: bool) {
        let was_live = self.phase != Phase::Starting;
        match self.phase {
            Phase::Starting if is_live => {
                self.phase = Phase::Live(date);
                while self.expected.pop_if(|announced| !is_within(date, *announced, JOIN_OVERLAP)).is_some() {
                }
            }
            Phase::Live(_) if self.hold.is_some() => return,
            Phase::Starting | Phase::Live(_) => {}
            Phase::Stopping | Phase::Left => return,
        }
        self.own_id = members.first().and_then(|member| member.id);
        let others = members.iter().skip(1).filter_map(|member| Some((member.id?, member.state)));
        let states: BTreeMap<_, _> = others.filter(|(id, _)| Some(*id) != self.own_id).collect();
        self.left.retain(|id| states.get(id).is_some_and(|state| state.is_serving()));
        let up = states.iter().filter(|(_, state)| **state == MemberState::Up);
        self.cursors = up.map(|(id, _)| (*id, self.cursors.get(id).copied().unwrap_or_default())).collect();
        let deliverers = Deliverers::new(&self.settings.name, members, &self.left);
        let previous = std::mem::replace(&mut self.deliverers, deliverers);
        self.joined.retain(|_, joined| is_within(date, *joined, JOIN_OVERLAP));
        let joined = self.deliverers.others().filter(|member| was_live && !previous.contains(*member));
        self.joined.extend(joined.map(|member| (member, date)));
        self.missed_failures.retain(|address, _| members.iter().any(|member| member.address == *address));
        for latecomers in self.missed_failures.values_mut() {
            latecomers.extend(self.joined.keys());
        }
        for member in previous.others() {
            if !self.deliverers.contains(member) {
                self.take_over_from(member);
            }
        }
        self.mirrors.retain(|id, _| states.contains_key(id));
        self.expire(date);
        self.awaits_hand_over = self.is_hand_over_pending(date);
    }

    fn is_hand_over_pending(&self, date: Millis) -> bool {
        let Phase::Live(since) = self.phase else { return false };
        let mut mirrors = self.deliverers.others().filter_map(|member| self.mirrors.get(&member));
        is_within(date, since, MAX_HAND_OVER_WAIT) && mirrors.any(|mirror| mirror.has_event_before(since))
    }

    fn expire(&mut self, date: Millis) {
        let is_delivered = |(member, event): &(NodeId, Arc<HookEvent>)| {
            let announces = self.mirrors.contains_key(member);
            let detection = if announces { STALL_DETECTION } else { FAILURE_DETECTION };
            let max_age = detection + millis(self.settings.batch_delay);
            self.deliverers.is_up(*member) && !is_within(date, Millis(event.time_ms), max_age)
        };
        while self.standby.pop_if(is_delivered).is_some() {}
        while self.expected.pop_if(|announced| !is_within(date, *announced, MAX_LAG)).is_some() {}
    }

    fn route(&mut self, event: Arc<HookEvent>) {
        // No member sees its own failure or return, so those events go to the next one.
        let subject = subject_member(&event);
        let returned = subject.filter(|_| event.kind == EventKind::MemberUp.as_str());
        let latecomers = returned.and_then(|address| self.missed_failures.get(address));
        let may_miss_it = |id, address: &str| {
            subject == Some(address)
                || self.joined.contains_key(&id)
                || latecomers.is_some_and(|members| members.contains(&id))
        };
        match self.deliverers.first_other(may_miss_it) {
            Some(member) => self.standby.push(&event, (member, event.clone()), self.settings.max_queued),
            None => self.backlog.push(event, &self.settings),
        }
    }

    /// Reassigns the events of a member that has stopped, crashed or lost the hook.
    fn take_over_from(&mut self, gone: NodeId) {
        let mut mirror = self.mirrors.remove(&gone).unwrap_or_default();
        if self.deliverers.first_other(|id, _| id == gone).is_none() {
            self.adopt(mirror.take_events());
        }
        let returned: VecDeque<_>;
        (returned, self.transferred) = self.transferred.drain(..).partition(|one| one.to == gone);
        self.adopt(returned.into_iter().map(|one| one.event).collect());
        for (member, event) in std::mem::take(&mut self.standby).into_values() {
            if member == gone {
                self.route(event);
            } else {
                self.standby.push(&event, (member, event.clone()), self.settings.max_queued);
            }
        }
    }

    // Sending updates.

    /// Returns whether the queue must not reach other members.
    /// A member that stops during an election hands it over.
    fn is_silent(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| hold.is_lost || matches!(self.phase, Phase::Live(_)))
    }

    /// Returns the members whose copy of the backlog is outdated.
    pub(crate) fn outdated_members(&self) -> Vec<NodeId> {
        let cursors = self.cursors.iter().filter(|_| self.phase != Phase::Starting && !self.is_silent());
        cursors
            .filter(|(_, cursor)| cursor.version != Some(self.backlog.version()))
            .map(|(id, _)| *id)
            .collect()
    }

    /// Returns whether `member` has seen the events with numbers below `end`.
    pub(crate) fn has_confirmed(&self, member: NodeId, end: u64) -> bool {
        self.cursors.get(&member).is_some_and(|cursor| cursor.next >= end)
    }

    /// Returns the member that should deliver the events that are queued here, if there are any.
    pub(crate) fn rightful_member(&self) -> Option<NodeId> {
        let first = self.deliverers.first_other(|_, _| false).filter(|first| self.deliverers.is_up(*first));
        first.filter(|_| !self.is_silent() && self.backlog.entries().next().is_some())
    }

    /// Returns the members that could take over from this node, in order.
    pub(crate) fn successors(&self) -> Vec<NodeId> {
        self.deliverers.others().filter(|member| self.deliverers.is_up(*member)).collect()
    }

    /// Returns the next update for `member`, with events below `end`, or `None` if it is not up or
    /// must get none.
    pub(crate) fn update_for(&mut self, member: NodeId, end: u64, is_hand_over: bool) -> Option<QueueUpdate> {
        if self.is_silent() {
            return None;
        }
        let from = self.own_id?;
        let cursor = self.cursors.get(&member)?;
        let content = UpdateContent::new(&self.backlog, cursor.next..end.max(cursor.next));
        self.announced = self.announced.max(content.numbers.end);
        self.serial += 1;
        let intent = match self.phase {
            Phase::Left => Intent::Leave,
            _ if is_hand_over => Intent::HandOver,
            _ => Intent::Mirror,
        };
        let hook = self.settings.name.clone();
        let version = self.backlog.version();
        Some(QueueUpdate { hook, from, run: self.run, serial: self.serial, intent, version, content })
    }

    /// Handles the reply of `member` to `update`; `None` if it has no such hook or is an older release.
    /// Returns whether it has taken over the events.
    pub(crate) fn confirm(
        &mut self,
        member: NodeId,
        update: &QueueUpdate,
        reply: Option<UpdateReply>,
    ) -> bool {
        let next = self.backlog.next_number();
        let reply = reply.unwrap_or(UpdateReply { next, ..UpdateReply::default() });
        if let Some(cursor) = self.cursors.get_mut(&member) {
            *cursor = Cursor {
                next: reply.next.min(next),
                version: (reply.next >= next).then_some(update.version),
            };
        }
        let duplicates: BTreeSet<_> = reply.duplicates.into_iter().collect();
        if reply.is_adopted || !duplicates.is_empty() {
            let is_taken = |number| duplicates.contains(&number) || (reply.is_adopted && number < reply.next);
            for entry in self.backlog.entries().filter(|entry| is_taken(entry.number)) {
                let backlog_end = reply.backlog_end;
                let event = entry.event.clone();
                self.transferred.push_back(Transferred { to: member, backlog_end, event });
            }
            self.backlog.remove(is_taken);
            self.trim_transferred(member);
        }
        if reply.is_adopted && self.phase == Phase::Stopping && self.backlog.entries().next().is_none() {
            self.phase = Phase::Left;
        }
        reply.is_adopted
    }

    /// Forgets the transferred events that `member` no longer holds, and the oldest beyond the size
    /// of a queue.
    fn trim_transferred(&mut self, member: NodeId) {
        if let Some(mirror) = self.mirrors.get(&member).filter(|_| !self.transferred.is_empty()) {
            let held: BTreeSet<_> = mirror.ids().collect();
            self.transferred.retain(|one| {
                one.to != member || one.backlog_end > mirror.next() || held.contains(one.event.id.as_str())
            });
        }
        self.transferred.drain(..self.transferred.len().saturating_sub(self.settings.max_queued));
    }

    // Receiving updates.

    /// Applies an update from another member.
    pub(crate) fn receive(&mut self, date: Millis, update: &QueueUpdate) -> UpdateReply {
        let from = update.from;
        let is_live = matches!(self.phase, Phase::Live(_));
        let known_run = self.mirrors.get(&from).map(|mirror| mirror.run);
        if known_run != Some(update.run) {
            if is_live && known_run.is_some() {
                // It has restarted unnoticed.
                if let Some(hold) = &mut self.hold {
                    hold.witnesses.remove(&from);
                }
                self.joined.insert(from, date);
                self.take_over_from(from);
            }
            self.left.remove(&from);
            self.mirrors.insert(from, Mirror::new(update.run));
            // The sender has started, and knows nothing of this node's backlog.
            self.cursors.entry(from).and_modify(|cursor| *cursor = Cursor::default());
        }
        let mut mirror = self.mirrors.remove(&from).unwrap_or_default();
        let mut reply = UpdateReply::default();
        if let Some(news) = mirror.news(update) {
            reply.duplicates = self.pair(date, from, news);
            mirror.apply(update, news, 2 * (self.settings.max_queued + self.settings.max_batch));
            let can_adopt = is_live && !self.is_contact_lost();
            reply.is_adopted = update.intent == Intent::HandOver && can_adopt && mirror.is_complete(update);
            mirror.forget(&reply.duplicates);
        }
        if reply.is_adopted {
            self.adopt(mirror.take_events());
        }
        if update.intent == Intent::Leave {
            self.left.insert(from);
        }
        reply.next = mirror.next();
        reply.backlog_end = self.backlog.next_number();
        self.mirrors.insert(from, mirror);
        self.trim_transferred(from);
        reply
    }

    /// Pairs announced events with this node's copies. Returns those that this node delivers instead of the
    /// sender: while their member lists differ, two members may queue the same event.
    fn pair(&mut self, date: Millis, from: NodeId, news: &[Entry]) -> Vec<u64> {
        let mut unpaired =
            news.iter().filter(|entry| entry.is_derived && self.may_pair(&entry.event)).collect::<Vec<_>>();
        unpaired.retain(|entry| {
            let Some((_, own)) = self.standby.take(&entry.event) else { return true };
            // A copy that was derived too late to be paired must not follow this event at a take-over.
            self.standby.remove_outdated(&own, |(_, other)| other.time_ms < own.time_ms);
            false
        });
        unpaired.retain(|entry| is_within(date, Millis(entry.event.time_ms), FAILURE_DETECTION));
        if unpaired.is_empty() {
            return Vec::new();
        }
        // The sender has paired the events that it has confirmed.
        let confirmed = self.cursors.get(&from).map_or(0, |cursor| cursor.next);
        let mut own = Unpaired::default();
        for entry in self.backlog.unsent().filter(|entry| entry.is_derived && entry.number >= confirmed) {
            if is_within(date, Millis(entry.event.time_ms), MAX_LAG) {
                own.push(&entry.event, entry, usize::MAX);
            }
        }
        let mut duplicates = Vec::new();
        let mut withdrawn = BTreeSet::new();
        for theirs in unpaired {
            let happened_at = Millis(theirs.event.time_ms);
            let precedes_start =
                matches!(self.phase, Phase::Live(since) if happened_at + JOIN_OVERLAP < since);
            match own.take(&theirs.event) {
                // If both were announced, both members keep the one with the higher event id, then member id.
                Some(ours)
                    if ours.number < self.announced
                        && (&ours.event.id, self.own_id) > (&theirs.event.id, Some(from)) =>
                {
                    duplicates.push(theirs.number);
                }
                Some(ours) => _ = withdrawn.insert(ours.number),
                // This node will not derive what happened before its start.
                None if precedes_start => {}
                None => {
                    self.expected.push(&theirs.event, date, self.settings.max_queued);
                }
            }
        }
        if !withdrawn.is_empty() {
            self.backlog.remove(|number| withdrawn.contains(&number));
        }
        duplicates
    }
}
