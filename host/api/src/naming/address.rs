//! The instances at one address.

use super::{InstanceState, ReadConsistency};
use crate::common::MissingMember;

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

    pub struct AddressInstances {
        /// Whether the caller may read all services that were searched.
        /// Otherwise there may be more instances.
        pub complete: bool,
        /// Sorted by namespace, group, service and address.
        pub instances: Vec<AddressInstance>,
        /// Members whose retained instances are not known. `availableElsewhere` may count those instances.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct AddressInstance {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        /// Whether the caller may change the service.
        pub writable: bool,
        /// The number of the service's enabled and healthy instances at other addresses, as consumers get
        /// them. Retained instances and those of weight 0 do not count.
        pub available_elsewhere: usize,
        pub instance: InstanceState,
    }
}
