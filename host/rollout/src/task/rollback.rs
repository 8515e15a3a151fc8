//! Drops a failed candidate, and leaves a version that must not run.

use super::RolloutTask;
use crate::RolloutError;
use crate::candidate::LocalCandidate;
use crate::file_transfer::fetch;
use crate::history::HistoryEvent;
use crate::plugins::{self, PluginIdentity};
use crate::preparation::format_error_chain;
use crate::status::RollbackRecord;
use muster_core::Millis;
use muster_core::rollout::{
    DesiredPlugin, PluginDigests, Refusal, RollbackReason, RolloutStage, TrialRole, VersionId,
};
use muster_wasm::PluginVersion;
use std::sync::atomic::Ordering;

/// Interval at which the recorded lookup tries to take over from a provisional one.
const TAKEOVER_INTERVAL: Millis = Millis::from_secs(60);

impl RolloutTask {
    /// Rolls back a candidate that has failed on this node, and arranges for the other members to follow.
    pub(super) async fn fail(&mut self, identity: &PluginIdentity, reason: RollbackReason) {
        let now = self.context.clock.now();
        let is_provisional = self.is_provisional_lookup(identity);
        let Some(candidate) = self.candidate(identity) else { return };
        let role = candidate.role;
        let digests = candidate.digests.clone();
        let example = failure_record(candidate, reason.clone(), now).example;
        let was_active = candidate.rollout.stage() == RolloutStage::Probation;
        if is_provisional && matches!(role, TrialRole::CatchUp(_)) {
            tracing::warn!(plugin = identity.1, %reason, "the recorded lookup cannot take over");
            self.plugin(identity).next_takeover = Some(now + TAKEOVER_INTERVAL);
            self.drop_trial(identity);
        } else {
            self.abort_candidate(identity, reason.clone()).await;
        }
        let plugin = self.plugin(identity);
        match role {
            TrialRole::Candidate(serial) => {
                let reason =
                    format!("{reason}{}", example.map(|text| format!(" ({text})")).unwrap_or_default());
                plugin.refusal = Some(Refusal { serial, reason, was_active });
            }
            TrialRole::File | TrialRole::CatchUp(_) => _ = plugin.failed.insert(digests),
        }
    }

    /// Ends a trial that the row no longer needs.
    pub(super) async fn discard(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        match self.candidate(identity).map(|candidate| (candidate.role, candidate.digests.clone())) {
            Some((TrialRole::Candidate(_), version)) => {
                self.abort_candidate(
                    identity,
                    withdrawal_reason(row, &version).unwrap_or(RollbackReason::Replaced),
                )
                .await;
            }
            _ => self.drop_trial(identity),
        }
    }

    /// Goes back from a withdrawn version to the previous one.
    pub(super) async fn leave_withdrawn(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let Some(version) = self.store.entry(identity).active.clone() else { return };
        let reason = withdrawal_reason(row, &version).unwrap_or(RollbackReason::Operator);
        if self.candidate(identity).is_some_and(|item| item.rollout.stage() == RolloutStage::Probation) {
            return self.abort_candidate(identity, reason).await;
        }
        self.drop_trial(identity);
        self.restore_previous(identity, reason).await;
    }

    /// Goes back to the bundled version, or to none.
    pub(super) async fn stop(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let version_name = self.active(identity).map(|version| version.info().version);
        self.context.plugins.deactivate(identity.0, &identity.1);
        self.drop_trial(identity);
        self.plugin(identity).previous = None;
        let file = self.plugin(identity).file.clone();
        let entry = self.store.entry(identity);
        let stopped = entry.active.clone();
        entry.deactivate();
        if row.in_use().next().is_none() {
            entry.stored.retain(|files| file.as_ref() == Some(&files.digests));
        }
        tracing::warn!(plugin = identity.1, "stopped a version that the cluster does not run");
        if let Some(version) = stopped.filter(|version| row.has_withdrawn(version)) {
            let reason = withdrawal_reason(row, &version).unwrap_or(RollbackReason::Operator);
            self.record_deactivation(identity, Some(version), version_name, reason);
        }
        match self.load(identity, None).await {
            Ok(bundled) => drop(self.switch(identity, &bundled, None).await),
            Err(_) => self.refresh_users(identity).await,
        }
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
            return self.restore_previous(identity, reason).await;
        }
        self.end_trial(identity);
        if let Some(version) = &candidate.version {
            version.retire();
        }
        self.save().await;
    }

    /// Checks that the previous version loads and does not reject the settings in use. It would ignore them
    /// in a service, and in the settings file they would prevent the next start. If no member had its files,
    /// the rollback would leave the cluster without a version.
    ///
    /// Only for an operator's request or file: automatic and replicated rollbacks are never refused.
    pub(super) async fn check_previous(
        &mut self,
        identity: &PluginIdentity,
        row: &DesiredPlugin,
    ) -> Result<(), RolloutError> {
        let entry = self.store.entry(identity);
        let previous = row.previous.as_ref().map(PluginDigests::id).or_else(|| entry.previous.clone());
        let is_own = entry.has_previous && entry.previous == previous && entry.active == row.active_id();
        let lacked = row.previous.as_ref().filter(|files| entry.files(&files.id()).is_none());
        if let Some((files, links)) = lacked.zip(self.context.links.clone())
            && self.member(identity, row).may_fetch(row, files)
            && let Some(package) = fetch(&links, files).await
        {
            self.store_fetched(identity, &package).await?;
        }
        let version = match self.plugin(identity).previous.clone().filter(|_| is_own) {
            Some(version) => version,
            None => self.load(identity, previous.as_ref()).await?,
        };
        self.plugin(identity).previous = is_own.then(|| version.clone());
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

    /// Reactivates the previous version. If that cannot be loaded, this node has none any more.
    async fn restore_previous(&mut self, identity: &PluginIdentity, reason: RollbackReason) {
        let entry = self.store.entry(identity);
        let previous = entry.previous.take();
        let replaced = entry.active.clone();
        entry.has_previous = false;
        entry.probation_accepted = None;
        let active = self.active(identity);
        let version = match self.plugin(identity).previous.take() {
            Some(version) => Ok(version),
            None => {
                // It must give no verdicts during the compilation. A lookup is needed meanwhile.
                active
                    .iter()
                    .filter(|_| !self.is_lookup(identity))
                    .for_each(|active| active.set_disabled(true));
                self.load(identity, previous.as_ref()).await
            }
        };
        let version = match version {
            Ok(version) => version,
            Err(error) => {
                self.end_trial(identity);
                return tracing::error!(plugin = identity.1, %error, "failed to restore the previous version");
            }
        };
        drop(self.switch(identity, &version, None).await);
        self.record_deactivation(identity, replaced, active.map(|version| version.info().version), reason);
        let date = self.context.clock.date();
        if let Some(previous) = &previous {
            self.plugin(identity).history.record(previous, date, HistoryEvent::Restored);
            self.plugin(identity).clear_rollback(previous);
        }
        self.store.entry(identity).active = previous;
        self.publish();
        self.save().await;
    }

    /// Records the rollback of an active version, unless its reason is already recorded.
    fn record_deactivation(
        &mut self,
        identity: &PluginIdentity,
        replaced: Option<VersionId>,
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
        digests: Option<&VersionId>,
    ) -> Result<PluginVersion, RolloutError> {
        let invalid = |reason: String| RolloutError::PreviousUnloadable { name: identity.1.clone(), reason };
        let component = match digests {
            Some(digests) => {
                let files = self.store.get(identity).and_then(|entry| entry.files(digests));
                let files = files.ok_or_else(|| invalid("this node has no trusted files of it".into()))?;
                self.store.package(&files.digests).map_err(|error| invalid(error.to_string()))?.component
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

/// Returns the reason that the row records for the rollback of `version`.
fn withdrawal_reason(row: &DesiredPlugin, version: &VersionId) -> Option<RollbackReason> {
    let record = row.rolled_back.as_ref().filter(|record| record.version.is(version))?;
    Some(match record.by {
        Some(node) => RollbackReason::Member { node, reason: record.reason.clone() },
        None => RollbackReason::Operator,
    })
}

fn failure_record(candidate: &LocalCandidate, reason: RollbackReason, at: Millis) -> RollbackRecord {
    let example = match reason {
        RollbackReason::Traps { .. } | RollbackReason::Timeouts { .. } | RollbackReason::Faults { .. } => {
            candidate.trial.as_ref().and_then(|trial| trial.last_failure())
        }
        _ => None,
    };
    let digests = candidate.digests.clone();
    let version = candidate.version_name();
    RollbackRecord { digests, version, stage: candidate.rollout.stage(), reason, example, at }
}
