//! What the lists and the reports of `Naming` read from the health checks.

use super::HealthChecks;
use crate::base::ids::ServiceKey;
use crate::cluster::fitness::Freshness;
use crate::cluster::unchecked::UncheckedReport;
use crate::naming::checks::evaluation::{ProbeState, VerdictEvaluator};
use crate::naming::checks::inputs::Inputs;
use crate::naming::checks::roles::{FactSamples, RoleTracker};
use crate::naming::checks::scheduling::ProbeScheduler;
use crate::naming::checks::selection::CheckSelector;
use crate::naming::checks::subject::Subject;
use crate::naming::lists::snapshot::CheckNotes;
use crate::naming::registry::Registry;
use crate::naming::ring::Ring;
use crate::naming::{NamingCounters, ProbedTargets, TargetId};
use crate::verdicts::check_state::Coverage;
use crate::verdicts::concern::Concern;
use std::collections::BTreeSet;

impl HealthChecks {
    pub(crate) const fn selector(&self) -> &CheckSelector {
        &self.selector
    }

    pub(crate) const fn scheduler(&self) -> &ProbeScheduler {
        &self.scheduler
    }

    pub(crate) const fn evaluator(&self) -> &VerdictEvaluator {
        &self.evaluator
    }

    pub(crate) const fn roles(&self) -> &RoleTracker {
        &self.roles
    }

    /// Returns the members that probe.
    pub(crate) const fn ring(&self) -> &Ring {
        &self.member.ring
    }

    pub(crate) const fn freshness(&self) -> Freshness {
        self.member.freshness
    }

    fn inputs<'a>(&'a self, registry: &'a Registry) -> Inputs<'a> {
        Inputs { registry, selector: &self.selector, scheduler: &self.scheduler, member: &self.member }
    }

    /// Returns the check's revision and its rules for listing the instance, or `None` if no member probes the
    /// instance.
    pub(crate) fn coverage(&mut self, subject: Subject<'_>, is_batch: bool) -> Option<Coverage> {
        self.selector.coverage(subject, is_batch)
    }

    /// Returns what a service's next list carries from the checks: whether a batch is left unchecked, the
    /// record of the primary, and whether the list is withheld.
    pub(crate) fn notes(&self, service: &ServiceKey) -> CheckNotes {
        let primary = self.roles.primary_record(service).cloned();
        CheckNotes::new(self.scheduler.has_skipped_batch(service), primary, self.roles.withholds(service))
    }

    /// Returns the state of a target, for `explain`.
    pub(crate) fn state(&self, id: TargetId) -> Option<ProbeState> {
        Some(self.evaluator.state(id, self.scheduler.get(id)?))
    }

    /// Returns the statistics that concern checks.
    pub(crate) fn counters(&self, registry: &Registry) -> NamingCounters {
        let counters = self.evaluator.counters(self.inputs(registry), self.scheduler.counters());
        NamingCounters {
            checks_late_by: self.output.lateness.delay(),
            verdicts_waiting_since: self.output.pending.waiting_since().or(counters.verdicts_waiting_since),
            ..counters
        }
    }

    /// Returns the targets that this member probes with `plugin`.
    pub(crate) fn probed_targets(&mut self, registry: &Registry, plugin: &str) -> ProbedTargets {
        let mut targets = ProbedTargets::default();
        for id in self.scheduler.ids() {
            let Some((subject, check)) = self.look_up(registry, id) else { continue };
            let is_enabled = self.selector.is_enabled(subject.service.key);
            if check.checker.kind == plugin && is_enabled && self.probes_here(id) {
                targets.ids.push(id);
                targets.max_interval = targets.max_interval.max(check.profile.max_interval);
            }
        }
        targets
    }

    /// Returns the exported facts in the last verdicts of the instances that this member probes.
    pub(crate) fn fact_samples(&self, registry: &Registry) -> FactSamples {
        let last_verdict = |id| self.evaluator.last_verdict(id).map(|(_, verdict)| verdict);
        self.roles.fact_samples(self.inputs(registry), last_verdict)
    }

    /// Returns how the targets of this member differ from the services that are `known` to be unchecked.
    pub(crate) fn unchecked_report(
        &self,
        registry: &Registry,
        known: &BTreeSet<ServiceKey>,
    ) -> UncheckedReport {
        self.evaluator.unchecked_report(self.inputs(registry), known)
    }

    /// Returns up to `max` concerns of a service's instances, by `ip:port:cluster`.
    pub(crate) fn instance_concerns(
        &self,
        registry: &Registry,
        service: &ServiceKey,
        max: usize,
    ) -> Vec<(String, Concern)> {
        self.evaluator.instance_concerns(self.inputs(registry), service, max)
    }

    /// Returns the numbers of timers and of services with parked targets.
    #[cfg(test)]
    pub(crate) fn timers_and_parked(&self) -> (usize, usize) {
        (self.output.timers.len(), self.scheduler.parked_services())
    }
}
