//! Selects the check of a service cluster, and its parameters.

use super::{HealthChecks, Subject};
use crate::facts::FactSelection;
use crate::health::{CheckProfile, ParamOrigin};
use crate::ids::ServiceKey;
use crate::instance::Instance;
use crate::named_check::SelectedCheck;
use crate::naming::registry::ServiceView;
use crate::naming::{ProbeJob, TargetId};
use crate::rollout::fingerprint;
use crate::service::{CheckerSettings, ClusterSettings};
use crate::time::Millis;
use std::sync::Arc;

/// The effective check of a service cluster.
#[derive(Debug)]
pub(super) struct ResolvedCheck {
    /// Without the settings of `checker`, and without `facts`.
    pub selected: SelectedCheck,
    pub checker: Arc<CheckerSettings>,
    pub profile: CheckProfile,
    pub facts: FactSelection,
    /// All names in `facts`.
    fact_names: Arc<[String]>,
    /// Of the checker.
    fingerprint: u64,
}

impl ResolvedCheck {
    /// Identifies what a probe of `subject` does, and where. Its timing is left out.
    pub(super) fn fingerprint(&self, subject: Subject<'_>) -> u64 {
        fingerprint(&(
            self.fingerprint,
            &subject.instance.ip,
            subject.instance.port,
            self.selected.port_of(subject.instance),
        ))
    }

    /// Returns the stamp of its binding, if it has one.
    pub(super) fn stamp(&self) -> Option<&str> {
        Some(&self.selected.binding.as_ref()?.stamp)
    }

    pub(super) fn job(
        &self,
        id: TargetId,
        subject: Subject<'_>,
        lateness: Millis,
        state: Vec<u8>,
    ) -> Box<ProbeJob> {
        Box::new(ProbeJob {
            id,
            target: Arc::new(self.selected.target(subject.service.key, subject.instance)),
            checker: self.checker.clone(),
            lateness,
            state,
            timeout: self.profile.timeout,
            facts: self.fact_names.clone(),
        })
    }
}

impl HealthChecks {
    pub(in crate::naming) fn select(&self, service: ServiceView<'_>, instance: &Instance) -> SelectedCheck {
        self.rules.select(service.key, instance, service.metadata)
    }

    /// Returns the checks that the instances of a service cluster may have, in order of precedence.
    pub(in crate::naming) fn candidates(
        &self,
        service: ServiceView<'_>,
        cluster: &str,
    ) -> Vec<SelectedCheck> {
        self.rules.candidates(service.key, cluster, service.metadata).collect()
    }

    /// Returns the parameters of a check with these `settings`, and the origin of each.
    pub(in crate::naming) fn profile(
        &self,
        service: &ServiceKey,
        cluster: &str,
        settings: &ClusterSettings,
    ) -> (CheckProfile, Vec<ParamOrigin>) {
        let (mut profile, mut origins) =
            self.rules.explain(&self.switches, service, cluster, &settings.checker.kind);
        crate::check_timing::apply(&settings.metadata, &mut profile, &mut origins);
        (profile, origins)
    }

    pub(in crate::naming) fn forget_service(&mut self, service: &ServiceKey) {
        self.resolved.remove(service);
        self.witnesses.remove(service);
    }

    /// Returns the check of an instance, if it is cached.
    pub(super) fn cached(&self, service: &ServiceKey, instance: &Instance) -> Option<&Arc<ResolvedCheck>> {
        self.resolved
            .get(service)?
            .get(&*instance.cluster)?
            .iter()
            .find(|check| check.selected.selects(instance))
    }

    pub(super) fn resolve(&mut self, subject: Subject<'_>) -> Arc<ResolvedCheck> {
        let Subject { service, instance } = subject;
        if let Some(check) = self.cached(service.key, instance) {
            return check.clone();
        }
        // Those that precede its check are cached too, since the first that selects an instance applies.
        let candidates = self.candidates(service, &instance.cluster).into_iter();
        let preceding = candidates.take_while(|check| !check.selects(instance));
        let check = self.prepare(subject, self.select(service, instance));
        let checks = preceding.map(|other| self.prepare(subject, other)).chain([check.clone()]).collect();
        self.resolved.entry(service.key.clone()).or_default().insert(instance.cluster.to_string(), checks);
        check
    }

    fn prepare(&self, subject: Subject<'_>, mut selected: SelectedCheck) -> Arc<ResolvedCheck> {
        let (profile, _) = self.profile(subject.service.key, &subject.instance.cluster, &selected.settings);
        let shared = selected.binding.as_ref().and_then(|binding| binding.checker.clone());
        let checker = shared.unwrap_or_else(|| Arc::new(selected.settings.checker.clone()));
        selected.settings.checker.settings.clear();
        let facts = std::mem::take(&mut selected.facts);
        let fact_names = facts.metadata.union(&facts.metrics).cloned().collect();
        let fingerprint = fingerprint(&checker);
        Arc::new(ResolvedCheck { selected, checker, profile, facts, fact_names, fingerprint })
    }

    /// Returns whether the switches allow the checks of a service.
    pub(super) fn is_enabled(&self, service: &ServiceKey) -> bool {
        self.switches.health_check_enabled
            || self.switches.health_check_white_list.contains(&service.grouped())
    }

    /// Returns whether some member probes a persistent instance.
    pub(in crate::naming) fn is_probed(&self, subject: Subject<'_>) -> bool {
        self.is_enabled(subject.service.key)
            && !self.select(subject.service, subject.instance).settings.checker.is_none()
    }

    /// Returns whether the check or the address of a target has changed since its latest probe started.
    pub(super) fn has_changed(&self, id: TargetId, subject: Subject<'_>, check: &ResolvedCheck) -> bool {
        self.probes.get(id).is_some_and(|probe| probe.fingerprint != check.fingerprint(subject))
    }

    /// Returns whether this node probes the target. Every node runs the timers, so that probes stay spread
    /// over the interval after a takeover.
    pub(super) fn checks_here(&self, id: TargetId) -> bool {
        self.probes.get(id).is_some_and(|probe| self.ring.owns(&probe.client))
    }
}
