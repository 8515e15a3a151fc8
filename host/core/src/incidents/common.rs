//! Finds the traits that failed instances share and working ones do not.
//!
//! Evidence is counted in *processes*, distinct `ip:port`, because one provider may register many services.

use super::incident::{CommonTraits, MAX_LISTED};
use super::situation::ServiceSituation;
use super::traits::{Trait, TraitId, TraitMap, TraitTable};
use crate::base::hash::{HashMap, HashSet};
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::events::InstanceOutage;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ptr;

/// A trait that working instances have too stands out only if chance explains it less often than this.
const MAX_CHANCE: f64 = 0.001;
/// A host is dead if it has this many failed instances for each working one, which may just be unchecked.
pub(super) const DEAD_HOST_RATIO: usize = 4;
/// The number of processes on dead hosts that is taken for no deployment.
pub(super) const MIN_HOST_PROCESSES: usize = 3;
/// A trait is exclusive if this many failed instances have it for each working one.
const EXCLUSIVE_RATIO: usize = 10;
const MAX_METADATA_PAIRS: usize = 3;

pub(super) fn processes(outages: &[&InstanceOutage]) -> usize {
    outages.iter().map(|one| (&one.address.ip, one.address.port)).collect::<HashSet<_>>().len()
}

/// Returns whether `part` is at least four fifths of `whole`.
const fn is_most(part: usize, whole: usize) -> bool {
    part * 5 >= whole * 4
}

/// Returns the probability that `draws` random instances all are among `part` of `whole`.
fn chance(part: usize, whole: usize, draws: usize) -> f64 {
    (part as f64 / whole as f64).powf(draws as f64)
}

/// Returns an upper bound of the probability that random failures at `rate` hit so many instances of a set,
/// and spare so few.
fn tail_bound(rate: f64, hit: usize, spared: usize) -> f64 {
    let log_combinations: f64 = (1..=spared).map(|index| ((hit + index) as f64 / index as f64).ln()).sum();
    (log_combinations + hit as f64 * rate.ln()).exp()
}

/// The working instances of a service that has outages.
#[derive(Default)]
struct Survivors {
    count: usize,
    by_trait: TraitMap<usize>,
}

/// The working instances that a reader may see.
#[derive(Default)]
pub(super) struct Baseline<'a> {
    total: usize,
    by_host: HashMap<&'a str, usize>,
    survivors: ServiceMap<Survivors>,
    traits: TraitTable<'a>,
    outage_traits: HashMap<*const InstanceOutage, Box<[TraitId]>>,
}

impl<'a> Baseline<'a> {
    pub(super) fn new(services: &[&'a ServiceSituation]) -> Self {
        let mut baseline = Self::default();
        services.iter().for_each(|service| baseline.add(service));
        baseline
    }

    fn add(&mut self, service: &'a ServiceSituation) {
        let mut survivors = service.has_failures_or_losses().then(Survivors::default);
        for instance in service.working() {
            self.total += 1;
            *self.by_host.entry(&instance.ip).or_default() += 1;
            if let Some(Survivors { count, by_trait }) = &mut survivors {
                *count += 1;
                let traits = self.traits.add(&instance.cluster, &instance.metadata);
                if by_trait.is_empty() {
                    by_trait.reserve(traits.len());
                }
                traits.iter().for_each(|id| *by_trait.entry(*id).or_default() += 1);
            }
        }
        self.survivors.extend(survivors.map(|survivors| (service.snapshot.key.clone(), survivors)));
        for outage in service.outages.iter().chain(&service.replaced) {
            let traits = self.traits.add(&outage.address.cluster, &outage.metadata);
            self.outage_traits.insert(ptr::from_ref(outage), traits.into());
        }
    }

    /// Returns the traits of an outage of one of the services.
    fn traits_of(&self, outage: &'a InstanceOutage) -> &[TraitId] {
        self.outage_traits.get(&ptr::from_ref(outage)).map_or(&[], |traits| traits)
    }

    /// Returns the number of working instances of a service that has outages.
    pub(super) fn working(&self, service: &ServiceKey) -> usize {
        self.survivors.get(service).map_or(0, |survivors| survivors.count)
    }

    /// Removes and returns the largest part of `outages` that has something in common; it may be empty.
    pub(super) fn take_largest_part(&self, outages: &mut Vec<&'a InstanceOutage>) -> Vec<&'a InstanceOutage> {
        let hosts = self.dead_hosts(outages);
        let is_on_hosts = |outage: &InstanceOutage| hosts.contains(outage.address.ip.as_str());
        let on_hosts = outages.iter().filter(|outage| is_on_hosts(outage)).count();
        // Hosts say more than their zone, which may also have a few unrelated failures.
        let best = self.notable_traits(outages).into_iter().next();
        let wider = best.filter(|(_, count)| !is_most(on_hosts, *count));
        let belongs = |outage: &mut &'a InstanceOutage| match wider {
            Some((wanted, _)) => self.traits_of(outage).contains(&wanted),
            None => is_on_hosts(outage),
        };
        outages.extract_if(.., belongs).collect()
    }

    /// Returns the traits of all `outages` that stand out.
    pub(super) fn common_traits(&self, outages: &[&'a InstanceOutage]) -> CommonTraits {
        let mut common = CommonTraits::default();
        let hosts = self.dead_hosts(outages);
        if outages.iter().all(|outage| hosts.contains(outage.address.ip.as_str())) {
            common.host_count = hosts.len();
            common.hosts = hosts.into_iter().take(MAX_LISTED).map(str::to_owned).collect();
        }
        for (one, _) in self.notable_traits(outages).into_iter().filter(|(_, all)| *all == outages.len()) {
            match self.traits.get(one) {
                Trait::Cluster(name) => common.cluster = Some(name.to_owned()),
                Trait::Metadata(key, value) if common.metadata.len() < MAX_METADATA_PAIRS => {
                    common.metadata.insert(key.to_owned(), value.to_owned());
                }
                Trait::Metadata(..) => {}
            }
        }
        common
    }

    fn dead_hosts(&self, outages: &[&'a InstanceOutage]) -> BTreeSet<&'a str> {
        let mut hosts = BTreeMap::<&str, Vec<&InstanceOutage>>::new();
        for outage in outages {
            hosts.entry(&outage.address.ip).or_default().push(outage);
        }
        hosts.retain(|host, down| self.by_host.get(host).unwrap_or(&0) * DEAD_HOST_RATIO <= down.len());
        let covered: usize = hosts.values().map(Vec::len).sum();
        let limit = MAX_CHANCE / (self.by_host.len() + hosts.len()) as f64;
        // Where a process has its own address, as in Kubernetes, a dead host says nothing.
        let mut unshared: Vec<_> = hosts.extract_if(.., |_, down| processes(down) == 1).collect();
        let on_shared: Vec<_> = hosts.values().flatten().copied().collect();
        let are_shared = processes(&on_shared) > unshared.len();
        let are_few = hosts.len() <= self.by_host.len();
        if !(are_shared && are_few && is_most(covered, outages.len())) {
            // Widespread failures empty some hosts by chance.
            let all = outages.len() + self.total;
            hosts.retain(|_, down| chance(outages.len(), all, processes(down)) < limit);
        } else if !unshared.is_empty()
            && let Some(&(wanted, _)) = self.notable_traits(&on_shared).first()
        {
            // Such an address counts only with the trait of the shared hosts, such as their zone.
            unshared.retain(|(_, down)| down.iter().all(|outage| self.traits_of(outage).contains(&wanted)));
            hosts.extend(unshared);
        }
        hosts.into_keys().collect()
    }

    /// Returns the traits that stand out, with their numbers of outages, most first. They are compared within
    /// the affected services: otherwise, any trait of those services would stand out.
    fn notable_traits(&self, outages: &[&'a InstanceOutage]) -> Vec<(TraitId, usize)> {
        let mut candidates = TraitMap::<(Vec<&InstanceOutage>, usize)>::default();
        for outage in outages {
            self.traits_of(outage).iter().for_each(|one| candidates.entry(*one).or_default().0.push(outage));
        }
        candidates.retain(|_, (down, _)| down.len() > 1);
        let services: HashSet<_> = outages.iter().map(|outage| &outage.service).collect();
        let mut peers = 0;
        for Survivors { count, by_trait } in services.into_iter().filter_map(|key| self.survivors.get(key)) {
            peers += count;
            // Walking the smaller map keeps this linear, for many services and for one large one.
            let shared: Vec<_> = if by_trait.len() < candidates.len() {
                by_trait.iter().collect()
            } else {
                candidates.keys().filter_map(|one| by_trait.get_key_value(one)).collect()
            };
            for (one, count) in shared {
                candidates.entry(*one).and_modify(|(_, working)| *working += count);
            }
        }
        let stands_out = |down: &[&InstanceOutage], working: usize| {
            if working * 2 > peers {
                return false;
            }
            let comparable: Vec<_> =
                down.iter().copied().filter(|outage| self.working(&outage.service) > 0).collect();
            if comparable.len() * 2 < down.len() {
                return false;
            }
            let evidence = processes(&comparable);
            let needed = if down.len() == outages.len() { 2 } else { 3 };
            let is_exclusive = working * EXCLUSIVE_RATIO <= down.len();
            let is_improbable = chance(working + down.len(), peers + outages.len(), evidence) < MAX_CHANCE;
            if is_most(down.len(), outages.len()) {
                return evidence >= needed && (is_exclusive || is_improbable);
            }
            // If few instances survive, they lack some traits by chance.
            let failure_rate = outages.len() as f64 / (peers + outages.len()) as f64;
            evidence >= needed && is_exclusive && tail_bound(failure_rate, evidence, working) < MAX_CHANCE
        };
        let notable = candidates.into_iter().filter(|(_, (down, working))| stands_out(down, *working));
        let mut notable: Vec<_> = notable.map(|(one, (down, _))| (one, down.len())).collect();
        notable.sort_by_key(|(one, count)| (Reverse(*count), self.traits.get(*one)));
        notable
    }
}
