//! Decides which instances get calls, and why the others do not.
//!
//! Queries, pushes, DNS, filters, summaries, `explain` and drains all use these steps, in this order:
//!
//! 1. Leave out other service clusters, and disabled instances. If too few of the rest work, or in an
//!    evacuation, the other steps may run on the instances of other sites instead; see [`super::fallback`].
//! 2. Hold back newcomers, while an instance that has passed their check gets calls, or a healthy imported
//!    one.
//! 3. Spare the failing instances that neither a passing one nor imported ones replace: show them as healthy.
//! 4. Apply the protection threshold.
//! 5. Omit the failing instances that are still shown as unhealthy. A filter gets the list before this step.
//!    A recorded primary stays if the list would be empty, because some SDKs would then keep their last one.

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

fn takes_calls(instance: &Listed) -> bool {
    instance.healthy && instance.is_in_service()
}

/// Returns whether an instance fails a check that omits its failures. Dubbo and most Go frameworks call
/// whatever is listed, healthy or not.
fn has_hiding_failure(service: &ServiceSnapshot, instance: &Listed) -> bool {
    // The failure of a persistent instance outlasts its check, and no probe may follow that would update it.
    let still_hides = || {
        let own = service.metadata.as_ref().and_then(|stored| stored.clusters.get(&*instance.cluster));
        own.is_some_and(|own| own.hides_failing() && !own.checker.is_none())
    };
    let is_updated = instance.ephemeral || instance.check.revision().is_some();
    !instance.healthy && !instance.check.failed.is_empty() && (is_updated || still_hides())
}

/// Returns whether an instance fails a check that it has passed before.
fn has_regressed(instance: &Listed) -> bool {
    let check = &instance.check;
    instance.health() == Health::Failing && check.passed.iter().any(|one| Some(one) == check.revision())
}

/// The passes of the instances of one protocol that take calls.
#[derive(Default)]
struct ProtocolPasses<'a> {
    revisions: BTreeSet<&'a str>,
    /// Without those of instances that are retained, or whose check gives no verdicts.
    live_revisions: BTreeSet<&'a str>,
    /// The earlier passes of the live instances that fail, but are spared.
    spared_revisions: BTreeSet<&'a str>,
    /// Whether one has passed the check that it has now.
    has_current: bool,
    may_have_primary: bool,
    /// The number of imported instances that have no remaining time.
    imported: usize,
    /// The number of instances in service that [have regressed](has_regressed).
    regressed: usize,
}

/// The passes in a list, by protocol.
struct Passes<'a>(BTreeMap<&'a str, ProtocolPasses<'a>>);

impl<'a> Passes<'a> {
    fn new(service: &ServiceSnapshot, instances: impl Iterator<Item = &'a Listed>) -> Self {
        let has_single_primary = service.has_single_primary();
        let mut all = BTreeMap::<_, ProtocolPasses<'_>>::new();
        for instance in instances {
            let check = &instance.check;
            if instance.awaits_admission() {
                // It may be the primary, whose report is on its way.
                if instance.is_role_unrecorded() {
                    all.entry(protocol(instance)).or_default().may_have_primary = true;
                }
                continue;
            }
            if !takes_calls(instance) {
                if instance.is_in_service() && has_regressed(instance) {
                    all.entry(protocol(instance)).or_default().regressed += 1;
                }
                // The check tells roles apart, so no primary is better for writers than a possible replica.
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

    /// Adds the healthy copies of spared instances. When a shared dependency fails, they are more likely to
    /// serve than a newcomer that has never passed.
    fn add_spared(&mut self, spared: impl Iterator<Item = &'a Listed>) {
        for instance in spared.filter(|one| takes_calls(one) && !one.check.is_retained()) {
            let passes = self.0.entry(protocol(instance)).or_default();
            passes.spared_revisions.extend(instance.check.passed.iter());
        }
    }

    /// Returns whether an instance that awaits admission gets no calls.
    fn hold_back(&self, instance: &Listed) -> bool {
        let check = &instance.check;
        if instance.is_role_unrecorded() {
            return true;
        }
        let Some(passes) = self.0.get(protocol(instance)) else { return false };
        // Without a pass, its role is not known.
        if passes.may_have_primary {
            return true;
        }
        let Some(newcomer) = &check.newcomer else { return false };
        if check.is_unverified && instance.healthy {
            return false;
        }
        // One that arrived under a wrong check has been getting calls, and the undo must not end that.
        let has_same_check = check.revision() == Some(&newcomer.revision);
        // The others may be dead, so they are only better than a newcomer that is known to fail.
        let revisions = if newcomer.has_failed { &passes.revisions } else { &passes.live_revisions };
        (has_same_check && (!revisions.is_empty() || passes.imported > 0))
            || revisions.contains(&*newcomer.revision)
            || passes.spared_revisions.contains(&*newcomer.revision)
    }

    /// Returns whether a failing instance has a replacement. Only a pass of the same revision shows that the
    /// check is right, but any pass is better than a newcomer that has never had one.
    fn replace(&self, failing: &Listed) -> bool {
        let check = &failing.check;
        let Some(passes) = self.0.get(protocol(failing)) else { return false };
        let is_newcomer = check.newcomer.as_ref().is_some_and(|new| check.revision() == Some(&new.revision));
        // Imported instances are not probed and may be just as broken, so a few must not get the calls of
        // many.
        let has_enough_imported = has_regressed(failing) && passes.imported >= passes.regressed.max(1);
        has_enough_imported
            || (is_newcomer && passes.has_current)
            || check.failed.iter().any(|one| passes.revisions.contains(one))
    }

    fn spare(&self, failing: &Listed) -> bool {
        let has_other_cause = failing.health() != Health::Failing || failing.has_rejected_role();
        let may_empty_service = failing.check.failed.newest() == Some(ALLOW_EMPTY_STAMP);
        let may_be_replica = failing.awaits_role()
            && self.0.get(protocol(failing)).is_some_and(|passes| passes.may_have_primary);
        !has_other_cause && !may_empty_service && !may_be_replica && !self.replace(failing)
    }
}

/// The presence and the reported health of an instance in the result of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Calls {
    /// It is listed as healthy.
    Served,
    /// It fails, but is listed as healthy because no passing instance replaces it.
    Spared,
    /// It is unhealthy, but is listed as healthy because of the protection threshold.
    Protected,
    /// It is listed as unhealthy.
    ShownUnhealthy,
    /// It is not listed.
    Excluded(ExclusionStep),
}

impl Calls {
    /// Returns whether consumers get the instance as healthy.
    pub const fn is_listed_healthy(self) -> bool {
        matches!(self, Self::Served | Self::Spared | Self::Protected)
    }

    /// Returns the step that excludes the instance.
    pub const fn exclusion(self) -> Option<ExclusionStep> {
        if let Self::Excluded(step) = self { Some(step) } else { None }
    }
}

/// The result of all steps for one instance.
#[derive(Clone, Copy, Debug)]
pub struct DecidedInstance<'a> {
    /// The instance as the snapshot has it.
    pub instance: &'a Listed,
    /// Its actual health.
    pub health: Health,
    /// Its presence and reported health in the result.
    pub calls: Calls,
    /// The instance, or its healthy copy if it is spared.
    shown: &'a Listed,
}

impl DecidedInstance<'_> {
    /// Returns whether consumers get it although it has only failed, because no instance passes.
    pub fn is_unready(&self) -> bool {
        (self.health, self.calls) == (Health::Starting { has_failed: true }, Calls::Served)
    }

    /// Returns whether consumers get it as healthy, or would if it were enabled.
    pub fn is_effectively_healthy(&self) -> bool {
        let is_disabled = self.calls == Calls::Excluded(ExclusionStep::Disabled);
        self.calls.is_listed_healthy() || (is_disabled && self.health.is_presumed_working())
    }
}

/// The result of all steps for one query.
#[derive(Debug)]
pub struct Decision<'a> {
    /// Every instance of the snapshot, in its order.
    pub instances: Vec<DecidedInstance<'a>>,
    /// The protection threshold, if it was evaluated.
    pub threshold: Option<ThresholdCheck>,
}

impl ServiceSnapshot {
    /// Returns the results of the steps that do not depend on the query.
    /// The first reader computes them, so a change costs the naming loop nothing here.
    fn substitutes(&self) -> Option<&Substitutes> {
        let compute = || {
            let passes = LazyCell::new(|| Passes::new(self, self.instances.iter()));
            let copies = |healthy: bool, is_selected: &dyn Fn(&Listed) -> bool| -> InstanceList {
                let selected = self.instances.iter().filter(|one| is_selected(one));
                selected.map(|one| one.shown_as(healthy)).collect()
            };
            let spared = copies(true, &|one| has_hiding_failure(self, one) && passes.spare(one));
            let with_spared = LazyCell::new(|| self.passes_in(&ClusterFilter::All, Some(&spared)));
            let held_back = copies(false, &|one| one.awaits_admission() && with_spared.hold_back(one));
            drop(with_spared);
            let bound_threshold = bound_threshold(&self.instances);
            let has_any = !spared.is_empty() || !held_back.is_empty() || bound_threshold > 0.0;
            has_any.then(|| Box::new(Substitutes { spared, held_back, bound_threshold }))
        };
        self.checks.substitutes.get_or_init(compute).as_deref()
    }

    /// Returns the passes that hold back newcomers in these service clusters.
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

    /// Returns an unhealthy copy of an instance that is held back, or a healthy copy of one that is spared.
    pub(in crate::naming) fn substitute(&self, instance: &Instance) -> Option<&Listed> {
        self.held_back(instance).or_else(|| self.spared(instance))
    }

    /// Returns whether clients get an unhealthy instance as healthy, because its check must not
    /// empty the service.
    pub fn is_spared(&self, instance: &Instance) -> bool {
        self.substitute(instance).is_some_and(|shown| shown.healthy)
    }

    /// Returns whether a query for all service clusters leaves out an instance until its first pass.
    pub fn is_held_back(&self, instance: &Instance) -> bool {
        self.held_back(instance).is_some()
    }

    /// Returns all instances, for readers that omit none. Spared ones are healthy, and held-back ones are
    /// unhealthy. The protection threshold is not applied.
    pub fn served(&self) -> impl Iterator<Item = &Listed> {
        self.instances.iter().map(|instance| self.substitute(instance).unwrap_or(instance))
    }

    /// Returns the service's own protection threshold if it is above 0, or else the highest of its bindings.
    /// Returns `None` without stored metadata (N111) and without such a binding.
    pub fn protect_threshold(&self) -> Option<f32> {
        let own = self.metadata.as_ref().map(|stored| stored.protect_threshold.max(0.0));
        let bound = self.substitutes().map(|substitutes| substitutes.bound_threshold);
        own.into_iter().chain(bound).find(|threshold| *threshold > 0.0).or(own)
    }

    /// Returns whether [`Self::protect_threshold`] is that of a binding.
    fn has_bound_threshold(&self) -> bool {
        self.metadata.as_ref().is_none_or(|stored| stored.protect_threshold <= 0.0)
            && self.substitutes().is_some_and(|substitutes| substitutes.bound_threshold > 0.0)
    }

    /// Runs all steps for `query` on the own instances.
    pub fn decide(&self, query: &InstanceQuery<'_>) -> Decision<'_> {
        let clusters = ClusterFilter::parse(query.clusters);
        let passes = LazyCell::new(|| self.passes_in(&clusters, self.substitutes().map(|all| &all.spared)));
        // Nacos applies `healthyOnly` before a service's own threshold (N114). Gateways always pass it, so a
        // binding's threshold would never protect them in that order.
        let filters_first = query.healthy_only && !self.has_bound_threshold();
        let mut instances = Vec::with_capacity(self.instances.len());
        let mut healthy = 0;
        let mut total = 0;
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
        if let Some(recorded) = self.primary_record().and_then(PrimaryRecord::primary)
            && instances.iter().all(|one| one.calls.exclusion().is_some())
            && let Some(one) = instances.iter_mut().find(|one| one.instance.metadata_id() == recorded.server)
            && one.calls == Calls::Excluded(ExclusionStep::Failing)
        {
            one.calls = Calls::ShownUnhealthy;
        }
        Decision { instances, threshold }
    }

    /// Returns the instances that match `query`.
    pub fn select(&self, query: &InstanceQuery<'_>) -> QueryResult {
        let Decision { instances, threshold } = self.list_for(query).decide(query);
        let listed = instances.into_iter().filter(|one| one.calls.exclusion().is_none());
        QueryResult {
            instances: listed.map(|one| one.shown.clone()).collect(),
            protected: threshold.is_some_and(|threshold| threshold.reached),
        }
    }

    /// Explains the result of [`Self::select`], for the instances of [`Self::list_for`].
    pub fn trace(&self, query: &InstanceQuery<'_>) -> QueryTrace {
        let Decision { instances, threshold } = self.list_for(query).decide(query);
        QueryTrace { exclusions: instances.iter().map(|one| one.calls.exclusion()).collect(), threshold }
    }

    /// Returns the list that a push filter gets for `query`. It has the failing instances, or the filter
    /// would take the last survivor of a zone for a healthy zone.
    pub fn filter_input(&self, query: &InstanceQuery<'_>) -> FilterInput {
        let mut input = FilterInput::default();
        for DecidedInstance { shown, calls, .. } in self.list_for(query).decide(query).instances {
            if let exclusion @ (None | Some(ExclusionStep::Failing)) = calls.exclusion() {
                input.push(shown.rendered().clone(), exclusion.is_some());
            }
        }
        input
    }

    /// Evaluates the protection threshold. Returns `None` without one, without instances (N113), or if
    /// protection is off.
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

    /// Returns the instances that could take over the calls of drained ones.
    /// `is_leaving` selects the instances that are being drained, and those that depart anyway.
    /// In an evacuation, they include the site instances that get the calls.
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

/// The reason to believe that an instance works, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::naming) enum Evidence {
    /// It has never passed, and fails or is a newcomer.
    None,
    /// It fails, but has passed before. Any revision counts, because operators change checks during outages.
    Regressed,
    /// It was in service before its check or its registration changed.
    Assumed,
    /// It passes, or is healthy and has no check.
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

/// The instances that keep getting calls after a drain.
#[derive(Debug)]
pub struct Replacements(BTreeMap<(String, Evidence), usize>);

impl Replacements {
    /// Returns the number of instances that replace `drained`: they have its protocol, and are at least as
    /// likely to work. So a service that has never passed its check can still be deployed.
    pub fn count_for(&self, drained: &Listed) -> usize {
        let has_passed = drained.healthy && !drained.check.passed.is_empty();
        let needed = if has_passed { Evidence::Confirmed } else { Evidence::of(drained) };
        let key = |evidence| (protocol(drained).to_owned(), evidence);
        self.0.range(key(needed)..=key(Evidence::Confirmed)).map(|(_, count)| count).sum()
    }
}
