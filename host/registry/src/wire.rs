//! JSON encoding of ServiceInfo and instances, for responses and pushes.
//!
//! The hosts are encoded once per snapshot and shared. The small head is written for every response, because
//! clients drop a list whose `lastRefTime` is older than the one they hold.

use bytes::Bytes;
use muster_core::model::instance::{KEY_ID_GENERATOR, Metadata};
use muster_core::{Listed, Millis, ServiceKey};
use serde::{Serialize, Serializer};
use std::ops::Range;

/// Source: Nacos `Constants.DEFAULT_INSTANCE_ID_GENERATOR`.
const DEFAULT_ID_GENERATOR: &str = "simple";

/// The JSON keys of a ServiceInfo and its hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum KeySet {
    /// Those of Nacos 1, 2 and 3 together. SDKs ignore the keys that they do not know.
    AllVersions,
    /// Those of Nacos 2, for clients that reject any other.
    Nacos2,
}

/// [`NacosInstance`](muster_api::naming::NacosInstance), borrowed from the instance.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Host<'a> {
    instance_id: String,
    ip: &'a str,
    port: u16,
    weight: f64,
    healthy: bool,
    enabled: bool,
    ephemeral: bool,
    cluster_name: &'a str,
    service_name: &'a str,
    metadata: &'a Metadata,
    instance_heart_beat_interval: Millis,
    instance_heart_beat_time_out: Millis,
    ip_delete_timeout: Millis,
    #[serde(skip_serializing_if = "Option::is_none")]
    instance_id_generator: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    valid: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    marked: Option<bool>,
}

impl<'a> Host<'a> {
    pub(crate) fn new(instance: &'a Listed, service: &'a ServiceKey, all_healthy: bool) -> Self {
        let healthy = instance.is_shown_healthy(all_healthy);
        Self {
            instance_id: instance.instance_id(service),
            ip: &instance.ip,
            port: instance.port,
            weight: instance.weight,
            healthy,
            enabled: instance.enabled,
            ephemeral: instance.ephemeral,
            cluster_name: &instance.cluster,
            service_name: service.as_grouped(),
            metadata: &instance.metadata,
            instance_heart_beat_interval: instance.beat_interval(),
            instance_heart_beat_time_out: instance.beat_timeout(),
            ip_delete_timeout: instance.delete_timeout(),
            instance_id_generator: generator(&instance.metadata),
            valid: Some(healthy),
            marked: Some(false),
        }
    }

    fn with_keys(self, keys: KeySet) -> Self {
        match keys {
            KeySet::AllVersions => self,
            KeySet::Nacos2 => Self { valid: None, marked: None, ..self },
        }
    }
}

fn generator(metadata: &Metadata) -> Option<&str> {
    if metadata.is_empty() {
        return Some(DEFAULT_ID_GENERATOR);
    }
    metadata.get(KEY_ID_GENERATOR)
}

/// Instances of one service as a JSON array.
pub struct Hosts<'a> {
    /// The service.
    pub service: &'a ServiceKey,
    /// The instances, in the order they are written.
    pub instances: &'a [Listed],
    /// Whether the protection threshold was reached; see [`Listed::is_shown_healthy`].
    pub all_healthy: bool,
}

impl Serialize for Hosts<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let hosts = self.instances.iter().map(|instance| Host::new(instance, self.service, self.all_healthy));
        serializer.collect_seq(hosts)
    }
}

/// Encodes `[…]}`: the hosts and the closing brace of the ServiceInfo.
pub fn hosts(service: &ServiceKey, instances: &[Listed], all_healthy: bool, keys: KeySet) -> Bytes {
    let mut encoded = Vec::with_capacity(64 + instances.len() * 420);
    let hosts = instances.iter().map(|instance| Host::new(instance, service, all_healthy).with_keys(keys));
    if serde_json::Serializer::new(&mut encoded).collect_seq(hosts).is_err() {
        // Encoding cannot fail, but a partial list must never be sent.
        return no_hosts();
    }
    encoded.push(b'}');
    // Lists are cached, and a buffer that has outgrown the estimate may be half empty.
    let is_oversized = encoded.capacity() > encoded.len() + encoded.len() / 4;
    if is_oversized { Bytes::copy_from_slice(&encoded) } else { encoded.into() }
}

/// `[]}`
pub fn no_hosts() -> Bytes {
    Bytes::from_static(b"[]}")
}

/// The fields of a ServiceInfo other than its hosts.
pub struct ServiceInfoHead<'a> {
    /// The service.
    pub service: &'a ServiceKey,
    /// The requested service clusters.
    pub clusters: &'a str,
    /// The time for which a client may cache the list, in milliseconds.
    pub cache_millis: u64,
    /// Time of this reply.
    pub last_ref_time: Millis,
    /// Whether the protection threshold was reached.
    pub protected: bool,
}

impl ServiceInfoHead<'_> {
    /// Writes `{"name":…,"hosts":`, to be followed by [`hosts`]. UDP pushes omit `groupName`.
    pub fn write(&self, with_group: bool, out: &mut Vec<u8>) {
        self.write_named(self.service.as_grouped(), with_group, KeySet::AllVersions, out);
    }

    /// Like [`ServiceInfoHead::write`], with the bare name that gRPC clients expect (N022).
    /// Returns the position of the digits of `lastRefTime` in `out`.
    pub fn write_bare(&self, keys: KeySet, out: &mut Vec<u8>) -> Range<usize> {
        self.write_named(self.service.name(), true, keys, out)
    }

    /// Written by hand, because this is most of the cost of a query.
    fn write_named(&self, name: &str, with_group: bool, keys: KeySet, out: &mut Vec<u8>) -> Range<usize> {
        text(out, b"{\"name\":", name);
        if with_group {
            text(out, b",\"groupName\":", self.service.group());
        }
        text(out, b",\"clusters\":", self.clusters);
        field(out, b",\"cacheMillis\":", &self.cache_millis);
        out.extend_from_slice(b",\"lastRefTime\":");
        let start = out.len();
        field(out, b"", &self.last_ref_time);
        let time = start..out.len();
        out.extend_from_slice(b",\"checksum\":\"\",\"allIPs\":false,\"valid\":true");
        field(out, b",\"reachProtectionThreshold\":", &self.protected);
        if keys == KeySet::AllVersions {
            text(out, b",\"allIps\":false,\"dom\":", self.service.as_grouped());
        }
        out.extend_from_slice(b",\"hosts\":");
        time
    }
}

/// Encodes the response to a heartbeat by hand, because serde would scan the keys for escapes each time.
pub(crate) fn beat(interval: Millis, code: u32, is_light_enabled: bool) -> Vec<u8> {
    let mut out = Vec::with_capacity(64);
    field(&mut out, b"{\"clientBeatInterval\":", &interval);
    field(&mut out, b",\"code\":", &code);
    field(&mut out, b",\"lightBeatEnabled\":", &is_light_enabled);
    out.push(b'}');
    out
}

/// Writes a string field. Names rarely need escaping, which a branchless scan detects.
#[inline(always)]
fn text(out: &mut Vec<u8>, key: &[u8], value: &str) {
    if value.bytes().fold(false, |found, byte| found | (byte < b' ') | (byte == b'"') | (byte == b'\\')) {
        return field(out, key, value);
    }
    out.extend_from_slice(key);
    out.push(b'"');
    out.extend_from_slice(value.as_bytes());
    out.push(b'"');
}

/// Writes a pre-encoded key and a value.
#[inline(always)] // Lets the compiler copy a key of known length without a call.
fn field<T: Serialize + ?Sized>(out: &mut Vec<u8>, key: &[u8], value: &T) {
    out.extend_from_slice(key);
    let start = out.len();
    if serde_json::to_writer(&mut *out, value).is_err() {
        // Encoding cannot fail, but keep the output valid anyway.
        out.truncate(start);
        out.extend_from_slice(b"null");
    }
}

/// Returns the key under which the pushes of a service replace each other on a connection.
pub(crate) fn push_key(service: &ServiceKey) -> muster_protocols::grpc::PushKey {
    format!("{}@@{}", service.namespace(), service.grouped()).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::Instance;
    use serde_json::{Value, json};

    fn encoded(instance: Instance, all_healthy: bool) -> Value {
        let service = ServiceKey::new("", "", "orders");
        let mut text = Vec::new();
        let head = ServiceInfoHead {
            service: &service,
            clusters: "",
            cache_millis: 10_000,
            last_ref_time: Millis(1_700_000_000_000),
            protected: all_healthy,
        };
        head.write(true, &mut text);
        text.extend_from_slice(&hosts(&service, &[Listed::from(instance)], all_healthy, KeySet::AllVersions));
        serde_json::from_slice(&text).unwrap()
    }

    #[test]
    fn strings_are_escaped_like_serde_json() {
        for name in ('\0'..'\u{100}').map(|letter| format!("a{letter}b")) {
            let mut out = Vec::new();
            text(&mut out, b"", &name);
            assert_eq!(out, serde_json::to_vec(&name).unwrap());
        }
    }

    #[test]
    fn n012_n013_n014_n015_n017_n018_n020_a_list_has_every_field_and_no_null() {
        let actual = encoded(Instance::new("10.0.0.5", 8080), false);
        let expected = json!({
            "name": "DEFAULT_GROUP@@orders", "dom": "DEFAULT_GROUP@@orders", "groupName": "DEFAULT_GROUP",
            "clusters": "", "cacheMillis": 10000, "lastRefTime": 1_700_000_000_000_u64, "checksum": "",
            "allIPs": false, "allIps": false, "reachProtectionThreshold": false, "valid": true,
            "hosts": [{
                "instanceId": "10.0.0.5#8080#DEFAULT#DEFAULT_GROUP@@orders", "ip": "10.0.0.5", "port": 8080,
                "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true, "clusterName": "DEFAULT",
                "serviceName": "DEFAULT_GROUP@@orders", "metadata": {}, "instanceHeartBeatInterval": 5000,
                "instanceHeartBeatTimeOut": 15000, "ipDeleteTimeout": 30000,
                "instanceIdGenerator": "simple", "valid": true, "marked": false,
            }],
        });
        assert_eq!(actual, expected);
    }

    #[test]
    fn a_host_has_the_fields_of_the_admin_api() {
        let host = encoded(Instance::new("10.0.0.5", 8080), false)["hosts"][0].take();
        let typed: muster_api::naming::NacosInstance = serde_json::from_value(host.clone()).unwrap();
        assert_eq!(json!(typed), host);
    }

    #[test]
    fn n108_protection_reports_unhealthy_instances_as_healthy() {
        let unhealthy = Instance { healthy: false, ..Instance::new("10.0.0.5", 8080) };
        let host = |all_healthy| encoded(unhealthy.clone(), all_healthy)["hosts"][0].clone();
        assert_eq!((&host(false)["healthy"], &host(false)["valid"]), (&json!(false), &json!(false)));
        assert_eq!((&host(true)["healthy"], &host(true)["valid"]), (&json!(true), &json!(true)));
    }

    #[test]
    fn id_generator_is_omitted_when_metadata_names_none() {
        let metadata = |key: &str| Metadata::from_iter([(key, "snowflake")]);
        let with = |key| Instance { metadata: metadata(key), ..Instance::new("10.0.0.5", 8080) };
        assert_eq!(encoded(with("zone"), false)["hosts"][0].get("instanceIdGenerator"), None);
        assert_eq!(encoded(with(KEY_ID_GENERATOR), false)["hosts"][0]["instanceIdGenerator"], "snowflake");
    }

    #[test]
    fn weights_are_written_with_a_decimal() {
        let service = ServiceKey::new("", "", "orders");
        let text =
            hosts(&service, &[Listed::from(Instance::new("10.0.0.5", 8080))], false, KeySet::AllVersions);
        assert!(String::from_utf8_lossy(&text).contains("\"weight\":1.0,"));
    }

    #[test]
    fn n195_a_push_has_no_group_name() {
        let mut text = Vec::new();
        let service = ServiceKey::new("", "G", "orders");
        let head = ServiceInfoHead {
            service: &service,
            clusters: "",
            cache_millis: 1,
            last_ref_time: Millis(1),
            protected: false,
        };
        head.write(false, &mut text);
        text.extend_from_slice(&no_hosts());
        let json: Value = serde_json::from_slice(&text).unwrap();
        assert_eq!((json.get("groupName"), &json["name"]), (None, &json!("G@@orders")));
    }
}
