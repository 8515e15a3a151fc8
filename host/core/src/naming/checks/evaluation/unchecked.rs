//! Finds and reports the targets whose check gives no verdicts, whatever the reason.
//!
//! For example, a plugin crashes at every probe of 10.0.0.2. The instance keeps its health, so without this
//! report its failure would go unseen. A *gap* opens when a target misses a verdict, and closes with the next
//! conclusive verdict. `verdict_gap` decides when a gap has lasted long enough to be reported.

use super::verdict_gap::{MAX_DURATION, VerdictGap};
use super::{VerdictEvaluator, remove_from};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::cluster::plugin_failure::{FailureKind, LastingFailures, PluginFailure};
use crate::cluster::unchecked::{MAX_UNCHECKED_SERVICES, UncheckedReport, UncheckedService};
use crate::naming::TargetId;
use crate::naming::checks::inputs::{Inputs, Probed};
use crate::naming::checks::output::{Timer, Timers};
use crate::naming::checks::subject::Subject;
use crate::verdicts::plugin::{Outcome, Verdict};
use std::collections::BTreeSet;

/// Maximum number of instances that are listed with their cause.
const MAX_LISTED_INSTANCES: usize = 25;

impl VerdictEvaluator {
    /// Notes that a target has missed a verdict, and returns its gap.
    pub(crate) fn open_gap(
        &mut self,
        now: Millis,
        id: TargetId,
        service: &ServiceKey,
        timers: &mut Timers,
    ) -> &mut VerdictGap {
        self.targets.entry(id, service).gap.get_or_insert_with(|| {
            timers.insert(now + MAX_DURATION, Timer::Gap(id));
            Box::new(VerdictGap::new(now))
        })
    }

    /// Ends the gap of a target that has a verdict, or is no longer probed here.
    pub(super) fn close_gap(&mut self, id: TargetId) {
        if let Some(state) = self.targets.get_mut(id)
            && state.gap.take().is_some()
        {
            remove_from(&mut self.unchecked, &state.service, id);
        }
    }

    /// Opens, extends or ends the gap of a target after a probe.
    pub(super) fn track_gap(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        verdict: &Verdict,
        timers: &mut Timers,
    ) {
        let Probed { id, subject, .. } = probed;
        let is_conclusive = verdict.outcome != Outcome::Inconclusive;
        self.targets.entry(id, subject.service.key).has_verdict = is_conclusive;
        if is_conclusive {
            return self.close_gap(id);
        }
        self.open_gap(now, id, subject.service.key, timers).extend(now, verdict);
        self.review_gap(now, id);
    }

    /// Adds a target to the report if its gap has lasted.
    pub(crate) fn review_gap(&mut self, now: Millis, id: TargetId) {
        if let Some(state) = self.targets.get(id)
            && state.gap.as_ref().is_some_and(|gap| gap.is_lasting(now))
        {
            self.unchecked.entry(state.service.clone()).or_default().insert(id);
        }
    }

    /// Returns the reported targets of a service.
    pub(crate) fn unchecked_targets(&self, service: &ServiceKey) -> BTreeSet<TargetId> {
        self.unchecked.get(service).cloned().unwrap_or_default()
    }

    /// Describes the reported targets. Each service is listed once before any is listed twice.
    pub(super) fn unchecked_instances(&self, inputs: Inputs<'_>) -> LastingFailures {
        let in_turns = (0..MAX_LISTED_INSTANCES)
            .flat_map(|turn| self.unchecked.values().filter_map(move |targets| targets.iter().nth(turn)));
        let items = in_turns.take(MAX_LISTED_INSTANCES).filter_map(|id| self.describe_gap(inputs, *id));
        LastingFailures { total: self.unchecked.values().map(BTreeSet::len).sum(), items: items.collect() }
    }

    fn describe_gap(&self, inputs: Inputs<'_>, id: TargetId) -> Option<PluginFailure> {
        let gap = self.targets.get(id)?.gap.as_ref()?;
        let Subject { service, instance } = inputs.scheduler.subject(inputs.registry, id)?;
        let (code, message) = gap.cause();
        let needs_brackets = instance.ip.contains(':') && !instance.ip.starts_with('[');
        let target =
            if needs_brackets { format!("[{}]:{}", instance.ip, instance.port) } else { instance.address() };
        Some(PluginFailure {
            kind: FailureKind::Check,
            plugin: inputs.selector.select(service, instance).settings.checker.kind,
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
    pub(crate) fn unchecked_report(
        &self,
        inputs: Inputs<'_>,
        known: &BTreeSet<ServiceKey>,
    ) -> UncheckedReport {
        let new = self.unchecked.iter().filter(|(service, _)| !known.contains(service));
        let new =
            new.take(MAX_UNCHECKED_SERVICES.saturating_sub(known.len())).filter_map(|(service, targets)| {
                let PluginFailure { plugin, target, code, message, .. } =
                    self.describe_gap(inputs, *targets.first()?)?;
                let message = format!("{plugin} on {}: {message}", target?);
                Some(UncheckedService { service: service.clone(), code, message })
            });
        let ring = &inputs.member.ring;
        // A member that has withdrawn and hears no other member knows of no member that probes.
        let has_probers = ring.this.is_none() || !ring.members.is_empty();
        let known = known.iter().take(MAX_UNCHECKED_SERVICES).filter(|_| has_probers);
        let checked = known.filter(|service| !self.awaits_verdicts(inputs, service)).cloned().collect();
        UncheckedReport { members: ring.members.clone(), new: new.collect(), checked }
    }

    /// Returns whether a target of the service that is probed here has no verdict. A target that this member
    /// has just taken over has none either, so a takeover does not end the report.
    fn awaits_verdicts(&self, inputs: Inputs<'_>, key: &ServiceKey) -> bool {
        let Inputs { registry, selector, scheduler, member } = inputs;
        if self.unchecked.contains_key(key) {
            return true;
        }
        let service = registry.view(key);
        let Some(entry) = service.entry.filter(|_| selector.is_enabled(key)) else { return false };
        let own = entry.publications.iter().filter(|(client, _)| member.ring.owns(client));
        own.flat_map(|(client, one)| scheduler.targets_of(key, client, one)).any(|(instance, target)| {
            let lacks_verdict =
                target.is_some_and(|id| self.targets.get(id).is_none_or(|state| !state.has_verdict));
            lacks_verdict && selector.is_probed(Subject { service, instance })
        })
    }
}
