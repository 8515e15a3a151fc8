//! The instances that were lost and not replaced, in bounded memory.
//!
//! A deployment adds as many instances as it removes, in either order and often at other addresses. So
//! arrivals and departures cancel each other. A loss that an earlier arrival cancels is kept and marked,
//! because that may have been a scale-up. Services and instances are identified by the hashes of the health
//! history.

use super::instance_outage::InstanceOutage;
use crate::base::time::Millis;
use crate::naming::OUTAGE_MEMORY;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Time after which a loss that was not replaced is forgotten.
pub const LOSS_LIFETIME: Millis = OUTAGE_MEMORY;
/// Instances that arrive within this time of each other start together; neither replaces the other.
pub(super) const MIN_REPLACED_AGE: Millis = Millis::from_secs(30);
/// Time for which an arrival or a deregistration waits for its counterpart.
const TURNOVER_WINDOW: Millis = Millis::from_secs(300);
const MAX_TURNOVER_SERVICES: usize = 2_000;
/// Maximum number of waiting arrivals of a service, and of deregistrations.
const MAX_TURNOVER: usize = 256;
const MAX_LOSS_BYTES: usize = 8 << 20;
const EXPIRY_INTERVAL: Millis = Millis::from_secs(10);

#[derive(Debug)]
struct Loss {
    at: Millis,
    instance: u64,
    outage: Arc<InstanceOutage>,
}

/// The recent arrivals and deregistrations of a service that have no counterpart, oldest first.
#[derive(Debug, Default)]
struct Turnover {
    arrivals: VecDeque<(Millis, u64)>,
    vacancies: VecDeque<Millis>,
}

impl Turnover {
    fn arrival_of(&self, instance: u64) -> Option<usize> {
        self.arrivals.iter().position(|(_, key)| *key == instance)
    }

    fn replacement_of(&self, instance: u64) -> Option<usize> {
        let own = self.arrival_of(instance).map(|index| self.arrivals[index].0);
        self.arrivals.iter().position(|(at, _)| own.is_none_or(|own| own + MIN_REPLACED_AGE <= *at))
    }
}

#[derive(Debug, Default)]
pub(super) struct Losses {
    /// By service and sequence number.
    all: BTreeMap<(u64, u64), Loss>,
    /// The sequence numbers by instance.
    sequences: BTreeMap<u64, u64>,
    next_sequence: u64,
    bytes: usize,
    turnover: BTreeMap<u64, Turnover>,
    /// When a loss last did not fit.
    overflowed_at: Option<Millis>,
    next_expiry: Millis,
}

impl Losses {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<InstanceOutage>> {
        self.all.values().map(|loss| &loss.outage)
    }

    pub(super) fn contains(&self, instance: u64) -> bool {
        self.sequences.contains_key(&instance)
    }

    pub(super) const fn is_complete(&self) -> bool {
        self.overflowed_at.is_none()
    }

    pub(super) fn has_replacement(&self, service: u64, instance: u64) -> bool {
        self.turnover.get(&service).is_some_and(|turnover| turnover.replacement_of(instance).is_some())
    }

    /// Lets an instance take its own place, or else that of the latest departure, so that a deployment does
    /// not end an earlier loss. Unless it `is_founder` of its service, it may replace a later one.
    pub(super) fn arrive(&mut self, now: Millis, service: u64, instance: u64, is_founder: bool) {
        let own = self.sequences.get(&instance).map(|sequence| (service, *sequence));
        if let Some(key) = own {
            let was_replaced = self.all.get(&key).is_some_and(|loss| loss.outage.is_replaced);
            self.remove(key);
            if !was_replaced {
                return;
            }
        }
        let of_service = (service, 0)..=(service, u64::MAX);
        let latest = self.all.range(of_service.clone()).rfind(|(_, loss)| !loss.outage.is_replaced);
        let is_latest = |at: &mut Millis| latest.is_none_or(|(_, loss)| loss.at <= *at);
        if self.turnover.get_mut(&service).and_then(|one| one.vacancies.pop_back_if(is_latest)).is_some() {
            return;
        }
        if let Some((key, _)) = latest {
            return self.remove(*key);
        }
        // This either repairs a crash, or is the next step of a deployment.
        if own.is_none()
            && let Some((&key, _)) = self.all.range(of_service).next_back()
        {
            self.remove(key);
        }
        if !is_founder && let Some(turnover) = self.turnover_mut(service) {
            push_bounded(&mut turnover.arrivals, (now, instance));
        }
    }

    /// Cancels a departure against an earlier arrival, and returns whether there was one.
    /// An instance that `may_undo` its own arrival needs no replacement.
    pub(super) fn cancel_departure(&mut self, service: u64, instance: u64, may_undo: bool) -> bool {
        let Some(turnover) = self.turnover.get_mut(&service) else { return false };
        let own = turnover.arrival_of(instance);
        let counterpart = own.filter(|_| may_undo).or_else(|| turnover.replacement_of(instance));
        if let Some(index) = counterpart.or(own) {
            turnover.arrivals.remove(index);
        }
        counterpart.is_some()
    }

    /// Records a deregistration or a drain that has no replacement yet.
    pub(super) fn vacate(&mut self, now: Millis, service: u64) {
        if let Some(turnover) = self.turnover_mut(service) {
            push_bounded(&mut turnover.vacancies, now);
        }
    }

    pub(super) fn insert(&mut self, now: Millis, service: u64, instance: u64, outage: InstanceOutage) {
        // Deployments must leave room for other losses.
        if outage.is_replaced && self.bytes > MAX_LOSS_BYTES / 2 {
            return;
        }
        if self.bytes + outage.bytes() > MAX_LOSS_BYTES {
            self.overflowed_at = Some(now);
            return;
        }
        self.bytes += outage.bytes();
        self.all.insert((service, self.next_sequence), Loss { at: now, instance, outage: Arc::new(outage) });
        self.sequences.insert(instance, self.next_sequence);
        self.next_sequence += 1;
    }

    /// Forgets the losses of a service.
    pub(super) fn forget_service(&mut self, service: u64) {
        while let Some((&key, _)) = self.all.range((service, 0)..=(service, u64::MAX)).next() {
            self.remove(key);
        }
    }

    /// Forgets the losses in a namespace.
    pub(super) fn forget_namespace(&mut self, namespace: &str) {
        let inside = self.all.iter().filter(|(_, loss)| loss.outage.service.namespace() == namespace);
        for key in inside.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.remove(key);
        }
    }

    pub(super) fn expire(&mut self, now: Millis) {
        if now < self.next_expiry {
            return;
        }
        self.next_expiry = now + EXPIRY_INTERVAL;
        self.overflowed_at.take_if(|at| now.since(*at) >= LOSS_LIFETIME);
        let old = self.all.iter().filter(|(_, loss)| now.since(loss.at) >= LOSS_LIFETIME);
        for key in old.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.remove(key);
        }
        self.turnover.retain(|_, Turnover { arrivals, vacancies }| {
            arrivals.retain(|(at, _)| now.since(*at) < TURNOVER_WINDOW);
            vacancies.retain(|at| now.since(*at) < TURNOVER_WINDOW);
            !arrivals.is_empty() || !vacancies.is_empty()
        });
    }

    pub(super) fn shift(&mut self, offset: i64) {
        let shift = |time: &mut Millis| *time = time.shifted(offset);
        self.overflowed_at.iter_mut().chain([&mut self.next_expiry]).for_each(shift);
        for loss in self.all.values_mut() {
            shift(&mut loss.at);
            shift(&mut Arc::make_mut(&mut loss.outage).since);
        }
        for Turnover { arrivals, vacancies } in self.turnover.values_mut() {
            arrivals.iter_mut().map(|(at, _)| at).chain(vacancies).for_each(shift);
        }
    }

    fn remove(&mut self, key: (u64, u64)) {
        if let Some(loss) = self.all.remove(&key) {
            self.sequences.remove(&loss.instance);
            self.bytes -= loss.outage.bytes();
        }
    }

    fn turnover_mut(&mut self, service: u64) -> Option<&mut Turnover> {
        let has_room = self.turnover.len() < MAX_TURNOVER_SERVICES || self.turnover.contains_key(&service);
        has_room.then(|| self.turnover.entry(service).or_default())
    }
}

fn push_bounded<T>(queue: &mut VecDeque<T>, item: T) {
    if queue.len() == MAX_TURNOVER {
        queue.pop_front();
    }
    queue.push_back(item);
}
