//! The rollout history of a version.

use super::rollout::STAGES;

types! {
    #[derive(Default)]
    pub struct PluginHistoryEntry {
        pub time: u64,
        /// The entry in English.
        pub text: String,
        /// `text` if an older release wrote the entry.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("enum" = [
            "installed", "found", "loaded", "switched", "replicated", "caught-up", "validated", "shadow",
            "canary", "paused", "ready", "activated", "probation-passed", "rolled-back", "replaced",
            "restored", "promoted", "activation-requested", "accepted", "rollback-requested", "quarantined",
            "released", "text",
        ]))]
        pub code: Option<String>,
        #[serde(default)]
        pub values: PluginHistoryValues,
    }

    /// The values in the text of an entry, by its code. Commands of an operator: `user` and `from`.
    /// `validated`: `cases`, and in `message` what was not seen. `probation-passed` on this member: `calls`.
    /// `ready` after shadow, and `canary`: `agreed` and `disagreed`. `activated` and `replaced`: the other
    /// `version`. `rolled-back`: `stage`, `reason`, `message` and `member`.
    // Nodes also store this type, in `stories.json`.
    #[derive(Default)]
    pub struct PluginHistoryValues {
        #[serde(flatten)]
        pub actor: Option<PluginHistoryActor>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub cases: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub calls: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub share: Option<f64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub agreed: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub disagreed: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub version: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("enum" = STAGES))]
        pub stage: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub reason: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub message: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub member: Option<String>,
    }

    pub struct PluginHistoryActor {
        /// Null for an anonymous user.
        // Spelled out, because the document otherwise forbids null in an optional property.
        #[schemars(with = "serde_json::Value", extend("oneOf" = [{"type": "string"}, {"type": "null"}]))]
        pub user: Option<String>,
        pub from: String,
    }
}
