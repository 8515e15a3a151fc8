//! Lenient JSON scalars for old clients, which mix up numbers and strings.

use super::error::ApiError;
use muster_core::validate::InvalidParam;
use serde::de::{Deserialize, Deserializer, Error, Unexpected, Visitor};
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

struct NumberVisitor;

impl Visitor<'_> for NumberVisitor {
    type Value = LenientNumber;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number")
    }

    #[allow(clippy::cast_precision_loss, reason = "ports and weights are small")]
    fn visit_u64<E: Error>(self, value: u64) -> Result<LenientNumber, E> {
        Ok(LenientNumber(value as f64))
    }

    #[allow(clippy::cast_precision_loss, reason = "ports and weights are small")]
    fn visit_i64<E: Error>(self, value: i64) -> Result<LenientNumber, E> {
        Ok(LenientNumber(value as f64))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<LenientNumber, E> {
        Ok(LenientNumber(value))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<LenientNumber, E> {
        let number = value.trim().parse();
        number.map(LenientNumber).map_err(|_| E::invalid_value(Unexpected::Str(value), &self))
    }
}

impl<'de> Deserialize<'de> for LenientNumber {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NumberVisitor)
    }
}

struct TextVisitor;

impl Visitor<'_> for TextVisitor {
    type Value = LenientString;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<LenientString, E> {
        Ok(LenientString(value.to_string()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<LenientString, E> {
        Ok(LenientString(value.to_string()))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<LenientString, E> {
        Ok(LenientString(value.to_string()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<LenientString, E> {
        Ok(LenientString(value.to_string()))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<LenientString, E> {
        Ok(LenientString(value.to_owned()))
    }
}

impl<'de> Deserialize<'de> for LenientString {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TextVisitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
