//! Merges the current services with the members' histories and the durable health log.

use super::flapping::flapping_instances;
use crate::access::audit::{AuditEntry, instance_resource};
use crate::base::hash::HashMap;
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::events::{
    HealthHistory, InstanceAddress, InstanceOutage, LOSS_LIFETIME, Reason, ServiceStates, SharedOutages,
};
use crate::model::instance::Cause;
use crate::model::listed::Listed;
use crate::naming::{ServiceSnapshot, ServiceState, SubscribedApplications};
use crate::verdicts::concern::Concern;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

/// Maximum number of outages in a [`Recollection`], and of flapping instances.
const MAX_RECALLED: usize = 2_000;

/// The troubles of all services at one time.
#[derive(Debug, Default)]
pub struct Situation {
    /// Time since the Unix epoch.
    pub now: Millis,
    /// Includes the services that were removed after losing their instances.
    pub services: ServiceMap<ServiceSituation>,
    /// The start of the longest history. Earlier losses are unknown.
    pub recorded_since: Millis,
    /// Whether a history is missing, or has exceeded a limit.
    pub is_partial: bool,
    /// The number of members that were asked for their subscribers.
    pub members: usize,
}

/// The troubles of one service.
#[derive(Debug)]
pub struct ServiceSituation {
    /// Its current instances.
    pub snapshot: Arc<ServiceSnapshot>,
    /// `Unknown` unless it has failures or losses, and [`Situation::decide_states`] has run.
    pub state: ServiceState,
    /// Sorted by address.
    pub outages: Vec<InstanceOutage>,
    /// The losses that an earlier arrival seems to replace. They are not among `outages`.
    pub replaced: Vec<InstanceOutage>,
    /// Its flapping instances.
    pub flapping: BTreeMap<InstanceAddress, Concern>,
    /// The concerns that the probing members report.
    pub check_concerns: Vec<Concern>,
    /// One item for each member that has reported its subscribers.
    pub consumers: Vec<SubscribedApplications>,
}

/// The part of a member's history that a member with a shorter one lacks.
#[derive(Debug, Serialize, Deserialize)]
pub struct Recollection {
    recorded_since: Millis,
    is_partial: bool,
    outages: Vec<InstanceOutage>,
    flapping: Vec<(ServiceKey, InstanceAddress, Concern)>,
    /// Only on request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "lapses")]
    pub service_outages: Option<SharedOutages>,
}

/// The latest entry of the health log for each instance; `None` if it is a recovery.
#[derive(Debug, Default)]
pub struct LoggedFailures(HashMap<Box<str>, Option<(Millis, Reason)>>);

impl Recollection {
    /// Returns its lost instances.
    pub fn into_losses(self) -> impl Iterator<Item = InstanceOutage> {
        self.outages.into_iter().filter(|outage| outage.is_lost)
    }
}

impl LoggedFailures {
    /// Adds an entry that is older than all earlier ones.
    pub fn add_older(&mut self, entry: &AuditEntry) {
        for change in &entry.changes {
            if let Some((healthy, reason)) = Reason::of_transition(change) {
                self.0.entry(change.resource.clone()).or_insert((!healthy).then_some((entry.at, reason)));
            }
        }
    }
}

impl ServiceSituation {
    fn new(snapshot: Arc<ServiceSnapshot>) -> Self {
        Self {
            snapshot,
            state: ServiceState::Unknown,
            outages: Vec::new(),
            replaced: Vec::new(),
            flapping: BTreeMap::new(),
            check_concerns: Vec::new(),
            consumers: Vec::new(),
        }
    }

    /// Returns one concern of each kind that its instances have.
    pub fn concerns(&self) -> Vec<Concern> {
        let mut all = Vec::new();
        self.check_concerns.iter().chain(self.flapping.values()).for_each(|one| one.clone().add_to(&mut all));
        all
    }

    /// Returns whether it can be part of an incident.
    pub const fn has_failures_or_losses(&self) -> bool {
        !self.outages.is_empty() || !self.replaced.is_empty()
    }

    pub(super) fn working(&self) -> impl Iterator<Item = &Listed> {
        self.snapshot.instances.iter().filter(|one| one.is_in_service() && one.health().is_presumed_working())
    }

    fn listed(&self, address: &InstanceAddress) -> Option<&Listed> {
        self.snapshot.find(&address.ip, address.port, &address.cluster)
    }

    fn position(&self, address: &InstanceAddress) -> Option<usize> {
        self.outages.binary_search_by(|outage| outage.address.cmp(address)).ok()
    }

    fn read_failures<H: Deref<Target = HealthHistory>>(&mut self, now: Millis, history: &impl Fn() -> H) {
        let key = &self.snapshot.key;
        let failing =
            self.snapshot.instances.iter().filter(|one| one.is_in_service() && one.health().is_failure());
        self.outages = failing.map(|instance| history().instance_outage(now, key, instance)).collect();
        if self.outages.is_empty() {
            return;
        }
        for transition in history().transitions(key) {
            if let Some(index) = transition.instance.as_ref().and_then(|address| self.position(address)) {
                transition.explain(&mut self.outages[index]);
            }
        }
    }

    fn add_replaced(&mut self, mut losses: Vec<InstanceOutage>) {
        losses.append(&mut self.replaced);
        losses.retain(|one| self.listed(&one.address).is_none() && self.position(&one.address).is_none());
        losses.sort_by(|a, b| a.address.cmp(&b.address));
        losses.dedup_by(|a, b| a.address == b.address);
        self.replaced = losses;
    }

    fn add_flapping(&mut self, address: InstanceAddress, concern: Concern) {
        let is_in_use =
            self.listed(&address).is_some_and(|one| one.enabled) || self.position(&address).is_some();
        if is_in_use && self.flapping.get(&address).is_none_or(|known| known.failures < concern.failures) {
            self.flapping.insert(address, concern);
        }
    }
}

impl Situation {
    /// Reads this member's history. It calls `history` for each small part, so that a lock is held briefly.
    pub fn observe<H: Deref<Target = HealthHistory>>(
        now: Millis,
        services: impl IntoIterator<Item = Arc<ServiceSnapshot>>,
        history: impl Fn() -> H,
    ) -> Self {
        let recorded_since = history().recorded_since().unwrap_or(now);
        let is_partial = !history().has_all_losses();
        let mut situation = Self { now, recorded_since, is_partial, ..Self::default() };
        for snapshot in services {
            let mut service = ServiceSituation::new(snapshot);
            service.read_failures(now, &history);
            situation.services.insert(service.snapshot.key.clone(), service);
        }
        let losses: Vec<_> = history().losses().cloned().collect();
        situation.add_outages(losses.into_iter().map(Arc::unwrap_or_clone));
        for (key, service) in &mut situation.services {
            let flapping = flapping_instances(now, &history(), key);
            flapping.into_iter().for_each(|(address, concern)| service.add_flapping(address, concern));
        }
        situation
    }

    /// Decides the state of each service that can be part of an incident. Call it after the last merge.
    pub fn decide_states(&mut self, states: &ServiceStates, is_subscribed: impl Fn(&ServiceKey) -> bool) {
        for (key, service) in self.services.iter_mut().filter(|(_, one)| one.has_failures_or_losses()) {
            service.state = states.of(&service.snapshot, is_subscribed(key));
        }
    }

    /// Returns all outages.
    pub fn outages(&self) -> impl Iterator<Item = &InstanceOutage> {
        self.services.values().flat_map(|service| &service.outages)
    }

    /// Returns the start of the histories, as long as a loss from before it would still be shown.
    pub fn losses_known_since(&self) -> Option<Millis> {
        (self.now.since(self.recorded_since) < LOSS_LIFETIME).then_some(self.recorded_since)
    }

    /// Returns the troubles that began `before` another member's history did.
    pub fn recall(&self, before: Millis) -> Recollection {
        let mut outages: Vec<_> = self.outages().filter(|outage| outage.since < before).collect();
        // The health log has the failed checks too.
        outages.sort_by_key(|outage| (!outage.is_lost, outage.cause == Cause::Check, outage.since));
        let flapping = self.services.iter().flat_map(|(key, service)| {
            let earlier = service.flapping.iter().filter(move |(_, concern)| concern.since < before);
            earlier.map(|(address, concern)| (key.clone(), address.clone(), concern.clone()))
        });
        let replaced = self.services.values().flat_map(|one| &one.replaced).filter(|one| one.since < before);
        Recollection {
            recorded_since: self.recorded_since,
            is_partial: self.is_partial || outages.get(MAX_RECALLED).is_some_and(|outage| outage.is_lost),
            outages: outages.into_iter().chain(replaced).take(MAX_RECALLED).cloned().collect(),
            flapping: flapping.take(MAX_RECALLED).collect(),
            service_outages: None,
        }
    }

    /// Adds the history of another member. The local state decides which instances are listed and healthy.
    pub fn merge(&mut self, other: Recollection) {
        self.recorded_since = self.recorded_since.min(other.recorded_since);
        self.is_partial |= other.is_partial;
        self.add_outages(other.outages);
        for (key, address, concern) in other.flapping {
            if let Some(service) = self.services.get_mut(&key) {
                service.add_flapping(address, concern);
            }
        }
    }

    /// Takes the start of each failure that no member has observed from the health log.
    pub fn date_failures(&mut self, log: &LoggedFailures) {
        let outages = self.services.values_mut().flat_map(|service| &mut service.outages);
        for outage in outages.filter(|outage| !outage.is_exact && outage.cause != Cause::Heartbeat) {
            let address = format!("{}:{}", outage.address.ip, outage.address.port);
            if let Some(Some((at, reason))) = log.0.get(&instance_resource(&outage.service, &address)) {
                outage.since = outage.since.min(*at);
                outage.is_exact = true;
                outage.cause = Cause::Check;
                outage.reason = Some(reason.clone());
            }
        }
    }

    fn add_outages(&mut self, outages: impl IntoIterator<Item = InstanceOutage>) {
        let mut by_service = ServiceMap::<Vec<InstanceOutage>>::default();
        for outage in outages {
            by_service.entry(outage.service.clone()).or_default().push(outage);
        }
        for (key, outages) in by_service {
            let removed = || ServiceSituation::new(Arc::new(ServiceSnapshot::empty(key.clone(), 0)));
            let service = self.services.entry(key.clone()).or_insert_with(removed);
            let mut losses = Vec::new();
            let mut replaced = Vec::new();
            for outage in outages {
                if outage.is_replaced {
                    replaced.push(outage);
                } else if let Some(index) = service.position(&outage.address) {
                    let known = &mut service.outages[index];
                    if outage.since < known.since {
                        *known = InstanceOutage { is_lost: known.is_lost, ..outage };
                    }
                } else if outage.is_lost && service.listed(&outage.address).is_none() {
                    losses.push(outage);
                }
            }
            service.outages.extend(losses);
            service.outages.sort_by(|a, b| a.address.cmp(&b.address));
            service.add_replaced(replaced);
        }
    }
}
