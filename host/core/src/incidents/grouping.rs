//! Groups outages by their start and their traits, and leaves out those that a deployment explains.

use super::changes::ChangeSearch;
use super::common::{Baseline, MIN_HOST_PROCESSES, processes};
use super::incident::{AffectedService, Consumers, Incident, MAX_LISTED, count_causes};
use super::replaced::crashes;
use super::situation::{ServiceSituation, Situation};
use crate::base::ids::{ServiceKey, ServiceKeySet, ServiceMap};
use crate::base::time::Millis;
use crate::cluster::owner::hash;
use crate::events::InstanceOutage;
use crate::model::instance::Cause;
use crate::naming::ServiceState;
use crate::verdicts::check_state::STARTUP_PERIOD;
use crate::views::sites::CallDestination;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Outages begin together while they follow each other within this time. Checks, heartbeats and connections
/// take different times to notice the same fault.
const MAX_GAP: Millis = Millis::from_secs(60);
/// The same within one service, in which a bad version spreads at the pace of its deployment.
const MAX_SERVICE_GAP: Millis = Millis::from_secs(600);
/// Time that a deployment gets to replace an instance, or to warm one up.
const SETTLING_TIME: Millis = STARTUP_PERIOD;
/// The number of processes in one service cluster that is taken for no deployment.
const MIN_CLUSTER_PROCESSES: usize = 10;
/// Maximum number of parts with common traits among outages that begin together.
const MAX_PARTS: usize = 8;

/// The incidents that one reader sees.
#[derive(Debug, Default)]
pub struct Grouping {
    /// Those with a service that is down come first, then the largest. Each has all its services.
    /// Their preceding changes have yet to be searched.
    pub incidents: Vec<(Incident, BTreeSet<ServiceKey>)>,
    /// The ids of each service's incidents.
    pub ids: ServiceMap<Vec<String>>,
    /// The number of losses of each service that count although they seemed to be replaced.
    pub further_losses: ServiceMap<usize>,
}

/// Returns the incidents of the visible services. No other service affects the result.
pub fn group(situation: &Situation, is_visible: impl Fn(&ServiceKey) -> bool) -> Grouping {
    let services: Vec<_> = situation.services.values().filter(|one| is_visible(&one.snapshot.key)).collect();
    let grouper = Grouper::new(situation, &services);
    let mut outages: Vec<_> = services.iter().flat_map(|service| grouper.steady_outages(service)).collect();
    let mut further_losses = ServiceMap::<usize>::default();
    for loss in crashes(&services, MAX_GAP) {
        *further_losses.entry(loss.service.clone()).or_default() += 1;
        outages.push(loss);
    }
    outages.sort_by_key(|outage| (outage.since, &outage.service, &outage.address));
    let waves = outages.chunk_by(|a, b| b.since.since(a.since) <= MAX_GAP);
    let parts = join_within_services(waves.flat_map(|wave| grouper.split(wave)));
    let mut incidents: Vec<_> = parts.iter().filter_map(|part| grouper.describe(part)).collect();
    incidents.sort_by_key(|(one, _)| Reverse((one.services_down, one.instances, one.since)));
    let mut ids = ServiceMap::<Vec<String>>::default();
    for (incident, services) in &incidents {
        services.iter().for_each(|key| ids.entry(key.clone()).or_default().push(incident.id.clone()));
    }
    Grouping { incidents, ids, further_losses }
}

/// Joins successive parts that concern only the same service.
fn join_within_services<'a>(
    parts: impl Iterator<Item = Vec<&'a InstanceOutage>>,
) -> Vec<Vec<&'a InstanceOutage>> {
    let mut joined: Vec<Vec<&InstanceOutage>> = Vec::new();
    let mut latest = BTreeMap::<&ServiceKey, usize>::new();
    for part in parts {
        let Some(&first) = part.first() else { continue };
        if part.iter().all(|outage| outage.service == first.service) {
            let precedes = |last: &&InstanceOutage| {
                let gap = first.since.since(last.since);
                MAX_GAP < gap && gap <= MAX_SERVICE_GAP
            };
            if let Some(&index) = latest.get(&first.service)
                && joined[index].last().is_some_and(precedes)
            {
                joined[index].extend(part);
                continue;
            }
            latest.insert(&first.service, joined.len());
        }
        joined.push(part);
    }
    joined
}

struct Grouper<'a> {
    situation: &'a Situation,
    baseline: Baseline<'a>,
    /// The services that are short of more than half of their instances.
    depleted: ServiceKeySet,
}

impl<'a> Grouper<'a> {
    fn new(situation: &'a Situation, services: &[&'a ServiceSituation]) -> Self {
        let baseline = Baseline::new(services);
        let depleted = services.iter().filter(|service| {
            let missing = service.outages.iter().filter(|outage| !outage.is_expected);
            missing.count() > baseline.working(&service.snapshot.key)
        });
        let depleted = depleted.map(|service| service.snapshot.key.clone()).collect();
        Self { situation, baseline, depleted }
    }

    fn has_lasted(&self, outage: &InstanceOutage) -> bool {
        self.situation.now.since(outage.since) >= SETTLING_TIME
    }

    /// Leaves out flapping instances, each of whose failures would be a new incident, while another works.
    fn steady_outages(&self, service: &'a ServiceSituation) -> impl Iterator<Item = &'a InstanceOutage> {
        let outages = service.outages.iter();
        let is_down = service.state == ServiceState::Down;
        outages.filter(move |one| {
            is_down || self.has_lasted(one) || !service.flapping.contains_key(&one.address)
        })
    }

    /// Returns whether no deployment explains an outage. Many providers exit without deregistering.
    fn is_certain(&self, outage: &InstanceOutage) -> bool {
        let may_have_exited = outage.is_lost || outage.cause == Cause::Heartbeat;
        let is_alarming = !may_have_exited || self.depleted.contains(&outage.service);
        self.has_lasted(outage) || (is_alarming && !outage.is_expected)
    }

    fn is_incident(&self, part: &[&'a InstanceOutage]) -> bool {
        if part.iter().any(|outage| self.is_certain(outage)) {
            return true;
        }
        let unexpected: Vec<_> = part.iter().copied().filter(|outage| !outage.is_expected).collect();
        let common = self.baseline.common_traits(part);
        (common.host_count > 0 && processes(&unexpected) >= MIN_HOST_PROCESSES)
            || (common.cluster.is_some() && processes(&unexpected) >= MIN_CLUSTER_PROCESSES)
    }

    /// Splits outages that began together into incidents, some of which may be empty.
    fn split(&self, wave: &[&'a InstanceOutage]) -> Vec<Vec<&'a InstanceOutage>> {
        let mut rest = wave.to_vec();
        let mut parts = self.take_parts(&mut rest);
        let certain = rest.iter().filter(|outage| self.is_certain(outage));
        let affected: ServiceKeySet = certain.map(|outage| outage.service.clone()).collect();
        parts.push(rest.extract_if(.., |outage| affected.contains(&outage.service)).collect());
        // Those may have hidden what the others have in common.
        parts.extend(self.take_parts(&mut rest));
        parts
    }

    fn take_parts(&self, outages: &mut Vec<&'a InstanceOutage>) -> Vec<Vec<&'a InstanceOutage>> {
        let parts = std::iter::repeat_with(|| self.baseline.take_largest_part(outages)).take(MAX_PARTS);
        parts.take_while(|part| !part.is_empty()).filter(|part| self.is_incident(part)).collect()
    }

    fn describe(&self, outages: &[&'a InstanceOutage]) -> Option<(Incident, BTreeSet<ServiceKey>)> {
        let first = outages.first()?;
        // Unlike the times, this is the same on every member.
        let (key, address) = outages.iter().map(|outage| (&outage.service, &outage.address)).min()?;
        let name = format!("{key} {}:{}:{}", address.ip, address.port, address.cluster);
        let mut counts = BTreeMap::<&ServiceKey, usize>::new();
        outages.iter().for_each(|outage| *counts.entry(&outage.service).or_default() += 1);
        let state = |key| self.situation.services.get(key).map_or(ServiceState::Unknown, |one| one.state);
        let rank = |(&key, &down): (&&'a ServiceKey, &usize)| {
            let is_up = state(key) != ServiceState::Down;
            (is_up, if is_up { self.baseline.working(key) } else { 0 }, Reverse(down), key)
        };
        let mut services: Vec<_> = counts.iter().map(rank).collect();
        services.sort();
        let listed =
            services.iter().take(MAX_LISTED).map(|&(_, healthy, Reverse(down), key)| AffectedService {
                namespace_id: key.namespace().to_owned(),
                group_name: key.group().to_owned(),
                service_name: key.name().to_owned(),
                state: Some(state(key)),
                empty: self.situation.services.get(key).is_none_or(|one| one.snapshot.is_out_of_service()),
                down,
                healthy,
                fallback_sites: (self.situation.services.get(key))
                    .and_then(|one| CallDestination::of(&one.snapshot))
                    .filter(|to| to.only_clusters.is_empty() && to.except_clusters.is_empty())
                    .map(|to| Vec::from_iter(to.sites))
                    .unwrap_or_default(),
            });
        let keys = counts.into_keys().cloned().collect();
        let incident = Incident {
            id: format!("{:016x}", hash(name.as_bytes())),
            since: first.since,
            last_failure: outages.last()?.since,
            since_exact: first.is_exact,
            at_least: self.situation.is_partial || first.since <= self.situation.recorded_since,
            instances: outages.len(),
            lost: outages.iter().filter(|outage| outage.is_lost).count(),
            services: listed.collect(),
            service_count: services.len(),
            services_down: services.iter().filter(|(is_up, ..)| !is_up).count(),
            common: self.baseline.common_traits(outages),
            causes: count_causes(outages.iter().copied()),
            consumers: self.consumers(&keys),
            before: ChangeSearch::default(),
        };
        Some((incident, keys))
    }

    fn consumers(&self, keys: &BTreeSet<ServiceKey>) -> Consumers {
        let services = || keys.iter().filter_map(|key| self.situation.services.get(key));
        let reports = || services().flat_map(|service| &service.consumers);
        let names: BTreeSet<_> = reports().flat_map(|report| &report.names).collect();
        Consumers {
            applications: names.iter().take(MAX_LISTED).map(ToString::to_string).collect(),
            application_count: names.len(),
            subscribers: reports().map(|report| report.subscribers).fold(0, usize::saturating_add),
            at_least: reports().any(|report| report.is_partial)
                || services().any(|service| service.consumers.len() < self.situation.members),
        }
    }
}
