//! Reads, writes and history in the formats of Nacos.
//! Source: Nacos `ConfigControllerV3`, `HistoryControllerV3`.

use super::ConfigTypeName;
use crate::common::{ConfigParams, Verbatim};
use crate::{Method, Route};
use muster_core::access::{AccessRequirement, Action, ResourceKind};
use std::borrow::Cow;

types! {
    /// Get a configuration.
    pub struct GetConfig {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// `strong` waits until this member has applied all writes.
        #[schemars(extend("enum" = ["default", "strong"]))]
        pub consistency: Option<String>,
    }

    /// Get the beta version for a list of addresses.
    pub struct GetBetaConfig(pub GetConfig);

    /// Stop the beta version for a list of addresses.
    pub struct StopBetaConfig(pub ConfigParams);

    /// Publish a configuration, or a beta version of it.
    ///
    /// A conflict has the status 500 and the code 20005, as in Nacos. The header `muster-validation` reports
    /// the findings of validators, and `muster-syntax` a syntax error in a content that was published.
    #[derive(Default)]
    pub struct PublishConfig {
        #[serde(flatten)]
        pub config: ConfigParams,
        pub content: Verbatim,
        #[serde(rename = "type")]
        pub kind: Option<ConfigTypeName>,
        pub app_name: Option<String>,
        pub desc: Option<String>,
        /// Separated by commas. Default: unchanged.
        pub config_tags: Option<String>,
        #[serde(rename = "use")]
        pub usage: Option<String>,
        pub effect: Option<String>,
        pub schema: Option<String>,
        pub encrypted_data_key: Option<String>,
        /// Keeps `desc`, `use`, `effect` and `schema` if the request lacks them.
        pub keep_notes: Option<bool>,
        /// Writes nothing, not even a history record, if the content and the metadata are stored already.
        pub skip_identical: Option<bool>,
        /// Fails if the content has a syntax error, and the one that its clients get now has none.
        pub keep_valid: Option<bool>,
        /// Fails if the version exists with another MD5. Send `0` to create only.
        pub cas_md5: Option<String>,
        /// Addresses separated by commas.
        pub beta_ips: Option<String>,
        pub tag: Option<String>,
        /// Such as `region=eu,zone=a`.
        pub gray_labels: Option<String>,
    }

    /// Change the description and the tags of a configuration.
    ///
    /// An absent parameter keeps its value, and an empty one clears it.
    pub struct UpdateConfigMetadata {
        #[serde(flatten)]
        pub config: ConfigParams,
        pub desc: Option<String>,
        pub config_tags: Option<String>,
    }

    /// Delete a configuration, or one beta version.
    pub struct DeleteConfig {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// The name of the beta version.
        pub gray_name: Option<String>,
        /// Fail with the status 404 if there is nothing to delete.
        #[serde(default)]
        pub must_exist: bool,
        /// Also remove its history, even if it is already deleted. Needs the permission to write members.
        #[serde(default)]
        pub purge: bool,
    }

    /// Delete configurations by id.
    pub struct DeleteConfigs {
        /// Separated by commas.
        pub ids: String,
    }

    /// Delete configurations by id, as `/v3/admin/cs/config/batch` does.
    pub struct BatchDeleteConfigs(pub DeleteConfigs);

    /// List configurations in the format of Nacos.
    #[derive(Default)]
    pub struct ListConfigs {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        pub group_name: Option<String>,
        pub data_id: Option<String>,
        pub app_name: Option<String>,
        pub config_tags: Option<String>,
        #[serde(rename = "type")]
        pub kind: Option<String>,
        /// A pattern for the content.
        pub config_detail: Option<String>,
        /// Default: `blur`, in which `*` is a wildcard.
        pub search: Option<ConfigSearchMode>,
        /// `strong` waits until this member has applied all writes.
        #[schemars(extend("enum" = ["default", "strong"]))]
        pub consistency: Option<String>,
        pub page_no: Option<usize>,
        pub page_size: Option<usize>,
    }

    /// List configurations, as `/v3/admin/cs/config/list` does.
    pub struct SearchConfigs(pub ListConfigs);

    /// List all configurations of a namespace.
    pub struct ListNamespaceConfigs {
        /// Default: `public`.
        pub namespace_id: Option<String>,
    }

    /// List the history records of a configuration in the format of Nacos, newest first.
    pub struct ListConfigRecords {
        #[serde(flatten)]
        pub config: ConfigParams,
        pub page_no: Option<usize>,
        /// At most 500.
        pub page_size: Option<usize>,
    }

    /// Get a history record with its content.
    pub struct GetConfigRecord {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// The id of the record.
        pub nid: String,
    }

    /// Get the history record with the previous content.
    pub struct GetPreviousConfig {
        #[serde(flatten)]
        pub config: ConfigParams,
        /// The id of the configuration.
        pub id: String,
    }

    /// Wait until this member has applied all writes.
    pub struct RefreshConfigCache {}

    pub struct ConfigBasicInfo<'a> {
        pub id: String,
        pub namespace_id: Cow<'a, str>,
        pub group_name: Cow<'a, str>,
        pub data_id: Cow<'a, str>,
        pub md5: String,
        #[serde(rename = "type")]
        pub kind: ConfigTypeName,
        pub app_name: Cow<'a, str>,
        pub create_time: u64,
        pub modify_time: u64,
    }

    pub struct ConfigDetailInfo<'a> {
        #[serde(flatten)]
        pub basic: ConfigBasicInfo<'a>,
        pub content: Cow<'a, str>,
        pub desc: Option<Cow<'a, str>>,
        pub encrypted_data_key: Cow<'a, str>,
        pub create_user: Option<Cow<'a, str>>,
        pub create_ip: Cow<'a, str>,
        pub config_tags: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub gray_name: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub gray_rule: Option<String>,
        /// The node has encrypted the stored content.
        #[serde(default, skip_serializing_if = "crate::common::is_default")]
        pub secret: bool,
    }

    /// A history record. It holds what was created, or what an update or a deletion replaced.
    ///
    /// `createTime` is the time of the change, and `modifyTime` that of the version that it holds.
    pub struct ConfigRecord<'a> {
        #[serde(flatten)]
        pub basic: ConfigBasicInfo<'a>,
        pub src_ip: Cow<'a, str>,
        pub src_user: Option<Cow<'a, str>>,
        pub op_type: ConfigRecordOperation,
        pub publish_type: ConfigPublishType,
    }

    pub struct ConfigRecordDetail<'a> {
        #[serde(flatten)]
        pub record: ConfigRecord<'a>,
        pub content: Cow<'a, str>,
        pub encrypted_data_key: Cow<'a, str>,
        pub gray_name: Cow<'a, str>,
        /// The description, the tags and other metadata, as a JSON object.
        pub ext_info: String,
    }

    /// Get the version for the caller, as a client does. This route is not part of the admin API.
    pub struct QueryConfig(pub ConfigParams);

    /// The fields of Nacos's `ConfigQueryResponse` that identify a version.
    #[derive(Default)]
    pub struct QueriedConfig {
        pub md5: String,
        pub content: String,
        pub last_modified: u64,
    }
}

codes! {
    pub enum ConfigSearchMode { Blur, Accurate }

    pub enum ConfigPublishType { Formal, Gray }

    pub enum ConfigRecordOperation {
        #[serde(rename = "I")]
        Insert,
        #[serde(rename = "U")]
        Update,
        #[serde(rename = "D")]
        Delete,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}

/// The JSON in [`ConfigRecordDetail::ext_info`]. Absent fields are omitted.
#[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct ConfigExtInfo {
    #[serde(rename = "c_desc", skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(rename = "c_schema", skip_serializing_if = "Option::is_none")]
    pub schema: Option<String>,
    #[serde(rename = "c_use", skip_serializing_if = "Option::is_none")]
    pub usage: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_tags: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gray_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gray_rule: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub src_user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub syntax: Option<String>,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<ConfigTypeName>,
}

impl Route for QueryConfig {
    const METHOD: Method = Method::Get;
    const PATH: &'static str = "/v3/client/cs/config";
    const ACCESS: AccessRequirement = AccessRequirement::Permission(Action::Read, ResourceKind::Configs);
    type Response = QueriedConfig;
}
