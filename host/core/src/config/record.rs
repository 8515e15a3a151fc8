//! Stored records of configurations, their history, and namespaces.

use super::{ConfigKey, GrayRule, MAX_TAGS};
use crate::base::time::Millis;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// MD5 of the content, which clients compare to detect changes. Not used for security.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Md5(pub [u8; 16]);

impl fmt::Display for Md5 {
    /// Lower-case hex (C002).
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = [0; 32];
        hex::encode_to_slice(self.0, &mut text).map_err(|_| fmt::Error)?;
        f.write_str(std::str::from_utf8(&text).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for Md5 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Error for a string that is not 32 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an MD5 must be 32 hexadecimal digits")]
pub struct InvalidMd5;

impl FromStr for Md5 {
    type Err = InvalidMd5;

    fn from_str(text: &str) -> Result<Self, InvalidMd5> {
        hex::FromHex::from_hex(text).map(Self).map_err(|_| InvalidMd5)
    }
}

impl Serialize for Md5 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Md5 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// Content format. Source: Nacos `ConfigType`.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Hash,
    Serialize,
    Deserialize,
    strum::EnumString,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum ConfigType {
    /// Plain text.
    #[default]
    Text,
    /// `key=value` lines
    Properties,
    /// YAML
    Yaml,
    /// JSON
    Json,
    /// XML
    Xml,
    /// HTML
    Html,
    /// TOML
    Toml,
    /// Explicitly unspecified by the client.
    Unset,
}

impl ConfigType {
    /// All types.
    pub const ALL: &[Self] = <Self as strum::VariantArray>::VARIANTS;

    /// Parses an exact type name (C017).
    pub fn from_name(name: &str) -> Option<Self> {
        name.parse().ok()
    }

    /// Infers the type from the extension of a data id.
    pub fn from_extension(data_id: &str) -> Option<Self> {
        let (_, extension) = data_id.rsplit_once('.')?;
        match extension.to_ascii_lowercase().as_str() {
            "yml" => Some(Self::Yaml),
            "htm" => Some(Self::Html),
            "txt" => Some(Self::Text),
            other => Self::from_name(other),
        }
    }

    /// Returns the name that Nacos uses.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// A version of a configuration, without its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ConfigVersion {
    /// MD5 of the UTF-8 content.
    pub md5: Md5,
    /// Content size in bytes.
    pub size: u64,
    /// Content format.
    pub kind: ConfigType,
    /// When it was published, since the Unix epoch.
    pub modified: Millis,
    /// Owning application.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub app: Box<str>,
    /// Data key of encrypted content, as sent by the publisher.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub encrypted_key: Box<str>,
    /// Publisher, if provided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<Box<str>>,
    /// Publisher's address.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub ip: Box<str>,
    /// Rarely used fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "notes")]
    pub annotations: Option<Box<ConfigAnnotations>>,
    /// Whether it is unmodified since an import wrote it. A later import may replace it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub imported: bool,
    /// Present if the node has encrypted the content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal: Option<Box<Seal>>,
}

/// Marks a content that the node has encrypted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    /// Fingerprint of the key.
    pub key: Box<str>,
    /// The MD5 and size of the plain text, encrypted: the digest of a short password can be
    /// reversed by guessing.
    pub digest: Box<str>,
    /// Whether the MD5 and size of this copy of the version were replaced with those of the plain text.
    #[serde(skip)]
    pub is_open: bool,
}

/// Optional descriptive fields of a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigAnnotations {
    /// Tags for searching.
    pub tags: Vec<Box<str>>,
    /// Free-form description.
    pub description: Option<Box<str>>,
    /// The `use` parameter of the Nacos API.
    pub usage: Option<Box<str>>,
    /// The `effect` parameter of the Nacos API.
    pub effect: Option<Box<str>>,
    /// The `schema` parameter of the Nacos API.
    pub schema: Option<Box<str>>,
}

impl ConfigVersion {
    /// Returns its tags.
    pub fn tags(&self) -> &[Box<str>] {
        self.annotations.as_ref().map_or(&[], |annotations| &annotations.tags)
    }

    /// Returns the type that this gray version gives `formal` when it is promoted.
    /// Text is the default of a gray version that names no type, so it changes nothing.
    pub fn promoted_kind(&self, formal: Option<&Self>) -> ConfigType {
        formal.filter(|_| self.kind == ConfigType::Text).unwrap_or(self).kind
    }
}

/// Metadata supplied when publishing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct PublishMetadata {
    /// `None` keeps the current type; a new configuration defaults to text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<ConfigType>,
    /// `None` keeps the current application (C018).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<Box<str>>,
    /// `None` keeps the current tags (C019).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<Vec<Box<str>>>,
    /// Always replaced; `None` clears it (C020).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<Box<str>>,
    /// Always replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage: Option<Box<str>>,
    /// Always replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<Box<str>>,
    /// Always replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema: Option<Box<str>>,
    /// Data key of encrypted content.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub encrypted_key: Box<str>,
    /// Set by the node when it encrypts the content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seal: Option<Box<Seal>>,
    /// Whether the content was copied from a secret, and so must be encrypted whatever its name is.
    #[serde(skip)]
    pub is_from_secret: bool,
}

/// Splits a comma-separated list, trimming items and dropping empty ones.
pub fn split_list(text: &str) -> Vec<Box<str>> {
    list_items(text).collect()
}

/// Parses a comma-separated tag list. Stops at one more than [`MAX_TAGS`], which is enough to reject it.
pub fn parse_tags(text: &str) -> Vec<Box<str>> {
    list_items(text).take(MAX_TAGS + 1).collect()
}

fn list_items(text: &str) -> impl Iterator<Item = Box<str>> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(Into::into)
}

/// A version for the clients that match a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrayVersion {
    /// Selects the clients.
    pub rule: GrayRule,
    /// The version that they get.
    pub version: ConfigVersion,
}

/// A configuration, without its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    /// Numeric id in the Nacos API.
    pub id: u64,
    /// When it was first published, since the Unix epoch.
    pub created: Millis,
    /// The version for clients that match no gray rule.
    pub formal: Option<ConfigVersion>,
    /// Gray versions by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub gray: BTreeMap<Box<str>, GrayVersion>,
    /// Ids of the [`AppendedHistory`] records written since the last record stored under this configuration's
    /// key, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub appended: Vec<u64>,
}

/// The operation in a history record. Source: Nacos `HistoryConfigInfoPersistService`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HistoryOp {
    /// Created; the record has the new content (C047).
    Insert,
    /// Updated; the record has the previous content.
    Update,
    /// Deleted; the record has the last content.
    Delete,
}

impl HistoryOp {
    /// Returns Nacos's one-letter code.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Insert => "I",
            Self::Update => "U",
            Self::Delete => "D",
        }
    }
}

/// A history record, without its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRecord {
    /// Id of the configuration.
    pub id: u64,
    /// Type of change.
    pub operation: HistoryOp,
    /// Time since the Unix epoch.
    pub at: Millis,
    /// User name, if provided.
    pub user: Option<Box<str>>,
    /// Source address.
    pub ip: Box<str>,
    /// The version whose content is recorded.
    pub version: ConfigVersion,
    /// Name and rule, for a gray version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gray: Option<(Box<str>, GrayRule)>,
    /// The author's reason for the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<Box<str>>,
    /// The user who approved the change, if it was proposed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approver: Option<Box<str>>,
    /// Whether its author approved it, in spite of a rule.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub emergency: bool,
    /// Value of [`Config::appended`] before this record. Some of these may have been pruned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub appended: Vec<u64>,
}

/// A history record stored only under its id, in place of a [`HistoryLocator`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendedHistory {
    /// The configuration it belongs to.
    pub key: ConfigKey,
    /// The record.
    #[serde(rename = "past")]
    pub record: HistoryRecord,
}

/// Locates a history record in the index by write order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryLocator {
    /// The configuration it belongs to.
    pub key: ConfigKey,
    /// When it was written, since the Unix epoch.
    pub at: Millis,
    /// Content size in bytes.
    pub bytes: u64,
}

/// Replicated counters of the configuration store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct ConfigCounters {
    /// Last id allocated to a configuration or history record.
    #[serde(rename = "last")]
    pub last_id: u64,
    /// Total size of the content in the history.
    #[serde(rename = "past-bytes")]
    pub history_bytes: u64,
    /// Whether records may be stored as [`AppendedHistory`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "appends")]
    pub append_enabled: bool,
    /// Whether a secret was ever stored. Nothing reads it, but stored rows and backups have it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_secrets: bool,
    /// Time of the oldest record since the Unix epoch, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest: Option<Millis>,
}

/// History retention limits. Part of each command, so that all members prune identically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRetention {
    /// Older records are pruned.
    pub since: Millis,
    /// Maximum total content size. The oldest records are pruned first.
    #[serde(rename = "bytes")]
    pub max_bytes: u64,
}

/// An explicitly created namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Namespace {
    /// Display name.
    pub name: Box<str>,
    /// Free-form description.
    pub description: Option<Box<str>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn md5_round_trips() {
        let text = "270f9e65a80226eccd82c99cdd0dd2fb";
        assert_eq!(text.parse::<Md5>().unwrap().to_string(), text);
        for invalid in ["", "270f", "270f9e65a80226eccd82c99cdd0dd2fg", "270f9e65a80226eccd82c99cdd0dd2féé"]
        {
            assert_eq!(invalid.parse::<Md5>(), Err(InvalidMd5), "{invalid}");
        }
    }

    #[test]
    fn c017_type_names_must_match_exactly() {
        assert_eq!(
            (ConfigType::from_name("yaml"), ConfigType::from_name("YAML"), ConfigType::from_name("yml")),
            (Some(ConfigType::Yaml), None, None)
        );
        assert_eq!(
            (
                ConfigType::from_extension("a.YML"),
                ConfigType::from_extension("a.foo"),
                ConfigType::from_extension("yaml")
            ),
            (Some(ConfigType::Yaml), None, None)
        );
    }
}
