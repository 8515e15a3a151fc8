//! Decides whether a subscriber's list differs between two snapshots of a service, and so needs a push.
//!
//! A write only marks its service as changed, because the kind of a write says nothing about its effect. For
//! example, the first pass of 10.0.0.3:8080 changes no registration, but adds the held-back instance to the
//! list. A new registration that is held back changes no list. So this file runs the subscriber's query on
//! both snapshots, and compares the results.
//!
//! A difference is a *loss* if an instance may have stopped getting calls, and an *update* otherwise.
//! `push.rs` may delay an update for longer than a loss.
//!
//! To change what a list contains, see `calls.rs`. `naming/clients/pushes.rs` asks for a comparison for each
//! selection of service clusters that has subscribers.

use super::calls::Calls;
use super::draft::is_dependent;
use super::query::{ClusterFilter, ExclusionStep, InstanceQuery};
use super::snapshot::ServiceSnapshot;
use crate::model::instance::Instance;
use crate::model::instance_list::InstanceDiff;
use crate::model::listed::Listed;

/// Maximum number of instances that a [`SnapshotPair`] compares, over all its queries.
///
/// Subscribers choose their service clusters freely, so the queries can be many. Past the limit, a list
/// counts as a loss without a comparison, which at worst causes a needless push.
const MAX_COMPARED_INSTANCES: usize = 8_192;

/// The difference between two lists of a subscriber.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::naming) enum ListChange {
    /// Every instance that got calls still gets them. For example, an instance was added or has new metadata.
    Update,
    /// An instance may have stopped getting calls: it has left the list, is unhealthy, or has a weight of 0.
    Loss,
}

/// An instance as a subscriber or a push filter sees it. Two lists with equal entries need no push.
struct Entry<'a> {
    instance: &'a Instance,
    is_listed_healthy: bool,
    /// Whether the push filter sees the instance as healthy, and whether the instance is omitted after the
    /// filter has run. `None` if the service has no push filter.
    filter_state: Option<(bool, bool)>,
}

impl<'a> Entry<'a> {
    /// Returns `None` for an instance that neither the subscriber nor a push filter sees.
    ///
    /// A push filter also sees the failing instances that are omitted afterwards, and they can change its
    /// selection.
    fn new(instance: &'a Instance, calls: Calls, is_filtered: bool) -> Option<Self> {
        let is_omitted = calls == Calls::Excluded(ExclusionStep::Failing);
        let filter_state =
            is_filtered.then_some((matches!(calls, Calls::Served | Calls::Spared), is_omitted));
        let entry = Self { instance, is_listed_healthy: calls.is_listed_healthy(), filter_state };
        (calls.exclusion().is_none() || (is_filtered && is_omitted)).then_some(entry)
    }

    fn gets_calls(&self) -> bool {
        self.is_listed_healthy && self.instance.weight > 0.0
    }
}

impl PartialEq for Entry<'_> {
    fn eq(&self, other: &Self) -> bool {
        // The pattern has no `..`, so that a new field of `Instance` cannot be forgotten here.
        // `is_listed_healthy` stands for `healthy`, and clients never see `check`.
        let Instance { ip, port, cluster, weight, enabled, ephemeral, metadata, id, healthy: _, check: _ } =
            self.instance;
        let that = other.instance;
        (self.is_listed_healthy, self.filter_state) == (other.is_listed_healthy, other.filter_state)
            && (std::ptr::eq(self.instance, that)
                || ((ip, port, cluster, weight) == (&that.ip, &that.port, &that.cluster, &that.weight)
                    && (enabled, ephemeral, id) == (&that.enabled, &that.ephemeral, &that.id)
                    && *metadata == that.metadata))
    }
}

/// Two consecutive snapshots of a service.
pub(in crate::naming) struct SnapshotPair<'a> {
    snapshots: [&'a ServiceSnapshot; 2],
    /// The instances that differ between the snapshots, if no instance's listing depends on another instance.
    ///
    /// Only these instances are then compared, so one registration costs the same in a service of 5 or 5,000
    /// healthy instances. `None` if the whole lists must be compared.
    isolated: Option<Vec<InstanceDiff<'a>>>,
    /// Whether the service has a push filter.
    is_filtered: bool,
    /// What is left of [`MAX_COMPARED_INSTANCES`].
    remaining_instances: usize,
}

impl<'a> SnapshotPair<'a> {
    /// Prepares the comparison of `old` and `new`.
    ///
    /// `has_dependents` may be false only if no instance of `new` is [dependent](is_dependent).
    pub(in crate::naming) fn new(
        [old, new]: [&'a ServiceSnapshot; 2],
        has_dependents: bool,
        is_filtered: bool,
    ) -> Self {
        // While all instances are healthy, only a protection threshold of 1 is reached. An instance whose
        // binding has that threshold can therefore switch the protection of the whole list by arriving or
        // leaving.
        let can_protect = |one: &Listed| {
            one.check.local.coverage.as_ref().is_some_and(|coverage| coverage.protect_threshold >= 1.0)
        };
        let is_isolated = |(old, new): &InstanceDiff<'_>| {
            old.iter().chain(new).all(|instance| !is_dependent(instance) && !can_protect(instance))
        };
        let isolated = (!has_dependents && old.metadata == new.metadata)
            .then(|| old.instances.diff(&new.instances))
            .filter(|differences| differences.iter().all(is_isolated));
        Self { snapshots: [old, new], isolated, is_filtered, remaining_instances: MAX_COMPARED_INSTANCES }
    }

    /// Returns how the result of `query`, or the input of the push filter, has changed. Returns `None` if
    /// both are unchanged.
    pub(in crate::naming) fn compare(&mut self, query: &InstanceQuery<'_>) -> Option<ListChange> {
        let lists = self.snapshots.map(|snapshot| snapshot.list_for(query));
        // Any change of an own instance can begin or end a fallback to other sites, which replaces the whole
        // list. So the shortcut applies only if the query gets the own instances from both snapshots.
        let is_own = [0, 1].into_iter().all(|side| std::ptr::eq(lists[side], self.snapshots[side]));
        let isolated = self.isolated.as_deref().filter(|_| is_own);
        let cost = isolated.map_or_else(|| lists[1].instances.len(), <[_]>::len);
        let Some(remaining) = self.remaining_instances.checked_sub(cost.max(1)) else {
            return Some(ListChange::Loss);
        };
        self.remaining_instances = remaining;
        let [(old, was_protected), (new, is_protected)] =
            [0, 1].map(|side| self.entries(lists[side], side, isolated, query));
        if was_protected == is_protected && old == new {
            return None;
        }
        let still_gets_calls = |entry: &Entry<'_>| {
            let found = new.binary_search_by(|one| one.instance.sort_key().cmp(&entry.instance.sort_key()));
            found.is_ok_and(|at| new[at].gets_calls())
        };
        let keeps_all = old.iter().filter(|entry| entry.gets_calls()).all(still_gets_calls);
        Some(if keeps_all { ListChange::Update } else { ListChange::Loss })
    }

    /// Returns the entries of `list` that may differ from the other snapshot, and whether the protection
    /// threshold is reached. `side` is 0 for the old snapshot, and 1 for the new snapshot.
    fn entries(
        &self,
        list: &'a ServiceSnapshot,
        side: usize,
        isolated: Option<&[InstanceDiff<'a>]>,
        query: &InstanceQuery<'_>,
    ) -> (Vec<Entry<'a>>, bool) {
        let Some(differences) = isolated else {
            let decision = list.decide(query);
            let entries = decision.instances.iter();
            let entries = entries.filter_map(|one| Entry::new(one.instance, one.calls, self.is_filtered));
            return (entries.collect(), decision.threshold.is_some_and(|threshold| threshold.reached));
        };
        // These instances are healthy and await no admission, so only the first step of `calls.rs` can
        // exclude them.
        let clusters = ClusterFilter::parse(query.clusters);
        let instances = differences.iter().filter_map(|&(old, new)| [old, new][side]);
        let listed = instances.filter(|one| one.enabled && clusters.contains(&one.cluster));
        (listed.filter_map(|one| Entry::new(one, Calls::Served, self.is_filtered)).collect(), false)
    }
}
