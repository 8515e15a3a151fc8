//! The operations that bring a version into a plugin's row or remove all versions, and the row's memory of
//! versions.
//!
//! The *row* is the plugin's entry in the Raft state. The row *names* its previous version, its active
//! version and its candidate, and *knows* those and the versions that it remembers. A *withdrawn* version was
//! rolled back while active, or removed. To *adopt* a version is to record it as active without a rollout.
//!
//! Each operation is idempotent, and is decided when Raft applies the operation. So any number of members may
//! propose an operation, from any state of the row. For example, a deployment copies version 2 to three
//! members at 10:00, and each member offers its file. The first offer starts a rollout, and the other two
//! change nothing, even if version 2 has been rolled back by then.
//!
//! Change this file for what an installation, an offered file or a removal does to the row. `desired.rs` has
//! the row and the later steps of a rollout, and `member.rs` decides when a member proposes an operation.

use super::desired::{DesiredPlugin, PluginOp};
use super::difference::{Difference, Review};
use super::reason::RollbackReason;
use super::version::{KnownVersion, PluginDigests, VersionId};
use serde::{Deserialize, Serialize};

/// Number of versions that a row remembers. Each signature of a version counts. A file with a forgotten
/// version looks new, and starts a rollout.
pub const MAX_KNOWN_VERSIONS: usize = 32;

/// An operation that brings a version into the row, or removes all versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VersionOp {
    /// States the version that an operator wants, for `muster plugin install`. Starts a rollout even for a
    /// known version. If the version is active already, any candidate is discarded instead.
    Install {
        /// Digests of the version's files.
        version: PluginDigests,
        /// The package digest that an operator has approved to request more access than the active version.
        approved: Option<String>,
        /// Whether the proposing member already has a version of the plugin.
        replaces: bool,
    },
    /// Makes a member's file the candidate, unless the row knows that version. For a version that the row
    /// names, a new signature is recorded instead.
    Offer {
        /// Digests of the version's files.
        version: PluginDigests,
        /// Whether the proposing member already has a version of the plugin.
        replaces: bool,
    },
    /// Records the first version of a plugin, which a member already runs. There is nothing to compare that
    /// version with, so there is no rollout.
    Adopt {
        /// Digests of the version's files.
        version: PluginDigests,
        /// Whether the version replaces a bundled version, to which a rollback can return.
        replaces: bool,
    },
    /// Merges what a member decided by itself under 0.7.0, where the row did not cover files in the plugin
    /// directory.
    Inherit(Box<LocalDecisions>),
    /// Withdraws all versions, for `muster plugin remove`. The row still knows them, so that files in the
    /// plugin directories do not bring the plugin back. Grants and bindings stay.
    Remove,
}

/// The result of the rollouts that one member ran by itself under 0.7.0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LocalDecisions {
    /// The member's active version, unless that version is bundled.
    pub active: Option<PluginDigests>,
    /// The member's previous version, unless that version is bundled.
    pub previous: Option<PluginDigests>,
    /// Whether the member had a version to roll back to.
    pub has_previous: bool,
    /// The file in the member's plugin directory, if that file has had its rollout.
    pub file: Option<PluginDigests>,
    /// The member's paused candidate.
    pub paused: Option<PausedVersion>,
}

/// A candidate that was paused on one member under 0.7.0, and still waits for an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PausedVersion {
    /// Digests of the version's files.
    pub version: PluginDigests,
    /// The version's package digest. The access that the version requests was approved before the version
    /// ran.
    pub approved: String,
    /// The candidate's differences from the active version.
    pub differences: Vec<Difference>,
}

/// Returns the row after applying `op`, or `None` if the row is unchanged.
pub fn apply_version_op(row: Option<&DesiredPlugin>, op: &VersionOp) -> Option<DesiredPlugin> {
    let mut new = row.cloned().unwrap_or_default();
    // A `PluginOp` names versions without adding them to `known`. They are added before `op` can drop them.
    new.remember_named();
    match op {
        VersionOp::Install { version, approved, replaces } => {
            new.install(version, approved.as_ref(), *replaces)
        }
        VersionOp::Offer { version, replaces } if !new.knows(&version.id()) => {
            new.install(version, None, *replaces);
        }
        VersionOp::Offer { version, .. } if new.lacks_signature(version) => new.sign(version),
        VersionOp::Adopt { version, replaces } if new.active.is_none() && !new.excludes(&version.id()) => {
            new.adopt(version, None, *replaces);
        }
        VersionOp::Offer { .. } | VersionOp::Adopt { .. } => {}
        VersionOp::Inherit(decisions) => new.inherit(decisions),
        VersionOp::Remove => new.remove(),
    }
    new.remember_named();
    (row != Some(&new)).then_some(new)
}

/// Returns the row after noting that a plugin directory has had `version`, or `None` if the row is unchanged.
/// See [`KnownVersion::is_shared`].
pub fn share_version(row: Option<&DesiredPlugin>, version: &VersionId) -> Option<DesiredPlugin> {
    let mut new = row?.clone();
    new.remember_named();
    for known in new.known.iter_mut().filter(|known| known.version.is(version)) {
        known.is_shared = true;
    }
    (row != Some(&new)).then_some(new)
}

impl DesiredPlugin {
    /// Returns the active version.
    pub fn active_id(&self) -> Option<VersionId> {
        self.active.as_ref().map(PluginDigests::id)
    }

    /// Returns the digests of the candidate.
    pub fn candidate_files(&self) -> Option<&PluginDigests> {
        self.candidate.as_ref().map(|candidate| &candidate.version)
    }

    /// Returns the active version, and then the candidate.
    pub fn in_use(&self) -> impl Iterator<Item = &PluginDigests> {
        self.active.iter().chain(self.candidate_files())
    }

    /// Returns whether `version` is the previous or the active version, or the candidate.
    pub fn names(&self, version: &VersionId) -> bool {
        self.previous.iter().chain(self.in_use()).any(|named| named.is(version))
    }

    /// Returns all versions that the row names or remembers, possibly more than once.
    pub fn versions(&self) -> impl Iterator<Item = &PluginDigests> {
        let rolled_back = self.rolled_back.iter().map(|record| &record.version);
        let known = self.known.iter().map(|known| &known.version);
        known.chain(rolled_back).chain(&self.previous).chain(self.in_use())
    }

    /// Returns whether the row names or remembers `version`.
    pub fn knows(&self, version: &VersionId) -> bool {
        self.versions().any(|known| known.is(version))
    }

    /// Returns whether a member's plugin directory has had `version`.
    pub fn is_shared(&self, version: &VersionId) -> bool {
        self.known.iter().any(|known| known.is_shared && known.version.is(version))
    }

    /// Returns whether `version` was rolled back while active, or removed, so that members must stop running
    /// that version.
    pub fn has_withdrawn(&self, version: &VersionId) -> bool {
        let mut last = self.rolled_back.iter().filter(|record| record.was_active);
        let is_withdrawn = match self.known.iter().find(|known| known.version.is(version)) {
            Some(known) => known.is_withdrawn,
            // A row that only `PluginOp`s have written has no `known` entries, only its last rollback.
            None => last.any(|record| record.version.is(version)),
        };
        is_withdrawn && !self.active.iter().any(|active| active.is(version))
    }

    /// Returns whether a member needs a rollout before the member may start running `version`.
    ///
    /// With an active version, every other version is excluded. Without an active version, a known version is
    /// excluded, such as the file of a removed plugin. So are all versions if the members differed under
    /// 0.7.0.
    pub fn excludes(&self, version: &VersionId) -> bool {
        match &self.active {
            Some(active) => !active.is(version),
            None => self.is_adopted || self.knows(version),
        }
    }

    /// Returns whether `files` have a new signature for a version that the row names.
    ///
    /// A signature that the row had before is not new. Otherwise two members whose files are signed with
    /// different keys would replace each other's signature forever.
    pub fn lacks_signature(&self, files: &PluginDigests) -> bool {
        files.signature.is_some() && self.names(&files.id()) && self.versions().all(|known| known != files)
    }

    /// Makes `version` the candidate, unless that version is active or is the candidate already. So a
    /// pipeline can repeat an installation without restarting the rollout.
    fn install(&mut self, version: &PluginDigests, approved: Option<&String>, replaces: bool) {
        let id = version.id();
        self.sign(version);
        if self.active.iter().any(|active| active.is(&id)) {
            if let Some(serial) = self.candidate.as_ref().map(|candidate| candidate.serial) {
                let reason = RollbackReason::Replaced.to_string();
                self.apply(&PluginOp::RollBack { serial, by: None, reason });
            }
            return;
        }
        // A member may be about to refuse a candidate that lacks its approval. So a new approval starts the
        // rollout over under a new serial, which that refusal does not name, unless the review has begun.
        let is_repeated = self.candidate.as_ref().is_some_and(|candidate| {
            let is_approved = approved.is_none() || candidate.approved.as_ref() == approved;
            candidate.version.is(&id) && (is_approved || !self.review.is_empty())
        });
        if !is_repeated {
            if self.is_unaccepted() {
                self.unaccepted_serial = Some(self.active_serial);
            }
            // Moves the version to the end of `known`: the version now counts as the latest, and is forgotten
            // last.
            self.known.sort_by_key(|known| known.version.is(&id));
            self.apply(&PluginOp::Install {
                version: version.clone(),
                approved: approved.cloned(),
                replaces,
            });
        }
    }

    /// Replaces the signature of a version that the row names. Unsigned `files` remove no signature.
    fn sign(&mut self, files: &PluginDigests) {
        let id = files.id();
        let candidate = self.candidate.iter_mut().map(|candidate| &mut candidate.version);
        let named = self.previous.iter_mut().chain(&mut self.active).chain(candidate);
        for named in named.filter(|named| named.is(&id) && files.signature.is_some()) {
            named.signature.clone_from(&files.signature);
        }
    }

    /// Records `version` as active without a rollout, and so without a serial.
    fn adopt(&mut self, version: &PluginDigests, previous: Option<&PluginDigests>, has_previous: bool) {
        self.active = Some(version.clone());
        self.active_serial = 0;
        self.previous = previous.cloned();
        self.has_previous = has_previous;
        self.is_adopted = true;
    }

    /// Merges one member's decisions under 0.7.0. The first member's active version is adopted.
    fn inherit(&mut self, LocalDecisions { active, previous, has_previous, file, paused }: &LocalDecisions) {
        match active.as_ref().filter(|active| !self.has_withdrawn(&active.id())) {
            Some(own) if self.active.is_none() && !self.is_adopted => {
                self.adopt(own, previous.as_ref(), *has_previous);
            }
            // The members ran different versions, and nothing says which member is right. The row names no
            // active version, so each member keeps its own until an operator installs a version.
            Some(own) if self.is_adopted && self.excludes(&own.id()) => {
                self.active = None;
                self.previous = None;
                self.has_previous = false;
            }
            _ => {}
        }
        if let Some(paused) = paused {
            self.inherit_pause(paused);
        }
        let paused = paused.iter().map(|paused| &paused.version);
        [previous, file, active].into_iter().flatten().chain(paused).for_each(|one| self.remember(one));
    }

    /// Makes a member's paused version the cluster's paused candidate, so that an upgrade of Muster does not
    /// skip the operator's decision. Another candidate is not replaced.
    fn inherit_pause(&mut self, PausedVersion { version, approved, differences }: &PausedVersion) {
        let id = version.id();
        if self.is_adopted && self.candidate.is_none() && self.excludes(&id) {
            self.install(version, Some(approved), true);
        }
        if self.in_use().last().is_some_and(|latest| latest.is(&id)) && self.serial > 0 {
            let differences = differences.clone();
            self.apply(&PluginOp::Pause {
                serial: self.serial,
                node: 0,
                differences,
                approved: approved.clone(),
            });
        }
    }

    fn remove(&mut self) {
        self.known.iter_mut().for_each(|known| known.is_withdrawn = true);
        self.active = None;
        self.active_serial = 0;
        self.previous = None;
        self.has_previous = false;
        self.candidate = None;
        self.review = Review::default();
        self.disabled = false;
        self.is_adopted = false;
    }

    /// Adds the rolled-back, previous and active versions and the candidate to `known`.
    fn remember_named(&mut self) {
        let named: Vec<_> = self.versions().skip(self.known.len()).cloned().collect();
        named.iter().for_each(|version| self.remember(version));
    }

    /// Adds `version` to `known`. Beyond [`MAX_KNOWN_VERSIONS`], forgets the oldest entry that no other field
    /// of the row refers to.
    fn remember(&mut self, version: &PluginDigests) {
        if self.known.iter().any(|known| known.version == *version) {
            return;
        }
        let is_withdrawn = self.has_withdrawn(&version.id());
        let is_shared = self.is_shared(&version.id());
        self.known.push(KnownVersion { version: version.clone(), is_withdrawn, is_shared });
        let named: Vec<_> = self.versions().skip(self.known.len()).collect();
        let oldest = self.known.iter().position(|known| !named.contains(&&known.version));
        if let Some(oldest) = oldest.filter(|_| self.known.len() > MAX_KNOWN_VERSIONS) {
            self.known.remove(oldest);
        }
    }
}
