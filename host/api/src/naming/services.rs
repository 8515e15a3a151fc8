//! Services in the format of Nacos.

use super::{HealthChecker, NacosInstance, Pairs};
use crate::common::{MissingMember, Page, ServiceParams};
use muster_core::model::service::Selector;
use std::collections::BTreeMap;

types! {
    /// Get a service in the format of Nacos.
    pub struct GetNacosService {
        #[serde(flatten)]
        pub service: ServiceParams,
    }

    /// Create a service.
    pub struct CreateService {
        #[serde(flatten)]
        pub settings: ServiceSettingsParams,
    }

    /// Replace the threshold, metadata and selector of a service.
    ///
    /// Omitted values are reset, except for the metadata keys `muster.*`.
    pub struct UpdateService {
        #[serde(flatten)]
        pub settings: ServiceSettingsParams,
        /// The `version` of `/v3/admin/muster/services/detail`. If it has changed, the response is 409.
        pub expected_version: Option<String>,
        /// Also remove the `muster.*` keys that `metadata` omits. `expectedVersion` implies it.
        #[serde(default)]
        pub replace_metadata: bool,
    }

    pub struct ServiceSettingsParams {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// From 0 to 1. Default: 0.
        pub protect_threshold: Option<f64>,
        /// A JSON object.
        pub metadata: Option<String>,
        /// A JSON object with `type` and `expression`.
        pub selector: Option<String>,
        /// Default: `false`.
        pub ephemeral: Option<bool>,
    }

    /// Delete a service without instances.
    pub struct DeleteService {
        #[serde(flatten)]
        pub service: ServiceParams,
    }

    /// List the services of a namespace in the format of Nacos.
    #[derive(Default)]
    pub struct ListNacosServices {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        /// A pattern for the group.
        pub group_name_param: Option<String>,
        /// A pattern for the name.
        pub service_name_param: Option<String>,
        pub ignore_empty_service: Option<bool>,
        /// Return the clusters and instances of each service instead of their numbers.
        pub with_instances: Option<bool>,
        /// Default: 1.
        pub page_no: Option<usize>,
        /// Default: 100.
        pub page_size: Option<usize>,
    }

    /// List the subscribers of a service in the format of Nacos.
    ///
    /// The subscribers of all members are merged and then paged.
    pub struct ListNacosSubscribers {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// Default: 1.
        pub page_no: Option<usize>,
        /// Default: 100.
        pub page_size: Option<usize>,
        /// Whether to query the other members. Default: `true`.
        pub aggregation: Option<bool>,
    }

    /// List the selector types.
    pub struct ListSelectorTypes {}

    pub struct NacosService {
        /// The 2.x name of `namespaceId`.
        pub namespace: String,
        #[serde(flatten)]
        pub service: NacosServiceClusters<()>,
        pub selector: ServiceSelector,
    }

    /// A service with the clusters that have instances.
    #[schemars(inline)]
    pub struct NacosServiceClusters<H> {
        pub namespace_id: String,
        pub service_name: String,
        pub group_name: String,
        pub cluster_map: BTreeMap<String, NacosCluster<H>>,
        pub metadata: Pairs,
        pub protect_threshold: f64,
        pub ephemeral: bool,
    }

    #[schemars(inline)]
    pub struct NacosCluster<H> {
        pub cluster_name: String,
        pub health_checker: HealthChecker,
        pub healthy_check_port: u16,
        pub use_instance_port_for_check: bool,
        pub metadata: Pairs,
        pub hosts: H,
    }

    /// The shape depends on `withInstances`.
    #[serde(untagged)]
    pub enum ListedNacosService {
        Summary(NacosServiceSummary),
        WithInstances(NacosServiceClusters<Vec<NacosInstance>>),
    }

    pub struct NacosServiceSummary {
        pub name: String,
        pub group_name: String,
        pub cluster_count: usize,
        pub ip_count: usize,
        pub healthy_instance_count: usize,
        /// Whether the protection threshold is reached.
        #[schemars(extend("enum" = ["true", "false"]))]
        pub trigger_flag: String,
    }

    pub struct NacosSubscriberPage {
        #[serde(flatten)]
        pub page: Page<NacosSubscriber>,
        /// Present only if the result is incomplete.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct NacosSubscriber {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        pub ip: String,
        /// The UDP port, or 0 for gRPC.
        pub port: u16,
        pub agent: String,
        pub app_name: String,
        /// `ip:port`, or only the IP address for gRPC.
        pub address: String,
    }

    /// A selector with Nacos's derived fields.
    pub struct ServiceSelector {
        #[serde(rename = "type")]
        pub kind: String,
        pub context_type: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub expression: Option<String>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub labels: Vec<String>,
    }
}

impl Default for ServiceSelector {
    fn default() -> Self {
        Self { kind: "none".into(), context_type: "NONE".into(), expression: None, labels: Vec::new() }
    }
}

impl From<&Selector> for ServiceSelector {
    fn from(selector: &Selector) -> Self {
        match selector {
            Selector::None => Self::default(),
            Selector::Label { expression, labels } => Self {
                kind: "label".into(),
                context_type: "CMDB".into(),
                expression: Some(expression.clone()),
                labels: labels.clone(),
            },
        }
    }
}
