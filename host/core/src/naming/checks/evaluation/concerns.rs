//! Describes the *concerns* of the targets that this member probes: a lack of verdicts, or a warning.
//!
//! A concern does not change the instance's health, so the overview and the list of services ask each member
//! for its concerns. `unchecked` and `warnings` decide when a concern begins and ends.

use super::{TargetsByService, VerdictEvaluator};
use crate::base::ids::ServiceKey;
use crate::naming::TargetId;
use crate::naming::checks::inputs::Inputs;
use crate::verdicts::concern::{Concern, ConcernKind};
use crate::verdicts::plugin::Outcome;
use std::collections::BTreeMap;
use std::ops::Bound;

const MAX_MESSAGE_CHARS: usize = 200;

impl VerdictEvaluator {
    fn concerned(&self) -> [(ConcernKind, &TargetsByService); 2] {
        [(ConcernKind::Unchecked, &self.unchecked), (ConcernKind::Warning, &self.warned)]
    }

    /// Returns the concerns of the next `max` services after `after`. One instance stands for each concern.
    pub(crate) fn service_concerns(
        &self,
        after: Option<&ServiceKey>,
        max: usize,
    ) -> Vec<(ServiceKey, Vec<Concern>)> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let mut found = BTreeMap::<ServiceKey, Vec<Concern>>::new();
        for (kind, services) in self.concerned() {
            for (service, targets) in services.range::<ServiceKey, _>(range).take(max) {
                let example = targets.first().and_then(|id| self.concern(kind, *id));
                let concern = example.map(|example| Concern { instances: targets.len(), ..example });
                found.entry(service.clone()).or_default().extend(concern);
            }
        }
        found.into_iter().take(max).collect()
    }

    /// Returns up to `max` concerns of a service's instances, by `ip:port:cluster`.
    pub(crate) fn instance_concerns(
        &self,
        inputs: Inputs<'_>,
        service: &ServiceKey,
        max: usize,
    ) -> Vec<(String, Concern)> {
        let targets = self.concerned().into_iter().flat_map(|(kind, services)| {
            services.get(service).into_iter().flatten().map(move |id| (kind, *id))
        });
        let describe = |(kind, id)| {
            let subject = inputs.scheduler.subject(inputs.registry, id)?;
            Some((subject.instance.metadata_id(), self.concern(kind, id)?))
        };
        targets.filter_map(describe).take(max).collect()
    }

    fn concern(&self, kind: ConcernKind, id: TargetId) -> Option<Concern> {
        let state = self.targets.get(id)?;
        let (since, (code, message)) = if kind == ConcernKind::Unchecked {
            state.gap.as_ref().map(|gap| (gap.since, gap.cause()))?
        } else {
            // A warning lasts for a few verdicts after the last verdict that had it, so its code comes from
            // the history. The history keeps no messages.
            let (at, last) = state.last.as_ref()?;
            let message = if last.outcome == Outcome::Warning { last.message.as_str() } else { "" };
            let streak = state.history.newest_first().find(|one| one.outcome == Outcome::Warning);
            streak.map_or((*at, ("", "")), |streak| (streak.since, (&*streak.code, message)))
        };
        let message = message.chars().take(MAX_MESSAGE_CHARS).collect();
        Some(Concern { kind, instances: 1, since, code: code.to_owned(), message, failures: 0 })
    }
}
