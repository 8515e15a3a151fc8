//! Publishes the facts of verdicts as instance metadata, and collects them for metrics.
//!
//! For example, the verdict of 10.0.0.2:3306 has `role=replica`, and its service selects that fact. Callers
//! then see `muster.fact.role=replica` in the instance's metadata.
//!
//! Only the probing member has the verdicts. That member compares each verdict with the replicated overlay
//! and proposes the difference, so the next probe corrects a lost write or a takeover. `masks` covers the
//! time until the difference is committed.

use super::RoleTracker;
use super::facts_state::FactValue;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::Metadata;
use crate::model::listed::FactMask;
use crate::model::published_facts::PublishedFacts;
use crate::naming::TargetId;
use crate::naming::checks::inputs::{Inputs, Probed};
use crate::naming::checks::output::Output;
use crate::naming::checks::subject::Subject;
use crate::verdicts::facts::{self, FACT_PREFIX, KEY_REJECTED_ROLE, KEY_ROLE, KEY_STALE};
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::roles;
use std::collections::BTreeMap;

/// Maximum number of samples in [`FactSamples`].
pub const MAX_FACT_SAMPLES: usize = 10_000;

/// Identifies an exported fact.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FactSeries {
    /// The service.
    pub service: ServiceKey,
    /// The service cluster.
    pub cluster: String,
    /// `ip:port`
    pub address: String,
    /// Name of the fact.
    pub fact: String,
}

/// The exported facts of the instances that this node checks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FactSamples {
    /// At most [`MAX_FACT_SAMPLES`].
    pub samples: BTreeMap<FactSeries, FactValue>,
    /// Number of samples beyond that limit.
    pub dropped: usize,
}

impl RoleTracker {
    /// Returns the instance's committed facts, by metadata key.
    /// Those of a previous registration do not count.
    pub(super) fn published_facts(&self, subject: Subject<'_>) -> Metadata {
        let overlay = subject.overlay().filter(|_| self.mask_of(subject) != Some(FactMask::Ended));
        overlay.map(|overlay| overlay.facts.clone()).unwrap_or_default()
    }

    pub(crate) fn has_published_facts(&self, subject: Subject<'_>) -> bool {
        !self.published_facts(subject).is_empty()
    }

    /// Removes the published facts of an instance that is no longer checked.
    pub(crate) fn withdraw_facts(&self, subject: Subject<'_>, output: &mut Output) {
        if self.has_published_facts(subject) {
            output.pending.propose_facts(subject, Metadata::new());
        }
    }

    /// Updates the published facts from the target's last `verdict`, which arrived at `now`. `healthy`
    /// includes a transition that is not committed yet.
    pub(crate) fn update_facts(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        verdict: &Verdict,
        healthy: bool,
        output: &mut Output,
    ) {
        let Probed { id, subject, check, .. } = probed;
        let published = self.published_facts(subject);
        let committed = PublishedFacts::new(&published);
        let had_role = self.targets.get(&id).is_some_and(|state| state.accepted_role.is_some())
            || committed.role_name().is_some();
        if check.facts.is_empty() && published.is_empty() && !had_role && roles::reported(verdict).is_none() {
            self.forget_facts(id);
            return self.update_mask(subject, None, output);
        }
        let is_superseded = subject.is_superseded_primary(committed);
        let has_single_primary = self.has_single_primary(subject);
        let rejected_role = if healthy {
            // Only a pass ends a rejection. The server's failure is a separate write that may still be under
            // way, and the server would then look like a lagging replica, which can be shown as healthy.
            committed.rejected_role_name().filter(|_| !verdict.outcome.is_pass())
        } else {
            subject.rejected_role(verdict, committed, had_role, has_single_primary)
        };
        let state = self.targets.entry(id).or_default();

        state.label_values.retain(|name, _| check.facts.metrics.contains(name));
        for name in &check.facts.metrics {
            if let Some(value) = facts::value(&verdict.facts, name).filter(|v| facts::number(v).is_none()) {
                state.record_label_value(name, value);
            }
        }

        let is_inconclusive = verdict.outcome == Outcome::Inconclusive;
        state.inconclusive = if is_inconclusive { state.inconclusive.saturating_add(1) } else { 0 };
        // A failure below the `fall` threshold changes neither the health nor the facts that it lacks.
        let is_tolerated = healthy && verdict.outcome.is_failure();
        let mut limiters = std::mem::take(&mut state.limiters);
        let mut next: Vec<(String, &str)> = Vec::new();
        let mut is_stale = false;
        for name in &check.facts.metadata {
            let key = format!("{FACT_PREFIX}{name}");
            let mut limiter = limiters.remove(&key).unwrap_or_default();
            let current = published.get(&key);
            let observed = facts::value(&verdict.facts, name).filter(|_| !is_inconclusive);
            let value = if observed.is_none() && (is_inconclusive || is_tolerated) {
                let kept = current.filter(|_| !(is_superseded && key == KEY_ROLE));
                let is_unconfirmed = state.inconclusive >= check.profile.fall || committed.is_stale();
                is_stale |= kept.is_some() && is_unconfirmed;
                kept
            } else {
                limiter.next(now, current, observed)
            };
            next.extend(value.map(|value| (key.clone(), value)));
            state.limiters.insert(key, limiter);
        }
        next.extend(is_stale.then(|| (KEY_STALE.to_owned(), "true")));
        next.extend(rejected_role.map(|role| (KEY_REJECTED_ROLE.to_owned(), role)));
        let next: Metadata = next.into_iter().collect();
        if next != published {
            output.pending.propose_facts(subject, next.clone());
        } else if self.mask_of(subject) != Some(FactMask::Ended) {
            output.pending.cancel_facts(subject);
        }
        self.await_commit(now, probed, next, verdict, healthy, output);
    }

    /// Returns the exported facts in the last verdicts of the instances that this member probes.
    pub(crate) fn fact_samples<'a>(
        &self,
        inputs: Inputs<'_>,
        last_verdict: impl Fn(TargetId) -> Option<&'a Verdict>,
    ) -> FactSamples {
        let Inputs { registry, selector, scheduler, member } = inputs;
        let mut all = FactSamples::default();
        // The services are sorted, so the same samples are dropped in every scrape.
        for service in selector.services_with_metrics() {
            let Some(entry) = registry.services.get(service) else { continue };
            let own = entry.sorted().filter(|(client, _)| member.ring.owns(client));
            for (instance, target) in own.flat_map(|(client, one)| scheduler.targets_of(service, client, one))
            {
                let Some(check) = selector.cached(service, instance) else { continue };
                let probed = target.and_then(|id| last_verdict(id).zip(self.targets.get(&id)));
                let Some((verdict, state)) = probed else { continue };
                for fact in &check.facts.metrics {
                    let Some(value) = facts::value(&verdict.facts, fact) else { continue };
                    if all.samples.len() >= MAX_FACT_SAMPLES {
                        all.dropped += 1;
                        continue;
                    }
                    let series = FactSeries {
                        service: service.clone(),
                        cluster: instance.cluster.to_string(),
                        address: instance.address(),
                        fact: fact.clone(),
                    };
                    all.samples.insert(series, state.exported(fact, value));
                }
            }
        }
        all
    }
}
