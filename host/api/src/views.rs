//! Cluster-wide views of services and clients.
//!
//! Every member returns the same result, filtered by the caller's permissions, and none needs a quorum.

use crate::common::{MissingMember, ServiceParams, is_default};
use crate::naming::{CheckSource, EffectiveCheck, HealthChecker, InstanceOrigin, ServiceSelector};
use muster_core::access::LoginEnded;
use muster_core::incidents::CauseCount;
use muster_core::naming::{HealthSummary, InstanceCause, PrimaryStatus};
use muster_core::verdicts::concern::Concern;
use muster_core::verdicts::plugin::Outcome;
use muster_core::{Metadata, ServiceKey};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

routes! {
    ListServiceSummaries: Get "/v3/admin/muster/services", Read Services => ServiceSummaries;
    GetServiceDetail: Get "/v3/admin/muster/services/detail", Read Services => ServiceDetail;
    ListClusterSubscribers: Get "/v3/admin/muster/services/subscribers", Read Services => Subscribers;
    TestCheck: Post "/v3/admin/muster/services/test-check", Write Services => CheckTest;
    ListClientSummaries: Get "/v3/admin/muster/clients", Read Services => ClientSummaries;
    GetClientDetail: Get "/v3/admin/muster/clients/detail", Read Services => ClientDetail;
    DisconnectClients: Post "/v3/admin/muster/clients/disconnect", Write Users => ClientSummaries;
}

types! {
    /// List services with their actually and effectively healthy instances, subscribers and checkers.
    #[derive(Default)]
    pub struct ListServiceSummaries {
        /// Default: all namespaces.
        pub namespace_id: Option<String>,
        /// Only services with an instance whose `ip:port` contains this.
        pub address: Option<String>,
        /// Only services whose name or group contains this, in any case, or the `ip:port`, service cluster
        /// or a metadata value of a listed or lost instance.
        pub search: Option<String>,
        /// Only services whose name matches this pattern, in which `*` is a wildcard.
        pub name: Option<String>,
        /// Only services with a `destination`.
        #[serde(default, skip_serializing_if = "is_default")]
        pub falling_back: bool,
        /// Add `checks`.
        #[serde(default, skip_serializing_if = "is_default")]
        pub checks: bool,
        /// Leave `services` empty, for a caller that needs only `checks`.
        #[serde(default, skip_serializing_if = "is_default")]
        pub omit_services: bool,
    }

    /// A check that is in effect in a service cluster.
    pub struct ServiceCheck {
        #[serde(flatten)]
        pub service: ServiceName,
        #[serde(flatten)]
        pub check: EffectiveCheck,
    }

    pub struct ServiceSummaries {
        /// Sorted by namespace, group and name.
        pub services: Vec<ServiceSummary>,
        /// The checks of these services that come from no binding. Only on request.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub checks: Option<Vec<ServiceCheck>>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    /// A service with its instance and subscriber counts.
    pub struct ServiceSummary {
        #[serde(flatten)]
        pub name: ServiceName,
        /// Whether it no longer exists, and is shown because it is down or has subscribers.
        #[serde(default, skip_serializing_if = "is_default")]
        pub removed: bool,
        pub ephemeral: bool,
        #[serde(flatten)]
        pub health: HealthSummary,
        /// On all members, up to 5 s old. A UDP client counts at each member that it polls.
        pub subscribers: usize,
        /// The checker types that probe its instances.
        pub checkers: BTreeSet<String>,
        /// Present if the service has a single primary.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub primary: Option<PrimaryStatus>,
        /// Whether it does so, and has a `MYSQL` check for writers that passes a replica which accepts
        /// writes.
        #[serde(default, skip_serializing_if = "is_default")]
        pub passes_writable_replicas: bool,
        /// Whether its database check sees a replica, but implies no record of the primary.
        #[serde(default, skip_serializing_if = "is_default")]
        pub lacks_primary_record: bool,
        /// The instances that were lost in the last hour, and not replaced. They are not in `total`.
        #[serde(default, skip_serializing_if = "is_default")]
        pub lost: usize,
        /// The start of its oldest current failure or loss, or else since when it is empty, if that is known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub since: Option<u64>,
        /// The most frequent cause of those.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub cause: Option<CauseCount>,
        /// At most one of each kind.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub concerns: Vec<Concern>,
        /// The other sites whose instances its callers get, instead of its own.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub fallback_sites: Vec<String>,
        /// Present if any of its callers get the instances of other sites.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub destination: Option<muster_core::views::sites::CallDestination>,
        /// The ids of its incidents. Absent from the details of a service.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub incidents: Vec<String>,
    }

    /// Get a service with its clusters and instances, and the cause for each unhealthy instance.
    ///
    /// Returns 404 with code 21008 if the service does not exist, unless it is still shown as `removed`.
    pub struct GetServiceDetail {
        #[serde(flatten)]
        pub service: ServiceParams,
    }

    pub struct ServiceDetail {
        pub service: ServiceSummary,
        pub protect_threshold: f64,
        #[schemars(with = "BTreeMap<String, String>")]
        pub metadata: Metadata,
        pub selector: ServiceSelector,
        /// Whether the caller may change the service.
        pub writable: bool,
        /// Changes with the stored settings of the service and its clusters. Null unless it is writable.
        pub version: Option<String>,
        /// Those with instances or stored settings.
        pub clusters: Vec<ServiceCluster>,
        /// Sorted by address.
        pub instances: Vec<ServiceInstance>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct ServiceCluster {
        pub name: String,
        pub instances: usize,
        /// Whether its instances are probed. Ephemeral ones are probed only by a saved, bound or named check.
        pub checked: bool,
        pub health_checker: HealthChecker,
        pub source: CheckSource,
        /// Whether the check probes instances that are registered in a batch.
        #[serde(default)]
        pub probes_batches: bool,
        /// Whether the last change of its stored settings can be undone.
        #[serde(default)]
        pub undoable: bool,
        pub check_port: u16,
        pub use_instance_port: bool,
        #[schemars(with = "BTreeMap<String, String>")]
        pub metadata: Metadata,
    }

    pub struct ServiceInstance {
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
        pub weight: f64,
        pub enabled: bool,
        pub ephemeral: bool,
        /// The actual health.
        pub healthy: bool,
        /// The health that clients see, if it is enabled.
        pub effective_healthy: bool,
        #[serde(flatten)]
        pub check: crate::naming::CheckProgress,
        #[schemars(with = "BTreeMap<String, String>")]
        pub metadata: Metadata,
        /// Null if it is not known to fail, or the responsible member did not respond.
        pub cause: Option<InstanceCause>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub origin: Option<InstanceOrigin>,
    }

    /// List the subscribers of a service, their members, and whether they acknowledged the last push.
    pub struct ListClusterSubscribers {
        #[serde(flatten)]
        pub service: ServiceParams,
        /// Whether to query the other members. Default: `true`.
        pub aggregation: Option<bool>,
    }

    pub struct Subscribers {
        pub subscribers: Vec<Subscriber>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct Subscriber {
        pub client_id: String,
        pub ip: String,
        /// The UDP port; 0 for gRPC.
        pub port: u16,
        pub transport: PushTransport,
        pub app: String,
        pub agent: String,
        pub clusters: String,
        pub member: String,
        /// Null for UDP.
        pub push: Option<PushState>,
    }

    /// The pushes of one service to one connection.
    #[derive(Copy)]
    pub struct PushState {
        pub state: PushDelivery,
        /// Time of the change that the outstanding push reports.
        pub since: Option<u64>,
    }

    /// Run a checker once against a registered instance, without saving it.
    ///
    /// The restrictions on settings and targets are those of saving the checker. Invalid settings are listed
    /// by key in `errors`, with status 200.
    pub struct TestCheck {
        #[serde(flatten)]
        pub service: ServiceParams,
        pub ip: String,
        pub port: u16,
        /// Default: `DEFAULT`.
        pub cluster_name: Option<String>,
        /// A JSON object with `type` and the settings. `******` stands for a stored secret.
        pub health_checker: String,
        /// Default: `true`.
        pub use_instance_port4_check: Option<bool>,
        /// Required if `useInstancePort4Check` is false.
        pub check_port: Option<u16>,
        /// The service cluster's metadata as a JSON object, for the timeout that it sets.
        pub metadata: Option<String>,
        /// Also run the check that is in effect, and compare the verdicts.
        pub compare: Option<bool>,
        /// Also run the checker against simulated faults of the instance, which is probed once more for them.
        pub faults: Option<bool>,
    }

    pub struct CheckTest {
        /// If there are any, the check did not run.
        pub errors: Vec<CheckTestError>,
        /// Likely mistakes in the settings. Absent if there are none.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<String>,
        pub result: Option<CheckTestResult>,
        /// With `compare`: the result of the check in effect, unless the instance is not checked.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub current: Option<CheckTestResult>,
        /// With `compare`: whether the outcome or a published fact would change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub changes: Option<bool>,
        /// With `faults`: the verdict for each simulated fault.
        /// Absent if the instance has no allowed address.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub faults: Option<Vec<CheckFaultResult>>,
    }

    pub struct CheckFaultResult {
        /// `closed-port`, `silence`, `status-500`, `empty-body`, `cut-off`, `closes`, `noise`, `unreachable`
        /// or `times-out`. It ends in `@N` if only step N of the real probe is broken.
        pub fault: String,
        /// That step in English, such as `GET /varz on port 8222`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub step: Option<String>,
        /// The fault in English.
        pub description: String,
        pub outcome: CheckOutcome,
        pub code: String,
        pub message: String,
    }

    #[schemars(extend("enum" = ["passed", "warning", "failed", "failed-now", "inconclusive"]))]
    pub struct CheckOutcome(pub String);

    pub struct CheckTestError {
        /// The setting. Empty if the error concerns the whole checker.
        pub key: String,
        pub message: String,
    }

    pub struct CheckTestResult {
        pub outcome: CheckOutcome,
        pub code: String,
        pub message: String,
        pub facts: BTreeMap<String, String>,
        pub duration_millis: u64,
        /// The port that was checked.
        pub port: u16,
        /// The member that ran the check.
        pub member: String,
    }

    /// List the clients of all members, sorted by address.
    ///
    /// These are gRPC connections, and HTTP clients with ephemeral instances or UDP subscriptions. A caller
    /// who may not read all services sees the clients of those that it may read.
    pub struct ListClientSummaries {
        /// Part of the address, application or id.
        pub search: Option<String>,
    }

    /// Close the gRPC connections whose credentials were revoked, on all members.
    ///
    /// Returns these connections, without counting their instances and subscriptions.
    pub struct DisconnectClients {
        /// Only those of this user, or of `key:NAME`.
        pub user: Option<String>,
        /// Only list them.
        #[serde(default)]
        pub dry_run: bool,
    }

    pub struct ClientSummaries {
        pub clients: Vec<ClientSummary>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    #[derive(Default)]
    pub struct ClientSummary {
        pub client_id: String,
        pub transport: ClientTransport,
        pub ip: String,
        pub port: Option<u16>,
        pub app: String,
        pub agent: String,
        /// `naming` or `config`, as the SDK reports it.
        pub module: String,
        pub connected_at: Option<u64>,
        pub last_active_at: Option<u64>,
        pub tls: bool,
        /// The user, or `key:NAME`, of a gRPC connection, if the caller may list that user.
        pub user: Option<String>,
        /// `expired` or `revoked`, if clients must log in and this login has ended.
        #[schemars(with = "Option<String>")]
        pub login_ended: Option<LoginEnded>,
        pub instances: usize,
        pub subscriptions: usize,
        // Set by the node that gathers the clients, and so empty or absent between members.
        #[serde(default)]
        pub member: String,
    }

    /// Get a client with its instances and subscriptions.
    ///
    /// Returns 404 if no member has it, and 500 if a member that may have it did not respond.
    pub struct GetClientDetail {
        pub client_id: String,
    }

    pub struct ClientDetail {
        pub client: ClientSummary,
        pub labels: BTreeMap<String, String>,
        pub instances: Vec<ClientDetailInstance>,
        pub subscriptions: Vec<ClientDetailSubscription>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct ClientDetailInstance {
        #[serde(flatten)]
        pub service: ServiceName,
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
    }

    pub struct ClientDetailSubscription {
        #[serde(flatten)]
        pub service: ServiceName,
        pub clusters: String,
        pub push: Option<PushState>,
    }
}

codes! {
    pub enum PushTransport {
        Grpc,
        Udp,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }

    /// `pending`: a push waits, is withheld or is not acknowledged yet.
    /// `failing`: the client has let pushes time out.
    pub enum PushDelivery {
        Acknowledged,
        Pending,
        Failing,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }

    #[derive(Default)]
    pub enum ClientTransport {
        Grpc,
        #[default]
        Http,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}

/// A service's key as `namespaceId`, `groupName` and `serviceName`. Long lists share the key's text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceName(pub ServiceKey);

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct NameFields<T> {
    namespace_id: T,
    group_name: T,
    service_name: T,
}

impl From<Outcome> for CheckOutcome {
    fn from(outcome: Outcome) -> Self {
        Self(outcome.as_str().into())
    }
}

impl Serialize for ServiceName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(key) = self;
        NameFields { namespace_id: key.namespace(), group_name: key.group(), service_name: key.name() }
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ServiceName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = NameFields::<String>::deserialize(deserializer)?;
        Ok(Self(ServiceKey::new(&name.namespace_id, &name.group_name, &name.service_name)))
    }
}

impl JsonSchema for ServiceName {
    fn schema_name() -> Cow<'static, str> {
        "ServiceName".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        NameFields::<String>::json_schema(generator)
    }
}
