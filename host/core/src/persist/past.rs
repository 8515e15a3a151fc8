//! The past of configurations, as it is written and forgotten.
//!
//! A record under the name of its configuration costs a page of the file; records under their numbers are neighbours, and share
//! one. So most are [`Appended`], and their numbers wait in the row of the configuration, which is written anyway. A record goes
//! under the name, and takes these numbers along, when they have become [`MOST_APPENDED`] or that row may go.
//!
//! Releases below level 5 know only records under names: until [`Command::AppendPast`](super::Command::AppendPast) all go there.

use super::upload::remove_content;
use super::{Change, Row, RowKey, Rows, put, remove};
use crate::config::{
    Appended, Config, ConfigKey, Counters, Edit, GrayRule, HistoryTrim, Keep, Operation, Past, PastPlace,
    Version,
};
use crate::time::Millis;
use std::collections::BTreeMap;

/// Records that one write may forget: more than it adds, so that they become fewer.
const FORGET: usize = 8;
/// Records under the name of a configuration that one purge command removes, each with those appended before it. Bounds the pages
/// that it writes on a full disk.
const MAX_PURGED: usize = 4;
/// Numbers that wait in the row of a configuration.
const MOST_APPENDED: usize = 15;

/// What it changes that records may be appended.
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

/// The records, as one write leaves them.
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

    /// A number that nothing else has.
    pub(super) fn draw(&mut self) -> u64 {
        self.counters.last += 1;
        self.counters.last
    }

    /// Adds the record of what `edit` did to `config`, which keeps a version and its text.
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

    /// All changes, with those that forget what is too old or too much.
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

    /// All changes, and no others.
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

    /// Whether the first record stays, which was written `at` that date.
    fn stays(&self, at: Millis, keep: Keep) -> bool {
        at >= keep.since && self.counters.past_bytes <= keep.bytes
    }

    /// Answers the date of the first record that stays, if it gets that far.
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

/// What it takes to remove a record.
struct Record {
    number: u64,
    at: Millis,
    /// of its content
    bytes: u64,
    /// its row under the name of its configuration, unless it is appended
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
