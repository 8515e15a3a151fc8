//! Derives events and health history from successive snapshots of services.

use super::event::{Event, InstanceEvent, Subject};
use super::history::{HealthHistory, Transition};
use super::kind::EventKind;
use super::losses::MIN_REPLACED_AGE;
use super::outages::Sighting;
use super::primaries::PrimaryTracker;
use super::reasons::Reason;
use super::track::{Counts, HealthState};
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::model::instance::{Cause, Instance};
use crate::model::listed::{Health, Listed};
use crate::naming::{HealthCounts, InstanceList, OutageOutcome, OutageReport, ServiceSnapshot, ServiceState};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The interval at which outages are checked for the end of their grace.
const REVIEW_INTERVAL: Millis = Millis::from_secs(1);

/// The changes to a service since it was last observed.
#[derive(Clone, Debug, Default)]
pub struct ServiceUpdate {
    /// Its latest state; `None` if it was removed.
    pub snapshot: Option<Arc<ServiceSnapshot>>,
    /// Instances that were removed without a deregistration.
    pub lost: Vec<(Arc<Instance>, Cause)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    counts: Counts,
    health: HealthCounts,
    /// The time since which the number of healthy instances is the same.
    since: Millis,
    /// When the service got its first instance; 0 if that was not observed.
    founded_at: Millis,
}

/// The last observed state of all services.
#[derive(Debug, Default)]
pub struct ServiceTracker {
    services: ServiceMap<(Arc<ServiceSnapshot>, Tally)>,
    primaries: PrimaryTracker,
    /// Whether this member's data is not current, so that it opens no outage and reports no service.
    is_behind: bool,
    reviewed_at: Millis,
}

impl ServiceTracker {
    /// Records the state in which a service is found at startup. That causes no events.
    pub fn start(&mut self, now: Millis, snapshot: Arc<ServiceSnapshot>, history: &mut HealthHistory) {
        for instance in &snapshot.instances {
            let track = history.instance_mut(&snapshot.key, instance);
            track.start(now, HealthState::of(instance));
            track.has_failed = !instance.healthy;
        }
        let counts = Counts::of(&snapshot.instances);
        let health = HealthCounts::of(&snapshot.instances);
        let key = snapshot.key.clone();
        self.primaries.observe(now, &key, Some(&snapshot));
        self.services
            .insert(key.clone(), (snapshot, Tally { counts, health, since: now, founded_at: Millis(0) }));
        self.review(now, &key, history);
        let track = history.service_mut(&key);
        track.start(now, track.state());
    }

    /// Returns whether a service existed when it was last observed.
    pub fn knows(&self, service: &ServiceKey) -> bool {
        self.services.contains_key(service)
    }

    /// Returns whether this member's data was last recorded as current.
    pub const fn is_current(&self) -> bool {
        !self.is_behind
    }

    /// Records whether this member's data is current. If it has just become so, returns the services that
    /// need a [review](Self::review).
    pub fn set_current(&mut self, is_current: bool) -> Vec<ServiceKey> {
        let was_behind = std::mem::replace(&mut self.is_behind, !is_current);
        if !was_behind || !is_current {
            return Vec::new();
        }
        let lacking = self.services.iter().filter(|(_, (_, tally))| tally.health.working == 0);
        lacking.map(|(service, _)| service.clone()).collect()
    }

    /// Forgets old outages, and returns the services that need a [review](Self::review) because their grace
    /// has ended.
    pub fn take_overdue(&mut self, now: Millis, history: &mut HealthHistory) -> Vec<ServiceKey> {
        if !self.is_behind {
            history.service_outages.current_at = now;
        }
        // The date may have been set back.
        if (self.reviewed_at..self.reviewed_at + REVIEW_INTERVAL).contains(&now) {
            return Vec::new();
        }
        history.service_outages.expire(now);
        history.service_outages.overdue(std::mem::replace(&mut self.reviewed_at, now), now)
    }

    /// Decides the state of a service that has not changed, and returns the events.
    /// If this opens an outage, its start is not known, so the service gets the grace of a new one.
    pub fn review(&mut self, now: Millis, service: &ServiceKey, history: &mut HealthHistory) -> Vec<Event> {
        let (snapshot, tally) =
            self.services.get(service).map(|(snapshot, tally)| (snapshot, *tally)).unzip();
        let tally = tally.unwrap_or_default();
        let mut pass = Pass::new(now, service, tally.counts, tally, history);
        let seen = Sighting {
            counts: tally.health,
            had_instances: false,
            has_lost: false,
            silence: Millis(0),
            retirement: snapshot.and_then(|snapshot| snapshot.retirement()),
            is_newly_retired: false,
            is_ephemeral: snapshot.map(|snapshot| snapshot.ephemeral),
            is_current: !self.is_behind,
        };
        pass.update_service(seen, snapshot.map(|snapshot| &**snapshot));
        let events = pass.events;
        if snapshot.is_none() {
            history.remove_service(now, service);
        }
        events
    }

    /// Records a later state, and returns the events. `check_reason` returns the verdict that caused the
    /// health of an instance, if a check did.
    pub fn observe(
        &mut self,
        now: Millis,
        (service, update): (&ServiceKey, &ServiceUpdate),
        mut check_reason: impl FnMut(&Instance) -> Option<Reason>,
        history: &mut HealthHistory,
    ) -> Vec<Event> {
        let (old, before) = self.services.remove(service).unzip();
        let old = old.as_deref();
        let new = update.snapshot.as_deref();
        let before = before.unwrap_or(Tally { since: now, founded_at: now, ..Tally::default() });
        let empty = InstanceList::default();
        let [old_list, new_list] = [old, new].map(|side| side.map_or(&empty, |snapshot| &snapshot.instances));
        let differences = old_list.diff(new_list);
        let removed = Counts::of(differences.iter().filter_map(|(old, _)| *old));
        let added = Counts::of(differences.iter().filter_map(|(_, new)| *new));
        let counts = Counts {
            healthy: before.counts.healthy + added.healthy - removed.healthy,
            total: before.counts.total + added.total - removed.total,
        };
        let mut health = before.health;
        differences.iter().for_each(|(old, new)| health.replace(*old, *new));
        let lost: BTreeMap<_, _> =
            update.lost.iter().map(|(lost, cause)| (lost.sort_key(), *cause)).collect();
        let founded_at = if old_list.is_empty() { now } else { before.founded_at };
        let is_in_service = |side: &Option<&Listed>| side.is_some_and(|instance| instance.is_in_service());
        // Departures come first, so that an arrival replaces them rather than an earlier loss.
        for (old, new) in differences.iter().filter(|(old, new)| is_in_service(old) && !is_in_service(new)) {
            let Some(old) = old else { continue };
            history.depart(now, service, old, lost.get(&old.sort_key()).copied().filter(|_| new.is_none()));
        }
        let arrivals = differences.iter().filter(|(old, new)| !is_in_service(old) && is_in_service(new));
        for new in arrivals.filter_map(|(_, new)| *new) {
            history.arrive(now, service, new, now.since(founded_at) < MIN_REPLACED_AGE);
        }
        let is_emptying = health.is_empty() && !before.health.is_empty();
        let mut pass = Pass::new(now, service, counts, before, history);
        for difference in &differences {
            match *difference {
                (Some(old), Some(new)) => pass.update(old, new, &mut check_reason),
                (None, Some(new)) => pass.add(new),
                (Some(old), None) => pass.remove(old, lost.get(&old.sort_key()).copied()),
                (None, None) => {}
            }
        }
        let retirement = new.or(old).and_then(ServiceSnapshot::retirement);
        let seen = Sighting {
            counts: health,
            had_instances: !before.health.is_empty(),
            has_lost: pass.lost.is_some(),
            silence: if is_emptying { silence(old_list) } else { Millis(0) },
            retirement,
            is_newly_retired: retirement != old.and_then(ServiceSnapshot::retirement),
            is_ephemeral: new.or(old).map(|snapshot| snapshot.ephemeral),
            is_current: !self.is_behind,
        };
        pass.update_service(seen, new);
        let [old_metadata, new_metadata] =
            [old, new].map(|side| side.and_then(|snapshot| snapshot.metadata.as_ref()));
        if old_metadata != new_metadata || (differences.is_empty() && old.is_some() != new.is_some()) {
            pass.push_service(EventKind::ServiceChanged, None, None);
        }
        let mut events = pass.events;
        events.extend(self.primaries.observe(now, service, new));
        let since = if counts.healthy == before.counts.healthy { before.since } else { now };
        let tally = Tally { counts, health, since, founded_at };
        match &update.snapshot {
            Some(snapshot) => _ = self.services.insert(service.clone(), (snapshot.clone(), tally)),
            None => history.remove_service(now, service),
        }
        events
    }
}

/// Returns for how long `instances` may have stayed listed after their last heartbeat. Their check fails
/// meanwhile, which says nothing about how they had been working.
fn silence(instances: &InstanceList) -> Millis {
    let is_silent =
        |one: &&Listed| one.is_in_service() && one.ephemeral && one.health() == Health::ReportedDown;
    instances.iter().filter(is_silent).map(|one| one.delete_timeout()).max().unwrap_or_default()
}

/// Returns why the starting instances of a service do not work.
fn unready_reason(snapshot: Option<&ServiceSnapshot>) -> Reason {
    let instances = snapshot.into_iter().flat_map(|snapshot| &snapshot.instances);
    let recorded = instances.filter(|one| one.is_in_service()).find_map(|one| one.check.unready_reason());
    let (code, message) = recorded.unwrap_or(("", "no instance has passed its check"));
    Reason::new(code, message)
}

/// One observation of one service.
struct Pass<'a> {
    now: Millis,
    service: &'a ServiceKey,
    /// The counts after all changes.
    counts: Counts,
    /// See [`Transition::before`].
    before: (u32, Millis),
    history: &'a mut HealthHistory,
    events: Vec<Event>,
    /// The causes of the last failure and the last recovery of an enabled instance.
    last: [Option<(Cause, Option<Reason>)>; 2],
    /// Why an instance in service was removed without a deregistration, if one was.
    lost: Option<Cause>,
    /// Whether an instance has passed after it was pending.
    has_new_pass: bool,
}

/// Returns whether an instance shows that an outage is over. A checked one does so only through a pass.
fn is_confirmed(instance: &Listed) -> bool {
    instance.health() == Health::Working
}

impl<'a> Pass<'a> {
    fn new(
        now: Millis,
        service: &'a ServiceKey,
        counts: Counts,
        before: Tally,
        history: &'a mut HealthHistory,
    ) -> Self {
        Self {
            now,
            service,
            counts,
            before: (before.counts.healthy, now.since(before.since)),
            history,
            events: Vec::new(),
            last: [None, None],
            lost: None,
            has_new_pass: false,
        }
    }

    fn add(&mut self, instance: &Listed) {
        self.push(EventKind::InstanceAdded, self.subject(instance));
        let track = self.history.instance_mut(self.service, instance);
        track.has_never_worked = !instance.healthy;
        if !instance.healthy || !track.has_failed {
            track.set(self.now, HealthState::of(instance));
            track.has_failed = !instance.healthy;
        } else if is_confirmed(instance) {
            self.set_health(instance, true, Cause::Request, None);
        }
    }

    fn update(
        &mut self,
        old: &Listed,
        new: &Listed,
        check_reason: &mut impl FnMut(&Instance) -> Option<Reason>,
    ) {
        if old.healthy != new.healthy {
            let reason = check_reason(new);
            let cause = match reason {
                Some(_) => Cause::Check,
                None if new.ephemeral => Cause::Heartbeat,
                None => Cause::Request,
            };
            self.set_health(new, new.healthy, cause, reason);
        } else if HealthState::of(old) != HealthState::of(new) {
            // The role of a replica is committed apart from its failure.
            self.history.instance_mut(self.service, new).set(self.now, HealthState::of(new));
        } else if is_confirmed(new) && !is_confirmed(old) {
            self.has_new_pass = true;
            if self.history.instance_mut(self.service, new).has_failed {
                self.set_health(new, true, Cause::Check, None);
            }
        }
        let settings = |instance: &Instance| (instance.enabled, instance.weight.to_bits());
        for (kind, has_changed) in [
            (EventKind::InstanceMetadata, old.metadata != new.metadata),
            (EventKind::InstanceChanged, settings(old) != settings(new)),
        ] {
            if has_changed {
                self.push(
                    kind,
                    InstanceEvent { previous: Some(old.rendered().clone()), ..self.subject(new) },
                );
            }
        }
    }

    fn remove(&mut self, instance: &Listed, lost: Option<Cause>) {
        match lost {
            Some(cause) if instance.healthy => self.set_health(instance, false, cause, None),
            Some(cause) => self.log(Some(instance), HealthState::Unknown, cause, None),
            None => {}
        }
        self.lost = self.lost.or(lost.filter(|_| instance.is_in_service()));
        self.history.remove_instance(self.now, self.service, instance);
        let cause = lost.or(Some(Cause::Request));
        self.push(EventKind::InstanceRemoved, InstanceEvent { cause, ..self.subject(instance) });
    }

    fn set_health(&mut self, instance: &Listed, healthy: bool, cause: Cause, reason: Option<Reason>) {
        let (kind, state) = match healthy {
            true => (EventKind::InstanceHealthy, HealthState::Healthy),
            false => (EventKind::InstanceUnhealthy, HealthState::Unhealthy),
        };
        let track = self.history.instance_mut(self.service, instance);
        track.set(self.now, if healthy == instance.healthy { HealthState::of(instance) } else { state });
        track.has_failed = !healthy;
        track.has_never_worked = false;
        self.log(Some(instance), state, cause, reason.clone());
        // A primary that becomes a replica is no failure of its service.
        if instance.is_in_service() && instance.health() != Health::Standby {
            self.last[usize::from(healthy)] = Some((cause, reason.clone()));
        }
        self.push(kind, InstanceEvent { cause: Some(cause), reason, ..self.subject(instance) });
    }

    /// Follows the state of the service in its outage, its track and its events.
    fn update_service(&mut self, seen: Sighting, snapshot: Option<&ServiceSnapshot>) {
        let now = self.now;
        let outcome = self.history.service_outages.follow(now, self.service, seen);
        if matches!(outcome, Some(OutageOutcome::Retired | OutageOutcome::Stopped)) {
            self.history.forget_losses(self.service);
        }
        let outages = &mut self.history.service_outages;
        let state = |is_subscribed, is_current| {
            outages.state(now, self.service, seen.counts, is_subscribed, is_current)
        };
        // Every last instance is an event, but an orderly stop leaves no mark in the history.
        let is_down = state(true, seen.is_current) == ServiceState::Down;
        let unsubscribed = state(false, true);
        let outage = outages.get_mut(self.service);
        let was_stopped =
            outage.as_deref().is_some_and(|outage| outage.outcome == Some(OutageOutcome::Stopped));
        let report = match is_down {
            false => OutageReport::Nothing,
            true if was_stopped && unsubscribed != ServiceState::Down => OutageReport::Stop,
            true => OutageReport::Failure,
        };
        let reported = outage.map(|outage| {
            let earlier = outage.report;
            outage.report = earlier.max(report);
            earlier
        });
        self.record_state(HealthState::of_service(unsubscribed));

        let track = self.history.service_mut(self.service);
        let has_gone_down = reported.map_or(is_down && !track.has_failed, |reported| report > reported);
        let has_recovered = track.has_failed && seen.counts.working > 0;
        let was_reported = reported > Some(OutageReport::Nothing);
        track.has_failed = (track.has_failed || is_down || was_reported) && !has_recovered;
        let [failure, recovery] = std::mem::take(&mut self.last);
        if has_gone_down {
            let is_stop = report == OutageReport::Stop;
            let unready = (seen.counts.starting > 0 && !is_stop).then(|| unready_reason(snapshot));
            let cause = if self.has_new_pass || unready.is_some() { Cause::Check } else { Cause::Request };
            let (cause, reason) = failure.unwrap_or((cause, unready));
            let counts = Counts { total: self.counts.total + seen.counts.starting, ..self.counts };
            let service = self.service.clone();
            let subject = Subject::Service { service, counts, cause: Some(cause), reason, is_stop };
            self.events.push(Event { at: now, kind: EventKind::ServiceDown, subject });
        } else if has_recovered {
            let cause = if self.has_new_pass { Cause::Check } else { Cause::Request };
            let (cause, reason) = recovery.unwrap_or((cause, None));
            self.push_service(EventKind::ServiceUp, Some(cause), reason);
        }
    }

    fn record_state(&mut self, state: HealthState) {
        let [has_failure, has_recovery] = self.last.each_ref().map(Option::is_some);
        let track = self.history.service_mut(self.service);
        let is_first = track.since().is_none();
        if has_failure && state == HealthState::Healthy {
            // An instance was lost, and the remaining ones are healthy.
            track.set(self.now, HealthState::Degraded);
        }
        if track.set(self.now, state) && !is_first && !has_failure && !has_recovery {
            self.log(None, state, self.lost.unwrap_or(Cause::Request), None);
        }
    }

    fn log(&mut self, instance: Option<&Instance>, state: HealthState, cause: Cause, reason: Option<Reason>) {
        let at = self.now;
        let counts = self.counts;
        let before = self.before;
        let instance = instance.map(Into::into);
        self.history.log(self.service, Transition { at, instance, state, cause, reason, counts, before });
    }

    fn subject(&self, instance: &Listed) -> InstanceEvent {
        let service = self.service.clone();
        let instance = instance.rendered().clone();
        InstanceEvent { service, instance, previous: None, counts: self.counts, cause: None, reason: None }
    }

    fn push(&mut self, kind: EventKind, subject: InstanceEvent) {
        self.events.push(Event { at: self.now, kind, subject: Subject::Instance(subject) });
    }

    fn push_service(&mut self, kind: EventKind, cause: Option<Cause>, reason: Option<Reason>) {
        let service = self.service.clone();
        let subject = Subject::Service { service, counts: self.counts, cause, reason, is_stop: false };
        self.events.push(Event { at: self.now, kind, subject });
    }
}
