//! The role of a server, and its verdict in the modes `master` and `any`.

use crate::cluster::ClusterProblem;
use crate::error::{MySqlError, redact};
use crate::identity::Identity;
use crate::options::{CheckOptions, VerdictMode, WritableReplica};
use crate::query::Session;
use crate::replication::{Hidden, Replication};
use crate::variables::Variables;
use muster_sdk::health_check::*;

/// Works on MySQL 5.7, MySQL 8 and MariaDB: an unknown variable yields no row instead of an error.
pub(crate) const ROLE_STATEMENT: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN \
     ('read_only', 'super_read_only', 'innodb_read_only', 'version', 'aurora_version', \
     'server_id', 'server_uuid', 'log_bin', 'wsrep_on', 'wsrep_provider', 'wsrep_reject_queries', \
     'pxc_maint_mode', 'group_replication_group_name', 'group_replication_single_primary_mode')";

const READ_ONLY_VARIABLES: [&str; 3] = ["innodb_read_only", "read_only", "super_read_only"];

const STUCK: &str = "the replica has stopped applying what it receives; see its replication status";
const LAGS: &str = "the replica lags by more than max-lag";
const MAY_LAG: &str = "the replica does not replicate, so it may lag by more than max-lag";

/// The state that a server reports.
pub(crate) struct Status {
    version: Option<String>,
    /// Names of the read-only variables that are on; `None` if the server has none of them.
    read_only: Option<Vec<&'static str>>,
    replication: Option<Replication>,
    cluster: Option<ClusterProblem>,
    identity: Identity,
    /// MySQL creates it with the data directory. MariaDB has none.
    uuid: Option<String>,
}

impl Status {
    pub(crate) fn query(session: &mut Session<impl Connection>) -> Result<Self, MySqlError> {
        let variables = Variables::of(&session.query(ROLE_STATEMENT)?);
        let version = variables.get("version").map(str::to_owned);
        let mut read_only: Option<Vec<_>> = None;
        for name in READ_ONLY_VARIABLES {
            if let Some(is_on) = variables.is_on(name) {
                read_only.get_or_insert_default().extend(is_on.then_some(name));
            }
        }
        let channels = match &version {
            Some(version) => Replication::query(session, version)?,
            None => Err(Hidden::Unsupported),
        };
        let cluster = ClusterProblem::query(session, &variables)?;
        let identity = Identity::of(&variables, &channels, cluster);
        let uuid = variables.get("server_uuid").map(str::to_owned);
        Ok(Self { version, read_only, replication: channels.ok().flatten(), cluster, identity, uuid })
    }

    pub(crate) fn verdict(self, options: &CheckOptions<'_>) -> Verdict {
        let by_role = match options.follows_replication {
            true => self.lineage_verdict(options),
            false => self.role_verdict(options),
        };
        let is_read_only = self.read_only.as_ref().is_some_and(|names| !names.is_empty());
        // An ordinary replica may have the settings of a group that it has left, or is yet to join.
        let is_listed_as_replica = options.mode == VerdictMode::Any
            && options.writable_replica != WritableReplica::Primary
            && self.is_replicating();
        let verdict = match self.cluster.map(|problem| problem.verdict(is_read_only || is_listed_as_replica))
        {
            // The failure has no role: the rest of the cluster may have replaced this primary.
            Some(failure) if failure.outcome == Outcome::Failed => failure,
            Some(warning) if by_role.outcome == Outcome::Passed => {
                Verdict { facts: by_role.facts, ..warning }
            }
            _ => by_role,
        };
        match self.version {
            Some(version) => verdict.fact("version", redact(version, options.password)),
            None => verdict,
        }
    }

    fn is_replicating(&self) -> bool {
        self.replication.as_ref().is_some_and(|state| state.is_started)
    }

    /// Returns the verdict with the facts by which the node follows the replication.
    fn lineage_verdict(&self, options: &CheckOptions<'_>) -> Verdict {
        let is_writable = self.read_only.as_ref().is_some_and(Vec::is_empty);
        let verdict = match (&self.replication, &self.identity) {
            (Some(channels), Identity::Id(_))
                if is_writable && options.writable_replica == WritableReplica::Warn =>
            {
                writable_verdict(channels, options)
            }
            // Stopping the channel promotes no replica.
            (Some(_), _) if is_writable && options.writable_replica == WritableReplica::Replica => {
                self.replica_verdict(options, None)
            }
            _ => self.role_verdict(options),
        };
        match &self.identity {
            Identity::Id(id) => {
                let source = self.replication.as_ref().and_then(|state| state.source.as_ref());
                let facts = [("id", Some(id)), ("source", source), ("installation", self.uuid.as_ref())];
                let facts = facts.into_iter().filter_map(|(name, value)| Some((name, value?)));
                facts.fold(verdict, |verdict, (name, value)| verdict.fact(name, value))
            }
            Identity::Peer => verdict.fact("topology", "multi-primary"),
            Identity::MissingGrant if matches!(verdict.outcome, Outcome::Passed | Outcome::Warning) => {
                let message = "the account cannot see whom the server replicates from; grant it REPLICATION \
                               CLIENT, or REPLICA MONITOR on MariaDB 10.5.9 or later";
                Verdict { facts: verdict.facts, ..Verdict::warning("mysql.missing-grant", message) }
            }
            Identity::MissingGrant | Identity::RoleOnly => verdict,
        }
    }

    fn role_verdict(&self, options: &CheckOptions<'_>) -> Verdict {
        match self.read_only.as_deref() {
            None => Verdict::inconclusive(
                "mysql.role-unknown",
                "the server does not report whether it is read-only",
            ),
            Some([]) if options.writable_replica == WritableReplica::Primary => {
                Verdict::passed().fact("role", "primary")
            }
            Some([]) if self.is_replicating() => self.replica_verdict(options, None),
            // A promotion often leaves the channel behind, but so does stopping a writable replica.
            Some([]) if self.replication.is_some() => Verdict::warning(
                "mysql.replication-stopped",
                "the server accepts writes and its replication is stopped; if it is the primary, reset that",
            )
            .fact("role", "primary"),
            Some([]) => Verdict::passed().fact("role", "primary"),
            Some(names) => {
                let names = names.join(", ");
                self.replica_verdict(options, Some(&names)).fact("read-only", names)
            }
        }
    }

    /// `read_only` names the variables that are on, unless the replica accepts writes.
    fn replica_verdict(&self, options: &CheckOptions<'_>, read_only: Option<&str>) -> Verdict {
        let needs_primary = options.mode == VerdictMode::Master;
        let is_link_down = match &self.replication {
            Some(state) => !state.is_linked,
            None => self.cluster.is_some_and(ClusterProblem::is_link_down),
        };
        let lag = self.replication.as_ref().and_then(|state| state.lag_seconds);
        let is_stuck = self.replication.as_ref().is_some_and(|state| state.is_stuck);
        let verdict = match (read_only, options.max_lag) {
            (Some(names), _) if needs_primary => {
                Verdict::failed("mysql.read-only", format!("the server is read-only: {names}"))
            }
            (None, _) if needs_primary && options.writable_replica == WritableReplica::Replica => {
                Verdict::failed("mysql.read-only", "the server is a replica, although it accepts writes")
            }
            _ if is_stuck && options.follows_replication => Verdict::failed_now("mysql.lag", STUCK),
            (_, Some(max)) if lag.is_some_and(|lag| lag > max) => Verdict::failed("mysql.lag", LAGS),
            (_, Some(_)) if is_link_down => Verdict::failed("mysql.lag", MAY_LAG),
            _ if is_link_down => Verdict::warning("mysql.link-down", "the replica does not replicate"),
            (None, _) if options.writable_replica == WritableReplica::Warn => Verdict::warning(
                "mysql.writable-replica",
                "the server is a replica and accepts writes; turn on read_only, or set writable-replica",
            ),
            (_, Some(_)) if lag.is_none() => {
                Verdict::warning("mysql.lag-unknown", "max-lag has no effect: the account sees no lag")
            }
            _ => Verdict::passed(),
        };
        let mut verdict = verdict.fact("role", "replica");
        if self.replication.is_some() || is_link_down {
            verdict = verdict.fact("link", if is_link_down { "down" } else { "up" });
        }
        match lag {
            Some(lag) => verdict.fact("lag-seconds", lag.to_string()),
            None => verdict,
        }
    }
}

/// Returns the verdict of a writable server that has a channel. Only the node knows whether the source is a
/// server of the service, so the fact `channel` leaves the role to it.
/// `replica-passes` tells it that this check accepts either.
fn writable_verdict(channels: &Replication, options: &CheckOptions<'_>) -> Verdict {
    let serves_readers = options.mode == VerdictMode::Any;
    let verdict = match (options.max_lag, channels.lag_seconds) {
        _ if !channels.is_started => Verdict::warning(
            "mysql.replication-stopped",
            "the server accepts writes and has a stopped channel; if it is the primary, reset that",
        ),
        _ if serves_readers && channels.is_stuck => Verdict::failed_now("mysql.lag", STUCK),
        (Some(max), Some(lag)) if lag > max => Verdict::failed("mysql.lag", LAGS),
        (Some(_), _) if !channels.is_linked => Verdict::failed("mysql.lag", MAY_LAG),
        _ => Verdict::warning(
            "mysql.writable-replica",
            "the server replicates and accepts writes; if it is a replica, turn on read_only",
        ),
    };
    let link = if channels.is_linked { "up" } else { "down" };
    let verdict = verdict.fact("role", "primary").fact("channel", "true").fact("link", link);
    let verdict = if serves_readers { verdict.fact("replica-passes", "true") } else { verdict };
    match channels.lag_seconds {
        Some(lag) => verdict.fact("lag-seconds", lag.to_string()),
        None => verdict,
    }
}
