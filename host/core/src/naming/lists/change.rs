//! Compares two snapshots of a service as a subscriber sees them.
//!
//! The kind of a change says nothing about its effect. A pass can release a newcomer, and a retention can
//! make one serve, while a new registration can be invisible. So only the results are compared.

use super::calls::Calls;
use super::draft::is_dependent;
use super::query::{ClusterFilter, ExclusionStep, InstanceQuery};
use super::snapshot::ServiceSnapshot;
use crate::model::instance::Instance;
use crate::model::instance_list::InstanceDiff;
use crate::model::listed::Listed;

/// Maximum number of instances that one comparison reads, over all its queries. Past it, a list counts as
/// changed.
const MAX_COMPARED_INSTANCES: usize = 8_192;

/// The difference between two lists of a subscriber.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::naming) enum ListChange {
    /// Every instance that got calls still does.
    Update,
    /// An instance may have stopped getting calls.
    Loss,
}

/// An instance as a subscriber or its push filter gets it.
struct Entry<'a> {
    instance: &'a Instance,
    is_listed_healthy: bool,
    /// Whether a filter sees it as healthy, and whether it is omitted after the filter.
    filter_state: Option<(bool, bool)>,
}

impl<'a> Entry<'a> {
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
        // No `..`, so that a new field cannot be forgotten here.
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
    /// The instances that differ, if they cannot affect the others. Then the cost of a comparison does not
    /// depend on the size of the service.
    isolated: Option<Vec<InstanceDiff<'a>>>,
    is_filtered: bool,
    remaining_instances: usize,
}

impl<'a> SnapshotPair<'a> {
    /// `has_dependents` may be false only if no instance of `new` is [dependent](is_dependent).
    pub(in crate::naming) fn new(
        [old, new]: [&'a ServiceSnapshot; 2],
        has_dependents: bool,
        is_filtered: bool,
    ) -> Self {
        // If all instances are healthy, only a threshold of 1 is reached.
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

    /// Returns the change in the result of `query`, or in the input of its push filter.
    pub(in crate::naming) fn compare(&mut self, query: &InstanceQuery<'_>) -> Option<ListChange> {
        let lists = self.snapshots.map(|snapshot| snapshot.list_for(query));
        // Any change of an own instance can begin or end a fallback.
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

    /// Returns the entries of one snapshot that may differ, and whether the protection threshold is reached.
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
        let clusters = ClusterFilter::parse(query.clusters);
        let instances = differences.iter().filter_map(|&(old, new)| [old, new][side]);
        let listed = instances.filter(|one| one.enabled && clusters.contains(&one.cluster));
        (listed.filter_map(|one| Entry::new(one, Calls::Served, self.is_filtered)).collect(), false)
    }
}
