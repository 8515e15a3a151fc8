//! Remembers which services lack a working instance, also after the registry has removed them.

use crate::check_state::STARTUP_PERIOD;
use crate::hash::HashMap;
use crate::ids::{ServiceKey, ServiceMap};
use crate::naming::{HealthCounts, Lapse, OUTAGE_MEMORY, ServiceSnapshot, ServiceState};
use crate::time::Millis;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// Time after which an empty service is forgotten.
const EMPTY_LIFETIME: Millis = Millis::from_secs(24 * 3_600);
/// Maximum number of lapses of empty services. The oldest go first.
const MAX_EMPTY_SERVICES: usize = 10_000;
/// Maximum number of lapses that a member passes to another.
const MAX_SHARED: usize = 2_000;
/// Time in which the processes of a deleted namespace may stop without causing a lapse.
const NAMESPACE_GRACE: Millis = Millis::from_secs(600);

/// One observation of a service.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sighting {
    pub counts: HealthCounts,
    /// Whether it had instances at the previous observation.
    pub had_instances: bool,
    /// Whether an instance has left since then without deregistering.
    pub has_lost: bool,
    /// See [`ServiceSnapshot::may_be_empty_by`].
    pub may_be_empty_by: Option<Millis>,
    /// `None` if the service no longer exists, and did not at the previous observation.
    pub is_ephemeral: Option<bool>,
    /// Whether this member's data is current.
    pub is_current: bool,
}

/// The lapses that one member passes to another, which has missed their start.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SharedLapses {
    /// Newest first.
    open: Vec<(ServiceKey, Lapse)>,
    deleted: Vec<(Box<str>, Millis)>,
}

/// The open lapses that this member knows of.
#[derive(Clone, Debug, Default)]
pub(super) struct Lapses {
    open: ServiceMap<Lapse>,
    /// The recently deleted namespaces, with the time of their deletion.
    deleted: HashMap<Box<str>, Millis>,
}

impl Lapses {
    pub(super) fn get_mut(&mut self, service: &ServiceKey) -> Option<&mut Lapse> {
        self.open.get_mut(service)
    }

    /// Returns the state of a service. Those of a deleted namespace are not down while their processes stop.
    pub(super) fn state(
        &self,
        now: Millis,
        service: &ServiceKey,
        counts: HealthCounts,
        is_subscribed: bool,
        is_current: bool,
    ) -> ServiceState {
        let lapse = self.open.get(service);
        let may_be_empty = lapse.is_some_and(|lapse| lapse.is_excused);
        match ServiceState::of(now, counts, lapse, is_subscribed, may_be_empty, is_current) {
            ServiceState::Down if self.is_deleted(service) => ServiceState::Idle,
            state => state,
        }
    }

    /// Opens, updates or ends the lapse of a service. Returns whether it is empty, and may be so.
    pub(super) fn follow(&mut self, now: Millis, service: &ServiceKey, seen: Sighting) -> bool {
        let Sighting { counts, had_instances, .. } = seen;
        if counts.working > 0 {
            self.open.remove(service);
            return false;
        }
        let emptied_at = self.open.get(service).and_then(|lapse| lapse.emptied_at).unwrap_or(now);
        let is_excused = counts.is_empty() && seen.may_be_empty_by.is_some_and(|limit| emptied_at <= limit);
        let has_emptied = had_instances && counts.is_empty() && !is_excused;
        let lacks_working = !counts.is_empty() && counts.pending == 0 && counts.blind == 0;
        if (has_emptied || lacks_working) && seen.is_current && !self.is_deleted(service) {
            let since = if had_instances { now } else { now + STARTUP_PERIOD };
            let lapse = Lapse {
                since,
                grace_end: since,
                lost_at: None,
                emptied_at: None,
                is_ephemeral: true,
                is_excused: false,
                is_reported: false,
            };
            self.open.entry(service.clone()).or_insert(lapse);
        }
        let Some(lapse) = self.open.get_mut(service) else { return is_excused };
        lapse.is_ephemeral = seen.is_ephemeral.unwrap_or(lapse.is_ephemeral);
        // The excuse outlasts the metadata, which is removed with the service.
        lapse.is_excused = counts.is_empty() && (is_excused || lapse.is_excused);
        if counts.is_empty() {
            lapse.emptied_at.get_or_insert(now);
            lapse.lost_at = (has_emptied && seen.has_lost).then_some(now).or(lapse.lost_at);
        } else if let Some(emptied_at) = lapse.emptied_at.take() {
            // Processes that restart in a loop return sooner, and get no new grace.
            if now.since(emptied_at) >= STARTUP_PERIOD {
                lapse.grace_end = now + STARTUP_PERIOD;
            }
            // The service was no longer down, so this is a cold start.
            if now.since(emptied_at) >= OUTAGE_MEMORY {
                lapse.since = lapse.grace_end;
            }
        }
        is_excused
    }

    /// Takes another member's lapses, unless this member knows of an earlier start. Returns their services.
    pub(super) fn adopt(&mut self, shared: SharedLapses) -> Vec<ServiceKey> {
        shared.deleted.iter().for_each(|(namespace, at)| self.delete_namespace(*at, namespace));
        let mut services = Vec::new();
        for (service, theirs) in shared.open {
            if !self.is_deleted(&service) {
                let own = self.open.entry(service.clone()).or_insert(theirs);
                let is_reported = own.is_reported || theirs.is_reported;
                *own = Lapse { is_reported, ..if theirs.since < own.since { theirs } else { *own } };
                services.push(service);
            }
        }
        services
    }

    /// Returns what another member gets.
    pub(super) fn share(&self) -> SharedLapses {
        let mut all: Vec<_> = self.open.iter().map(|(service, lapse)| (service.clone(), *lapse)).collect();
        all.sort_unstable_by_key(|(_, lapse)| Reverse(lapse.emptied_at.unwrap_or(lapse.since)));
        all.truncate(MAX_SHARED);
        let deleted = self.deleted.iter().take(MAX_SHARED).map(|(namespace, at)| (namespace.clone(), *at));
        SharedLapses { open: all, deleted: deleted.collect() }
    }

    /// Returns the services whose grace has ended after `start`, and by `now`.
    pub(super) fn overdue(&self, start: Millis, now: Millis) -> Vec<ServiceKey> {
        let overdue = self.open.iter().filter(|(_, lapse)| start < lapse.grace_end && lapse.grace_end <= now);
        overdue.map(|(service, _)| service.clone()).collect()
    }

    pub(super) fn is_deleted(&self, service: &ServiceKey) -> bool {
        self.deleted.contains_key(service.namespace())
    }

    pub(super) fn delete_namespace(&mut self, now: Millis, namespace: &str) {
        self.open.retain(|service, _| service.namespace() != namespace);
        self.deleted.insert(namespace.into(), now);
    }

    pub(super) fn create_namespace(&mut self, namespace: &str) {
        self.deleted.remove(namespace);
    }

    pub(super) fn expire(&mut self, now: Millis) {
        self.deleted.retain(|_, at| now.since(*at) < NAMESPACE_GRACE);
        self.open.retain(|_, lapse| {
            // An excused lapse stays for a while, or a release that restarts in a loop would never be down.
            let lifetime = if lapse.is_excused { STARTUP_PERIOD } else { EMPTY_LIFETIME };
            lapse.emptied_at.is_none_or(|at| now.since(at) < lifetime)
        });
        if self.open.len() > MAX_EMPTY_SERVICES {
            let empty = self.open.iter().filter_map(|(key, lapse)| Some((lapse.emptied_at?, key.clone())));
            let mut empty: Vec<_> = empty.collect();
            empty.sort_unstable();
            for (_, service) in empty.iter().rev().skip(MAX_EMPTY_SERVICES) {
                self.open.remove(service);
            }
        }
        self.open.shrink_to_fit();
    }

    pub(super) fn shift(&mut self, offset: i64) {
        let of_lapses = self.open.values_mut().flat_map(|lapse| {
            let optional = lapse.lost_at.iter_mut().chain(&mut lapse.emptied_at);
            [&mut lapse.since, &mut lapse.grace_end].into_iter().chain(optional)
        });
        of_lapses.chain(self.deleted.values_mut()).for_each(|time| *time = time.shifted(offset));
    }

    pub(super) fn states(&self, now: Millis, is_current: bool) -> ServiceStates {
        ServiceStates { now, lapses: self.clone(), is_current }
    }
}

/// A copy of a member's lapses, from which the states of services are decided.
#[derive(Debug)]
pub struct ServiceStates {
    now: Millis,
    lapses: Lapses,
    is_current: bool,
}

impl ServiceStates {
    /// Returns the state of a service.
    pub fn of(&self, service: &ServiceSnapshot, is_subscribed: bool) -> ServiceState {
        let counts = HealthCounts::of(&service.instances);
        self.lapses.state(self.now, &service.key, counts, is_subscribed, self.is_current)
    }

    /// Returns whether this member's data is current. If not, every state is unknown.
    pub const fn is_current(&self) -> bool {
        self.is_current
    }

    /// Returns the open lapse of a service, unless it may be empty.
    pub fn lapse(&self, service: &ServiceKey) -> Option<&Lapse> {
        self.lapses.open.get(service).filter(|lapse| !lapse.is_excused)
    }

    /// Returns the services with an open lapse. The registry may have removed them.
    pub fn lapsed(&self) -> impl Iterator<Item = &ServiceKey> {
        self.lapses.open.keys()
    }

    /// Returns an empty snapshot for a service that the registry has removed, if it has an open lapse.
    pub fn removed(&self, service: &ServiceKey) -> Option<ServiceSnapshot> {
        let ephemeral = self.lapse(service)?.is_ephemeral;
        Some(ServiceSnapshot { ephemeral, ..ServiceSnapshot::empty(service.clone(), 0) })
    }
}

#[cfg(test)]
mod tests;
