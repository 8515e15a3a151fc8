//! Asks whether a change to a service would be accepted.

use crate::common::ServiceParams;

types! {
    /// Validate one of a series of changes to services, without making it.
    ///
    /// Needs write access to the service, which need not exist yet. Fails as the change would.
    pub struct ValidateServiceChange {
        #[serde(flatten)]
        pub service: ServiceParams,
        pub kind: ServiceChangeKind,
        /// Default: `DEFAULT`.
        pub cluster_name: Option<String>,
        /// Required for an instance.
        pub ip: Option<String>,
        /// Required for an instance.
        pub port: Option<u16>,
        /// A JSON object.
        pub metadata: Option<String>,
        /// The type of check that the service cluster will have. Required for a check.
        pub check_type: Option<String>,
        /// The number of items of this kind that the earlier changes add, less those that they remove: in
        /// the service for a check, and otherwise in the namespace. Default: 0.
        pub pending: Option<i32>,
    }
}

codes! {
    /// `instance` registers a persistent instance, and `removal` removes one or a check.
    pub enum ServiceChangeKind { Service, Check, Instance, Override, Removal }
}
