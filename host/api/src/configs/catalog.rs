//! Searches in all namespaces, and comparisons of two.

use super::ConfigTypeName;
use crate::common::{Verbatim, is_default};

types! {
    /// Selects configurations. All criteria must match.
    #[derive(Default)]
    pub struct ConfigFilterParams {
        /// Default: all.
        pub namespace_id: Option<String>,
        /// Words, each of which is part of the data id, the group, the application, a tag or the description,
        /// in any case. A word with `*` is a pattern for one of them.
        pub q: Option<String>,
        /// Only this group.
        pub group_name: Option<String>,
        /// Only this application.
        pub app_name: Option<String>,
        /// Only those with this tag.
        pub tag: Option<String>,
        /// Only this format.
        #[serde(rename = "type")]
        pub kind: Option<ConfigTypeName>,
    }

    /// List or search the configurations of one namespace, or of all.
    ///
    /// A configuration whose content matches has the matching line.
    pub struct FindConfigs {
        #[serde(flatten)]
        pub filter: ConfigFilterParams,
        /// Also search the contents for `q`, as text and as a key path in YAML and JSON, for at
        /// most 500 matches.
        #[serde(default)]
        pub contents: bool,
        /// Default: 1000. At most 100000.
        pub limit: Option<usize>,
    }

    pub struct ConfigCatalog {
        pub total: usize,
        pub truncated: bool,
        pub items: Vec<ConfigSummary>,
    }

    /// A row of the list. Empty fields are omitted, because there can be very many rows.
    pub struct ConfigSummary {
        pub id: String,
        pub namespace_id: String,
        pub group_name: String,
        pub data_id: String,
        #[serde(rename = "type")]
        pub kind: ConfigTypeName,
        pub modified: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub user: Option<Box<str>>,
        #[serde(default, skip_serializing_if = "is_default")]
        pub app_name: Box<str>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub tags: Vec<Box<str>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub description: Option<Box<str>>,
        /// The number of beta versions.
        #[serde(default, skip_serializing_if = "is_default")]
        pub betas: usize,
        /// There is no version for all clients.
        #[serde(default, skip_serializing_if = "is_default")]
        pub beta_only: bool,
        /// The node has encrypted it.
        #[serde(default, skip_serializing_if = "is_default")]
        pub secret: bool,
        #[serde(rename = "match", default, skip_serializing_if = "Option::is_none")]
        pub line: Option<ConfigLineMatch>,
    }

    /// Find the lines that contain a text, in the configurations of a namespace.
    ///
    /// Secrets and beta versions are not searched. A result above 32 MiB is refused.
    pub struct FindConfigLines {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        /// A pattern with `*`. Default: all.
        pub group_name: Option<String>,
        /// A pattern with `*`. Default: all.
        pub data_id: Option<String>,
        /// Only this application.
        pub app_name: Option<String>,
        /// Only those with one of these tags, separated by commas.
        pub config_tags: Option<String>,
        /// Only this format.
        #[serde(rename = "type")]
        pub kind: Option<ConfigTypeName>,
        /// Compared exactly, in its case.
        pub text: Verbatim,
    }

    pub struct ConfigLines {
        pub group_name: String,
        pub data_id: String,
        pub lines: Vec<ConfigLineMatch>,
    }

    /// A line of a content that has the text.
    pub struct ConfigLineMatch {
        /// Starts at 1.
        pub line: usize,
        /// The line, or the part of it around the match.
        pub text: String,
    }

    /// List the deleted configurations that the history can restore, newest first.
    pub struct ListDeletedConfigs {
        #[serde(flatten)]
        pub filter: ConfigFilterParams,
        /// Default: 1000. At most 100000.
        pub limit: Option<usize>,
    }

    pub struct DeletedConfigs {
        pub total: usize,
        pub truncated: bool,
        pub items: Vec<DeletedConfig>,
    }

    pub struct DeletedConfig {
        /// The history record of the deletion, which holds the last content.
        pub record: String,
        pub namespace_id: String,
        pub group_name: String,
        pub data_id: String,
        #[serde(rename = "type")]
        pub kind: ConfigTypeName,
        /// The time of the deletion.
        pub deleted: u64,
        /// Who deleted it.
        pub user: Option<Box<str>>,
        pub app_name: Box<str>,
        pub tags: Vec<Box<str>>,
        pub description: Option<Box<str>>,
    }

    /// Compare the configurations of two namespaces.
    ///
    /// Returns which differ, or exist on one side only. Beta versions are ignored.
    pub struct CompareConfigs {
        pub namespace_id: String,
        pub target_namespace_id: String,
    }

    pub struct ComparedConfig {
        pub group_name: String,
        pub data_id: String,
        pub status: ConfigComparison,
        pub source: Option<ComparedVersion>,
        pub target: Option<ComparedVersion>,
    }

    pub struct ComparedVersion {
        pub id: String,
        pub md5: String,
        pub modified: u64,
    }
}

codes! {
    /// `forbidden` means that the caller may read only one side.
    pub enum ConfigComparison { Same, Different, SourceOnly, TargetOnly, Forbidden }
}
