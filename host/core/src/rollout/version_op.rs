//! The operations that bring a version into a plugin's row, or remove all.
//!
//! Each is idempotent and decided when it is applied, so any number of members may propose it from any state
//! of the row.

use super::desired::{DesiredPlugin, PluginOp};
use super::difference::{Difference, Review};
use super::reason::RollbackReason;
use super::version::{KnownVersion, PluginDigests, VersionId};
use serde::{Deserialize, Serialize};

/// Number of versions that a row remembers. Each signature of a version counts.
pub const MAX_KNOWN_VERSIONS: usize = 32;

/// An operation that brings a version into the row, or removes all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VersionOp {
    /// States the version that an operator wants. If it is the active one, any candidate is discarded.
    Install {
        /// Digests of its files.
        version: PluginDigests,
        /// Digest of a version approved to request more than the active one.
        approved: Option<String>,
        /// Whether the proposing member already has a version of the plugin.
        replaces: bool,
    },
    /// Makes a member's file the candidate, unless the row knows its version.
    Offer {
        /// Digests of its files.
        version: PluginDigests,
        /// Whether the proposing member already has a version of the plugin.
        replaces: bool,
    },
    /// Records the first version of a plugin, which a member already runs.
    Adopt {
        /// Digests of its files.
        version: PluginDigests,
        /// Whether it replaces a bundled version.
        replaces: bool,
    },
    /// Merges what a member decided by itself under 0.7.0.
    Inherit(Box<LocalDecisions>),
    /// Withdraws all versions.
    Remove,
}

/// The result of the rollouts that one member ran by itself under 0.7.0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LocalDecisions {
    /// Its active version, unless that is bundled.
    pub active: Option<PluginDigests>,
    /// Its previous version, unless that is bundled.
    pub previous: Option<PluginDigests>,
    /// Whether it could roll back.
    pub has_previous: bool,
    /// The file in its plugin directory, if that has had its rollout.
    pub file: Option<PluginDigests>,
    /// Its paused candidate.
    pub paused: Option<PausedVersion>,
}

/// A candidate that waits for an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PausedVersion {
    /// Digests of its files.
    pub version: PluginDigests,
    /// Its package digest. What it requests was approved before it ran.
    pub approved: String,
    /// Its differences from the active version.
    pub differences: Vec<Difference>,
}

/// Returns the row after applying `op`, or `None` if it is unchanged.
pub fn apply_version_op(row: Option<&DesiredPlugin>, op: &VersionOp) -> Option<DesiredPlugin> {
    let mut new = row.cloned().unwrap_or_default();
    // A `PluginOp` names versions without remembering them.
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

/// Returns the row after noting that a plugin directory has had `version`, or `None` if it is unchanged.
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

    /// Returns whether `version` was taken out of service, so that no member may go on running it.
    pub fn has_withdrawn(&self, version: &VersionId) -> bool {
        let mut last = self.rolled_back.iter().filter(|record| record.was_active);
        let is_withdrawn = match self.known.iter().find(|known| known.version.is(version)) {
            Some(known) => known.is_withdrawn,
            None => last.any(|record| record.version.is(version)),
        };
        is_withdrawn && !self.active.iter().any(|active| active.is(version))
    }

    /// Returns whether a member may not start running `version` without a rollout.
    pub fn excludes(&self, version: &VersionId) -> bool {
        match &self.active {
            Some(active) => !active.is(version),
            None => self.is_adopted || self.knows(version),
        }
    }

    /// Returns whether `files` have a new signature for a version that the row names. One that the row had
    /// before is not new, or members with different files would replace each other's forever.
    pub fn lacks_signature(&self, files: &PluginDigests) -> bool {
        files.signature.is_some() && self.names(&files.id()) && self.versions().all(|known| known != files)
    }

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
        // A member may be about to refuse a candidate that lacks its approval, so that one starts over.
        let is_repeated = self.candidate.as_ref().is_some_and(|candidate| {
            let is_approved = approved.is_none() || candidate.approved.as_ref() == approved;
            candidate.version.is(&id) && (is_approved || !self.review.is_empty())
        });
        if !is_repeated {
            if self.is_unaccepted() {
                self.unaccepted_serial = Some(self.active_serial);
            }
            // It is forgotten last.
            self.known.sort_by_key(|known| known.version.is(&id));
            self.apply(&PluginOp::Install {
                version: version.clone(),
                approved: approved.cloned(),
                replaces,
            });
        }
    }

    /// Replaces the signature of a version that the row names.
    fn sign(&mut self, files: &PluginDigests) {
        let id = files.id();
        let candidate = self.candidate.iter_mut().map(|candidate| &mut candidate.version);
        let named = self.previous.iter_mut().chain(&mut self.active).chain(candidate);
        for named in named.filter(|named| named.is(&id) && files.signature.is_some()) {
            named.signature.clone_from(&files.signature);
        }
    }

    fn adopt(&mut self, version: &PluginDigests, previous: Option<&PluginDigests>, has_previous: bool) {
        self.active = Some(version.clone());
        self.active_serial = 0;
        self.previous = previous.cloned();
        self.has_previous = has_previous;
        self.is_adopted = true;
    }

    fn inherit(&mut self, LocalDecisions { active, previous, has_previous, file, paused }: &LocalDecisions) {
        match active.as_ref().filter(|active| !self.has_withdrawn(&active.id())) {
            Some(own) if self.active.is_none() && !self.is_adopted => {
                self.adopt(own, previous.as_ref(), *has_previous);
            }
            // Nothing says which member is right.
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

    fn remember_named(&mut self) {
        let named: Vec<_> = self.versions().skip(self.known.len()).cloned().collect();
        named.iter().for_each(|version| self.remember(version));
    }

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
