//! Decides which instances of a service get calls, and why the other instances do not.
//!
//! Queries, pushes, DNS, push filters, summaries, `explain` and drains all use this file, so they cannot
//! disagree.
//!
//! # Terms
//!
//! - A *newcomer* is an instance whose address was not listed when it registered, until it first passes its
//!   check.
//! - A *revision* identifies one version of a check. An instance remembers the last two revisions that it has
//!   passed, and the last two that it has failed.
//! - A *replacement* is an instance that can take the calls of another instance. Both have the same protocol.
//! - A failing instance without a replacement is *spared*: clients get it as healthy.
//!
//! # Steps
//!
//! `ServiceSnapshot::decide` runs these steps, in this order:
//!
//! 1. Leave out other service clusters, and disabled instances. If too few of the rest work, or in an
//!    evacuation, the steps may run on the copies from other sites instead; see [`super::fallback`].
//! 2. Hold back newcomers, while an instance that has passed its check gets calls, or a healthy imported
//!    instance does. For example, a new 10.0.0.3:8080 gets no calls during its start, because 10.0.0.2:8080
//!    passes.
//! 3. Spare the failing instances that have no replacement. For example, a check with a wrong path fails
//!    every instance, and must not empty the service.
//! 4. Apply the protection threshold.
//! 5. Omit the failing instances that are still shown as unhealthy, if their check hides failures. A push
//!    filter gets the list before this step.
//!
//! The end of the file counts the instances that could take over from a drained instance.
//!
//! To change an instance's actual health, see `model/listed/status.rs`. The parameters and results of a query
//! are in `query.rs`. The manual has these rules under "Who gets calls" in
//! `host/docs/reference/instances.md`.

use super::capacity::{bound_threshold, protocol};
use super::query::{
    ClusterFilter, ExclusionStep, FilterInput, InstanceQuery, Protection, QueryResult, QueryTrace,
    ThresholdCheck,
};
use super::snapshot::{ServiceSnapshot, Substitutes};
use crate::checks::check_binding::ALLOW_EMPTY_STAMP;
use crate::model::instance::Instance;
use crate::model::instance_list::InstanceList;
use crate::model::listed::{Health, Listed};
use crate::primary::PrimaryRecord;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// Returns whether `instance` is healthy, enabled and has a weight above 0.
fn takes_calls(instance: &Listed) -> bool {
    instance.healthy && instance.is_in_service()
}

/// Returns whether `instance` fails a check that hides failing instances. Such an instance is omitted or
/// spared.
///
/// Marking it as unhealthy is not enough, because Dubbo and most Go frameworks call every listed instance.
fn has_hiding_failure(service: &ServiceSnapshot, instance: &Listed) -> bool {
    // A persistent instance keeps its failure when its check is removed, and no probe may follow that would
    // update the failure. So while no check covers the instance, the settings of its service cluster decide
    // whether it stays hidden.
    let still_hides = || {
        let own = service.metadata.as_ref().and_then(|stored| stored.clusters.get(&*instance.cluster));
        own.is_some_and(|own| own.hides_failing() && !own.checker.is_none())
    };
    let is_updated = instance.ephemeral || instance.check.revision().is_some();
    !instance.healthy && !instance.check.failed.is_empty() && (is_updated || still_hides())
}

/// Returns whether `instance` fails the same revision of its check that it has passed before. The check is
/// then known to suit the instance.
fn has_regressed(instance: &Listed) -> bool {
    let check = &instance.check;
    instance.health() == Health::Failing && check.passed.iter().any(|one| Some(one) == check.revision())
}

/// What the instances of one protocol offer as replacements for newcomers and failing instances.
#[derive(Default)]
struct ProtocolPasses<'a> {
    /// The revisions that the instances which take calls have passed.
    revisions: BTreeSet<&'a str>,
    /// Like `revisions`, but without the instances that may be dead: those that are retained, and those whose
    /// check gives no verdicts.
    live_revisions: BTreeSet<&'a str>,
    /// The revisions that the spared instances passed before they failed. Retained instances do not count.
    spared_revisions: BTreeSet<&'a str>,
    /// Whether an instance that takes calls has passed the current revision of its check.
    has_current: bool,
    /// Whether the servers may have roles. A server whose role is unknown may then be a replica, and must get
    /// no writes.
    may_have_primary: bool,
    /// The number of imported instances that take calls, and that their source keeps listing.
    imported: usize,
    /// The number of instances in service that [have regressed](has_regressed).
    regressed: usize,
}

/// The [`ProtocolPasses`] of a list, by [`protocol`].
struct Passes<'a>(BTreeMap<&'a str, ProtocolPasses<'a>>);

impl<'a> Passes<'a> {
    /// Collects the passes of `instances`, which are all or some of the instances of `service`.
    fn new(service: &ServiceSnapshot, instances: impl Iterator<Item = &'a Listed>) -> Self {
        let has_single_primary = service.has_single_primary();
        let mut all = BTreeMap::<_, ProtocolPasses<'_>>::new();
        for instance in instances {
            let check = &instance.check;
            if instance.awaits_admission() {
                // This server may be the primary, and the report of its role may be on its way to the record.
                if instance.is_role_unrecorded() {
                    all.entry(protocol(instance)).or_default().may_have_primary = true;
                }
                continue;
            }
            if !takes_calls(instance) {
                if instance.is_in_service() && has_regressed(instance) {
                    all.entry(protocol(instance)).or_default().regressed += 1;
                }
                // The check tells roles apart, so the service has roles even while its primary is down. An
                // empty list is safer for writers than a server that may be a replica.
                if has_single_primary && (check.has_role || instance.health() == Health::Standby) {
                    all.entry(protocol(instance)).or_default().may_have_primary = true;
                }
                continue;
            }
            let passes = all.entry(protocol(instance)).or_default();
            passes.may_have_primary |= has_single_primary || check.has_role;
            passes.imported += usize::from(service.checks.is_current_import(instance));
            passes.has_current |= check.has_current_pass();
            passes.revisions.extend(check.passed.iter());
            if !check.is_retained() && !check.is_unverified {
                passes.live_revisions.extend(check.passed.iter());
            }
        }
        Self(all)
    }

    /// Lets the `spared` instances, which are marked as healthy, hold back newcomers too.
    ///
    /// For example, when a shared database fails, every instance fails its check. The instances that passed
    /// before are then more likely to serve than a newcomer that has never passed.
    fn add_spared(&mut self, spared: impl Iterator<Item = &'a Listed>) {
        for instance in spared.filter(|one| takes_calls(one) && !one.check.is_retained()) {
            let passes = self.0.entry(protocol(instance)).or_default();
            passes.spared_revisions.extend(instance.check.passed.iter());
        }
    }

    /// Returns whether `instance` is held back (step 2). The instance must await admission: it is a newcomer
    /// under a check with readiness, or a server whose role is not known yet.
    fn hold_back(&self, instance: &Listed) -> bool {
        let check = &instance.check;
        if instance.is_role_unrecorded() {
            return true;
        }
        // No instance can take the newcomer's calls, and readiness must not empty the list.
        let Some(passes) = self.0.get(protocol(instance)) else { return false };
        // The instance has not passed, so its role is unknown, and it may be a replica.
        if passes.may_have_primary {
            return true;
        }
        let Some(newcomer) = &check.newcomer else { return false };
        // The check has given no verdict for 30 s. A broken plugin must not keep new instances out forever.
        if check.is_unverified && instance.healthy {
            return false;
        }
        // Any pass holds back a newcomer only while the newcomer's check is unchanged. For example,
        // 10.0.0.3:8080 arrives while a wrong check fails every instance, and so gets calls. When the
        // operator undoes the check, the first pass of another instance must not take those calls away.
        let has_same_check = check.revision() == Some(&newcomer.revision);
        // A retained instance, or an instance without verdicts, may be dead. So it is preferred only to a
        // newcomer that is known to fail.
        let revisions = if newcomer.has_failed { &passes.revisions } else { &passes.live_revisions };
        (has_same_check && (!revisions.is_empty() || passes.imported > 0))
            || revisions.contains(&*newcomer.revision)
            || passes.spared_revisions.contains(&*newcomer.revision)
    }

    /// Returns whether `failing` has a replacement, so that it can be omitted. Each of these is a
    /// replacement:
    ///
    /// - An instance that has passed a revision which `failing` has failed. Only such a pass shows that the
    ///   check is right. For example, after a change to a wrong path, the first instance to fail is not
    ///   hidden by the passes that the other instances got under the old path.
    /// - For a newcomer, an instance that passes any current check, because the newcomer has never passed at
    ///   all.
    /// - For an instance that [has regressed](has_regressed), enough imported instances.
    fn replace(&self, failing: &Listed) -> bool {
        let check = &failing.check;
        let Some(passes) = self.0.get(protocol(failing)) else { return false };
        let is_newcomer = check.newcomer.as_ref().is_some_and(|new| check.revision() == Some(&new.revision));
        // Imported instances are not probed, and may be just as broken. So they must be at least as many as
        // the regressed instances: one imported instance must not get the calls of ten.
        let has_enough_imported = has_regressed(failing) && passes.imported >= passes.regressed.max(1);
        has_enough_imported
            || (is_newcomer && passes.has_current)
            || check.failed.iter().any(|one| passes.revisions.contains(one))
    }

    /// Returns whether clients get `failing` as healthy (step 3).
    ///
    /// An instance without a replacement is spared, except in these cases:
    ///
    /// - The cause is not a failed check, but missed heartbeats, its client's report or a rejected role.
    /// - Its binding has `--allow-empty`.
    /// - It may be a replica, which must get no writes.
    fn spare(&self, failing: &Listed) -> bool {
        let has_other_cause = failing.health() != Health::Failing || failing.has_rejected_role();
        let may_empty_service = failing.check.failed.newest() == Some(ALLOW_EMPTY_STAMP);
        let may_be_replica = failing.awaits_role()
            && self.0.get(protocol(failing)).is_some_and(|passes| passes.may_have_primary);
        !has_other_cause && !may_empty_service && !may_be_replica && !self.replace(failing)
    }
}

/// Whether the result of a query has an instance, and with which health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Calls {
    /// The instance is healthy, and is listed as healthy.
    Served,
    /// The instance fails its check, but is listed as healthy because it has no replacement.
    Spared,
    /// The instance is unhealthy, but is listed as healthy because the protection threshold is reached.
    Protected,
    /// The instance is listed as unhealthy.
    ShownUnhealthy,
    /// The instance is not listed, because of this step.
    Excluded(ExclusionStep),
}

impl Calls {
    /// Returns whether consumers get the instance as healthy.
    pub const fn is_listed_healthy(self) -> bool {
        matches!(self, Self::Served | Self::Spared | Self::Protected)
    }

    /// Returns the step that excludes the instance, or `None` if the instance is listed.
    pub const fn exclusion(self) -> Option<ExclusionStep> {
        if let Self::Excluded(step) = self { Some(step) } else { None }
    }
}

/// The result of all steps for one instance.
#[derive(Clone, Copy, Debug)]
pub struct DecidedInstance<'a> {
    /// The instance as the snapshot has it.
    pub instance: &'a Listed,
    /// The actual health of the instance, whatever clients are shown.
    pub health: Health,
    /// Whether the result has the instance, and with which health.
    pub calls: Calls,
    /// The value for the result: `instance`, but marked as healthy if it is spared.
    shown: &'a Listed,
}

impl DecidedInstance<'_> {
    /// Returns whether the instance is a newcomer that has only failed, and still gets calls because no
    /// instance passes.
    pub fn is_unready(&self) -> bool {
        (self.health, self.calls) == (Health::Starting { has_failed: true }, Calls::Served)
    }

    /// Returns whether consumers get the instance as healthy, or would if it were enabled.
    pub fn is_effectively_healthy(&self) -> bool {
        let is_disabled = self.calls == Calls::Excluded(ExclusionStep::Disabled);
        self.calls.is_listed_healthy() || (is_disabled && self.health.is_presumed_working())
    }
}

/// The result of all steps for one query.
#[derive(Debug)]
pub struct Decision<'a> {
    /// Every instance of the snapshot, including the excluded instances, in snapshot order.
    pub instances: Vec<DecidedInstance<'a>>,
    /// The protection threshold, if it was evaluated.
    pub threshold: Option<ThresholdCheck>,
}

impl ServiceSnapshot {
    /// Returns the spared and the held-back instances of the whole service, and its bindings' protection
    /// threshold.
    ///
    /// They do not depend on the query. The first reader of the snapshot computes them, so a change costs the
    /// naming loop nothing here.
    fn substitutes(&self) -> Option<&Substitutes> {
        let compute = || {
            let passes = LazyCell::new(|| Passes::new(self, self.instances.iter()));
            let shown_as = |healthy: bool, is_selected: &dyn Fn(&Listed) -> bool| -> InstanceList {
                let selected = self.instances.iter().filter(|one| is_selected(one));
                selected.map(|one| one.shown_as(healthy)).collect()
            };
            let spared = shown_as(true, &|one| has_hiding_failure(self, one) && passes.spare(one));
            // Spared instances hold back newcomers, so they must be known first.
            let with_spared = LazyCell::new(|| self.passes_in(&ClusterFilter::All, Some(&spared)));
            let held_back = shown_as(false, &|one| one.awaits_admission() && with_spared.hold_back(one));
            drop(with_spared);
            let bound_threshold = bound_threshold(&self.instances);
            let has_any = !spared.is_empty() || !held_back.is_empty() || bound_threshold > 0.0;
            has_any.then(|| Box::new(Substitutes { spared, held_back, bound_threshold }))
        };
        self.checks.substitutes.get_or_init(compute).as_deref()
    }

    /// Returns the passes that hold back newcomers in `clusters`.
    ///
    /// Only the requested service clusters count. For example, a passing instance in `HZ` must not hold back
    /// the only instance in `SH` from a query for `SH`, whose result would be empty.
    fn passes_in<'a>(&'a self, clusters: &ClusterFilter<'_>, spared: Option<&'a InstanceList>) -> Passes<'a> {
        let is_requested = |one: &&Listed| clusters.contains(&one.cluster);
        let mut passes = Passes::new(self, self.instances.iter().filter(is_requested));
        passes.add_spared(spared.into_iter().flatten().filter(is_requested));
        passes
    }

    fn spared(&self, instance: &Instance) -> Option<&Listed> {
        self.substitutes()?.spared.get(instance.sort_key())
    }

    fn held_back(&self, instance: &Instance) -> Option<&Listed> {
        self.substitutes()?.held_back.get(instance.sort_key())
    }

    /// Returns `instance` marked as unhealthy if it is held back, or as healthy if it is spared. Returns
    /// `None` otherwise.
    pub(in crate::naming) fn substitute(&self, instance: &Instance) -> Option<&Listed> {
        self.held_back(instance).or_else(|| self.spared(instance))
    }

    /// Returns whether clients get an unhealthy instance as healthy, because its check must not empty the
    /// service.
    pub fn is_spared(&self, instance: &Instance) -> bool {
        self.substitute(instance).is_some_and(|shown| shown.healthy)
    }

    /// Returns whether a query for all service clusters leaves out `instance` until its first pass.
    pub fn is_held_back(&self, instance: &Instance) -> bool {
        self.held_back(instance).is_some()
    }

    /// Returns all instances, for readers that omit no instance, such as service discovery for Prometheus.
    ///
    /// Spared instances are marked as healthy, and held-back instances as unhealthy. The protection threshold
    /// is not applied.
    pub fn served(&self) -> impl Iterator<Item = &Listed> {
        self.instances.iter().map(|instance| self.substitute(instance).unwrap_or(instance))
    }

    /// Returns the service's own protection threshold if that is above 0, or else the highest threshold of
    /// its bindings.
    ///
    /// A threshold below 0 counts as 0 (N113). Returns `None` if the service has no stored metadata (N111)
    /// and no binding with a threshold.
    pub fn protect_threshold(&self) -> Option<f32> {
        let own = self.metadata.as_ref().map(|stored| stored.protect_threshold.max(0.0));
        let bound = self.substitutes().map(|substitutes| substitutes.bound_threshold);
        own.into_iter().chain(bound).find(|threshold| *threshold > 0.0).or(own)
    }

    /// Returns whether [`Self::protect_threshold`] comes from a binding, rather than from the service.
    fn has_bound_threshold(&self) -> bool {
        self.metadata.as_ref().is_none_or(|stored| stored.protect_threshold <= 0.0)
            && self.substitutes().is_some_and(|substitutes| substitutes.bound_threshold > 0.0)
    }

    /// Runs all steps for `query` on the instances of this snapshot.
    ///
    /// It never falls back to other sites. For what a caller gets, call it on the result of
    /// [`Self::list_for`].
    pub fn decide(&self, query: &InstanceQuery<'_>) -> Decision<'_> {
        let clusters = ClusterFilter::parse(query.clusters);
        let passes = LazyCell::new(|| self.passes_in(&clusters, self.substitutes().map(|all| &all.spared)));
        // Nacos applies `healthyOnly` before a service's own threshold (N114), so such a query is never
        // protected. Gateways always pass `healthyOnly`, so a binding's threshold is applied first, or it
        // would never protect them.
        let filters_first = query.healthy_only && !self.has_bound_threshold();
        let mut instances = Vec::with_capacity(self.instances.len());
        let mut healthy = 0;
        let mut total = 0;
        // Steps 1 to 3.
        for instance in &self.instances {
            let shown = if instance.healthy { instance } else { self.spared(instance).unwrap_or(instance) };
            let calls = if !clusters.contains(&instance.cluster) {
                Calls::Excluded(ExclusionStep::ClusterFilter)
            } else if query.enabled_only && !instance.enabled {
                Calls::Excluded(ExclusionStep::Disabled)
            } else if instance.awaits_admission() && passes.hold_back(instance) {
                Calls::Excluded(ExclusionStep::HeldBack)
            } else if instance.healthy {
                Calls::Served
            } else if shown.healthy {
                Calls::Spared
            } else if filters_first {
                Calls::Excluded(ExclusionStep::Unhealthy)
            } else {
                Calls::ShownUnhealthy
            };
            healthy += usize::from(calls.is_listed_healthy());
            total += usize::from(calls.exclusion().is_none() && !shown.has_rejected_role());
            instances.push(DecidedInstance { instance, health: instance.health(), calls, shown });
        }
        // Steps 4 and 5.
        let threshold = self.threshold_for(healthy, total, query.protection);
        let is_protected = threshold.is_some_and(|threshold| threshold.reached);
        for one in instances.iter_mut().filter(|one| one.calls == Calls::ShownUnhealthy) {
            if one.instance.is_shown_healthy(is_protected) {
                one.calls = Calls::Protected;
            } else if query.healthy_only {
                one.calls = Calls::Excluded(ExclusionStep::Unhealthy);
            } else if query.enabled_only && has_hiding_failure(self, one.instance) {
                one.calls = Calls::Excluded(ExclusionStep::Failing);
            }
        }
        // If the list would be empty, a failing recorded primary stays in it as unhealthy. The Go and Python
        // SDKs ignore an empty list, and would keep writing to the server of their last list, which may be a
        // former primary.
        if let Some(recorded) = self.primary_record().and_then(PrimaryRecord::primary)
            && instances.iter().all(|one| one.calls.exclusion().is_some())
            && let Some(one) = instances.iter_mut().find(|one| one.instance.metadata_id() == recorded.server)
            && one.calls == Calls::Excluded(ExclusionStep::Failing)
        {
            one.calls = Calls::ShownUnhealthy;
        }
        Decision { instances, threshold }
    }

    /// Returns the result of `query`. During a fallback, its instances are copies from other sites.
    pub fn select(&self, query: &InstanceQuery<'_>) -> QueryResult {
        let Decision { instances, threshold } = self.list_for(query).decide(query);
        let listed = instances.into_iter().filter(|one| one.calls.exclusion().is_none());
        QueryResult {
            instances: listed.map(|one| one.shown.clone()).collect(),
            protected: threshold.is_some_and(|threshold| threshold.reached),
        }
    }

    /// Explains the result of [`Self::select`]. The trace has an entry for each instance of
    /// [`Self::list_for`].
    pub fn trace(&self, query: &InstanceQuery<'_>) -> QueryTrace {
        let Decision { instances, threshold } = self.list_for(query).decide(query);
        QueryTrace { exclusions: instances.iter().map(|one| one.calls.exclusion()).collect(), threshold }
    }

    /// Returns the list that a push filter selects from for `query`.
    ///
    /// The list includes the failing instances that step 5 omits. For example, if 9 of a zone's 10 instances
    /// fail, a filter that saw only the survivor would take the zone for healthy.
    pub fn filter_input(&self, query: &InstanceQuery<'_>) -> FilterInput {
        let mut input = FilterInput::default();
        for DecidedInstance { shown, calls, .. } in self.list_for(query).decide(query).instances {
            if let exclusion @ (None | Some(ExclusionStep::Failing)) = calls.exclusion() {
                input.push(shown.rendered().clone(), exclusion.is_some());
            }
        }
        input
    }

    /// Evaluates the protection threshold for `healthy` of `total` instances. Returns `None` if the service
    /// has no threshold, if `total` is 0, or if protection is off.
    fn threshold_for(&self, healthy: usize, total: usize, mode: Protection) -> Option<ThresholdCheck> {
        let threshold = self.protect_threshold().filter(|_| total > 0)?;
        #[allow(clippy::cast_precision_loss, reason = "counts of instances are far below 2^24")]
        let ratio = healthy as f32 / total as f32;
        let reached = match mode {
            Protection::Nacos => ratio <= threshold,
            Protection::Strict => threshold > 0.0 && ratio < threshold,
            Protection::Off => return None,
        };
        Some(ThresholdCheck { threshold, healthy, total, reached })
    }

    /// Counts the instances that could take over the calls of drained instances.
    ///
    /// `is_leaving` selects the instances that do not count: those that are being drained, and those that are
    /// about to be removed anyway. In an evacuation, the copies that get the calls count too.
    pub fn replacements(&self, is_leaving: impl Fn(&Listed) -> bool) -> Replacements {
        let mut counts = BTreeMap::new();
        for (instance, shown) in self.instances.iter().zip(self.served()) {
            if takes_calls(shown) && !is_leaving(instance) {
                *counts.entry((protocol(instance).to_owned(), Evidence::of(instance))).or_default() += 1;
            }
        }
        let copies = self.is_evacuated().then(|| self.evacuation_list()).flatten();
        for copy in copies.into_iter().flat_map(|list| &list.instances) {
            *counts.entry((protocol(copy).to_owned(), Evidence::Confirmed)).or_default() += 1;
        }
        Replacements(counts)
    }
}

/// How strong the reason is to believe that an instance works, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::naming) enum Evidence {
    /// The instance has never passed, and it fails or is a newcomer.
    None,
    /// The instance fails, but has passed before. A pass of any revision counts, because operators change
    /// checks during outages.
    Regressed,
    /// The instance has no current verdict, but is no newcomer: it was in service before its check or its
    /// registration changed.
    Assumed,
    /// The instance passes its check, or is healthy and has no check.
    Confirmed,
}

impl Evidence {
    pub(in crate::naming) fn of(instance: &Listed) -> Self {
        match instance.health() {
            Health::ReportedDown | Health::Standby | Health::Failing if instance.check.passed.is_empty() => {
                Self::None
            }
            Health::ReportedDown | Health::Standby | Health::Failing => Self::Regressed,
            Health::Starting { .. } => Self::None,
            Health::Unchecked | Health::Pending if instance.check.is_newcomer() => Self::None,
            Health::Unchecked | Health::Pending => Self::Assumed,
            Health::Working => Self::Confirmed,
        }
    }
}

/// The number of instances that keep getting calls after a drain, by protocol and by how likely they are to
/// work.
#[derive(Debug)]
pub struct Replacements(BTreeMap<(String, Evidence), usize>);

impl Replacements {
    /// Returns the number of instances that replace `drained`: they have its protocol, and are at least as
    /// likely to work.
    ///
    /// For example, a passing 10.0.0.2:8080 cannot be drained in favour of a failing 10.0.0.3:8080. But if
    /// neither has ever passed, each replaces the other, so a service with a wrong check can still be
    /// deployed.
    pub fn count_for(&self, drained: &Listed) -> usize {
        let has_passed = drained.healthy && !drained.check.passed.is_empty();
        let needed = if has_passed { Evidence::Confirmed } else { Evidence::of(drained) };
        let key = |evidence| (protocol(drained).to_owned(), evidence);
        self.0.range(key(needed)..=key(Evidence::Confirmed)).map(|(_, count)| count).sum()
    }
}
