//! Nacos gRPC messages as the Java SDK 2.x sends them. Field numbers are those of `nacos_grpc_service.proto`.

use super::wire::framed;
use crate::requests::address;
use bytes::Bytes;
use prost::Message;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::fmt::Display;

#[derive(Message)]
pub(crate) struct Payload {
    #[prost(message, required, tag = "2")]
    metadata: Metadata,
    #[prost(message, required, tag = "3")]
    body: Any,
}

#[derive(Message)]
struct Metadata {
    #[prost(string, tag = "3")]
    kind: String,
    #[prost(map = "string, string", tag = "7")]
    headers: HashMap<String, String>,
    #[prost(string, tag = "8")]
    client_ip: String,
}

/// `google.protobuf.Any` with JSON as its value.
#[derive(Message)]
struct Any {
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

impl Payload {
    /// Returns the name of the message type.
    pub(crate) fn kind(&self) -> &str {
        &self.metadata.kind
    }

    pub(crate) fn json(&self) -> &[u8] {
        &self.body.value
    }

    pub(crate) fn contains(&self, text: &str) -> bool {
        memchr::memmem::find(self.json(), text.as_bytes()).is_some()
    }

    /// Returns the acknowledgement of this push, or `None` if it has no request id.
    pub(crate) fn acknowledgement(&self) -> Option<Bytes> {
        Some(acknowledge(&self.kind().replace("Request", "Response"), request_id(self.json())?))
    }
}

/// Returns the first request id in `text`.
pub(crate) fn request_id(text: &[u8]) -> Option<&str> {
    const KEY: &[u8] = br#""requestId":""#;
    let rest = &text[memchr::memmem::find(text, KEY)? + KEY.len()..];
    std::str::from_utf8(&rest[..memchr::memchr(b'"', rest)?]).ok()
}

/// Returns the response of type `kind` to the server's request `id`.
pub(crate) fn acknowledge(kind: &str, id: &str) -> Bytes {
    encode(kind, &format_args!(r#"{{"resultCode":200,"errorCode":0,"requestId":"{id}","success":true}}"#))
}

pub(crate) fn encode(kind: &str, body: &impl Display) -> Bytes {
    let headers = HashMap::from([("app".into(), "unknown".into()), ("charset".into(), "UTF-8".into())]);
    let metadata = Metadata { kind: kind.into(), headers, client_ip: "127.0.0.1".into() };
    framed(&Payload { metadata, body: Any { value: body.to_string().into() } })
}

/// The first message of a connection's stream.
pub(super) fn setup() -> Bytes {
    let body = json!({
        "headers": {}, "module": "internal", "clientVersion": "Nacos-Java-Client:v2.5.1", "tenant": "",
        "labels": {"source": "sdk", "module": "naming", "AppName": "bench"}, "abilityTable": {},
    });
    encode("ConnectionSetupRequest", &body)
}

/// The keep-alive of an idle client.
pub(crate) fn health_check() -> Bytes {
    encode("HealthCheckRequest", &json!({"headers": {}, "module": "internal"}))
}

fn naming(kind: &str, service: &str, mut body: Value) -> Bytes {
    let common = [("module", "naming"), ("namespace", "public"), ("groupName", "DEFAULT_GROUP")];
    for (key, value) in common.into_iter().chain([("serviceName", service)]) {
        body[key] = value.into();
    }
    body["headers"] = json!({});
    encode(kind, &body)
}

pub(crate) fn query(service: &str) -> Bytes {
    naming("ServiceQueryRequest", service, json!({"cluster": "", "healthyOnly": false, "udpPort": 0}))
}

pub(crate) fn subscribe(service: &str) -> Bytes {
    naming("SubscribeServiceRequest", service, json!({"subscribe": true, "clusters": ""}))
}

/// In the metadata of the instances that register over gRPC, and of no others.
pub(crate) const INSTANCE_VERSION: &str = "2.5.1-grpc";

pub(crate) fn register(service: &str, index: usize) -> Bytes {
    register_at(service, &address(index))
}

pub(crate) fn register_at(service: &str, ip: &str) -> Bytes {
    register_with(service, ip, 8080, &json!({"version": INSTANCE_VERSION, "zone": "az-1"}))
}

pub(crate) fn register_with(service: &str, ip: &str, port: u16, metadata: &Value) -> Bytes {
    let instance = json!({
        "ip": ip, "port": port, "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true,
        "clusterName": "DEFAULT", "metadata": metadata,
    });
    naming("InstanceRequest", service, json!({"type": "registerInstance", "instance": instance}))
}

pub(crate) fn read_config(data_id: &str) -> Bytes {
    let body = json!({"headers": {}, "module": "config", "dataId": data_id, "group": "G", "tenant": ""});
    encode("ConfigQueryRequest", &body)
}

pub(crate) fn publish(data_id: &str, content: &str) -> Bytes {
    let body = json!({"headers": {}, "module": "config", "dataId": data_id, "group": "G", "tenant": "", "content": content});
    encode("ConfigPublishRequest", &body)
}

/// Listens to a configuration that does not exist yet.
pub(crate) fn listen(data_id: &str) -> Bytes {
    let contexts = json!([{"dataId": data_id, "group": "G", "tenant": "", "md5": ""}]);
    let body = json!({"headers": {}, "module": "config", "listen": true, "configListenContexts": contexts});
    encode("ConfigBatchListenRequest", &body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acknowledgement_repeats_the_request_id() {
        let decode = |frame: Bytes| Payload::decode(frame.slice(5..)).unwrap();
        let push = decode(encode("NotifySubscriberRequest", &json!({"requestId": "12"})));
        let ack = decode(push.acknowledgement().unwrap());
        assert_eq!(ack.kind(), "NotifySubscriberResponse");
        assert!(ack.contains(r#""requestId":"12""#));
        assert_eq!(decode(setup()).acknowledgement(), None);
    }
}
