//! Configuration keys.

use crate::base::ids::{PUBLIC, trimmed};
use crate::base::scope::Scope;
use arcstr::ArcStr;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

/// Separates the parts of a group key.
pub const GROUP_KEY_SEPARATOR: char = '+';

/// Identity of a configuration: namespace, group and data id. Cheap to clone.
#[derive(Clone, PartialEq, Eq)]
pub struct ConfigKey {
    /// The three parts concatenated, for a single allocation, comparison and hash.
    text: ArcStr,
    /// Byte offsets of the group and the data id.
    group: usize,
    data_id: usize,
}

/// Serialized form and sort order of a key.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct ConfigKeyParts<'a> {
    #[serde(borrow)]
    namespace: Cow<'a, str>,
    #[serde(borrow)]
    group: Cow<'a, str>,
    #[serde(borrow)]
    data_id: Cow<'a, str>,
}

impl Ord for ConfigKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.parts().cmp(&other.parts())
    }
}

impl PartialOrd for ConfigKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for ConfigKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.group << 16 ^ self.data_id);
        state.write(self.text.as_bytes());
    }
}

impl Serialize for ConfigKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.parts().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ConfigKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        ConfigKeyParts::deserialize(deserializer)
            .map(|parts| Self::from_parts(&parts.namespace, &parts.group, &parts.data_id))
    }
}

impl ConfigKey {
    /// Creates a key. The parts are trimmed; an empty or `null` namespace means the default one.
    pub fn new(namespace: &str, group: &str, data_id: &str) -> Self {
        Self::from_parts(canonical_namespace(namespace), trimmed(group), trimmed(data_id))
    }

    fn from_parts(namespace: &str, group: &str, data_id: &str) -> Self {
        let text = [namespace, group, data_id].concat().into();
        Self { text, group: namespace.len(), data_id: namespace.len() + group.len() }
    }

    fn parts(&self) -> ConfigKeyParts<'_> {
        ConfigKeyParts {
            namespace: self.namespace().into(),
            group: self.group().into(),
            data_id: self.data_id().into(),
        }
    }

    /// The namespace id.
    pub fn namespace(&self) -> &str {
        &self.text[..self.group]
    }

    /// The group.
    pub fn group(&self) -> &str {
        &self.text[self.group..self.data_id]
    }

    /// The data id.
    pub fn data_id(&self) -> &str {
        &self.text[self.data_id..]
    }

    /// Returns `dataId+group[+namespace]`, as used in listener lists. Source: Nacos `GroupKey2`.
    pub fn group_key(&self, namespace: &str) -> String {
        let mut text = String::new();
        let parts = [self.data_id(), self.group(), namespace];
        for part in parts.iter().filter(|part| !part.is_empty()) {
            if !text.is_empty() {
                text.push(GROUP_KEY_SEPARATOR);
            }
            text.push_str(&part.replace('%', "%25").replace(GROUP_KEY_SEPARATOR, "%2B"));
        }
        text
    }

    /// Parses the output of [`ConfigKey::group_key`].
    pub fn from_group_key(text: &str) -> Option<Self> {
        let unescape = |part: &str| part.replace("%2B", "+").replace("%25", "%");
        let mut parts = text.split(GROUP_KEY_SEPARATOR).map(unescape);
        let data_id = parts.next()?;
        let group = parts.next()?;
        let namespace = parts.next().unwrap_or_default();
        parts.next().is_none().then(|| Self::new(&namespace, &group, &data_id))
    }
}

/// Normalizes the spellings of the default namespace that client releases use (C003, C004, C005).
pub fn canonical_namespace(text: &str) -> &str {
    let text = trimmed(text);
    let equals = |word: &str| text.eq_ignore_ascii_case(word);
    if text.is_empty() || equals(PUBLIC) || equals("null") { PUBLIC } else { text }
}

impl Scope {
    /// Returns whether it covers the configuration `key`.
    pub fn covers_config(&self, key: &ConfigKey) -> bool {
        self.namespace.matches(key.namespace())
            && self.group.matches(key.group())
            && self.data_id.matches(key.data_id())
    }
}

impl fmt::Display for ConfigKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.namespace(), self.group(), self.data_id())
    }
}

impl fmt::Debug for ConfigKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_serialize_and_compare_by_part() {
        let stored = r#"{"namespace":"a","group":"b\"","data_id":"ü"}"#;
        let key: ConfigKey = serde_json::from_str(stored).unwrap();
        assert_eq!(key, ConfigKey::new("a", "b\"", "ü"));
        assert_eq!(serde_json::to_string(&key).unwrap(), stored);
        assert_ne!(ConfigKey::new("a", "bc", "d"), ConfigKey::new("ab", "c", "d"));
        assert!(ConfigKey::new("a", "z", "d") < ConfigKey::new("ab", "c", "d"));
    }

    #[test]
    fn c003_c004_c005_the_default_namespace_has_one_id() {
        for text in ["", " ", "public", "PUBLIC", "null"] {
            assert_eq!(ConfigKey::new(text, "G", "d"), ConfigKey::new("public", "G", "d"), "{text:?}");
        }
        assert_ne!(ConfigKey::new("dev", "G", "d"), ConfigKey::new("Dev", "G", "d"));
    }

    #[test]
    fn c006_keys_are_case_sensitive() {
        assert_ne!(ConfigKey::new("", "G", "Data-Id"), ConfigKey::new("", "G", "data-id"));
    }

    proptest::proptest! {
        #[test]
        fn group_key_round_trips(parts in proptest::array::uniform3("([a+%\u{e9}]|2B|25){1,6}")) {
            let key = ConfigKey::new(&parts[0], &parts[1], &parts[2]);
            assert_eq!(ConfigKey::from_group_key(&key.group_key(key.namespace())), Some(key));
        }

        #[test]
        fn any_text_of_two_or_three_parts_is_a_group_key(text in "(?s)(.|[+%]){0,12}") {
            assert_eq!(ConfigKey::from_group_key(&text).is_some(), matches!(text.matches('+').count(), 1 | 2));
        }
    }

    #[test]
    fn a_group_key_escapes_its_separator() {
        let key = ConfigKey::new("dev", "G", "a+b%");
        assert_eq!((key.group_key(""), key.group_key("dev")), ("a%2Bb%25+G".into(), "a%2Bb%25+G+dev".into()));
        assert_eq!(ConfigKey::from_group_key(&key.group_key("dev")), Some(key));
        assert_eq!(ConfigKey::from_group_key("a"), None);
    }
}
