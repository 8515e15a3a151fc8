//! The state of a server in a Galera cluster or a replication group.
//!
//! A server that has lost its cluster still shows its variables, and `read_only` stays off.

use crate::error::MySqlError;
use crate::query::Session;
use crate::variables::Variables;
use muster_sdk::health_check::*;

/// Needs no privilege, and works while the server refuses other statements.
const GALERA_STATEMENT: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN \
     ('wsrep_cluster_status', 'wsrep_local_state', 'wsrep_ready')";
/// The `wsrep_local_state` of a server that keeps up with its cluster.
const SYNCED: &str = "4";

/// Returns the server's own state, and whether it reaches a majority of its group.
const GROUP_STATEMENT: &str = "SELECT MAX(IF(MEMBER_ID = @@server_uuid, MEMBER_STATE, NULL)), \
     2 * SUM(MEMBER_STATE <> 'UNREACHABLE') > COUNT(*) FROM performance_schema.replication_group_members";

pub(crate) fn is_galera(variables: &Variables) -> bool {
    // Some builds have `wsrep_on` without a provider, and then run alone.
    let has_provider = !matches!(variables.get("wsrep_provider"), None | Some("" | "none"));
    has_provider && variables.is_on("wsrep_on") != Some(false)
}

pub(crate) fn has_group(variables: &Variables) -> bool {
    variables.get("group_replication_group_name").is_some_and(|name| !name.is_empty())
}

/// A condition that keeps a server from being a full member of its cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClusterProblem {
    /// Galera refuses reads and writes outside the primary component.
    GaleraWithoutQuorum,
    GaleraNotReady,
    /// Percona XtraDB Cluster still serves clients, but asks proxies to send them elsewhere.
    GaleraMaintenance,
    /// A donor, or a server with `wsrep_desync`, serves clients but may fall behind.
    GaleraDesynced,
    /// Group Replication serves reads, and makes writes wait.
    GroupWithoutQuorum,
    /// The member is offline, recovering or expelled. After a restart it can be writable.
    OutsideGroup,
    /// The server does not tell the account. The text says what to do.
    Unknown(&'static str),
}

impl ClusterProblem {
    /// Returns `None` for a full member, and for a server that belongs to no cluster.
    pub(crate) fn query(
        session: &mut Session<impl Connection>,
        variables: &Variables,
    ) -> Result<Option<Self>, MySqlError> {
        if is_galera(variables) {
            Self::query_galera(session, variables)
        } else if has_group(variables) {
            Self::query_group(session)
        } else {
            Ok(None)
        }
    }

    fn query_galera(
        session: &mut Session<impl Connection>,
        variables: &Variables,
    ) -> Result<Option<Self>, MySqlError> {
        let status = Variables::of(&session.query_if_allowed(GALERA_STATEMENT)?.unwrap_or_default());
        let Some(component) = status.get("wsrep_cluster_status") else {
            return Ok(Some(Self::Unknown("Galera's state is unknown: allow SHOW GLOBAL STATUS")));
        };
        let rejects_queries = variables.get("wsrep_reject_queries").is_some_and(|value| value != "NONE");
        let is_in_maintenance = matches!(variables.get("pxc_maint_mode"), Some("MAINTENANCE" | "SHUTDOWN"));
        Ok(if !component.eq_ignore_ascii_case("Primary") {
            Some(Self::GaleraWithoutQuorum)
        } else if rejects_queries || status.is_on("wsrep_ready") == Some(false) {
            Some(Self::GaleraNotReady)
        } else if is_in_maintenance {
            Some(Self::GaleraMaintenance)
        } else {
            (status.get("wsrep_local_state") != Some(SYNCED)).then_some(Self::GaleraDesynced)
        })
    }

    fn query_group(session: &mut Session<impl Connection>) -> Result<Option<Self>, MySqlError> {
        let table = session.query_if_allowed(GROUP_STATEMENT)?.unwrap_or_default();
        let Some([state, has_majority]) = table.rows.first().map(Vec::as_slice) else {
            return Ok(Some(Self::Unknown(
                "the group's state is unknown: grant SELECT on performance_schema.replication_group_members",
            )));
        };
        Ok(match (state.as_deref(), has_majority.as_deref()) {
            (Some(b"ONLINE"), Some(b"1")) => None,
            (Some(b"ONLINE"), _) => Some(Self::GroupWithoutQuorum),
            _ => Some(Self::OutsideGroup),
        })
    }

    /// Returns whether a member of a group does not receive the group's current writes.
    pub(crate) const fn is_link_down(self) -> bool {
        matches!(self, Self::GroupWithoutQuorum | Self::OutsideGroup)
    }

    /// Returns a failure if the server cannot serve its clients, and otherwise a warning.
    pub(crate) fn verdict(self, serves_only_readers: bool) -> Verdict {
        // Without its group, a member can serve old data, but a write would hang or never reach the others.
        let without_group = |code, message: &str| {
            if serves_only_readers {
                Verdict::warning("mysql.link-down", message)
            } else {
                Verdict::failed(code, message)
            }
        };
        match self {
            Self::GaleraWithoutQuorum => {
                Verdict::failed("mysql.no-quorum", "the server is outside Galera's primary component")
            }
            Self::GaleraNotReady => Verdict::failed(
                "mysql.not-ready",
                "Galera refuses queries: wsrep_ready is off, or wsrep_reject_queries is set",
            ),
            Self::GaleraMaintenance => {
                Verdict::failed("mysql.maintenance", "the server is being drained: pxc_maint_mode is set")
            }
            Self::GaleraDesynced => {
                Verdict::warning("mysql.desynced", "the server is not synced with its Galera cluster")
            }
            Self::GroupWithoutQuorum => without_group(
                "mysql.no-quorum",
                "the server does not reach a majority of its replication group",
            ),
            Self::OutsideGroup => without_group(
                "mysql.outside-group",
                "the server is not online in its replication group; if it belongs to none, remove \
                 group_replication_group_name from its options",
            ),
            Self::Unknown(message) => Verdict::warning("mysql.cluster-unknown", message),
        }
    }
}
