//! Service keys in fuzzy watch messages. Source: Nacos `NamingUtils`.

use muster_core::ServiceKey;

/// Formats a service as `namespace@@group@@service` (N282).
pub(in crate::grpc) fn service_key(service: &ServiceKey) -> String {
    format!("{}@@{}@@{}", service.namespace(), service.group(), service.name())
}

/// Parses a key formatted by [`service_key`].
pub(in crate::grpc) fn parse_service_key(key: &str) -> Option<ServiceKey> {
    let mut parts = key.splitn(3, "@@");
    let namespace = parts.next()?;
    let group = parts.next()?;
    let name = parts.next()?;
    Some(ServiceKey::new(namespace, group, name))
}
