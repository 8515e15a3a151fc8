//! Turns the commands of operators into changes of the row. Each is safe to repeat, except a plain rollback.

use super::RolloutTask;
use super::proposals::Proposal;
use crate::RolloutError;
use crate::candidate::RollbackCheck;
use crate::handle::{RolloutCommand, RolloutRequest};
use crate::history::HistoryEvent;
use crate::package::{PluginPackage, VersionOrigin};
use crate::plugins::PluginIdentity;
use muster_core::rollout::{
    DesiredPlugin, PluginDigests, PluginOp, PromoteError, Promotion, RollbackReason, RowProposal, TrialRole,
    VersionId, VersionOp,
};
use std::collections::BTreeSet;

/// Minimum length of an abbreviated digest, as in Git.
const MIN_DIGITS: usize = 7;

/// The change that a command needs, if any.
type Change = Result<Option<PluginOp>, RolloutError>;

impl RolloutTask {
    /// Handles a command. Replies immediately, or once its change has been committed.
    pub(super) async fn handle_command(
        &mut self,
        RolloutCommand { identity, request, actor, reply }: RolloutCommand,
    ) {
        if !matches!(request, RolloutRequest::RunFile(_)) {
            self.begin_following().await;
        }
        let row = self.context.desired.get(&identity).unwrap_or_default();
        let installers = self.installers.clone();
        let entry = self.request_entry(&identity, &row, &request, actor);
        let rollout = |op: Option<PluginOp>| op.map(RowProposal::Rollout);
        let change = match request {
            RolloutRequest::Install { package, approved } => self.install(&package, approved).await.map(Some),
            RolloutRequest::Promote { to_active, digest } => {
                ensure_latest(&identity, &row, digest.as_deref())
                    .and_then(|()| self.promote(&identity, &row, to_active))
                    .map(rollout)
            }
            RolloutRequest::Accept(digest) => ensure_latest(&identity, &row, digest.as_deref())
                .and_then(|()| self.accept(&identity, &row))
                .map(rollout),
            RolloutRequest::RollBack(digest) => self.roll_back(&identity, &row, digest).await.map(rollout),
            RolloutRequest::Remove => self.remove(&identity, &row).map(Some),
            RolloutRequest::SetDisabled(disabled) => {
                self.set_disabled(&identity, &row, disabled).map(rollout)
            }
            RolloutRequest::RunFile(package) => self.run_file(&package).await.map(|()| None),
        };
        match change {
            Ok(Some(change)) => {
                self.proposals.push(Proposal { identity, change, reply: Some((reply, entry)) })
            }
            other => {
                // A refused installation is not the source of a file that is copied in afterwards.
                self.installers = installers;
                self.publish();
                // The caller may have gone.
                let _ = reply.send(other.map(drop));
            }
        }
    }

    async fn install(
        &mut self,
        package: &PluginPackage,
        approved: Option<String>,
    ) -> Result<RowProposal, RolloutError> {
        let identity = package.component.identity();
        // A rollout would fail too, and would end the file's request.
        let check = self.plugins.get(&identity).and_then(|plugin| plugin.rollback_check.as_ref());
        if let Some(RollbackCheck { file, refusal: Some(reason), .. }) = check
            && package.digests().is(file)
        {
            return Err(RolloutError::RollbackRefused { name: identity.1, reason: reason.clone() });
        }
        let version = match self.check_admissible(package, VersionOrigin::Installed) {
            Ok(()) => self.store_package(package, VersionOrigin::Installed).await?,
            // An untrusted upload may still select an identical file in this node's directory.
            Err(error) => {
                let file = self.plugins.get(&identity).and_then(|plugin| plugin.file.clone());
                file.filter(|file| file.is(&package.digests().id())).ok_or(error)?
            }
        };
        let replaces = self.active(&identity).is_some();
        Ok(RowProposal::Version(VersionOp::Install { version, approved, replaces }))
    }

    async fn run_file(&mut self, package: &PluginPackage) -> Result<(), RolloutError> {
        let identity = package.component.identity();
        let version = self.store_file(package).await?.id();
        if self.store.entry(&identity).active.as_ref() != Some(&version) {
            // The watcher may have found the file too. Its trial would replace the version with itself.
            self.drop_trial(&identity);
            let date = self.context.clock.date();
            self.plugin(&identity).history.record(&version, date, HistoryEvent::Switched);
            self.store.entry(&identity).run_file(version);
            self.shared.0.trials.keep_calls(&identity);
            self.save().await;
        }
        Ok(())
    }

    fn promote(&mut self, identity: &PluginIdentity, row: &DesiredPlugin, to_active: bool) -> Change {
        let Some(candidate) = &row.candidate else { return ensure_rolled_out(identity, row).map(|()| None) };
        let to = if to_active { Promotion::Active } else { Promotion::PastShadow };
        let refused = |source| RolloutError::NotPromotable { name: identity.1.clone(), source };
        if row.review.is_paused() && !to_active {
            return Err(refused(PromoteError::Paused));
        }
        if candidate.promotion >= to {
            return Ok(None);
        }
        if let Some(trial) =
            self.candidate(identity).filter(|trial| trial.role == TrialRole::Candidate(candidate.serial))
        {
            trial.rollout.promotion(to_active).map_err(refused)?;
        }
        tracing::info!(plugin = identity.1, to_active, "operator promoted the candidate");
        Ok(Some(PluginOp::Promote { serial: candidate.serial, to }))
    }

    fn accept(&self, identity: &PluginIdentity, row: &DesiredPlugin) -> Change {
        if row.candidate.is_none() {
            ensure_rolled_out(identity, row)?;
        }
        tracing::info!(plugin = identity.1, "operator accepted the differences of the candidate");
        Ok((!row.review.accepted).then_some(PluginOp::Accept { serial: row.serial }))
    }

    async fn roll_back(
        &mut self,
        identity: &PluginIdentity,
        row: &DesiredPlugin,
        digest: Option<String>,
    ) -> Change {
        let name = || identity.1.clone();
        let own =
            self.store.get(identity).and_then(|entry| entry.active.clone()).filter(|_| row.active.is_none());
        if let Some(digest) = digest {
            let target = self.find_version(identity, row, &digest)?;
            if row.in_use().all(|version| !version.is(&target)) {
                return if own == Some(target) {
                    Err(RolloutError::Unrecorded { name: name() })
                } else {
                    Ok(None)
                };
            }
            if row.candidate_files().is_some_and(|candidate| !candidate.is(&target)) {
                return Err(RolloutError::NotLatest { name: name() });
            }
        }
        match &row.candidate {
            Some(candidate) => Ok(Some(withdrawal(candidate.serial))),
            None if own.is_some() => Err(RolloutError::Unrecorded { name: name() }),
            None if !row.has_previous => Err(RolloutError::NoPrevious { name: name() }),
            None => self.check_previous(identity, row).await.map(|()| Some(withdrawal(row.active_serial))),
        }
    }

    /// Returns the current or former version that matches `COMPONENT` or `COMPONENT-MANIFEST`.
    fn find_version(
        &mut self,
        identity: &PluginIdentity,
        row: &DesiredPlugin,
        digest: &str,
    ) -> Result<VersionId, RolloutError> {
        let histories = self.plugin(identity).history.all();
        let all = row
            .versions()
            .map(PluginDigests::id)
            .chain(histories.iter().map(|history| history.digests.clone()));
        let mut found: BTreeSet<_> = all.filter(|version| has_digest(version, digest)).collect();
        let name = identity.1.clone();
        if found.len() > 1 {
            return Err(RolloutError::AmbiguousVersion {
                name,
                choices: found.iter().map(ToString::to_string).collect(),
            });
        }
        found.pop_first().ok_or(RolloutError::UnknownDigest { name })
    }

    fn remove(&self, identity: &PluginIdentity, row: &DesiredPlugin) -> Result<RowProposal, RolloutError> {
        let name = identity.1.clone();
        if self.bundled.contains(identity) && row.versions().next().is_none() {
            return Err(RolloutError::NotRemovable { name });
        }
        match self.users(identity).settings.pop_first() {
            Some((_, user)) => Err(RolloutError::InUse { name, user }),
            None => Ok(RowProposal::Version(VersionOp::Remove)),
        }
    }

    fn set_disabled(&self, identity: &PluginIdentity, row: &DesiredPlugin, disabled: bool) -> Change {
        if self.active(identity).is_none() && row.active.is_none() {
            return Err(RolloutError::Unknown { name: identity.1.clone(), kind: Some(identity.0) });
        }
        Ok(Some(PluginOp::SetDisabled { disabled }))
    }
}

/// Returns whether `digest`, as `COMPONENT` or `COMPONENT-MANIFEST`, abbreviates `version`.
fn has_digest(version: &VersionId, digest: &str) -> bool {
    let (component, manifest) = digest.split_once('-').unwrap_or((digest, ""));
    component.len() >= MIN_DIGITS
        && version.component.starts_with(component)
        && version.manifest.starts_with(manifest)
}

/// Checks that a decision is about the candidate, or about the active version if there is none.
fn ensure_latest(
    identity: &PluginIdentity,
    row: &DesiredPlugin,
    digest: Option<&str>,
) -> Result<(), RolloutError> {
    let Some(digest) = digest else { return Ok(()) };
    let name = identity.1.clone();
    match row.candidate_files().map(PluginDigests::id) {
        Some(candidate) if has_digest(&candidate, digest) => Ok(()),
        Some(candidate) => Err(RolloutError::OtherCandidate { name, candidate }),
        None if row.active_id().is_some_and(|active| has_digest(&active, digest)) => Ok(()),
        None => Err(RolloutError::NoCandidate { name }),
    }
}

/// Checks that the latest rollout has ended with its activation. A script may still repeat its decision at
/// each member.
fn ensure_rolled_out(identity: &PluginIdentity, row: &DesiredPlugin) -> Result<(), RolloutError> {
    let is_active = row.active_serial == row.serial && row.serial > 0;
    is_active.then_some(()).ok_or_else(|| RolloutError::NoCandidate { name: identity.1.clone() })
}

fn withdrawal(serial: u64) -> PluginOp {
    PluginOp::RollBack { serial, by: None, reason: RollbackReason::Operator.to_string() }
}
