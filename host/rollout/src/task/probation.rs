//! Starts, resumes and ends the probation of an active version.

use super::RolloutTask;
use crate::candidate::LocalCandidate;
use crate::plugins::PluginIdentity;
use crate::preparation::PreparationStep;
use crate::report::{PLUGIN_VERSIONS, VersionsRequest};
use futures_util::future::{FutureExt as _, join_all};
use muster_api::plugins::PluginVersions;
use muster_cluster::MemberLinks;
use muster_core::cluster::NodeId;
use muster_core::rollout::{Rollout, TrialRole, VersionId};
use std::time::Duration;

/// Interval and timeout of the requests for the other members' progress.
const ASK_INTERVAL: Duration = Duration::from_secs(2);

impl RolloutTask {
    /// Continues a probation that the previous process did not finish.
    pub(super) async fn resume_probation(&mut self, identity: &PluginIdentity) {
        let Some(entry) = self.store.get(identity).cloned() else { return };
        let row = self.context.desired.get(identity).filter(|row| row.active_id() == entry.active);
        let (Some(accepted), Some(digests), Some(row)) = (entry.probation_accepted, entry.active, row) else {
            self.store.entry(identity).probation_accepted = None;
            return;
        };
        let role = TrialRole::Candidate(row.active_serial);
        let previous = match self.load(identity, entry.previous.as_ref()).await {
            Ok(previous) => previous,
            Err(error) => return tracing::error!(plugin = identity.1, %error, "failed to resume probation"),
        };
        let rollout = Rollout::in_probation(self.context.clock.now(), self.limits.clone());
        let mut candidate = LocalCandidate { rollout, ..self.new_candidate(identity, digests, role) };
        candidate.version = self.active(identity);
        candidate.decisions.accepted = accepted;
        let plugin = self.plugins.entry(identity.clone()).or_default();
        plugin.candidate = Some(candidate);
        plugin.previous = Some(previous.clone());
        self.start_trial(identity, true, Some(previous));
        self.watch_members(identity);
    }

    /// Asks the other members whether the version has passed its probation there.
    /// This node may have no call for it.
    pub(super) fn watch_members(&mut self, identity: &PluginIdentity) {
        let digests = self.candidate(identity).map(|candidate| candidate.digests.clone());
        if let Some((links, digests)) = self.context.links.clone().zip(digests) {
            let plugin = identity.clone();
            let ask = move || async move { has_passed_elsewhere(&links, &plugin, &digests).await }.boxed();
            self.queue_step(identity.clone(), PreparationStep::AskMembers(Box::new(ask)));
        }
    }

    /// Forgets the candidate, which stays the active version.
    pub(super) async fn end_probation(&mut self, identity: &PluginIdentity) {
        self.drop_trial(identity);
        self.save().await;
    }
}

async fn has_passed_elsewhere(
    links: &MemberLinks,
    (kind, name): &PluginIdentity,
    digests: &VersionId,
) -> bool {
    tokio::time::sleep(ASK_INTERVAL).await;
    let request = VersionsRequest { name: Some(name.clone()) };
    let ask = |id| links.request::<Vec<PluginVersions>>(NodeId(id), PLUGIN_VERSIONS, &request, ASK_INTERVAL);
    let responses = join_all(links.connected().into_iter().map(ask).collect::<Vec<_>>()).await;
    let plugins = responses.iter().flatten().flatten().filter(|plugin| plugin.kind == kind.world());
    plugins.filter_map(|plugin| plugin.versions.first()).any(|active| {
        let codes = active.story.iter().flatten().rev().filter_map(|entry| entry.code.as_deref());
        let mut since_activation = codes.take_while(|code| *code != "activated");
        active.has_digests(&digests.component, &digests.manifest)
            && since_activation.any(|code| code == "probation-passed")
    })
}
