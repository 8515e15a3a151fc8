//! What a changed file in a member's plugin directory asks of the cluster.
//!
//! A file is a request if its version is new, or if it overwrites a file that was up to date. So a revert is
//! followed, while a member whose deployment lags behind the others' undoes nothing.

use super::desired::DesiredPlugin;
use super::version::{PluginDigests, VersionId};
use serde::{Deserialize, Serialize};

/// A state of the row, from which a member can tell later whether it has missed a deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RowMark {
    /// The active version.
    pub active: Option<VersionId>,
    /// The serial of that version, and the latest serial whose rollout had ended. `None` if the mark is
    /// derived from the data directory of an earlier release.
    pub serials: Option<(u64, u64)>,
    /// The serial of the candidate.
    #[serde(default)]
    pub candidate: Option<u64>,
}

impl DesiredPlugin {
    /// Returns the mark of this state.
    pub fn mark(&self) -> RowMark {
        RowMark {
            active: self.active_id(),
            serials: Some((self.active_serial, self.ended_serial())),
            candidate: self.candidate.as_ref().map(|candidate| candidate.serial),
        }
    }

    /// Returns the version that was installed last, unless it is no longer recorded.
    pub fn latest_version(&self) -> Option<VersionId> {
        let rolled_back = self.rolled_back.iter().filter(|record| record.serial == self.serial);
        let mut latest = rolled_back.map(|record| &record.version).chain(self.candidate_files());
        latest.next().or(self.active.as_ref()).map(PluginDigests::id)
    }

    /// Returns the versions that a file from before a start must be higher than: the active one and
    /// the candidate.
    pub fn deployed_versions(&self) -> Vec<VersionId> {
        self.in_use().map(PluginDigests::id).collect()
    }

    fn ended_serial(&self) -> u64 {
        self.serial.saturating_sub(self.candidate.is_some().into())
    }

    /// Returns whether the version `file` has failed its rollout since `mark`, or another has become
    /// the candidate, or may have become active. The activation of the member's own candidate, whose
    /// file `overwritten` it had, does not overtake a revert to the previous version.
    pub(super) fn has_overtaken(
        &self,
        file: &VersionId,
        overwritten: Option<&VersionId>,
        mark: &RowMark,
    ) -> bool {
        let is_same = mark.active == self.active_id();
        let Some((active_serial, ended)) = mark.serials else { return !is_same };
        let discarded =
            self.rolled_back.as_ref().filter(|record| record.serial > ended && !record.was_active);
        // A restored version has no serial, so any rollout may have replaced it for a while.
        let has_stayed = active_serial > 0 || self.ended_serial() == ended + u64::from(discarded.is_some());
        let is_unchanged = is_same && active_serial == self.active_serial && has_stayed;
        let has_new_candidate = self
            .candidate
            .iter()
            .any(|candidate| Some(candidate.serial) != mark.candidate && !candidate.version.is(file));
        let is_own_revert = mark.candidate == Some(self.active_serial)
            && overwritten == self.active_id().as_ref()
            && self.previous.iter().any(|previous| previous.is(file));
        !(is_unchanged || is_own_revert)
            || has_new_candidate
            || discarded.is_some_and(|record| record.version.is(file))
    }

    /// Returns whether `version` is the active one, or was installed after it.
    pub(super) fn is_up_to_date(&self, version: &VersionId) -> bool {
        let position = |version: &VersionId| self.known.iter().position(|known| known.version.is(version));
        let active = self.active_id().and_then(|active| position(&active));
        self.in_use().any(|used| used.is(version)) || position(version).is_some_and(|own| Some(own) > active)
    }
}
