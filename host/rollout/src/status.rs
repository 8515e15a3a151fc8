//! Rollout status of a plugin, as shown to operators.

use crate::history::{HistoryEvent, VersionHistory};
use muster_core::Millis;
use muster_core::rollout::{
    Difference, RollbackReason, Rollout, RolloutDecisions, RolloutStage, RolloutStats, VersionId,
};
use muster_core::verdicts::plugin::PluginKind;
use muster_wasm::{PluginInfo, PluginVersion};
use std::sync::Arc;

/// The versions and rollout state of one plugin.
#[derive(Clone, Debug)]
pub struct RolloutView {
    /// Plugin kind.
    pub kind: PluginKind,
    /// Plugin name.
    pub name: String,
    /// Where its files are missing.
    pub presence: PluginPresence,
    /// The active version; `None` if it is bundled.
    pub active: Option<VersionId>,
    /// The previous version; `None` if it is bundled or there is none.
    pub previous: Option<VersionId>,
    /// The version that was installed last, whatever became of it.
    pub latest: Option<VersionId>,
    /// Whether there is a version to roll back to.
    pub has_previous: bool,
    /// Whether that version was in quarantine when it was replaced.
    pub was_previous_quarantined: bool,
    /// The digests of the trusted signatures that this node has for the active version.
    pub signatures: Vec<String>,
    /// The reason why this node does not follow the cluster, as a sentence about the node.
    pub obstacle: Option<String>,
    /// A version in the plugin directory that the cluster does not follow, and why.
    pub ignored_file: Option<(VersionId, IgnoredFile)>,
    /// Whether an operator has quarantined the plugin.
    pub disabled: bool,
    /// The candidate, which during probation is the active version.
    pub candidate: Option<CandidateView>,
    /// Rolled-back versions, without duplicates, most recent last.
    pub rolled_back: Vec<RollbackRecord>,
    /// The history of each version on this node, most recently updated last.
    pub history: Arc<Vec<VersionHistory>>,
    /// The members' progress with the candidate; `None` if there are no other voters.
    pub members: Option<MembersView>,
}

impl RolloutView {
    /// Returns `NAME (KIND)`.
    pub fn label(&self) -> String {
        format!("{} ({})", self.name, self.kind.world())
    }
}

/// The reason why a valid file in the plugin directory is not followed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IgnoredFile {
    /// It has the previous version, and was no request.
    Previous,
    /// It has another version that the cluster knows, and was no request.
    Known,
    /// It was found at a start, and is not known to be higher than the active version.
    Overtaken,
    /// It asks for a rollback, which is refused for this reason.
    Refused(String),
}

/// Whether a node has a plugin where it needs it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PluginPresence {
    /// It runs no version, but is fetching or preparing one.
    pub is_arriving: bool,
    /// It runs no version, although the cluster has one and it is in use.
    pub is_missing: bool,
    /// It came from a plugin directory, is not in this node's, and is not in use.
    pub is_abandoned: bool,
    /// The node needs it at a start, but its plugin directory lacks the active version.
    pub needs_copy: bool,
}

/// The members' progress with a candidate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersView {
    /// Members on which it has passed all stages.
    pub ready: Vec<u64>,
    /// Live members on which it has not yet.
    pub waiting: Vec<u64>,
}

/// Status of a candidate.
#[derive(Clone, Debug)]
pub struct CandidateView {
    /// Identifies the version.
    pub digests: VersionId,
    /// Its rollout state.
    pub rollout: Rollout,
    /// Statistics of the current stage.
    pub stats: RolloutStats,
    /// Its differences from the active version.
    pub differences: Vec<Difference>,
    pub(crate) decisions: RolloutDecisions,
    pub(crate) version: Option<PluginVersion>,
}

/// A version that was rolled back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollbackRecord {
    /// Identifies the version.
    pub digests: VersionId,
    /// Its version string, if it was compiled.
    pub version: Option<String>,
    /// The stage in which it failed.
    pub stage: RolloutStage,
    /// The cause.
    pub reason: RollbackReason,
    /// A failed call, or the first difference.
    pub example: Option<String>,
    /// Time of the rollback.
    pub at: Millis,
}

impl CandidateView {
    /// Returns the candidate's description and counters, or `None` before it is compiled.
    pub fn info(&self) -> Option<PluginInfo> {
        self.version.as_ref().map(PluginVersion::info)
    }

    /// Returns the least time until the candidate can become active, or until its probation ends.
    pub(crate) fn remaining(&self, now: Millis) -> Option<Millis> {
        let time = self.rollout.min_duration(self.decisions);
        let left = |time: Millis| Some(time.since(now.since(self.rollout.entered_at())));
        match self.rollout.stage() {
            RolloutStage::Shadow => left(time),
            RolloutStage::Probation => left(self.rollout.probation_length(&self.stats)),
            _ => None,
        }
    }

    /// Returns what the candidate is waiting for. `members` are those that are not ready.
    pub(crate) fn waits_for(
        &self,
        (kind, name): (PluginKind, &str),
        members: &[String],
        now: Millis,
    ) -> Option<Awaited> {
        let hint = |subject: &str| {
            let command = format!("muster plugin rollout {name} --to active --digest {}", self.digests);
            format!("{subject}; `{command}` does not wait")
        };
        let stage = self.rollout.stage();
        let runs = self.rollout.limits().requirements(stage).0;
        let count = self.rollout.progress(&self.stats);
        let seconds = self.rollout.min_duration(self.decisions).0.div_ceil(1000);
        let is_prolonged = count >= runs && self.rollout.has_suspicion(&self.stats, self.decisions);
        let mut reached = None;
        let (code, goal) = match stage {
            RolloutStage::Paused => {
                let accept = format!("muster plugin accept {name} --digest {}", self.digests);
                ("decision", format!("a decision: `{accept}` continues"))
            }
            _ if self.rollout.ready().is_some() && !members.is_empty() => {
                ("members", format!("member {}", members.join(", ")))
            }
            RolloutStage::Shadow if self.stats.responses > 0 && count == 0 => {
                ("active-verdict", hint("a verdict of the active version to compare with"))
            }
            RolloutStage::Shadow | RolloutStage::Probation if is_prolonged => {
                ("runs", "more calls, because the versions have not always behaved alike".to_owned())
            }
            RolloutStage::Shadow if count >= runs && self.rollout.awaits_targets(now, &self.stats) => {
                ("runs", "a comparison on every target".to_owned())
            }
            RolloutStage::Shadow => {
                reached = Some(count.min(runs));
                let runs = format!("{runs} comparisons, at least {seconds} s");
                if self.rollout.is_stalled(now) || self.rollout.ready().is_some() {
                    ("probes", hint(&format!("{runs}, but no target is being checked")))
                } else {
                    ("runs", runs)
                }
            }
            RolloutStage::Probation if count == 0 => {
                let call = match kind {
                    PluginKind::HealthCheck => "a check of a target",
                    PluginKind::MemberLookup => "a lookup of the members",
                    PluginKind::PushFilter => "a list to filter",
                    PluginKind::EventHook => "a batch of events",
                    PluginKind::ConfigValidator => "a configuration to validate",
                };
                let limit = self.rollout.probation_length(&self.stats).0.div_ceil(1000);
                ("calls", format!("{call}, for at most {limit} s; the version is active meanwhile"))
            }
            RolloutStage::Probation => {
                ("probation", format!("the end of probation, which lasts at least {seconds} s"))
            }
            _ => return None,
        };
        Some(Awaited { code, goal, reached })
    }
}

/// The condition that a candidate is waiting for.
pub(crate) struct Awaited {
    pub(crate) code: &'static str,
    /// The condition in English, without the progress.
    pub(crate) goal: String,
    /// The progress, if the goal is a count.
    pub(crate) reached: Option<u64>,
}

impl Awaited {
    /// Describes the goal and the progress.
    pub(crate) fn text(&self) -> String {
        match self.reached {
            Some(count) => format!("{count} of {}", self.goal),
            None => self.goal.clone(),
        }
    }
}

impl From<&RollbackRecord> for HistoryEvent {
    fn from(record: &RollbackRecord) -> Self {
        Self::Failed(record.stage, record.reason.clone(), record.example.clone())
    }
}
