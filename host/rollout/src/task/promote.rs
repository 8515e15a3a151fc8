//! Moves a candidate through shadow, canary and probation, and makes it the active version.

use super::Task;
use super::cluster::Saying;
use super::rollback::failed;
use crate::candidate::Bond;
use crate::comparison::Trial;
use crate::plugins::Identity;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{Act, Decision, Stage};
use muster_wasm::PluginVersion;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Task {
    /// Advances all candidates based on their statistics.
    pub(super) async fn observe(&mut self) {
        let now = self.parts.clock.now();
        let mut decisions = Vec::new();
        for (whom, plugin) in &mut self.plugins {
            if let Some(candidate) = &mut plugin.candidate {
                let seen = candidate.seen();
                decisions.push((whom.clone(), candidate.rollout.observe(now, &seen)));
            }
        }
        for (whom, decision) in decisions {
            self.carry_out(&whom, decision).await;
        }
        self.speak();
    }

    pub(crate) async fn carry_out(&mut self, whom: &Identity, decision: Decision) {
        self.tell(whom, &decision);
        match decision {
            // Readiness is proposed at the next evaluation.
            Decision::Stay | Decision::Ready => {}
            Decision::Enter(stage) => self.try_out(whom, stage),
            Decision::Activate => self.activate(whom).await,
            Decision::Settle => {
                self.end_trial(whom);
                if let Some(plugin) = self.plugins.get_mut(whom) {
                    plugin.candidate = None;
                    tracing::info!(plugin = whom.1, "new version passed probation");
                    self.save().await;
                }
            }
            Decision::RollBack(reason) => {
                let Some(candidate) = self.candidate(whom) else { return };
                let bond = candidate.bond;
                let failed = failed(candidate, reason);
                let example = failed.example.as_ref().map(|text| format!(" ({text})")).unwrap_or_default();
                let why = format!("{}{example}", failed.reason);
                self.drop_candidate(whom, failed).await;
                // A member that is catching up rolls back only locally: the others have accepted the version.
                let Some(plugin) = self.plugins.get_mut(whom) else { return };
                match bond {
                    Bond::Own => {}
                    Bond::Agreed(serial) => plugin.refused = Some((serial, why)),
                    Bond::Behind(serial) => plugin.missed = Some(serial),
                }
            }
        }
    }

    /// Enters the shadow or canary stage.
    fn try_out(&mut self, whom: &Identity, stage: Stage) {
        let version = self.candidate(whom).and_then(|candidate| candidate.version.clone());
        self.watch(whom, stage, version.as_ref());
        tracing::info!(plugin = whom.1, stage = stage.word(), "candidate entered the next stage");
    }

    /// Makes probes also call the inactive version, with fresh statistics. `other` is the candidate, or the
    /// previous version during probation.
    fn watch(&mut self, whom: &Identity, stage: Stage, other: Option<&PluginVersion>) {
        let shadow_share = self.limits.shadow_share;
        let Some(check) = other.and_then(PluginVersion::health_check) else { return };
        let trial = Arc::new(Trial::new(check, stage, shadow_share));
        if let Some(candidate) = self.candidate(whom) {
            candidate.trial = Some(trial.clone());
            self.shared.0.trials.set(&whom.1, Some(trial));
        }
    }

    async fn activate(&mut self, whom: &Identity) {
        let Some(candidate) = self.candidate(whom) else { return };
        let Some(version) = candidate.version.clone() else { return };
        let (digests, origin) = (candidate.digests.clone(), candidate.origin);
        candidate.trial = None;
        candidate.before = version.info().counters;
        self.end_trial(whom);
        let former = self.switch(whom, &version).await;
        self.watch(whom, Stage::Probation, former.as_ref());
        let entry = self.kept.entry(whom, origin);
        entry.origin = origin;
        // A file that was refused earlier must not replace this version after a restart.
        entry.retry = false;
        entry.has_previous = former.is_some();
        entry.previous = entry.active.replace(digests);
        (entry.candidate, entry.approved) = (None, None);
        self.plugins.entry(whom.clone()).or_default().previous = former;
        self.shared.0.counts.activated.fetch_add(1, Ordering::Relaxed);
        self.save().await;
        let info = version.info();
        let (version, sha256) = (info.version, info.inspection.sha256);
        tracing::info!(plugin = whom.1, version, sha256, "new version is active");
    }

    /// Activates `version` and returns the previous one.
    ///
    /// An operator's quarantine carries over: the replicated row decides it for all versions, and would
    /// otherwise reapply it at the next sync.
    pub(super) async fn switch(&mut self, whom: &Identity, version: &PluginVersion) -> Option<PluginVersion> {
        let is_off = self.kept.get(whom).is_some_and(|entry| entry.called_off);
        version.call_off(is_off);
        let former = self.parts.plugins.activate(version);
        self.parts.registry.clear_filter_cache();
        self.parts.registry.rebind_filters().await;
        self.parts.registry.push_filtered_lists(whom).await;
        // Switching versions ends a quarantine, but only on a standalone node: one member's switch must not
        // release it for the others.
        if is_off && self.parts.links.is_none() {
            self.sayings.push(Saying { whom: whom.clone(), act: Act::CallOff { off: false }, reply: None });
        }
        former
    }

    /// Ends the trial. Probes in flight finish with the candidate they started with.
    pub(crate) fn end_trial(&self, whom: &Identity) {
        if whom.0 == PluginKind::HealthCheck {
            self.shared.0.trials.set(&whom.1, None);
        }
    }
}
