//! Parses client JSON as leniently as Nacos does, without building a tree.

use serde::de::value::MapDeserializer;
use serde::de::{Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, forward_to_deserialize_any};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

/// Parses an object into a struct. The last duplicate key wins, because the 3.x Java SDKs write a selector's
/// `type` twice.
pub(crate) fn object<'a, T: Deserialize<'a>>(text: &'a str) -> serde_json::Result<T> {
    T::deserialize(ObjectDeserializer(text))
}

/// Returns the first `limit` elements of an array, unparsed, and the total count.
pub(crate) fn elements(text: &str, limit: usize) -> serde_json::Result<(Vec<&RawValue>, usize)> {
    let mut json = serde_json::Deserializer::from_str(text);
    let elements = json.deserialize_seq(ElementsVisitor { limit })?;
    json.end().map(|()| elements)
}

struct ObjectDeserializer<'a>(&'a str);

impl<'de> Deserializer<'de> for ObjectDeserializer<'de> {
    type Error = serde_json::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> serde_json::Result<V::Value> {
        let mut json = serde_json::Deserializer::from_str(self.0);
        let values = json.deserialize_map(LastValuesVisitor(fields))?;
        json.end()?;
        visitor.visit_map(MapDeserializer::new(values.into_iter()))
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> serde_json::Result<V::Value> {
        Err(serde_json::Error::custom("only a struct can be read from an object"))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

/// Collects the last value of each of these keys, and skips all others.
struct LastValuesVisitor(&'static [&'static str]);

impl<'de> Visitor<'de> for LastValuesVisitor {
    type Value = BTreeMap<&'static str, &'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        #[derive(Deserialize)]
        #[serde(transparent)]
        struct Key<'a>(#[serde(borrow)] Cow<'a, str>);
        let mut values = BTreeMap::new();
        while let Some((Key(key), value)) = map.next_entry()? {
            values.extend(self.0.iter().find(|field| **field == key).map(|field| (*field, value)));
        }
        Ok(values)
    }
}

struct ElementsVisitor {
    limit: usize,
}

impl<'de> Visitor<'de> for ElementsVisitor {
    type Value = (Vec<&'de RawValue>, usize);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Self::Value, A::Error> {
        let mut first = Vec::new();
        while first.len() < self.limit {
            let Some(element) = array.next_element()? else {
                let count = first.len();
                return Ok((first, count));
            };
            first.push(element);
        }
        let mut count = first.len();
        while array.next_element::<IgnoredAny>()?.is_some() {
            count += 1;
        }
        Ok((first, count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Deserialize, PartialEq)]
    struct Pair {
        a: u8,
        b: Option<String>,
    }

    #[test]
    fn last_duplicate_key_wins() {
        let read = object::<Pair>(r#" {"a":"x","other":[{}],"b":"x","\u0061":2,"b":null} "#);
        assert_eq!(read.unwrap(), Pair { a: 2, b: None });
        for bad in ["[1]", "{}", r#"{"a":1} x"#, r#"{"a":1,"a":"x"}"#] {
            assert!(object::<Pair>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn elements_beyond_the_limit_are_only_counted() {
        let read = |text, limit| elements(text, limit).map(|(first, count)| (first.len(), count)).ok();
        assert_eq!([1, 3, 4].map(|limit| read("[1,{},[2]]", limit)), [(1, 3), (3, 3), (3, 3)].map(Some));
        assert_eq!([read("{}", 1), read("[1,2", 1), read("[1] 2", 1)], [None; 3]);
    }
}
