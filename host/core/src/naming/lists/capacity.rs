//! Tracks whether the own instances of a service can take its calls, and since when they cannot.
//!
//! Only services with instances at other sites are tracked. See [`super::fallback`] for the consequences.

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

/// Stands for the start of a failure that preceded all that this member knows of other sites.
const ALWAYS: Millis = Millis(0);

/// Returns the protocol that an instance has registered. An application may register its web port and its
/// Dubbo port under one name, and a consumer can use only one of them. So neither replaces the other.
pub(in crate::naming) fn protocol(instance: &Instance) -> &str {
    let is_dubbo_application = || instance.metadata.iter().any(|(key, _)| key.starts_with("dubbo."));
    instance.metadata.get("protocol").unwrap_or_else(|| if is_dubbo_application() { "dubbo" } else { "" })
}

/// Returns the highest protection threshold of the bindings of `instances`.
pub(super) fn bound_threshold(instances: &InstanceList) -> f32 {
    let coverages = instances.iter().filter_map(|one| one.check.local.coverage.as_ref());
    coverages.map(|coverage| coverage.protect_threshold).fold(0.0, f32::max)
}

/// Returns whether some instances are unhealthy, and the share of the others is at or below `threshold`.
pub(in crate::naming) fn is_at_threshold(healthy: usize, total: usize, threshold: f32) -> bool {
    #[allow(clippy::cast_precision_loss, reason = "counts of instances are far below 2^24")]
    let share = healthy as f32 / total as f32;
    healthy < total && threshold > 0.0 && share <= threshold
}

/// Returns the revisions of the check that an instance fails.
fn failed_revisions(instance: &Listed) -> impl Iterator<Item = &str> {
    let check = &instance.check;
    // Only a check that hides its failures records their revisions.
    let has_revisions = check.failed.newest().is_some_and(|newest| newest != ALLOW_EMPTY_STAMP);
    check.failed.iter().chain(check.revision().filter(|_| !has_revisions))
}

fn has_passed(instance: &Listed, revision: &str) -> bool {
    instance.check.passed.iter().any(|passed| passed == revision)
}

/// Returns whether an instance fails only a check that it has never passed, and that may be wrong.
fn doubts_check(instance: &Listed) -> bool {
    !instance.check.is_newcomer() && !failed_revisions(instance).any(|failed| has_passed(instance, failed))
}

/// Counts of instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub in_service: usize,
    /// Those in service that keep their callers at this site.
    pub working: usize,
    /// Those that count for the protection threshold, and those of them that are not known to fail.
    admitted: usize,
    healthy: usize,
}

impl Tally {
    /// Neither a broken plugin nor a wrong check may move callers, so an instance `is_broken` only if its
    /// check is known to be right.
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

/// A time in which no own instance works, or they are at the protection threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub since: Millis,
    /// The highest number of working instances in that time.
    pub most_working: usize,
    /// When that number last fell, or else the start.
    pub worsened_at: Millis,
}

impl Failure {
    const fn new(since: Millis, most_working: usize) -> Self {
        Self { since, most_working, worsened_at: since }
    }
}

/// The own instances of some service clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClusterCapacity {
    pub tally: Tally,
    pub failure: Option<Failure>,
}

impl ClusterCapacity {
    fn empty(since: Millis) -> Self {
        Self { tally: Tally::default(), failure: Some(Failure::new(since, 0)) }
    }

    /// Returns the capacity after a change. A failure that continues keeps its start.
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

/// The own instances of a service, as far as they decide on a fallback.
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
    /// Returns when a failure that lasts, of the service or of one of its clusters, has last worsened.
    pub(in crate::naming) fn worsened_at(&self) -> Option<Millis> {
        self.clusters.values().chain([&self.all]).filter_map(|part| Some(part.failure?.worsened_at)).max()
    }

    fn cluster(&self, name: &str) -> ClusterCapacity {
        let empty = || ClusterCapacity::empty(self.all.failure.map_or(ALWAYS, |failure| failure.since));
        self.clusters.get(name).copied().unwrap_or_else(empty)
    }

    /// Returns the capacity of the service clusters of a query.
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
    /// The service's own protection threshold; `None` if protection is off.
    pub threshold: Option<f32>,
    pub own_verdicts: Option<&'a OwnVerdicts>,
}

/// Follows the lists of one service.
#[derive(Debug, Default)]
pub(in crate::naming) struct CapacityTracker {
    instances: InstanceList,
    capacity: Arc<Capacity>,
    /// Whether some instance failed, so that the tallies depend on more than each instance by itself.
    has_failures: bool,
    /// The instances that have failed a check which is known to be right. They stay here until they recover,
    /// also if that check changes, or the instances that have passed it leave.
    broken: BTreeSet<String>,
}

impl CapacityTracker {
    /// Returns whether it knows no more than a new tracker.
    pub(in crate::naming) fn is_unused(&self) -> bool {
        self.instances.is_empty() && self.capacity.all == ClusterCapacity::empty(ALWAYS)
    }

    /// Returns the capacity of the service's next list. While no instance fails, the cost does not depend on
    /// the size of the service.
    pub(in crate::naming) fn follow(
        &mut self,
        now: Millis,
        instances: &InstanceList,
        inputs: CapacityInputs<'_>,
    ) -> Arc<Capacity> {
        let own_verdicts = inputs.own_verdicts.filter(|all| !all.differing.is_empty());
        let changed = (!self.has_failures && own_verdicts.is_none()).then(|| self.apply_changes(instances));
        let (tallies, threshold) = match changed.flatten() {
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

    /// Returns the previous tallies with the changes since, or `None` if an instance is unhealthy.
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

    fn count(&mut self, instances: &InstanceList, own: Option<&OwnVerdicts>) -> BTreeMap<ArcStr, Tally> {
        // The list of an isolated member lacks the failures that leave no replacement.
        let fails = |one: &Listed| one.health() == Health::Failing || own.is_some_and(|own| own.fails(one));
        let failing: Vec<_> = instances.iter().filter(|one| fails(one)).collect();
        let margins = LazyCell::new(|| margins(instances, &failing));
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

/// Returns the protocol of a failing instance, and the revision of the check that it fails.
fn ballot(instance: &Listed) -> Option<(&str, &str)> {
    Some((protocol(instance), failed_revisions(instance).next()?))
}

/// Returns by how many the instances that have passed a check outnumber those that doubt it.
///
/// A minority proves nothing: the check may suit only the version of a canary. In a tie it is trusted,
/// because a needless fallback costs latency, but staying with broken instances fails every call.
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

fn update(
    tallies: &mut BTreeMap<ArcStr, Tally>,
    instance: &Listed,
    is_broken: bool,
    operation: fn(usize, usize) -> usize,
) {
    let tally = tallies.entry(instance.cluster.clone()).or_default();
    *tally = tally.combine(Tally::of(instance, is_broken), operation);
}
