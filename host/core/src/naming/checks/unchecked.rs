//! Finds the targets whose check gives no verdicts, whatever the reason.
//!
//! Such an instance keeps its health. Without this report, nobody would notice that its failure goes unseen.

use super::verdict_gap::{MAX_DURATION, VerdictGap};
use super::{HealthChecks, Subject, Timer};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::cluster::plugin_failure::{FailureKind, LastingFailures, PluginFailure};
use crate::cluster::unchecked::{MAX_UNCHECKED_SERVICES, UncheckedReport, UncheckedService};
use crate::naming::TargetId;
use crate::naming::registry::{Registry, ServiceView};
use crate::verdicts::plugin::{Outcome, Verdict};
use std::collections::BTreeSet;

/// Maximum number of instances that are listed with their cause.
const MAX_LISTED_INSTANCES: usize = 25;

impl HealthChecks {
    /// Notes that a target has missed a verdict, and returns its gap.
    pub(super) fn open_gap(&mut self, now: Millis, id: TargetId) -> Option<&mut VerdictGap> {
        let gap = self.probes.get_mut(id)?.gap.get_or_insert_with(|| {
            self.timers.insert(now + MAX_DURATION, Timer::Gap(id));
            Box::new(VerdictGap::new(now))
        });
        Some(gap)
    }

    /// Ends the gap of a target that has a verdict, or is no longer probed here.
    pub(super) fn close_gap(&mut self, id: TargetId) {
        let Some(probe) = self.probes.get_mut(id) else { return };
        if probe.gap.take().is_some()
            && let Some(targets) = self.unchecked.get_mut(&probe.service)
        {
            targets.remove(&id);
            if targets.is_empty() {
                self.unchecked.remove(&probe.service);
            }
        }
    }

    /// Opens, extends or ends the gap of a target after a probe.
    pub(super) fn track_gap(&mut self, now: Millis, id: TargetId, verdict: &Verdict) {
        let Some(probe) = self.probes.get_mut(id) else { return };
        probe.has_verdict = verdict.outcome != Outcome::Inconclusive;
        if probe.has_verdict {
            return self.close_gap(id);
        }
        let Some(gap) = self.open_gap(now, id) else { return };
        gap.extend(now, verdict);
        self.review_gap(now, id);
    }

    /// Reports a target if its gap has lasted.
    pub(super) fn review_gap(&mut self, now: Millis, id: TargetId) {
        if let Some(probe) = self.probes.get(id)
            && probe.gap.as_ref().is_some_and(|gap| gap.is_lasting(now))
        {
            self.unchecked.entry(probe.service.clone()).or_default().insert(id);
        }
    }

    /// Returns the reported targets. Each service is listed once before any is listed twice.
    pub(super) fn unchecked_instances(&self, registry: &Registry) -> LastingFailures {
        let in_turns = (0..MAX_LISTED_INSTANCES)
            .flat_map(|turn| self.unchecked.values().filter_map(move |targets| targets.iter().nth(turn)));
        let items = in_turns.take(MAX_LISTED_INSTANCES).filter_map(|id| self.describe_gap(registry, *id));
        LastingFailures { total: self.unchecked.values().map(BTreeSet::len).sum(), items: items.collect() }
    }

    fn describe_gap(&self, registry: &Registry, id: TargetId) -> Option<PluginFailure> {
        let gap = self.probes.get(id)?.gap.as_ref()?;
        let Subject { service, instance } = self.subject(registry, id)?;
        let (code, message) = gap.cause();
        let needs_brackets = instance.ip.contains(':') && !instance.ip.starts_with('[');
        let target =
            if needs_brackets { format!("[{}]:{}", instance.ip, instance.port) } else { instance.address() };
        Some(PluginFailure {
            kind: FailureKind::Check,
            plugin: self.select(service, instance).settings.checker.kind,
            code: code.to_owned(),
            message: message.to_owned(),
            namespace_id: Some(service.key.namespace().to_owned()),
            group_name: Some(service.key.group().to_owned()),
            service_name: Some(service.key.name().to_owned()),
            target: Some(target),
            count: gap.count,
            since: gap.since,
            last: gap.last,
        })
    }

    /// Returns how the targets of this member differ from the services that are `known` to be unchecked.
    pub(in crate::naming) fn unchecked_report(
        &mut self,
        registry: &Registry,
        known: &BTreeSet<ServiceKey>,
    ) -> UncheckedReport {
        let new = self.unchecked.iter().filter(|(service, _)| !known.contains(service));
        let new =
            new.take(MAX_UNCHECKED_SERVICES.saturating_sub(known.len())).filter_map(|(service, targets)| {
                let PluginFailure { plugin, target, code, message, .. } =
                    self.describe_gap(registry, *targets.first()?)?;
                let message = format!("{plugin} on {}: {message}", target?);
                Some(UncheckedService { service: service.clone(), code, message })
            });
        let new = new.collect();
        // A member that has withdrawn and hears no other knows of nobody who probes.
        let has_probers = self.ring.this.is_none() || !self.ring.members.is_empty();
        let known = known.iter().take(MAX_UNCHECKED_SERVICES).filter(|_| has_probers);
        let checked =
            known.filter(|service| !self.awaits_verdicts(registry.view(service))).cloned().collect();
        UncheckedReport { members: self.ring.members.clone(), new, checked }
    }

    /// Returns whether a target that is probed here has no verdict.
    /// A new one, as after a takeover, has none either.
    fn awaits_verdicts(&self, service: ServiceView<'_>) -> bool {
        if self.unchecked.contains_key(service.key) {
            return true;
        }
        let Some(entry) = service.entry.filter(|_| self.is_enabled(service.key)) else { return false };
        let own = entry.publications.iter().filter(|(client, _)| self.ring.owns(client));
        own.flat_map(|(client, one)| self.targets_of(service.key, client, one)).any(|(instance, target)| {
            let lacks_verdict =
                target.and_then(|id| self.probes.get(id)).is_some_and(|probe| !probe.has_verdict);
            lacks_verdict && self.is_probed(Subject { service, instance })
        })
    }
}
