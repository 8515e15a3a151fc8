//! The name of a configuration.

use crate::ids::PUBLIC;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// Between the parts of a group key.
pub const GROUP_KEY_SEPARATOR: char = '+';

/// Identity of a configuration: namespace, group and data id. Cheap to clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ConfigKey(Arc<Parts>);

#[derive(PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Parts {
    namespace: Box<str>,
    group: Box<str>,
    data_id: Box<str>,
}

impl ConfigKey {
    /// The configuration `data_id` of `group` in `namespace`, of which a blank one and `null` are the default one. Group and
    /// data id are as they were given, but for blanks around them.
    pub fn new(namespace: &str, group: &str, data_id: &str) -> Self {
        let namespace = canonical_namespace(namespace).into();
        Self(Arc::new(Parts { namespace, group: group.trim().into(), data_id: data_id.trim().into() }))
    }

    /// The namespace id.
    pub fn namespace(&self) -> &str {
        &self.0.namespace
    }

    /// The group.
    pub fn group(&self) -> &str {
        &self.0.group
    }

    /// The data id.
    pub fn data_id(&self) -> &str {
        &self.0.data_id
    }

    /// `dataId+group`, and the namespace behind it when one is given, as lists of listeners name it. Source: Nacos `GroupKey2`.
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

    /// The one that [`ConfigKey::group_key`] wrote; none for another text.
    pub fn of_group_key(text: &str) -> Option<Self> {
        let plain = |part: &str| part.replace("%2B", "+").replace("%25", "%");
        let mut parts = text.split(GROUP_KEY_SEPARATOR).map(plain);
        let (data_id, group) = (parts.next()?, parts.next()?);
        let namespace = parts.next().unwrap_or_default();
        parts.next().is_none().then(|| Self::new(&namespace, &group, &data_id))
    }
}

/// The one id of a namespace, however a client of whichever release writes the default one (C-003, C-004, C-005).
pub fn canonical_namespace(text: &str) -> &str {
    let text = text.trim();
    let is = |word: &str| text.eq_ignore_ascii_case(word);
    if text.is_empty() || is(PUBLIC) || is("null") { PUBLIC } else { text }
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
    fn c003_c004_c005_the_default_namespace_has_one_id() {
        for text in ["", " ", "public", "PUBLIC", "null"] {
            assert_eq!(ConfigKey::new(text, "G", "d"), ConfigKey::new("public", "G", "d"), "{text:?}");
        }
        assert_ne!(ConfigKey::new("dev", "G", "d"), ConfigKey::new("Dev", "G", "d"));
    }

    #[test]
    fn c006_letters_keep_their_case() {
        assert_ne!(ConfigKey::new("", "G", "Data-Id"), ConfigKey::new("", "G", "data-id"));
    }

    proptest::proptest! {
        #[test]
        fn a_group_key_is_read_as_it_was_written(parts in proptest::array::uniform3("([a+%\u{e9}]|2B|25){1,6}")) {
            let key = ConfigKey::new(&parts[0], &parts[1], &parts[2]);
            assert_eq!(ConfigKey::of_group_key(&key.group_key(key.namespace())), Some(key));
        }

        #[test]
        fn any_text_of_two_or_three_parts_is_a_group_key(text in "(?s)(.|[+%]){0,12}") {
            assert_eq!(ConfigKey::of_group_key(&text).is_some(), matches!(text.matches('+').count(), 1 | 2));
        }
    }

    #[test]
    fn a_group_key_escapes_its_separator() {
        let key = ConfigKey::new("dev", "G", "a+b%");
        assert_eq!((key.group_key(""), key.group_key("dev")), ("a%2Bb%25+G".into(), "a%2Bb%25+G+dev".into()));
        assert_eq!(ConfigKey::of_group_key(&key.group_key("dev")), Some(key));
        assert_eq!(ConfigKey::of_group_key("a"), None);
    }
}
