//! The instances at one address.

use super::{InstanceState, ReadConsistency};
use crate::common::is_default;
use muster_core::ServiceKey;
use muster_core::model::host_drain::HostDrain;
use muster_core::naming::UnfitReplacements;

types! {
    /// List the instances at an address in all services, with their overrides.
    pub struct GetAddress {
        /// An IP address or a host name, as it is registered.
        pub ip: String,
        /// Default: all ports.
        pub port: Option<u16>,
        /// Default: all namespaces.
        pub namespace_id: Option<String>,
        /// `strong` includes every acknowledged write, and needs a quorum. Default: `local`.
        pub consistency: Option<ReadConsistency>,
    }

    /// Disable the instances at an address in all services, if each has a replacement.
    ///
    /// The drain of an ephemeral instance ends when its address leaves the list. To end one sooner, remove
    /// the override `drain`.
    ///
    /// The leader decides one drain at a time. Returns 409 if it refuses, and 422 if the address has no
    /// instance or may keep an enabled one: a copy, or one that the caller may not read or change. After 422
    /// or a server error, some may be disabled. It is safe to repeat. For a dry run, get the address.
    pub struct DrainAddress {
        /// An IP address or a host name, as it is registered.
        pub ip: String,
        /// Default: all ports.
        pub port: Option<u16>,
        /// Default: all namespaces.
        pub namespace_id: Option<String>,
        /// Disable instances without a replacement too.
        #[serde(default)]
        pub force: bool,
        /// Store a rule for the whole host, which also disables the instances that register later. It covers
        /// the namespaces whose services the caller may all change, and lasts until `/address/undo`. A host
        /// without instances needs `force`.
        #[serde(default, skip_serializing_if = "is_default")]
        pub until_undo: bool,
    }

    /// End the rules that drain a host. The drains of single instances stay.
    ///
    /// Returns 422 if a rule stays that the caller may not change. It is safe to repeat.
    pub struct EndHostDrain {
        /// An IP address or a host name.
        pub ip: String,
        /// Default: all namespaces.
        pub namespace_id: Option<String>,
    }

    /// List the rules that drain a host, in the namespaces that the caller can see.
    pub struct ListHostDrains {}

    /// A service in which an instance at the address has no replacement.
    pub struct DrainRefusal {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        pub others: UnfitReplacements,
    }

    pub struct AddressInstances {
        /// Whether the caller may read all services that were searched.
        /// Otherwise there may be more instances.
        pub complete: bool,
        /// Sorted by namespace, group, service and address.
        pub instances: Vec<AddressInstance>,
        /// The reasons for which a drain would be refused now.
        pub drain_refusals: Vec<DrainRefusal>,
        /// Always true. Without it, the commands of 0.10.0 take an override of `enabled` for a drain.
        #[serde(default)]
        pub marks_drains: bool,
        /// The rules that drain the host. Releases before 0.11.0 omit it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub host_drains: Option<Vec<HostDrain>>,
        /// Why `untilUndo` would be refused, or would leave some of these instances enabled.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub until_undo_obstacle: Option<String>,
    }

    pub struct AddressInstance {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        /// Whether the caller may change the service.
        pub writable: bool,
        /// The number of instances at other addresses that replace it: consumers call them, they have its
        /// protocol, and they are not departing. A pending or failing one replaces no passing one.
        pub available_elsewhere: usize,
        pub instance: InstanceState,
    }
}

impl AddressInstance {
    pub fn service(&self) -> ServiceKey {
        ServiceKey::new(&self.namespace_id, &self.group_name, &self.service_name)
    }

    pub fn is_copied(&self) -> bool {
        self.instance.origin.as_ref().is_some_and(|origin| origin.source.is_some())
    }

    /// Returns whether it has the mark of a drain.
    pub fn is_drained(&self) -> bool {
        self.instance.overrides.as_ref().is_some_and(|set| set.drained)
    }

    /// Returns whether a rule for its host disables it.
    pub fn is_host_drained(&self) -> bool {
        self.instance.overrides.as_ref().is_some_and(|set| set.host_drained)
    }

    /// Returns whether a drain or another override disables it.
    pub fn is_disabled_by_operator(&self) -> bool {
        self.instance.overrides.as_ref().is_some_and(|set| set.enabled == Some(false))
    }

    /// An instance that its client has disabled needs the override too, because the client may enable it
    /// again. A copied one gets none, because the override would outlast the drain in its source.
    pub fn needs_drain(&self) -> bool {
        !self.is_disabled_by_operator() && !self.is_copied()
    }

    /// An unhealthy instance counts too: a binding or the protection threshold may keep it in use.
    pub fn lacks_replacement(&self) -> bool {
        self.available_elsewhere == 0 && self.instance.values.enabled && !self.is_copied()
    }
}

/// Maximum number of services that the message of a refusal names.
const MAX_NAMED_REFUSALS: usize = 20;

/// Returns the cause of a refused drain, and its remedy.
pub fn describe_refusals(refusals: &[DrainRefusal]) -> String {
    let describe = |DrainRefusal { namespace_id, group_name, service_name, others }: &DrainRefusal| {
        format!("{service_name} (group {group_name}, namespace {namespace_id}; other instances: {others})")
    };
    let mut services: Vec<_> = refusals.iter().take(MAX_NAMED_REFUSALS).map(describe).collect();
    let omitted = refusals.len() - services.len();
    services.extend((omitted > 0).then(|| format!("and {omitted} more")));
    format!(
        "these services would have no healthy instance left: {}. Start others and wait for them with \
         `muster instance wait`, correct their check if it is wrong, or pass --force",
        services.join(", ")
    )
}
