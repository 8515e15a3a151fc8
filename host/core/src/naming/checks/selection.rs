//! Selects the check of a service cluster, and its parameters.

use super::{HealthChecks, Subject};
use crate::facts::FactSelection;
use crate::health::{CheckProfile, ParamOrigin};
use crate::ids::ServiceKey;
use crate::named_check::SelectedCheck;
use crate::naming::registry::ServiceView;
use crate::naming::{ProbeJob, TargetId};
use crate::plugin::Target;
use crate::rollout::fingerprint;
use crate::service::{CheckerSettings, ClusterSettings};
use crate::time::Millis;
use std::sync::Arc;

/// The effective check of a service cluster.
#[derive(Debug)]
pub(super) struct ResolvedCheck {
    settings: ClusterSettings,
    pub checker: Arc<CheckerSettings>,
    pub profile: CheckProfile,
    pub facts: FactSelection,
    /// All names in `facts`.
    fact_names: Arc<[String]>,
    /// Of the checker and its port.
    fingerprint: u64,
}

impl ResolvedCheck {
    /// Identifies what a probe of `subject` does, and where. Its timing is left out.
    pub(super) fn fingerprint(&self, subject: Subject<'_>) -> u64 {
        fingerprint(&(self.fingerprint, &subject.instance.ip, subject.instance.port))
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
            target: Arc::new(subject.probe_target(&self.settings)),
            checker: self.checker.clone(),
            lateness,
            state,
            timeout: self.profile.timeout,
            facts: self.fact_names.clone(),
        })
    }
}

impl Subject<'_> {
    pub(in crate::naming) fn probe_target(self, settings: &ClusterSettings) -> Target {
        let (service, instance) = (self.service.key, self.instance);
        let uses_instance_port = settings.use_instance_port || settings.checker.kind == "MYSQL"; // N297
        Target {
            address: instance.ip.to_string(),
            port: if uses_instance_port { instance.port } else { settings.check_port },
            namespace: service.namespace().to_owned(),
            group: service.group().to_owned(),
            service: service.name().to_owned(),
            cluster: instance.cluster.to_string(),
            metadata: instance.metadata.to_vec(),
        }
    }
}

impl HealthChecks {
    pub(in crate::naming) fn select(&self, service: ServiceView<'_>, cluster: &str) -> SelectedCheck {
        self.rules.select(service.key, cluster, service.metadata)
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
    }

    pub(super) fn resolve(&mut self, subject: Subject<'_>) -> Arc<ResolvedCheck> {
        let (service, cluster) = (subject.service, &*subject.instance.cluster);
        if let Some(check) = self.resolved.get(service.key).and_then(|all| all.get(cluster)) {
            return check.clone();
        }
        let SelectedCheck { settings, facts, .. } = self.select(service, cluster);
        let (profile, _) = self.profile(service.key, cluster, &settings);
        let (checker, fact_names) =
            (Arc::new(settings.checker.clone()), facts.metadata.union(&facts.metrics).cloned().collect());
        let fingerprint =
            fingerprint(&(&checker, (!settings.use_instance_port).then_some(settings.check_port)));
        let check = Arc::new(ResolvedCheck { checker, settings, profile, facts, fact_names, fingerprint });
        self.resolved.entry(service.key.clone()).or_default().insert(cluster.to_owned(), check.clone());
        check
    }

    /// Returns whether the switches allow the checks of a service.
    pub(super) fn is_enabled(&self, service: &ServiceKey) -> bool {
        self.switches.health_check_enabled
            || self.switches.health_check_white_list.contains(&service.grouped())
    }

    /// Returns whether some member probes a persistent instance.
    pub(in crate::naming) fn is_probed(&self, subject: Subject<'_>) -> bool {
        self.is_enabled(subject.service.key)
            && !self.select(subject.service, &subject.instance.cluster).settings.checker.is_none()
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
