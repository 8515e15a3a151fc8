//! Starts a candidate and takes it through its preparation steps.

use super::RolloutTask;
use crate::RolloutError;
use crate::candidate::{LocalCandidate, RolloutScope};
use crate::package::{PluginPackage, VersionOrigin};
use crate::plugins::PluginIdentity;
use crate::preparation::{FinishedStep, PendingStep, PreparationStep, StepOutput};
use crate::validation::PluginUsers;
use crate::version_store::signing_statement;
use muster_core::rollout::{PluginDigests, Promotion, Rollout, RolloutMode, RolloutStage, TrialMode};
use muster_trust::{self as trust, Capabilities, NotApproved};
use muster_wasm::{PluginInfo, PluginManifest, PluginVersion};
use std::sync::Arc;

impl RolloutTask {
    pub(crate) fn begin_local(&mut self, identity: PluginIdentity, package: PluginPackage) {
        self.begin(&identity, package.digests(), VersionOrigin::Directory, RolloutScope::Local);
        let trust = self.trust.clone();
        self.queue_step(
            identity,
            PreparationStep::Verify(Arc::new(package), trust, VersionOrigin::Directory, None),
        );
    }

    pub(crate) fn begin(
        &mut self,
        identity: &PluginIdentity,
        digests: PluginDigests,
        origin: VersionOrigin,
        scope: RolloutScope,
    ) {
        self.serial += 1;
        // End the trial of a version on probation, which this one replaces.
        self.end_trial(identity);
        let mode = if scope == RolloutScope::Local { RolloutMode::Standalone } else { RolloutMode::Cluster };
        let candidate = LocalCandidate {
            serial: self.serial,
            digests,
            origin,
            scope,
            promotion: Promotion::None,
            files_missing: false,
            rollout: Rollout::new(self.context.clock.now(), self.limits.clone(), mode),
            version: None,
            trial: None,
            baseline: muster_wasm::PluginCounters::default(),
        };
        tracing::info!(plugin = identity.1, sha256 = candidate.digests.component, "rollout started");
        let (date, arrival) = (self.context.clock.date(), self.arrival_event(&candidate.digests, scope));
        let plugin = self.plugins.entry(identity.clone()).or_default();
        plugin.history.begin(&candidate.digests, date, arrival);
        plugin.clear_rollback(&candidate.digests);
        plugin.candidate = Some(candidate);
    }

    pub(crate) fn fetch(&mut self, identity: &PluginIdentity) {
        let (store, links) = (self.store.clone(), self.context.links.clone());
        if let Some(digests) = self.candidate(identity).map(|candidate| candidate.digests.clone()) {
            self.queue_step(identity.clone(), PreparationStep::Fetch(store, links, digests));
        }
    }

    pub(crate) fn queue_step(&mut self, identity: PluginIdentity, step: PreparationStep) {
        let Some(candidate) = self.candidate(&identity) else { return };
        let serial = candidate.serial;
        self.pending_steps.push(PendingStep { identity, serial, step });
    }

    pub(super) async fn finish_step(&mut self, FinishedStep { identity, serial, result }: FinishedStep) {
        let now = self.context.clock.now();
        let is_first = self.active(&identity).is_none();
        let is_reserved = self.is_reserved(&identity);
        let Some(candidate) = self.candidate(&identity).filter(|candidate| candidate.serial == serial) else {
            return;
        };
        let is_catching_up = matches!(candidate.scope, RolloutScope::CatchUp(_));
        let decision = match result {
            Err(message) => candidate.rollout.reject(now, message),
            // The member that received the version may have different settings.
            Ok(StepOutput::Fetched(_)) if is_reserved => {
                candidate.rollout.reject(now, RolloutError::Bundled { name: identity.1.clone() }.to_string())
            }
            Ok(StepOutput::Fetched(None)) => {
                candidate.files_missing = true;
                self.fetch(&identity);
                return;
            }
            Ok(StepOutput::Fetched(Some(package))) => {
                candidate.files_missing = false;
                let (trust, store) = (self.trust.clone(), self.store.clone());
                self.queue_step(
                    identity,
                    PreparationStep::Verify(package, trust, VersionOrigin::Installed, Some(store)),
                );
                return;
            }
            Ok(StepOutput::Verified(package)) => {
                candidate.rollout.prepared(now, RolloutStage::Verified);
                self.queue_step(identity, PreparationStep::Compile(package));
                return;
            }
            Ok(StepOutput::Compiled(version)) => {
                candidate.rollout.prepared(now, RolloutStage::Compiled);
                candidate.version = Some(version.clone());
                let digests = candidate.digests.clone();
                // A version that the cluster activated was approved at installation.
                let approval =
                    if is_catching_up { Ok(()) } else { self.check_upgrade(&identity, &version, &digests) };
                match (approval, self.candidate(&identity)) {
                    (Err(refused), Some(candidate)) => candidate.rollout.reject(now, refused.to_string()),
                    _ => {
                        let users = self.users(&identity);
                        let active = self.active(&identity);
                        self.queue_step(identity, PreparationStep::Validate(version, active, users));
                        return;
                    }
                }
            }
            Ok(StepOutput::Validated(is_in_use)) => {
                candidate.rollout.prepared(now, RolloutStage::Validated);
                let needs_trial = is_in_use && !is_first && !is_catching_up;
                let tried = if needs_trial { TrialMode::OnTargets } else { TrialMode::None };
                candidate.rollout.validated(now, tried)
            }
        };
        self.apply_decision(&identity, decision).await;
        self.reconcile(&identity).await;
    }

    /// Checks that a version requests no more than the active one, unless an operator approved it.
    fn check_upgrade(
        &self,
        identity: &PluginIdentity,
        version: &PluginVersion,
        digests: &PluginDigests,
    ) -> Result<(), NotApproved> {
        let Some(active) = self.active(identity) else { return Ok(()) };
        let describe = |version: &PluginVersion| (version.manifest(), version.info());
        let (old, new) = (describe(&active), describe(version));
        let approved = self.store.get(identity).and_then(|entry| entry.approved.clone());
        let digest = signing_statement(digests).digest();
        trust::check_upgrade(&capabilities(&old), &capabilities(&new), &digest, approved.as_deref()).map(drop)
    }

    fn users(&self, identity: &PluginIdentity) -> PluginUsers {
        let cluster_filters = self.context.registry.cluster_filters();
        let filters: Vec<_> = self.filters.iter().cloned().chain(cluster_filters).collect();
        PluginUsers::collect(identity.0, &identity.1, &*self.context.registry, &filters, &self.lookup)
    }
}

pub(super) fn capabilities((manifest, info): &(PluginManifest, PluginInfo)) -> Capabilities<'_> {
    Capabilities { manifest, inspection: &info.inspection, descriptor: &info.descriptor }
}
