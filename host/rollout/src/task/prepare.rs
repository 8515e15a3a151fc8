//! Starts a candidate and takes it through its preparation steps.

use super::{RolloutContext, RolloutTask};
use crate::RolloutError;
use crate::candidate::{LocalCandidate, RolloutScope, StepFaults};
use crate::cases;
use crate::history::HistoryEvent;
use crate::package::{PluginPackage, VersionOrigin};
use crate::plugins::PluginIdentity;
use crate::preparation::{FinishedStep, PendingStep, PreparationStep, StepOutput};
use crate::validation::PluginUsers;
use crate::version_store::signing_statement;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{PluginDigests, Review, RollbackReason, Rollout, RolloutDecisions, RolloutStage};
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
        // End the probation of the active version, which this one replaces.
        self.end_trial(identity);
        self.store.entry(identity, origin).probation_accepted = None;
        let review = match scope {
            RolloutScope::Local => self.store.get(identity).map(|entry| entry.review.clone()),
            RolloutScope::Cluster(_) => self.context.desired.get(identity).map(|row| row.review.clone()),
            RolloutScope::CatchUp(_) => None,
        };
        let review: Review = review.unwrap_or_default();
        let mut candidate = self.new_candidate(identity, digests, origin, scope);
        candidate.set_review(&review);
        tracing::info!(plugin = identity.1, sha256 = candidate.digests.component, "rollout started");
        let date = self.context.clock.date();
        let arrival = self.arrival_event(identity, &candidate.digests, scope);
        let plugin = self.plugins.entry(identity.clone()).or_default();
        // After a restart, or a pause in probation, the history goes on.
        let history = &plugin.history;
        let digests = &candidate.digests;
        let is_resumed = history.is_unfinished(digests) || (!review.is_empty() && history.contains(digests));
        if !is_resumed || matches!(arrival, HistoryEvent::Installed(_) | HistoryEvent::CaughtUp) {
            plugin.history.begin(&candidate.digests, date, arrival);
        }
        plugin.clear_rollback(&candidate.digests);
        plugin.candidate = Some(candidate);
    }

    pub(super) fn new_candidate(
        &mut self,
        identity: &PluginIdentity,
        digests: PluginDigests,
        origin: VersionOrigin,
        scope: RolloutScope,
    ) -> LocalCandidate {
        self.serial += 1;
        // Calls look for a trial only if they are kept.
        let calls = self.shared.0.trials.keep_calls(identity);
        LocalCandidate {
            serial: self.serial,
            digests,
            origin,
            scope,
            decisions: RolloutDecisions::default(),
            differences: Vec::new(),
            tests: (0, 0),
            targets: None,
            validations: (identity.0 == PluginKind::ConfigValidator).then_some(calls),
            step_faults: StepFaults::Settled,
            files_missing: false,
            rollout: Rollout::new(self.context.clock.now(), self.limits.clone()),
            version: None,
            trial: None,
        }
    }

    pub(crate) fn fetch(&mut self, identity: &PluginIdentity) {
        let store = self.store.clone();
        let links = self.context.links.clone();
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
        let is_reserved = self.is_reserved(&identity);
        let scope = self.candidate(&identity).map(|candidate| candidate.scope);
        let unreviewed = scope.and_then(|scope| self.unreviewed(&identity, scope));
        let Some(candidate) = self.candidate(&identity).filter(|candidate| candidate.serial == serial) else {
            return;
        };
        let next = match result {
            Err(message) => {
                // A failed validation counts for all members, as it would have before.
                // Other failures are this member's.
                let failing = unreviewed.filter(|_| candidate.rollout.stage() == RolloutStage::Compiled);
                candidate.scope = failing.map_or(candidate.scope, RolloutScope::Cluster);
                Err(message)
            }
            // The member that received the version may have different settings.
            Ok(StepOutput::Fetched(_)) if is_reserved => {
                Err(RolloutError::Bundled { name: identity.1.clone() }.to_string())
            }
            Ok(StepOutput::Fetched(None)) => {
                candidate.files_missing = true;
                return self.fetch(&identity);
            }
            Ok(StepOutput::Fetched(Some(package))) => {
                candidate.files_missing = false;
                let trust = self.trust.clone();
                let store = self.store.clone();
                Ok(Some(PreparationStep::Verify(package, trust, VersionOrigin::Installed, Some(store))))
            }
            Ok(StepOutput::Verified(package)) => {
                candidate.rollout.prepared(now, RolloutStage::Verified);
                Ok(Some(PreparationStep::Compile(package)))
            }
            Ok(StepOutput::Compiled(version)) => {
                candidate.rollout.prepared(now, RolloutStage::Compiled);
                candidate.version = Some(version.clone());
                let digests = candidate.digests.clone();
                let scope = candidate.scope;
                let users = self.users(&identity);
                if unreviewed.is_some() {
                    // It was approved at installation, but the other members do not have this one's calls.
                    Ok(Some(PreparationStep::Validate(version, self.incumbent(&identity), users)))
                } else if matches!(scope, RolloutScope::CatchUp(_)) {
                    Ok(Some(PreparationStep::CatchUp(version, users)))
                } else {
                    self.defer_step_faults(&identity, &version, &users);
                    let approval = self.check_upgrade(&identity, &version, &digests);
                    let step = PreparationStep::Validate(version, self.incumbent(&identity), users);
                    approval.map(|()| Some(step)).map_err(|refused| refused.to_string())
                }
            }
            Ok(StepOutput::Validated(comparison, targets)) => {
                candidate.rollout.validated(now, targets.is_some());
                candidate.targets = targets;
                comparison.iter().for_each(|comparison| candidate.add_comparison(comparison));
                let differing = unreviewed.filter(|_| !candidate.differences.is_empty());
                candidate.scope = differing.map_or(candidate.scope, RolloutScope::Cluster);
                self.record(&identity, HistoryEvent::Validated(comparison));
                if differing.is_some() {
                    return self.fail(&identity, RollbackReason::Mismatch).await;
                }
                Ok(None)
            }
            Ok(StepOutput::Compared(comparison)) => {
                candidate.step_faults = StepFaults::Settled;
                candidate.add_comparison(&comparison);
                Ok(None)
            }
            Ok(StepOutput::PassedElsewhere(false)) => return self.watch_members(&identity),
            Ok(StepOutput::PassedElsewhere(true)) => {
                candidate.decisions.passed_elsewhere = true;
                Ok(None)
            }
        };
        match next {
            Ok(Some(step)) => return self.queue_step(identity, step),
            Ok(None) => self.advance(&identity).await,
            Err(message) => self.fail(&identity, RollbackReason::Rejected(message)).await,
        }
        self.reconcile(&identity).await;
    }

    /// Defers the faults of single steps if the validation of a health check has no passing probe to break.
    fn defer_step_faults(&mut self, identity: &PluginIdentity, version: &PluginVersion, users: &PluginUsers) {
        let is_deferred = cases::is_replayable(version)
            && self.incumbent(identity).as_ref().is_some_and(cases::is_replayable)
            && cases::passing(&users.calls).is_empty();
        let log = self.shared.0.trials.keep_calls(identity);
        if is_deferred && let Some(candidate) = self.candidate(identity) {
            candidate.step_faults = StepFaults::Deferred(log);
        }
    }

    /// Checks that a version requests no more than the active one, unless an operator approved it.
    fn check_upgrade(
        &self,
        identity: &PluginIdentity,
        version: &PluginVersion,
        digests: &PluginDigests,
    ) -> Result<(), NotApproved> {
        let Some(active) = self.incumbent(identity) else { return Ok(()) };
        let describe = |version: &PluginVersion| (version.manifest(), version.info());
        let old = describe(&active);
        let new = describe(version);
        let approved = self.store.get(identity).and_then(|entry| entry.approved.clone());
        let digest = signing_statement(digests).digest();
        trust::check_upgrade(&capabilities(&old), &capabilities(&new), &digest, approved.as_deref()).map(drop)
    }

    pub(super) fn users(&self, identity: &PluginIdentity) -> PluginUsers {
        let RolloutContext { registry, settings, configs, .. } = &self.context;
        let mut users = PluginUsers::new(self.shared.0.trials.keep_calls(identity).all(), configs.clone());
        let switched = registry.switched_lookup();
        users.collect(identity, &**registry, switched.as_deref().unwrap_or(&self.lookup), &settings.load());
        users
    }
}

pub(super) fn capabilities((manifest, info): &(PluginManifest, PluginInfo)) -> Capabilities<'_> {
    Capabilities { manifest, inspection: &info.inspection, descriptor: &info.descriptor }
}
