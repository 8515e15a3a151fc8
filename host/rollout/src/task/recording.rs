//! Records the events of a rollout in its history.

use super::RolloutTask;
use crate::handle::RolloutRequest;
use crate::history::{
    HISTORY_FILE, HistoryEvent, HistorySnapshot, OperatorAction, StoredHistory, version_label,
};
use crate::plugins::PluginIdentity;
use muster_core::Millis;
use muster_core::access::audit::AuditActor;
use muster_core::rollout::{DesiredPlugin, PluginDigests, RolloutStage, RolloutStats, TrialRole, VersionId};

/// Maximum number of installations whose operator is remembered. A refused one never starts a rollout.
const MAX_INSTALLERS: usize = 64;

/// An operator's request: the version that it concerns, its time and the event.
pub(crate) type RequestEntry = (VersionId, Millis, HistoryEvent);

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

    /// Returns what to record if an operator's request succeeds. An installation is recorded when its rollout
    /// starts.
    pub(crate) fn request_entry(
        &mut self,
        identity: &PluginIdentity,
        row: &DesiredPlugin,
        request: &RolloutRequest,
        actor: Option<AuditActor>,
    ) -> Option<RequestEntry> {
        let action = match request {
            RolloutRequest::Install { package, .. } => {
                self.installers.push_front((package.digests().id(), actor?));
                self.installers.truncate(MAX_INSTALLERS);
                return None;
            }
            RolloutRequest::RunFile(_) => return None,
            RolloutRequest::Promote { to_active: false, .. } => OperatorAction::Promote,
            RolloutRequest::Promote { to_active: true, .. } => OperatorAction::Activate,
            RolloutRequest::Accept(_) => OperatorAction::Accept,
            RolloutRequest::RollBack(_) | RolloutRequest::Remove => OperatorAction::RollBack,
            RolloutRequest::SetDisabled(true) => OperatorAction::Quarantine,
            RolloutRequest::SetDisabled(false) => OperatorAction::Release,
        };
        let active = self.store.get(identity).and_then(|entry| entry.active.clone());
        let candidate = row.in_use().last().map(PluginDigests::id);
        let target =
            if matches!(request, RolloutRequest::SetDisabled(_)) { active } else { candidate.or(active) };
        Some((target?, self.context.clock.date(), HistoryEvent::Requested(actor?, action)))
    }

    pub(crate) fn record_request(&mut self, identity: &PluginIdentity, entry: Option<RequestEntry>) {
        if let Some((digests, date, event)) = entry {
            self.plugins.entry(identity.clone()).or_default().history.record(&digests, date, event);
        }
    }

    /// Returns the event that describes how a new candidate arrived.
    pub(crate) fn arrival_event(
        &mut self,
        identity: &PluginIdentity,
        row: &DesiredPlugin,
        digests: &VersionId,
        role: TrialRole,
    ) -> HistoryEvent {
        let installer = self.installers.iter().find(|(version, _)| version == digests).cloned();
        self.installers.retain(|(version, _)| version != digests);
        let has_file = self.plugin(identity).file.as_ref().is_some_and(|file| file.is(digests));
        match (installer, role) {
            (Some((_, actor)), _) => HistoryEvent::Installed(actor),
            _ if has_file || self.context.links.is_none() => HistoryEvent::Found,
            (None, TrialRole::CatchUp(_)) if !row.is_adopted => HistoryEvent::CaughtUp,
            (None, _) => HistoryEvent::Replicated,
        }
    }

    /// Records an event of the candidate.
    pub(crate) fn record(&mut self, identity: &PluginIdentity, event: HistoryEvent) {
        let Some(plugin) = self.plugins.get_mut(identity) else { return };
        let Some(candidate) = &plugin.candidate else { return };
        plugin.history.record(&candidate.digests, self.context.clock.date(), event);
        if let Some(version) = candidate.version_name() {
            plugin.history.set_version_name(&candidate.digests, version);
        }
    }

    /// Records that the candidate has entered `stage`, before that takes effect. `stats` are those of the
    /// previous stage.
    pub(crate) fn record_stage(
        &mut self,
        identity: &PluginIdentity,
        stage: RolloutStage,
        stats: RolloutStats,
    ) {
        let event = match stage {
            RolloutStage::Shadow => HistoryEvent::Shadow,
            RolloutStage::Paused => HistoryEvent::Paused,
            RolloutStage::Ready if self.context.links.is_some() || stats.probe_cycle.is_some() => {
                HistoryEvent::Ready(stats)
            }
            RolloutStage::Probation => HistoryEvent::Activated(self.record_replacement(identity)),
            RolloutStage::Active => HistoryEvent::ProbationPassed(stats.responses),
            _ => return,
        };
        self.record(identity, event);
    }

    /// Records that the candidate replaces the active version, and returns the label of that version.
    fn record_replacement(&mut self, identity: &PluginIdentity) -> Option<String> {
        let active = self.active(identity)?.info().version;
        let digests = self.store.get(identity).and_then(|entry| entry.active.clone());
        let label = version_label(Some(&active), digests.as_ref());
        let plugin = self.plugins.get_mut(identity)?;
        if let Some((digests, candidate)) = digests.zip(plugin.candidate.as_ref()) {
            let by = version_label(candidate.version_name().as_deref(), Some(&candidate.digests));
            plugin.history.record(&digests, self.context.clock.date(), HistoryEvent::Replaced(by));
            plugin.history.set_version_name(&digests, active);
        }
        Some(label)
    }
}
