//! The routes behind `muster import`.

use crate::Input;
use crate::naming::{InstanceParams, RegistrationParams};
use muster_core::Metadata;
use muster_core::migration::import::ImportResult;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::Value;
use std::collections::BTreeMap;

/// Maximum number of namespaces and groups with a quota that a dry run counts.
pub const MAX_PLANNED_SCOPES: usize = 100_000;
/// The start of the error of [`PutSeeds`] if the other members have applied it.
///
/// The wording is part of the API: clients that know no error reasons match it.
pub const MEMBERS_NOT_SEEDED: &str = "not every member was seeded";

routes! {
    ImportBatch: Post "/v3/admin/muster/import", Write Migration => BatchResults, input = Input::Json;
    ImportInstance: Post "/v3/admin/muster/import/instance", Write Migration => ImportedInstanceResult;
    RemoveImportedInstance: Delete "/v3/admin/muster/import/instance",
        Write Migration => ImportedInstanceResult;
    // Public, because the importer asks its source too, and must not send it the target's credentials.
    GetClusterId: Get "/v3/admin/muster/import/cluster", Public => ClusterIdentity;
    // Seeds reach every namespace and are exempt from quotas.
    PutSeeds: Put "/v3/admin/muster/seeds", Write Migration => SeedReport, input = Input::Json;
    ListRegistrations: Get "/v3/admin/muster/registrations", Read Migration => RegistrationList;
}

// The request bodies reject unknown keys, so that a misspelled `dryRun` cannot cause a write.
types! {
    /// Compare a batch of items from another server with the stored data, and write them.
    // The items are those of `import_items`, which have no schema.
    #[serde(deny_unknown_fields)]
    pub struct ImportBatch<C = Value, A = Value> {
        /// Only compare.
        #[serde(default)]
        pub dry_run: bool,
        /// Also write conflicting items.
        #[serde(default)]
        pub overwrite: bool,
        /// In a dry run, the value from the previous response, so that quotas count earlier batches.
        #[serde(default, deserialize_with = "bounded_counts")]
        pub planned: BTreeMap<String, u64>,
        /// At most 1,000 objects, each with one of the keys `namespace`, `version`, `history`, `delete`
        /// and `verify`.
        #[serde(default = "Vec::<C>::new")]
        pub configs: Vec<C>,
        /// At most 32 objects, each with one of the keys `user`, `role`, `permission`, `deleteUser`,
        /// `deleteRole`, `deletePermission` and `compareRole`.
        #[serde(default = "Vec::<A>::new")]
        pub access: Vec<A>,
    }

    pub struct BatchResults {
        /// One result per item, those of `configs` first.
        pub results: Vec<ImportResult>,
        /// The number of new configurations so far, for each scope with a quota.
        pub planned: BTreeMap<String, u64>,
    }

    /// Register a persistent instance of another server, unless a client has registered its address here.
    pub struct ImportInstance {
        #[serde(flatten)]
        pub registration: RegistrationParams,
        /// Also replace a client's registration. Default: `false`.
        pub overwrite: Option<bool>,
    }

    /// Deregister a persistent instance, unless a client has registered it since its import.
    pub struct RemoveImportedInstance {
        #[serde(flatten)]
        pub instance: InstanceParams,
    }

    /// Get the id of the cluster, to tell a source from the target.
    pub struct GetClusterId {}

    pub struct ClusterIdentity {
        /// Null until the node has joined a cluster.
        pub id: Option<String>,
    }

    /// List another registry's ephemeral instances on every member, until their providers register here.
    ///
    /// A request has at most 8 MiB and 20,000 services or instances. `skipped` in
    /// the response lists what was left out. Status 500 names the members that did not apply the request.
    #[serde(deny_unknown_fields)]
    pub struct PutSeeds {
        /// Each entry is the complete list of a service. Other services are not affected.
        pub services: Vec<SeededService>,
        /// The name of the registry, which every reader of these services sees: at most 256 bytes.
        /// Default: `Nacos`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub source: Option<String>,
        /// The time for which the seeds last without another request: 1 to 600,000. Default: 120,000.
        pub ttl_millis: Option<u64>,
        /// The time for which an earlier seed that is now omitted stays: at most 60,000. Default: 10,000.
        pub grace_millis: Option<u64>,
        /// Whether providers also move to the other registry. An instance of these services then stays listed
        /// for the grace period after its connection has ended. During a migration, the seeds also outlast a
        /// pause of all requests, for `naming.source-grace`. Default: false.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub two_way: Option<bool>,
    }

    #[serde(deny_unknown_fields)]
    pub struct SeededService {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        /// Default: `DEFAULT_GROUP`.
        pub group_name: Option<String>,
        pub service_name: String,
        pub instances: Vec<SeededInstance>,
    }

    #[serde(deny_unknown_fields)]
    pub struct SeededInstance {
        pub ip: String,
        pub port: u16,
        /// Default: `DEFAULT`.
        pub cluster_name: Option<String>,
        /// Default: 1.
        pub weight: Option<f64>,
        /// Default: true.
        pub healthy: Option<bool>,
        /// Default: true.
        pub enabled: Option<bool>,
        #[schemars(with = "Option<BTreeMap<String, String>>")]
        pub metadata: Option<Metadata>,
        pub instance_id: Option<String>,
    }

    pub struct SeedReport {
        pub members: usize,
        /// The seeds of these services that this member lists.
        pub listed: usize,
        /// The instances whose providers have registered here.
        pub moved: usize,
        pub skipped: Vec<SkippedSeed>,
    }

    /// List the instances that are registered here, without seeds and last-known instances.
    ///
    /// Ephemeral instances are left out while they are held back, or hidden because they fail.
    /// Status 503 means that the member is starting or cut off from the others.
    pub struct ListRegistrations {
        /// With `revision`, the values of an earlier response, to get only the services that
        /// have changed since.
        pub run: Option<String>,
        pub revision: Option<u64>,
    }

    pub struct RegistrationList {
        /// Identifies the member, until it restarts.
        pub run: String,
        pub revision: u64,
        /// Whether only changed services are listed.
        pub delta: bool,
        /// False while providers may still have to register again after a restart.
        pub complete: bool,
        pub services: Vec<RegisteredService>,
    }

    pub struct RegisteredService {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        pub instances: Vec<RegisteredInstance>,
    }

    /// An instance with its overrides applied.
    pub struct RegisteredInstance {
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
        pub weight: f64,
        pub healthy: bool,
        pub enabled: bool,
        pub ephemeral: bool,
        pub metadata: BTreeMap<String, String>,
        /// Whether its connection has just ended, so that it may be moving to the other registry.
        pub departed: bool,
    }

    /// A service or an instance that was not seeded.
    pub struct SkippedSeed {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        /// Null if the whole service was skipped.
        pub address: Option<String>,
        #[schemars(extend("enum" = ["invalid", "persistent", "full"]))]
        pub code: String,
        pub message: String,
    }
}

codes! {
    /// Only `done` has changed anything.
    pub enum ImportedInstanceResult { Done, RegisteredHere }
}

/// Keeps at most one entry more than [`MAX_PLANNED_SCOPES`], because an entry takes 20 times its
/// JSON in memory.
fn bounded_counts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, u64>, D::Error> {
    struct CountsVisitor;
    impl<'de> Visitor<'de> for CountsVisitor {
        type Value = BTreeMap<String, u64>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("counts by scope")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut counts = BTreeMap::new();
            while let Some((scope, count)) = map.next_entry()? {
                if counts.len() <= MAX_PLANNED_SCOPES {
                    counts.insert(scope, count);
                }
            }
            Ok(counts)
        }
    }
    deserializer.deserialize_map(CountsVisitor)
}
