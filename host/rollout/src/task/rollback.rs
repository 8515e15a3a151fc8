//! Drops a failed candidate and restores the previous version.

use super::RolloutTask;
use crate::RolloutError;
use crate::candidate::{LocalCandidate, RolloutScope};
use crate::history::HistoryEvent;
use crate::package::{VersionOrigin, check_trust};
use crate::plugins::{self, PluginIdentity};
use crate::preparation::format_error_chain;
use crate::rollback_target::RollbackTarget;
use crate::status::RollbackRecord;
use crate::version_store::signing_statement;
use muster_core::Millis;
use muster_core::rollout::{Difference, PluginDigests, PluginOp, Review, RollbackReason, RolloutStage};
use muster_wasm::PluginVersion;
use std::sync::atomic::Ordering;

impl RolloutTask {
    /// Rolls back a candidate that has failed on this node, and arranges for the other members to follow. One
    /// that has only turned out to differ during probation becomes a paused candidate.
    pub(super) async fn fail(&mut self, identity: &PluginIdentity, reason: RollbackReason) {
        let now = self.context.clock.now();
        let node = self.context.store.status().node_id;
        let Some(candidate) = self.candidate(identity) else { return };
        let scope = candidate.scope;
        let origin = candidate.origin;
        let digests = candidate.digests.clone();
        let example = failure_record(candidate, reason.clone(), now).example;
        let differences = (reason == RollbackReason::Mismatch).then(|| candidate.differences.clone());
        if differences.is_some() {
            // Keeps its files in the store.
            self.store.entry(identity, origin).proposed = Some(digests.clone());
        }
        self.abort_candidate(identity, reason.clone()).await;
        let approved = signing_statement(&digests).digest();
        let plugin = self.plugins.entry(identity.clone()).or_default();
        match (scope, differences) {
            (RolloutScope::Local, None) => {}
            (RolloutScope::Local, Some(differences)) => {
                self.resume_paused(identity, digests, differences).await
            }
            (RolloutScope::Cluster(serial), None) => {
                let reason =
                    format!("{reason}{}", example.map(|text| format!(" ({text})")).unwrap_or_default());
                plugin.refused = Some((serial, PluginOp::RollBack { serial, by: Some(node), reason }));
            }
            (RolloutScope::Cluster(serial), Some(differences)) => {
                plugin.refused = Some((serial, PluginOp::Pause { serial, node, differences, approved }));
            }
            // The other members have accepted the version, so it is rolled back only here.
            (RolloutScope::CatchUp(serial), _) => plugin.missed = Some(serial),
        }
    }

    /// Makes a local version that was taken off probation the candidate again.
    async fn resume_paused(
        &mut self,
        identity: &PluginIdentity,
        digests: PluginDigests,
        differences: Vec<Difference>,
    ) {
        let package = self.store.package(&digests);
        let entry = self.store.entry(identity, VersionOrigin::Directory);
        entry.proposed = None;
        match package {
            Ok(package) => {
                entry.approved = Some(signing_statement(&digests).digest());
                entry.candidate = Some(digests);
                entry.review = Review { differences, accepted: false };
                self.begin_local(identity.clone(), package);
            }
            Err(error) => {
                tracing::error!(plugin = identity.1, %error, "failed to read the version; install it again");
            }
        }
        self.save().await;
    }

    /// Drops the candidate on this node, restoring the previous version if it was on probation.
    pub(crate) async fn abort_candidate(&mut self, identity: &PluginIdentity, reason: RollbackReason) {
        let Some(candidate) = self.plugins.get_mut(identity).and_then(|plugin| plugin.candidate.take())
        else {
            return;
        };
        let failure = failure_record(&candidate, reason, self.context.clock.now());
        let reason = failure.reason.clone();
        let index =
            muster_core::rollout::RollbackReason::LABELS.iter().position(|label| *label == reason.as_str());
        if let Some(count) = index.and_then(|index| self.shared.0.counts.rolled_back.get(index)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        let is_active = failure.stage == RolloutStage::Probation;
        self.record_rollback(identity, failure);
        if is_active {
            // The trial supervises the version until the previous one is back.
            if let Err(error) = self.restore_previous(identity, reason).await {
                self.end_trial(identity);
                tracing::error!(plugin = identity.1, %error, "failed to roll back; the version stays active");
            }
            return;
        }
        self.end_trial(identity);
        if let Some(version) = &candidate.version {
            version.retire();
        }
        let entry = self.store.entry(identity, candidate.origin);
        // Only a version that never ran is retried at the next start. Later rejections are final, because
        // validation needs instances that a freshly started node does not have yet.
        let never_ran = candidate.version.is_none() && matches!(reason, RollbackReason::Rejected(_));
        entry.retry |= never_ran && entry.directory_file.as_ref() == Some(&candidate.digests);
        entry.clear_candidate();
        self.save().await;
    }

    /// Returns whether `target` is in use. Fails if it is, but a rollback would withdraw another version.
    pub(super) fn needs_rollback(
        &self,
        identity: &PluginIdentity,
        target: &RollbackTarget,
    ) -> Result<bool, RolloutError> {
        let row = self.context.desired.get(identity);
        let candidate = self.plugins.get(identity).and_then(|plugin| plugin.candidate.as_ref());
        let candidate =
            candidate.filter(|one| one.scope == RolloutScope::Local || one.cluster_serial().is_some());
        let deferred = self.deferred_candidate(identity);
        // In the order of `rollback_action`.
        let in_use = [
            deferred.as_ref().map(|candidate| &candidate.version),
            candidate.map(|candidate| &candidate.digests),
            row.as_ref().and_then(|row| row.active.as_ref()),
            self.store.get(identity).and_then(|entry| entry.active.as_ref()),
        ];
        match in_use.into_iter().flatten().position(|digests| target.matches(digests)) {
            None => Ok(false),
            Some(0) => Ok(true),
            Some(_) => Err(RolloutError::NotLatest { name: identity.1.clone() }),
        }
    }

    /// Returns whether an operator's rollback restores this node's previous version. `action` is `None` for a
    /// local rollback.
    pub(super) fn restores_previous(&self, identity: &PluginIdentity, action: Option<&PluginOp>) -> bool {
        let Some(entry) = self.store.get(identity).filter(|entry| entry.has_previous) else { return false };
        let Some(PluginOp::RollBack { serial, .. }) = action else {
            let candidate = self.plugins.get(identity).and_then(|plugin| plugin.candidate.as_ref());
            return candidate.is_none_or(|candidate| candidate.rollout.stage() == RolloutStage::Probation);
        };
        self.context.desired.get(identity).is_some_and(|row| {
            // A member that has missed a version has another previous one than the cluster.
            let has_same_previous = row.previous.is_none() || row.previous == entry.previous;
            row.active_serial == *serial && row.active == entry.active && has_same_previous
        })
    }

    /// Checks that the previous version loads and does not reject the settings in use. It would ignore them
    /// in a service, and in the settings file they would prevent the next start.
    ///
    /// Only for an operator's request: automatic and replicated rollbacks are never refused.
    pub(super) async fn check_previous(&mut self, identity: &PluginIdentity) -> Result<(), RolloutError> {
        let digests = self.store.get(identity).and_then(|entry| entry.previous.as_ref());
        let version = match self.plugins.get(identity).and_then(|plugin| plugin.previous.clone()) {
            Some(version) => version,
            None => self.load(identity, digests).await?,
        };
        self.plugins.entry(identity.clone()).or_default().previous = Some(version.clone());
        // It may have been in quarantine when it was replaced.
        let was_disabled = version.is_disabled();
        version.set_disabled(false);
        let checked = self.check_previous_settings(identity, &version).await;
        version.set_disabled(was_disabled);
        checked
    }

    async fn check_previous_settings(
        &self,
        identity: &PluginIdentity,
        version: &PluginVersion,
    ) -> Result<(), RolloutError> {
        for (settings, user) in self.users(identity).settings {
            match version.validate(&settings).await {
                Ok(problems) if problems.is_empty() => {}
                Ok(problems) => {
                    let name = identity.1.clone();
                    let problems = problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
                    return Err(RolloutError::PreviousRejectsSettings { name, user, problems });
                }
                // The active version may be overloading the host, which must not prevent its rollback.
                Err(error) => {
                    tracing::warn!(plugin = identity.1, user, %error, "failed to validate before a rollback");
                }
            }
        }
        Ok(())
    }

    /// Reactivates the previous version.
    pub(crate) async fn restore_previous(
        &mut self,
        identity: &PluginIdentity,
        reason: RollbackReason,
    ) -> Result<(), RolloutError> {
        let no_previous = || RolloutError::NoPrevious { name: identity.1.clone() };
        let entry = self.store.get(identity).filter(|entry| entry.has_previous).ok_or_else(no_previous)?;
        let previous_digests = entry.previous.clone();
        let replaced = entry.active.clone();
        let version_name = self.active(identity).map(|version| version.info().version);
        let cached = self.plugins.get_mut(identity).and_then(|plugin| plugin.previous.take());
        let version = match cached {
            Some(version) => version,
            None => self.load(identity, previous_digests.as_ref()).await?,
        };
        drop(self.switch(identity, &version, None).await);
        self.record_deactivation(identity, replaced, version_name, reason);
        let date = self.context.clock.date();
        if let (Some(previous_digests), Some(plugin)) = (&previous_digests, self.plugins.get_mut(identity)) {
            plugin.history.record(previous_digests, date, HistoryEvent::Restored);
            plugin.clear_rollback(previous_digests);
        }
        let entry = self.store.entry(identity, VersionOrigin::Installed);
        entry.active = entry.previous.take();
        if entry.active.is_some() && entry.active == entry.directory_file {
            entry.origin = VersionOrigin::Directory;
        }
        entry.has_previous = false;
        entry.probation_accepted = None;
        self.save().await;
        Ok(())
    }

    /// Records the rollback of an active version, unless its reason is already recorded.
    fn record_deactivation(
        &mut self,
        identity: &PluginIdentity,
        replaced: Option<PluginDigests>,
        version: Option<String>,
        reason: RollbackReason,
    ) {
        let plugin = self.plugins.entry(identity.clone()).or_default();
        let Some(digests) =
            replaced.filter(|replaced| plugin.rolled_back().iter().all(|item| item.digests != *replaced))
        else {
            return;
        };
        let stage = RolloutStage::Active;
        let at = self.context.clock.now();
        self.record_rollback(identity, RollbackRecord { digests, version, stage, reason, example: None, at });
    }

    fn record_rollback(&mut self, identity: &PluginIdentity, record: RollbackRecord) {
        let version = record.version.as_deref();
        let sha256 = &*record.digests.component;
        let reason = &record.reason;
        if let Some(example) = &record.example {
            tracing::warn!(plugin = identity.1, sha256, example, "offending call of the version");
        }
        tracing::warn!(
            plugin = identity.1,
            version,
            sha256,
            reason = reason.as_str(),
            "version rolled back: {reason}"
        );
        self.plugins.entry(identity.clone()).or_default().record_rollback(self.context.clock.date(), record);
    }

    /// Compiles a version that this process has not loaded yet.
    pub(super) async fn load(
        &self,
        identity: &PluginIdentity,
        digests: Option<&PluginDigests>,
    ) -> Result<PluginVersion, RolloutError> {
        let invalid = |reason: String| RolloutError::PreviousUnloadable { name: identity.1.clone(), reason };
        let component = match digests {
            Some(digests) => {
                let package = self.store.package(digests).map_err(|error| invalid(error.to_string()))?;
                let origin = self.store.get(identity).map_or(VersionOrigin::Installed, |entry| entry.origin);
                check_trust(&package, &self.trust, origin).map_err(|error| invalid(error.to_string()))?;
                package.component
            }
            None => {
                let bundled = plugins::bundled().map_err(|error| invalid(error.to_string()))?;
                let found = bundled.into_iter().find(|item| item.identity() == *identity);
                found.ok_or_else(|| RolloutError::NoPrevious { name: identity.1.clone() })?
            }
        };
        let prepared = self.context.plugins.prepare(component.wasm, component.manifest).await;
        prepared.map_err(|error| invalid(format_error_chain(&error)))
    }
}

fn failure_record(candidate: &LocalCandidate, reason: RollbackReason, at: Millis) -> RollbackRecord {
    let example = match reason {
        RollbackReason::Mismatch => candidate.differences.first().map(ToString::to_string),
        RollbackReason::Traps { .. } | RollbackReason::Timeouts { .. } | RollbackReason::Faults { .. } => {
            candidate.trial.as_ref().and_then(|trial| trial.last_failure())
        }
        _ => None,
    };
    let digests = candidate.digests.clone();
    let version = candidate.version_name();
    RollbackRecord { digests, version, stage: candidate.rollout.stage(), reason, example, at }
}
