//! An incident as the API shows it.

use super::changes::ChangeSearch;
use crate::base::time::Millis;
use crate::events::{InstanceOutage, Reason};
use crate::model::instance::Cause;
use crate::naming::ServiceState;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Maximum length of the lists of services, hosts and applications.
pub(super) const MAX_LISTED: usize = 20;
const MAX_CAUSES: usize = 5;

/// Failures and losses of instances that began together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "GroupedIncident")]
pub struct Incident {
    /// Follows from its instances, so it may change as they do.
    pub id: String,
    /// When the first instance stopped working.
    #[schemars(with = "u64")]
    pub since: Millis,
    /// Whether that time is known. Otherwise it may have begun earlier.
    pub since_exact: bool,
    /// When the last instance stopped working.
    #[schemars(with = "u64")]
    pub last_failure: Millis,
    /// Whether further instances may have been lost, because the histories are incomplete.
    pub at_least: bool,
    /// Unhealthy or lost.
    pub instances: usize,
    /// Those of them that are no longer listed.
    pub lost: usize,
    /// Worst first; at most 20.
    pub services: Vec<AffectedService>,
    /// Including those that are not listed.
    pub service_count: usize,
    /// The services that are down.
    pub services_down: usize,
    /// The traits that set its instances apart from the working ones.
    pub common: CommonTraits,
    /// Most frequent first; at most 5.
    pub causes: Vec<CauseCount>,
    /// The subscribers of its services.
    pub consumers: Consumers,
    /// The changes from ten minutes before its first failure until its last, which need not be its cause.
    pub before: ChangeSearch,
}

/// A service in an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AffectedService {
    /// Its namespace.
    pub namespace_id: String,
    /// Its group.
    pub group_name: String,
    /// Its name. A service that has lost all instances may no longer exist.
    pub service_name: String,
    /// Its state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<ServiceState>,
    /// Whether it has no enabled instance with a positive weight.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub empty: bool,
    /// Its instances in this incident.
    pub down: usize,
    /// Its working instances.
    pub healthy: usize,
    /// The other sites that take all its calls.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fallback_sites: Vec<String>,
}

/// The traits of all instances of an incident that stand out. Empty if none does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CommonTraits {
    /// Hosts on which next to nothing works; at most 20.
    pub hosts: Vec<String>,
    /// Including those that are not listed.
    pub host_count: usize,
    /// A service cluster.
    pub cluster: Option<String>,
    /// At most 3 pairs.
    pub metadata: BTreeMap<String, String>,
}

/// A cause, and the number of instances that it affects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CauseCount {
    /// The first sign of the failure.
    pub kind: Cause,
    /// The code of the verdicts. Empty unless a check has failed, and its verdict is still known.
    pub code: String,
    /// The message of one of them.
    pub message: String,
    /// The number of instances.
    pub instances: usize,
}

/// The subscribers of the services in an incident.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "IncidentConsumers")]
pub struct Consumers {
    /// Sorted; at most 20.
    pub applications: Vec<String>,
    /// Including those that are not listed.
    pub application_count: usize,
    /// Subscriptions, including those of clients that name no application.
    pub subscribers: usize,
    /// Whether there may be more.
    pub at_least: bool,
}

/// Returns the most frequent causes of `outages`.
pub fn count_causes<'a>(outages: impl IntoIterator<Item = &'a InstanceOutage>) -> Vec<CauseCount> {
    let mut counts = BTreeMap::new();
    for InstanceOutage { cause, reason, .. } in outages {
        let code = reason.as_ref().map_or("", Reason::code);
        let first = || CauseCount {
            kind: *cause,
            code: code.to_owned(),
            message: reason.as_ref().map_or("", Reason::message).to_owned(),
            instances: 0,
        };
        counts.entry((*cause as u8, code)).or_insert_with(first).instances += 1;
    }
    let mut causes: Vec<_> = counts.into_values().collect();
    causes.sort_by_key(|cause| Reverse(cause.instances));
    causes.truncate(MAX_CAUSES);
    causes
}
