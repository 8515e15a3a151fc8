//! Remembers which services lack a working instance, also after the registry has removed them.

use crate::base::hash::HashMap;
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::model::retirement::Retirement;
use crate::naming::{
    HealthCounts, OutageOutcome, OutageReport, ServiceOutage, ServiceSnapshot, ServiceState,
};
use crate::verdicts::check_state::STARTUP_PERIOD;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// Time after which an empty service is forgotten.
const EMPTY_LIFETIME: Millis = Millis::from_secs(24 * 3_600);
/// Maximum number of outages of empty services. The oldest go first.
const MAX_EMPTY_SERVICES: usize = 10_000;
/// Maximum number of outages that a member passes to another.
const MAX_SHARED: usize = 2_000;
/// Time in which the processes of a deleted namespace may stop without causing an outage.
const NAMESPACE_GRACE: Millis = Millis::from_secs(600);

/// A service that has been down for this long has failed, however its instances leave. It lets an application
/// answer 503 while it shuts down, and is shorter than the wait of a default liveness probe.
const FAILED_AFTER: Millis = Millis::from_secs(10);

/// One observation of a service.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sighting {
    pub counts: HealthCounts,
    /// Whether it had instances at the previous observation.
    pub had_instances: bool,
    /// Whether an instance has left since then without deregistering.
    pub has_lost: bool,
    /// For how long the last instances may have stayed listed after the end of their processes.
    pub silence: Millis,
    pub retirement: Option<Retirement>,
    /// Whether `retirement` was declared since the previous observation.
    pub is_newly_retired: bool,
    /// `None` if the service no longer exists, and did not at the previous observation.
    pub is_ephemeral: Option<bool>,
    /// Whether this member's data is current.
    pub is_current: bool,
}

impl Sighting {
    /// Decides how a service that is empty since `emptied_at` has ended. `outage` has what was known before.
    fn outcome(&self, emptied_at: Millis, outage: Option<&ServiceOutage>) -> OutageOutcome {
        let deadline = self.retirement.and_then(|retirement| retirement.deadline);
        let deadline = deadline.or(outage.and_then(|outage| outage.retired_by));
        let is_permanent = self.retirement.is_some() && deadline.is_none();
        let earlier = outage.and_then(|outage| outage.outcome);
        let has_failed = outage.is_some_and(|outage| {
            let down_for = outage.down_since.map(|since| emptied_at.since(since).since(self.silence));
            // An arrival that is overdue has never worked, so it is not merely shutting down.
            let is_overdue = down_for.is_some() && outage.has_arrival && emptied_at >= outage.grace_end;
            matches!(earlier, Some(OutageOutcome::Failed(_))) || down_for >= Some(FAILED_AFTER) || is_overdue
        });
        match earlier {
            _ if deadline.is_some_and(|deadline| emptied_at <= deadline) => OutageOutcome::Retired,
            _ if self.is_newly_retired && is_permanent => OutageOutcome::Retired,
            Some(outcome) if outage.is_some_and(|outage| outage.emptied_at.is_some()) => outcome,
            _ if has_failed => OutageOutcome::Failed(emptied_at),
            _ if is_permanent => OutageOutcome::Retired,
            _ if self.has_lost => OutageOutcome::Failed(emptied_at),
            _ => OutageOutcome::Stopped,
        }
    }
}

/// The outages that a member passes to another, which has missed their start, or to its own next process.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SharedOutages {
    /// Newest first.
    open: Vec<(ServiceKey, ServiceOutage)>,
    deleted: Vec<(Box<str>, Millis)>,
    /// Set for saved outages: the last time at which their member was current.
    #[serde(default)]
    saved_at: Option<Millis>,
    /// Since when a running member has followed them.
    #[serde(default)]
    followed_since: Millis,
}

impl SharedOutages {
    /// Returns whether both have the same outages, whenever they were taken.
    pub fn has_same_outages(&self, other: &Self) -> bool {
        self.open == other.open && self.deleted == other.deleted
    }
}

/// The result of [`ServiceOutages::resume`].
#[derive(Debug, Default)]
pub(super) struct Resumption {
    /// The services whose outages were taken.
    pub adopted: Vec<ServiceKey>,
    /// The services that were reported as down, and whose recovery no member may have seen.
    pub reported: Vec<ServiceKey>,
}

/// The loss of the last copy from other sites, by a service that has no instance here.
#[derive(Clone, Copy, Debug)]
pub(super) struct CopyLoss {
    at: Millis,
    /// Whether `service.down` was sent for it.
    pub is_reported: bool,
}

/// The open outages that this member knows of.
#[derive(Clone, Debug, Default)]
pub(super) struct ServiceOutages {
    open: ServiceMap<ServiceOutage>,
    /// Each member reads the sites by itself, so these are not shared.
    pub lost_copies: ServiceMap<CopyLoss>,
    /// The recently deleted namespaces, with the time of their deletion.
    deleted: HashMap<Box<str>, Millis>,
    /// Those of the previous process, until the other members have been asked for later ones.
    saved: Option<SharedOutages>,
    followed_since: Millis,
    /// The last time at which this member was current.
    pub current_at: Millis,
}

impl ServiceOutages {
    pub(super) fn get_mut(&mut self, service: &ServiceKey) -> Option<&mut ServiceOutage> {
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
        match ServiceState::of(now, counts, self.open.get(service), is_subscribed, is_current) {
            ServiceState::Down if self.is_deleted(service) => ServiceState::Idle,
            state => state,
        }
    }

    /// Records that no instance of a service is left at any site.
    pub(super) fn lose_copies(&mut self, at: Millis, service: &ServiceKey) {
        if self.lost_copies.len() < MAX_EMPTY_SERVICES {
            self.lost_copies.insert(service.clone(), CopyLoss { at, is_reported: false });
        }
    }

    /// Opens, updates or ends the outage of a service. Returns its outcome, if the service is empty and that
    /// is known.
    pub(super) fn follow(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        seen: Sighting,
    ) -> Option<OutageOutcome> {
        let Sighting { counts, had_instances, .. } = seen;
        if counts.working > 0 {
            self.open.remove(service);
            return None;
        }
        let known = self.open.get(service);
        let emptied_at = known.and_then(|outage| outage.emptied_at).unwrap_or(now);
        let outcome = counts.is_empty().then(|| seen.outcome(emptied_at, known));
        let is_retired = outcome == Some(OutageOutcome::Retired);
        let has_emptied = had_instances && counts.is_empty() && !is_retired;
        let lacks_working = !counts.is_empty() && counts.pending == 0 && counts.unchecked == 0;
        if (has_emptied || lacks_working) && seen.is_current && !self.is_deleted(service) {
            let since = if had_instances { now } else { now + STARTUP_PERIOD };
            let outage = ServiceOutage {
                since,
                grace_end: since,
                outcome: None,
                down_since: None,
                emptied_at: None,
                retired_by: None,
                has_arrival: !had_instances,
                is_ephemeral: true,
                report: OutageReport::Nothing,
            };
            self.open.entry(service.clone()).or_insert(outage);
        }
        let Some(outage) = self.open.get_mut(service) else { return outcome.filter(|_| is_retired) };
        outage.is_ephemeral = seen.is_ephemeral.unwrap_or(outage.is_ephemeral);
        if outcome.is_some() {
            outage.outcome = outcome;
            outage.emptied_at = Some(emptied_at);
        } else if outage.emptied_at.take().is_some() {
            // Processes that restart in a loop return sooner, and get no new grace.
            let had_arrival = std::mem::replace(&mut outage.has_arrival, true);
            if !had_arrival || now.since(emptied_at) >= STARTUP_PERIOD {
                outage.grace_end = now + STARTUP_PERIOD;
                if outage.outcome == Some(OutageOutcome::Retired) {
                    outage.report = OutageReport::Nothing;
                }
            }
        }
        let is_down = ServiceState::of(now, counts, Some(&*outage), false, true) == ServiceState::Down;
        outage.down_since = (is_down && outcome.is_none()).then(|| outage.down_since.unwrap_or(now));
        outage.since = outage.since.min(outage.down_since.unwrap_or(outage.since));
        outcome
    }

    /// Merges another member's outages with those of this one. Returns their services.
    pub(super) fn adopt(&mut self, shared: SharedOutages) -> Vec<ServiceKey> {
        shared.deleted.iter().for_each(|(namespace, at)| self.delete_namespace(*at, namespace));
        let mut services = Vec::new();
        for (service, theirs) in shared.open {
            if !self.is_deleted(&service) {
                let own = self.open.entry(service.clone()).or_insert(theirs);
                *own = own.merged(theirs);
                services.push(service);
            }
        }
        services
    }

    /// Keeps the outages of the previous process for [`resume`](Self::resume).
    pub(super) fn restore(&mut self, saved: SharedOutages) {
        self.saved = Some(SharedOutages { saved_at: saved.saved_at.or(Some(Millis(0))), ..saved });
    }

    /// Takes the outages of the running `peers`. If all of them have just started too, takes the latest saved
    /// ones instead: an earlier file may have an outage that has ended since.
    pub(super) fn resume(&mut self, now: Millis, peers: Vec<SharedOutages>) -> Resumption {
        let (mut taken, saved): (Vec<_>, Vec<_>) =
            peers.into_iter().partition(|peer| peer.saved_at.is_none());
        let mut reported = Vec::new();
        if let Some(own) = self.saved.take() {
            self.followed_since = now;
            let latest = saved.into_iter().chain([own]).max_by_key(|one| one.saved_at).unwrap_or_default();
            // A member that has run throughout has sent the recoveries.
            if taken.iter().all(|peer| Some(peer.followed_since) > latest.saved_at) {
                let open = latest.open.iter().filter(|(_, outage)| outage.report != OutageReport::Nothing);
                reported = open.map(|(service, _)| service.clone()).collect();
            }
            if taken.is_empty() {
                taken.push(latest);
            }
        }
        let adopted = taken.into_iter().flat_map(|shared| self.adopt(shared)).collect();
        Resumption { adopted, reported }
    }

    /// Returns what another member gets.
    pub(super) fn share(&self) -> SharedOutages {
        let mut shared = self.saved.clone().unwrap_or_else(|| self.list());
        shared.open.truncate(MAX_SHARED);
        shared.deleted.truncate(MAX_SHARED);
        shared
    }

    /// Returns what the next process gets.
    pub(super) fn save(&self) -> SharedOutages {
        self.saved.clone().unwrap_or_else(|| SharedOutages { saved_at: Some(self.current_at), ..self.list() })
    }

    fn list(&self) -> SharedOutages {
        let mut open: Vec<_> = self.open.iter().map(|(service, outage)| (service.clone(), *outage)).collect();
        let start = |outage: &ServiceOutage| Reverse(outage.emptied_at.unwrap_or(outage.since));
        open.sort_unstable_by(|one, other| (start(&one.1), &one.0).cmp(&(start(&other.1), &other.0)));
        let mut deleted: Vec<_> =
            self.deleted.iter().map(|(namespace, at)| (namespace.clone(), *at)).collect();
        deleted.sort_unstable();
        SharedOutages { open, deleted, saved_at: None, followed_since: self.followed_since }
    }

    /// Returns the services whose grace has ended after `start`, and by `now`.
    pub(super) fn overdue(&self, start: Millis, now: Millis) -> Vec<ServiceKey> {
        let overdue =
            self.open.iter().filter(|(_, outage)| start < outage.grace_end && outage.grace_end <= now);
        overdue.map(|(service, _)| service.clone()).collect()
    }

    /// Follows the row of a service. Its observation may miss a retirement that a deletion follows at once.
    pub(super) fn follow_row(&mut self, service: &ServiceKey, retirement: Option<Retirement>) {
        let Some(outage) = self.open.get_mut(service) else { return };
        outage.retired_by = retirement.and_then(|retirement| retirement.deadline);
        if outage
            .emptied_at
            .zip(outage.retired_by)
            .is_some_and(|(emptied_at, deadline)| emptied_at <= deadline)
        {
            outage.outcome = Some(OutageOutcome::Retired);
        }
    }

    pub(super) fn has_any_in(&self, namespace: &str) -> bool {
        self.open.keys().any(|service| service.namespace() == namespace)
    }

    pub(super) fn is_deleted(&self, service: &ServiceKey) -> bool {
        self.deleted.contains_key(service.namespace())
    }

    pub(super) fn delete_namespace(&mut self, now: Millis, namespace: &str) {
        self.open.retain(|service, _| service.namespace() != namespace);
        self.lost_copies.retain(|service, _| service.namespace() != namespace);
        self.deleted.insert(namespace.into(), now);
    }

    pub(super) fn create_namespace(&mut self, namespace: &str) {
        self.deleted.remove(namespace);
    }

    pub(super) fn expire(&mut self, now: Millis) {
        self.deleted.retain(|_, at| now.since(*at) < NAMESPACE_GRACE);
        self.open.retain(|_, outage| outage.emptied_at.is_none_or(|at| now.since(at) < EMPTY_LIFETIME));
        self.lost_copies.retain(|_, loss| now.since(loss.at) < EMPTY_LIFETIME);
        if self.open.len() > MAX_EMPTY_SERVICES {
            let empty = self.open.iter().filter_map(|(key, outage)| Some((outage.emptied_at?, key.clone())));
            let mut empty: Vec<_> = empty.collect();
            empty.sort_unstable();
            for (_, service) in empty.iter().rev().skip(MAX_EMPTY_SERVICES) {
                self.open.remove(service);
            }
        }
        self.open.shrink_to_fit();
    }

    pub(super) fn shift(&mut self, offset: i64) {
        self.open.values_mut().for_each(|outage| outage.shift(offset));
        let times = self.deleted.values_mut().chain([&mut self.followed_since, &mut self.current_at]);
        let times = times.chain(self.lost_copies.values_mut().map(|loss| &mut loss.at));
        times.for_each(|time| *time = time.shifted(offset));
    }

    pub(super) fn states(&self, now: Millis, is_current: bool) -> ServiceStates {
        let mut outages = self.clone();
        if let Some(saved) = outages.saved.take() {
            outages.adopt(saved);
        }
        ServiceStates { now, outages, is_current }
    }
}

/// A copy of a member's outages, from which the states of services are decided.
#[derive(Debug)]
pub struct ServiceStates {
    now: Millis,
    outages: ServiceOutages,
    is_current: bool,
}

impl ServiceStates {
    /// Returns the state of a service.
    pub fn of(&self, service: &ServiceSnapshot, is_subscribed: bool) -> ServiceState {
        let counts = HealthCounts::of(&service.instances);
        match self.outages.state(self.now, &service.key, counts, is_subscribed, self.is_current) {
            ServiceState::Idle if is_subscribed && self.copies_lost_at(&service.key).is_some() => {
                ServiceState::Down
            }
            state => state,
        }
    }

    /// Returns since when a service without instances here has had no copy from another site either.
    pub fn copies_lost_at(&self, service: &ServiceKey) -> Option<Millis> {
        self.outages.lost_copies.get(service).map(|loss| loss.at)
    }

    /// Returns whether this member's data is current. If not, every state is unknown.
    pub const fn is_current(&self) -> bool {
        self.is_current
    }

    /// Returns the open outage of a service, unless it may be empty.
    pub fn outage(&self, service: &ServiceKey) -> Option<&ServiceOutage> {
        self.outages.open.get(service).filter(|outage| !outage.is_retired())
    }

    /// Returns the services that have an open outage, or have lost their last copy. The registry may have
    /// removed them.
    pub fn in_outage(&self) -> impl Iterator<Item = &ServiceKey> {
        let ServiceOutages { open, lost_copies, .. } = &self.outages;
        open.keys().chain(lost_copies.keys().filter(|service| !open.contains_key(*service)))
    }

    /// Returns an empty snapshot for a service that the registry has removed, if it is
    /// [in an outage](Self::in_outage).
    pub fn removed(&self, service: &ServiceKey) -> Option<ServiceSnapshot> {
        let ephemeral = self.outage(service).map(|outage| outage.is_ephemeral);
        let ephemeral = ephemeral.or_else(|| self.copies_lost_at(service).map(|_| true))?;
        Some(ServiceSnapshot { ephemeral, ..ServiceSnapshot::empty(service.clone(), 0) })
    }
}

#[cfg(test)]
mod tests;
