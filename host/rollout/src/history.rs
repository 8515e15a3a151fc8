//! Rollout history for operators: who installed each version, its stages, and why it was rolled back or
//! replaced.
//!
//! It is persisted in `stories.json` in the plugin store. Nothing depends on it: a lost or unreadable file is
//! ignored.

use crate::plugins::PluginIdentity;
use muster_base::atomic_file::{self, DEFAULT_MODE, Fsync};
use muster_core::Millis;
use muster_core::audit::AuditActor;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{PluginDigests, RollbackReason, RolloutStage, RolloutStats};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

pub(crate) const HISTORY_FILE: &str = "stories.json";
/// Maximum number of versions with a history, per plugin.
const MAX_VERSIONS: usize = 12;
/// Maximum number of entries per version. The oldest is dropped, except the first, which records how the
/// version arrived.
const MAX_ENTRIES: usize = 16;
/// Maximum length of a reason, which may contain plugin output.
const MAX_REASON_CHARS: usize = 2_000;

/// An event in the history of a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HistoryEvent {
    /// An operator installed it on this node.
    Installed(AuditActor),
    /// Found in this node's plugin directory.
    Found,
    /// Activated from the plugin directory at startup, without earlier history.
    Loaded,
    /// Activated from the plugin directory by a lookup switch.
    Switched,
    /// Installed on another member.
    Replicated,
    /// Activated by the cluster while this node was offline.
    CaughtUp,
    /// An operator requested this action.
    Requested(AuditActor, &'static str),
    /// Passed validation; whether that included simulated failing targets.
    Validated(bool),
    /// Entered a stage, with the statistics of the previous one.
    Entered(RolloutStage, RolloutStats),
    /// The canary share was increased because it contained no probed target.
    Widened(u16),
    /// Ready on this node.
    Ready,
    /// Activated, replacing the given version.
    Activated(Option<String>),
    /// Passed probation.
    ProbationPassed,
    /// Rolled back.
    Failed(RolloutStage, RollbackReason, Option<String>),
    /// Replaced by the given version.
    Replaced(String),
    /// Active again after its successor was rolled back.
    Restored,
}

/// A formatted event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct HistoryEntry {
    /// Wall-clock time.
    at: Millis,
    text: String,
    /// The member that reported the reason. Displayed with its current address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    member: Option<u64>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[serde(rename = "why")]
    reason: String,
}

/// The history of one version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionHistory {
    pub(crate) digests: PluginDigests,
    /// The version string that the plugin reports, once known.
    pub(crate) version: Option<String>,
    #[serde(rename = "steps")]
    entries: Vec<HistoryEntry>,
}

/// The histories of a plugin's versions, most recently updated last.
#[derive(Clone, Debug, Default)]
pub(crate) struct RolloutHistory(Arc<Vec<VersionHistory>>);

impl RolloutHistory {
    /// Starts the history of a version, discarding any earlier one.
    pub(crate) fn begin(&mut self, digests: &PluginDigests, date: Millis, event: HistoryEvent) {
        Arc::make_mut(&mut self.0).retain(|item| item.digests != *digests);
        self.record(digests, date, event);
    }

    pub(crate) fn record(&mut self, digests: &PluginDigests, date: Millis, event: HistoryEvent) {
        let versions = Arc::make_mut(&mut self.0);
        let existing =
            versions.iter().position(|item| item.digests == *digests).map(|at| versions.remove(at));
        let mut history = existing.unwrap_or_else(|| VersionHistory {
            digests: digests.clone(),
            version: None,
            entries: Vec::new(),
        });
        if history.entries.len() == MAX_ENTRIES {
            history.entries.remove(1);
        }
        history.entries.push(HistoryEntry::new(date, event));
        versions.push(history);
        if versions.len() > MAX_VERSIONS {
            versions.remove(0);
        }
    }

    pub(crate) fn contains(&self, digests: &PluginDigests) -> bool {
        self.0.iter().any(|item| item.digests == *digests)
    }

    pub(crate) fn set_version_name(&mut self, digests: &PluginDigests, version: String) {
        if let Some(history) = Arc::make_mut(&mut self.0).iter_mut().find(|item| item.digests == *digests) {
            history.version = Some(version);
        }
    }

    pub(crate) fn all(&self) -> Arc<Vec<VersionHistory>> {
        self.0.clone()
    }
}

impl VersionHistory {
    /// Returns the time and text of each entry. `member` maps a member id to its name.
    pub(crate) fn lines(&self, member: impl Fn(u64) -> String) -> impl Iterator<Item = (Millis, String)> {
        self.entries.iter().map(move |entry| {
            let prefix = entry.member.map(|id| format!("member {}: ", member(id))).unwrap_or_default();
            (entry.at, format!("{}{prefix}{}", entry.text, entry.reason))
        })
    }
}

impl HistoryEntry {
    fn new(at: Millis, event: HistoryEvent) -> Self {
        let entry = |text: String| Self { at, text, member: None, reason: String::new() };
        entry(match event {
            HistoryEvent::Installed(by) => format!("installed {}", describe_actor(&by)),
            HistoryEvent::Found => "found in plugins.directory".into(),
            HistoryEvent::Loaded => "activated at startup, from plugins.directory".into(),
            HistoryEvent::Switched => "activated by a lookup switch, from plugins.directory".into(),
            HistoryEvent::Replicated => "installed through another member".into(),
            HistoryEvent::CaughtUp => "activated by the other members while this one was offline".into(),
            HistoryEvent::Requested(by, action) => format!("{action} {}", describe_actor(&by)),
            HistoryEvent::Validated(true) => "validated: detected all simulated failures".into(),
            HistoryEvent::Validated(false) => "validated: accepts all settings in use".into(),
            HistoryEvent::Entered(RolloutStage::Shadow, _) => {
                "shadow: runs alongside the active version, which decides".into()
            }
            HistoryEvent::Entered(RolloutStage::Canary { share }, stats) => {
                format!(
                    "canary: {}decides for {} % of the targets",
                    describe_comparison(stats),
                    f64::from(share) / 10.0
                )
            }
            HistoryEvent::Entered(stage, _) => stage.as_str().into(),
            HistoryEvent::Widened(share) => {
                format!(
                    "canary: no target in its share was probed; now decides for {} % of the targets",
                    f64::from(share) / 10.0
                )
            }
            HistoryEvent::Ready => "ready on this member; activates once ready on all".into(),
            HistoryEvent::Activated(Some(previous)) => format!("active, replacing {previous}"),
            HistoryEvent::Activated(None) => "active, the first version".into(),
            HistoryEvent::ProbationPassed => "passed probation".into(),
            HistoryEvent::Failed(stage, reason, example) => {
                let example = example.map(|text| format!(" ({text})")).unwrap_or_default();
                let (member, reason_text) = match reason {
                    RollbackReason::Member { node, reason: reason_text } => (Some(node), reason_text),
                    other => (None, other.to_string()),
                };
                let text = format!("rolled back in {}: ", stage.as_str());
                return Self {
                    at,
                    text,
                    member,
                    reason: (reason_text + &example).chars().take(MAX_REASON_CHARS).collect(),
                };
            }
            HistoryEvent::Replaced(by) => format!("replaced by {by}"),
            HistoryEvent::Restored => "active again".into(),
        })
    }
}

/// Formats a rollback reason. `member` maps a member id to its name.
pub(crate) fn describe_reason(reason: &RollbackReason, member: impl Fn(u64) -> String) -> String {
    match reason {
        RollbackReason::Member { node, reason: detail } => format!("member {}: {detail}", member(*node)),
        other => other.to_string(),
    }
}

fn describe_actor(actor: &AuditActor) -> String {
    match &actor.name {
        Some(name) => format!("by {name} at {}", actor.from),
        None => format!("by an anonymous user at {}", actor.from),
    }
}

fn describe_comparison(stats: RolloutStats) -> String {
    match (stats.compared(), stats.disagreed) {
        (0, _) => String::new(),
        (compared, 0) => format!("agreed with the active version {compared} times; "),
        (compared, disagreed) => {
            format!("disagreed with the active version {disagreed} of {compared} times; ")
        }
    }
}

/// Returns a label with version string and digest prefix, since version strings need not be unique.
pub(crate) fn version_label(version: Option<&str>, digests: Option<&PluginDigests>) -> String {
    let sha256 = digests.map_or("bundled", |digests| digests.component.get(..12).unwrap_or_default());
    version.map_or_else(|| sha256.to_owned(), |version| format!("{version} ({sha256})"))
}

/// The stored history of one plugin.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredHistory {
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) versions: Vec<VersionHistory>,
}

/// All histories, ready to be written to disk.
pub(crate) struct HistorySnapshot {
    pub(crate) path: PathBuf,
    pub(crate) plugins: Vec<StoredHistory>,
}

impl HistorySnapshot {
    /// Reads the histories saved before the last restart.
    pub(crate) fn read(directory: &Path) -> BTreeMap<PluginIdentity, RolloutHistory> {
        let path = directory.join(HISTORY_FILE);
        let read = fs::read(&path).and_then(|text| Ok(serde_json::from_slice::<Vec<StoredHistory>>(&text)?));
        let plugins = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "failed to read the rollout history; discarding it");
            }
            Vec::new()
        });
        let histories = plugins.into_iter().filter_map(|StoredHistory { kind, name, versions }| {
            Some(((PluginKind::from_world(&kind)?, name), RolloutHistory(Arc::new(versions))))
        });
        histories.collect()
    }

    /// Writes the file. Blocks on the disk.
    pub(crate) fn write(&self) {
        if self.plugins.is_empty() {
            return;
        }
        let text = serde_json::to_vec(&self.plugins).map_err(io::Error::from);
        let written = text.and_then(|text| atomic_file::write(&self.path, &text, DEFAULT_MODE, Fsync::Never));
        if let Err(error) = written {
            tracing::warn!(path = %self.path.display(), %error, "failed to save the rollout history");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(name: &str) -> PluginDigests {
        PluginDigests { component: format!("{name}-1234567890"), manifest: name.into(), signature: None }
    }

    fn entry_texts(history: &RolloutHistory, name: &str) -> Vec<String> {
        let all = history.all();
        let history = all.iter().find(|item| item.digests == version(name)).unwrap();
        history.lines(|id| format!("10.0.0.{id}:8848")).map(|(_, text)| text).collect()
    }

    #[test]
    fn history_covers_installation_to_rollback() {
        let mut history = RolloutHistory::default();
        let actor = AuditActor { name: Some("dana".into()), from: "10.0.0.9".into() };
        history.begin(&version("one"), Millis(1), HistoryEvent::Installed(actor));
        let stats = RolloutStats { agreed: 20, disagreed: 1, ..RolloutStats::default() };
        let reason = RollbackReason::Member {
            node: 2,
            reason: "trapped in 1 of 3 calls (x.py, line 3: NameError)".into(),
        };
        for event in [
            HistoryEvent::Validated(true),
            HistoryEvent::Entered(RolloutStage::Shadow, RolloutStats::default()),
            HistoryEvent::Entered(RolloutStage::Canary { share: 55 }, stats),
            HistoryEvent::Activated(Some(version_label(Some("1.0.0"), None))),
            HistoryEvent::Failed(RolloutStage::Probation, reason, None),
        ] {
            history.record(&version("one"), Millis(2), event);
        }
        assert_eq!(
            entry_texts(&history, "one"),
            [
                "installed by dana at 10.0.0.9",
                "validated: detected all simulated failures",
                "shadow: runs alongside the active version, which decides",
                "canary: disagreed with the active version 1 of 21 times; decides for 5.5 % of the targets",
                "active, replacing 1.0.0 (bundled)",
                "rolled back in probation: member 10.0.0.2:8848: trapped in 1 of 3 calls (x.py, line 3: NameError)",
            ]
        );
        history.begin(&version("one"), Millis(3), HistoryEvent::Found);
        assert_eq!(entry_texts(&history, "one"), ["found in plugins.directory"], "the history starts over");
    }

    #[test]
    fn history_is_bounded_and_keeps_the_first_entry() {
        let mut history = RolloutHistory::default();
        history.begin(&version("long"), Millis(1), HistoryEvent::Found);
        for _ in 0..3 * MAX_ENTRIES {
            history.record(&version("long"), Millis(2), HistoryEvent::Restored);
        }
        let long_reason = HistoryEvent::Failed(
            RolloutStage::Validated,
            RollbackReason::Rejected("é".repeat(3 * MAX_REASON_CHARS)),
            None,
        );
        history.record(&version("long"), Millis(2), long_reason);
        let last = entry_texts(&history, "long").pop().unwrap();
        assert_eq!(last.matches('é').count(), MAX_REASON_CHARS);
        let lines = entry_texts(&history, "long");
        assert_eq!((lines.len(), lines[0].as_str()), (MAX_ENTRIES, "found in plugins.directory"));
        for nth in 0..2 * MAX_VERSIONS {
            history.begin(&version(&nth.to_string()), Millis(3), HistoryEvent::Found);
        }
        assert_eq!(history.all().len(), MAX_VERSIONS);
    }
}
