//! Plugins and their versions.

use super::{PluginHistoryEntry, PluginRollback, Rollout};
use muster_core::verdicts::plugin::{Outcome, PluginKind, SettingKind, SettingSpec};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

types! {
    /// A loaded plugin.
    pub struct Plugin {
        #[serde(flatten)]
        pub status: PluginVersions,
        pub version: String,
        pub summary: String,
        pub settings: Vec<PluginSetting>,
        pub inspection: PluginInspection,
        #[schemars(extend("enum" = ["ready", "quarantined"]))]
        pub state: String,
        /// Whether an operator has quarantined it.
        pub called_off: bool,
        pub retry_in_seconds: Option<f64>,
        pub calls: u64,
        pub faults: BTreeMap<String, u64>,
        pub p50_micros: u64,
        pub p99_micros: u64,
    }

    pub struct PluginInspection {
        pub kind: String,
        pub world: String,
        pub api: String,
        pub imports: Vec<String>,
        pub exports: Vec<String>,
        pub size: usize,
        pub sha256: String,
    }

    /// The plugins of this node, or those of each member.
    #[serde(untagged)]
    pub enum PluginVersionList {
        Node(Vec<PluginVersions>),
        Cluster(Vec<MemberPlugins>),
    }

    pub struct MemberPlugins {
        pub member: String,
        pub state: Option<String>,
        pub plugins: Option<Vec<PluginVersions>>,
        pub error: Option<String>,
        /// Null if the member did not report them.
        #[serde(default)]
        pub skipped_files: Option<Vec<SkippedPluginFile>>,
        /// False for every responding member, because none rolls out a plugin by itself.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub local_rollout: Option<bool>,
    }

    /// A file in `plugins.directory` that is not used. Beyond 100, one entry counts the rest.
    pub struct SkippedPluginFile {
        /// The component, or the directory if that cannot be read.
        pub path: String,
        /// The name in its manifest, or else the name of the file. Null for the directory.
        pub plugin: Option<String>,
        /// The cause and its fix, in English.
        pub reason: String,
        /// Whether it was refused, and is no version that the member has known. Absent if not.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub is_new: bool,
        /// Whether it was deployed last, and has failed its rollout or asks for a rollback that is refused.
        /// Absent if not.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub is_rejected: bool,
    }

    /// The versions and the rollout of one plugin on one member.
    #[derive(Default)]
    pub struct PluginVersions {
        #[schemars(extend("enum" = PluginKind::ALL))]
        pub kind: String,
        pub name: String,
        /// The active version first, then the candidate, then those rolled back since startup, newest first.
        pub versions: Vec<PluginVersion>,
        /// Other versions with a history, newest first.
        #[serde(default)]
        pub former: Vec<FormerPluginVersion>,
        /// The real calls that this member keeps, on which the next version is compared.
        #[serde(default)]
        pub recorded: Vec<RecordedProbeVerdict>,
        pub rollout: Option<Rollout>,
        /// The latest rollback.
        pub failed: Option<PluginRollback>,
        /// The reason why this member does not follow the cluster, in English and without its subject.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub obstacle: Option<String>,
        /// Whether a rollback is possible.
        pub has_previous: bool,
        /// SHA-256 of the previous version; null if it is bundled.
        pub previous: Option<String>,
        /// Whether the previous version was in quarantine when it was replaced.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub previous_was_quarantined: bool,
    }

    /// Counters are totals since this member compiled the version. They are null before that and after a
    /// rollback.
    #[derive(Default)]
    pub struct PluginVersion {
        pub state: PluginVersionState,
        pub version: Option<String>,
        pub sha256: String,
        /// Null for a bundled version.
        pub manifest_sha256: Option<String>,
        pub retry_in_seconds: Option<f64>,
        pub calls: Option<u64>,
        pub verdicts: Option<BTreeMap<String, u64>>,
        pub faults: Option<BTreeMap<String, u64>>,
        pub p50_micros: Option<u64>,
        pub p99_micros: Option<u64>,
        pub cpu_millis: Option<u64>,
        pub memory_bytes: Option<u64>,
        pub summary: Option<String>,
        pub settings: Option<Vec<PluginSetting>>,
        pub permissions: Option<Vec<PluginPermission>>,
        /// For the active version, the SHA-256 of each signature file that this member has and accepts.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub signatures: Option<Vec<String>>,
        /// Oldest first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub story: Option<Vec<PluginHistoryEntry>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub failed: Option<PluginRollback>,
    }

    pub struct FormerPluginVersion {
        pub version: Option<String>,
        pub sha256: String,
        pub manifest_sha256: String,
        pub story: Vec<PluginHistoryEntry>,
    }

    pub struct RecordedProbeVerdict {
        pub outcome: Outcome,
        pub code: String,
    }

    /// One item that a version requests. Compare two versions as sets.
    pub struct PluginPermission {
        #[schemars(extend("enum" = [
            "dial", "wasi-sockets", "host", "fetch", "file", "name", "secret", "sealed-secret", "memory",
            "traffic", "connections", "cpu",
        ]))]
        pub code: String,
        /// A host, file or setting; bytes for `memory` and `traffic`; milliseconds for `cpu`; null for `dial`
        /// and `wasi-sockets`.
        pub value: Option<PluginPermissionValue>,
    }

    #[serde(untagged)]
    pub enum PluginPermissionValue {
        Text(String),
        Count(u64),
        Millis(f64),
    }

    pub struct PluginSetting {
        pub key: String,
        pub kind: PluginSettingKind,
        pub required: bool,
        pub default: Option<String>,
        pub summary: String,
    }

    pub enum PluginSettingKind {
        Text,
        Boolean,
        Secret,
        Integer { from: i32, to: i32 },
        Choice(Vec<String>),
        #[serde(untagged)]
        #[schemars(skip)]
        Unknown(Value),
    }
}

codes! {
    /// A version on probation is `active`. One that an operator rolled back, or that another candidate
    /// replaced, is `withdrawn`.
    #[derive(Default)]
    pub enum PluginVersionState {
        Active,
        Quarantined,
        #[default]
        Preparing,
        Shadow,
        Canary,
        Paused,
        Ready,
        Failed,
        Withdrawn,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}

impl PluginVersions {
    /// Returns the active version, and then the candidate.
    pub fn in_use(&self) -> impl Iterator<Item = &PluginVersion> {
        use PluginVersionState::{Failed, Withdrawn};
        self.versions.iter().filter(|version| !matches!(version.state, Failed | Withdrawn))
    }
}

impl PluginVersion {
    /// Returns whether it has these digests. The same component with another manifest is another version.
    pub fn has_digests(&self, component: &str, manifest: &str) -> bool {
        self.sha256 == component && self.manifest_sha256.as_deref() == Some(manifest)
    }
}

impl fmt::Display for PluginVersionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl From<&SettingSpec> for PluginSetting {
    fn from(spec: &SettingSpec) -> Self {
        let SettingSpec { key, kind, required, default, summary } = spec.clone();
        let kind = match kind {
            SettingKind::Text => PluginSettingKind::Text,
            SettingKind::Integer(from, to) => PluginSettingKind::Integer { from, to },
            SettingKind::Boolean => PluginSettingKind::Boolean,
            SettingKind::Choice(choices) => PluginSettingKind::Choice(choices),
            SettingKind::Secret => PluginSettingKind::Secret,
        };
        Self { key, kind, required, default, summary }
    }
}

impl MemberPlugins {
    /// Returns the number of targets on which the member may still find differences of a paused candidate.
    pub fn uncompared(&self) -> u64 {
        let rollouts = self.plugins.iter().flatten().filter_map(|plugin| plugin.rollout.as_ref());
        rollouts.filter(|rollout| !rollout.accepted).map(|rollout| rollout.uncompared).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn versions_of_another_member_are_passed_on_unchanged() {
        let setting =
            |kind| json!({"key": "k", "kind": kind, "required": false, "default": null, "summary": ""});
        let entry = |values| json!({"time": 1, "text": "", "code": "installed", "values": values});
        let mut version = json!(PluginVersion::default());
        version["settings"] =
            [json!("text"), json!({"choice": ["a"]}), json!({"list": 2})].map(setting).into();
        version["permissions"] = json!([{"code": "cpu", "value": 200.0}, {"code": "memory", "value": 8}]);
        version["story"] = [json!({"user": null, "from": "::1"}), json!({"calls": 3})].map(entry).into();
        let mut plugin = json!(PluginVersions { rollout: Some(Rollout::default()), ..Default::default() });
        plugin["versions"] = json!([version]);
        plugin["rollout"]["differences"] = json!([{"kind": "of-a-later-release"}]);
        let list = json!([plugin]);
        assert_eq!(json!(serde_json::from_value::<PluginVersionList>(list.clone()).unwrap()), list);
    }
}
