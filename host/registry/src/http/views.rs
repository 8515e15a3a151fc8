//! JSON shapes that several endpoints share.

use muster_api::naming::HealthChecker;
use muster_core::model::instance::{Instance, Metadata};
use muster_core::model::service::ClusterSettings;
use muster_core::naming::Subscription;
use muster_core::{ClientId, ServiceKey};
use serde::Serialize;

/// An instance's details in v1 and v2, which differ in the name of the service field.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InstanceDetail<'a> {
    /// Used by v1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) service: Option<String>,
    /// Used by v2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) service_name: Option<String>,
    pub(crate) ip: &'a str,
    pub(crate) port: u16,
    pub(crate) cluster_name: &'a str,
    pub(crate) weight: f64,
    pub(crate) healthy: bool,
    pub(crate) instance_id: String,
    pub(crate) metadata: &'a Metadata,
}

impl<'a> InstanceDetail<'a> {
    /// Creates the view without a service name.
    pub(crate) fn new(instance: &'a Instance, service: &ServiceKey) -> Self {
        Self {
            service: None,
            service_name: None,
            ip: &instance.ip,
            port: instance.port,
            cluster_name: &instance.cluster,
            weight: instance.weight,
            healthy: instance.healthy,
            instance_id: instance.instance_id(service),
            metadata: &instance.metadata,
        }
    }
}

/// A service cluster with its settings.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterView {
    service_name: String,
    name: String,
    health_checker: HealthChecker,
    default_port: u16,
    default_check_port: u16,
    use_ip_port4_check: bool,
    #[serde(rename = "useIPPort4Check")]
    use_ip_port4_check_old: bool,
    metadata: Metadata,
}

impl ClusterView {
    /// `checker` must already be redacted.
    pub(crate) fn new(
        service: &ServiceKey,
        name: &str,
        settings: &ClusterSettings,
        checker: HealthChecker,
    ) -> Self {
        Self {
            service_name: service.grouped(),
            name: name.to_owned(),
            health_checker: checker,
            default_port: ClusterSettings::default().check_port,
            default_check_port: settings.check_port,
            use_ip_port4_check: settings.use_instance_port,
            use_ip_port4_check_old: settings.use_instance_port,
            metadata: settings.metadata.clone(),
        }
    }
}

/// A subscriber as v1 shows it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SubscriberView<'a> {
    addr_str: String,
    agent: &'a str,
    app: &'a str,
    ip: &'a str,
    port: u16,
    namespace_id: &'a str,
    service_name: String,
    cluster: &'a str,
}

impl<'a> From<&'a Subscription> for SubscriberView<'a> {
    fn from(subscription: &'a Subscription) -> Self {
        Self {
            addr_str: address_of(subscription),
            agent: &subscription.agent,
            app: &subscription.app,
            ip: &subscription.ip,
            port: subscription.port,
            namespace_id: subscription.service.namespace(),
            service_name: subscription.service.grouped(),
            cluster: &subscription.clusters,
        }
    }
}

/// Returns a subscriber's push address: `ip:port`, or only the IP address of a connection.
pub(crate) fn address_of(subscription: &Subscription) -> String {
    match &subscription.client {
        ClientId::Address { address, .. } => address.to_string(),
        ClientId::Connection(_) => subscription.ip.to_string(),
    }
}

/// [`Page`](muster_api::common::Page) with items that are encoded one at a time.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PageView<T> {
    /// Items on all pages.
    pub(crate) total_count: usize,
    /// This page, from 1.
    pub(crate) page_number: usize,
    /// Number of pages.
    pub(crate) pages_available: usize,
    /// The items of this page.
    pub(crate) page_items: T,
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_api::naming::ServiceSelector;
    use muster_core::model::service::Selector;
    use serde_json::json;

    #[test]
    fn n027_a_cluster_has_both_spellings_of_its_port_flag() {
        let settings = ClusterSettings { use_instance_port: false, ..ClusterSettings::default() };
        let checker = HealthChecker { kind: "TCP".into(), settings: serde_json::Map::new() };
        let view = ClusterView::new(&ServiceKey::new("", "", "s"), "A", &settings, checker);
        let json = serde_json::to_value(view).unwrap();
        assert_eq!((&json["useIpPort4Check"], &json["useIPPort4Check"]), (&json!(false), &json!(false)));
        assert_eq!(
            (&json["defaultCheckPort"], &json["serviceName"]),
            (&json!(80), &json!("DEFAULT_GROUP@@s"))
        );
    }

    #[test]
    fn n146_connection_is_shown_with_port_0_and_only_its_ip() {
        let subscription = Subscription {
            client: ClientId::Connection("1700000000000_10.0.0.9_55123".into()),
            login: None,
            service: ServiceKey::new("", "", "s"),
            ip: "10.0.0.9".into(),
            port: 0,
            clusters: "".into(),
            agent: "Nacos-Java-Client:v2.4.2".into(),
            app: "unknown".into(),
        };
        let json = serde_json::to_value(SubscriberView::from(&subscription)).unwrap();
        assert_eq!((&json["port"], &json["addrStr"]), (&json!(0), &json!("10.0.0.9")));
        assert_eq!(json["agent"], "Nacos-Java-Client:v2.4.2");
    }

    #[test]
    fn selectors_carry_their_context() {
        let none = ServiceSelector::from(&Selector::None);
        assert_eq!(json!(none), json!({"type": "none", "contextType": "NONE"}));
    }
}
