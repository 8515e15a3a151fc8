//! The replication state of a server.

use crate::error::MySqlError;
use crate::query::{Session, Table};
use muster_sdk::health_check::Connection;

/// The state of the channels through which a server replicates.
#[derive(Clone, Copy)]
pub(crate) struct Replication {
    /// Some thread runs or tries to connect.
    pub(crate) is_started: bool,
    /// Every channel receives and applies events.
    pub(crate) is_linked: bool,
    /// The greatest lag, if all channels know theirs.
    pub(crate) lag_seconds: Option<u64>,
}

impl Replication {
    /// Returns `None` if the server has no channel, or the account may not see them.
    pub(crate) fn query(
        session: &mut Session<impl Connection>,
        version: &str,
    ) -> Result<Option<Self>, MySqlError> {
        let table = session.query_if_allowed(statement(version))?.unwrap_or_default();
        let channels = table.rows.iter().filter_map(|row| Self::parse_channel(&table, row));
        Ok(channels.reduce(|one, other| Self {
            is_started: one.is_started || other.is_started,
            is_linked: one.is_linked && other.is_linked,
            lag_seconds: one.lag_seconds.zip(other.lag_seconds).map(|(one, other)| one.max(other)),
        }))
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
        Some(Self {
            is_started: threads != ["No"; 2],
            is_linked,
            // Without a link, 0 means only that the replica has applied what it once received.
            lag_seconds: lag.and_then(|text| text.parse().ok()).filter(|&lag| is_linked || lag > 0),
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
