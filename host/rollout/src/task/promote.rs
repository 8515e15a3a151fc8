//! Moves a candidate through shadow and probation, and makes it the active version.

use super::RolloutTask;
use crate::candidate::LocalCandidate;
use crate::plugins::PluginIdentity;
use crate::trial::VersionTrial;
use muster_core::rollout::{RolloutStage, RolloutStep, TrialRole};
use muster_wasm::{PluginState, PluginVersion};
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl RolloutTask {
    /// Takes all steps that the candidate's statistics and the decisions about it allow.
    pub(crate) async fn advance(&mut self, identity: &PluginIdentity) {
        let now = self.context.clock.now();
        if let Some(step) = self.candidate(identity).and_then(LocalCandidate::begin_step_faults) {
            self.queue_step(identity.clone(), step);
        }
        while let Some(candidate) = self.candidate(identity) {
            let stats = candidate.stats();
            let decisions = candidate.effective_decisions();
            if let Some(trial) = &candidate.trial {
                trial.collect_differences(&mut candidate.differences);
                trial.update(
                    decisions.accepts_differences(),
                    candidate.rollout.missing_runs(now, &stats, decisions),
                );
            }
            match candidate.rollout.advance(now, &stats, decisions) {
                None => break,
                Some(RolloutStep::RollBack(reason)) => return self.fail(identity, reason).await,
                Some(RolloutStep::Enter(stage)) => {
                    self.record_stage(identity, stage, stats);
                    self.enter(identity, stage).await;
                }
            }
        }
    }

    async fn enter(&mut self, identity: &PluginIdentity, stage: RolloutStage) {
        let Some(candidate) = self.candidate(identity) else { return };
        let plugin = &identity.1;
        let version = candidate.version_name();
        let sha256 = candidate.digests.component.clone();
        let example = candidate.differences.first().map(ToString::to_string);
        // Shadow calls continue during a pause, to find the remaining differences and any malfunction.
        let has_shadow_calls = matches!(stage, RolloutStage::Shadow | RolloutStage::Paused);
        if has_shadow_calls && candidate.rollout.has_trial() && candidate.trial.is_none() {
            self.start_trial(identity, false, self.incumbent(identity));
        }
        match stage {
            RolloutStage::Shadow => {
                tracing::info!(plugin, stage = "shadow", "candidate entered the next stage")
            }
            RolloutStage::Paused => {
                tracing::warn!(
                    plugin,
                    version,
                    sha256,
                    example,
                    "rollout paused: the new version differs from the active one; see `muster plugin status`"
                );
                self.save().await;
            }
            RolloutStage::Probation => self.activate(identity).await,
            RolloutStage::Active => {
                tracing::info!(plugin = identity.1, "new version passed probation");
                self.end_probation(identity).await;
            }
            // Readiness is proposed at the next evaluation.
            _ => {}
        }
    }

    /// Makes the calls of the plugin try the candidate against `baseline`, the version that it replaces.
    pub(super) fn start_trial(
        &mut self,
        identity: &PluginIdentity,
        is_probation: bool,
        baseline: Option<PluginVersion>,
    ) {
        let trials = self.shared.0.trials.clone();
        let Some(candidate) = self.candidate(identity) else { return };
        candidate.trial = baseline.zip(candidate.version.clone()).map(|(baseline, version)| {
            let targets = candidate.targets.as_ref().map_or(&[][..], |targets| &targets.ids);
            let trial = VersionTrial::new(
                [baseline, version],
                is_probation,
                candidate.rollout.limits(),
                candidate.trial.as_deref(),
                targets,
            );
            trial.update(candidate.effective_decisions().accepts_differences(), 0);
            Arc::new(trial)
        });
        trials.set(identity, candidate.trial.clone());
    }

    async fn activate(&mut self, identity: &PluginIdentity) {
        let is_provisional = self.store.entry(identity).is_provisional;
        let is_file = self.candidate(identity).is_some_and(|candidate| candidate.role == TrialRole::File);
        let is_supervised = self
            .candidate(identity)
            .is_some_and(|candidate| matches!(candidate.role, TrialRole::Candidate(_)));
        // A provisional version is neither supervised, nor one to go back to.
        let incumbent = self.incumbent(identity).filter(|_| !is_provisional && !is_file);
        let Some(candidate) = self.candidate(identity) else { return };
        let Some(version) = candidate.version.clone() else { return };
        let digests = candidate.digests.clone();
        let is_accepted = candidate.effective_decisions().accepts_differences();
        candidate.decisions.passed_elsewhere = false;
        let was_quarantined = incumbent.as_ref().is_some_and(|old| old.info().state != PluginState::Ready);
        let baseline = incumbent.filter(|_| is_supervised);
        let previous = self.switch(identity, &version, baseline.clone()).await;
        let previous = previous.filter(|_| self.has_recorded_version(identity));
        let entry = self.store.entry(identity);
        if is_provisional {
            // The previous version is still the one that was recorded before.
            entry.previous.take_if(|previous| *previous == digests);
            entry.has_previous = entry.previous.is_some();
        } else {
            entry.has_previous = previous.is_some();
            entry.previous = entry.active.take();
            entry.was_previous_quarantined = was_quarantined;
        }
        entry.active = Some(digests);
        entry.is_provisional = is_file;
        entry.probation_accepted = Some(is_accepted);
        self.plugin(identity).previous = previous.filter(|_| !is_provisional);
        self.publish();
        self.shared.0.counts.activated.fetch_add(1, Ordering::Relaxed);
        self.save().await;
        let info = version.info();
        let version = info.version;
        let sha256 = info.inspection.sha256;
        tracing::info!(plugin = identity.1, version, sha256, "new version is active");
        match baseline {
            Some(_) => self.watch_members(identity),
            // No version could take over from a first one, and the others have supervised a missed one.
            None => self.end_probation(identity).await,
        }
    }

    /// Activates `version`, in probation if there is a `baseline`. Returns the previous version.
    ///
    /// An operator's quarantine carries over: the replicated row decides it for all versions, and would
    /// otherwise reapply it at the next sync.
    pub(super) async fn switch(
        &mut self,
        identity: &PluginIdentity,
        version: &PluginVersion,
        baseline: Option<PluginVersion>,
    ) -> Option<PluginVersion> {
        let is_disabled = self.store.get(identity).is_some_and(|entry| entry.disabled);
        version.set_disabled(is_disabled);
        self.end_trial(identity);
        let previous = self.context.plugins.activate(version);
        if baseline.is_some() {
            self.start_trial(identity, true, baseline);
        }
        self.refresh_users(identity).await;
        previous
    }

    /// Makes filters and the lookup use the version that is active now.
    pub(super) async fn refresh_users(&self, identity: &PluginIdentity) {
        self.context.registry.clear_filter_cache();
        self.context.registry.rebind_filters().await;
        self.context.registry.push_filtered_lists(identity).await;
    }

    /// Forgets the candidate without a verdict on it. A version on probation stays active.
    pub(super) fn drop_trial(&mut self, identity: &PluginIdentity) {
        self.end_trial(identity);
        self.store.entry(identity).probation_accepted = None;
        let is_idle = |candidate: &LocalCandidate| {
            !matches!(candidate.rollout.stage(), RolloutStage::Probation | RolloutStage::Active)
        };
        if let Some(version) =
            self.plugin(identity).candidate.take().filter(is_idle).and_then(|one| one.version)
        {
            version.retire();
        }
    }

    pub(crate) fn end_trial(&self, identity: &PluginIdentity) {
        self.shared.0.trials.set(identity, None);
    }
}
