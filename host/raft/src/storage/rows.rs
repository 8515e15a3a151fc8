//! Row access for `muster_core::persist::apply`: layered reads, staged changes and writes to the file.

use crate::error::panic_message;
use crate::schema::records::AppliedRecord;
use crate::schema::tables::{
    ROWS, history_index_range, history_range, instance_range, newest_keys, overlay_range, parse_row_key,
    row_key,
};
use crate::storage::checksum;
use crate::storage::db_error::TxnError;
use crate::storage::json_values::{decode, encode};
use crate::storage::write_back::{AppliedRows, DirtyRows, RowLayer};
use muster_core::base::ids::ServiceKey;
use muster_core::config::ConfigKey;
use muster_core::persist::{
    Command, MAX_COMMAND_LEVEL, MIN_COMMAND_LEVEL, Reply, Row, RowChange, RowKey, Rows, apply,
};
use redb::{ReadOnlyTable, ReadTransaction, ReadableTable, Table};
use std::cell::Cell;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The latest rows: the write-back cache layered over the file.
pub(crate) struct LatestRows<'a> {
    dirty: &'a DirtyRows,
    txn: &'a ReadTransaction,
    file: ReadOnlyTable<&'static [u8], &'static [u8]>,
}

impl<'a> LatestRows<'a> {
    pub(crate) fn new(dirty: &'a DirtyRows, txn: &'a ReadTransaction) -> Result<Self, TxnError> {
        Ok(Self { dirty, txn, file: txn.open_table(ROWS)? })
    }

    pub(crate) fn applied(&self) -> Result<AppliedRecord, TxnError> {
        self.dirty.applied(self.txn)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Row>, TxnError> {
        match self.dirty.rows.get(key) {
            Some(cached) => cached.as_deref().map(|value| decode(value, || describe_key(key))).transpose(),
            None => self.file.get(key)?.map(|value| decode_row(key, value.value())).transpose(),
        }
    }

    /// Returns the keys in `range`, each with whether its row exists.
    fn keys(&self, range: &Range<Vec<u8>>) -> Result<impl Iterator<Item = KeyPresence>, TxnError> {
        let file = self.file.range(range.start.as_slice()..range.end.as_slice())?;
        let file = file.map(|entry| {
            let (key, value) = entry?;
            payload(key.value(), value.value())?;
            Ok((key.value().to_vec(), true))
        });
        Ok(merge_keys(layer_keys(&self.dirty.rows, range), file))
    }
}

impl Rows for LatestRows<'_> {
    type Error = TxnError;

    fn get(&self, key: &RowKey) -> Result<Option<Row>, TxnError> {
        self.get(&row_key(key))
    }

    fn instances_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, TxnError> {
        live_keys(self.keys(&instance_range(service))?, usize::MAX)
    }

    fn overlays_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, TxnError> {
        live_keys(self.keys(&overlay_range(service))?, usize::MAX)
    }

    fn oldest_history(&self, limit: usize) -> Result<Vec<RowKey>, TxnError> {
        live_keys(self.keys(&history_index_range(self.dirty.oldest_history))?, limit)
    }

    fn history_of(&self, config: &ConfigKey, limit: usize) -> Result<Vec<RowKey>, TxnError> {
        live_keys(self.keys(&history_range(config))?, limit)
    }
}

/// A key, and whether its row exists.
type KeyPresence = Result<(Vec<u8>, bool), TxnError>;

fn layer_keys(layer: &RowLayer, range: &Range<Vec<u8>>) -> impl Iterator<Item = (Vec<u8>, bool)> {
    layer.range(range.clone()).map(|(key, value)| (key.clone(), value.is_some()))
}

/// Merges the sorted keys of two layers; the upper one wins.
fn merge_keys(
    upper: impl Iterator<Item = (Vec<u8>, bool)>,
    lower: impl Iterator<Item = KeyPresence>,
) -> impl Iterator<Item = KeyPresence> {
    let mut upper = upper.peekable();
    let mut lower = lower.peekable();
    std::iter::from_fn(move || match (upper.peek(), lower.peek()) {
        (Some((above, _)), Some(Ok((below, _)))) if below < above => lower.next(),
        (Some((above, _)), Some(Ok((below, _)))) => {
            if above == below {
                lower.next();
            }
            upper.next().map(Ok)
        }
        (Some(_), None) => upper.next().map(Ok),
        (_, _) => lower.next(),
    })
}

fn live_keys(keys: impl Iterator<Item = KeyPresence>, limit: usize) -> Result<Vec<RowKey>, TxnError> {
    let live = keys.filter(|key| !matches!(key, Ok((_, false))));
    live.take(limit).map(|key| decode_key(&key?.0)).collect()
}

/// The rows while entries are applied. Later commands see earlier changes.
pub(crate) struct StagedRows<'a> {
    base: &'a LatestRows<'a>,
    new: RowLayer,
    /// Lower bound for history record numbers.
    oldest_history: Cell<u64>,
    /// Held decoded, since every configuration change reads and writes them.
    counters: Option<RowChange>,
    /// Whether the file is being read at this moment.
    reading: Cell<bool>,
}

/// A command's result and changes, or the reason to quarantine it.
pub(crate) type CommandResult = Result<(Reply, Vec<RowChange>), String>;

impl<'a> StagedRows<'a> {
    pub(crate) fn new(base: &'a LatestRows<'a>) -> Self {
        let oldest_history = Cell::new(base.dirty.oldest_history);
        Self { base, new: RowLayer::new(), oldest_history, counters: None, reading: Cell::new(false) }
    }

    /// Runs `command`. A failed command changes nothing.
    pub(crate) fn run(&mut self, command: &Command) -> Result<CommandResult, TxnError> {
        let (reply, changes) = match catch_command_panic(&self.reading, || apply(&*self, command)) {
            Ok(result) => result?,
            Err(reason) => return Ok(Err(reason)),
        };
        let is_counters = |change: &&RowChange| matches!(change.key, RowKey::ConfigCounters);
        // Encode all changes before staging any.
        let stored: Result<Vec<EncodedChange>, TxnError> =
            changes.iter().filter(|change| !is_counters(change)).map(encoded).collect();
        match stored {
            Ok(stored) => self.new.extend(stored),
            Err(TxnError::Undecodable { item, reason }) => {
                return Ok(Err(format!("{item} cannot be stored: {reason}")));
            }
            Err(error @ (TxnError::Redb(_) | TxnError::Corrupt(_))) => return Err(error),
        }
        if let Some(counters) = changes.iter().rfind(is_counters) {
            self.counters = Some(counters.clone());
        }
        Ok(Ok((reply, changes)))
    }

    pub(crate) fn finish(mut self, applied: AppliedRecord) -> Result<AppliedRows, TxnError> {
        self.new.extend(self.counters.as_ref().map(encoded).transpose()?);
        Ok(AppliedRows { rows: self.new, applied, oldest_history: self.oldest_history.get() })
    }

    fn while_reading<T>(&self, read: impl FnOnce() -> T) -> T {
        self.reading.set(true);
        let value = read();
        self.reading.set(false);
        value
    }

    fn keys_in(&self, range: &Range<Vec<u8>>, limit: usize) -> Result<Vec<RowKey>, TxnError> {
        self.while_reading(|| {
            live_keys(merge_keys(layer_keys(&self.new, range), self.base.keys(range)?), limit)
        })
    }
}

/// An encoded key and row; `None` is a deletion.
pub(crate) type EncodedChange = (Vec<u8>, Option<Vec<u8>>);

pub(crate) fn encoded(change: &RowChange) -> Result<EncodedChange, TxnError> {
    let key = row_key(&change.key);
    let value = change.row.as_ref().map(|row| encode(row, || describe_key(&key))).transpose()?;
    Ok((key, value))
}

/// Catches a panic in `apply_command`, so that one command cannot crash every start. Panics while reading the
/// file propagate.
fn catch_command_panic<T>(reading: &Cell<bool>, apply_command: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(apply_command)).map_err(|panic| match reading.get() {
        true => resume_unwind(panic),
        false => format!("applying it panicked: {}", panic_message(panic.as_ref())),
    })
}

impl Rows for StagedRows<'_> {
    type Error = TxnError;

    fn get(&self, key: &RowKey) -> Result<Option<Row>, TxnError> {
        if let (RowKey::ConfigCounters, Some(counters)) = (key, &self.counters) {
            return Ok(counters.row.clone());
        }
        let encoded = row_key(key);
        match self.new.get(&encoded) {
            Some(new) => new.as_deref().map(|value| decode(value, || describe_key(&encoded))).transpose(),
            None => self.while_reading(|| self.base.get(&encoded)),
        }
    }

    fn instances_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, TxnError> {
        self.keys_in(&instance_range(service), usize::MAX)
    }

    fn overlays_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, TxnError> {
        self.keys_in(&overlay_range(service), usize::MAX)
    }

    fn oldest_history(&self, limit: usize) -> Result<Vec<RowKey>, TxnError> {
        // Numbers only increase. Without this bound, each command would scan the records that earlier ones
        // removed.
        let found = self.keys_in(&history_index_range(self.oldest_history.get()), limit)?;
        if let Some(RowKey::HistoryLocator(oldest)) = found.first() {
            self.oldest_history.set(*oldest);
        }
        Ok(found)
    }

    fn history_of(&self, config: &ConfigKey, limit: usize) -> Result<Vec<RowKey>, TxnError> {
        self.keys_in(&history_range(config), limit)
    }
}

/// Returns the highest command level that the rows show evidence of.
pub(crate) fn level(txn: &ReadTransaction) -> Result<u32, TxnError> {
    let rows = txn.open_table(ROWS)?;
    let newest = rows.range(newest_keys().start.as_slice()..)?.next().transpose()?;
    Ok(if newest.is_some() { MAX_COMMAND_LEVEL } else { MIN_COMMAND_LEVEL })
}

/// Visits every row in key order, stopping at the first error.
pub(crate) fn for_each<E>(
    txn: &ReadTransaction,
    mut visit: impl FnMut(&RowChange) -> Result<(), E>,
) -> Result<Result<(), E>, TxnError> {
    for entry in txn.open_table(ROWS)?.iter()? {
        let (key, value) = entry?;
        if let Err(error) = visit(&read_change(key.value(), value.value())?) {
            return Ok(Err(error));
        }
    }
    Ok(Ok(()))
}

/// The writable rows table.
pub(crate) type FileRows<'txn> = Table<'txn, &'static [u8], &'static [u8]>;

/// Writes an encoded row with its checksum; `None` removes the row.
pub(crate) fn put(rows: &mut FileRows<'_>, key: &[u8], value: Option<&[u8]>) -> Result<(), TxnError> {
    match value {
        Some(value) => drop(rows.insert(key, checksum::attach(key, value).as_slice())?),
        None => drop(rows.remove(key)?),
    }
    Ok(())
}

/// Verifies a value of the file and returns the encoded row.
pub(crate) fn payload<'a>(key: &[u8], encoded: &'a [u8]) -> Result<&'a [u8], TxnError> {
    checksum::verify(key, encoded, || describe_key(key))
}

fn decode_row(key: &[u8], encoded: &[u8]) -> Result<Row, TxnError> {
    decode(payload(key, encoded)?, || describe_key(key))
}

/// Verifies a value of the file and returns the change that writes it.
pub(crate) fn read_change(key: &[u8], encoded: &[u8]) -> Result<RowChange, TxnError> {
    decode_change(key, payload(key, encoded)?)
}

/// Returns the change that writes an encoded row.
pub(crate) fn decode_change(key: &[u8], encoded: &[u8]) -> Result<RowChange, TxnError> {
    Ok(RowChange { key: decode_key(key)?, row: Some(decode(encoded, || describe_key(key))?) })
}

pub(crate) fn decode_key(bytes: &[u8]) -> Result<RowKey, TxnError> {
    parse_row_key(bytes).ok_or_else(|| TxnError::undecodable(describe_key(bytes), "unknown kind of key"))
}

fn describe_key(key: &[u8]) -> String {
    match parse_row_key(key) {
        Some(key) => format!("row {key:?}"),
        None => format!("row {key:02x?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_panics_are_caught_and_storage_panics_propagate() {
        let reading = Cell::new(false);
        assert_eq!(catch_command_panic(&reading, || 7), Ok(7));
        let panic = catch_command_panic(&reading, || panic!("attempt to add with {}", "overflow"));
        assert_eq!(panic, Err::<(), _>("applying it panicked: attempt to add with overflow".to_owned()));
        let in_storage = catch_unwind(AssertUnwindSafe(|| {
            catch_command_panic(&reading, || {
                reading.set(true);
                panic!("a page that is no page")
            })
        }));
        assert!(in_storage.is_err_and(|panic| panic_message(panic.as_ref()) == "a page that is no page"));
    }
}
