//! Other sites: what this cluster serves to them, and the copies that it has of theirs.

use crate::common::is_default;
use muster_core::{Instance, Listed, Metadata, ServiceKey};
use std::collections::BTreeMap;

routes! {
    ListServing: Get "/v3/admin/muster/serving", Read Services => ServingList;
    ListSiteCopies: Get "/v3/admin/muster/sites/copies", Read Services => Vec<SiteCopy>;
}

types! {
    /// List the own ephemeral instances that work, for another site to fall back to.
    ///
    /// Returns 403 unless the caller may read every service of the scope, and 503 while the member has no
    /// quorum.
    #[derive(Default)]
    pub struct ListServing {
        /// A namespace ID, in which `*` is a wildcard.
        pub namespace: String,
        /// Likewise. Default: all groups.
        pub group: Option<String>,
        /// Likewise.
        pub service: String,
        /// With `revision`, from the previous listing of the same member and scope. Asks for a delta.
        pub run: Option<String>,
        pub revision: Option<u64>,
    }

    // `S` lets a reader decode the services one at a time.
    #[schemars(rename = "ServingList")]
    pub struct ServingList<S = Vec<ServingService>> {
        /// Tells a site that reads itself. Null until the cluster is founded.
        pub cluster_id: Option<String>,
        /// Identifies this run of the member.
        pub run: String,
        pub revision: u64,
        /// Whether `services` has only those that have changed, also if they have no instances now.
        pub delta: bool,
        /// False while providers may still have to register again after a start.
        pub complete: bool,
        pub services: S,
    }

    #[schemars(rename = "ServingService")]
    pub struct ServingService<I = Vec<ServingInstance>> {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        pub instances: I,
    }

    pub struct ServingInstance {
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
        pub weight: f64,
        #[schemars(with = "BTreeMap<String, String>")]
        pub metadata: Metadata,
        /// Absent if it has the default form.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub instance_id: Option<String>,
    }

    /// List this member's copies of the instances of other sites, in one service or at one address.
    ///
    /// It omits the copies that an own instance hides, and the services that the caller may not read. It
    /// has at most 10,000 items.
    #[derive(Default)]
    pub struct ListSiteCopies {
        /// Default: `public` with `serviceName`, and otherwise all namespaces.
        pub namespace_id: Option<String>,
        pub group_name: Option<String>,
        /// Required without `ip`.
        pub service_name: Option<String>,
        pub ip: Option<String>,
        pub port: Option<u16>,
    }

    pub struct SiteCopy {
        /// The name of its site, in this member's settings.
        pub site: String,
        /// Whether that site has given no listing for a minute.
        #[serde(default, skip_serializing_if = "is_default")]
        pub silent: bool,
        /// Whether a subscriber to all service clusters gets it, before any filter.
        pub gets_calls: bool,
        #[serde(flatten)]
        pub instance: ServingInstance,
    }

    /// What one member knows of another site.
    #[derive(Default)]
    pub struct SiteStatus {
        pub name: String,
        /// The URL that it reads now.
        pub url: String,
        pub services: usize,
        pub copies: usize,
        /// The entries of the last whole listing, and of the deltas since, that were invalid or out of scope.
        pub skipped: usize,
        /// The time since the last listing; without one, since this member began to read.
        pub age_millis: u64,
        /// Whether it has had no listing in the last minute, or none since its start.
        pub silent: bool,
        /// Why its last request failed, unless one has succeeded since.
        pub error: Option<String>,
    }
}

impl ServingService {
    /// Describes some instances of a service.
    pub fn new<'a>(service: &ServiceKey, instances: impl IntoIterator<Item = &'a Listed>) -> Self {
        Self {
            namespace_id: service.namespace().to_owned(),
            group_name: service.group().to_owned(),
            service_name: service.name().to_owned(),
            instances: instances.into_iter().map(|instance| (&**instance).into()).collect(),
        }
    }
}

impl From<&Instance> for ServingInstance {
    fn from(instance: &Instance) -> Self {
        Self {
            ip: instance.ip.to_string(),
            port: instance.port,
            cluster_name: instance.cluster.to_string(),
            weight: instance.weight,
            metadata: instance.metadata.clone(),
            instance_id: instance.id.as_ref().map(ToString::to_string),
        }
    }
}

impl From<ServingInstance> for Instance {
    fn from(listed: ServingInstance) -> Self {
        Self {
            cluster: muster_core::ids::cluster(&listed.cluster_name),
            weight: listed.weight,
            metadata: listed.metadata,
            id: listed.instance_id.map(Into::into),
            ..Self::new(&listed.ip, listed.port)
        }
    }
}
