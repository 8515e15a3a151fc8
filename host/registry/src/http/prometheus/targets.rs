//! Encodes instances as Prometheus target groups. Source: Nacos `PrometheusUtils`.

use super::labels;
use muster_core::ServiceKey;
use muster_core::instance::Instance;
use muster_core::naming::ServiceSnapshot;
use serde::{Serialize, Serializer};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Serializes as one target group per instance, including unhealthy and disabled ones.
pub(super) struct TargetGroups(pub(super) Vec<Arc<ServiceSnapshot>>);

impl TargetGroups {
    pub(super) fn count(&self) -> usize {
        self.0.iter().map(|service| service.instances.len()).sum()
    }
}

impl Serialize for TargetGroups {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(
            self.0.iter().flat_map(|service| {
                service.served().map(|instance| TargetGroup::new(&service.key, instance))
            }),
        )
    }
}

#[derive(Serialize)]
struct TargetGroup<'a> {
    targets: [String; 1],
    labels: BTreeMap<Cow<'a, str>, &'a str>,
}

impl<'a> TargetGroup<'a> {
    fn new(service: &'a ServiceKey, instance: &'a Instance) -> Self {
        let flag = |value: bool| if value { "true" } else { "false" };
        let own = [
            ("__meta_clusterName", &*instance.cluster),
            ("__meta_nacos_namespace", service.namespace()),
            ("__meta_nacos_group", service.group()),
            ("__meta_nacos_service", service.name()),
            ("__meta_nacos_healthy", flag(instance.healthy)),
            ("__meta_nacos_enabled", flag(instance.enabled)),
        ];
        let mut labels = labels::from_metadata(instance.metadata.iter());
        labels.extend(own.map(|(name, value)| (Cow::Borrowed(name), value)));
        let Instance { ip, port, .. } = instance;
        let is_bare_ipv6 = ip.contains(':') && !ip.starts_with('[');
        let address = if is_bare_ipv6 { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") };
        Self { targets: [address], labels }
    }
}
