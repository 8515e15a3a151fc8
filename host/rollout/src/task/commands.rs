//! Operator commands of the rollout task.

use crate::candidate::RolloutScope;
use crate::handle::RolloutCommand;
use crate::history::HistoryEvent;
use crate::package::{PluginPackage, VersionOrigin, check_trust};
use crate::plugins::PluginIdentity;
use crate::task::RolloutTask;
use crate::task::cluster::RolloutProposal;
use crate::{RolloutError, RolloutRequest};
use muster_core::rollout::{PluginDigests, PluginOp, Review, RollbackReason, RolloutStage};

impl RolloutTask {
    /// Handles a command. Replies immediately, or once its action has been committed through Raft.
    pub(crate) async fn handle_command(
        &mut self,
        RolloutCommand { identity, request, actor, reply }: RolloutCommand,
    ) {
        if let RolloutRequest::RollBack(Some(target)) = &request {
            let is_needed = self.needs_rollback(&identity, target);
            if !matches!(is_needed, Ok(true)) {
                // The caller may have gone.
                let _ = reply.send(is_needed.map(drop));
                return;
            }
        }
        let installers = self.installers.clone();
        let entry = self.request_entry(&identity, &request, actor);
        let action = match request {
            RolloutRequest::Install { package, approved } if self.is_local_file(&identity, &package) => {
                self.install_local(&identity, *package, approved).await.map(|()| None)
            }
            RolloutRequest::Install { package, approved } => {
                self.prepare_install(&identity, *package, approved).await.map(Some)
            }
            RolloutRequest::Promote { to_active } => self.promote(&identity, to_active),
            RolloutRequest::Accept => self.accept(&identity),
            RolloutRequest::RollBack(_) => self.roll_back(&identity).await,
            RolloutRequest::SetDisabled(disabled) => self.set_disabled(&identity, disabled).map(Some),
            RolloutRequest::Adopt(package) => self.adopt(&identity, &package).await.map(|()| None),
        };
        if action.is_err() {
            // A refused installation is not the source of a file that is copied in afterwards.
            self.installers = installers;
        }
        if matches!(action, Ok(None)) {
            self.record_request(&identity, entry.clone());
            self.advance(&identity).await;
            self.save().await;
        }
        let entry = entry.filter(|_| matches!(action, Ok(Some(_))));
        // Each loop iteration drains the proposals, so one that is queued now came from this command, and the
        // reply waits for it.
        let action =
            action.map(|action| action.or_else(|| self.proposals.pop().map(|proposal| proposal.action)));
        match action {
            Ok(Some(action)) => {
                self.proposals.push(RolloutProposal { identity, action, reply: Some((reply, entry)) })
            }
            other => {
                self.publish();
                // The caller may have gone.
                let _ = reply.send(other.map(drop));
            }
        }
    }

    /// Returns whether the package was found in the plugin directory and stays on this node. It is then
    /// trusted and approved as a local file, whoever sends it.
    fn is_local_file(&self, identity: &PluginIdentity, package: &PluginPackage) -> bool {
        let directory_file = self.store.get(identity).and_then(|entry| entry.directory_file.as_ref());
        self.is_local(identity) && directory_file == Some(&package.digests())
    }

    /// Checks that a version may be installed. Runs before anything is stored, because the sender is
    /// untrusted.
    fn check_installable(
        &self,
        identity: &PluginIdentity,
        package: &PluginPackage,
        origin: VersionOrigin,
    ) -> Result<(), RolloutError> {
        let name = || identity.1.clone();
        if self.is_reserved(identity) {
            return Err(RolloutError::Bundled { name: name() });
        }
        check_trust(package, &self.trust, origin)
            .map_err(|source| RolloutError::NotTrusted { name: name(), source })?;
        let is_active =
            self.store.get(identity).is_some_and(|entry| entry.active.as_ref() == Some(&package.digests()));
        if is_active { Err(RolloutError::AlreadyActive { name: name() }) } else { Ok(()) }
    }

    async fn store(&mut self, package: &PluginPackage) -> Result<PluginDigests, RolloutError> {
        let store = self.store.clone();
        let storing = package.clone();
        let stored = tokio::task::spawn_blocking(move || store.store(&storing)).await;
        Ok(stored.map_err(|_| RolloutError::Stopping)??)
    }

    /// Stores the files of a version and returns the action that starts its cluster rollout.
    pub(crate) async fn prepare_install(
        &mut self,
        identity: &PluginIdentity,
        package: PluginPackage,
        approved: Option<String>,
    ) -> Result<PluginOp, RolloutError> {
        self.check_installable(identity, &package, VersionOrigin::Installed)?;
        let version = self.store(&package).await?;
        self.store.entry(identity, VersionOrigin::Installed).proposed = Some(version.clone());
        self.save().await;
        Ok(PluginOp::Install { version, approved, replaces: self.active(identity).is_some() })
    }

    /// Starts the rollout of a version from the plugin directory, on this node only.
    pub(crate) async fn install_local(
        &mut self,
        identity: &PluginIdentity,
        package: PluginPackage,
        approved: Option<String>,
    ) -> Result<(), RolloutError> {
        self.check_installable(identity, &package, VersionOrigin::Directory)?;
        if let Some(candidate) = self.candidate(identity)
            && candidate.rollout.stage() != RolloutStage::Probation
        {
            self.abort_candidate(identity, RollbackReason::Replaced).await;
        }
        let version = self.store(&package).await?;
        let entry = self.store.entry(identity, VersionOrigin::Directory);
        entry.candidate = Some(version);
        entry.approved = approved;
        entry.review = Review::default();
        self.save().await;
        self.begin_local(identity.clone(), package);
        Ok(())
    }

    async fn adopt(
        &mut self,
        identity: &PluginIdentity,
        package: &PluginPackage,
    ) -> Result<(), RolloutError> {
        let version = self.store(package).await?;
        // The watcher may have found the file too. Its rollout would replace the version with itself.
        if let Some(plugin) = self.plugins.get_mut(identity) {
            plugin.candidate.take_if(|candidate| {
                candidate.scope == RolloutScope::Local
                    && candidate.digests == version
                    && candidate.trial.is_none()
            });
        }
        let date = self.context.clock.date();
        self.plugins.entry(identity.clone()).or_default().history.record(
            &version,
            date,
            HistoryEvent::Switched,
        );
        self.store.entry(identity, VersionOrigin::Directory).activate_file(version);
        self.shared.0.trials.keep_calls(identity);
        self.save().await;
        Ok(())
    }

    fn promote(
        &mut self,
        identity: &PluginIdentity,
        to_active: bool,
    ) -> Result<Option<PluginOp>, RolloutError> {
        let name = || identity.1.clone();
        let candidate = self.candidate(identity).ok_or_else(|| RolloutError::NoCandidate { name: name() })?;
        let to = candidate.rollout.promotion(to_active);
        let to = to.map_err(|source| RolloutError::NotPromotable { name: name(), source })?;
        tracing::info!(plugin = identity.1, to_active, "operator promoted the candidate");
        if let Some(serial) = candidate.cluster_serial() {
            return Ok(Some(PluginOp::Promote { serial, to }));
        }
        candidate.decisions.promotion = to;
        Ok(None)
    }

    fn accept(&mut self, identity: &PluginIdentity) -> Result<Option<PluginOp>, RolloutError> {
        let deferred = self.deferred_candidate(identity).map(|one| RolloutScope::Cluster(one.serial));
        let candidate =
            self.candidate(identity).ok_or_else(|| RolloutError::NoCandidate { name: identity.1.clone() })?;
        tracing::info!(plugin = identity.1, "operator accepted the differences of the candidate");
        if let RolloutScope::Cluster(serial) = deferred.unwrap_or(candidate.scope) {
            return Ok(Some(PluginOp::Accept { serial }));
        }
        candidate.decisions.accepted = true;
        let entry = self.store.entry(identity, VersionOrigin::Directory);
        entry.review.accepted = entry.candidate.is_some();
        Ok(None)
    }

    pub(super) async fn roll_back(
        &mut self,
        identity: &PluginIdentity,
    ) -> Result<Option<PluginOp>, RolloutError> {
        let action = self.rollback_action(identity)?;
        if self.restores_previous(identity, action.as_ref()) {
            self.check_previous(identity).await?;
        }
        if action.is_some() {
            return Ok(action);
        }
        if let Some(candidate) = self.candidate(identity) {
            let is_active = candidate.rollout.stage() == RolloutStage::Probation;
            if is_active && !self.store.get(identity).is_some_and(|entry| entry.has_previous) {
                return Err(RolloutError::NoPrevious { name: identity.1.clone() });
            }
            self.abort_candidate(identity, RollbackReason::Operator).await;
            return Ok(None);
        }
        self.restore_previous(identity, RollbackReason::Operator).await?;
        tracing::warn!(plugin = identity.1, "operator rolled back the active version");
        Ok(None)
    }

    fn set_disabled(&self, identity: &PluginIdentity, disabled: bool) -> Result<PluginOp, RolloutError> {
        let unknown = || RolloutError::Unknown { name: identity.1.clone(), kind: Some(identity.0) };
        self.active(identity).ok_or_else(unknown)?;
        Ok(PluginOp::SetDisabled { disabled })
    }
}
