//! The health history of all instances, services and members, in bounded memory.
//!
//! Every subject that exists has a [`Track`] of fixed size. The tracks of departed subjects and the log of
//! transitions have fixed limits, beyond which the oldest are evicted.

use super::event::{Event, Subject};
use super::instance_outage::{InstanceAddress, InstanceOutage};
use super::kind::EventKind;
use super::losses::Losses;
use super::outages::{Resumption, ServiceOutages, ServiceStates, SharedOutages};
use super::reasons::Reason;
use super::track::{Counts, HealthState, Track};
use crate::base::hash::KeyedState;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::{Cause, Instance};
use crate::model::listed::Listed;
use crate::model::retirement::Retirement;
use crate::model::service::ServiceMetadata;
use std::collections::{BTreeMap, VecDeque};
use std::hash::BuildHasher;
use std::sync::Arc;

/// Maximum number of transitions per service, so that one flapping service cannot evict all others.
pub const MAX_SERVICE_TRANSITIONS: u16 = 500;
const MAX_MEMBER_TRANSITIONS: usize = 100;
/// Maximum number of tracks of departed instances, and of departed services.
const MAX_DEPARTED: usize = 20_000;
const MAX_LOG_BYTES: usize = 12 << 20;
/// Memory of a transition without its text: an entry of a half-full tree, and the headers of three strings.
const TRANSITION_BYTES: usize = 2 * (16 + size_of::<Transition>()) + 3 * 24;

/// A change of an instance's health, or of a service's state for another reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transition {
    /// Time since the Unix epoch.
    pub at: Millis,
    /// The instance; `None` for the service.
    pub instance: Option<InstanceAddress>,
    /// The new state. An instance that was lost while it was unhealthy becomes unknown.
    pub state: HealthState,
    /// Its cause.
    pub cause: Cause,
    /// The verdict, if that was a check.
    pub reason: Option<Reason>,
    /// The service's instances afterwards.
    pub counts: Counts,
    /// The number of healthy instances before, and for how long it had been the same.
    pub before: (u32, Millis),
}

impl Transition {
    /// Gives its cause to an outage of its instance, if that began with it.
    pub(crate) fn explain(&self, outage: &mut InstanceOutage) {
        if self.at == outage.since && self.state == HealthState::Unhealthy {
            outage.cause = self.cause;
            outage.reason.clone_from(&self.reason);
        }
    }

    fn bytes(&self) -> usize {
        let address = self.instance.as_ref().map_or(0, |instance| instance.ip.len() + instance.cluster.len());
        TRANSITION_BYTES + address + self.reason.as_ref().map_or(0, Reason::size)
    }
}

/// Tracks by the hash of their subject. A tree, because a hash table under churn grows to several times its
/// contents.
#[derive(Debug, Default)]
struct Tracks {
    all: BTreeMap<u64, Track>,
    departed: VecDeque<u64>,
}

impl Tracks {
    fn get(&self, key: u64) -> Track {
        self.all.get(&key).copied().unwrap_or_default()
    }

    fn entry(&mut self, key: u64) -> &mut Track {
        let track = self.all.entry(key).or_default();
        track.has_departed = false;
        track
    }

    /// Marks a subject as gone, and returns the key of the track that this evicts.
    fn depart(&mut self, now: Millis, key: u64) -> Option<u64> {
        let track = self.all.get_mut(&key)?;
        track.set(now, HealthState::Unknown);
        track.has_departed = true;
        let oldest = if self.departed.len() >= MAX_DEPARTED { self.departed.pop_front() } else { None };
        self.departed.push_back(key);
        let evicted = oldest.filter(|oldest| *oldest != key && self.get(*oldest).has_departed)?;
        self.all.remove(&evicted);
        Some(evicted)
    }
}

#[derive(Debug, Default)]
struct MemberHistory {
    track: Track,
    /// Whether it was seen serving since it was last down.
    has_served: bool,
    transitions: VecDeque<(Millis, HealthState)>,
}

/// The health that this node observed in the last 24 hours. Times count from the Unix epoch.
#[derive(Debug, Default)]
pub struct HealthHistory {
    /// Keyed, so that a client cannot choose a name that collides with another.
    hasher: KeyedState,
    recorded_since: Option<Millis>,
    instances: Tracks,
    services: Tracks,
    /// By service and sequence number.
    log: BTreeMap<(u64, u64), Transition>,
    log_bytes: usize,
    next_sequence: u64,
    members: BTreeMap<Box<str>, MemberHistory>,
    losses: Losses,
    pub(super) service_outages: ServiceOutages,
}

impl HealthHistory {
    /// Returns when recording began.
    pub const fn recorded_since(&self) -> Option<Millis> {
        self.recorded_since
    }

    /// Moves all times by `offset` milliseconds, after the date jumped by as much. Everything keeps its age,
    /// so a wrong date neither pushes the history out of its 24 hours nor leaves part of it in the future.
    pub fn shift(&mut self, offset: i64) {
        let tracks = self.instances.all.values_mut().chain(self.services.all.values_mut());
        tracks.for_each(|track| track.shift(offset));
        let shift = |time: &mut Millis| *time = time.shifted(offset);
        self.recorded_since.iter_mut().for_each(shift);
        self.log.values_mut().for_each(|transition| shift(&mut transition.at));
        self.losses.shift(offset);
        self.service_outages.shift(offset);
        for member in self.members.values_mut() {
            member.track.shift(offset);
            member.transitions.iter_mut().for_each(|(at, _)| shift(at));
        }
    }

    /// Returns the history of a service.
    pub fn service(&self, service: &ServiceKey) -> Track {
        self.services.get(self.service_key(service))
    }

    /// Returns the history of an instance.
    pub fn instance(&self, service: &ServiceKey, instance: &Instance) -> Track {
        self.instances.get(self.instance_key(service, instance))
    }

    /// Returns the history of the member at `ip:port`.
    pub fn member(&self, address: &str) -> Track {
        self.members.get(address).map(|member| member.track).unwrap_or_default()
    }

    /// Returns the retained transitions of a service and its instances, newest first.
    pub fn transitions(&self, service: &ServiceKey) -> impl Iterator<Item = &Transition> + use<'_> {
        let key = self.service_key(service);
        self.log.range((key, 0)..=(key, u64::MAX)).rev().map(|(_, transition)| transition)
    }

    /// Returns the retained transitions of a member, newest first.
    pub fn member_transitions(&self, address: &str) -> impl Iterator<Item = (Millis, HealthState)> + use<'_> {
        self.members.get(address).into_iter().flat_map(|member| member.transitions.iter().rev().copied())
    }

    /// Records the states of all listed members, and returns the events. A member is reported as down only
    /// if this node saw it serving, and as up only after that.
    pub fn observe_members(&mut self, now: Millis, states: &BTreeMap<&str, HealthState>) -> Vec<Event> {
        self.recorded_since.get_or_insert(now);
        let event = |kind, address: &str| Event { at: now, kind, subject: Subject::Member(address.into()) };
        let removed = self.members.extract_if(.., |address, _| !states.contains_key(&**address));
        let mut events: Vec<_> =
            removed.map(|(address, _)| event(EventKind::MemberChanged, &address)).collect();
        for (&address, &state) in states {
            let is_new = !self.members.contains_key(address);
            let member = self.members.entry(address.into()).or_default();
            if !is_new && state == member.track.state() {
                continue;
            }
            if member.track.since().is_none() {
                member.track.start(now, state);
            } else {
                member.track.set(now, state);
                member
                    .transitions
                    .drain(..(member.transitions.len() + 1).saturating_sub(MAX_MEMBER_TRANSITIONS));
                member.transitions.push_back((now, state));
            }
            member.has_served |= state == HealthState::Healthy;
            let kind = match state {
                HealthState::Unhealthy if member.has_served => {
                    member.has_served = false;
                    member.track.has_failed = true;
                    EventKind::MemberDown
                }
                HealthState::Healthy if member.track.has_failed => {
                    member.track.has_failed = false;
                    EventKind::MemberUp
                }
                _ => EventKind::MemberChanged,
            };
            events.push(event(kind, address));
        }
        events
    }

    /// Forgets the losses that are too old.
    pub fn expire(&mut self, now: Millis) {
        self.losses.expire(now);
    }

    /// Returns what decides the states of services `now`. `is_current` is that of this member's fitness.
    pub fn states(&self, now: Millis, is_current: bool) -> ServiceStates {
        self.service_outages.states(now, is_current)
    }

    /// Returns the newest outages, for a member that has missed their start.
    pub fn share_outages(&self) -> SharedOutages {
        self.service_outages.share()
    }

    /// Returns all outages, for [`restore_outages`](Self::restore_outages) after a restart.
    pub fn save_outages(&self) -> SharedOutages {
        self.service_outages.save()
    }

    /// Takes the outages of the previous process. They count until the first
    /// [`adopt_outages`](Self::adopt_outages), and after it unless another member has later ones.
    pub fn restore_outages(&mut self, saved: SharedOutages) {
        self.service_outages.restore(saved);
    }

    /// Takes the outages of the other members that have responded. Returns the services that need a
    /// [review](super::ServiceTracker::review) now.
    pub fn adopt_outages(&mut self, now: Millis, peers: Vec<SharedOutages>) -> Vec<ServiceKey> {
        let Resumption { mut adopted, reported } = self.service_outages.resume(now, peers);
        // The review then reports those that work again.
        reported.iter().for_each(|service| self.service_mut(service).has_failed = true);
        adopted.extend(reported);
        adopted.sort_unstable();
        adopted.dedup();
        adopted
    }

    /// Takes the losses that other members recorded before this one started. Otherwise a rolling restart
    /// would erase them. Those of an instance that this member has seen are left out.
    pub fn adopt_losses(&mut self, mut losses: Vec<InstanceOutage>) {
        losses.sort_by_key(|loss| loss.since);
        for loss in losses {
            let InstanceAddress { ip, port, cluster } = &loss.address;
            let key = self.hasher.hash_one((&loss.service, (ip.as_str(), *port, cluster.as_str())));
            if !self.instances.all.contains_key(&key) && !self.losses.contains(key) {
                self.losses.insert(loss.since, self.service_key(&loss.service), key, loss);
            }
        }
    }

    /// Follows the row of a namespace. The services of a deleted one are not down, also while they stop.
    pub fn follow_namespace(&mut self, now: Millis, namespace: &str, exists: bool) {
        if exists {
            return self.service_outages.create_namespace(namespace);
        }
        self.service_outages.delete_namespace(now, namespace);
        self.losses.forget_namespace(namespace);
    }

    /// Follows the committed row of a service, whose metadata may retire it.
    pub fn follow_service_row(&mut self, service: &ServiceKey, row: &ServiceMetadata) {
        self.service_outages.follow_row(service, Retirement::of(&row.metadata));
        // No observation may follow, if the service was removed before.
        if self.service_outages.get_mut(service).is_some_and(|outage| outage.is_retired()) {
            self.forget_losses(service);
        }
    }

    /// Returns whether a service of the namespace has an outage.
    pub fn has_outages_in(&self, namespace: &str) -> bool {
        self.service_outages.has_any_in(namespace)
    }

    pub(super) fn forget_losses(&mut self, service: &ServiceKey) {
        self.losses.forget_service(self.service_key(service));
    }

    /// Returns the instances that were lost, and not replaced afterwards.
    pub fn losses(&self) -> impl Iterator<Item = &Arc<InstanceOutage>> {
        self.losses.iter()
    }

    pub(crate) const fn has_all_losses(&self) -> bool {
        self.losses.is_complete()
    }

    /// Describes an instance that does not work. If that has yet to be recorded, it begins `now`.
    pub(crate) fn instance_outage(
        &self,
        now: Millis,
        service: &ServiceKey,
        instance: &Listed,
    ) -> InstanceOutage {
        let key = self.instance_key(service, instance);
        let track = self.instances.get(key);
        let since = track.since().filter(|_| track.state() == HealthState::Unhealthy);
        let mut outage = InstanceOutage::new(service, instance, since.unwrap_or(now));
        outage.is_exact = since.is_none() || track.is_exact();
        outage.is_expected |=
            instance.ephemeral && self.losses.has_replacement(self.service_key(service), key);
        if track.has_never_worked && outage.cause == Cause::Heartbeat {
            outage.cause = Cause::Request;
            outage.is_expected = true;
        }
        outage
    }

    /// Records that an instance was added, or has entered service.
    pub(super) fn arrive(&mut self, now: Millis, service: &ServiceKey, new: &Instance, is_founder: bool) {
        self.losses.arrive(now, self.service_key(service), self.instance_key(service, new), is_founder);
    }

    /// Records that an instance in service was `lost`, or else has left service in order.
    pub(super) fn depart(&mut self, now: Millis, service: &ServiceKey, old: &Listed, lost: Option<Cause>) {
        let service_key = self.service_key(service);
        let key = self.instance_key(service, old);
        let may_undo = lost.is_none() || old.check.is_newcomer();
        let is_replaced = self.losses.cancel_departure(service_key, key, may_undo);
        if is_replaced && may_undo {
            return;
        }
        let lost = lost.filter(|_| !self.service_outages.is_deleted(service));
        let Some(cause) = lost else { return self.losses.vacate(now, service_key) };
        let mut outage =
            InstanceOutage { is_lost: true, is_replaced, ..self.instance_outage(now, service, old) };
        // It counts only where no deployment explains it.
        outage.is_expected &= !is_replaced;
        let is_own = |transition: &&Transition| transition.instance.as_ref() == Some(&outage.address);
        if old.healthy {
            outage.cause = cause;
        } else if let Some(failure) = self.transitions(service).find(is_own) {
            failure.explain(&mut outage);
        }
        self.losses.insert(now, service_key, key, outage);
    }

    pub(super) fn service_mut(&mut self, service: &ServiceKey) -> &mut Track {
        self.services.entry(self.service_key(service))
    }

    pub(super) fn instance_mut(&mut self, service: &ServiceKey, instance: &Instance) -> &mut Track {
        self.instances.entry(self.instance_key(service, instance))
    }

    pub(super) fn remove_instance(&mut self, now: Millis, service: &ServiceKey, instance: &Instance) {
        self.instances.depart(now, self.instance_key(service, instance));
    }

    pub(super) fn remove_service(&mut self, now: Millis, service: &ServiceKey) {
        if let Some(evicted) = self.services.depart(now, self.service_key(service)) {
            while self.drop_oldest_of(evicted) {}
        }
    }

    pub(super) fn log(&mut self, service: &ServiceKey, transition: Transition) {
        let key = self.service_key(service);
        self.log_bytes += transition.bytes();
        self.log.insert((key, self.next_sequence), transition);
        self.next_sequence += 1;
        let track = self.services.entry(key);
        track.transitions += 1;
        if track.transitions > MAX_SERVICE_TRANSITIONS {
            self.drop_oldest_of(key);
        }
        if self.log_bytes > MAX_LOG_BYTES {
            self.drop_oldest_quarter();
        }
    }

    fn drop_oldest_of(&mut self, service: u64) -> bool {
        let oldest = self.log.range((service, 0)..=(service, u64::MAX)).next().map(|(key, _)| *key);
        oldest.inspect(|key| self.drop_transition(*key)).is_some()
    }

    fn drop_oldest_quarter(&mut self) {
        let mut keys: Vec<_> = self.log.keys().copied().collect();
        let quarter = keys.len() / 4;
        let (oldest, ..) = keys.select_nth_unstable_by_key(quarter, |(_, sequence)| *sequence);
        oldest.iter().for_each(|key| self.drop_transition(*key));
    }

    fn drop_transition(&mut self, key: (u64, u64)) {
        self.log_bytes -= self.log.remove(&key).map_or(0, |transition| transition.bytes());
        if let Some(track) = self.services.all.get_mut(&key.0) {
            track.transitions = track.transitions.saturating_sub(1);
        }
    }

    fn service_key(&self, service: &ServiceKey) -> u64 {
        self.hasher.hash_one(service)
    }

    fn instance_key(&self, service: &ServiceKey, instance: &Instance) -> u64 {
        self.hasher.hash_one((service, instance.sort_key()))
    }
}
