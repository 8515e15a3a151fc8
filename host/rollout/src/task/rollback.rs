//! Drops a failed candidate and restores the previous version.

use super::Task;
use crate::RolloutError;
use crate::candidate::Candidate;
use crate::history::Event;
use crate::package::{Origin, admit};
use crate::plugins::{self, Identity};
use crate::preparation::with_cause;
use crate::status::Failed;
use muster_core::rollout::{Digests, Reason, Stage};
use muster_wasm::PluginVersion;
use std::sync::atomic::Ordering;

impl Task {
    pub(crate) async fn give_up(&mut self, whom: &Identity, reason: Reason) {
        let now = self.parts.clock.now();
        let Some(candidate) = self.candidate(whom) else { return };
        candidate.rollout.withdraw(now);
        let failed = failed(candidate, reason);
        self.drop_candidate(whom, failed).await;
    }

    pub(super) async fn drop_candidate(&mut self, whom: &Identity, failed: Failed) {
        self.end_trial(whom);
        let Some(candidate) = self.plugins.get_mut(whom).and_then(|plugin| plugin.candidate.take()) else {
            return;
        };
        let reason = failed.reason.clone();
        let at = muster_core::rollout::Reason::WORDS.iter().position(|word| *word == reason.word());
        if let Some(count) = at.and_then(|at| self.shared.0.counts.rolled_back.get(at)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        tracing::warn!(
            plugin = whom.1,
            sha256 = candidate.digests.component,
            reason = reason.word(),
            example = failed.example,
            "version rolled back: {reason}"
        );
        let (is_active, date) = (failed.stage == Stage::Probation, self.parts.clock.date());
        if let Some(plugin) = self.plugins.get_mut(whom) {
            plugin.gave_up(date, failed);
        }
        if is_active {
            if let Err(error) = self.return_to_previous(whom).await {
                tracing::error!(plugin = whom.1, %error, "failed to roll back; the version stays active");
            }
            return;
        }
        if let Some(version) = &candidate.version {
            version.retire();
        }
        let entry = self.kept.entry(whom, candidate.origin);
        // Later refusals are final: validation compares with instances that a node does not have yet after its start.
        let never_ran = candidate.version.is_none() && matches!(reason, Reason::Refused(_));
        entry.retry |= never_ran && entry.folder.as_ref() == Some(&candidate.digests);
        (entry.candidate, entry.approved) = (None, None);
        self.save().await;
    }

    /// Reactivates the previous version.
    pub(crate) async fn return_to_previous(&mut self, whom: &Identity) -> Result<(), RolloutError> {
        let none = || RolloutError::NoPrevious { name: whom.1.clone() };
        let entry = self.kept.get(whom).filter(|entry| entry.has_previous).ok_or_else(none)?;
        let (wanted, left) = (entry.previous.clone(), entry.active.clone());
        let number = self.active(whom).map(|version| version.info().version);
        let kept = self.plugins.get_mut(whom).and_then(|plugin| plugin.previous.take());
        let version = match kept {
            Some(version) => version,
            None => self.load(whom, wanted.as_ref()).await?,
        };
        drop(self.switch(whom, &version).await);
        self.note_left(whom, left, number);
        let date = self.parts.clock.date();
        if let (Some(wanted), Some(plugin)) = (&wanted, self.plugins.get_mut(whom)) {
            plugin.stories.tell(wanted, date, Event::Back);
            plugin.tries_again(wanted);
        }
        let entry = self.kept.entry(whom, Origin::Installed);
        entry.active = entry.previous.take();
        if entry.active.is_some() && entry.active == entry.folder {
            entry.origin = Origin::Folder;
        }
        entry.has_previous = false;
        self.save().await;
        Ok(())
    }

    /// Records the rollback of an active version, unless its reason is already recorded.
    fn note_left(&mut self, whom: &Identity, left: Option<Digests>, version: Option<String>) {
        let (now, date) = (self.parts.clock.now(), self.parts.clock.date());
        let plugin = self.plugins.entry(whom.clone()).or_default();
        let Some(digests) = left.filter(|left| plugin.given_up().iter().all(|one| one.digests != *left))
        else {
            return;
        };
        let (stage, reason) = (Stage::Active, Reason::Operator);
        plugin.gave_up(date, Failed { digests, version, stage, reason, example: None, at: now });
    }

    /// Compiles a version that this process has not loaded yet.
    async fn load(&self, whom: &Identity, digests: Option<&Digests>) -> Result<PluginVersion, RolloutError> {
        let wrong = |why: String| RolloutError::Previous { name: whom.1.clone(), why };
        let component = match digests {
            Some(digests) => {
                let package = self.kept.package(digests)?;
                let origin = self.kept.get(whom).map_or(Origin::Installed, |entry| entry.origin);
                admit(&package, &self.trust, origin).map_err(|error| wrong(error.to_string()))?;
                package.component
            }
            None => {
                let bundled = plugins::bundled().map_err(|error| wrong(error.to_string()))?;
                let found = bundled.into_iter().find(|one| one.identity() == *whom);
                found.ok_or_else(|| RolloutError::NoPrevious { name: whom.1.clone() })?
            }
        };
        let prepared = self.parts.plugins.prepare(component.wasm, component.manifest).await;
        prepared.map_err(|error| wrong(with_cause(&error)))
    }
}

/// Builds the failure record for a candidate whose rollout has already ended.
pub(crate) fn failed(candidate: &Candidate, reason: Reason) -> Failed {
    Failed {
        digests: candidate.digests.clone(),
        version: candidate.version.as_ref().map(|version| version.info().version),
        stage: candidate.rollout.left(),
        reason,
        example: candidate.trial.as_ref().and_then(|trial| trial.example().map(str::to_owned)),
        at: candidate.rollout.entered(),
    }
}
