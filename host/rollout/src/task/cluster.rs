//! This node's part in cluster rollouts: it reconciles with the replicated state and proposes its own
//! results.

use crate::RolloutError;
use crate::candidate::{LocalCandidate, PluginRollouts, RolloutScope};
use crate::handle::ReplySender;
use crate::history::HistoryEvent;
use crate::package::VersionOrigin;
use crate::plugins::PluginIdentity;
use crate::registry::RolloutRegistry;
use crate::status::MembersView;
use crate::task::RolloutTask;
use crate::task::recording::RequestEntry;
use crate::version_store::signing_statement;
use muster_core::Millis;
use muster_core::audit::AuditActor;
use muster_core::persist::Command;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{
    CandidateVersion, DesiredPlugin, PluginDigests, PluginOp, Promotion, RollbackReason, RolledBackVersion,
    RolloutStage, may_activate, merge_differences,
};
use muster_raft::{AuditContext, ProposeError, RaftRole, Store};
use std::collections::BTreeSet;

/// The actor recorded in the audit log for automatic rollout steps.
const SYSTEM_ACTOR: &str = "plugin rollout";

/// An action to propose through Raft.
pub(crate) struct RolloutProposal {
    pub(crate) identity: PluginIdentity,
    pub(crate) action: PluginOp,
    /// The operator waiting for the result, if any, and what the history records on success.
    pub(crate) reply: Option<(ReplySender, Option<RequestEntry>)>,
}

/// A proposal and its result.
pub(crate) struct FinishedProposal {
    proposal: RolloutProposal,
    result: Result<(), ProposeError>,
}

impl RolloutProposal {
    /// Submits the proposal. `date` is the current time, for the audit log. Operator requests are audited by
    /// the API layer.
    pub(crate) async fn run(
        self,
        store: &Store,
        registry: &dyn RolloutRegistry,
        date: Millis,
    ) -> FinishedProposal {
        let is_change = !matches!(self.action, PluginOp::Ready { .. });
        let write = self.write(store);
        let result = if self.reply.is_none() && is_change {
            let actor = AuditActor { name: Some(SYSTEM_ACTOR.into()), from: "".into() };
            AuditContext::new(actor, date).scope(write).await
        } else {
            write.await
        };
        // Wait until the change is visible in the desired state. Fails only during shutdown.
        registry.sync().await;
        FinishedProposal { proposal: self, result }
    }

    /// Commits the action.
    async fn write(&self, store: &Store) -> Result<(), ProposeError> {
        let execute = async |op: PluginOp| {
            let (kind, name) = self.identity.clone();
            store.execute::<()>(Command::Plugin { kind, name, op }).await
        };
        if let PluginOp::Promote { serial, to: Promotion::Active } = self.action {
            // Unlike the promotion, this is still stored during probation.
            execute(PluginOp::Accept { serial }).await?;
        }
        execute(self.action.clone()).await
    }
}

/// The members that vote on a rollout.
pub(crate) struct VoterSet {
    node: u64,
    is_leader: bool,
    /// This node and the connected voters of the Raft group.
    alive: BTreeSet<u64>,
    voter_count: usize,
}

impl RolloutTask {
    pub(crate) fn voter_set(&self) -> VoterSet {
        let status = self.context.store.status();
        let connected = self.context.links.as_ref().map(|links| links.connected()).unwrap_or_default();
        let is_alive = |id: &u64| *id == status.node_id || connected.contains(id);
        let voters = status.members.iter().filter(|member| member.voter).map(|member| member.id);
        VoterSet {
            node: status.node_id,
            is_leader: status.role == RaftRole::Leader && status.leader.is_some(),
            voter_count: voters.clone().count(),
            alive: voters.filter(is_alive).collect(),
        }
    }

    /// Returns the members' progress with the candidate of a plugin.
    pub(crate) fn members(&self, identity: &PluginIdentity, voter_set: &VoterSet) -> Option<MembersView> {
        let row = self.context.desired.get(identity)?;
        let desired_candidate = row.candidate.as_ref().filter(|_| voter_set.voter_count > 1)?;
        let waiting = voter_set.alive.iter().filter(|id| !desired_candidate.ready.contains_key(id));
        Some(MembersView {
            ready: desired_candidate.ready.keys().copied().collect(),
            waiting: waiting.copied().collect(),
        })
    }

    /// Returns whether this version is already the cluster's active version or candidate.
    pub(crate) fn is_desired(&self, identity: &PluginIdentity, digests: &PluginDigests) -> bool {
        let row = self.context.desired.get(identity);
        row.is_some_and(|row| {
            let desired_candidate =
                row.candidate.as_ref().map(|desired_candidate| &desired_candidate.version);
            row.active.as_ref() == Some(digests) || desired_candidate == Some(digests)
        })
    }

    /// Handles the result of a proposal.
    pub(crate) async fn finish_proposal(&mut self, FinishedProposal { proposal, result }: FinishedProposal) {
        let RolloutProposal { identity, action, reply } = proposal;
        let (reply, entry) = reply.unzip();
        self.record_request(&identity, entry.flatten().filter(|_| result.is_ok()));
        self.proposing.remove(&identity);
        self.reconcile_all().await;
        self.publish();
        if let (None, Err(error), PluginOp::Install { version, .. }) = (&reply, &result, &action) {
            return self.skip_unsent_file(version, error);
        }
        match (reply, result) {
            // The caller may have gone.
            (Some(reply), result) => drop(reply.send(result.map_err(RolloutError::from))),
            (None, Err(error)) if matches!(action, PluginOp::SetDisabled { .. }) => {
                tracing::error!(plugin = identity.1, %error, "failed to release the new version from \
                    quarantine; run `muster plugin quarantine NAME --release`");
            }
            // It is proposed again if it still applies.
            (None, Err(error)) => tracing::debug!(plugin = identity.1, %error, "rollout proposal failed"),
            (None, Ok(())) => {}
        }
    }

    // Local results.

    /// Proposes the local results that are not committed yet.
    pub(crate) fn propose_updates(&mut self) {
        let voter_set = self.voter_set();
        for (identity, row) in self.context.desired.all().iter() {
            let Some(plugin) = self.plugins.get_mut(identity) else { continue };
            if let Some(action) = next_proposal(plugin, row, &voter_set)
                && self.proposing.insert(identity.clone())
            {
                self.proposals.push(RolloutProposal { identity: identity.clone(), action, reply: None });
            }
        }
    }

    /// Returns the cluster action for an operator's rollback, or `None` if the rollback is local.
    pub(crate) fn rollback_action(
        &mut self,
        identity: &PluginIdentity,
    ) -> Result<Option<PluginOp>, RolloutError> {
        let reason = || RollbackReason::Operator.to_string();
        let deferred = self.deferred_candidate(identity).map(|candidate| candidate.serial);
        let candidate = self.candidate(identity);
        if let Some(serial) = deferred.or_else(|| candidate.as_ref()?.cluster_serial()) {
            return Ok(Some(PluginOp::RollBack { serial, by: None, reason: reason() }));
        }
        let is_local = candidate.is_some_and(|candidate| candidate.scope == RolloutScope::Local);
        match self.context.desired.get(identity).filter(|row| row.active.is_some() && !is_local) {
            None => Ok(None),
            Some(row) if row.has_previous && !self.completes_rollback(identity, &row) => {
                Ok(Some(PluginOp::RollBack { serial: row.active_serial, by: None, reason: reason() }))
            }
            Some(_) => Err(RolloutError::NoPrevious { name: identity.1.clone() }),
        }
    }

    /// Returns whether the active version was installed for a member that could not follow a rollback.
    /// Undoing that would return that member to the withdrawn version.
    fn completes_rollback(&self, identity: &PluginIdentity, row: &DesiredPlugin) -> bool {
        let withdrawn = row.rolled_back.as_ref().filter(|one| one.was_active && row.previous.is_none());
        let entry = self.store.get(identity).filter(|entry| entry.active == row.active);
        withdrawn.zip(entry).is_some_and(|(withdrawn, entry)| {
            if entry.has_previous {
                entry.previous.as_ref() == Some(&withdrawn.version)
            } else {
                self.plugins.get(identity).is_some_and(|plugin| plugin.history.contains(&withdrawn.version))
            }
        })
    }

    // Replicated state.

    pub(crate) async fn reconcile_all(&mut self) {
        if self.is_replaying {
            self.finish_replay().await;
        }
        for identity in self.context.desired.all().keys() {
            self.reconcile(identity).await;
        }
    }

    /// Returns the cluster's candidate if it waits for this member's catch-up.
    pub(super) fn deferred_candidate(&self, identity: &PluginIdentity) -> Option<CandidateVersion> {
        let row = self.context.desired.get(self.deferred.get(identity)?)?;
        row.candidate.as_ref().cloned()
    }

    /// Starts the cluster's candidates that no longer have to wait for a catch-up.
    pub(crate) async fn reconcile_deferred(&mut self) {
        for identity in std::mem::take(&mut self.deferred) {
            self.reconcile(&identity).await;
        }
    }

    /// Reconciles one plugin with the cluster's desired state.
    pub(crate) async fn reconcile(&mut self, identity: &PluginIdentity) {
        let Some(row) = self.context.desired.get(identity).filter(|_| !self.is_replaying) else { return };
        if let Some(plugin) = self.plugins.get_mut(identity) {
            let is_final = |serial: u64| !can_withdraw(&row, serial);
            // A pause is ignored once the version is accepted or has a successor.
            let is_void =
                |serial: u64, op: &PluginOp| op.is_review() && (row.review.accepted || row.serial != serial);
            plugin.refused.take_if(|(serial, op)| is_final(*serial) || is_void(*serial, op));
        }
        if let Some(candidate) = &row.candidate {
            // A version that is taken off probation keeps its files.
            let entry = self.store.entry(identity, VersionOrigin::Installed);
            if entry.active.as_ref() == Some(&candidate.version) {
                entry.proposed = Some(candidate.version.clone());
            }
        }
        self.reconcile_disabled(identity, row.disabled).await;
        self.drop_redundant_candidate(identity, &row).await;
        self.reconcile_active(identity, &row).await;
        self.reconcile_candidate(identity, &row).await;
        if identity.0 == PluginKind::PushFilter {
            self.context.registry.rebind_filters().await;
        }
    }

    async fn reconcile_disabled(&mut self, identity: &PluginIdentity, disabled: bool) {
        let is_disabled = self.store.get(identity).is_some_and(|entry| entry.disabled);
        let Some(active) = self.active(identity).filter(|_| disabled != is_disabled) else { return };
        active.set_disabled(disabled);
        // A bundled plugin has no files; its entry holds only this flag.
        self.store.entry(identity, VersionOrigin::Installed).disabled = disabled;
        self.save().await;
        self.context.registry.push_filtered_lists(identity).await;
        tracing::warn!(plugin = identity.1, disabled, "plugin quarantine changed");
    }

    /// Ends the rollout of a version that the cluster has activated, and that this member ran before.
    async fn drop_redundant_candidate(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let is_active = self.store.get(identity).is_some_and(|entry| entry.active == row.active);
        let Some(plugin) = self.plugins.get_mut(identity).filter(|_| is_active) else { return };
        let redundant = plugin.candidate.take_if(|one| one.cluster_serial() == Some(row.active_serial));
        let Some(candidate) = redundant else { return };
        plugin.history.record(&candidate.digests, self.context.clock.date(), HistoryEvent::Restored);
        self.end_trial(identity);
        if let Some(version) = &candidate.version {
            version.retire();
        }
        self.store.entry(identity, candidate.origin).clear_candidate();
        self.save().await;
    }

    async fn reconcile_active(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        let entry = self.store.get(identity);
        let local = entry.and_then(|entry| entry.active.as_ref());
        let previous = entry.filter(|entry| entry.has_previous).and_then(|entry| entry.previous.as_ref());
        match &row.active {
            Some(desired)
                if local == Some(desired) || self.refused_serial(identity) == Some(row.active_serial) => {}
            Some(desired) if previous == Some(desired) && self.is_not_candidate(identity, desired) => {
                self.withdraw_active(identity, row.rolled_back.as_ref()).await;
            }
            Some(desired) => self.catch_up(identity, desired, row.active_serial).await,
            None => {
                let withdrawn = row.rolled_back.as_ref().filter(|withdrawn| withdrawn.was_active);
                if withdrawn.is_some_and(|withdrawn| local == Some(&withdrawn.version)) {
                    self.withdraw_active(identity, withdrawn).await;
                }
            }
        }
    }

    fn refused_serial(&self, identity: &PluginIdentity) -> Option<u64> {
        self.plugins.get(identity)?.refused.as_ref().map(|(serial, _)| *serial)
    }

    /// Returns whether `version` is not the current candidate.
    fn is_not_candidate(&self, identity: &PluginIdentity, version: &PluginDigests) -> bool {
        let candidate = self.plugins.get(identity).and_then(|plugin| plugin.candidate.as_ref());
        candidate.is_none_or(|candidate| candidate.digests != *version)
    }

    /// Activates, as soon as possible, a version that the cluster has activated.
    async fn catch_up(&mut self, identity: &PluginIdentity, desired: &PluginDigests, serial: u64) {
        let is_accepted =
            self.context.desired.get(identity).is_some_and(|row| row.serial == serial && row.review.accepted);
        let candidate = self
            .candidate(identity)
            .filter(|item| item.digests == *desired && item.scope != RolloutScope::Local);
        let Some(candidate) = candidate else {
            if self.plugins.get(identity).is_none_or(|plugin| plugin.missed != Some(serial)) {
                self.store.entry(identity, VersionOrigin::Installed).candidate = Some(desired.clone());
                self.begin(
                    identity,
                    desired.clone(),
                    VersionOrigin::Installed,
                    RolloutScope::CatchUp(serial),
                );
                self.fetch(identity);
            }
            return;
        };
        // The other members may not have waited for this one.
        let is_late = candidate.rollout.stage().is_preparing();
        if is_late || candidate.scope != RolloutScope::Cluster(serial) {
            candidate.scope = RolloutScope::CatchUp(serial);
        }
        candidate.decisions.activated = true;
        candidate.decisions.accepted |= is_accepted;
        self.advance(identity).await;
    }

    /// Returns the serial of a version that became active without this member, if its differences would
    /// still pause it.
    pub(crate) fn unreviewed(&self, identity: &PluginIdentity, scope: RolloutScope) -> Option<u64> {
        let (RolloutScope::CatchUp(serial), row) = (scope, self.context.desired.get(identity)?) else {
            return None;
        };
        let follows_own =
            self.store.get(identity).and_then(|entry| entry.active.as_ref()) == row.previous.as_ref();
        let is_open =
            row.serial == serial && row.active_serial == serial && row.has_previous && !row.review.accepted;
        (follows_own && is_open && self.incumbent(identity).is_some()).then_some(serial)
    }

    /// Handles the withdrawal of the active version.
    async fn withdraw_active(&mut self, identity: &PluginIdentity, withdrawn: Option<&RolledBackVersion>) {
        let reason = withdrawn.map_or(RollbackReason::Operator, withdrawal_reason);
        if self.candidate(identity).is_some_and(|item| item.rollout.stage() == RolloutStage::Probation) {
            return self.abort_candidate(identity, reason).await;
        }
        match self.restore_previous(identity, reason).await {
            Ok(()) => tracing::warn!(plugin = identity.1, "rolled back the active version"),
            Err(error) => {
                tracing::error!(plugin = identity.1, %error, "failed to roll back; the version stays active")
            }
        }
    }

    async fn reconcile_candidate(&mut self, identity: &PluginIdentity, row: &DesiredPlugin) {
        if let Some(candidate) =
            self.candidate(identity).filter(|item| item.scope == RolloutScope::Cluster(row.serial))
        {
            candidate.set_review(&row.review);
        }
        let local = self.candidate(identity).and_then(|candidate| candidate.cluster_serial());
        let is_catching_up = self.candidate(identity).is_some_and(|own| must_finish_first(own, row));
        match &row.candidate {
            Some(_) if is_catching_up => _ = self.deferred.insert(identity.clone()),
            Some(desired_candidate) if self.refused_serial(identity) == Some(desired_candidate.serial) => {}
            Some(desired_candidate) if local == Some(desired_candidate.serial) => {
                if let Some(candidate) = self.candidate(identity) {
                    candidate.decisions.promotion = desired_candidate.promotion;
                    candidate.decisions.passed_elsewhere =
                        desired_candidate.ready.values().any(|exercised| *exercised);
                }
                self.advance(identity).await;
            }
            Some(desired_candidate) => self.start_candidate(identity, desired_candidate).await,
            None => {
                if let Some(serial) = local.filter(|serial| *serial != row.active_serial) {
                    let withdrawn = row.rolled_back.as_ref().filter(|withdrawn| withdrawn.serial == serial);
                    self.abort_candidate(
                        identity,
                        withdrawn.map_or(RollbackReason::Replaced, withdrawal_reason),
                    )
                    .await;
                }
            }
        }
    }

    /// Starts the rollout of the cluster's candidate.
    async fn start_candidate(&mut self, identity: &PluginIdentity, desired_candidate: &CandidateVersion) {
        let is_same = |item: &mut LocalCandidate| item.digests == desired_candidate.version;
        if self.candidate(identity).is_some_and(is_same) {
            // Several members have proposed it. Dropping the earlier rollout must not delete its files.
            self.store.entry(identity, VersionOrigin::Installed).proposed =
                Some(desired_candidate.version.clone());
        }
        if self.candidate(identity).is_some_and(|item| item.rollout.stage() != RolloutStage::Probation) {
            self.abort_candidate(identity, RollbackReason::Replaced).await;
        }
        let entry = self.store.entry(identity, VersionOrigin::Installed);
        entry.proposed.take_if(|proposed| *proposed == desired_candidate.version);
        entry.candidate = Some(desired_candidate.version.clone());
        entry.approved.clone_from(&desired_candidate.approved);
        self.begin(
            identity,
            desired_candidate.version.clone(),
            VersionOrigin::Installed,
            RolloutScope::Cluster(desired_candidate.serial),
        );
        self.save().await;
        self.fetch(identity);
    }
}

/// Returns whether `own` is the cluster's active version, which this member needs before the cluster's
/// candidate: that rollout may stay paused for days, and is compared with the active version.
fn must_finish_first(own: &LocalCandidate, row: &DesiredPlugin) -> bool {
    let is_paused = !row.review.accepted && !row.review.differences.is_empty();
    // If the files of the active version are lost, a new version is the way out.
    let gives_way = own.files_missing && !is_paused;
    own.scope == RolloutScope::CatchUp(row.active_serial)
        && own.rollout.stage() != RolloutStage::Probation
        && !gives_way
}

/// Returns the next action to propose for this plugin, if any.
fn next_proposal(plugin: &mut PluginRollouts, row: &DesiredPlugin, voter_set: &VoterSet) -> Option<PluginOp> {
    if let Some((serial, withdrawal)) = &plugin.refused {
        return can_withdraw(row, *serial).then(|| withdrawal.clone());
    }
    let desired_candidate = row.candidate.as_ref()?;
    let candidate =
        plugin.candidate.as_ref().filter(|item| item.cluster_serial() == Some(desired_candidate.serial))?;
    let serial = desired_candidate.serial;
    if candidate.rollout.stage() == RolloutStage::Paused {
        let has_news = merge_differences(&mut row.review.differences.clone(), &candidate.differences);
        return has_news.then(|| PluginOp::Pause {
            serial,
            node: voter_set.node,
            differences: candidate.differences.clone(),
            approved: signing_statement(&candidate.digests).digest(),
        });
    }
    if let Some(exercised) = candidate.rollout.ready()
        && desired_candidate.ready.get(&voter_set.node) != Some(&exercised)
    {
        return Some(PluginOp::Ready { serial, node: voter_set.node, exercised });
    }
    // Require two consecutive checks, because a member may be reconnecting.
    let is_unanimous = voter_set.is_leader && may_activate(desired_candidate, &voter_set.alive);
    let was_unanimous = std::mem::replace(&mut plugin.unanimous, is_unanimous);
    (is_unanimous && was_unanimous).then_some(PluginOp::Activate { serial })
}

/// Returns whether the version with this serial can be withdrawn.
fn can_withdraw(row: &DesiredPlugin, serial: u64) -> bool {
    let is_pending =
        row.candidate.as_ref().is_some_and(|desired_candidate| desired_candidate.serial == serial);
    is_pending || (row.active_serial == serial && row.has_previous)
}

fn withdrawal_reason(withdrawn: &RolledBackVersion) -> RollbackReason {
    match withdrawn.by {
        Some(node) => RollbackReason::Member { node, reason: withdrawn.reason.clone() },
        None => RollbackReason::Operator,
    }
}
