//! Decides which check applies to an instance, and with which parameters.
//!
//! The precedence of a service's own check, bindings and rules is in `CheckRules`, in `crate::checks`. This
//! folder applies it to the registry, and caches the result for each service cluster.
//!
//! | file | has |
//! |---|---|
//! | `resolved` | a selected check in the form that probes and verdicts need |
//! | `rule_changes` | the replacement of rules, bindings and switches |

mod resolved;
mod rule_changes;

pub use resolved::CheckTypeId;
pub(super) use resolved::{GroupKey, ResolvedCheck};

use super::subject::Subject;
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::checks::health::{CheckProfile, CheckRules, ParamOrigin};
use crate::checks::named_check::SelectedCheck;
use crate::model::instance::Instance;
use crate::model::switches::Switches;
use crate::naming::registry::ServiceView;
use crate::verdicts::check_state::Coverage;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Selects the checks of instances.
#[derive(Debug)]
pub(in crate::naming) struct CheckSelector {
    rules: Arc<CheckRules>,
    switches: Arc<Switches>,
    /// The checks of each service cluster in order of precedence, cached until the service's metadata, the
    /// rules or the switches change.
    resolved: ServiceMap<BTreeMap<String, Vec<Arc<ResolvedCheck>>>>,
    /// Services whose targets still follow these earlier rules.
    outdated: Vec<(ServiceKey, Arc<CheckRules>)>,
}

/// Whether an ephemeral instance is probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probing {
    Probed,
    /// No check covers the instance, or its check is told to leave batches out.
    Unchecked,
    /// The instance is registered in a batch, which its check leaves out only by default. Reports say so,
    /// because the operator may expect the instance to be checked.
    SkippedBatch,
}

impl CheckSelector {
    pub(super) fn new(rules: CheckRules) -> Self {
        let rules = Arc::new(rules);
        Self { rules, switches: Arc::default(), resolved: ServiceMap::default(), outdated: Vec::new() }
    }

    /// Returns the check of an instance, without the cache.
    pub(crate) fn select(&self, service: ServiceView<'_>, instance: &Instance) -> SelectedCheck {
        self.rules.select(service.key, instance, service.metadata)
    }

    /// Returns the checks that the instances of a service cluster may have, in order of precedence. There can
    /// be several, because a binding can select instances by their metadata.
    pub(crate) fn candidates(&self, service: ServiceView<'_>, cluster: &str) -> Vec<SelectedCheck> {
        self.rules.candidates(service.key, cluster, service.metadata).collect()
    }

    /// Returns the parameters of `check`, and the origin of each.
    pub(crate) fn profile(
        &self,
        service: &ServiceKey,
        cluster: &str,
        check: &SelectedCheck,
    ) -> (CheckProfile, Vec<ParamOrigin>) {
        self.rules.profile(&self.switches, service, cluster, check)
    }

    /// Returns whether the operator's switches allow the checks of a service.
    pub(super) fn is_enabled(&self, service: &ServiceKey) -> bool {
        self.switches.health_check_enabled
            || self.switches.health_check_white_list.contains(&service.grouped())
    }

    /// Returns whether some member probes a persistent instance.
    pub(crate) fn is_probed(&self, subject: Subject<'_>) -> bool {
        self.is_enabled(subject.service.key)
            && !self.select(subject.service, subject.instance).settings.checker.is_none()
    }

    /// Returns whether any ephemeral instance of a service can have a check. Most services have none, so
    /// their registrations skip the selection.
    pub(super) fn may_check_ephemeral(&self, service: ServiceView<'_>) -> bool {
        service.metadata.is_some() || self.rules.may_cover(service.key)
    }

    /// Returns whether an ephemeral instance needs a target. The switches do not matter here: they only park
    /// the target.
    pub(super) fn probing(&self, subject: Subject<'_>, is_batch: bool) -> Probing {
        let check = self.select(subject.service, subject.instance);
        if probes_ephemeral(&check, is_batch) {
            Probing::Probed
        } else if check.covers_ephemeral() && check.settings.batches().is_none() {
            Probing::SkippedBatch
        } else {
            Probing::Unchecked
        }
    }

    /// Returns the check's revision and its rules for listing the instance, or `None` if no member probes the
    /// instance.
    pub(super) fn coverage(&mut self, subject: Subject<'_>, is_batch: bool) -> Option<Coverage> {
        let Subject { service, instance } = subject;
        let may_have_check = !instance.ephemeral || self.may_check_ephemeral(service);
        if !may_have_check || !self.is_enabled(service.key) {
            return None;
        }
        let check = self.resolve(subject);
        // Only the removal of a service clears its part of the cache, and this service may never be created.
        if service.entry.is_none() {
            self.forget_service(service.key);
        }
        let is_probed = if instance.ephemeral {
            probes_ephemeral(&check.selected, is_batch)
        } else {
            !check.checker.is_none()
        };
        is_probed.then(|| check.coverage.clone())
    }

    /// Returns the check of an instance, and caches it.
    pub(super) fn resolve(&mut self, subject: Subject<'_>) -> Arc<ResolvedCheck> {
        let Subject { service, instance } = subject;
        if let Some(check) = self.cached(service.key, instance) {
            return check.clone();
        }
        let prepare = |selected: SelectedCheck| {
            let (profile, _) = self.profile(service.key, &instance.cluster, &selected);
            Arc::new(ResolvedCheck::new(subject, selected, profile))
        };
        // The first cached check that selects an instance applies. So the checks with a higher precedence are
        // cached too, or an instance with `lane=beta` would get this check instead of its own binding.
        let candidates = self.candidates(service, &instance.cluster).into_iter();
        let preceding = candidates.take_while(|check| !check.selects(instance));
        let check = prepare(self.select(service, instance));
        let checks = preceding.map(prepare).chain([check.clone()]).collect();
        self.resolved.entry(service.key.clone()).or_default().insert(instance.cluster.to_string(), checks);
        check
    }

    /// Returns the check of an instance, if it is cached.
    pub(super) fn cached(&self, service: &ServiceKey, instance: &Instance) -> Option<&Arc<ResolvedCheck>> {
        let checks = self.resolved.get(service)?.get(&*instance.cluster)?;
        checks.iter().find(|check| check.selected.selects(instance))
    }

    /// Drops the cached checks of a service.
    pub(super) fn forget_service(&mut self, service: &ServiceKey) {
        self.resolved.remove(service);
    }

    /// Returns the services with a cached check that exports facts as metrics, sorted.
    pub(super) fn services_with_metrics(&self) -> BTreeSet<&ServiceKey> {
        let exports = |check: &Arc<ResolvedCheck>| !check.facts.metrics.is_empty();
        let services = self.resolved.iter().filter(|(_, clusters)| clusters.values().flatten().any(exports));
        services.map(|(service, _)| service).collect()
    }
}

/// Returns whether `check` probes an ephemeral instance, which may be registered in a batch.
pub(super) fn probes_ephemeral(check: &SelectedCheck, is_batch: bool) -> bool {
    check.covers_ephemeral() && (check.probes_batches || !is_batch)
}
