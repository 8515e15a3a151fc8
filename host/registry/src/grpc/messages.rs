//! Bodies of naming requests. Source: Nacos `com.alibaba.nacos.api.naming.remote`.

use muster_core::{Instance, Metadata, ServiceKey};
use muster_protocols::lenient;
use serde::Deserialize;
use serde_json::value::RawValue;

/// Declares a request about one service.
/// `#[serde(flatten)]` would copy all unknown fields into a tree of 16 times their size.
macro_rules! service_request {
    ($(#[$attribute:meta])* struct $name:ident { $($fields:tt)* }) => {
        $(#[$attribute])*
        #[derive(Debug, Default, Deserialize)]
        #[serde(rename_all = "camelCase", default)]
        pub(super) struct $name {
            #[serde(deserialize_with = "lenient::text")]
            namespace: String,
            #[serde(deserialize_with = "lenient::text")]
            service_name: String,
            #[serde(deserialize_with = "lenient::text")]
            group_name: String,
            $($fields)*
        }

        impl $name {
            /// Returns the service key. A grouped name is split; a blank namespace or group gets its default.
            pub(super) fn key(&self) -> ServiceKey {
                match muster_core::base::ids::split_grouped(&self.service_name) {
                    Some(_) => ServiceKey::from_grouped(&self.namespace, &self.service_name),
                    None => ServiceKey::new(&self.namespace, &self.group_name, &self.service_name),
                }
            }
        }
    };
}

service_request! {
    /// `InstanceRequest`, `PersistentInstanceRequest`, `BatchInstanceRequest`.
    struct InstanceRequest {
        #[serde(rename = "type", deserialize_with = "lenient::text")]
        pub kind: String,
        pub instance: Option<InstanceBody>,
        /// Parsed only after the batch size has been checked.
        pub instances: Option<Box<RawValue>>,
    }
}

/// An instance as clients send it. Computed fields are ignored (N026).
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct InstanceBody {
    #[serde(deserialize_with = "lenient::text")]
    pub instance_id: String,
    #[serde(deserialize_with = "lenient::text")]
    pub ip: String,
    #[serde(deserialize_with = "lenient::whole")]
    pub port: i64,
    #[serde(deserialize_with = "lenient::weight")]
    pub weight: f64,
    #[serde(deserialize_with = "lenient::yes")]
    pub healthy: bool,
    #[serde(deserialize_with = "lenient::yes")]
    pub enabled: bool,
    #[serde(deserialize_with = "lenient::yes")]
    pub ephemeral: bool,
    #[serde(deserialize_with = "lenient::text")]
    pub cluster_name: String,
    #[serde(deserialize_with = "lenient::texts")]
    pub metadata: Metadata,
}

impl Default for InstanceBody {
    fn default() -> Self {
        Self {
            instance_id: String::new(),
            ip: String::new(),
            port: 0,
            weight: 1.0,
            healthy: true,
            enabled: true,
            ephemeral: true,
            cluster_name: String::new(),
            metadata: Metadata::new(),
        }
    }
}

impl InstanceBody {
    /// Returns the instance, or `None` if the port is out of range. A negative weight counts as 0.
    pub(super) fn instance(&self) -> Option<Instance> {
        Some(Instance {
            cluster: muster_core::base::ids::cluster(self.cluster_name.trim()),
            weight: if self.weight > 0.0 { self.weight } else { 0.0 },
            healthy: self.healthy,
            enabled: self.enabled,
            ephemeral: self.ephemeral,
            metadata: self.metadata.clone(),
            id: Some(self.instance_id.trim()).filter(|id| !id.is_empty()).map(Into::into),
            check: Default::default(),
            ..Instance::new(self.ip.trim(), u16::try_from(self.port).ok()?)
        })
    }
}

service_request! {
    /// `SubscribeServiceRequest`.
    struct SubscribeRequest {
        #[serde(deserialize_with = "lenient::flag")]
        pub subscribe: bool,
        #[serde(deserialize_with = "lenient::text")]
        pub clusters: String,
    }
}

service_request! {
    /// `ServiceQueryRequest`; Python spells the flag `healthOnly`.
    struct QueryRequest {
        #[serde(deserialize_with = "lenient::text")]
        pub cluster: String,
        #[serde(deserialize_with = "lenient::flag")]
        pub healthy_only: bool,
        #[serde(deserialize_with = "lenient::flag")]
        pub health_only: bool,
    }
}

/// `ServiceListRequest`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct ListRequest {
    #[serde(deserialize_with = "lenient::text")]
    pub namespace: String,
    #[serde(deserialize_with = "lenient::text")]
    pub group_name: String,
    #[serde(deserialize_with = "lenient::whole")]
    pub page_no: i64,
    #[serde(deserialize_with = "lenient::whole")]
    pub page_size: i64,
}

impl Default for ListRequest {
    fn default() -> Self {
        Self { namespace: String::new(), group_name: String::new(), page_no: 1, page_size: 10 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n025_n026_unknown_computed_and_null_fields_are_ignored() {
        let text = r#"{"headers":{},"requestId":null,"namespace":null,"serviceName":"orders","groupName":"G",
            "type":"registerInstance","new":{"a":1},"module":"naming",
            "instance":{"instanceId":null,"ip":"10.0.0.5","port":8080,"weight":2,"clusterName":null,
            "metadata":null,"instanceHeartBeatInterval":1,"instanceIdGenerator":"simple"}}"#;
        let request: InstanceRequest = serde_json::from_str(text).unwrap();
        assert_eq!(request.key(), ServiceKey::new("public", "G", "orders"));
        let instance = request.instance.unwrap().instance().unwrap();
        assert_eq!(instance, Instance { weight: 2.0, ..Instance::new("10.0.0.5", 8080) });
    }

    #[test]
    fn n011_client_supplied_instance_id_is_preserved() {
        let body: InstanceBody = serde_json::from_str(r#"{"ip":"a","port":1,"instanceId":"mine"}"#).unwrap();
        assert_eq!(body.instance().unwrap().instance_id(&ServiceKey::new("", "", "s")), "mine");
    }

    #[test]
    fn n256_both_spellings_of_healthy_only_are_read() {
        let python: QueryRequest = serde_json::from_str(r#"{"healthOnly":true}"#).unwrap();
        let java: QueryRequest = serde_json::from_str(r#"{"healthyOnly":true}"#).unwrap();
        assert!(python.health_only && java.healthy_only);
    }
}
