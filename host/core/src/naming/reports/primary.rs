//! The primary of a service, as status, metrics and commands show it.

use crate::model::listed::Listed;
use crate::naming::ServiceSnapshot;
use crate::primary::{PrimaryRecord, ServerRecord, Standing};
use crate::verdicts::facts;
use crate::verdicts::roles::Role;
use serde::{Deserialize, Serialize};

/// Maximum number of servers in [`PrimaryStatus::rivals`].
const MAX_NAMED_RIVALS: usize = 10;
/// Maximum number of servers in [`PrimaryStatus::servers`].
const MAX_NAMED_SERVERS: usize = 64;

/// The primary of a service that has a single one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PrimaryStatus {
    /// False from the declaration until the cluster has created the record, which needs a quorum.
    pub has_record: bool,
    /// The recorded server. Null while the record is empty.
    pub recorded: Option<ServerAddress>,
    /// When it took the record, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// Whether writers get a primary.
    pub is_working: bool,
    /// Whether writers get every healthy server, because the check reports no roles.
    #[serde(default)]
    pub lacks_roles: bool,
    /// The other enabled servers that accept writes, at most ten. Any of them is a conflict.
    pub rivals: Vec<RivalServer>,
    /// Whether the service does not declare a single primary, and only its check implies one.
    #[serde(default)]
    pub is_implied: bool,
    /// The servers that have been probed, at most 64.
    #[serde(default)]
    pub servers: Vec<ServerStatus>,
}

/// The place of a server in the replication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServerStatus {
    /// The server.
    #[serde(flatten)]
    pub server: ServerAddress,
    /// Its relation to the recorded server.
    pub standing: Standing,
    /// Null if it does not respond, or its check reports no role.
    pub role: Option<Role>,
    /// The address of the server from which it streams, if that is one of the service.
    pub source: Option<String>,
    /// Whether it streams, also from a server that is not known.
    pub is_streaming: bool,
}

impl ServerStatus {
    fn new((id, known): (&String, &ServerRecord)) -> Self {
        Self {
            server: ServerAddress::from_id(id),
            standing: known.standing,
            role: known.role(),
            source: known.upstream.as_ref().map(|id| ServerAddress::from_id(id).address),
            is_streaming: known.observation.has_link.unwrap_or(known.observation.source.is_some()),
        }
    }
}

/// A server of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServerAddress {
    /// `ip:port`, or `[ip]:port` for IPv6.
    pub address: String,
    /// Its service cluster.
    pub cluster_name: String,
}

/// A server that accepts writes, and is not the recorded primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RivalServer {
    /// The server.
    #[serde(flatten)]
    pub server: ServerAddress,
    /// Whether it gets writers, as it did before the service had a record.
    pub is_listed: bool,
    /// Whether it has just been promoted, and so takes over if the recorded server fails or is demoted.
    pub is_promoted: bool,
}

impl ServerAddress {
    /// Parses an [`Instance::metadata_id`](crate::Instance::metadata_id).
    pub fn from_id(id: &str) -> Self {
        let (address, cluster) = id.rsplit_once(':').unwrap_or((id, ""));
        let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { address.to_owned() };
        Self { address, cluster_name: cluster.to_owned() }
    }
}

impl ServiceSnapshot {
    fn declares_single_primary(&self) -> bool {
        self.metadata.as_ref().is_some_and(|stored| facts::declares_single_primary(&stored.metadata))
    }

    /// Returns whether it should have a primary. One that is only implied may be outside a readers' service.
    fn expects_primary(&self) -> bool {
        let is_reader = |one: &ServerRecord| one.role() == Some(Role::Replica) && one.observation.is_passing;
        let has_only_replicas = |record: &PrimaryRecord| {
            record.primary().is_none()
                && record.rivals().next().is_none()
                && record.servers().values().any(is_reader)
        };
        self.declares_single_primary()
            || self.primary_record().is_some_and(|record| !record.is_dormant() && !has_only_replicas(record))
    }

    /// Returns whether its recorded primary works, but gets no calls because the check asks for replicas.
    fn has_unwanted_primary(&self) -> bool {
        self.primary_record().and_then(PrimaryRecord::recorded).is_some_and(|one| one.observation.is_unwanted)
    }

    /// Returns the enabled instances that accept writes, and are not the recorded primary.
    fn rivals(&self) -> Vec<&Listed> {
        let rivals = self.primary_record().into_iter().flat_map(PrimaryRecord::rivals);
        let listed = rivals.filter_map(|(server, _)| self.instances.get_by_id(server));
        listed.filter(|one| one.enabled).collect()
    }

    /// Returns the confirmed primaries, if the service has a single one. While another writable
    /// server is held back beside a listed primary, both count.
    pub fn primaries(&self) -> Option<Vec<&Listed>> {
        (self.expects_primary() && !self.has_unwanted_primary()).then(|| {
            let mut listed: Vec<_> = self.instances.iter().filter(|one| one.is_primary()).collect();
            let mut held_back = self.rivals();
            held_back.retain(|one| !one.is_primary());
            if listed.is_empty() || held_back.is_empty() {
                listed.retain(|one| one.is_confirmed_primary());
                return listed;
            }
            [listed, held_back].concat()
        })
    }

    /// Returns the state of its primary, if the service has a single one.
    pub fn primary_status(&self) -> Option<PrimaryStatus> {
        let record = self.primary_record();
        let recorded = record.and_then(|record| record.primary());
        let rival = |instance: &Listed| {
            let id = instance.metadata_id();
            let standing = record.and_then(|record| record.servers().get(&id)).map(|known| known.standing);
            RivalServer {
                server: ServerAddress::from_id(&id),
                is_listed: instance.is_primary(),
                is_promoted: standing == Some(Standing::Promoted),
            }
        };
        self.expects_primary().then(|| PrimaryStatus {
            has_record: record.is_some(),
            recorded: recorded.map(|recorded| ServerAddress::from_id(&recorded.server)),
            since: recorded.map(|recorded| recorded.since.0),
            is_working: self.has_unwanted_primary() || self.instances.iter().any(Listed::is_primary),
            lacks_roles: record.is_some_and(PrimaryRecord::lacks_roles)
                && self.instances.iter().any(|one| one.enabled && one.healthy),
            rivals: self.rivals().into_iter().take(MAX_NAMED_RIVALS).map(rival).collect(),
            is_implied: !self.declares_single_primary(),
            servers: record
                .into_iter()
                .flat_map(PrimaryRecord::servers)
                .take(MAX_NAMED_SERVERS)
                .map(ServerStatus::new)
                .collect(),
        })
    }
}
