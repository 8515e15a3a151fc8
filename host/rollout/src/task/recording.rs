//! Records the events of a rollout in its history.

use super::RolloutTask;
use crate::RolloutRequest;
use crate::candidate::RolloutScope;
use crate::history::{HISTORY_FILE, HistoryEvent, HistorySnapshot, StoredHistory, version_label};
use crate::plugins::PluginIdentity;
use muster_core::audit::AuditActor;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{PluginDigests, RolloutDecision, RolloutStage};

impl RolloutTask {
    /// Returns a snapshot of all histories for saving.
    pub(crate) fn history_snapshot(&self) -> HistorySnapshot {
        let histories = self.plugins.iter().map(|(identity, plugin)| (identity, plugin.history.all()));
        let plugins =
            histories.filter(|(_, versions)| !versions.is_empty()).map(|((kind, name), versions)| {
                StoredHistory { kind: kind.world().into(), name: name.clone(), versions: versions.to_vec() }
            });
        HistorySnapshot { path: self.history_directory.join(HISTORY_FILE), plugins: plugins.collect() }
    }

    /// Records an operator's request before it is executed. An installation is recorded when its rollout
    /// starts.
    pub(crate) fn record_request(
        &mut self,
        identity: &PluginIdentity,
        request: &RolloutRequest,
        actor: Option<AuditActor>,
    ) {
        let Some(actor) = actor else { return };
        let action = match request {
            RolloutRequest::Install { package, .. } => {
                self.last_installed = Some((package.digests(), actor));
                return;
            }
            RolloutRequest::Adopt(_) => return,
            RolloutRequest::Promote { to_active: false } => "promoted to the next stage",
            RolloutRequest::Promote { to_active: true } => "activated without waiting",
            RolloutRequest::RollBack => "rollback requested",
            RolloutRequest::SetDisabled(true) => "quarantined",
            RolloutRequest::SetDisabled(false) => "released from quarantine",
        };
        let date = self.context.clock.date();
        let active = self.store.get(identity).and_then(|entry| entry.active.clone());
        let Some(plugin) = self.plugins.get_mut(identity) else { return };
        let candidate = plugin.candidate.as_ref().map(|candidate| candidate.digests.clone());
        let target =
            if matches!(request, RolloutRequest::SetDisabled(_)) { active } else { candidate.or(active) };
        if let Some(digests) = target {
            plugin.history.record(&digests, date, HistoryEvent::Requested(actor, action));
        }
    }

    /// Returns the event that describes how a new candidate arrived.
    pub(crate) fn arrival_event(&mut self, digests: &PluginDigests, scope: RolloutScope) -> HistoryEvent {
        match (self.last_installed.take_if(|installed| installed.0 == *digests), scope) {
            (Some((_, actor)), _) => HistoryEvent::Installed(actor),
            (None, RolloutScope::Local) => HistoryEvent::Found,
            (None, RolloutScope::Cluster(_)) => HistoryEvent::Replicated,
            (None, RolloutScope::CatchUp(_)) => HistoryEvent::CaughtUp,
        }
    }

    /// Records a decision before it is executed. Rollbacks are recorded by `record_rollback`.
    pub(crate) fn record_decision(&mut self, identity: &PluginIdentity, decision: &RolloutDecision) {
        if matches!(decision, RolloutDecision::Stay | RolloutDecision::RollBack(_)) {
            return;
        }
        let date = self.context.clock.date();
        let active = self.active(identity).map(|version| version.info().version);
        let previous = self.store.get(identity).and_then(|entry| entry.active.clone());
        let is_standalone = self.context.links.is_none();
        let Some(plugin) = self.plugins.get_mut(identity) else { return };
        let Some(candidate) = &plugin.candidate else { return };
        let digests = candidate.digests.clone();
        let previous_stage = candidate.rollout.previous_stage();
        if previous_stage == RolloutStage::Validated {
            plugin.history.record(
                &digests,
                date,
                HistoryEvent::Validated(identity.0 == PluginKind::HealthCheck),
            );
        }
        let event = match decision {
            RolloutDecision::Stay | RolloutDecision::RollBack(_) => return,
            RolloutDecision::Ready if is_standalone => return,
            RolloutDecision::Enter(RolloutStage::Canary { share })
                if matches!(previous_stage, RolloutStage::Canary { .. }) =>
            {
                HistoryEvent::Widened(*share)
            }
            RolloutDecision::Enter(stage) => HistoryEvent::Entered(*stage, candidate.stats()),
            RolloutDecision::Ready => HistoryEvent::Ready,
            RolloutDecision::Finalize => HistoryEvent::ProbationPassed,
            RolloutDecision::Activate => HistoryEvent::Activated(
                active.as_deref().map(|version| version_label(Some(version), previous.as_ref())),
            ),
        };
        let version = candidate.version.as_ref().map(|version| version.info().version);
        if let (RolloutDecision::Activate, Some(previous)) = (decision, &previous) {
            plugin.history.record(
                previous,
                date,
                HistoryEvent::Replaced(version_label(version.as_deref(), Some(&digests))),
            );
            plugin.history.set_version_name(previous, active.unwrap_or_default());
        }
        plugin.history.record(&digests, date, event);
        if let Some(version) = version {
            plugin.history.set_version_name(&digests, version);
        }
    }
}
