//! Starts a candidate and takes it through its preparation steps.

use super::{RolloutContext, RolloutTask};
use crate::RolloutError;
use crate::candidate::{LocalCandidate, StepFaults};
use crate::cases;
use crate::history::HistoryEvent;
use crate::plugins::PluginIdentity;
use crate::preparation::{FinishedStep, PendingStep, PreparationStep, StepOutput};
use crate::validation::PluginUsers;
use crate::version_store::signing_statement;
use muster_core::rollout::{
    DesiredPlugin, RollbackReason, Rollout, RolloutDecisions, RolloutStage, TrialRole, VersionId,
};
use muster_trust::{self as trust, Capabilities, NotApproved};
use muster_wasm::{PluginInfo, PluginManifest, PluginVersion};

impl RolloutTask {
    /// Starts the trial of a stored version. That ends the probation of the active one.
    pub(super) fn begin(
        &mut self,
        identity: &PluginIdentity,
        row: &DesiredPlugin,
        digests: VersionId,
        role: TrialRole,
    ) {
        self.drop_trial(identity);
        let Some(files) = self.store.entry(identity).files(&digests).cloned() else { return };
        let is_takeover = matches!(role, TrialRole::CatchUp(_)) && self.is_provisional_lookup(identity);
        let candidate = self.new_candidate(identity, digests.clone(), role);
        self.plugin(identity).candidate = Some(candidate);
        let step =
            PreparationStep::Verify(self.store.clone(), files.digests, files.origin, self.trust.clone());
        self.queue_step(identity.clone(), step);
        if is_takeover {
            return;
        }
        tracing::info!(plugin = identity.1, sha256 = digests.component, "rollout started");
        let date = self.context.clock.date();
        let arrival = self.arrival_event(identity, row, &digests, role);
        let plugin = self.plugin(identity);
        // After a restart, the history goes on.
        let is_resumed = plugin.history.is_unfinished(&digests);
        if !is_resumed || matches!(arrival, HistoryEvent::Installed(_) | HistoryEvent::CaughtUp) {
            plugin.history.begin(&digests, date, arrival);
        }
        plugin.clear_rollback(&digests);
    }

    pub(super) fn new_candidate(
        &mut self,
        identity: &PluginIdentity,
        digests: VersionId,
        role: TrialRole,
    ) -> LocalCandidate {
        self.serial += 1;
        // Calls look for a trial only if they are kept.
        self.shared.0.trials.keep_calls(identity);
        LocalCandidate {
            serial: self.serial,
            digests,
            role,
            decisions: RolloutDecisions::default(),
            differences: Vec::new(),
            tests: (0, 0),
            targets: None,
            step_faults: StepFaults::Settled,
            rollout: Rollout::new(self.context.clock.now(), self.limits.clone()),
            version: None,
            trial: None,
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
        let Some(candidate) = self.candidate(&identity).filter(|candidate| candidate.serial == serial) else {
            return;
        };
        let next = match result {
            // A comparison that the activation has overtaken no longer counts.
            Err(_) if candidate.rollout.stage() == RolloutStage::Probation => Ok(None),
            Err(message) => Err(message),
            // The member that received the version may have different settings.
            Ok(StepOutput::Verified(_)) if is_reserved => {
                Err(RolloutError::Bundled { name: identity.1.clone() }.to_string())
            }
            Ok(StepOutput::Verified(package)) => {
                candidate.rollout.prepared(now, RolloutStage::Verified);
                Ok(Some(PreparationStep::Compile(package)))
            }
            Ok(StepOutput::Compiled(version)) => {
                candidate.rollout.prepared(now, RolloutStage::Compiled);
                candidate.version = Some(version.clone());
                let trial = (candidate.digests.clone(), candidate.role);
                self.validation_step(&identity, version, trial).await.map(Some)
            }
            Ok(StepOutput::Validated(comparison, targets)) => {
                // A version that is active already has no shadow stage.
                let targets = targets.filter(|_| matches!(candidate.role, TrialRole::Candidate(_)));
                candidate.rollout.validated(now, targets.is_some());
                candidate.targets = targets;
                comparison.iter().for_each(|comparison| candidate.add_comparison(comparison));
                self.record(&identity, HistoryEvent::Validated(comparison));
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
            Ok(None) => {}
            Err(message) => self.fail(&identity, RollbackReason::Rejected(message)).await,
        }
        self.reconcile(&identity).await;
    }

    /// Returns the step that validates a compiled version, or the reason for refusing it.
    async fn validation_step(
        &mut self,
        identity: &PluginIdentity,
        version: PluginVersion,
        (digests, role): (VersionId, TrialRole),
    ) -> Result<PreparationStep, String> {
        let users = self.users(identity);
        match role {
            TrialRole::File => return Ok(PreparationStep::Validate(version, None, users)),
            TrialRole::CatchUp(_) if self.is_provisional_lookup(identity) => {
                return Ok(PreparationStep::TakeOver(version));
            }
            TrialRole::CatchUp(_) => return Ok(PreparationStep::CatchUp(version, users)),
            TrialRole::Candidate(_) => {
                self.check_upgrade(identity, &version, &digests).map_err(|refused| refused.to_string())?
            }
        }
        let mut incumbent = self.incumbent(identity);
        if incumbent.as_ref().is_some_and(PluginVersion::is_disabled) {
            // A quarantined version gives no live verdicts, but a copy of it can run the test cases.
            let active = self.store.get(identity).and_then(|entry| entry.active.as_ref());
            incumbent = self.load(identity, active).await.ok().or(incumbent);
        } else {
            self.defer_step_faults(identity, &version, &users);
        }
        Ok(PreparationStep::Validate(version, incumbent, users))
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
        digests: &VersionId,
    ) -> Result<(), NotApproved> {
        let Some(active) = self.incumbent(identity) else { return Ok(()) };
        let describe = |version: &PluginVersion| (version.manifest(), version.info());
        let old = describe(&active);
        let new = describe(version);
        let approved =
            self.context.desired.get(identity).and_then(|row| row.candidate.as_ref()?.approved.clone());
        let digest = signing_statement(digests).digest();
        trust::check_upgrade(&capabilities(&old), &capabilities(&new), &digest, approved.as_deref()).map(drop)
    }

    pub(super) fn users(&self, identity: &PluginIdentity) -> PluginUsers {
        let RolloutContext { registry, settings, configs, .. } = &self.context;
        let mut users = PluginUsers::new(self.shared.0.trials.keep_calls(identity).cases(), configs.clone());
        let switched = registry.switched_lookup();
        users.collect(identity, &**registry, switched.as_deref().unwrap_or(&self.lookup), &settings.load());
        users
    }
}

pub(super) fn capabilities((manifest, info): &(PluginManifest, PluginInfo)) -> Capabilities<'_> {
    Capabilities { manifest, inspection: &info.inspection, descriptor: &info.descriptor }
}
