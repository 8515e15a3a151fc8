//! Rollout status of a plugin, as shown to operators.

use crate::comparison::VersionTrial;
use crate::history::{HistoryEvent, VersionHistory};
use muster_core::Millis;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{PluginDigests, RollbackReason, Rollout, RolloutStage, RolloutStats};
use muster_wasm::{PluginInfo, PluginVersion};
use std::sync::Arc;

/// The versions and rollout state of one plugin.
#[derive(Clone, Debug)]
pub struct RolloutView {
    /// Plugin kind.
    pub kind: PluginKind,
    /// Plugin name.
    pub name: String,
    /// The active version; `None` if it is bundled.
    pub active: Option<PluginDigests>,
    /// The previous version; `None` if it is bundled or there is none.
    pub previous: Option<PluginDigests>,
    /// Whether there is a version to roll back to.
    pub has_previous: bool,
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
    pub digests: PluginDigests,
    /// Its rollout state.
    pub rollout: Rollout,
    /// Statistics of the current stage.
    pub stats: RolloutStats,
    version: Option<PluginVersion>,
    trial: Option<Arc<VersionTrial>>,
    files_missing: bool,
}

/// A version that was rolled back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollbackRecord {
    /// Identifies the version.
    pub digests: PluginDigests,
    /// Its version string, if it was compiled.
    pub version: Option<String>,
    /// The stage in which it failed.
    pub stage: RolloutStage,
    /// The cause.
    pub reason: RollbackReason,
    /// The first failed or disagreeing call.
    pub example: Option<String>,
    /// Time of the rollback.
    pub at: Millis,
}

impl CandidateView {
    pub(crate) fn new(
        digests: PluginDigests,
        rollout: Rollout,
        stats: RolloutStats,
        version: Option<PluginVersion>,
        trial: Option<Arc<VersionTrial>>,
        files_missing: bool,
    ) -> Self {
        Self { digests, rollout, stats, version, trial, files_missing }
    }

    /// Returns the candidate's description and counters, or `None` before it is compiled.
    pub fn info(&self) -> Option<PluginInfo> {
        self.version.as_ref().map(PluginVersion::info)
    }

    /// Returns up-to-date statistics of the current stage.
    pub fn current_stats(&self) -> RolloutStats {
        self.trial.as_ref().map_or(self.stats, |trial| trial.stats())
    }

    /// Describes what the candidate is waiting for, if anything. `members` are those that are not ready.
    pub fn waits_for(&self, name: &str, members: Option<&[String]>) -> Option<String> {
        if self.files_missing {
            return Some("its files: no reachable member has them".to_owned());
        }
        let limits = self.rollout.limits();
        let stats = self.current_stats();
        let (count, runs, subject, time) = match self.rollout.stage() {
            RolloutStage::Shadow if stats.responses > 0 && stats.compared() == 0 => {
                return Some(with_override_hint("a verdict of the active version to compare with", name));
            }
            RolloutStage::Shadow => (stats.compared(), limits.shadow_runs, "comparisons", limits.shadow_time),
            RolloutStage::Canary { .. } => {
                (stats.responses, limits.canary_runs, "answers", limits.canary_time)
            }
            RolloutStage::Ready => return Some(waiting_for_members(name, members)),
            RolloutStage::Probation => {
                return Some(format!("the end of probation ({} s)", limits.probation.0 / 1000));
            }
            _ => return None,
        };
        let waited_for = format!("{count} of {runs} {subject}, at least {} s", time.0 / 1000);
        Some(if self.rollout.is_stalled() {
            let stall_timeout = limits.stall_timeout.0 / 1000;
            with_override_hint(&format!("{waited_for}; stalled for {stall_timeout} s"), name)
        } else {
            waited_for
        })
    }
}

/// Describes what a candidate that is ready on this node is waiting for.
fn waiting_for_members(name: &str, waiting: Option<&[String]>) -> String {
    match waiting {
        Some(waiting) if !waiting.is_empty() => format!("member {}", waiting.join(", ")),
        _ => with_override_hint("a probe that both versions complete, on any member", name),
    }
}

fn with_override_hint(subject: &str, name: &str) -> String {
    format!("{subject}: `muster plugin rollout {name} --to active` switches without waiting")
}

impl From<&RollbackRecord> for HistoryEvent {
    fn from(record: &RollbackRecord) -> Self {
        Self::Failed(record.stage, record.reason.clone(), record.example.clone())
    }
}
