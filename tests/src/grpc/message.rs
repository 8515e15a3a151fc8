//! Wire messages: a protobuf payload around a JSON body.

use prost::Message as _;
use serde_json::Value;
use std::collections::HashMap;
use std::fmt;

/// `Payload` of the protocol. Source: `nacos_grpc_service.proto`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Payload {
    /// Message type and headers.
    #[prost(message, optional, tag = "2")]
    pub metadata: Option<Metadata>,
    /// The body, which holds JSON instead of a protobuf message.
    #[prost(message, optional, tag = "3")]
    pub body: Option<Any>,
}

/// `Metadata` of the protocol.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Metadata {
    /// Simple class name.
    #[prost(string, tag = "3")]
    pub kind: String,
    /// Request headers.
    #[prost(map = "string, string", tag = "7")]
    pub headers: HashMap<String, String>,
    /// Address that the client reports.
    #[prost(string, tag = "8")]
    pub client_ip: String,
}

/// `google.protobuf.Any`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Any {
    /// Empty.
    #[prost(string, tag = "1")]
    pub type_url: String,
    /// The JSON.
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
}

impl Payload {
    /// Builds a payload as the SDKs do.
    pub fn new(kind: &str, body: &str) -> Self {
        let metadata = Metadata { kind: kind.into(), ..Metadata::default() };
        let body = Any { type_url: String::new(), value: body.into() };
        Self { metadata: Some(metadata), body: Some(body) }
    }

    /// Adds a header, such as an access token.
    #[must_use]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        if let Some(metadata) = &mut self.metadata {
            metadata.headers.insert(name.into(), value.into());
        }
        self
    }
}

/// A response or stream message from the server.
#[derive(Clone, PartialEq)]
pub struct Message {
    /// Type name.
    pub kind: String,
    /// Raw body.
    pub text: String,
    /// Parsed body.
    pub json: Value,
    /// Size of the payload as it was sent.
    pub wire_bytes: usize,
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.text)
    }
}

impl Message {
    pub(super) fn read(bytes: &[u8]) -> Self {
        let payload = Payload::decode(bytes).expect("a Payload");
        let value = payload.body.map(|body| body.value).unwrap_or_default();
        let text = String::from_utf8(value).expect("UTF-8");
        let json: Value = serde_json::from_str(&text).expect("JSON");
        assert!(!contains_null(&json), "N024: a null in {text}");
        Self {
            kind: payload.metadata.map(|metadata| metadata.kind).unwrap_or_default(),
            text,
            json,
            wire_bytes: bytes.len(),
        }
    }

    /// `ip:port=healthy` of each host of its service, sorted.
    pub fn hosts(&self) -> Vec<String> {
        crate::udp::hosts(&self.json["serviceInfo"])
    }

    /// Asserts the type and success, and returns the body.
    #[track_caller]
    pub fn ok(&self, kind: &str) -> &Value {
        assert_eq!(self.kind, kind, "{}", self.text);
        assert_eq!(
            (&self.json["resultCode"], &self.json["errorCode"]),
            (&200.into(), &0.into()),
            "{}",
            self.text
        );
        assert_eq!(self.json["success"], true, "{}", self.text);
        &self.json
    }

    /// Asserts the type and error codes, and returns the error message.
    #[track_caller]
    pub fn fails(&self, kind: &str, result: i64, error: i64) -> &str {
        assert_eq!(self.kind, kind, "{}", self.text);
        assert_eq!(self.json["resultCode"], result, "{}", self.text);
        assert_eq!(self.json["errorCode"], error, "{}", self.text);
        assert_eq!(self.json["success"], false, "{}", self.text);
        self.json["message"].as_str().unwrap_or_default()
    }
}

fn contains_null(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(all) => all.iter().any(contains_null),
        Value::Object(all) => all.values().any(contains_null),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_nulls_are_detected() {
        assert!(contains_null(&serde_json::json!({"a": [{"b": null}]})));
        assert!(!contains_null(&serde_json::json!({"a": [{"b": 0}]})));
    }
}
