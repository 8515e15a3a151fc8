//! Tracks whether a service's instances at this site can take its calls, and since when they cannot.
//!
//! This is the input of a fallback to other sites, so only services that other sites also have are tracked.
//!
//! A *newcomer* is a checked instance whose address was not listed when it registered, until its first pass.
//! An instance is *down* if it is broken (see below), if its check rejects it as a replica, or if it is
//! reported as unhealthy by its client, by an operator or for missing heartbeats.
//!
//! - The *own* instances are those of this site. An own instance is *working* if it is enabled, has a weight,
//!   and is neither down nor a newcomer that has yet to pass.
//! - A *failure* is a time in which no own instance works, or the share of healthy instances is at or below
//!   the protection threshold. Failures are tracked for the whole service, and for each service cluster.
//! - An instance is *broken* if it fails a check that is known to be right. Any other failing instance still
//!   counts as working. For example, a check with a wrong path fails all instances, and must not send their
//!   callers to another site.
//!
//! To change which site then gets the calls, see [`super::fallback`]. To change which own instances are
//! listed, see `calls.rs`. The manual has these rules under "Instances that keep their callers" in
//! `host/docs/reference/sites.md`.

use super::query::ClusterFilter;
use crate::base::time::Millis;
use crate::checks::check_binding::ALLOW_EMPTY_STAMP;
use crate::checks::own_verdicts::OwnVerdicts;
use crate::model::instance::Instance;
use crate::model::instance_list::InstanceList;
use crate::model::listed::{Health, Listed};
use arcstr::ArcStr;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The start of a failure that is older than this member's tracking, as in a service that never had own
/// instances. Every listing of another site counts as read after this time.
const ALWAYS: Millis = Millis(0);

/// Returns the protocol that `instance` has registered in its metadata, or an empty string.
///
/// An application may register its web port 10.0.0.2:8080 and its Dubbo port 10.0.0.2:20880 under one name. A
/// consumer can use only one of the two, so instances of different protocols never replace each other.
pub(in crate::naming) fn protocol(instance: &Instance) -> &str {
    let is_dubbo_application = || instance.metadata.iter().any(|(key, _)| key.starts_with("dubbo."));
    instance.metadata.get("protocol").unwrap_or_else(|| if is_dubbo_application() { "dubbo" } else { "" })
}

/// Returns the highest protection threshold among the bindings of `instances`, or 0 if no binding has a
/// threshold.
pub(super) fn bound_threshold(instances: &InstanceList) -> f32 {
    let coverages = instances.iter().filter_map(|one| one.check.local.coverage.as_ref());
    coverages.map(|coverage| coverage.protect_threshold).fold(0.0, f32::max)
}

/// Returns whether the share of healthy instances is at or below `threshold`. That is never so for a
/// threshold of 0, or while all instances are healthy.
pub(in crate::naming) fn is_at_threshold(healthy: usize, total: usize, threshold: f32) -> bool {
    #[allow(clippy::cast_precision_loss, reason = "counts of instances are far below 2^24")]
    let share = healthy as f32 / total as f32;
    healthy < total && threshold > 0.0 && share <= threshold
}

/// Returns the revisions of the check that a failing instance has failed, newest first if they are recorded.
fn failed_revisions(instance: &Listed) -> impl Iterator<Item = &str> {
    let check = &instance.check;
    // Only a check that hides failing instances records its revision with a failure, and a binding with
    // `--allow-empty` records the text `allow-empty` in place of the revision. Without a recorded revision,
    // the current revision is assumed.
    let has_revisions = check.failed.newest().is_some_and(|newest| newest != ALLOW_EMPTY_STAMP);
    check.failed.iter().chain(check.revision().filter(|_| !has_revisions))
}

fn has_passed(instance: &Listed, revision: &str) -> bool {
    instance.check.passed.iter().any(|passed| passed == revision)
}

/// Returns whether a failing instance suggests that its check is wrong: the instance has never passed the
/// revisions that it fails, and is no newcomer.
///
/// For example, 10.0.0.2:8080 has served for a week, and fails as soon as a check is bound.
fn doubts_check(instance: &Listed) -> bool {
    !instance.check.is_newcomer() && !failed_revisions(instance).any(|failed| has_passed(instance, failed))
}

/// The numbers of own instances in some service clusters that decide on a fallback.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    /// The instances that are enabled and have a weight above 0.
    pub in_service: usize,
    /// The instances in service that are neither down nor newcomers that have yet to pass. They keep their
    /// callers at this site.
    pub working: usize,
    /// The instances that count for the protection threshold: the enabled instances, except those that must
    /// first pass their check to get calls, such as a newcomer under `--readiness` or a server that may be a
    /// replica.
    admitted: usize,
    /// The admitted instances that are not down.
    healthy: usize,
}

impl Tally {
    /// Returns the tally of one instance.
    ///
    /// A failed check counts only if the caller says that the instance `is_broken`, because neither a faulty
    /// plugin nor a wrong check may move callers to another site.
    fn of(instance: &Listed, is_broken: bool) -> Self {
        let is_down = is_broken || matches!(instance.health(), Health::Standby | Health::ReportedDown);
        let is_new = match instance.health() {
            Health::Starting { .. } => true,
            Health::Pending => instance.check.is_newcomer(),
            _ => false,
        };
        let is_admitted = instance.enabled && !instance.awaits_admission();
        Self {
            in_service: instance.is_in_service().into(),
            working: (instance.is_in_service() && !is_down && !is_new).into(),
            admitted: is_admitted.into(),
            healthy: (is_admitted && !is_down).into(),
        }
    }

    /// Adds or subtracts each count of `other`, as `operation` does.
    fn combine(self, other: Self, operation: fn(usize, usize) -> usize) -> Self {
        Self {
            in_service: operation(self.in_service, other.in_service),
            working: operation(self.working, other.working),
            admitted: operation(self.admitted, other.admitted),
            healthy: operation(self.healthy, other.healthy),
        }
    }

    fn has_failed(self, threshold: f32) -> bool {
        self.working == 0 || is_at_threshold(self.healthy, self.admitted, threshold)
    }
}

/// An uninterrupted time in which no own instance works, or the own instances are at the protection
/// threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub since: Millis,
    /// The highest number of working instances since the start of the failure.
    pub most_working: usize,
    /// When the number of working instances last fell, or else the start of the failure.
    pub worsened_at: Millis,
}

impl Failure {
    const fn new(since: Millis, most_working: usize) -> Self {
        Self { since, most_working, worsened_at: since }
    }
}

/// The tally of some service clusters, and their failure if they have one now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClusterCapacity {
    pub tally: Tally,
    pub failure: Option<Failure>,
}

impl ClusterCapacity {
    /// Returns the capacity of service clusters without instances, which counts as a failure.
    fn empty(since: Millis) -> Self {
        Self { tally: Tally::default(), failure: Some(Failure::new(since, 0)) }
    }

    /// Returns the capacity after the tally has changed to `tally`. A failure that continues keeps its start.
    fn followed_by(self, now: Millis, tally: Tally, threshold: f32) -> Self {
        let continued = |failure: Failure| Failure {
            since: failure.since,
            most_working: failure.most_working.max(tally.working),
            worsened_at: if tally.working < self.tally.working { now } else { failure.worsened_at },
        };
        let failure = self.failure.map_or(Failure::new(now, tally.working), continued);
        Self { tally, failure: tally.has_failed(threshold).then_some(failure) }
    }
}

/// The tallies and failures of a service, as a whole and for each service cluster. Snapshots share this
/// value.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::naming) struct Capacity {
    all: ClusterCapacity,
    clusters: BTreeMap<ArcStr, ClusterCapacity>,
    threshold: f32,
}

impl Default for Capacity {
    fn default() -> Self {
        Self { all: ClusterCapacity::empty(ALWAYS), clusters: BTreeMap::new(), threshold: 0.0 }
    }
}

impl Capacity {
    /// Returns the latest time at which an ongoing failure of the service, or of one of its service clusters,
    /// began or worsened. Other sites must be read again after that time.
    pub(in crate::naming) fn worsened_at(&self) -> Option<Millis> {
        self.clusters.values().chain([&self.all]).filter_map(|part| Some(part.failure?.worsened_at)).max()
    }

    /// Returns the capacity of one service cluster. A service cluster without instances counts as failed
    /// since the failure of the whole service, or else since [`ALWAYS`].
    fn cluster(&self, name: &str) -> ClusterCapacity {
        let empty = || ClusterCapacity::empty(self.all.failure.map_or(ALWAYS, |failure| failure.since));
        self.clusters.get(name).copied().unwrap_or_else(empty)
    }

    /// Returns the capacity of the service clusters that a query names.
    ///
    /// Several service clusters count together, and their failure begins with the latest failure among them.
    /// For example, if `HZ` fails at 10:00 and `SH` at 10:05, a query for both has a failure since 10:05.
    pub(super) fn of(&self, filter: &ClusterFilter<'_>) -> ClusterCapacity {
        let ClusterFilter::Named(names) = filter else { return self.all };
        let mut tally = Tally::default();
        let mut all = Failure::new(ALWAYS, 0);
        for part in BTreeSet::from_iter(names).into_iter().map(|name| self.cluster(name)) {
            let failure = part.failure.unwrap_or(Failure::new(ALWAYS, part.tally.working));
            tally = tally.combine(part.tally, usize::saturating_add);
            all.since = all.since.max(failure.since);
            all.most_working += failure.most_working;
            all.worsened_at = all.worsened_at.max(failure.worsened_at);
        }
        ClusterCapacity { tally, failure: tally.has_failed(self.threshold).then_some(all) }
    }

    /// Returns the capacity after the tallies of the service clusters have changed to `tallies`.
    fn followed_by(&self, now: Millis, tallies: BTreeMap<ArcStr, Tally>, threshold: f32) -> Self {
        let all =
            tallies.values().fold(Tally::default(), |all, one| all.combine(*one, usize::saturating_add));
        let clusters = tallies.into_iter().filter(|(_, tally)| *tally != Tally::default());
        let clusters = clusters
            .map(|(name, tally)| (name.clone(), self.cluster(&name).followed_by(now, tally, threshold)));
        Self { all: self.all.followed_by(now, all, threshold), clusters: clusters.collect(), threshold }
    }
}

/// The inputs of a service's capacity, other than its list.
#[derive(Clone, Copy)]
pub(in crate::naming) struct CapacityInputs<'a> {
    /// The service's own protection threshold. At 0, the threshold of its bindings applies. `None` if
    /// protection is off.
    pub threshold: Option<f32>,
    /// The verdicts that this member has reached while it was disconnected from the majority.
    pub own_verdicts: Option<&'a OwnVerdicts>,
}

/// Derives the [`Capacity`] of one service from each of its successive lists.
#[derive(Debug, Default)]
pub(in crate::naming) struct CapacityTracker {
    /// The previous list.
    instances: InstanceList,
    capacity: Arc<Capacity>,
    /// Whether the previous list had an unhealthy instance or own verdicts. Whether an instance is broken
    /// depends on the other instances, so the next list must then be counted in full.
    has_failures: bool,
    /// The broken instances, by [`Instance::metadata_id`].
    ///
    /// An instance stays broken until it recovers, even if its check changes or the instances that have
    /// passed the check leave. Otherwise an operator who edits the check during an outage would send callers
    /// back to dead instances.
    broken: BTreeSet<String>,
}

impl CapacityTracker {
    /// Returns whether the tracker knows no more than a new tracker, and so can be dropped.
    pub(in crate::naming) fn is_unused(&self) -> bool {
        self.instances.is_empty() && self.capacity.all == ClusterCapacity::empty(ALWAYS)
    }

    /// Takes the service's next list, and returns the capacity for its snapshot.
    ///
    /// While all instances are healthy, only the changed instances are counted, so the cost does not depend
    /// on the size of the service.
    pub(in crate::naming) fn follow(
        &mut self,
        now: Millis,
        instances: &InstanceList,
        inputs: CapacityInputs<'_>,
    ) -> Arc<Capacity> {
        let own_verdicts = inputs.own_verdicts.filter(|all| !all.differing.is_empty());
        let changed = (!self.has_failures && own_verdicts.is_none()).then(|| self.apply_changes(instances));
        let (tallies, threshold) = match changed.flatten() {
            // All instances are healthy, so no threshold can be reached.
            Some(tallies) => (tallies, None),
            None => {
                let or_bound = |own| if own > 0.0 { own } else { bound_threshold(instances) };
                (self.count(instances, own_verdicts), inputs.threshold.map(or_bound))
            }
        };
        self.instances = instances.clone();
        self.capacity = Arc::new(self.capacity.followed_by(now, tallies, threshold.unwrap_or_default()));
        self.capacity.clone()
    }

    /// Returns the previous tallies, updated with the differences between the previous list and `instances`.
    /// Returns `None` if a changed instance is unhealthy, which needs a full count.
    fn apply_changes(&self, instances: &InstanceList) -> Option<BTreeMap<ArcStr, Tally>> {
        let mut tallies: BTreeMap<_, _> =
            self.capacity.clusters.iter().map(|(name, part)| (name.clone(), part.tally)).collect();
        for (old, new) in self.instances.diff(instances) {
            if new.is_some_and(|new| !new.healthy) {
                return None;
            }
            old.into_iter().for_each(|old| update(&mut tallies, old, false, usize::saturating_sub));
            new.into_iter().for_each(|new| update(&mut tallies, new, false, usize::saturating_add));
        }
        Some(tallies)
    }

    /// Counts all instances by service cluster, and decides which of the failing instances are broken.
    fn count(&mut self, instances: &InstanceList, own: Option<&OwnVerdicts>) -> BTreeMap<ArcStr, Tally> {
        // A disconnected member does not apply its own failed verdicts to its list if no replacement is left.
        // Those failures still count here.
        let fails = |one: &Listed| one.health() == Health::Failing || own.is_some_and(|own| own.fails(one));
        let failing: Vec<_> = instances.iter().filter(|one| fails(one)).collect();
        let margins = LazyCell::new(|| margins(instances, &failing));
        // An instance that doubts its check is still broken if at least as many instances have passed that
        // check as doubt it. So a tie counts as outvoted; `margins` says why.
        let is_outvoted = |one: &Listed| ballot(one).and_then(|key| margins.get(&key).copied()) >= Some(0);
        let broken = failing.iter().filter_map(|one| {
            let id = one.metadata_id();
            (self.broken.contains(&id) || !doubts_check(one) || is_outvoted(one)).then_some(id)
        });
        self.broken = broken.collect();
        self.has_failures = own.is_some() || instances.iter().any(|one| !one.healthy);
        let mut tallies = BTreeMap::new();
        for instance in instances {
            let is_broken = fails(instance) && self.broken.contains(&instance.metadata_id());
            update(&mut tallies, instance, is_broken, usize::saturating_add);
        }
        tallies
    }
}

/// Returns the key in [`margins`] under which a failing instance votes against its check: its protocol, and
/// the revision that it fails.
fn ballot(instance: &Listed) -> Option<(&str, &str)> {
    Some((protocol(instance), failed_revisions(instance).next()?))
}

/// Returns, for each protocol and revision of a check, the number of instances that have passed it minus the
/// number that [doubt it](doubts_check).
///
/// The check is trusted at a margin of 0 or more. Passes of a minority prove nothing: if 1 of 10 instances
/// passes, the check may suit only the version of that canary. A tie trusts the check, because a needless
/// fallback costs latency, but staying with broken instances fails every call.
fn margins<'a>(instances: &'a InstanceList, failing: &[&'a Listed]) -> BTreeMap<(&'a str, &'a str), isize> {
    let mut margins = BTreeMap::new();
    for instance in instances.iter().filter(|one| one.is_in_service()) {
        for revision in instance.check.passed.iter() {
            *margins.entry((protocol(instance), revision)).or_default() += 1;
        }
    }
    let doubters = failing.iter().copied().filter(|one| one.is_in_service() && doubts_check(one));
    for key in doubters.filter_map(ballot) {
        *margins.entry(key).or_default() -= 1;
    }
    margins
}

/// Adds `instance` to the tally of its service cluster, or subtracts it, as `operation` does.
fn update(
    tallies: &mut BTreeMap<ArcStr, Tally>,
    instance: &Listed,
    is_broken: bool,
    operation: fn(usize, usize) -> usize,
) {
    let tally = tallies.entry(instance.cluster.clone()).or_default();
    *tally = tally.combine(Tally::of(instance, is_broken), operation);
}
