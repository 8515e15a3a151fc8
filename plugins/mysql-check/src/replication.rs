//! The replication state of a server.

use crate::error::MySqlError;
use crate::query::{Session, Table};
use crate::wire::sanitize;
use muster_sdk::health_check::Connection;

/// The error for a missing global privilege.
const ER_SPECIFIC_ACCESS_DENIED: u16 = 1227;

/// Why the channels of a server are not known.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hidden {
    MissingGrant,
    /// It only speaks MySQL's protocol, as a proxy does.
    Unsupported,
}

/// The state of the channels through which a server replicates.
pub(crate) struct Replication {
    /// Some thread runs or tries to connect.
    pub(crate) is_started: bool,
    /// Every channel receives and applies events.
    pub(crate) is_linked: bool,
    /// The greatest lag, if all channels know theirs.
    pub(crate) lag_seconds: Option<u64>,
    /// Some applier has stopped on an error, or while its receiver runs.
    pub(crate) is_stuck: bool,
    /// The id of the server from which the first connected channel receives.
    pub(crate) source: Option<String>,
}

impl Replication {
    /// Returns `None` if the server has no channel.
    pub(crate) fn query(
        session: &mut Session<impl Connection>,
        version: &str,
    ) -> Result<Result<Option<Self>, Hidden>, MySqlError> {
        let table = match session.try_query(statement(version))? {
            Ok(table) => table,
            Err(ER_SPECIFIC_ACCESS_DENIED) => return Ok(Err(Hidden::MissingGrant)),
            Err(_) => return Ok(Err(Hidden::Unsupported)),
        };
        let channels = table.rows.iter().filter_map(|row| Self::parse_channel(&table, row));
        Ok(Ok(channels.reduce(|one, other| Self {
            is_started: one.is_started || other.is_started,
            is_linked: one.is_linked && other.is_linked,
            lag_seconds: one.lag_seconds.zip(other.lag_seconds).map(|(one, other)| one.max(other)),
            is_stuck: one.is_stuck || other.is_stuck,
            source: one.source.or(other.source),
        })))
    }

    fn parse_channel(table: &Table, row: &[Option<Vec<u8>>]) -> Option<Self> {
        let field = |names: &[&str]| {
            let index = table.columns.iter().position(|column| names.contains(&column.as_str()))?;
            str::from_utf8(row.get(index)?.as_deref()?).ok()
        };
        // The primary of a replication group has these channels too.
        if field(&["Channel_Name"]).is_some_and(|name| name.starts_with("group_replication_")) {
            return None;
        }
        let threads = [
            field(&["Replica_IO_Running", "Slave_IO_Running"])?,
            field(&["Replica_SQL_Running", "Slave_SQL_Running"])?,
        ];
        let lag = field(&["Seconds_Behind_Source", "Seconds_Behind_Master"]);
        let is_linked = threads == ["Yes"; 2];
        let [is_receiving, is_applying] = threads.map(|state| state == "Yes");
        let has_error = field(&["Last_SQL_Errno"]).is_some_and(|code| code != "0");
        // Only MariaDB has no UUID. A receiver that is not connected still names its last source.
        let source = field(&["Source_UUID", "Master_UUID"]).or_else(|| field(&["Master_Server_Id"]));
        Some(Self {
            is_started: threads != ["No"; 2],
            is_linked,
            // Without a link, 0 means only that the replica has applied what it once received.
            lag_seconds: lag.and_then(|text| text.parse().ok()).filter(|&lag| is_linked || lag > 0),
            is_stuck: !is_applying && (is_receiving || has_error),
            source: source.filter(|id| is_receiving && !id.is_empty()).map(|id| sanitize(id.as_bytes(), 64)),
        })
    }
}

/// Returns the statement that lists all channels.
/// MySQL renamed it in 8.0.22, and dropped the old name in 8.4.
pub(crate) fn statement(version: &str) -> &'static str {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|number| number.parse().ok()).collect();
    if version.contains("MariaDB") {
        "SHOW ALL SLAVES STATUS"
    } else if numbers[..] >= [8, 0, 22][..] {
        "SHOW REPLICA STATUS"
    } else {
        "SHOW SLAVE STATUS"
    }
}
