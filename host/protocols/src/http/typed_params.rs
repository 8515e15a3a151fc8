//! Deserializes the parameters of a request, with the rules and messages of [`Params`].
//!
//! A blank parameter counts as absent. A struct that is flattened may have only text and enums, because serde
//! reads its fields before it knows their types.

use super::error::ApiError;
use super::params::{BoolSyntax, Params};
use muster_api::common::Verbatim;
use muster_core::base::ids::trimmed;
use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, IntoDeserializer, Visitor};
use std::collections::BTreeMap;
use std::fmt;

impl Params<'_> {
    /// Reads the parameters as a `T`, and ignores those that it lacks.
    ///
    /// # Errors
    /// Returns 400 if one is missing or invalid.
    pub fn deserialize<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        T::deserialize(MapDeserializer::new(self.by_name().into_iter())).map_err(|Error(error)| error)
    }

    fn by_name(&self) -> Vec<(&str, Parameter<'_>)> {
        let mut values = BTreeMap::<_, Vec<_>>::new();
        for (name, value) in self.raw_pairs() {
            values.entry(name).or_default().push(value);
        }
        let parameters = values.into_iter().map(|(name, values)| (name, Parameter { name, values }));
        parameters.filter(|(_, parameter)| !parameter.text().is_empty()).collect()
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{}", .0.text())]
struct Error(ApiError);

impl de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(ApiError::illegal(message.to_string()))
    }

    fn missing_field(name: &'static str) -> Self {
        Self(ApiError::missing(name))
    }

    fn unknown_variant(value: &str, expected: &'static [&'static str]) -> Self {
        Self::custom(format_args!("'{value}' is not one of {}", expected.join(", ")))
    }
}

/// The values of one name. Only a list uses more than the first.
struct Parameter<'a> {
    name: &'a str,
    values: Vec<&'a str>,
}

impl<'a> Parameter<'a> {
    fn raw(&self) -> &'a str {
        self.values.first().copied().unwrap_or_default()
    }

    fn text(&self) -> &'a str {
        trimmed(self.raw())
    }
}

impl IntoDeserializer<'_, Error> for Parameter<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! numbers {
    ($($method:ident => $visit:ident),*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.text().parse().map_err(|_| Error(ApiError::not_a_number(self.text())))?)
        }
    )*};
}

impl<'de> de::Deserializer<'de> for Parameter<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(self.text())
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(BoolSyntax::Strict.parse(self.text()).map_err(Error)?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let items = self.values.iter().map(|value| Self { name: self.name, values: vec![*value] });
        visitor.visit_seq(SeqDeserializer::new(items.filter(|item| !item.text().is_empty())))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &str, visitor: V) -> Result<V::Value, Error> {
        if name == Verbatim::NAME {
            return visitor.visit_newtype_struct(self.raw().into_deserializer());
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        let named =
            |error: Error| de::Error::custom(format_args!("Param '{}' is invalid: {error}", self.name));
        visitor.visit_enum(self.text().into_deserializer()).map_err(named)
    }

    numbers! {
        deserialize_u8 => visit_u8, deserialize_u16 => visit_u16, deserialize_u32 => visit_u32,
        deserialize_u64 => visit_u64, deserialize_i32 => visit_i32, deserialize_i64 => visit_i64,
        deserialize_f32 => visit_f32, deserialize_f64 => visit_f64
    }

    serde::forward_to_deserialize_any! {
        i8 i16 char str string bytes byte_buf unit unit_struct tuple tuple_struct
        map struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_api::common::ServiceParams;
    use serde::{Deserialize, Serialize};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    enum Stage {
        Next,
        Active,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Request {
        #[serde(flatten)]
        service: ServiceParams,
        port: Option<u16>,
        #[serde(default)]
        force: bool,
        to: Option<Stage>,
        #[serde(default)]
        tag: Vec<String>,
        password: Option<Verbatim>,
    }

    fn read(query: &str) -> Result<Request, String> {
        Params::parse(Some(query), b"").unwrap().deserialize().map_err(|error| error.text().into())
    }

    #[test]
    fn a_request_survives_the_round_trip() {
        let request = Request {
            service: ServiceParams { service_name: "007".into(), ..ServiceParams::default() },
            port: Some(80),
            force: true,
            to: Some(Stage::Next),
            tag: vec!["a,b".into(), "订单".into()],
            password: Some(Verbatim(" p ".into())),
        };
        let params: Params<'_> = muster_api::form::parameters(&request).unwrap().into_iter().collect();
        assert_eq!(params.deserialize(), Ok(request));
    }

    #[test]
    fn the_first_value_counts_and_a_blank_one_is_absent() {
        let request = read("serviceName=+a+&serviceName=b&groupName=&port=+&force=ON&other=1").unwrap();
        assert_eq!((&*request.service.service_name, request.service.group_name), ("a", None));
        assert_eq!((request.port, request.force), (None, true));
    }

    #[test]
    fn errors_name_the_cause() {
        for (query, message) in [
            ("serviceName=+", "Param 'serviceName' is required."),
            ("serviceName=a&port=70000", "For input string: \"70000\""),
            ("serviceName=a&force=maybe", "Invalid boolean value [maybe]"),
            ("serviceName=a&to=last", "Param 'to' is invalid: 'last' is not one of next, active"),
        ] {
            assert_eq!(read(query).unwrap_err(), message);
        }
    }
}
