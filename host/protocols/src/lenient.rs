//! Lenient deserializers for the JSON of various SDKs: null means absent, and numbers and strings are
//! interchangeable. Source: Nacos uses Jackson, which does the same.

use crate::http::ApiError;
use muster_core::Metadata;
use muster_core::model::validate::InvalidParam;
use serde::Deserialize;
use serde::de::{Deserializer, Error, Unexpected, Visitor};
use std::fmt;

/// A number or a numeric string.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LenientNumber(pub f64);

impl LenientNumber {
    /// Converts the number to a port.
    ///
    /// # Errors
    /// Fails unless it is an integer from 0 to 65535.
    pub fn as_port(self) -> Result<u16, ApiError> {
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the result is checked below"
        )]
        let port = self.0 as u16;
        if f64::from(port) == self.0 { Ok(port) } else { Err(InvalidParam::Port.into()) }
    }
}

/// A string, or a number or boolean converted to one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LenientString(pub String);

impl<'de> Deserialize<'de> for LenientNumber {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NumberVisitor { default: None }).map(Self)
    }
}

impl<'de> Deserialize<'de> for LenientString {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(StringVisitor).map(Self)
    }
}

/// Deserializes a string. Numbers and booleans are converted, and null is empty.
pub fn text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(|LenientString(text)| text).unwrap_or_default())
}

/// Deserializes an integer. Strings are parsed, fractions are truncated, and null is 0.
pub fn whole<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    #[allow(
        clippy::cast_possible_truncation,
        reason = "the cast saturates, and ports and pages are validated afterwards"
    )]
    deserializer.deserialize_any(NumberVisitor { default: Some(0.0) }).map(|number| number as i64)
}

/// Deserializes a weight. Null is 1.
pub fn weight<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    deserializer.deserialize_any(NumberVisitor { default: Some(1.0) })
}

/// Deserializes a boolean. Null is `false`.
pub fn flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    deserializer.deserialize_any(BoolVisitor).map(Option::unwrap_or_default)
}

/// Deserializes a boolean. Null is `true`.
pub fn yes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    deserializer.deserialize_any(BoolVisitor).map(|flag| flag.unwrap_or(true))
}

/// Deserializes a string map. A null map or value is empty.
pub fn texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Metadata, D::Error> {
    #[derive(Deserialize)]
    struct LenientValue(#[serde(deserialize_with = "text")] String);
    #[derive(Deserialize)]
    struct All(#[serde(deserialize_with = "all")] Metadata);
    fn all<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Metadata, D::Error> {
        Metadata::deserialize_with(deserializer, |LenientValue(value)| Some(value))
    }
    Ok(Option::deserialize(deserializer)?.map(|All(all)| all).unwrap_or_default())
}

struct StringVisitor;

impl<'de> Visitor<'de> for StringVisitor {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<String, E> {
        Ok(text.to_owned())
    }

    fn visit_string<E: Error>(self, text: String) -> Result<String, E> {
        Ok(text)
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<String, E> {
        Ok(flag.to_string())
    }
}

struct NumberVisitor {
    /// The value of null and of a blank string. `None` rejects them.
    default: Option<f64>,
}

#[allow(clippy::cast_precision_loss, reason = "ports, pages and weights are small")]
impl Visitor<'_> for NumberVisitor {
    type Value = f64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number")
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<f64, E> {
        Ok(number as f64)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<f64, E> {
        Ok(number as f64)
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<f64, E> {
        Ok(number)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<f64, E> {
        match (text.trim(), self.default) {
            ("", Some(default)) => Ok(default),
            (number, Some(_)) => number.parse().map_err(|_| E::custom(format!("'{number}' is not a number"))),
            (number, None) => number.parse().map_err(|_| E::invalid_value(Unexpected::Str(text), &self)),
        }
    }

    fn visit_unit<E: Error>(self) -> Result<f64, E> {
        self.default.ok_or_else(|| E::invalid_type(Unexpected::Unit, &self))
    }
}

struct BoolVisitor;

impl Visitor<'_> for BoolVisitor {
    type Value = Option<bool>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("true or false")
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<Option<bool>, E> {
        Ok(Some(flag))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Option<bool>, E> {
        match text.trim().to_ascii_lowercase().as_str() {
            "" => Ok(None),
            "true" => Ok(Some(true)),
            "false" => Ok(Some(false)),
            _ => Err(E::custom(format!("'{text}' is neither true nor false"))),
        }
    }

    fn visit_unit<E: Error>(self) -> Result<Option<bool>, E> {
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Deserialize, PartialEq)]
    struct All {
        #[serde(deserialize_with = "text")]
        text: String,
        #[serde(deserialize_with = "whole")]
        whole: i64,
        #[serde(deserialize_with = "weight")]
        weight: f64,
        #[serde(deserialize_with = "flag")]
        flag: bool,
        #[serde(deserialize_with = "yes")]
        yes: bool,
        #[serde(deserialize_with = "texts")]
        texts: Metadata,
    }

    fn read(values: [&str; 6]) -> Result<All, serde_json::Error> {
        let [text, whole, weight, flag, yes, texts] = values;
        serde_json::from_str(&format!(
            r#"{{"text":{text},"whole":{whole},"weight":{weight},"flag":{flag},"yes":{yes},"texts":{texts}}}"#
        ))
    }

    #[test]
    fn nulls_are_treated_as_absent() {
        let all = read(["null"; 6]).unwrap();
        let texts = Metadata::new();
        assert_eq!(all, All { text: String::new(), whole: 0, weight: 1.0, flag: false, yes: true, texts });
    }

    #[test]
    fn numbers_and_booleans_may_be_strings() {
        let all = read(["7", "\"8080\"", "\"0.5\"", "\"True\"", "\"false\"", r#"{"a":1,"b":null}"#]).unwrap();
        let texts = Metadata::from([("a".into(), "1".into()), ("b".into(), String::new())]);
        assert_eq!(all, All { text: "7".into(), whole: 8080, weight: 0.5, flag: true, yes: false, texts });
    }

    #[test]
    fn other_types_are_rejected() {
        let good = ["\"\"", "0", "0", "false", "false", "{}"];
        read(good).unwrap();
        for (at, bad) in
            [(0, "[]"), (1, "\"x\""), (1, "{}"), (2, "true"), (3, "1"), (4, "\"maybe\""), (5, "[]")]
        {
            let mut values = good;
            values[at] = bad;
            assert!(read(values).is_err(), "{at} {bad}");
        }
    }

    #[test]
    fn numbers_and_strings_are_interchangeable() {
        assert_eq!(
            serde_json::from_str::<Vec<LenientNumber>>(r#"[1, "2", 2.5]"#).unwrap(),
            [1.0, 2.0, 2.5].map(LenientNumber)
        );
        let text: Vec<LenientString> = serde_json::from_str(r#"[1, "2", true]"#).unwrap();
        assert_eq!(text, ["1", "2", "true"].map(|text| LenientString(text.into())));
        assert!(serde_json::from_str::<LenientNumber>("\"ten\"").is_err());
    }

    #[test]
    fn n044_a_port_is_a_whole_number_in_range() {
        for bad in [-1.0, 65_536.0, 80.5, f64::NAN] {
            assert!(LenientNumber(bad).as_port().is_err(), "{bad}");
        }
        assert_eq!(LenientNumber(65_535.0).as_port(), Ok(65_535));
    }
}
