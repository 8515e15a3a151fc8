//! Decides whether a member's plugin file is up to date, or behind the cluster's deployments.
//!
//! Operators deploy a plugin by copying its file into the members' plugin directories, and a changed file is
//! a *request* to run that version. A file counts as a request if its version is new, or if the overwritten
//! file was up to date. So a revert is followed, while a member whose deployment lags undoes nothing. For
//! example, version 3 is active. A file that goes from 3 to 2 is a revert, but a file that goes from 1 to 2
//! is only late.
//!
//! A member cannot tell when a file changed while the member was down. So the member saves a *mark* of the
//! *row*, the plugin's entry in the Raft state, and compares that mark with the row after a start. A *serial*
//! numbers an installation (see `desired.rs`).
//!
//! This file answers those questions about the row. Change `file_change` and `known_file` in `member.rs` for
//! what a member does with the answers.

use super::desired::DesiredPlugin;
use super::version::{PluginDigests, VersionId};
use serde::{Deserialize, Serialize};

/// A summary of the row that a member saves, to tell after a restart whether the member has missed a
/// deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RowMark {
    /// The active version.
    pub active: Option<VersionId>,
    /// The serial of the active version, and the latest serial whose rollout had ended. `None` if the mark is
    /// derived from the data directory of an earlier release, which saved no serials.
    pub serials: Option<(u64, u64)>,
    /// The serial of the candidate.
    #[serde(default)]
    pub candidate: Option<u64>,
}

impl DesiredPlugin {
    /// Returns the mark of the row's present state.
    pub fn mark(&self) -> RowMark {
        RowMark {
            active: self.active_id(),
            serials: Some((self.active_serial, self.ended_serial())),
            candidate: self.candidate.as_ref().map(|candidate| candidate.serial),
        }
    }

    /// Returns the version that was installed last, even if that version was rolled back since. If the row no
    /// longer has that installation, returns the active version.
    pub fn latest_version(&self) -> Option<VersionId> {
        let rolled_back = self.rolled_back.iter().filter(|record| record.serial == self.serial);
        let mut latest = rolled_back.map(|record| &record.version).chain(self.candidate_files());
        latest.next().or(self.active.as_ref()).map(PluginDigests::id)
    }

    /// Returns the active version and the candidate. A file that a member finds after missing a deployment
    /// must declare a higher version number than both.
    pub fn deployed_versions(&self) -> Vec<VersionId> {
        self.in_use().map(PluginDigests::id).collect()
    }

    /// Returns the latest serial whose rollout has ended, by an activation, a rollback or a replacement.
    fn ended_serial(&self) -> u64 {
        self.serial.saturating_sub(self.candidate.is_some().into())
    }

    /// Returns whether the cluster has moved on since `mark`, so that `file`, found at a start, may be
    /// outdated.
    ///
    /// That is so if another version has become the candidate, if the active version may have changed, or if
    /// `file` itself has failed its rollout. For example, a member stops at 10:00, and gets the file of
    /// version 2. The cluster activates version 3 at 10:10. When the member starts at 10:20, its file must
    /// not take the cluster back to version 2.
    ///
    /// The exception is a revert of the member's own candidate. For example, the member stops while version 2
    /// is the candidate, and its file goes back from 2 (`overwritten`) to 1. That revert counts even if
    /// version 2 has become active meanwhile.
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
        // A version that became active without a rollout of its own has the serial 0, so the serial cannot
        // show whether another version was active for a while. Only the absence of other rollouts shows that:
        // no rollout has ended since the mark, or only the rollout of the `discarded` candidate.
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

    /// Returns whether `version` is the active version or the candidate, or was installed after the active
    /// version. Only a file that overwrites such a version can ask for a known version again. Without an
    /// active version, every known version is up to date.
    pub(super) fn is_up_to_date(&self, version: &VersionId) -> bool {
        let position = |version: &VersionId| self.known.iter().position(|known| known.version.is(version));
        let active = self.active_id().and_then(|active| position(&active));
        self.in_use().any(|used| used.is(version)) || position(version).is_some_and(|own| Some(own) > active)
    }
}
