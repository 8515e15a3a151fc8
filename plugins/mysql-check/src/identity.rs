//! How a server is named in the replication.

use crate::cluster::{self, ClusterProblem};
use crate::replication::{Hidden, Replication};
use crate::variables::Variables;

/// What the check can tell about a server's place in the replication.
pub(crate) enum Identity {
    /// Its replicas name this as their source.
    Id(String),
    /// It is one of several primaries by design.
    Peer,
    /// The account may not see whom it replicates from.
    MissingGrant,
    /// Its replicas name no source, as in Aurora and in a replication group.
    RoleOnly,
}

impl Identity {
    pub(crate) fn of(
        variables: &Variables,
        channels: &Result<Option<Replication>, Hidden>,
        problem: Option<ClusterProblem>,
    ) -> Self {
        // An ordinary replica may have the settings of a group that it has left, or is yet to join.
        let has_left = problem == Some(ClusterProblem::OutsideGroup) && matches!(channels, Ok(Some(_)));
        let is_in_group = cluster::has_group(variables) && !has_left;
        let is_multi_primary = variables.is_on("group_replication_single_primary_mode") == Some(false);
        match channels {
            _ if cluster::is_galera(variables) || (is_in_group && is_multi_primary) => Self::Peer,
            _ if is_in_group || variables.get("aurora_version").is_some() => Self::RoleOnly,
            Err(Hidden::MissingGrant) => Self::MissingGrant,
            Err(Hidden::Unsupported) => Self::RoleOnly,
            Ok(_) => id(variables).map_or(Self::RoleOnly, Self::Id),
        }
    }
}

fn id(variables: &Variables) -> Option<String> {
    if let Some(uuid) = variables.get("server_uuid") {
        return Some(uuid.to_owned());
    }
    // A new MariaDB has the id 1, as many primaries do. Without a binary log, it is no one's source.
    let suffix = if variables.is_on("log_bin") == Some(false) { "-without-binlog" } else { "" };
    Some(format!("{}{suffix}", variables.get("server_id")?))
}
