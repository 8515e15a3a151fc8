//! The destination of a service's calls. Events, metrics and views all describe this.

use crate::model::listed::Health;
use crate::naming::{InstanceQuery, SUBSCRIBER_QUERY, ServiceSnapshot};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// Maximum number of service clusters that are examined, since each costs a pass over the instances.
const MAX_CLUSTERS: usize = 16;

/// Why callers get the instances of other sites.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
    strum::IntoStaticStr,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum DestinationReason {
    /// An operator has evacuated the service.
    Evacuation,
    /// It does not exist here.
    Absent,
    /// Too few own instances work. Also a reason of a later release.
    #[serde(other)]
    Failure,
}

/// The other sites that take calls of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CallDestination {
    /// Their names. At least one.
    pub sites: BTreeSet<String>,
    /// Why they do.
    pub reason: DestinationReason,
    /// If any, only the queries that name these service clusters fall back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub only_clusters: Vec<String>,
    /// The own service clusters whose subscribers get no copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except_clusters: Vec<String>,
}

impl CallDestination {
    /// Returns `None` if no caller gets a copy.
    pub fn of(service: &ServiceSnapshot) -> Option<Self> {
        Self::with_former_clusters(service, [])
    }

    /// Like [`Self::of`], with the service clusters of instances that are no longer listed.
    pub fn with_former_clusters<'a>(
        service: &'a ServiceSnapshot,
        former: impl IntoIterator<Item = &'a str>,
    ) -> Option<Self> {
        if !service.has_site_instances() {
            return None;
        }
        let mut sites = BTreeSet::from_iter(service.fallback_sites());
        let is_whole = !sites.is_empty();
        let is_evacuated = service.is_evacuated();
        let suspects = service.instances.iter().filter(|one| {
            is_whole || is_evacuated || !one.is_in_service() || one.health() != Health::Working
        });
        let clusters: BTreeSet<&str> = suspects.map(|one| &*one.cluster).chain(former).collect();
        let mut only_clusters = Vec::new();
        let mut except_clusters = Vec::new();
        for cluster in clusters.into_iter().take(MAX_CLUSTERS) {
            let query = InstanceQuery { clusters: cluster, ..SUBSCRIBER_QUERY };
            let found = service.sites_for(&query);
            if is_whole && found.is_empty() {
                except_clusters.push(cluster.to_owned());
            } else if !is_whole && !found.is_empty() {
                only_clusters.push(cluster.to_owned());
                sites.extend(found);
            }
        }
        let reason = match service.exists_here() {
            false => DestinationReason::Absent,
            true if is_evacuated => DestinationReason::Evacuation,
            true => DestinationReason::Failure,
        };
        (!sites.is_empty()).then_some(Self { sites, reason, only_clusters, except_clusters })
    }
}

/// A clause about the service, such as "its calls go to east". It contains users' names, unescaped.
impl fmt::Display for CallDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sites = Vec::from_iter(self.sites.iter().map(String::as_str)).join(", ");
        match (&self.only_clusters[..], &self.except_clusters[..]) {
            ([], []) => write!(f, "its calls go to {sites}"),
            ([], lacking) => {
                let lacking = lacking.join(", ");
                write!(
                    f,
                    "subscribers to the service cluster {lacking} get no copy; other calls go to {sites}"
                )
            }
            (only, _) => write!(f, "the calls to its service cluster {} go to {sites}", only.join(", ")),
        }
    }
}
