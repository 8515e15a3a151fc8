//! Decides when a query gets the instances of other sites instead of this site's instances, and from which
//! sites.
//!
//! A *site* is another, independent cluster. A *listing* is a site's answer when this cluster reads its
//! instances, and a *copy* is one of those instances as this cluster knows it. The *own* instances are those
//! of this site. A query *falls back* when it gets copies. That happens in two cases:
//!
//! - An *evacuation*, which is an operator's rule, moves the service's calls to the other sites.
//! - The own instances in the requested service clusters have failed: none works, or they are at the
//!   protection threshold.
//!
//! Copies are never mixed with own instances, because that would hide a local outage. They form a snapshot of
//! their own, on which `calls.rs` runs as usual. So the states of services and Distro never see copies.
//!
//! To change when own instances count as failed, see `capacity.rs`. To change which instances this site
//! offers to the other sites, see `naming/reports/serving.rs`. The manual has the rules in
//! `host/docs/reference/sites.md`.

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

/// The query of a subscriber to all service clusters. Reports use it to say where the calls of a service go.
pub const SUBSCRIBER_QUERY: InstanceQuery<'static> =
    InstanceQuery { clusters: "", healthy_only: false, enabled_only: true, protection: Protection::Off };

/// Why a query gets copies from other sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FallbackReason {
    /// An evacuation covers the service.
    Evacuated,
    /// Some own instances work, but their share is at or below the protection threshold.
    Threshold,
    /// No own instance works.
    Failing,
    /// No own instance is enabled and has a weight above 0.
    NoInstance,
}

/// A copy from another site, and whether callers get it.
#[derive(Clone, Copy, Debug)]
pub struct SiteInstance<'a> {
    /// The site that lists the instance.
    pub site: &'a SiteInstances,
    /// The instance as that site has listed it.
    pub instance: &'a Listed,
    /// Whether the instance is one of [`crate::sites::SiteService::last_resort`], and so not known to work.
    pub is_last_resort: bool,
    /// Whether a subscriber to all service clusters gets the instance, before any push filter.
    pub gets_calls: bool,
}

/// What speaks against the copies of a site.
///
/// The fields are declared from the worst drawback to the mildest, so the derived order sorts the best copies
/// first. Only sites with the same drawbacks share the calls of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Drawbacks {
    /// The copies are not known to work.
    is_last_resort: bool,
    /// The site [is silent](SiteInstances::is_silent), so its copies may be outdated.
    is_silent: bool,
    /// The site has not been read since the own instances failed.
    ///
    /// A broken network between the sites often causes such a failure, and callers then cannot reach the
    /// copies either. For example, if the own instances fail at 10:00:05, a listing from 10:00:04 moves no
    /// caller.
    is_unconfirmed: bool,
    /// The site is late, silent, or refuses this cluster's key: its last listing is at least 10 s old, or
    /// from before this member's start.
    is_late: bool,
    /// The site has evacuated the service itself.
    is_evacuated: bool,
}

impl Drawbacks {
    /// Returns whether copies with these drawbacks may replace own instances that are in service, of which
    /// `working` work.
    ///
    /// An evacuated site takes calls only if no own instance works. So two sites that evacuate at the same
    /// time keep their own calls.
    const fn can_replace(self, working: usize) -> bool {
        !self.is_last_resort
            && !self.is_silent
            && !self.is_unconfirmed
            && (working == 0 || !self.is_evacuated)
    }
}

impl Fallback {
    /// Groups the sites, as indices into `sites`, by the drawbacks of their copies, best first. `since` is
    /// when the own instances failed.
    ///
    /// A site occurs twice if it has both working and last-resort copies.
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

/// Returns whether `list` has this very copy. It compares pointers, because two sites can list equal
/// instances, of which a merged list has only one.
fn has_copy(list: &ServiceSnapshot, copy: &Listed) -> bool {
    list.instances.get(copy.sort_key()).is_some_and(|one| Arc::ptr_eq(one.rendered(), copy.rendered()))
}

impl ServiceSnapshot {
    /// Returns whether the snapshot has copies from other sites, whether or not callers get them.
    pub fn has_site_instances(&self) -> bool {
        self.checks.fallback().is_some()
    }

    /// Returns whether the service has own instances or copies.
    pub fn has_instances_anywhere(&self) -> bool {
        !self.instances.is_empty() || self.has_site_instances()
    }

    /// Returns `false` for a service that is listed only because other sites have it.
    pub fn exists_here(&self) -> bool {
        self.checks.fallback().is_none_or(|fallback| fallback.exists_here)
    }

    /// Returns whether the service's servers have roles, such as primary and replica. Such a service gets no
    /// copies, because another site's primary is no replacement.
    pub(crate) fn has_roles(&self) -> bool {
        self.has_single_primary() || self.instances.iter().any(Listed::has_role_facts)
    }

    /// Returns the snapshot that answers `query`: `self`, or during a fallback a snapshot of copies.
    pub fn list_for(&self, query: &InstanceQuery<'_>) -> &Self {
        self.route(query).map_or(self, |(list, _)| list)
    }

    /// Returns whether `query` gets copies instead of the own instances.
    pub fn falls_back(&self, query: &InstanceQuery<'_>) -> bool {
        self.route(query).is_some()
    }

    /// Returns why `query` gets copies, or `None` if it gets the own instances.
    pub fn fallback_reason(&self, query: &InstanceQuery<'_>) -> Option<FallbackReason> {
        self.route(query).map(|(_, reason)| reason)
    }

    /// Returns the copies that answer `query`, and why. Returns `None` if the query gets the own instances.
    fn route(&self, query: &InstanceQuery<'_>) -> Option<(&Self, FallbackReason)> {
        // A query that also asks for disabled instances always gets the own instances.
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
        // The failure is *expected* if the service is evacuated and no own instance works. Maintenance then
        // explains the failure better than a broken network between the sites does. So working copies of any
        // age serve, and callers do not return to instances that the maintenance has broken.
        let is_expected = self.is_evacuated() && tally.working == 0;
        // Finds the best usable copies that are at least as many as the `working` own instances. Without an
        // own instance in service, any copy is better than an empty list.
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
        // Callers stay with copies that have been enough throughout the failure. Otherwise the move is new,
        // and needs a listing from after the failure last worsened. For example, 3 of 10 own instances work
        // at 10:00, so the 2 copies are too few. When only 2 work at 10:05, callers move as soon as the site
        // has been read after 10:05.
        let list = replace(failure.since, failure.most_working)
            .or_else(|| replace(failure.worsened_at, tally.working))?;
        Some((list, if tally.working == 0 { FallbackReason::Failing } else { FallbackReason::Threshold }))
    }

    /// Returns whether a fallback may be about to begin: the own instances have failed, and a current site
    /// with working copies has not been read since.
    pub fn awaits_site_read(&self) -> bool {
        let Some(fallback) = self.checks.fallback() else { return false };
        let Some(failure) = fallback.capacity.of(&ClusterFilter::All).failure else { return false };
        let is_awaited = |site: &Drawbacks| site.is_unconfirmed && !site.is_late && !site.is_last_resort;
        fallback.rank(failure.worsened_at).keys().any(is_awaited)
    }

    /// Returns the copies that take the calls in an evacuation: the working copies of the current sites that
    /// have not evacuated the service themselves. The list may be empty.
    pub(in crate::naming) fn evacuation_list(&self) -> Option<&Self> {
        let fallback = self.checks.fallback()?;
        let is_target = |site: &SiteInstances| site.state == SiteState::Current && !site.copies.is_evacuated;
        let targets = fallback.sites.iter().enumerate().filter(|(_, site)| is_target(site));
        Some(self.merged(fallback, (targets.map(|(index, _)| index).collect(), false)))
    }

    /// Returns whether an own instance has the address of `copy`. The own instance then hides the copy.
    fn is_hidden(&self, copy: &Instance) -> bool {
        self.instances.has_address(&copy.ip, copy.port)
    }

    /// Returns the cached list for `selection`, and appends it to the cache on its first use.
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

    /// Builds a snapshot of the selected copies that no own instance hides, with one copy for each address
    /// and service cluster.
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

    /// Returns the working copies of `site`, including those that an own instance hides. Returns `None` if
    /// there are none.
    pub fn copies_from(&self, site: &str) -> Option<&InstanceList> {
        self.sites()
            .find(|one| one.site == site)
            .map(|one| &one.copies.working)
            .filter(|list| !list.is_empty())
    }

    /// Returns the copies that no own instance hides, ordered by site.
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

    /// Returns the names of the sites that contribute a copy in `clusters` to the merged `list`.
    pub(in crate::naming) fn sites_in(&self, list: &Self, clusters: &ClusterFilter<'_>) -> Vec<String> {
        let gets_calls = |copy: &Listed| clusters.contains(&copy.cluster) && has_copy(list, copy);
        let sites = self.sites().filter(|site| site.copies.instances().any(gets_calls));
        sites.map(|site| site.site.to_string()).collect()
    }

    /// Returns the names of the sites that take the calls of `query`. The result is empty without a fallback.
    pub fn sites_for(&self, query: &InstanceQuery<'_>) -> Vec<String> {
        let sites = |(list, _)| self.sites_in(list, &ClusterFilter::parse(query.clusters));
        self.route(query).map(sites).unwrap_or_default()
    }

    /// Like [`Self::sites_for`], for a subscriber to all service clusters.
    pub fn fallback_sites(&self) -> Vec<String> {
        self.sites_for(&SUBSCRIBER_QUERY)
    }
}
