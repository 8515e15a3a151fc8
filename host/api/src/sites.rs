//! Other sites: what this cluster serves to them, the copies that it has of theirs, and evacuations.

use crate::Input;
use crate::common::is_default;
use muster_core::sites::{Evacuation, EvacuationScope, SiteService};
use muster_core::{Instance, Listed, Metadata, ServiceKey};
use std::collections::BTreeMap;

routes! {
    ListServing: Get "/v3/admin/muster/serving", Read Services => ServingList;
    ListSiteCopies: Get "/v3/admin/muster/sites/copies", Read Services => Vec<SiteCopy>;
    ListEvacuations: Get "/v3/admin/muster/sites/evacuations", Read Services => Vec<Evacuation>;
    // Not a write route: it changes nothing, so it must not be audited.
    PlanEvacuation: Post "/v3/admin/muster/sites/evacuations/plan", Read Services => EvacuationPlan,
        input = Input::Json;
    Evacuate: Post "/v3/admin/muster/sites/evacuations/begin", Write Services => EvacuationPlan,
        input = Input::Json;
    EndEvacuation: Post "/v3/admin/muster/sites/evacuations/end", Write Services => String,
        input = Input::Json;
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
        /// Likewise. Required without `services`.
        pub service: Option<String>,
        /// Up to 64 such patterns, separated by commas.
        pub services: Option<String>,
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
    pub struct ServingService<I = Vec<ServingInstance>, A = Vec<WithdrawnAddress>> {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        /// Those that work.
        pub instances: I,
        /// Those that are not known to work, but that callers here get: they are spared, or their service is
        /// at its protection threshold.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub last_resort: Option<I>,
        /// Whether an evacuation moves the calls of this service away from here.
        #[serde(default, skip_serializing_if = "is_default")]
        pub evacuated: bool,
        /// In an incomplete listing, the addresses that are known to fail, to be disabled or to have left.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub withdrawn: Option<A>,
    }

    pub struct WithdrawnAddress {
        pub ip: String,
        pub port: u16,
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
        /// Whether it is not known to work, so that it serves only where nothing else is in service.
        #[serde(default, skip_serializing_if = "is_default")]
        pub last_resort: bool,
        /// Whether its site has evacuated its service.
        #[serde(default, skip_serializing_if = "is_default")]
        pub evacuated: bool,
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
        /// Whether it is silent only because it refuses the key. Fallbacks that had begun then continue.
        #[serde(default, skip_serializing_if = "is_default")]
        pub refusing: bool,
        /// Why its last request failed, unless one has succeeded since.
        pub error: Option<String>,
    }

    /// List the evacuations.
    ///
    /// A caller sees those whose whole scope it may read, and those that cover a service that it may read.
    pub struct ListEvacuations {}

    /// Report where the calls of a scope would go in an evacuation, or at its end. Store nothing.
    ///
    /// Needs read access to the whole scope.
    #[serde(deny_unknown_fields)]
    pub struct PlanEvacuation {
        pub scope: EvacuationScope,
        /// Plan the end of the evacuation that has exactly this scope.
        #[serde(default, skip_serializing_if = "is_default")]
        pub end: bool,
    }

    /// Move the calls of a scope to the other sites, on all members.
    ///
    /// Needs write access to the whole scope. Responds with 409 if the plan has gaps, a member without
    /// copies, or no service.
    #[serde(deny_unknown_fields)]
    pub struct Evacuate {
        pub scope: EvacuationScope,
        /// Evacuate whatever the plan says.
        #[serde(default, skip_serializing_if = "is_default")]
        pub force: bool,
    }

    /// End the evacuation with exactly this scope.
    ///
    /// Responds with 409 if calls would return to fewer healthy instances than the copies that they leave.
    #[serde(deny_unknown_fields)]
    pub struct EndEvacuation {
        pub scope: EvacuationScope,
        /// End it whatever the plan says.
        #[serde(default, skip_serializing_if = "is_default")]
        pub force: bool,
    }

    #[derive(Default)]
    pub struct EvacuationPlan {
        /// The number of services in the scope that have an instance in service here.
        pub services: usize,
        /// The sites that take calls, sorted.
        pub sites: Vec<String>,
        /// Sorted by service, at most 10,000.
        pub gaps: Vec<EvacuationGap>,
        /// The number of further gaps.
        #[serde(default, skip_serializing_if = "is_default")]
        pub omitted_gaps: usize,
        /// The other members at which more services have no copy, so that their callers would stay.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub members_without_copies: Vec<String>,
        /// The members that have not said which copies they have.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<crate::common::MissingMember>,
    }

    /// A service, or a part of it, whose calls would have nowhere to go, or move to fewer instances.
    pub struct EvacuationGap {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        /// Null unless the gap is that of a service cluster.
        pub cluster_name: Option<String>,
        /// `KEY=VALUE` if the gap is that of a protocol, or of the instances that a push filter selects.
        pub metadata: Option<String>,
        /// The own instances that are in service and healthy.
        pub instances: usize,
        /// The copies that get their calls in an evacuation.
        pub copies: usize,
    }
}

impl ServingService {
    /// Describes what a site has of a service.
    pub fn new(service: &ServiceKey, served: &SiteService) -> Self {
        let SiteService { working, last_resort, is_evacuated, withdrawn } = served;
        let instance = |listed: &Listed| ServingInstance::from(&**listed);
        let withdrawn =
            withdrawn.iter().map(|(ip, port)| WithdrawnAddress { ip: ip.to_string(), port: *port });
        Self {
            namespace_id: service.namespace().to_owned(),
            group_name: service.group().to_owned(),
            service_name: service.name().to_owned(),
            instances: working.iter().map(instance).collect(),
            last_resort: (!last_resort.is_empty()).then(|| last_resort.iter().map(instance).collect()),
            evacuated: *is_evacuated,
            withdrawn: (withdrawn.len() > 0).then(|| withdrawn.collect()),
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
            cluster: muster_core::base::ids::cluster(&listed.cluster_name),
            weight: listed.weight,
            metadata: listed.metadata,
            id: listed.instance_id.map(Into::into),
            ..Self::new(&listed.ip, listed.port)
        }
    }
}
