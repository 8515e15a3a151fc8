//! Drops a failed candidate and restores the previous version.

use super::RolloutTask;
use crate::RolloutError;
use crate::candidate::LocalCandidate;
use crate::history::HistoryEvent;
use crate::package::{VersionOrigin, check_trust};
use crate::plugins::{self, PluginIdentity};
use crate::preparation::format_error_chain;
use crate::status::RollbackRecord;
use muster_core::rollout::{PluginDigests, RollbackReason, RolloutStage};
use muster_wasm::PluginVersion;
use std::sync::atomic::Ordering;

impl RolloutTask {
    pub(crate) async fn abort_candidate(&mut self, identity: &PluginIdentity, reason: RollbackReason) {
        let now = self.context.clock.now();
        let Some(candidate) = self.candidate(identity) else { return };
        candidate.rollout.cancel(now);
        let failure = failure_record(candidate, reason);
        self.drop_candidate(identity, failure).await;
    }

    pub(super) async fn drop_candidate(&mut self, identity: &PluginIdentity, failure: RollbackRecord) {
        self.end_trial(identity);
        let Some(candidate) = self.plugins.get_mut(identity).and_then(|plugin| plugin.candidate.take())
        else {
            return;
        };
        let reason = failure.reason.clone();
        let index =
            muster_core::rollout::RollbackReason::LABELS.iter().position(|label| *label == reason.as_str());
        if let Some(count) = index.and_then(|index| self.shared.0.counts.rolled_back.get(index)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        tracing::warn!(
            plugin = identity.1,
            sha256 = candidate.digests.component,
            reason = reason.as_str(),
            example = failure.example,
            "version rolled back: {reason}"
        );
        let (is_active, date) = (failure.stage == RolloutStage::Probation, self.context.clock.date());
        if let Some(plugin) = self.plugins.get_mut(identity) {
            plugin.record_rollback(date, failure);
        }
        if is_active {
            if let Err(error) = self.restore_previous(identity).await {
                tracing::error!(plugin = identity.1, %error, "failed to roll back; the version stays active");
            }
            return;
        }
        if let Some(version) = &candidate.version {
            version.retire();
        }
        let entry = self.store.entry(identity, candidate.origin);
        // Only a version that never ran is retried at the next start. Later rejections are final, because
        // validation needs instances that a freshly started node does not have yet.
        let never_ran = candidate.version.is_none() && matches!(reason, RollbackReason::Rejected(_));
        entry.retry |= never_ran && entry.directory_file.as_ref() == Some(&candidate.digests);
        (entry.candidate, entry.approved) = (None, None);
        self.save().await;
    }

    /// Reactivates the previous version.
    pub(crate) async fn restore_previous(&mut self, identity: &PluginIdentity) -> Result<(), RolloutError> {
        let no_previous = || RolloutError::NoPrevious { name: identity.1.clone() };
        let entry = self.store.get(identity).filter(|entry| entry.has_previous).ok_or_else(no_previous)?;
        let (previous_digests, replaced) = (entry.previous.clone(), entry.active.clone());
        let version_name = self.active(identity).map(|version| version.info().version);
        let cached = self.plugins.get_mut(identity).and_then(|plugin| plugin.previous.take());
        let version = match cached {
            Some(version) => version,
            None => self.load(identity, previous_digests.as_ref()).await?,
        };
        drop(self.switch(identity, &version).await);
        self.record_deactivation(identity, replaced, version_name);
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
        self.save().await;
        Ok(())
    }

    /// Records the rollback of an active version, unless its reason is already recorded.
    fn record_deactivation(
        &mut self,
        identity: &PluginIdentity,
        replaced: Option<PluginDigests>,
        version: Option<String>,
    ) {
        let (now, date) = (self.context.clock.now(), self.context.clock.date());
        let plugin = self.plugins.entry(identity.clone()).or_default();
        let Some(digests) =
            replaced.filter(|replaced| plugin.rolled_back().iter().all(|item| item.digests != *replaced))
        else {
            return;
        };
        let (stage, reason) = (RolloutStage::Active, RollbackReason::Operator);
        plugin.record_rollback(
            date,
            RollbackRecord { digests, version, stage, reason, example: None, at: now },
        );
    }

    /// Compiles a version that this process has not loaded yet.
    async fn load(
        &self,
        identity: &PluginIdentity,
        digests: Option<&PluginDigests>,
    ) -> Result<PluginVersion, RolloutError> {
        let invalid = |reason: String| RolloutError::PreviousUnloadable { name: identity.1.clone(), reason };
        let component = match digests {
            Some(digests) => {
                let package = self.store.package(digests)?;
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

/// Builds the failure record for a candidate whose rollout has already ended.
pub(crate) fn failure_record(candidate: &LocalCandidate, reason: RollbackReason) -> RollbackRecord {
    RollbackRecord {
        digests: candidate.digests.clone(),
        version: candidate.version.as_ref().map(|version| version.info().version),
        stage: candidate.rollout.previous_stage(),
        reason,
        example: candidate.trial.as_ref().and_then(|trial| trial.example().map(str::to_owned)),
        at: candidate.rollout.entered_at(),
    }
}
