//! The steps of the naming state that concern its [health checks](super::checks).

use super::{HealthExplanation, Naming, ProbeReport, ProbedTargets, TargetId};
use crate::base::ids::ServiceKey;
use crate::base::targets::TargetDenied;
use crate::base::time::Millis;
use crate::checks::health::CheckRules;
use crate::checks::named_check::SelectedCheck;
use crate::model::instance::Instance;
use crate::model::service::ClusterSettings;
use crate::verdicts::check_state::CheckState;
use crate::verdicts::plugin::Outcome;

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

    /// Advances the next probe of an explained instance that is passing, to at most one per second.
    pub fn refresh_verdict(&mut self, now: Millis, explanation: &HealthExplanation) {
        let is_passing = explanation.instance.check_state() == Some(CheckState::Passing);
        if let Some(target) = explanation.target.filter(|_| is_passing) {
            self.checks.refresh(now, target);
        }
    }

    pub(super) fn select_check(&self, service: &ServiceKey, instance: &Instance) -> SelectedCheck {
        self.checks.selector().select(self.registry.view(service), instance)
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
        let publications = self.registry.services.get(service).into_iter().flat_map(|entry| entry.sorted());
        let mut instances = publications.flat_map(|(_, publication)| publication.instances.iter());
        instances.try_for_each(|instance| {
            let is_checked = !instance.ephemeral && &*instance.cluster == cluster;
            if is_checked { self.options.targets.check_host(&instance.ip) } else { Ok(()) }
        })
    }
}
