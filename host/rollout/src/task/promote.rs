//! Moves a candidate through shadow, canary and probation, and makes it the active version.

use super::RolloutTask;
use super::cluster::RolloutProposal;
use super::rollback::failure_record;
use crate::candidate::RolloutScope;
use crate::comparison::VersionTrial;
use crate::plugins::PluginIdentity;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{PluginOp, RolloutDecision, RolloutStage};
use muster_wasm::PluginVersion;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl RolloutTask {
    /// Advances all candidates based on their statistics.
    pub(super) async fn observe(&mut self) {
        let now = self.context.clock.now();
        let mut decisions = Vec::new();
        for (identity, plugin) in &mut self.plugins {
            if let Some(candidate) = &mut plugin.candidate {
                let stats = candidate.stats();
                decisions.push((identity.clone(), candidate.rollout.observe(now, &stats)));
            }
        }
        for (identity, decision) in decisions {
            self.apply_decision(&identity, decision).await;
        }
        self.propose_updates();
    }

    pub(crate) async fn apply_decision(&mut self, identity: &PluginIdentity, decision: RolloutDecision) {
        self.record_decision(identity, &decision);
        match decision {
            // Readiness is proposed at the next evaluation.
            RolloutDecision::Stay | RolloutDecision::Ready => {}
            RolloutDecision::Enter(stage) => self.enter_stage(identity, stage),
            RolloutDecision::Activate => self.activate(identity).await,
            RolloutDecision::Finalize => {
                self.end_trial(identity);
                if let Some(plugin) = self.plugins.get_mut(identity) {
                    plugin.candidate = None;
                    tracing::info!(plugin = identity.1, "new version passed probation");
                    self.save().await;
                }
            }
            RolloutDecision::RollBack(reason) => {
                let Some(candidate) = self.candidate(identity) else { return };
                let scope = candidate.scope;
                let failure = failure_record(candidate, reason);
                let example = failure.example.as_ref().map(|text| format!(" ({text})")).unwrap_or_default();
                let message = format!("{}{example}", failure.reason);
                self.drop_candidate(identity, failure).await;
                // A member that is catching up rolls back only locally: the others have accepted the version.
                let Some(plugin) = self.plugins.get_mut(identity) else { return };
                match scope {
                    RolloutScope::Local => {}
                    RolloutScope::Cluster(serial) => plugin.refused = Some((serial, message)),
                    RolloutScope::CatchUp(serial) => plugin.missed = Some(serial),
                }
            }
        }
    }

    /// Enters the shadow or canary stage.
    fn enter_stage(&mut self, identity: &PluginIdentity, stage: RolloutStage) {
        let version = self.candidate(identity).and_then(|candidate| candidate.version.clone());
        self.start_trial(identity, stage, version.as_ref());
        tracing::info!(plugin = identity.1, stage = stage.as_str(), "candidate entered the next stage");
    }

    /// Makes probes also call the inactive version, with fresh statistics. `other` is the candidate, or the
    /// previous version during probation.
    fn start_trial(&mut self, identity: &PluginIdentity, stage: RolloutStage, other: Option<&PluginVersion>) {
        let shadow_share = self.limits.shadow_share;
        let Some(check) = other.and_then(PluginVersion::health_check) else { return };
        let trial = Arc::new(VersionTrial::new(check, stage, shadow_share));
        if let Some(candidate) = self.candidate(identity) {
            candidate.trial = Some(trial.clone());
            self.shared.0.trials.set(&identity.1, Some(trial));
        }
    }

    async fn activate(&mut self, identity: &PluginIdentity) {
        let Some(candidate) = self.candidate(identity) else { return };
        let Some(version) = candidate.version.clone() else { return };
        let (digests, origin) = (candidate.digests.clone(), candidate.origin);
        candidate.trial = None;
        candidate.baseline = version.info().counters;
        self.end_trial(identity);
        let previous = self.switch(identity, &version).await;
        self.start_trial(identity, RolloutStage::Probation, previous.as_ref());
        let entry = self.store.entry(identity, origin);
        entry.origin = origin;
        // A file that was refused earlier must not replace this version after a restart.
        entry.retry = false;
        entry.has_previous = previous.is_some();
        entry.previous = entry.active.replace(digests);
        (entry.candidate, entry.approved) = (None, None);
        self.plugins.entry(identity.clone()).or_default().previous = previous;
        self.shared.0.counts.activated.fetch_add(1, Ordering::Relaxed);
        self.save().await;
        let info = version.info();
        let (version, sha256) = (info.version, info.inspection.sha256);
        tracing::info!(plugin = identity.1, version, sha256, "new version is active");
    }

    /// Activates `version` and returns the previous one.
    ///
    /// An operator's quarantine carries over: the replicated row decides it for all versions, and would
    /// otherwise reapply it at the next sync.
    pub(super) async fn switch(
        &mut self,
        identity: &PluginIdentity,
        version: &PluginVersion,
    ) -> Option<PluginVersion> {
        let is_disabled = self.store.get(identity).is_some_and(|entry| entry.disabled);
        version.set_disabled(is_disabled);
        let previous = self.context.plugins.activate(version);
        self.context.registry.clear_filter_cache();
        self.context.registry.rebind_filters().await;
        self.context.registry.push_filtered_lists(identity).await;
        // Switching versions ends a quarantine, but only on a standalone node: one member's switch must not
        // release it for the others.
        if is_disabled && self.context.links.is_none() {
            self.proposals.push(RolloutProposal {
                identity: identity.clone(),
                action: PluginOp::SetDisabled { disabled: false },
                reply: None,
            });
        }
        previous
    }

    /// Ends the trial. Probes in flight finish with the candidate they started with.
    pub(crate) fn end_trial(&self, identity: &PluginIdentity) {
        if identity.0 == PluginKind::HealthCheck {
            self.shared.0.trials.set(&identity.1, None);
        }
    }
}
