//! Key/value pairs that clients and operators attach to instances, clusters and services.

use arcstr::ArcStr;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::fmt;

/// An immutable string map, sorted by key so that equal maps have equal bytes. The last duplicate key wins.
/// Cheap to clone.
///
/// Stored as one block of length-prefixed strings. Per-instance values such as pod names cannot be shared,
/// and a tree of strings would take 700 bytes where this takes 70.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metadata(ArcStr);

/// Lengths are little-endian varints in this base, with the base added to all digits but the last. All digits
/// are ASCII, so the block is valid UTF-8.
const BASE: usize = 64;

fn encode_string(block: &mut String, text: &str) {
    let mut length = text.len();
    while length >= BASE {
        block.push(char::from((BASE + length % BASE) as u8));
        length /= BASE;
    }
    block.push(char::from(length as u8));
    block.push_str(text);
}

/// Removes and returns the first string of `block`.
fn decode_string<'a>(block: &mut &'a str) -> Option<&'a str> {
    let mut length = 0;
    let mut multiplier = 1;
    let mut rest = block.chars();
    loop {
        let digit = rest.next()? as usize;
        length += digit % BASE * multiplier;
        if digit < BASE {
            break;
        }
        multiplier *= BASE;
    }
    let (text, rest) = rest.as_str().split_at_checked(length)?;
    *block = rest;
    Some(text)
}

impl Metadata {
    /// Creates an empty map without allocating.
    pub const fn new() -> Self {
        Self(ArcStr::new())
    }

    /// Returns whether the map is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the pairs in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut rest = self.0.as_str();
        std::iter::from_fn(move || Some((decode_string(&mut rest)?, decode_string(&mut rest)?)))
    }

    /// Returns owned copies of all pairs, sorted by key.
    pub fn to_vec(&self) -> Vec<(String, String)> {
        self.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    /// Returns the value of `key`, by linear search.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter().find(|(candidate, _)| *candidate == key).map(|(_, value)| value)
    }

    /// Deserializes a map with values of type `V`, skipping pairs for which `text` returns `None`.
    ///
    /// # Errors
    /// Returns the deserializer's error.
    pub fn deserialize_with<'de, D: Deserializer<'de>, V: Deserialize<'de>>(
        deserializer: D,
        text: fn(V) -> Option<String>,
    ) -> Result<Self, D::Error> {
        deserializer.deserialize_map(PairsVisitor(text))
    }
}

impl<K: AsRef<str>, V: AsRef<str>> FromIterator<(K, V)> for Metadata {
    fn from_iter<T: IntoIterator<Item = (K, V)>>(pairs: T) -> Self {
        let mut pairs: Vec<(K, V)> = pairs.into_iter().collect();
        pairs.sort_by(|a, b| a.0.as_ref().cmp(b.0.as_ref()));
        let bytes = pairs.iter().map(|(key, value)| key.as_ref().len() + value.as_ref().len() + 3);
        let mut block = String::with_capacity(bytes.sum());
        for (key, value) in pairs.chunk_by(|a, b| a.0.as_ref() == b.0.as_ref()).filter_map(<[_]>::last) {
            encode_string(&mut block, key.as_ref());
            encode_string(&mut block, value.as_ref());
        }
        Self(block.into())
    }
}

impl<const N: usize> From<[(String, String); N]> for Metadata {
    fn from(pairs: [(String, String); N]) -> Self {
        pairs.into_iter().collect()
    }
}

impl fmt::Debug for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::deserialize_with(deserializer, Some)
    }
}

struct PairsVisitor<V>(fn(V) -> Option<String>);

impl<'de, V: Deserialize<'de>> Visitor<'de> for PairsVisitor<V> {
    type Value = Metadata;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Metadata, A::Error> {
        #[derive(Deserialize)]
        #[serde(transparent)]
        struct Key<'a>(#[serde(borrow)] Cow<'a, str>);
        let mut pairs = Vec::new();
        while let Some((Key(key), value)) = map.next_entry()? {
            pairs.extend(self.0(value).map(|value| (key, value)));
        }
        Ok(pairs.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        /// Data files and cluster messages depend on this JSON format.
        #[test]
        fn serializes_as_a_sorted_map(
            pairs in prop::collection::vec(("[ab\"\u{e9}]{0,2}", "(?s).{0,80}|x{4090,4100}"), 0..8),
        ) {
            let map: BTreeMap<String, String> = pairs.iter().cloned().collect();
            let metadata: Metadata = pairs.into_iter().collect();
            let json = serde_json::to_string(&map).unwrap();
            prop_assert_eq!(&serde_json::to_string(&metadata).unwrap(), &json);
            prop_assert_eq!(&serde_json::from_str::<Metadata>(&json).unwrap(), &metadata);
            prop_assert_eq!(metadata.is_empty(), map.is_empty());
            for key in ["", "a", "ab", "\u{e9}", "none"] {
                prop_assert_eq!(metadata.get(key), map.get(key).map(String::as_str));
            }
        }
    }
}
