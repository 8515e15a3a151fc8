//! Lists the targets of this member that have no verdicts, or a warning.

use super::HealthChecks;
use crate::base::ids::ServiceKey;
use crate::naming::TargetId;
use crate::naming::registry::Registry;
use crate::verdicts::concern::{Concern, ConcernKind};
use crate::verdicts::plugin::Outcome;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

const MAX_MESSAGE_CHARS: usize = 200;

impl HealthChecks {
    fn concerned(&self) -> [(ConcernKind, &BTreeMap<ServiceKey, BTreeSet<TargetId>>); 2] {
        [(ConcernKind::Unchecked, &self.unchecked), (ConcernKind::Warning, self.probes.warned.by_service())]
    }

    pub(in crate::naming) fn service_concerns(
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

    pub(in crate::naming) fn instance_concerns(
        &self,
        registry: &Registry,
        service: &ServiceKey,
        max: usize,
    ) -> Vec<(String, Concern)> {
        let targets = self.concerned().into_iter().flat_map(|(kind, services)| {
            services.get(service).into_iter().flatten().map(move |id| (kind, *id))
        });
        let describe =
            |(kind, id)| Some((self.subject(registry, id)?.instance.metadata_id(), self.concern(kind, id)?));
        targets.filter_map(describe).take(max).collect()
    }

    fn concern(&self, kind: ConcernKind, id: TargetId) -> Option<Concern> {
        let probe = self.probes.get(id)?;
        let (since, (code, message)) = if kind == ConcernKind::Unchecked {
            probe.gap.as_ref().map(|gap| (gap.since, gap.cause()))?
        } else {
            // A warning outlasts the next few verdicts.
            let (at, last) = probe.state.last.as_ref()?;
            let message = if last.outcome == Outcome::Warning { last.message.as_str() } else { "" };
            let streak = probe.state.history.newest_first().find(|one| one.outcome == Outcome::Warning);
            streak.map_or((*at, ("", "")), |streak| (streak.since, (&*streak.code, message)))
        };
        let message = message.chars().take(MAX_MESSAGE_CHARS).collect();
        Some(Concern { kind, instances: 1, since, code: code.to_owned(), message, failures: 0 })
    }
}
