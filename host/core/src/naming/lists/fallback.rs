//! Decides when a query gets the instances of other sites instead of the own instances.
//!
//! Site instances are never mixed with own instances, because that would hide a local outage. So they form a
//! list of their own, and the states of services and Distro do not see them.

use super::capacity::ClusterCapacity;
use super::query::{ClusterFilter, InstanceQuery, Protection};
use super::snapshot::ServiceSnapshot;
use super::snapshot::copies::{Fallback, MergedLists, Selection, SiteInstances};
use crate::base::time::Millis;
use crate::model::instance::Instance;
use crate::model::instance_list::InstanceList;
use crate::model::listed::Listed;
use crate::sites::SiteState;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The query of a subscriber to all service clusters.
pub const SUBSCRIBER_QUERY: InstanceQuery<'static> =
    InstanceQuery { clusters: "", healthy_only: false, enabled_only: true, protection: Protection::Off };

/// Why a query gets the instances of other sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FallbackReason {
    /// An evacuation covers the service.
    Evacuated,
    /// Some own instances work, but they are at or below the protection threshold.
    Threshold,
    /// No own instance works.
    Failing,
    /// No own instance is enabled and has a weight.
    NoInstance,
}

/// A site instance, and whether a query gets it.
#[derive(Clone, Copy, Debug)]
pub struct SiteInstance<'a> {
    /// Its site.
    pub site: &'a SiteInstances,
    /// The instance.
    pub instance: &'a Listed,
    /// Whether it is one of [`crate::sites::SiteService::last_resort`].
    pub is_last_resort: bool,
    /// Whether a subscriber to all service clusters gets it, before any filter.
    pub gets_calls: bool,
}

/// The drawbacks of a site's instances, worst first. Only sites with the same drawbacks share calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Drawbacks {
    is_last_resort: bool,
    is_silent: bool,
    /// The site has not been read since the own instances failed. A cut between the sites often causes both.
    is_unconfirmed: bool,
    is_late: bool,
    is_evacuated: bool,
}

impl Drawbacks {
    /// Returns whether such instances may replace own ones, of which some may be `working`.
    const fn can_replace(self, working: usize) -> bool {
        !self.is_last_resort
            && !self.is_silent
            && !self.is_unconfirmed
            && (working == 0 || !self.is_evacuated)
    }
}

impl Fallback {
    /// Groups the sites by their drawbacks, for own instances that have failed at `since`.
    fn rank(&self, since: Millis) -> BTreeMap<Drawbacks, Vec<usize>> {
        let mut ranks = BTreeMap::<_, Vec<_>>::new();
        for (index, (site, read_at)) in self.sites.iter().zip(&self.read_at).enumerate() {
            for is_last_resort in [false, true].into_iter().filter(|kind| !site.list(*kind).is_empty()) {
                let drawbacks = Drawbacks {
                    is_last_resort,
                    is_silent: site.is_silent(),
                    is_unconfirmed: *read_at < since,
                    is_late: site.state != SiteState::Current,
                    is_evacuated: site.copies.is_evacuated,
                };
                ranks.entry(drawbacks).or_default().push(index);
            }
        }
        ranks
    }
}

/// Returns whether `list` has this very copy. Equal site instances of two sites are not the same.
fn has_copy(list: &ServiceSnapshot, copy: &Listed) -> bool {
    list.instances.get(copy.sort_key()).is_some_and(|one| Arc::ptr_eq(one.rendered(), copy.rendered()))
}

impl ServiceSnapshot {
    /// Returns whether it has instances of other sites.
    pub fn has_site_instances(&self) -> bool {
        self.checks.fallback().is_some()
    }

    /// Returns whether it has own instances, or site instances.
    pub fn has_instances_anywhere(&self) -> bool {
        !self.instances.is_empty() || self.has_site_instances()
    }

    /// Returns `false` for a service that is listed only because other sites have it.
    pub fn exists_here(&self) -> bool {
        self.checks.fallback().is_none_or(|fallback| fallback.exists_here)
    }

    /// Returns whether its servers have roles. Another site's primary is no replacement.
    pub(crate) fn has_roles(&self) -> bool {
        self.has_single_primary() || self.instances.iter().any(Listed::has_role_facts)
    }

    /// Returns the snapshot that answers `query`: this one, or one of site instances.
    pub fn list_for(&self, query: &InstanceQuery<'_>) -> &Self {
        self.route(query).map_or(self, |(list, _)| list)
    }

    /// Returns whether `query` gets site instances.
    pub fn falls_back(&self, query: &InstanceQuery<'_>) -> bool {
        self.route(query).is_some()
    }

    /// Returns why `query` gets site instances, if it does.
    pub fn fallback_reason(&self, query: &InstanceQuery<'_>) -> Option<FallbackReason> {
        self.route(query).map(|(_, reason)| reason)
    }

    fn route(&self, query: &InstanceQuery<'_>) -> Option<(&Self, FallbackReason)> {
        let fallback = self.checks.fallback().filter(|_| query.enabled_only)?;
        let clusters = ClusterFilter::parse(query.clusters);
        let has_at_least = |list: &Self, count: usize| {
            list.instances.iter().filter(|one| clusters.contains(&one.cluster)).nth(count - 1).is_some()
        };
        if self.is_evacuated()
            && let Some(list) = self.evacuation_list().filter(|list| has_at_least(list, 1))
        {
            return Some((list, FallbackReason::Evacuated));
        }
        let ClusterCapacity { tally, failure } = fallback.capacity.of(&clusters);
        let failure = failure?;
        // In an evacuation, maintenance explains the failures better than a cut between the sites does.
        let is_expected = self.is_evacuated() && tally.working == 0;
        let replace = |since: Millis, working: usize| {
            let usable = fallback.rank(since).into_iter().filter(|(drawbacks, _)| {
                tally.in_service == 0
                    || drawbacks.can_replace(working)
                    || (is_expected && !drawbacks.is_last_resort)
            });
            let mut lists =
                usable.map(|(drawbacks, sites)| self.merged(fallback, (sites, drawbacks.is_last_resort)));
            lists.find(|list| has_at_least(list, working.max(1)))
        };
        if tally.in_service == 0 {
            return Some((replace(failure.since, 0)?, FallbackReason::NoInstance));
        }
        // Callers stay with copies that have sufficed throughout. A later move needs a later listing.
        let list = replace(failure.since, failure.most_working)
            .or_else(|| replace(failure.worsened_at, tally.working))?;
        Some((list, if tally.working == 0 { FallbackReason::Failing } else { FallbackReason::Threshold }))
    }

    /// Returns whether the own instances have failed, and a site that was responding has yet to be read.
    pub fn awaits_site_read(&self) -> bool {
        let Some(fallback) = self.checks.fallback() else { return false };
        let Some(failure) = fallback.capacity.of(&ClusterFilter::All).failure else { return false };
        let is_awaited = |site: &Drawbacks| site.is_unconfirmed && !site.is_late && !site.is_last_resort;
        fallback.rank(failure.worsened_at).keys().any(is_awaited)
    }

    /// Returns the site instances that take the calls in an evacuation.
    pub(in crate::naming) fn evacuation_list(&self) -> Option<&Self> {
        let fallback = self.checks.fallback()?;
        let is_target = |site: &SiteInstances| site.state == SiteState::Current && !site.copies.is_evacuated;
        let targets = fallback.sites.iter().enumerate().filter(|(_, site)| is_target(site));
        Some(self.merged(fallback, (targets.map(|(index, _)| index).collect(), false)))
    }

    fn is_hidden(&self, copy: &Instance) -> bool {
        self.instances.has_address(&copy.ip, copy.port)
    }

    fn merged<'a>(&self, fallback: &'a Fallback, selection: Selection) -> &'a Self {
        let mut cache = &fallback.lists;
        loop {
            let create = || (selection.clone(), self.merge(fallback, &selection), MergedLists::default());
            let (cached, list, next) = &**cache.0.get_or_init(|| Arc::new(create()));
            if *cached == selection {
                return list;
            }
            cache = next;
        }
    }

    fn merge(&self, fallback: &Fallback, (sites, is_last_resort): &Selection) -> Self {
        let lists: Vec<_> = sites.iter().map(|index| fallback.sites[*index].list(*is_last_resort)).collect();
        let instances = match lists[..] {
            _ if self.has_roles() => InstanceList::default(),
            [only] if self.instances.is_empty() => only.clone(),
            _ => {
                let all = lists.into_iter().flatten().filter(|copy| !self.is_hidden(copy));
                InstanceList::deduplicate(all.cloned().collect()).0
            }
        };
        Self { instances, ..Self::empty(self.key.clone(), self.revision) }
    }

    fn sites(&self) -> impl Iterator<Item = &SiteInstances> {
        self.checks.fallback().into_iter().flat_map(|fallback| &*fallback.sites)
    }

    /// Returns the working instances of one site, including those that an own instance hides.
    pub fn copies_from(&self, site: &str) -> Option<&InstanceList> {
        self.sites()
            .find(|one| one.site == site)
            .map(|one| &one.copies.working)
            .filter(|list| !list.is_empty())
    }

    /// Returns the site instances that no own instance hides, by site.
    pub fn site_instances(&self) -> impl Iterator<Item = SiteInstance<'_>> {
        let list = self.list_for(&SUBSCRIBER_QUERY);
        let lists = self.sites().flat_map(|site| [(site, false), (site, true)]);
        lists.flat_map(move |(site, is_last_resort)| {
            let visible = site.list(is_last_resort).iter().filter(move |copy| !self.is_hidden(copy));
            visible.map(move |instance| SiteInstance {
                site,
                instance,
                is_last_resort,
                gets_calls: has_copy(list, instance),
            })
        })
    }

    /// Returns the names of the sites that have an instance of these service clusters in `list`.
    pub(in crate::naming) fn sites_in(&self, list: &Self, clusters: &ClusterFilter<'_>) -> Vec<String> {
        let gets_calls = |copy: &Listed| clusters.contains(&copy.cluster) && has_copy(list, copy);
        let sites = self.sites().filter(|site| site.copies.instances().any(gets_calls));
        sites.map(|site| site.site.to_string()).collect()
    }

    /// Returns the names of the sites that take the calls of `query`.
    pub fn sites_for(&self, query: &InstanceQuery<'_>) -> Vec<String> {
        let sites = |(list, _)| self.sites_in(list, &ClusterFilter::parse(query.clusters));
        self.route(query).map(sites).unwrap_or_default()
    }

    /// Like [`Self::sites_for`], for a subscriber to all service clusters.
    pub fn fallback_sites(&self) -> Vec<String> {
        self.sites_for(&SUBSCRIBER_QUERY)
    }
}
