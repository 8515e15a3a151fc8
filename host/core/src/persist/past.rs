//! Writes and prunes configuration history.
//!
//! A record keyed by its configuration dirties its own page of the data file, while records keyed by id are
//! adjacent and share one. So most are [`Appended`], with their ids listed in the configuration's row, which
//! is written anyway. When that list reaches [`MAX_APPENDED`] or the row may be deleted, the next record is
//! keyed by the configuration and takes over the list.
//!
//! Releases below level 5 only read keyed records, so all are keyed until
//! [`Command::EnableHistoryAppend`](super::Command::EnableHistoryAppend).

use super::upload::remove_content;
use super::{Change, Row, RowKey, Rows, put, remove};
use crate::config::{
    Appended, Config, ConfigKey, Counters, Edit, GrayRule, HistoryTrim, Keep, Operation, Past, PastPlace,
    Version,
};
use crate::time::Millis;
use std::collections::BTreeMap;

/// More than a write adds, so that a backlog shrinks.
const FORGET: usize = 8;
/// Records under the name of a configuration that one purge command removes, each with those appended before it. Bounds the pages
/// that it writes on a full disk.
const MAX_PURGED: usize = 4;
/// Maximum number of record ids listed in a configuration's row.
const MOST_APPENDED: usize = 15;

/// Returns the change that enables appended records.
pub(super) fn append<R: Rows>(rows: &R) -> Result<Vec<Change>, R::Error> {
    let counters = Counters { appends: true, ..Journal::read(rows)?.counters };
    Ok(vec![put(RowKey::ConfigCounters, Row::ConfigCounters(counters))])
}

/// Removes the oldest records of some configurations.
pub(super) fn trim<R: Rows>(rows: &R, trims: &[HistoryTrim]) -> Result<Vec<Change>, R::Error> {
    if trims.is_empty() {
        return Ok(Vec::new());
    }
    let mut journal = Journal::read(rows)?;
    // The last trim of a configuration counts, so no row changes twice.
    let last: BTreeMap<_, _> = trims.iter().map(|trim| (&trim.key, trim.through)).collect();
    for (key, through) in last {
        journal.trim(rows, key, through)?;
    }
    Ok(journal.into_changes())
}

/// Collects the history changes of one write.
pub(super) struct Journal {
    counters: Counters,
    changes: Vec<Change>,
}

impl Journal {
    pub(super) fn read<R: Rows>(rows: &R) -> Result<Self, R::Error> {
        let counters = match rows.get(&RowKey::ConfigCounters)? {
            Some(Row::ConfigCounters(counters)) => counters,
            _ => Counters::default(),
        };
        Ok(Self { counters, changes: Vec::with_capacity(8) })
    }

    /// Allocates a unique id.
    pub(super) fn draw(&mut self) -> u64 {
        self.counters.last += 1;
        self.counters.last
    }

    /// Adds a history record for `edit`, with the given version and content.
    pub(super) fn note(
        &mut self,
        edit: &Edit,
        operation: Operation,
        config: &mut Config,
        (version, rule): (Version, Option<GrayRule>),
        content: Row,
    ) {
        let (number, key, at) = (self.draw(), edit.key.clone(), edit.at);
        let gray = rule.map(|rule| (rule.name().into(), rule));
        let (user, ip) = (edit.user.clone(), edit.ip.clone());
        let past = Past { id: config.id, operation, at, user, ip, version, gray, appended: Vec::new() };
        let may_wait = operation != Operation::Delete && config.appended.len() < MOST_APPENDED;
        let size = past.version.size;
        let (bytes, place) = if self.counters.appends && may_wait {
            config.appended.push(number);
            (size, Row::Appended(Box::new(Appended { key, past })))
        } else {
            let past = Past { appended: std::mem::take(&mut config.appended), ..past };
            self.changes.push(put(RowKey::Past(key.clone(), number), Row::Past(Box::new(past))));
            let bytes = if let Row::Text(text) = &content { text.len() as u64 } else { size };
            (bytes, Row::PastPlace(PastPlace { key, at, bytes }))
        };
        self.counters.past_bytes = self.counters.past_bytes.saturating_add(bytes);
        self.changes.extend([put(RowKey::PastText(number), content), put(RowKey::PastPlace(number), place)]);
    }

    /// Prunes records beyond the retention limits and returns all changes.
    pub(super) fn write<R: Rows>(mut self, rows: &R, keep: Keep) -> Result<Vec<Change>, R::Error> {
        if !self.counters.oldest.is_some_and(|at| self.stays(at, keep)) {
            self.counters.oldest = self.forget(rows, keep)?.filter(|_| self.counters.appends);
        }
        Ok(self.into_changes())
    }

    /// Removes the oldest records of the configuration `key`. Returns whether none is left under its name; then those that are
    /// `appended` to its row are gone, too.
    pub(super) fn purge<R: Rows>(
        &mut self,
        rows: &R,
        key: &ConfigKey,
        appended: &[u64],
    ) -> Result<bool, R::Error> {
        let named = rows.past_of(key, MAX_PURGED + 1)?;
        let is_complete = named.len() <= MAX_PURGED;
        let mut numbers = if is_complete { appended.to_vec() } else { Vec::new() };
        for key in named.iter().take(MAX_PURGED) {
            if let (RowKey::Past(_, number), Some(Row::Past(past))) = (key, rows.get(key)?) {
                numbers.extend(past.appended.iter().chain([number]));
            }
        }
        self.remove_all(rows, numbers)?;
        Ok(is_complete)
    }

    /// Removes the records of `config` up to the number `through`, also from the row that lists them: readers expect every
    /// listed record to exist unless it is older than the whole history.
    fn trim<R: Rows>(&mut self, rows: &R, config: &ConfigKey, through: u64) -> Result<(), R::Error> {
        let named = rows.past_of(config, HistoryTrim::MAX_RECORDS + 1)?;
        let own_row = (named.len() <= HistoryTrim::MAX_RECORDS).then(|| RowKey::Config(config.clone()));
        for key in named.into_iter().chain(own_row) {
            let Some(mut row) = rows.get(&key)? else { continue };
            let appended = match &mut row {
                Row::Past(past) => &mut past.appended,
                Row::Config(config) => &mut config.appended,
                _ => continue,
            };
            let removed: Vec<u64> = appended.extract_if(.., |number| *number <= through).collect();
            let is_changed = !removed.is_empty();
            self.remove_all(rows, removed)?;
            match key {
                RowKey::Past(_, number) if number <= through => self.remove_all(rows, vec![number])?,
                _ => {
                    self.changes.extend(is_changed.then(|| put(key, row)));
                    break;
                }
            }
        }
        Ok(())
    }

    fn remove_all<R: Rows>(&mut self, rows: &R, numbers: Vec<u64>) -> Result<(), R::Error> {
        for number in numbers {
            if let Some(record) = Record::read(rows, number)? {
                self.remove(rows, record)?;
            }
        }
        Ok(())
    }

    /// Returns all changes without pruning.
    pub(super) fn into_changes(mut self) -> Vec<Change> {
        self.changes.push(put(RowKey::ConfigCounters, Row::ConfigCounters(self.counters)));
        self.changes
    }

    fn remove<R: Rows>(
        &mut self,
        rows: &R,
        Record { number, bytes, named, .. }: Record,
    ) -> Result<(), R::Error> {
        self.counters.past_bytes = self.counters.past_bytes.saturating_sub(bytes);
        self.changes.extend(named.map(remove));
        self.changes.extend(remove_content(rows, RowKey::PastText(number), bytes)?);
        self.changes.push(remove(RowKey::PastPlace(number)));
        Ok(())
    }

    /// Returns whether the oldest record, written at `at`, is within the retention limits.
    fn stays(&self, at: Millis, keep: Keep) -> bool {
        at >= keep.since && self.counters.past_bytes <= keep.bytes
    }

    /// Prunes the oldest records. Returns the time of the first retained one, if it was reached.
    fn forget<R: Rows>(&mut self, rows: &R, keep: Keep) -> Result<Option<Millis>, R::Error> {
        for key in rows.oldest_past(FORGET)? {
            let RowKey::PastPlace(number) = key else { continue };
            let Some(record) = Record::read(rows, number)? else { continue };
            if self.stays(record.at, keep) {
                return Ok(Some(record.at));
            }
            self.remove(rows, record)?;
        }
        Ok(None)
    }
}

/// The data needed to remove a record.
struct Record {
    number: u64,
    at: Millis,
    /// Content size.
    bytes: u64,
    /// Its row keyed by configuration, unless it is appended.
    named: Option<RowKey>,
}

impl Record {
    fn read<R: Rows>(rows: &R, number: u64) -> Result<Option<Self>, R::Error> {
        let (at, bytes, named) = match rows.get(&RowKey::PastPlace(number))? {
            Some(Row::PastPlace(place)) => (place.at, place.bytes, Some(RowKey::Past(place.key, number))),
            Some(Row::Appended(record)) => (record.past.at, record.past.version.size, None),
            _ => return Ok(None),
        };
        Ok(Some(Self { number, at, bytes, named }))
    }
}
