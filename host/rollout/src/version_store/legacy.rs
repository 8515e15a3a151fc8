//! Reads the index of releases up to 0.7.0, in which a node rolled out its files by itself.

use super::entry::{PluginEntry, StoredFiles};
use crate::package::VersionOrigin;
use muster_core::rollout::{LocalDecisions, PausedVersion, PluginDigests, Review};
use muster_trust::PackageStatement;
use serde::Deserialize;

pub(super) const FORMAT: u32 = 1;

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ReleasedEntry {
    kind: String,
    name: String,
    /// Origin of the active version.
    origin: Option<VersionOrigin>,
    active: Option<PluginDigests>,
    previous: Option<PluginDigests>,
    has_previous: bool,
    candidate: Option<PluginDigests>,
    /// A version whose installation may not have been committed.
    sending: Option<PluginDigests>,
    /// The last file taken from `plugins.directory`.
    folder: Option<PluginDigests>,
    /// Whether that file was refused before it ran.
    retry: bool,
    called_off: bool,
    /// The differences of a local candidate.
    review: Review,
    probation_accepted: Option<bool>,
}

pub(super) fn decode(entry: serde_json::Value) -> serde_json::Result<PluginEntry> {
    let old: ReleasedEntry = serde_json::from_value(entry)?;
    let is_local = old.origin == Some(VersionOrigin::Directory);
    let own = |version: &Option<PluginDigests>| version.clone().filter(|_| is_local);
    let stored =
        [&old.sending, &old.candidate, &old.previous, &old.active].into_iter().filter_map(|version| {
            let is_own = is_local && [&old.active, &old.previous, &old.folder].contains(&version);
            let origin = if is_own { VersionOrigin::Directory } else { VersionOrigin::Installed };
            Some(StoredFiles { digests: version.clone()?, origin, is_trusted: false })
        });
    let paused = old.candidate.clone().filter(|_| old.review.is_paused()).map(|version| PausedVersion {
        approved: PackageStatement::from_digests(&version.component, &version.manifest).digest(),
        differences: old.review.differences.clone(),
        version,
    });
    // The rollout of any other file starts over.
    let handled_file = old.folder.clone().filter(|_| !old.retry && old.candidate != old.folder);
    let decisions = LocalDecisions {
        active: own(&old.active),
        previous: own(&old.previous),
        has_previous: is_local && old.has_previous,
        file: handled_file.clone(),
        paused,
    };
    Ok(PluginEntry {
        active: old.active.as_ref().map(PluginDigests::id),
        previous: old.previous.as_ref().map(PluginDigests::id),
        has_previous: old.has_previous,
        stored: stored.collect(),
        handled_file,
        disabled: old.called_off,
        probation_accepted: old.probation_accepted,
        inherited: (decisions != LocalDecisions::default()).then_some(decisions),
        kind: old.kind,
        name: old.name,
        ..PluginEntry::default()
    })
}
