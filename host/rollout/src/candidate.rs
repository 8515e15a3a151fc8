//! Rollout state of one plugin: its candidate, preparation steps and statistics.

use crate::call_log::CallLog;
use crate::cases;
use crate::history::{HistoryEvent, RolloutHistory};
use crate::preparation::PreparationStep;
use crate::status::{CandidateView, PluginPresence, RollbackRecord};
use crate::trial::VersionTrial;
use crate::version_store::signing_statement;
use muster_core::Millis;
use muster_core::naming::ProbedTargets;
use muster_core::rollout::{
    Comparison, Difference, PluginDigests, Refusal, Review, Rollout, RolloutDecisions, RolloutStage,
    RolloutStats, Trial, TrialRole, VersionId, merge_differences,
};
use muster_core::verdicts::plugin::Settings;
use muster_wasm::PluginVersion;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum number of rolled-back versions retained per plugin.
const MAX_ROLLED_BACK: usize = 8;

/// The in-memory rollout state of a plugin.
#[derive(Debug, Default)]
pub(crate) struct PluginRollouts {
    pub(crate) candidate: Option<LocalCandidate>,
    /// The previous version, if this process has compiled it.
    pub(crate) previous: Option<PluginVersion>,
    /// Rolled-back versions, without duplicates, most recent last.
    rolled_back: Vec<RollbackRecord>,
    pub(crate) history: RolloutHistory,
    /// The trusted file in the plugin directory.
    pub(crate) file: Option<PluginDigests>,
    /// A file, the versions in use, and whether the file declares a higher version than those.
    pub(crate) declared: Option<(VersionId, Vec<VersionId>, bool)>,
    /// The guards' verdict on the rollback that the file asks for.
    pub(crate) rollback_check: Option<RollbackCheck>,
    /// This node's latest rejection of a version, for all members.
    pub(crate) refusal: Option<Refusal>,
    /// The versions that only this node has failed to activate, since the latest installation.
    pub(crate) failed: BTreeSet<VersionId>,
    /// The time at which the recorded lookup may try again to take over from a provisional one.
    pub(crate) next_takeover: Option<Millis>,
    /// The files that a fetch has failed to get.
    pub(crate) unavailable: BTreeSet<PluginDigests>,
    /// The files that are being fetched, or were fetched and refused.
    pub(crate) requested: BTreeSet<PluginDigests>,
    /// The serial of the latest installation.
    pub(crate) installation: u64,
    /// The earliest time of the next automatic proposal.
    pub(crate) next_proposal: Millis,
    /// Whether an automatic proposal is in flight.
    pub(crate) is_proposing: bool,
    /// Whether the leader could have activated the candidate at the last check.
    pub(crate) unanimous: bool,
    /// The reason why this node does not follow the row, as a sentence about the node.
    pub(crate) obstacle: Option<String>,
    pub(crate) presence: PluginPresence,
    /// When this node last looked for the plugin's users, and whether it had any.
    pub(crate) usage: Option<(Millis, bool)>,
}

/// The result of checking whether the previous version can take over.
#[derive(Debug)]
pub(crate) struct RollbackCheck {
    /// The previous version.
    pub(crate) file: VersionId,
    /// The serial of the active version.
    pub(crate) active_serial: u64,
    /// The settings in use, and when they were last read.
    pub(crate) settings: (BTreeSet<Settings>, Millis),
    pub(crate) refusal: Option<String>,
}

impl PluginRollouts {
    /// Records a rollback, replacing any earlier one of the same version.
    pub(crate) fn record_rollback(&mut self, date: Millis, record: RollbackRecord) {
        self.clear_rollback(&record.digests);
        self.history.record(&record.digests, date, HistoryEvent::from(&record));
        self.rolled_back.push(record);
        if self.rolled_back.len() > MAX_ROLLED_BACK {
            self.rolled_back.remove(0);
        }
    }

    /// Forgets the rollback of a version that is tried again.
    pub(crate) fn clear_rollback(&mut self, version: &VersionId) {
        self.rolled_back.retain(|item| item.digests != *version);
    }

    pub(crate) fn rolled_back(&self) -> &[RollbackRecord] {
        &self.rolled_back
    }
}

/// The comparison of a health check on the faults at each step of a probe, which needs a passing recording.
#[derive(Debug)]
pub(crate) enum StepFaults {
    /// This log had no passing probe at validation.
    Deferred(Arc<CallLog>),
    Comparing,
    /// Compared, or not applicable.
    Settled,
}

/// A version that is being rolled out.
#[derive(Debug)]
pub(crate) struct LocalCandidate {
    /// Distinguishes this candidate's steps from those of earlier ones.
    pub(crate) serial: u64,
    pub(crate) digests: VersionId,
    pub(crate) role: TrialRole,
    pub(crate) decisions: RolloutDecisions,
    /// The differences found on this node or reported by other members.
    pub(crate) differences: Vec<Difference>,
    /// Number of cases in its validation, and how many of them differed.
    pub(crate) tests: (u64, u64),
    /// The targets of a health check on this node, at its validation.
    pub(crate) targets: Option<ProbedTargets>,
    pub(crate) step_faults: StepFaults,
    pub(crate) rollout: Rollout,
    pub(crate) version: Option<PluginVersion>,
    pub(crate) trial: Option<Arc<VersionTrial>>,
}

impl LocalCandidate {
    /// Returns what the decisions of `MemberVersions` depend on.
    pub(crate) fn summary(&self) -> Trial {
        let is_paused = self.rollout.stage() == RolloutStage::Paused;
        Trial {
            version: self.digests.clone(),
            role: self.role,
            is_activated: self.effective_decisions().activated,
            ready: self.rollout.ready(),
            pause: is_paused.then(|| (signing_statement(&self.digests).digest(), self.differences.clone())),
        }
    }

    /// Returns the statistics of the current stage.
    pub(crate) fn stats(&self) -> RolloutStats {
        let calls = self.trial.as_ref().map(|trial| trial.stats()).unwrap_or_default();
        let probe_cycle = self.targets.as_ref().map(|targets| targets.max_interval);
        let awaits_step_faults = match &self.step_faults {
            StepFaults::Deferred(log) => self.trial.is_some() && log.expects_pass(),
            StepFaults::Comparing => true,
            StepFaults::Settled => false,
        };
        let (test_cases, test_differences) = self.tests;
        RolloutStats { test_cases, test_differences, probe_cycle, awaits_step_faults, ..calls }
    }

    /// Returns the decisions about it, including those that follow from its role.
    pub(crate) fn effective_decisions(&self) -> RolloutDecisions {
        match self.role {
            TrialRole::Candidate(_) => self.decisions,
            TrialRole::File | TrialRole::CatchUp(_) => {
                RolloutDecisions { accepted: true, activated: true, ..self.decisions }
            }
        }
    }

    /// Returns the deferred comparison, once a passing probe is recorded.
    pub(crate) fn begin_step_faults(&mut self) -> Option<PreparationStep> {
        let StepFaults::Deferred(log) = &self.step_faults else { return None };
        let trial = self.trial.as_ref()?;
        let cases = cases::passing(&log.all());
        if cases.is_empty() {
            return None;
        }
        self.step_faults = StepFaults::Comparing;
        Some(PreparationStep::Compare(trial.candidate.clone(), trial.baseline.clone(), cases))
    }

    pub(crate) fn add_comparison(&mut self, comparison: &Comparison) {
        self.tests.0 += comparison.cases;
        self.tests.1 += comparison.differences.len() as u64;
        merge_differences(&mut self.differences, &comparison.differences);
    }

    /// Adopts the stored differences and the operator's decision.
    pub(crate) fn set_review(&mut self, review: &Review) {
        self.decisions.paused |= review.is_paused();
        self.decisions.accepted |= review.accepted;
        merge_differences(&mut self.differences, &review.differences);
    }

    pub(crate) fn version_name(&self) -> Option<String> {
        self.version.as_ref().map(|version| version.descriptor().version.clone())
    }

    pub(crate) fn view(&self) -> CandidateView {
        CandidateView {
            digests: self.digests.clone(),
            rollout: self.rollout.clone(),
            stats: self.stats(),
            differences: self.differences.clone(),
            decisions: self.decisions,
            version: self.version.clone(),
        }
    }
}
