//! The gRPC payload: a type name, headers and a JSON body.
//!
//! Source: Nacos `nacos_grpc_service.proto`.

use bytes::Bytes;
use prost::encoding::{encode_varint, encoded_len_varint};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::HashMap;

/// Maximum payload of an HTTP/2 frame that every client accepts. Source: RFC 9113, section 4.2.
///
/// A message that fits is sent as one frame, because Hyperf and Nacos's nginx module cannot join frames.
pub(super) const MAX_FRAME_BYTES: usize = 16 << 10;

/// Length of the message prefix: a compression flag and a length.
pub(super) const PREFIX_LEN: usize = 5;

/// `Payload` of the protocol.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Payload {
    /// The body's type and the headers.
    #[prost(message, optional, tag = "2")]
    pub metadata: Option<Metadata>,
    /// The body.
    #[prost(message, optional, tag = "3")]
    pub body: Option<Any>,
}

/// `Metadata` of the protocol.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Metadata {
    /// Simple class name of the body, such as `InstanceRequest`.
    #[prost(string, tag = "3")]
    pub r#type: String,
    /// Request headers, such as tokens and the application name.
    #[prost(map = "string, string", tag = "7")]
    pub headers: HashMap<String, String>,
    /// The address that the client reports for itself.
    #[prost(string, tag = "8")]
    pub client_ip: String,
}

/// `google.protobuf.Any`, with JSON inside and no type URL.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Any {
    /// Always empty.
    #[prost(string, tag = "1")]
    pub type_url: String,
    /// UTF-8 JSON
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

impl Payload {
    /// Creates a server payload, which has only a type and a body.
    pub fn new(kind: &str, body: impl Into<Bytes>) -> Self {
        let metadata = Metadata { r#type: kind.to_owned(), ..Metadata::default() };
        let body = Any { type_url: String::new(), value: body.into() };
        Self { metadata: Some(metadata), body: Some(body) }
    }

    /// Creates a payload with `body` serialized as JSON.
    pub fn json<T: Serialize>(kind: &str, body: &T) -> Self {
        // Bodies are our own structs of strings, numbers and lists, so serialization cannot fail.
        Self::new(kind, serde_json::to_vec(body).unwrap_or_default())
    }

    /// Encodes a server payload with its message prefix.
    pub(super) fn framed(&self) -> Bytes {
        let value = self.body.as_ref().map_or(&[][..], |body| &body.value);
        let mut message = encode_prefix(self.kind(), value.len(), value.len());
        message.extend_from_slice(value);
        message.into()
    }

    /// Returns the type name, or an empty string.
    pub fn kind(&self) -> &str {
        self.metadata.as_ref().map_or("", |metadata| &metadata.r#type)
    }

    /// Returns a header, ignoring the case of its name.
    pub fn header(&self, name: &str) -> Option<&str> {
        let headers = &self.metadata.as_ref()?.headers;
        headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// Deserializes the body.
    ///
    /// # Errors
    /// Fails on invalid JSON, and on an array, which serde would read as positional fields.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        let json = self.body.as_ref().map_or(&b"{}"[..], |body| &body.value);
        if json.trim_ascii_start().first() == Some(&b'[') {
            return Err(serde::de::Error::custom("invalid type: sequence, expected an object"));
        }
        // Validating UTF-8 once is faster than per string.
        match std::str::from_utf8(json) {
            Ok(text) => serde_json::from_str(text),
            Err(_) => {
                serde_json::from_slice(json).map_err(|_| serde::de::Error::custom("it is not UTF-8 text"))
            }
        }
    }
}

/// Encodes a server request from the fields of the object `rest`, adding the mandatory `headers`, `requestId`
/// and `module` (N228).
pub fn encode_server_request(kind: &str, module: &str, id: u64, rest: &impl Serialize) -> Bytes {
    let json = serde_json::to_string(rest).unwrap_or_default();
    let fields = json.strip_prefix('{').and_then(|json| json.strip_suffix('}')).unwrap_or_default();
    let comma = if fields.is_empty() { "" } else { "," };
    let head = r#"{"headers":{},"requestId":""#;
    let body = [head, &id.to_string(), "\"", comma, fields, r#","module":""#, module, "\"}"];
    let length = body.iter().map(|piece| piece.len()).sum();
    let mut message = encode_prefix(kind, length, length);
    body.iter().for_each(|piece| message.extend_from_slice(piece.as_bytes()));
    message.into()
}

/// Encodes everything that precedes a body of `length` bytes in a framed payload, and reserves
/// `extra_capacity` further bytes.
pub(super) fn encode_prefix(kind: &str, length: usize, extra_capacity: usize) -> Vec<u8> {
    let field = |length: usize| 1 + encoded_len_varint(length as u64) + length;
    let metadata = field(kind.len());
    let body = field(length);
    let total = field(metadata) + field(body);
    let mut out = Vec::with_capacity(PREFIX_LEN + total - length + extra_capacity);
    out.push(0);
    // The prefix cannot express more, and no list that fits into memory is that long.
    out.extend_from_slice(&u32::try_from(total).unwrap_or(u32::MAX).to_be_bytes());
    let mut tag = |tag: u8, length: usize, content: &str| {
        out.push(tag);
        encode_varint(length as u64, &mut out);
        out.extend_from_slice(content.as_bytes());
    };
    // Protobuf fields: metadata (2) containing type (3), and body (3) containing value (2).
    tag(0x12, metadata, "");
    tag(0x1a, kind.len(), kind);
    tag(0x1a, body, "");
    tag(0x12, length, "");
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;

    /// The worked example of the specification.
    const SERVER_CHECK: [u8; 60] = [
        0x12, 0x14, 0x1a, 0x12, 0x53, 0x65, 0x72, 0x76, 0x65, 0x72, 0x43, 0x68, 0x65, 0x63, 0x6b, 0x52, 0x65,
        0x71, 0x75, 0x65, 0x73, 0x74, 0x1a, 0x24, 0x12, 0x22, 0x7b, 0x22, 0x68, 0x65, 0x61, 0x64, 0x65, 0x72,
        0x73, 0x22, 0x3a, 0x7b, 0x7d, 0x2c, 0x22, 0x6d, 0x6f, 0x64, 0x75, 0x6c, 0x65, 0x22, 0x3a, 0x22, 0x69,
        0x6e, 0x74, 0x65, 0x72, 0x6e, 0x61, 0x6c, 0x22, 0x7d,
    ];

    #[test]
    fn n203_n205_the_documented_bytes_decode_and_encode() {
        let payload = <Payload as Message>::decode(&SERVER_CHECK[..]).unwrap();
        assert_eq!(payload.kind(), "ServerCheckRequest");
        assert_eq!(payload.body.as_ref().unwrap().value, &br#"{"headers":{},"module":"internal"}"#[..]);
        assert_eq!(payload.encode_to_vec(), SERVER_CHECK);
    }

    #[test]
    fn non_utf8_body_is_reported_as_such() {
        let decode = |body: &'static [u8]| Payload::new("T", body).decode::<serde_json::Value>();
        let error = decode(b"{\"owner\":\"\xD5\xC5\"}").unwrap_err().to_string();
        assert_eq!(error, "it is not UTF-8 text");
        assert!(decode(b"{").unwrap_err().is_eof());
    }

    #[test]
    fn n203_frames_match_the_protobuf_encoding() {
        for length in [1, 2, 100, 127, 128, 10_000, 20_000, 3_000_000] {
            let payload = Payload::new("NotifySubscriberRequest", vec![b'x'; length]);
            let framed = payload.framed();
            assert_eq!(
                framed[..5],
                [&[0], &u32::try_from(framed.len() - 5).unwrap().to_be_bytes()[..]].concat()
            );
            assert_eq!(framed[5..], payload.encode_to_vec());
            assert_eq!(framed.len(), encode_prefix("NotifySubscriberRequest", length, 0).len() + length);
        }
    }

    #[test]
    fn n204_metadata_uses_its_documented_field_numbers() {
        let headers = HashMap::from([("a".to_owned(), "b".to_owned())]);
        let metadata = Metadata { r#type: "T".into(), headers, client_ip: "1.1.1.1".into() };
        let bytes = metadata.encode_to_vec();
        assert_eq!(bytes, b"\x1a\x01T\x3a\x06\x0a\x01a\x12\x01b\x42\x071.1.1.1");
    }
}
