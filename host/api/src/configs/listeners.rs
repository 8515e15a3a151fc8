//! The clients that listen to configurations, and the versions that they get.

use crate::common::{ConfigParams, MissingMember};
use std::collections::BTreeMap;

types! {
    /// List the listeners of all members, their versions, and who would receive a publish with a rule.
    ///
    /// The rule is one of `betaIps`, `tag` and `grayLabels`. Without one, the publish is for all clients.
    pub struct GetConfigAudience {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// Addresses separated by commas.
        pub beta_ips: Option<String>,
        pub tag: Option<String>,
        /// Such as `region=eu,zone=a`.
        pub gray_labels: Option<String>,
        /// `false` returns only the listeners of this member.
        pub aggregation: Option<bool>,
    }

    pub struct ConfigAudience {
        /// The name of the version that the rule would publish.
        pub version: String,
        pub items: Vec<ConfigListener>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct ConfigListener {
        pub ip: String,
        pub client: Option<ConfigListenerClient>,
        pub md5: String,
        /// The version that it has, or `null` for an older one.
        pub version: Option<String>,
        /// The version that it should have.
        pub expected: Option<String>,
        pub stale_since: Option<u64>,
        /// `null` if its member did not report its tag and labels.
        pub receives: Option<bool>,
    }

    pub struct ConfigListenerClient {
        pub agent: String,
        pub app: String,
        pub tag: Option<String>,
        pub labels: BTreeMap<String, String>,
    }

    /// Explain which version of a configuration a client gets, and list the listeners.
    pub struct ExplainConfig {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// The client's address. Only its listeners are listed.
        pub ip: Option<String>,
        pub tag: Option<String>,
        /// Such as `region=eu,zone=a`.
        pub labels: Option<String>,
        /// `false` returns only the listeners of this member.
        pub aggregation: Option<bool>,
    }

    /// The version for all clients has an empty name.
    pub struct ConfigExplanation {
        pub namespace_id: String,
        pub group_name: String,
        pub data_id: String,
        pub ip: Option<String>,
        pub tag: Option<String>,
        pub labels: Option<BTreeMap<String, String>>,
        /// The version that the client gets, if any.
        pub sees: Option<String>,
        /// In the order of evaluation.
        pub versions: Vec<ConfigVersionMatch>,
        pub listeners: Vec<ExplainedListener>,
        /// The number of `missingMembers`.
        pub silent_members: usize,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct ConfigVersionMatch {
        pub name: String,
        pub rule: Option<NacosGrayRule>,
        /// Whether the rule selects the client.
        pub fits: bool,
        pub md5: String,
        pub size: u64,
        pub modified: u64,
    }

    /// The rule of a beta version, in the format of Nacos.
    pub struct NacosGrayRule {
        /// `beta`, `tag` or `labels`.
        #[serde(rename = "type")]
        pub kind: String,
        pub version: String,
        pub expr: String,
        pub priority: i64,
    }

    pub struct ExplainedListener {
        pub ip: String,
        #[serde(flatten)]
        pub status: ListenerVersion,
    }

    /// A listener's content, compared with the current versions.
    pub struct ListenerVersion {
        /// Empty if it has no content.
        pub md5: String,
        /// The version with that content, if any.
        pub version: Option<String>,
        /// The version that it should have, if any.
        pub gets: Option<String>,
        pub stale_since: Option<u64>,
    }

    /// List the configurations that the clients at an address listen to.
    pub struct ExplainListener {
        pub ip: String,
        /// `false` returns only the listeners of this member.
        pub aggregation: Option<bool>,
    }

    pub struct ListenerExplanation {
        pub ip: String,
        pub configs: Vec<ListenedConfig>,
        /// The number of `missingMembers`.
        pub silent_members: usize,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct ListenedConfig {
        pub namespace_id: String,
        pub group_name: String,
        pub data_id: String,
        #[serde(flatten)]
        pub status: ListenerVersion,
    }

    /// List the listeners of a configuration in the format of Nacos.
    pub struct ListConfigListeners {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// `false` returns only the listeners of this member.
        pub aggregation: Option<bool>,
    }

    /// List what an address listens to in the format of Nacos.
    pub struct ListListenedConfigs {
        pub ip: String,
        /// Default: `public`.
        pub namespace_id: Option<String>,
        /// Include all namespaces.
        pub all: Option<bool>,
        /// `false` returns only the listeners of this member.
        pub aggregation: Option<bool>,
    }

    /// List what an address listens to, as `/v3/admin/cs/listener` does.
    pub struct ListListenedConfigsByIp(pub ListListenedConfigs);

    pub struct ConfigListenerInfo {
        /// `config` or `ip`.
        pub query_type: String,
        /// The listeners' MD5s, by address or by configuration.
        pub listeners_status: BTreeMap<String, String>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }
}

impl ConfigExplanation {
    /// Returns whether any of the listeners gets the version `name`.
    pub fn has_listener(&self, name: &str) -> bool {
        self.listeners.iter().any(|listener| listener.status.gets.as_deref() == Some(name))
    }
}
