//! Instances and their overrides.
//!
//! The node reads these parameters with the code of Nacos's older routes, so flattened structs
//! may have numbers.

use super::Pairs;
use crate::common::ServiceParams;

types! {
    /// Identifies an instance.
    pub struct InstanceParams {
        #[serde(flatten)]
        pub service: ServiceParams,
        pub ip: String,
        pub port: u16,
        /// Default: `DEFAULT`.
        pub cluster_name: Option<String>,
    }

    pub struct RegistrationParams {
        #[serde(flatten)]
        pub instance: InstanceParams,
        /// Default: the switch `defaultInstanceEphemeral`.
        pub ephemeral: Option<bool>,
        /// From 0 to 10000. Default: 1.
        pub weight: Option<f64>,
        /// Default: `true`.
        pub healthy: Option<bool>,
        /// Default: `true`.
        pub enabled: Option<bool>,
        /// A JSON object.
        pub metadata: Option<String>,
    }

    /// Get an instance.
    pub struct GetInstance {
        #[serde(flatten)]
        pub instance: InstanceParams,
    }

    /// Register an instance.
    pub struct RegisterInstance {
        #[serde(flatten)]
        pub registration: RegistrationParams,
    }

    /// Override the weight, enabled flag and metadata of an instance.
    ///
    /// The instance need not be registered.
    pub struct UpdateInstance {
        #[serde(flatten)]
        pub registration: RegistrationParams,
    }

    /// Deregister an instance.
    ///
    /// Returns 409 if a connected gRPC client has registered it.
    pub struct DeregisterInstance {
        #[serde(flatten)]
        pub instance: InstanceParams,
        /// Default: the switch `defaultInstanceEphemeral`.
        pub ephemeral: Option<bool>,
        /// Also end the overrides of a persistent instance in `clusterName`. Otherwise they outlive it, as in
        /// Nacos, and apply to the next instance at its address.
        #[serde(default)]
        pub remove_overrides: bool,
    }

    /// Override the given values of an instance.
    ///
    /// Omitted values stay unchanged; Nacos resets them to their defaults.
    pub struct PatchInstance {
        #[serde(flatten)]
        pub instance: InstanceParams,
        /// Has no effect.
        pub ephemeral: Option<bool>,
        pub weight: Option<f64>,
        pub enabled: Option<bool>,
        /// A JSON object. It overrides keys that the client registered, but cannot remove them.
        pub metadata: Option<String>,
    }

    /// Remove the overrides of an instance, so that the values of its client apply.
    ///
    /// An instance that is not registered is found only if it still has one of these overrides.
    pub struct RemoveOverrides {
        #[serde(flatten)]
        pub instance: InstanceParams,
        /// Any of `enabled`, `drain`, `weight` and `metadata`, separated by commas. `enabled` includes
        /// `drain`. Default: all. It must not be blank.
        pub fields: Option<String>,
    }

    /// Record an instance as the primary of a service that declares a single one.
    ///
    /// Its check must have seen it accept writes. No earlier promotion of another server counts afterwards.
    pub struct ChoosePrimary {
        #[serde(flatten)]
        pub instance: InstanceParams,
    }

    /// List the instances of a service cluster with their actual health, including disabled ones.
    pub struct ListInstances {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// Default: `DEFAULT`.
        pub cluster_name: Option<String>,
        pub healthy_only: Option<bool>,
    }

    /// Set metadata keys on many instances.
    pub struct SetInstanceMetadata {
        #[serde(flatten)]
        pub batch: MetadataBatchParams,
    }

    /// Remove metadata keys from many instances.
    pub struct RemoveInstanceMetadata {
        #[serde(flatten)]
        pub batch: MetadataBatchParams,
    }

    pub struct MetadataBatchParams {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// A JSON array of objects with `ip`, `port` and `clusterName`. Default: all instances.
        pub instances: Option<String>,
        /// `ephemeral` or `persist` selects only instances of that kind.
        pub consistency_type: Option<String>,
        /// A JSON object.
        pub metadata: String,
    }

    pub struct UpdatedInstances {
        /// Each formatted as `ip:port:unknown:cluster:ephemeral`, or with `persist` at the end.
        pub updated: Vec<String>,
    }

    /// An instance with the field names of all client generations. Durations are in milliseconds.
    pub struct NacosInstance {
        pub instance_id: String,
        pub ip: String,
        pub port: u16,
        pub weight: f64,
        pub healthy: bool,
        pub enabled: bool,
        pub ephemeral: bool,
        pub cluster_name: String,
        /// `group@@name`.
        pub service_name: String,
        pub metadata: Pairs,
        pub instance_heart_beat_interval: u64,
        pub instance_heart_beat_time_out: u64,
        pub ip_delete_timeout: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub instance_id_generator: Option<String>,
        /// The 1.x name of `healthy`.
        pub valid: bool,
        /// Always `false`.
        pub marked: bool,
    }
}
