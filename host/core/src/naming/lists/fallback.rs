//! Decides when a query gets the instances of other sites instead of the own instances.
//!
//! Site instances are never mixed with own instances, because that would hide a local outage. So they form a
//! list of their own, and the states of services, events, drains and Distro do not see them.

use super::query::{ClusterFilter, InstanceQuery, Protection};
use super::snapshot::{ServiceSnapshot, SiteInstances};
use crate::check_binding::ALLOW_EMPTY_STAMP;
use crate::instance::Instance;
use crate::instance_list::InstanceList;
use crate::listed::{Health, Listed};
use std::sync::Arc;

/// The query of a subscriber to all service clusters.
const ALL_CLUSTERS: InstanceQuery<'static> =
    InstanceQuery { clusters: "", healthy_only: false, enabled_only: true, protection: Protection::Off };

/// A site instance, and whether a query gets it.
#[derive(Clone, Copy, Debug)]
pub struct SiteInstance<'a> {
    /// Its site.
    pub site: &'a SiteInstances,
    /// The instance.
    pub instance: &'a Listed,
    /// Whether a subscriber to all service clusters gets it, before any filter.
    pub gets_calls: bool,
}

/// Returns whether an instance in service keeps callers at this site. Neither a broken plugin nor a wrong
/// check may move them, so a failure counts only where the check is known to be right.
fn keeps_callers(instance: &Listed) -> bool {
    let check = &instance.check;
    let fails_a_passed_check = || {
        // Only a check that hides its failures records their revisions.
        let has_revisions = check.failed.newest().is_some_and(|newest| newest != ALLOW_EMPTY_STAMP);
        let mut failed = check.failed.iter().chain(check.revision().filter(|_| !has_revisions));
        failed.any(|revision| check.passed.iter().any(|passed| passed == revision))
    };
    match instance.health() {
        Health::Working | Health::Unchecked => true,
        Health::Pending => !check.is_newcomer(),
        Health::Failing => !check.is_newcomer() && !fails_a_passed_check(),
        Health::Starting { .. } | Health::Standby | Health::ReportedDown => false,
    }
}

/// Equal site instances of two sites are not the same.
fn is_same_entry(one: &Listed, other: &Listed) -> bool {
    Arc::ptr_eq(one.rendered(), other.rendered())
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
    pub(in crate::naming) fn has_roles(&self) -> bool {
        self.has_single_primary() || self.instances.iter().any(Listed::has_role_facts)
    }

    /// Returns the snapshot that answers `query`: this one, or one of site instances.
    pub fn list_for(&self, query: &InstanceQuery<'_>) -> &Self {
        let Some(fallback) = self.checks.fallback().filter(|_| query.enabled_only) else { return self };
        let clusters = ClusterFilter::parse(query.clusters);
        let is_requested = |one: &Listed| clusters.contains(&one.cluster);
        let mut own = self.instances.iter().filter(|one| one.is_in_service() && is_requested(one)).peekable();
        let has_own = own.peek().is_some();
        if own.any(keeps_callers) {
            return self;
        }
        let [responding, silent] = fallback.lists.get_or_init(|| self.merge_sites(&fallback.sites));
        // A cut between the sites often causes both the silence and the failures here.
        let mut lists = responding.iter().chain(silent.iter().filter(|_| !has_own));
        lists.find(|list| list.instances.iter().any(is_requested)).map_or(self, |list| list)
    }

    /// Returns whether `query` gets site instances.
    pub fn falls_back(&self, query: &InstanceQuery<'_>) -> bool {
        !std::ptr::eq(self.list_for(query), self)
    }

    fn is_hidden(&self, copy: &Instance) -> bool {
        self.instances.has_address(&copy.ip, copy.port)
    }

    fn merge_sites(&self, sites: &[SiteInstances]) -> [Option<Arc<Self>>; 2] {
        if self.has_roles() {
            return [None, None];
        }
        [false, true].map(|is_silent| {
            let lists: Vec<_> = sites.iter().filter(|site| site.is_silent == is_silent).collect();
            let instances = match lists[..] {
                [] => return None,
                [only] if self.instances.is_empty() => only.instances.clone(),
                _ => {
                    let all = lists.iter().flat_map(|site| &site.instances);
                    InstanceList::deduplicate(all.filter(|copy| !self.is_hidden(copy)).cloned().collect()).0
                }
            };
            Some(Arc::new(Self { instances, ..Self::empty(self.key.clone(), self.revision) }))
        })
    }

    /// Returns the site instances that no own instance hides, by site and address.
    pub fn site_instances(&self) -> impl Iterator<Item = SiteInstance<'_>> {
        let list = self.list_for(&ALL_CLUSTERS);
        let sites = self.checks.fallback().into_iter().flat_map(|fallback| &*fallback.sites);
        sites.flat_map(move |site| {
            site.instances.iter().filter(move |copy| !self.is_hidden(copy)).map(move |instance| {
                let listed = list.instances.get(instance.sort_key());
                SiteInstance {
                    site,
                    instance,
                    gets_calls: listed.is_some_and(|one| is_same_entry(one, instance)),
                }
            })
        })
    }

    /// Returns the names of the sites that take the calls of `query`.
    pub fn sites_for(&self, query: &InstanceQuery<'_>) -> Vec<String> {
        let Some(fallback) = self.checks.fallback().filter(|_| self.falls_back(query)) else {
            return Vec::new();
        };
        let list = self.list_for(query);
        let clusters = ClusterFilter::parse(query.clusters);
        let gets_calls = |copy: &Listed| {
            clusters.contains(&copy.cluster)
                && list.instances.get(copy.sort_key()).is_some_and(|one| is_same_entry(one, copy))
        };
        let sites = fallback.sites.iter().filter(|site| site.instances.iter().any(gets_calls));
        sites.map(|site| site.site.to_string()).collect()
    }

    /// Like [`Self::sites_for`], for a subscriber to all service clusters.
    pub fn fallback_sites(&self) -> Vec<String> {
        self.sites_for(&ALL_CLUSTERS)
    }
}
