//! The information that an editor needs before it publishes a configuration.

use super::{ConfigApproval, ConfigRelease, ConfigTypeName};
use crate::common::{ConfigParams, Verbatim};
use std::borrow::Cow;

/// Maximum number of configurations in [`CheckStoredConfigs`].
pub const MAX_STORED_CHECKS: usize = 500;

types! {
    /// Get all versions of a configuration, and the content of one.
    ///
    /// A configuration that does not exist has no versions.
    pub struct GetConfigState {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// The name of a beta version. Default: the version for all clients.
        pub version: Option<String>,
        /// `strong` waits until this member has applied all writes.
        #[schemars(extend("enum" = ["default", "strong"]))]
        pub consistency: Option<String>,
    }

    #[derive(Default)]
    pub struct ConfigState<'a> {
        pub id: Option<String>,
        pub versions: Vec<ConfigVersion>,
        pub content: Option<Cow<'a, str>>,
        /// The approval rule that covers the configuration.
        #[serde(default)]
        pub approval: Option<ConfigApproval>,
        /// The newest waiting proposal that edits it, or else the last to end.
        #[serde(default)]
        pub release: Option<ConfigRelease>,
        /// Whether the node encrypts this configuration.
        /// It may not exist yet, or have versions in plain text.
        #[serde(default)]
        pub secret: bool,
    }

    pub struct ConfigVersion {
        /// Empty for the version for all clients.
        pub name: String,
        pub rule: Option<BetaRule>,
        pub md5: String,
        pub size: u64,
        #[serde(rename = "type")]
        pub kind: ConfigTypeName,
        pub modified: u64,
        pub user: Option<Box<str>>,
        pub app_name: Box<str>,
        pub description: Option<Box<str>>,
        pub tags: Vec<Box<str>>,
        /// Whether the publisher has encrypted the content, which then has a data key.
        pub encrypted: bool,
        /// Whether the node has encrypted the content. It is served as plain text.
        #[serde(default)]
        pub secret: bool,
    }

    /// Selects the clients of a beta version.
    pub struct BetaRule {
        pub kind: BetaRuleKind,
        pub expression: String,
    }

    /// Check a content without publishing it.
    ///
    /// Makes the checks of a publish for all clients.
    /// A validator runs if the caller may write the configuration, or read its rules.
    pub struct CheckConfig {
        #[serde(flatten)]
        pub config: ConfigParams,
        pub content: Verbatim,
        #[serde(rename = "type")]
        pub kind: Option<ConfigTypeName>,
    }

    /// Check the stored contents of configurations, as for a publish.
    ///
    /// The results are in the order of the request. The node may stop early, after at least one: ask again
    /// for the rest.
    #[serde(deny_unknown_fields)]
    pub struct CheckStoredConfigs {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        /// At most 500.
        pub configs: Vec<ConfigName>,
    }

    #[serde(deny_unknown_fields)]
    pub struct ConfigName {
        pub group_name: String,
        pub data_id: String,
    }

    pub struct StoredConfigCheck {
        /// Whether there is a version for all clients.
        pub exists: bool,
        /// `null` also if the publisher has encrypted the content.
        pub check: Option<ConfigCheck>,
    }

    pub struct ConfigCheck {
        #[serde(rename = "type")]
        pub kind: ConfigTypeName,
        pub error: Option<ConfigSyntaxError>,
        /// Whether the settings refuse to publish this content.
        pub rejected: bool,
        /// The reason for that.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub refusal: Option<String>,
        /// Accompanies `refusal`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub refusal_cause: Option<RefusalCause>,
        /// The role that must approve, if the caller may not publish it directly.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub approvers: Option<String>,
        #[serde(default)]
        pub findings: Vec<super::ConfigFinding>,
        /// The validators that apply to the configuration but did not run.
        #[serde(default)]
        pub skipped: Vec<super::SkippedValidator>,
    }

    pub struct ConfigSyntaxError {
        pub line: usize,
        /// In Unicode characters, from 1.
        pub column: usize,
        pub message: String,
    }

    /// List the changes of a configuration, newest first.
    ///
    /// Each names the history records that hold the content before and after it.
    pub struct ListConfigChanges {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// Default: 100. At most 5000.
        pub limit: Option<usize>,
    }

    pub struct ConfigChanges {
        pub total: usize,
        pub items: Vec<ConfigChange>,
    }

    pub struct ConfigChange {
        pub id: String,
        pub operation: ConfigOperation,
        pub at: u64,
        pub user: Option<Box<str>>,
        pub ip: String,
        pub version: String,
        pub rule: Option<BetaRule>,
        pub before: Option<ConfigRevision>,
        pub after: Option<ConfigRevision>,
        #[serde(default)]
        pub comment: Option<Box<str>>,
        /// The user who approved the change, if it was proposed.
        #[serde(default)]
        pub approver: Option<Box<str>>,
        /// An administrator approved their own proposal.
        #[serde(default)]
        pub emergency: bool,
    }

    #[derive(Default)]
    pub struct ConfigRevision {
        /// The history record that has the content, or `null` for the current content.
        pub record: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub md5: Option<String>,
        #[serde(rename = "type", default, skip_serializing_if = "Option::is_none")]
        pub kind: Option<ConfigTypeName>,
    }
}

codes! {
    /// Which check refuses a content.
    pub enum RefusalCause { Syntax, Findings, #[serde(other)] Other }

    pub enum BetaRuleKind { Addresses, Tag, Labels, #[serde(other)] #[schemars(skip)] Unknown }

    pub enum ConfigOperation { Create, Update, Delete }
}

impl ConfigCheck {
    /// Returns the cause and the text of the refusal.
    pub fn refused(&self) -> Option<(RefusalCause, &str)> {
        Some((self.refusal_cause.unwrap_or(RefusalCause::Other), self.refusal.as_deref()?))
    }
}
