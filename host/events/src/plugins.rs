//! Derives events from the replicated state of plugins and the progress of their rollouts.

use muster_core::Millis;
use muster_core::events::{Event, EventKind, PluginEvent, Reason, Subject};
use muster_core::rollout::{DesiredPlugin, PluginDigests, VersionId};
use muster_core::verdicts::plugin::PluginKind;
use muster_rollout::RolloutHandle;
use muster_rollout::desired_state::DesiredPlugins;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The last observed state of each plugin.
#[derive(Debug, Default)]
pub(crate) struct PluginTracker(BTreeMap<(PluginKind, String), PluginState>);

#[derive(Debug, Default)]
struct PluginState {
    row: Arc<DesiredPlugin>,
    /// The stage of the candidate on this node.
    stage: Option<&'static str>,
    /// The latest candidate that this node compiled, and its version string.
    compiled: Option<(VersionId, String)>,
}

impl PluginTracker {
    /// Returns the events since the last call.
    pub(crate) fn observe(
        &mut self,
        at: Millis,
        desired: &DesiredPlugins,
        rollouts: &RolloutHandle,
    ) -> Vec<Event> {
        let views = rollouts.views();
        let mut events = Vec::new();
        for (plugin @ (kind, name), row) in desired.all().iter() {
            let state = self.0.entry(plugin.clone()).or_default();
            let view = views.iter().find(|view| view.kind == *kind && view.name == *name);
            let candidate = view.and_then(|view| view.candidate.as_ref());
            if let Some(candidate) = candidate.filter(|candidate| state.version(&candidate.digests).is_none())
            {
                state.compiled = candidate.info().map(|info| (candidate.digests.clone(), info.version));
            }
            let stage = candidate.map(|candidate| candidate.rollout.stage().as_str());
            if (&state.row, state.stage) == (row, stage) {
                continue;
            }
            let milestones = milestones(&state.row, row);
            let changed = milestones.is_empty().then_some((EventKind::PluginChanged, None, None));
            for (event, digests, reason) in milestones.into_iter().chain(changed) {
                let version = digests.and_then(|digests| state.version(&digests.id())).map(str::to_owned);
                let subject = PluginEvent { kind: *kind, name: name.clone(), version, reason };
                events.push(Event { at, kind: event, subject: Subject::Plugin(Box::new(subject)) });
            }
            state.row = row.clone();
            state.stage = stage;
        }
        events
    }
}

impl PluginState {
    fn version(&self, digests: &VersionId) -> Option<&str> {
        self.compiled
            .as_ref()
            .filter(|(compiled, _)| compiled == digests)
            .map(|(_, version)| version.as_str())
    }
}

/// An event, the version that it concerns, and its reason.
type Milestone<'a> = (EventKind, Option<&'a PluginDigests>, Option<Reason>);

fn milestones<'a>(before: &DesiredPlugin, after: &'a DesiredPlugin) -> Vec<Milestone<'a>> {
    let mut milestones = Vec::new();
    if let Some(record) = after.rolled_back.as_ref().filter(|_| after.rolled_back != before.rolled_back) {
        let reason = Reason::new("", &record.reason);
        milestones.push((EventKind::RolloutRolledBack, Some(&record.version), Some(reason)));
    }
    if after.active_serial > before.active_serial {
        milestones.push((EventKind::RolloutActivated, after.active.as_ref(), None));
    }
    let was_paused = before.review.is_paused() && before.serial == after.serial;
    if let Some(candidate) = after.candidate.as_ref().filter(|_| after.review.is_paused() && !was_paused) {
        let example = after.review.differences.first().map(|first| Reason::new("", &first.to_string()));
        milestones.push((EventKind::RolloutPaused, Some(&candidate.version), example));
    }
    milestones
}
