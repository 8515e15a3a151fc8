//! The steps and queries of the naming state that concern its [health checks](super::checks).

use super::{FactSamples, Naming, ProbeReport, ProbedTargets, TargetId};
use crate::base::ids::ServiceKey;
use crate::base::targets::TargetDenied;
use crate::base::time::Millis;
use crate::checks::health::{CheckProfile, CheckRules, ParamOrigin};
use crate::checks::named_check::{CheckSource, SelectedCheck};
use crate::cluster::unchecked::UncheckedReport;
use crate::model::instance::Instance;
use crate::model::service::{CheckerSettings, ClusterSettings};
use crate::verdicts::concern::Concern;
use crate::verdicts::plugin::{Outcome, Target};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Naming {
    /// Handles the result of a probe. A health transition is proposed, and takes effect once committed.
    pub fn complete_probe(&mut self, now: Millis, id: TargetId, report: ProbeReport) {
        self.checks.complete_probe(now, &self.registry, id, report);
    }

    /// Records that a running probe only waits for its target.
    /// It no longer counts towards `ProbeLimits::busy`.
    pub fn mark_probe_idle(&mut self, now: Millis, id: TargetId) {
        self.checks.mark_probe_idle(now, &self.registry, id);
    }

    /// Handles the second opinions of the members that responded. Call it once for each request.
    pub fn receive_opinions(&mut self, now: Millis, id: TargetId, outcomes: &[Outcome]) {
        self.checks.receive_opinions(now, &self.registry, id, outcomes, false);
    }

    /// Like [`Self::receive_opinions`], if all of them are [shareable](ProbeReport::is_shareable).
    pub fn receive_shared_opinions(&mut self, now: Millis, id: TargetId, outcomes: &[Outcome]) {
        self.checks.receive_opinions(now, &self.registry, id, outcomes, true);
    }

    /// Applies new rules and named checks to all instances. Their health stays as it is until the next
    /// verdict, except that an ephemeral instance which loses its check becomes healthy.
    pub fn replace_check_rules(&mut self, now: Millis, rules: CheckRules) {
        self.checks.replace_rules(now, &mut self.registry, rules);
    }

    /// Returns the targets that this node probes with `plugin`.
    pub fn probed_targets(&mut self, plugin: &str) -> ProbedTargets {
        self.checks.probed_targets(&self.registry, plugin)
    }

    /// Returns the exported facts in the last verdicts of the instances that this node checks.
    pub fn fact_samples(&self) -> FactSamples {
        self.checks.fact_samples(&self.registry)
    }

    /// Returns how the instances that this node probes differ from the services that are `known`
    /// to be unchecked.
    pub fn unchecked_report(&self, known: &BTreeSet<ServiceKey>) -> UncheckedReport {
        self.checks.unchecked_report(&self.registry, known)
    }

    /// Returns the concerns of the instances that this node probes, for the next `max` services with any.
    pub fn service_concerns(
        &self,
        after: Option<&ServiceKey>,
        max: usize,
    ) -> Vec<(ServiceKey, Vec<Concern>)> {
        self.checks.evaluator().service_concerns(after, max)
    }

    /// Returns up to `max` concerns of the instances that this node probes, by [`Instance::metadata_id`].
    pub fn instance_concerns(&self, service: &ServiceKey, max: usize) -> Vec<(String, Concern)> {
        self.checks.instance_concerns(&self.registry, service, max)
    }

    pub(super) fn select_check(&self, service: &ServiceKey, instance: &Instance) -> SelectedCheck {
        self.checks.selector().select(self.registry.view(service), instance)
    }

    /// Returns the parameters of `check`, and the origin of each.
    pub(super) fn explain_profile(
        &self,
        service: &ServiceKey,
        cluster: &str,
        check: &SelectedCheck,
    ) -> (CheckProfile, Vec<ParamOrigin>) {
        let (profile, mut origins) = self.checks.selector().profile(service, cluster, check);
        if let CheckSource::Binding { scope } = &check.source {
            // A binding stores its timing in the same form as a service cluster.
            for origin in origins.iter_mut().filter(|origin| origin.is_set_by_check) {
                origin.source = format!("binding: {scope}");
            }
        }
        (profile, origins)
    }

    /// Returns the target, checker and timeout of the probe that `instance` would get if
    /// `settings` were saved.
    pub fn unsaved_probe(
        &self,
        service: &ServiceKey,
        instance: &Instance,
        settings: ClusterSettings,
    ) -> (Target, Arc<CheckerSettings>, Millis) {
        let mut metadata = self.registry.view(service).metadata.cloned().unwrap_or_default();
        metadata.clusters.insert(instance.cluster.to_string(), settings.clone());
        let has_primary_record = metadata.records_primary();
        let check = SelectedCheck { settings, has_primary_record, ..SelectedCheck::default() };
        let (profile, _) = self.checks.selector().profile(service, &instance.cluster, &check);
        (check.target(service, instance), Arc::new(check.settings.checker), profile.timeout)
    }

    /// Returns whether health may be set manually, which requires the checker `NONE`.
    pub fn health_is_manual(&self, service: &ServiceKey, cluster: &str) -> bool {
        let instance = Instance { cluster: cluster.into(), ephemeral: false, ..Instance::new("", 0) };
        self.select_check(service, &instance).settings.checker.is_none()
    }

    /// Checks that a persistent instance at `host` is either not probed or an allowed target. Host names are
    /// resolved and checked at each probe.
    ///
    /// # Errors
    /// Returns [`TargetDenied`] if the target is denied.
    pub fn admit_target(&self, service: &ServiceKey, cluster: &str, host: &str) -> Result<(), TargetDenied> {
        if self.health_is_manual(service, cluster) {
            return Ok(());
        }
        self.options.targets.check_host(host)
    }

    /// Checks that new settings do not start probing a denied target. A denied instance that already had a
    /// checker is never probed, and does not block the change.
    ///
    /// # Errors
    /// Returns [`TargetDenied`] if a target is denied.
    pub fn admit_checker(
        &self,
        service: &ServiceKey,
        cluster: &str,
        settings: &ClusterSettings,
    ) -> Result<(), TargetDenied> {
        if settings.checker.is_none() || !self.health_is_manual(service, cluster) {
            return Ok(());
        }
        let publishers = self.publishers(service);
        let mut instances = publishers.iter().map(|publisher| &publisher.instance);
        instances.try_for_each(|instance| {
            let is_checked = !instance.ephemeral && &*instance.cluster == cluster;
            if is_checked { self.options.targets.check_host(&instance.ip) } else { Ok(()) }
        })
    }
}
