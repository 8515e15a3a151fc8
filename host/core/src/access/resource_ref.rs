//! Identifies the resource that a request accesses.

use super::ResourceKind;
use crate::base::ids::ServiceKey;
use crate::config::{ConfigKey, canonical_namespace};
use std::fmt;

pub(super) const NAMING: &str = "naming";
pub(super) const CONFIG: &str = "config";

/// The resource that a request reads or writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceRef<'a> {
    /// Kind of resource.
    pub kind: ResourceKind,
    /// Empty for global resources.
    pub namespace: &'a str,
    /// Empty for global resources.
    pub group: &'a str,
    /// Resource name, or `*` for all.
    pub name: &'a str,
}

impl<'a> From<&'a ServiceKey> for ResourceRef<'a> {
    fn from(key: &'a ServiceKey) -> Self {
        Self {
            kind: ResourceKind::Services,
            namespace: key.namespace(),
            group: key.group(),
            name: key.name(),
        }
    }
}

impl<'a> From<&'a ConfigKey> for ResourceRef<'a> {
    fn from(key: &'a ConfigKey) -> Self {
        Self {
            kind: ResourceKind::Configs,
            namespace: key.namespace(),
            group: key.group(),
            name: key.data_id(),
        }
    }
}

impl<'a> ResourceRef<'a> {
    /// Creates a reference to a resource outside any namespace.
    pub const fn global(kind: ResourceKind, name: &'a str) -> Self {
        Self { kind, namespace: "", group: "", name }
    }

    /// Creates a reference to all services, or all configurations, of a namespace.
    pub const fn all_in(kind: ResourceKind, namespace: &'a str) -> Self {
        Self { kind, namespace, group: "*", name: "*" }
    }

    /// Parses a resource in permission syntax.
    pub fn parse(text: &'a str) -> Option<Self> {
        let parse_kind =
            |kind_name: &str| ResourceKind::ALL.iter().copied().find(|kind| kind.as_str() == kind_name);
        let Some((namespace, rest)) = text.split_once(':') else {
            let (kind_name, name) = text.split_once('/').unwrap_or((text, "*"));
            return parse_kind(kind_name)
                .filter(|kind| !kind.is_namespaced())
                .map(|kind| Self::global(kind, name));
        };
        let (resource, name) = rest.split_once('/')?;
        let (group, kind_name) = resource.rsplit_once(':')?;
        let kind = match kind_name {
            NAMING => ResourceKind::Services,
            CONFIG => ResourceKind::Configs,
            _ => return None,
        };
        Some(Self { kind, namespace: canonical_namespace(namespace), group, name })
    }
}

/// Formats the resource in permission syntax. Source: Nacos `joinResource`.
impl fmt::Display for ResourceRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, namespace, group, name } = self;
        match kind {
            ResourceKind::Services => write!(f, "{namespace}:{group}:{NAMING}/{name}"),
            ResourceKind::Configs => write!(f, "{namespace}:{group}:{CONFIG}/{name}"),
            other => write!(f, "{}/{name}", other.as_str()),
        }
    }
}
