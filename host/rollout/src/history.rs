//! Rollout history for operators: who installed each version, its stages, and why it was rolled back or
//! replaced.
//!
//! It is persisted in `stories.json` in the plugin store. Nothing depends on it: a lost or unreadable file is
//! ignored.

use crate::plugins::PluginIdentity;
use muster_api::plugins::{PluginHistoryActor, PluginHistoryEntry, PluginHistoryValues as Values};
use muster_base::atomic_file::{self, DEFAULT_MODE, Fsync};
use muster_core::Millis;
use muster_core::access::audit::AuditActor;
use muster_core::rollout::{Comparison, RollbackReason, RolloutStage, RolloutStats, VersionId};
use muster_core::verdicts::plugin::PluginKind;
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
const MAX_ENTRIES: usize = 24;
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
    Requested(AuditActor, OperatorAction),
    /// Passed validation, with its comparison if there is an active version.
    Validated(Option<Comparison>),
    Shadow,
    Paused,
    /// Ready on this node, with the statistics of shadow.
    Ready(RolloutStats),
    /// Activated, replacing the given version.
    Activated(Option<String>),
    /// Passed probation with this number of calls on this node.
    ProbationPassed(u64),
    /// Rolled back.
    Failed(RolloutStage, RollbackReason, Option<String>),
    /// Replaced by the given version.
    Replaced(String),
    /// Active again after its successor was rolled back.
    Restored,
}

/// An operator's command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OperatorAction {
    Promote,
    Activate,
    Accept,
    RollBack,
    Quarantine,
    Release,
}

impl OperatorAction {
    /// Returns its code and its description.
    const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Promote => ("promoted", "promoted to the next stage"),
            Self::Activate => ("activation-requested", "activation without further tests requested"),
            Self::Accept => ("accepted", "differences accepted"),
            Self::RollBack => ("rollback-requested", "rollback requested"),
            Self::Quarantine => ("quarantined", "quarantined"),
            Self::Release => ("released", "released from quarantine"),
        }
    }
}

/// A formatted event.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct HistoryEntry {
    /// Wall-clock time.
    at: Millis,
    text: String,
    /// Identifies the event. Empty in entries of older releases.
    #[serde(default)]
    code: String,
    /// The values in the text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    values: Option<Values>,
    /// The member that reported the reason. Displayed with its current address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    member: Option<u64>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[serde(rename = "why")]
    reason: String,
}

/// The history of one version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VersionHistory {
    pub(crate) digests: VersionId,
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
    pub(crate) fn begin(&mut self, digests: &VersionId, date: Millis, event: HistoryEvent) {
        Arc::make_mut(&mut self.0).retain(|item| item.digests != *digests);
        self.record(digests, date, event);
    }

    pub(crate) fn record(&mut self, digests: &VersionId, date: Millis, event: HistoryEvent) {
        let versions = Arc::make_mut(&mut self.0);
        let existing =
            versions.iter().position(|item| item.digests == *digests).map(|at| versions.remove(at));
        let mut history = existing.unwrap_or_else(|| VersionHistory {
            digests: digests.clone(),
            version: None,
            entries: Vec::new(),
        });
        if history.entries.len() >= MAX_ENTRIES {
            history.entries.remove(1);
        }
        // A request is recorded once it has succeeded, by which time its effects may be there.
        let is_request = matches!(event, HistoryEvent::Requested(..));
        let later =
            history.entries.iter().skip(1).rev().take_while(|entry| is_request && entry.at >= date).count();
        history.entries.insert(history.entries.len() - later, HistoryEntry::new(date, event));
        versions.push(history);
        if versions.len() > MAX_VERSIONS {
            versions.remove(0);
        }
    }

    pub(crate) fn contains(&self, digests: &VersionId) -> bool {
        self.0.iter().any(|item| item.digests == *digests)
    }

    /// Returns whether the version's rollout has begun, and not ended.
    pub(crate) fn is_unfinished(&self, digests: &VersionId) -> bool {
        let is_end =
            |entry: &HistoryEntry| ["activated", "loaded", "switched", "rolled-back"].contains(&&*entry.code);
        self.0.iter().any(|item| item.digests == *digests && !item.entries.iter().any(is_end))
    }

    pub(crate) fn set_version_name(&mut self, digests: &VersionId, version: String) {
        if let Some(history) = Arc::make_mut(&mut self.0).iter_mut().find(|item| item.digests == *digests) {
            history.version = Some(version);
        }
    }

    pub(crate) fn all(&self) -> Arc<Vec<VersionHistory>> {
        self.0.clone()
    }
}

impl VersionHistory {
    /// Returns the entries for the API. `member` maps a member id to its name.
    pub(crate) fn story(&self, member: impl Fn(u64) -> String) -> Vec<PluginHistoryEntry> {
        let entry = |entry: &HistoryEntry| {
            let member = entry.member.map(&member);
            let prefix = member.as_ref().map(|name| format!("member {name}: ")).unwrap_or_default();
            let message = Some(entry.reason.clone()).filter(|reason| !reason.is_empty());
            PluginHistoryEntry {
                time: entry.at.0,
                text: format!("{}{prefix}{}", entry.text, entry.reason),
                code: Some(if entry.code.is_empty() { "text" } else { &entry.code }.to_owned()),
                values: Values { member, message, ..entry.values.clone().unwrap_or_default() },
            }
        };
        self.entries.iter().map(entry).collect()
    }
}

impl HistoryEntry {
    fn new(at: Millis, event: HistoryEvent) -> Self {
        let plain = |code: &str, text: &str| Self {
            at,
            text: text.to_owned(),
            code: code.to_owned(),
            values: None,
            member: None,
            reason: String::new(),
        };
        let entry = |code: &str, values, text: &str| Self { values: Some(values), ..plain(code, text) };
        let none = Values::default();
        let by = |(code, action): (&str, &str), actor: &AuditActor| {
            let user = actor.name.as_deref().map(str::to_owned);
            let from = actor.from.to_string();
            let values = Values { actor: Some(PluginHistoryActor { user, from }), ..Values::default() };
            entry(code, values, &format!("{action} {}", describe_actor(actor)))
        };
        match event {
            HistoryEvent::Installed(actor) => by(("installed", "installed"), &actor),
            HistoryEvent::Found => plain("found", "found in plugins.directory"),
            HistoryEvent::Loaded => plain("loaded", "activated at startup, from plugins.directory"),
            HistoryEvent::Switched => {
                plain("switched", "activated by a lookup switch, from plugins.directory")
            }
            HistoryEvent::Replicated => plain("replicated", "installed through another member"),
            HistoryEvent::CaughtUp => {
                plain("caught-up", "activated by the other members while this one was offline")
            }
            HistoryEvent::Requested(actor, action) => by(action.names(), &actor),
            HistoryEvent::Validated(comparison) => {
                let Comparison { cases, real_cases, unseen, .. } = comparison.unwrap_or_default();
                let mut text = "validated: accepts all settings in use".to_owned();
                if cases > 0 {
                    text +=
                        &format!("; compared on {}, {real_cases} of them real", count(cases, "test case"));
                }
                let reason = (!unseen.is_empty()).then(|| format!("not seen: {}", unseen.join(", ")));
                text.extend(reason.as_ref().map(|_| "; "));
                let values = Values { cases: Some(cases), ..none };
                Self { reason: reason.unwrap_or_default(), ..entry("validated", values, &text) }
            }
            HistoryEvent::Shadow => {
                plain("shadow", "shadow: runs alongside the active version, which decides")
            }
            HistoryEvent::Paused => plain("paused", "paused: differs from the active version"),
            HistoryEvent::Ready(stats) => {
                let values = Values { agreed: Some(stats.agreed), disagreed: Some(stats.disagreed), ..none };
                entry("ready", values, &format!("ready on this member{}", describe_shadow(stats)))
            }
            HistoryEvent::Activated(Some(previous)) => {
                let text = format!("active, replacing {previous}");
                entry("activated", Values { version: Some(previous), ..none }, &text)
            }
            HistoryEvent::Activated(None) => plain("activated", "active, the first version"),
            HistoryEvent::ProbationPassed(0) => {
                plain("probation-passed", "passed probation without a call on this member")
            }
            HistoryEvent::ProbationPassed(calls) => {
                let text = format!("passed probation after {}", count(calls, "call"));
                entry("probation-passed", Values { calls: Some(calls), ..none }, &text)
            }
            HistoryEvent::Failed(stage, reason, example) => {
                let values = Values {
                    stage: Some(stage.as_str().into()),
                    reason: Some(reason.as_str().into()),
                    ..none
                };
                let example = example.map(|text| format!(" ({text})")).unwrap_or_default();
                let (member, reason) = match reason {
                    RollbackReason::Member { node, reason } => (Some(node), reason),
                    other => (None, other.to_string()),
                };
                let reason = (reason + &example).chars().take(MAX_REASON_CHARS).collect();
                // The other member may have been in another stage.
                let stage =
                    if member.is_some() { String::new() } else { format!(" {}", describe_stage(stage)) };
                Self { member, reason, ..entry("rolled-back", values, &format!("rolled back{stage}: ")) }
            }
            HistoryEvent::Replaced(by) => {
                entry("replaced", Values { version: Some(by.clone()), ..none }, &format!("replaced by {by}"))
            }
            HistoryEvent::Restored => plain("restored", "active again"),
        }
    }
}

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Returns a phrase that completes "rolled back".
const fn describe_stage(stage: RolloutStage) -> &'static str {
    match stage {
        RolloutStage::Received => "during verification",
        RolloutStage::Verified => "during compilation",
        RolloutStage::Compiled | RolloutStage::Validated => "during validation",
        RolloutStage::Shadow => "in shadow",
        RolloutStage::Paused => "while paused",
        RolloutStage::Ready => "while waiting for activation",
        RolloutStage::Probation => "during probation",
        RolloutStage::Active => "after activation",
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

fn describe_shadow(stats: RolloutStats) -> String {
    let compared = match (stats.compared(), stats.disagreed) {
        (0, _) => String::new(),
        (compared, 0) => format!("; agreed with the active version {compared} times"),
        (compared, disagreed) => {
            format!("; disagreed with the active version {disagreed} of {compared} times")
        }
    };
    match stats.awaited_targets {
        0 => compared,
        targets => format!("{compared}; {} not compared", count(targets, "target")),
    }
}

/// Returns a label with version string and digest prefix, since version strings need not be unique.
pub(crate) fn version_label(version: Option<&str>, digests: Option<&VersionId>) -> String {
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
                tracing::warn!(
                    path = %path.display(),
                    %error,
                    "failed to read the rollout history; discarding it"
                );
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

    fn version(name: &str) -> VersionId {
        VersionId { component: format!("{name}-1234567890"), manifest: name.into() }
    }

    fn entry_texts(history: &RolloutHistory, name: &str) -> Vec<String> {
        let all = history.all();
        let history = all.iter().find(|item| item.digests == version(name)).unwrap();
        history.story(|id| format!("10.0.0.{id}:8848")).into_iter().map(|entry| entry.text).collect()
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
        let unseen = vec!["a real target that fails".to_owned()];
        for event in [
            HistoryEvent::Validated(Some(Comparison {
                cases: 7,
                real_cases: 2,
                unseen,
                differences: vec![],
            })),
            HistoryEvent::Shadow,
            HistoryEvent::Ready(stats),
            HistoryEvent::Activated(Some(version_label(Some("1.0.0"), None))),
            HistoryEvent::Failed(RolloutStage::Probation, reason, None),
        ] {
            history.record(&version("one"), Millis(2), event);
        }
        assert_eq!(
            entry_texts(&history, "one"),
            [
                "installed by dana at 10.0.0.9",
                "validated: accepts all settings in use; compared on 7 test cases, 2 of them real; \
                 not seen: a real target that fails",
                "shadow: runs alongside the active version, which decides",
                "ready on this member; disagreed with the active version 1 of 21 times",
                "active, replacing 1.0.0 (bundled)",
                "rolled back: member 10.0.0.2:8848: trapped in 1 of 3 calls (x.py, line 3: NameError)",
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
