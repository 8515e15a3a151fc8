//! The rows in a transaction: what `muster_core::persist::apply` reads, and how its changes are written.

use crate::schema::records::AppliedRecord;
use crate::schema::tables::{
    ROWS, instances_of, overlays_of, parse_row_key, past_of, past_places, row_key, since_level_1,
    since_level_3, since_level_4, since_level_6,
};
use crate::storage::checksum;
use crate::storage::db_error::TxnError;
use crate::storage::json_values::{decode, encode};
use crate::storage::write_back::{Applying, Layer, Waiting};
use muster_core::config::ConfigKey;
use muster_core::ids::ServiceKey;
use muster_core::persist::{Change, Command, Reply, Row, RowKey, Rows, apply};
use redb::{ReadOnlyTable, ReadTransaction, ReadableTable, Table};
use std::any::Any;
use std::cell::Cell;
use std::ops::{Range, RangeFrom};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The latest rows: the write-back cache layered over the file.
pub(crate) struct LatestRows<'a> {
    waiting: &'a Waiting,
    txn: &'a ReadTransaction,
    file: ReadOnlyTable<&'static [u8], &'static [u8]>,
}

impl<'a> LatestRows<'a> {
    pub(crate) fn new(waiting: &'a Waiting, txn: &'a ReadTransaction) -> Result<Self, TxnError> {
        Ok(Self { waiting, txn, file: txn.open_table(ROWS)? })
    }

    pub(crate) fn applied(&self) -> Result<AppliedRecord, TxnError> {
        self.waiting.applied(self.txn)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Row>, TxnError> {
        match self.waiting.rows.get(key) {
            Some(late) => late.as_deref().map(|value| decode(value, || name(key))).transpose(),
            None => self.file.get(key)?.map(|value| row_of(key, value.value())).transpose(),
        }
    }

    /// Keys of `range`, each with whether its row is there.
    fn keys(&self, range: &Range<Vec<u8>>) -> Result<impl Iterator<Item = KeyOf>, TxnError> {
        let file = self.file.range::<&[u8]>(range.start.as_slice()..range.end.as_slice())?;
        let file = file.map(|entry| {
            let (key, value) = entry?;
            payload(key.value(), value.value())?;
            Ok((key.value().to_vec(), true))
        });
        Ok(over(of(&self.waiting.rows, range), file))
    }
}

impl Rows for LatestRows<'_> {
    type Error = TxnError;

    fn get(&self, key: &RowKey) -> Result<Option<Row>, TxnError> {
        self.get(&row_key(key))
    }

    fn instances_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, TxnError> {
        there(self.keys(&instances_of(service))?, usize::MAX)
    }

    fn overlays_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, TxnError> {
        there(self.keys(&overlays_of(service))?, usize::MAX)
    }

    fn oldest_past(&self, most: usize) -> Result<Vec<RowKey>, TxnError> {
        there(self.keys(&past_places(self.waiting.oldest_past))?, most)
    }

    fn past_of(&self, config: &ConfigKey, most: usize) -> Result<Vec<RowKey>, TxnError> {
        there(self.keys(&past_of(config))?, most)
    }
}

/// A key, and whether its row is there.
type KeyOf = Result<(Vec<u8>, bool), TxnError>;

fn of(layer: &Layer, range: &Range<Vec<u8>>) -> impl Iterator<Item = (Vec<u8>, bool)> {
    layer.range(range.clone()).map(|(key, value)| (key.clone(), value.is_some()))
}

/// Merges the sorted keys of two layers; the upper one wins.
fn over(
    upper: impl Iterator<Item = (Vec<u8>, bool)>,
    lower: impl Iterator<Item = KeyOf>,
) -> impl Iterator<Item = KeyOf> {
    let (mut upper, mut lower) = (upper.peekable(), lower.peekable());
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

fn there(keys: impl Iterator<Item = KeyOf>, most: usize) -> Result<Vec<RowKey>, TxnError> {
    let there = keys.filter(|key| !matches!(key, Ok((_, false))));
    there.take(most).map(|key| key_of(&key?.0)).collect()
}

/// The rows while entries are applied. Later commands see earlier changes.
pub(crate) struct OpenRows<'a> {
    before: &'a LatestRows<'a>,
    new: Layer,
    /// Lower bound for history record numbers.
    oldest_past: Cell<u64>,
    /// Held decoded, since every configuration change reads and writes them.
    counters: Option<Change>,
    /// Whether the file is being read at this moment.
    reading: Cell<bool>,
}

/// A command's result and changes, or the reason to quarantine it.
pub(crate) type Ran = Result<(Reply, Vec<Change>), String>;

impl<'a> OpenRows<'a> {
    pub(crate) fn new(before: &'a LatestRows<'a>) -> Self {
        let oldest_past = Cell::new(before.waiting.oldest_past);
        Self { before, new: Layer::new(), oldest_past, counters: None, reading: Cell::new(false) }
    }

    /// Runs `command`. A failed command changes nothing.
    pub(crate) fn run(&mut self, command: &Command) -> Result<Ran, TxnError> {
        let (reply, changes) = match guarded(&self.reading, || apply(&*self, command)) {
            Ok(decided) => decided?,
            Err(reason) => return Ok(Err(reason)),
        };
        let counts = |change: &&Change| matches!(change.key, RowKey::ConfigCounters);
        // Encode all changes before staging any.
        let stored: Result<Vec<Stored>, TxnError> =
            changes.iter().filter(|change| !counts(change)).map(stored).collect();
        match stored {
            Ok(stored) => self.new.extend(stored),
            Err(TxnError::Undecodable { what, reason }) => {
                return Ok(Err(format!("{what} cannot be stored: {reason}")));
            }
            Err(error @ (TxnError::Redb(_) | TxnError::Corrupt(_))) => return Err(error),
        }
        if let Some(counters) = changes.iter().rfind(counts) {
            self.counters = Some(counters.clone());
        }
        Ok(Ok((reply, changes)))
    }

    pub(crate) fn finish(mut self, applied: AppliedRecord) -> Result<Applying, TxnError> {
        self.new.extend(self.counters.as_ref().map(stored).transpose()?);
        Ok(Applying { rows: self.new, applied, oldest_past: self.oldest_past.get() })
    }

    fn reads<T>(&self, read: impl FnOnce() -> T) -> T {
        self.reading.set(true);
        let value = read();
        self.reading.set(false);
        value
    }

    fn keys_in(&self, range: &Range<Vec<u8>>, most: usize) -> Result<Vec<RowKey>, TxnError> {
        self.reads(|| there(over(of(&self.new, range), self.before.keys(range)?), most))
    }
}

/// An encoded key and row; `None` is a deletion.
pub(crate) type Stored = (Vec<u8>, Option<Vec<u8>>);

pub(crate) fn stored(change: &Change) -> Result<Stored, TxnError> {
    let key = row_key(&change.key);
    let value = change.row.as_ref().map(|row| encode(row, || name(&key))).transpose()?;
    Ok((key, value))
}

/// Catches a panic in `rules`, so that one command cannot crash every start. Panics while reading the file
/// propagate.
fn guarded<T>(reading: &Cell<bool>, rules: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(rules)).map_err(|broke| match reading.get() {
        true => resume_unwind(broke),
        false => format!("applying it panicked: {}", said(broke.as_ref())),
    })
}

fn said(broke: &(dyn Any + Send)) -> &str {
    let text = broke.downcast_ref::<&str>().copied();
    text.or_else(|| broke.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

impl Rows for OpenRows<'_> {
    type Error = TxnError;

    fn get(&self, key: &RowKey) -> Result<Option<Row>, TxnError> {
        if let (RowKey::ConfigCounters, Some(counters)) = (key, &self.counters) {
            return Ok(counters.row.clone());
        }
        let stored = row_key(key);
        match self.new.get(&stored) {
            Some(new) => new.as_deref().map(|value| decode(value, || name(&stored))).transpose(),
            None => self.reads(|| self.before.get(&stored)),
        }
    }

    fn instances_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, TxnError> {
        self.keys_in(&instances_of(service), usize::MAX)
    }

    fn overlays_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, TxnError> {
        self.keys_in(&overlays_of(service), usize::MAX)
    }

    fn oldest_past(&self, most: usize) -> Result<Vec<RowKey>, TxnError> {
        // Numbers only rise. Without this, each command would walk past all that those before it have removed.
        let found = self.keys_in(&past_places(self.oldest_past.get()), most)?;
        if let Some(RowKey::PastPlace(oldest)) = found.first() {
            self.oldest_past.set(*oldest);
        }
        Ok(found)
    }

    fn past_of(&self, config: &ConfigKey, most: usize) -> Result<Vec<RowKey>, TxnError> {
        self.keys_in(&past_of(config), most)
    }
}

/// Returns the highest command level that the rows show evidence of.
pub(crate) fn level(txn: &ReadTransaction) -> Result<u32, TxnError> {
    let rows = txn.open_table(ROWS)?;
    let holds = |from: RangeFrom<Vec<u8>>| {
        Ok::<_, TxnError>(rows.range::<&[u8]>(from.start.as_slice()..)?.next().transpose()?.is_some())
    };
    Ok(match () {
        () if holds(since_level_6())? => 6,
        () if appends(&rows)? => 5,
        () if holds(since_level_4())? || rows.get(row_key(&RowKey::Labels).as_slice())?.is_some() => 4,
        () if holds(since_level_3())? => 3,
        () => u32::from(holds(since_level_1())?),
    })
}

/// Returns whether history records are appended.
fn appends(rows: &impl ReadableTable<&'static [u8], &'static [u8]>) -> Result<bool, TxnError> {
    let key = row_key(&RowKey::ConfigCounters);
    let row = rows.get(key.as_slice())?.map(|value| row_of(&key, value.value())).transpose()?;
    Ok(matches!(row, Some(Row::ConfigCounters(counters)) if counters.appends))
}

/// Visits every row in key order, stopping at the first error.
pub(crate) fn each<E>(
    txn: &ReadTransaction,
    mut see: impl FnMut(&Change) -> Result<(), E>,
) -> Result<Result<(), E>, TxnError> {
    for entry in txn.open_table(ROWS)?.iter()? {
        let (key, value) = entry?;
        if let Err(refused) = see(&change_of(key.value(), value.value())?) {
            return Ok(Err(refused));
        }
    }
    Ok(Ok(()))
}

/// The rows in the file, to be written.
pub(crate) type FileRows<'txn> = Table<'txn, &'static [u8], &'static [u8]>;

/// Writes an encoded row with its checksum; none removes it.
pub(crate) fn put(rows: &mut FileRows<'_>, key: &[u8], value: Option<&[u8]>) -> Result<(), TxnError> {
    match value {
        Some(value) => drop(rows.insert(key, checksum::attach(key, value).as_slice())?),
        None => drop(rows.remove(key)?),
    }
    Ok(())
}

/// Verifies a value of the file and returns the encoded row.
pub(crate) fn payload<'a>(key: &[u8], stored: &'a [u8]) -> Result<&'a [u8], TxnError> {
    checksum::verify(key, stored, || name(key))
}

fn row_of(key: &[u8], stored: &[u8]) -> Result<Row, TxnError> {
    decode(payload(key, stored)?, || name(key))
}

/// Verifies a value of the file and returns the change that writes it.
pub(crate) fn change_of(key: &[u8], stored: &[u8]) -> Result<Change, TxnError> {
    decode_change(key, payload(key, stored)?)
}

/// Returns the change that writes an encoded row.
pub(crate) fn decode_change(key: &[u8], encoded: &[u8]) -> Result<Change, TxnError> {
    Ok(Change { key: key_of(key)?, row: Some(decode(encoded, || name(key))?) })
}

pub(crate) fn key_of(bytes: &[u8]) -> Result<RowKey, TxnError> {
    parse_row_key(bytes).ok_or_else(|| TxnError::undecodable(name(bytes), "unknown kind of key"))
}

fn name(key: &[u8]) -> String {
    match parse_row_key(key) {
        Some(key) => format!("row {key:?}"),
        None => format!("row {key:02x?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_break_of_the_rules_is_theirs_and_one_of_the_storage_goes_on() {
        let reading = Cell::new(false);
        assert_eq!(guarded(&reading, || 7), Ok(7));
        let broke = guarded(&reading, || panic!("attempt to add with {}", "overflow"));
        assert_eq!(broke, Err::<(), _>("applying it panicked: attempt to add with overflow".to_owned()));
        let in_storage = catch_unwind(AssertUnwindSafe(|| {
            guarded(&reading, || {
                reading.set(true);
                panic!("a page that is no page")
            })
        }));
        assert!(in_storage.is_err_and(|broke| said(broke.as_ref()) == "a page that is no page"));
    }
}
