//! Rollout status of a plugin, as shown to operators.

use crate::comparison::Trial;
use crate::history::{Event, Story};
use muster_core::Millis;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{Digests, Reason, Rollout, Seen, Stage};
use muster_wasm::{PluginInfo, PluginVersion};
use std::sync::Arc;

/// The versions and rollout state of one plugin.
#[derive(Clone, Debug)]
pub struct View {
    /// Plugin kind.
    pub kind: PluginKind,
    /// Plugin name.
    pub name: String,
    /// The active version; `None` if it is bundled.
    pub active: Option<Digests>,
    /// The previous version; `None` if it is bundled or there is none.
    pub previous: Option<Digests>,
    /// Whether there is a version to roll back to.
    pub has_previous: bool,
    /// Whether an operator has quarantined the plugin.
    pub called_off: bool,
    /// The candidate, which during probation is the active version.
    pub candidate: Option<CandidateView>,
    /// Rolled-back versions, without duplicates, most recent last.
    pub given_up: Vec<Failed>,
    /// The history of each version on this node, most recently updated last.
    pub stories: Arc<Vec<Story>>,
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
    pub digests: Digests,
    /// Its rollout state.
    pub rollout: Rollout,
    /// Statistics of the current stage.
    pub seen: Seen,
    version: Option<PluginVersion>,
    trial: Option<Arc<Trial>>,
    lacking: bool,
}

/// A version that was rolled back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failed {
    /// Identifies the version.
    pub digests: Digests,
    /// Its version string, if it was compiled.
    pub version: Option<String>,
    /// The stage in which it failed.
    pub stage: Stage,
    /// The cause.
    pub reason: Reason,
    /// The first failed or disagreeing call.
    pub example: Option<String>,
    /// Time of the rollback.
    pub at: Millis,
}

impl CandidateView {
    pub(crate) fn new(
        digests: Digests,
        rollout: Rollout,
        seen: Seen,
        version: Option<PluginVersion>,
        trial: Option<Arc<Trial>>,
        lacking: bool,
    ) -> Self {
        Self { digests, rollout, seen, version, trial, lacking }
    }

    /// Returns the candidate's description and counters, or `None` before it is compiled.
    pub fn info(&self) -> Option<PluginInfo> {
        self.version.as_ref().map(PluginVersion::info)
    }

    /// Returns up-to-date statistics of the current stage.
    pub fn seen_now(&self) -> Seen {
        self.trial.as_ref().map_or(self.seen, |trial| trial.seen())
    }

    /// Describes what the candidate is waiting for, if anything. `members` are those that are not ready.
    pub fn waits_for(&self, name: &str, members: Option<&[String]>) -> Option<String> {
        if self.lacking {
            return Some("its files: no reachable member has them".to_owned());
        }
        let limits = self.rollout.limits();
        let seen = self.seen_now();
        let (count, runs, what, time) = match self.rollout.stage() {
            Stage::Shadow if seen.answers > 0 && seen.compared() == 0 => {
                return Some(without_waiting(
                    "a verdict of the active version to compare with",
                    name,
                ));
            }
            Stage::Shadow => (seen.compared(), limits.shadow_runs, "comparisons", limits.shadow_time),
            Stage::Canary { .. } => (seen.answers, limits.canary_runs, "answers", limits.canary_time),
            Stage::Ready => return Some(of_members(name, members)),
            Stage::Probation => return Some(format!("probation of {} s", limits.probation.0 / 1000)),
            _ => return None,
        };
        let waited_for = format!("{count} of {runs} {what}, at least {} s", time.0 / 1000);
        Some(if self.rollout.is_quiet() {
            let patience = limits.patience.0 / 1000;
            without_waiting(&format!("{waited_for}; stalled for {patience} s"), name)
        } else {
            waited_for
        })
    }
}

/// Describes what a candidate that is ready on this node is waiting for.
fn of_members(name: &str, waiting: Option<&[String]>) -> String {
    match waiting {
        Some(waiting) if !waiting.is_empty() => format!("member {}", waiting.join(", ")),
        _ => without_waiting("a probe that both versions complete, on any member", name),
    }
}

fn without_waiting(what: &str, name: &str) -> String {
    format!("{what}: `muster plugin rollout {name} --to active` switches without waiting")
}

impl From<&Failed> for Event {
    fn from(failed: &Failed) -> Self {
        Self::Failed(failed.stage, failed.reason.clone(), failed.example.clone())
    }
}
