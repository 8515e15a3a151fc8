//! The record of one plugin in the data directory. It caches what a start needs to know of the Raft row.

use crate::package::VersionOrigin;
use crate::plugins::PluginIdentity;
use muster_core::rollout::{LocalDecisions, PluginDigests, RowMark, VersionId};
use serde::{Deserialize, Serialize};

/// Number of recent versions whose files are kept. Each signature of a version counts.
const MAX_STORED_VERSIONS: usize = 6;

/// The versions of one plugin on this node. `None` means the bundled version, or no version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PluginEntry {
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) active: Option<VersionId>,
    /// Whether `active` is a file that the row has not confirmed.
    pub(crate) is_provisional: bool,
    pub(crate) previous: Option<VersionId>,
    /// Whether there is a previous version, which may be the bundled one.
    pub(crate) has_previous: bool,
    /// Whether the previous version was in quarantine when it was replaced.
    pub(crate) was_previous_quarantined: bool,
    /// Oldest first.
    pub(crate) stored: Vec<StoredFiles>,
    /// The last file of `plugins.directory` that needed nothing more. The row may forget its version.
    pub(crate) handled_file: Option<PluginDigests>,
    /// Whether that file was skipped when it appeared.
    pub(crate) is_file_ignored: bool,
    /// The file that this process found at its start, until it is handled or overwritten.
    #[serde(skip)]
    pub(crate) start_file: Option<VersionId>,
    /// The row as this node last knew it, not counting the time since it found `start_file`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) mark: Option<RowMark>,
    /// Whether an operator has quarantined the plugin.
    pub(crate) disabled: bool,
    /// While the active version is in probation: whether its differences are accepted.
    pub(crate) probation_accepted: Option<bool>,
    /// This node's decisions under 0.7.0, until the row has them.
    pub(crate) inherited: Option<LocalDecisions>,
    /// The condition that the rollout last waited for, as a sentence about the node.
    pub(crate) notice: Option<String>,
}

/// The stored files of a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredFiles {
    pub(crate) digests: PluginDigests,
    pub(crate) origin: VersionOrigin,
    /// Whether the trust policy of this process accepts them.
    #[serde(skip)]
    pub(crate) is_trusted: bool,
}

impl PluginEntry {
    pub(super) fn new((kind, name): &PluginIdentity) -> Self {
        Self { kind: kind.world().to_owned(), name: name.clone(), ..Self::default() }
    }

    /// Records trusted files as the most recent ones, and forgets the oldest that are not needed.
    pub(crate) fn add_files(&mut self, digests: PluginDigests, origin: VersionOrigin) {
        self.stored.retain(|files| (&files.digests, files.origin) != (&digests, origin));
        self.stored.push(StoredFiles { digests, origin, is_trusted: true });
        let versions = [&self.active, &self.previous, &self.handled_file.as_ref().map(PluginDigests::id)];
        let needed: Vec<_> =
            versions.into_iter().flatten().filter_map(|version| self.files(version)).collect();
        let oldest = self.stored.iter().position(|files| !needed.contains(&files));
        if let Some(oldest) = oldest.filter(|_| self.stored.len() > MAX_STORED_VERSIONS) {
            self.stored.remove(oldest);
        }
    }

    pub(crate) fn trusted(&self) -> impl DoubleEndedIterator<Item = &StoredFiles> {
        self.stored.iter().filter(|files| files.is_trusted)
    }

    /// Returns the latest trusted files of a version.
    pub(crate) fn files(&self, version: &VersionId) -> Option<&StoredFiles> {
        self.trusted().rfind(|files| files.digests.is(version))
    }

    /// Returns the file to prefer if `plugins.directory` has several of this plugin.
    pub(crate) fn last_file(&self) -> Option<&PluginDigests> {
        let active = || self.digests().filter(|files| self.active == Some(files.id())).last();
        self.handled_file.as_ref().or_else(active)
    }

    /// Records the file that `plugins.directory` has at the start.
    pub(crate) fn find_at_start(&mut self, file: VersionId) {
        self.start_file = Some(file);
        // Earlier releases kept no mark.
        if self.mark.is_none() && self.active.is_some() && !self.is_provisional {
            self.mark = Some(RowMark { active: self.active.clone(), serials: None, candidate: None });
        }
    }

    /// Records that a file of `plugins.directory` runs provisionally.
    pub(crate) fn run_file(&mut self, file: VersionId) {
        if !self.is_provisional {
            self.previous = self.active.take();
            self.has_previous = self.previous.is_some();
        }
        self.active = Some(file);
        self.is_provisional = true;
        self.probation_accepted = None;
    }

    /// Records that the bundled version runs, or none.
    pub(crate) fn deactivate(&mut self) {
        self.active = None;
        self.is_provisional = false;
        self.previous = None;
        self.has_previous = false;
        self.probation_accepted = None;
    }

    pub(crate) fn digests(&self) -> impl Iterator<Item = &PluginDigests> {
        self.stored.iter().map(|files| &files.digests)
    }
}
