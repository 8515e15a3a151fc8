//! Encodes instances as Prometheus target groups. Source: Nacos `PrometheusUtils`.

use super::labels::LabelNames;
use muster_core::ServiceKey;
use muster_core::model::instance::Instance;
use muster_core::naming::ServiceSnapshot;
use serde::ser::SerializeSeq;
use serde::{Serialize, Serializer};
use std::borrow::Cow;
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
        let mut groups = serializer.serialize_seq(None)?;
        let mut names = LabelNames::default();
        for service in &self.0 {
            for instance in service.served() {
                let labels = Labels { service: &service.key, instance, names: names.of(&instance.metadata) };
                groups.serialize_element(&TargetGroup { targets: [address(instance)], labels })?;
            }
        }
        groups.end()
    }
}

#[derive(Serialize)]
struct TargetGroup<'a> {
    targets: [String; 1],
    labels: Labels<'a>,
}

fn address(Instance { ip, port, .. }: &Instance) -> String {
    let is_bare_ipv6 = ip.contains(':') && !ip.starts_with('[');
    if is_bare_ipv6 { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") }
}

struct Labels<'a> {
    service: &'a ServiceKey,
    instance: &'a Instance,
    /// One for each key of the instance's metadata.
    names: &'a [Cow<'a, str>],
}

impl Serialize for Labels<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { service, instance, names } = self;
        let flag = |value: bool| if value { "true" } else { "false" };
        let own = [
            ("__meta_clusterName", &*instance.cluster),
            ("__meta_nacos_enabled", flag(instance.enabled)),
            ("__meta_nacos_group", service.group()),
            ("__meta_nacos_healthy", flag(instance.healthy)),
            ("__meta_nacos_namespace", service.namespace()),
            ("__meta_nacos_service", service.name()),
        ];
        let metadata = names.iter().zip(instance.metadata.iter()).map(|(name, (_, value))| (&**name, value));
        serializer.collect_map(own.into_iter().chain(metadata))
    }
}
