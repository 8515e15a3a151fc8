//! Derives events and health history from successive snapshots of services.

use super::event::{Event, InstanceEvent, Subject};
use super::history::{HealthHistory, Transition};
use super::kind::EventKind;
use super::losses::MIN_REPLACED_AGE;
use super::primaries::PrimaryTracker;
use super::reasons::Reason;
use super::track::{Counts, HealthState};
use crate::check_state::CheckState;
use crate::ids::{ServiceKey, ServiceMap};
use crate::instance::{Cause, Instance};
use crate::naming::{InstanceList, ServiceSnapshot};
use crate::time::Millis;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The changes to a service since it was last observed.
#[derive(Clone, Debug, Default)]
pub struct ServiceUpdate {
    /// Its latest state; `None` if it was removed.
    pub snapshot: Option<Arc<ServiceSnapshot>>,
    /// Instances that were removed without a deregistration.
    pub lost: Vec<(Arc<Instance>, Cause)>,
}

#[derive(Clone, Copy, Debug)]
struct Tally {
    counts: Counts,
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
        let track = history.service_mut(&snapshot.key);
        track.start(now, counts.state());
        track.has_failed = counts.state() == HealthState::Unhealthy;
        self.primaries.observe(now, &snapshot.key, Some(&snapshot));
        let tally = Tally { counts, since: now, founded_at: Millis(0) };
        self.services.insert(snapshot.key.clone(), (snapshot, tally));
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
        let Tally { counts: before, since, founded_at } =
            before.unwrap_or(Tally { counts: Counts::default(), since: now, founded_at: now });
        let empty = InstanceList::default();
        let [old_list, new_list] = [old, new].map(|side| side.map_or(&empty, |snapshot| &snapshot.instances));
        let differences = old_list.diff(new_list);
        let removed = Counts::of(differences.iter().filter_map(|(old, _)| *old));
        let added = Counts::of(differences.iter().filter_map(|(_, new)| *new));
        let counts = Counts {
            healthy: before.healthy + added.healthy - removed.healthy,
            total: before.total + added.total - removed.total,
        };
        let lost: BTreeMap<_, _> =
            update.lost.iter().map(|(lost, cause)| (lost.sort_key(), *cause)).collect();
        let founded_at = if old_list.is_empty() { now } else { founded_at };
        let is_enabled = |side: &Option<&Arc<Instance>>| side.is_some_and(|instance| instance.enabled);
        // Departures come first, so that an arrival replaces them rather than an earlier loss.
        for (old, new) in differences.iter().filter(|(old, new)| is_enabled(old) && !is_enabled(new)) {
            let Some(old) = old else { continue };
            history.depart(now, service, old, lost.get(&old.sort_key()).copied().filter(|_| new.is_none()));
        }
        let arrivals = differences.iter().filter(|(old, new)| !is_enabled(old) && is_enabled(new));
        for new in arrivals.filter_map(|(_, new)| *new) {
            history.arrive(now, service, new, now.since(founded_at) < MIN_REPLACED_AGE);
        }
        let mut pass = Pass {
            now,
            service,
            counts,
            before: (before.healthy, now.since(since)),
            history,
            events: Vec::new(),
            last: [None, None],
            lost: None,
            has_new_pass: false,
        };
        for difference in &differences {
            match *difference {
                (Some(old), Some(new)) => pass.update(old, new, &mut check_reason),
                (None, Some(new)) => pass.add(new),
                (Some(old), None) => pass.remove(old, lost.get(&old.sort_key()).copied()),
                (None, None) => {}
            }
        }
        if !differences.is_empty() {
            let mut changed = differences.iter().filter_map(|(_, new)| *new);
            pass.update_service(before, changed.any(|one| one.enabled && is_confirmed(one)));
        }
        let [old_metadata, new_metadata] =
            [old, new].map(|side| side.and_then(|snapshot| snapshot.metadata.as_ref()));
        if old_metadata != new_metadata || (differences.is_empty() && old.is_some() != new.is_some()) {
            pass.push_service(EventKind::ServiceChanged, None, None);
        }
        let mut events = pass.events;
        events.extend(self.primaries.observe(now, service, new));
        let since = if counts.healthy == before.healthy { since } else { now };
        let tally = Tally { counts, since, founded_at };
        match &update.snapshot {
            Some(snapshot) => _ = self.services.insert(service.clone(), (snapshot.clone(), tally)),
            None => history.remove_service(now, service),
        }
        events
    }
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
    /// Why an enabled instance was removed without a deregistration, if one was.
    lost: Option<Cause>,
    /// Whether an instance has passed after it was pending.
    has_new_pass: bool,
}

/// Returns whether an instance shows that an outage is over. A checked one does so only through a pass.
fn is_confirmed(instance: &Instance) -> bool {
    instance.healthy && instance.check_state() != Some(CheckState::Pending)
}

impl Pass<'_> {
    fn add(&mut self, instance: &Arc<Instance>) {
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
        old: &Arc<Instance>,
        new: &Arc<Instance>,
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
                self.push(kind, InstanceEvent { previous: Some(old.clone()), ..self.subject(new) });
            }
        }
    }

    fn remove(&mut self, instance: &Arc<Instance>, lost: Option<Cause>) {
        match lost {
            Some(cause) if instance.healthy => self.set_health(instance, false, cause, None),
            Some(cause) => self.log(Some(instance), HealthState::Unknown, cause, None),
            None => {}
        }
        self.lost = self.lost.or(lost.filter(|_| instance.enabled));
        self.history.remove_instance(self.now, self.service, instance);
        let cause = lost.or(Some(Cause::Request));
        self.push(EventKind::InstanceRemoved, InstanceEvent { cause, ..self.subject(instance) });
    }

    fn set_health(&mut self, instance: &Arc<Instance>, healthy: bool, cause: Cause, reason: Option<Reason>) {
        let (kind, state) = match healthy {
            true => (EventKind::InstanceHealthy, HealthState::Healthy),
            false => (EventKind::InstanceUnhealthy, HealthState::Unhealthy),
        };
        let track = self.history.instance_mut(self.service, instance);
        track.set(self.now, state);
        track.has_failed = !healthy;
        track.has_never_worked = false;
        self.log(Some(instance), state, cause, reason.clone());
        if instance.enabled {
            self.last[usize::from(healthy)] = Some((cause, reason.clone()));
        }
        self.push(kind, InstanceEvent { cause: Some(cause), reason, ..self.subject(instance) });
    }

    fn update_service(&mut self, before: Counts, has_confirmed_instance: bool) {
        let at = self.now;
        let counts = self.counts;
        let [failure, recovery] = std::mem::take(&mut self.last);
        let track = self.history.service_mut(self.service);
        let is_down = !track.has_failed && counts.healthy == 0 && (before.healthy > 0 || failure.is_some());
        let is_up = track.has_failed && has_confirmed_instance;
        track.has_failed = is_down || (track.has_failed && !is_up);
        let is_unhealthy = if counts.total == 0 { self.lost.is_some() } else { track.has_failed };
        let state = if is_unhealthy { HealthState::Unhealthy } else { counts.state() };
        let is_first = track.since().is_none();
        if failure.is_some() && state == HealthState::Healthy {
            // An instance was lost, and the remaining ones are healthy.
            track.set(at, HealthState::Degraded);
        }
        let has_changed = track.set(at, state);
        if has_changed && !is_first && failure.is_none() && recovery.is_none() {
            self.log(None, state, self.lost.unwrap_or(Cause::Request), None);
        }
        let (kind, last) = match (is_down, is_up) {
            (true, _) => (EventKind::ServiceDown, failure),
            (_, true) => (EventKind::ServiceUp, recovery),
            _ => return,
        };
        let (cause, reason) =
            last.unwrap_or((if self.has_new_pass { Cause::Check } else { Cause::Request }, None));
        self.push_service(kind, Some(cause), reason);
    }

    fn log(&mut self, instance: Option<&Instance>, state: HealthState, cause: Cause, reason: Option<Reason>) {
        let at = self.now;
        let counts = self.counts;
        let before = self.before;
        let instance = instance.map(Into::into);
        self.history.log(self.service, Transition { at, instance, state, cause, reason, counts, before });
    }

    fn subject(&self, instance: &Arc<Instance>) -> InstanceEvent {
        let service = self.service.clone();
        let instance = instance.clone();
        InstanceEvent { service, instance, previous: None, counts: self.counts, cause: None, reason: None }
    }

    fn push(&mut self, kind: EventKind, subject: InstanceEvent) {
        self.events.push(Event { at: self.now, kind, subject: Subject::Instance(subject) });
    }

    fn push_service(&mut self, kind: EventKind, cause: Option<Cause>, reason: Option<Reason>) {
        let subject = Subject::Service { service: self.service.clone(), counts: self.counts, cause, reason };
        self.events.push(Event { at: self.now, kind, subject });
    }
}
