//! What is kept of a configuration, of its past, and of a namespace.

use super::{ConfigKey, GrayRule, MOST_TAGS};
use crate::time::Millis;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The MD5 of a text: what clients compare. It protects nothing.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Md5(pub [u8; 16]);

impl fmt::Display for Md5 {
    /// Lower-case hex (C-002).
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

/// It is something else than 32 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an MD5 has 32 hexadecimal digits")]
pub struct NoMd5;

impl FromStr for Md5 {
    type Err = NoMd5;

    fn from_str(text: &str) -> Result<Self, NoMd5> {
        hex::FromHex::from_hex(text).map(Self).map_err(|_| NoMd5)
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

/// What a text is written in. Source: Nacos `ConfigType`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// anything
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
    /// not said, by clients that say that
    Unset,
}

impl Kind {
    /// All of them.
    pub const ALL: [Self; 8] = [
        Self::Text,
        Self::Properties,
        Self::Yaml,
        Self::Json,
        Self::Xml,
        Self::Html,
        Self::Toml,
        Self::Unset,
    ];

    /// The type that `word` names exactly; none for any other word (C-017).
    pub fn of(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.word() == word)
    }

    /// The type that the ending of a data id says; none where it says nothing.
    pub fn of_name(data_id: &str) -> Option<Self> {
        let (_, ending) = data_id.rsplit_once('.')?;
        match ending.to_ascii_lowercase().as_str() {
            "yml" => Some(Self::Yaml),
            "htm" => Some(Self::Html),
            "txt" => Some(Self::Text),
            other => Self::of(other),
        }
    }

    /// Nacos's word for it.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Properties => "properties",
            Self::Yaml => "yaml",
            Self::Json => "json",
            Self::Xml => "xml",
            Self::Html => "html",
            Self::Toml => "toml",
            Self::Unset => "unset",
        }
    }
}

/// A version: everything but its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Version {
    /// of the UTF-8 bytes of the text
    pub md5: Md5,
    /// bytes of the text
    pub size: u64,
    /// what it is written in
    pub kind: Kind,
    /// when it was published, since the Unix epoch
    pub modified: Millis,
    /// the application it is for
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub app: Box<str>,
    /// the key of an encrypted text, as its publisher sent it
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub encrypted_key: Box<str>,
    /// who published it, as far as that was said
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<Box<str>>,
    /// from which address
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub ip: Box<str>,
    /// what few configurations have
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<Box<Notes>>,
}

/// What people write beside a text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Notes {
    /// words to find it by
    pub tags: Vec<Box<str>>,
    /// what it is
    pub description: Option<Box<str>>,
    /// `use` of Nacos's API
    pub usage: Option<Box<str>>,
    /// `effect` of Nacos's API
    pub effect: Option<Box<str>>,
    /// `schema` of Nacos's API
    pub schema: Option<Box<str>>,
}

impl Version {
    /// Its tags.
    pub fn tags(&self) -> &[Box<str>] {
        self.notes.as_ref().map_or(&[], |notes| &notes.tags)
    }
}

/// What a publication says of the text. None keeps what was there, where the field says so.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Given {
    /// none keeps the type that it had, and makes a new one text
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<Kind>,
    /// none keeps it (C-018)
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<Box<str>>,
    /// none keeps them (C-019)
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<Vec<Box<str>>>,
    /// replaced each time, also by none (C-020)
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<Box<str>>,
    /// replaced each time
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage: Option<Box<str>>,
    /// replaced each time
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<Box<str>>,
    /// replaced each time
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema: Option<Box<str>>,
    /// the key of an encrypted text
    #[serde(skip_serializing_if = "str::is_empty")]
    pub encrypted_key: Box<str>,
}

/// The words of a list with commas, as tags are given.
pub fn listed(text: &str) -> Vec<Box<str>> {
    words(text).collect()
}

/// Parses the tags of a publication. Stops at one more than [`MOST_TAGS`], which is enough to refuse it.
pub fn parse_tags(text: &str) -> Vec<Box<str>> {
    words(text).take(MOST_TAGS + 1).collect()
}

fn words(text: &str) -> impl Iterator<Item = Box<str>> {
    text.split(',').map(str::trim).filter(|word| !word.is_empty()).map(Into::into)
}

/// A version for some readers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gray {
    /// whom it is for
    pub rule: GrayRule,
    /// what it is
    pub version: Version,
}

/// A configuration: everything but its texts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    /// what Nacos's API calls it by
    pub id: u64,
    /// when it was first published, since the Unix epoch
    pub created: Millis,
    /// the version for everybody who has none of his own
    pub formal: Option<Version>,
    /// those for some readers, by name
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub gray: BTreeMap<Box<str>, Gray>,
    /// numbers of the records of its past that were [`Appended`] since the last one under its name, oldest first
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub appended: Vec<u64>,
}

/// What was done to a configuration. Source: Nacos `HistoryConfigInfoPersistService`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// it was new; the record has the new text (C-047)
    Insert,
    /// it was there; the record has the text before
    Update,
    /// it was removed; the record has the text that it had
    Delete,
}

impl Operation {
    /// Nacos's letter for it.
    pub const fn letter(self) -> &'static str {
        match self {
            Self::Insert => "I",
            Self::Update => "U",
            Self::Delete => "D",
        }
    }
}

/// A change of the past: everything but its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Past {
    /// of the configuration
    pub id: u64,
    /// what was done
    pub operation: Operation,
    /// when, since the Unix epoch
    pub at: Millis,
    /// by whom, as far as that was said
    pub user: Option<Box<str>>,
    /// from which address
    pub ip: Box<str>,
    /// the version whose text is kept
    pub version: Version,
    /// of a gray version: its name and rule
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gray: Option<(Box<str>, GrayRule)>,
    /// what [`Config::appended`] was before this record; some of them may be forgotten
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub appended: Vec<u64>,
}

/// A record of the past that is kept under its number alone, instead of a [`PastPlace`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appended {
    /// whose it is
    pub key: ConfigKey,
    /// the record
    pub past: Past,
}

/// Where a record of the past is found, in the order in which they were written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastPlace {
    /// whose it is
    pub key: ConfigKey,
    /// when it was written, since the Unix epoch
    pub at: Millis,
    /// bytes of its text
    pub bytes: u64,
}

/// Numbers that all members count alike.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Counters {
    /// the last id that was given out, to a configuration or a record of the past
    pub last: u64,
    /// bytes of the texts of the past
    pub past_bytes: u64,
    /// whether records may be [`Appended`]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub appends: bool,
    /// when the first of the records was written, since the Unix epoch, where that is known
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest: Option<Millis>,
}

/// How much of the past is kept. Said by whoever writes, so that all members forget alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    /// what is older goes
    pub since: Millis,
    /// bytes of texts; when there are more, the oldest go
    pub bytes: u64,
}

/// A namespace that was declared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Namespace {
    /// the name it is shown under
    pub name: Box<str>,
    /// what it is for
    pub description: Option<Box<str>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_md5_is_read_as_it_is_written() {
        let text = "270f9e65a80226eccd82c99cdd0dd2fb";
        assert_eq!(text.parse::<Md5>().unwrap().to_string(), text);
        for wrong in ["", "270f", "270f9e65a80226eccd82c99cdd0dd2fg", "270f9e65a80226eccd82c99cdd0dd2féé"] {
            assert_eq!(wrong.parse::<Md5>(), Err(NoMd5), "{wrong}");
        }
    }

    #[test]
    fn c017_types_are_words_of_one_spelling() {
        assert_eq!((Kind::of("yaml"), Kind::of("YAML"), Kind::of("yml")), (Some(Kind::Yaml), None, None));
        assert_eq!(
            (Kind::of_name("a.YML"), Kind::of_name("a.foo"), Kind::of_name("yaml")),
            (Some(Kind::Yaml), None, None)
        );
    }
}
