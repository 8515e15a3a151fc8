//! Writes and prunes configuration history.
//!
//! A record keyed by its configuration dirties its own page of the data file, while records keyed by id are
//! adjacent and share one. So most are [`AppendedHistory`], with their ids listed in the configuration's row,
//! which is written anyway. When that list reaches [`MAX_APPENDED`] or the row may be deleted, the next
//! record is keyed by the configuration and takes over the list.
//!
//! Earlier releases keyed every record. So that their log entries keep their effect, all are keyed until
//! [`Command::EnableHistoryAppend`](super::Command::EnableHistoryAppend).

use super::upload::remove_content;
use super::{Row, RowChange, RowKey, Rows, put, remove};
use crate::base::time::Millis;
use crate::config::{
    AppendedHistory, Config, ConfigCounters, ConfigEdit, ConfigKey, ConfigVersion, GrayRule, HistoryLocator,
    HistoryOp, HistoryRecord, HistoryRetention, HistoryTrim,
};
use std::collections::BTreeMap;

/// More than a write adds, so that a backlog shrinks.
const MAX_PRUNED_PER_WRITE: usize = 8;
/// Maximum number of keyed records that one purge command removes, each with those appended before it. Bounds
/// the pages that it writes on a full disk.
const MAX_PURGED: usize = 4;
/// Maximum number of record ids listed in a configuration's row.
const MAX_APPENDED: usize = 15;

/// Returns the change that enables appended records.
pub(super) fn enable_append<R: Rows>(rows: &R) -> Result<Vec<RowChange>, R::Error> {
    let counters = ConfigCounters { append_enabled: true, ..HistoryWriter::read(rows)?.counters };
    Ok(vec![put(RowKey::ConfigCounters, Row::ConfigCounters(counters))])
}

/// Removes the oldest records of some configurations.
pub(super) fn trim<R: Rows>(rows: &R, trims: &[HistoryTrim]) -> Result<Vec<RowChange>, R::Error> {
    if trims.is_empty() {
        return Ok(Vec::new());
    }
    let mut history = HistoryWriter::read(rows)?;
    // The last trim of a configuration counts, so no row changes twice.
    let last: BTreeMap<_, _> = trims.iter().map(|trim| (&trim.key, trim.through)).collect();
    for (key, through) in last {
        history.trim(rows, key, through)?;
    }
    Ok(history.into_changes())
}

/// Collects the history changes of one write.
pub(super) struct HistoryWriter {
    counters: ConfigCounters,
    changes: Vec<RowChange>,
}

impl HistoryWriter {
    pub(super) fn read<R: Rows>(rows: &R) -> Result<Self, R::Error> {
        let counters = match rows.get(&RowKey::ConfigCounters)? {
            Some(Row::ConfigCounters(counters)) => counters,
            _ => ConfigCounters::default(),
        };
        Ok(Self { counters, changes: Vec::with_capacity(8) })
    }

    /// Records in the counters what storing `version` requires of later members.
    pub(super) fn note_version(&mut self, version: &ConfigVersion) {
        self.counters.has_secrets |= version.seal.is_some();
    }

    /// Allocates a unique id.
    pub(super) fn next_id(&mut self) -> u64 {
        self.counters.last_id += 1;
        self.counters.last_id
    }

    /// Adds a history record for `edit`, with the given version and content.
    pub(super) fn record(
        &mut self,
        edit: &ConfigEdit,
        operation: HistoryOp,
        config: &mut Config,
        (version, rule): (ConfigVersion, Option<GrayRule>),
        content: Row,
    ) {
        let key = edit.key.clone();
        let at = edit.at;
        let gray = rule.map(|rule| (rule.name().into(), rule));
        let user = edit.user.clone();
        let ip = edit.ip.clone();
        let comment = edit.terms.comment.clone();
        let approver = edit.terms.approver.clone();
        let record = HistoryRecord {
            id: config.id,
            operation,
            at,
            user,
            ip,
            version,
            gray,
            comment,
            approver,
            emergency: edit.terms.is_emergency,
            appended: Vec::new(),
        };
        self.add(key, record, Some(&mut config.appended), content);
    }

    /// Adds `record`. `appended` is the list in the configuration's row, if that exists.
    pub(super) fn add(
        &mut self,
        key: ConfigKey,
        record: HistoryRecord,
        mut appended: Option<&mut Vec<u64>>,
        content: Row,
    ) {
        let number = self.next_id();
        let at = record.at;
        let size = record.version.size;
        let can_append = self.counters.append_enabled && record.operation != HistoryOp::Delete;
        let list = appended.take_if(|list| can_append && list.len() < MAX_APPENDED);
        let (bytes, locator) = if let Some(list) = list {
            list.push(number);
            (size, Row::Appended(Box::new(AppendedHistory { key, record })))
        } else {
            let appended = appended.map(std::mem::take).unwrap_or_default();
            let record = HistoryRecord { appended, ..record };
            self.changes.push(put(RowKey::History(key.clone(), number), Row::History(Box::new(record))));
            let bytes = if let Row::Text(text) = &content { text.len() as u64 } else { size };
            (bytes, Row::HistoryLocator(HistoryLocator { key, at, bytes }))
        };
        self.counters.history_bytes = self.counters.history_bytes.saturating_add(bytes);
        self.changes.extend([
            put(RowKey::HistoryContent(number), content),
            put(RowKey::HistoryLocator(number), locator),
        ]);
    }

    /// Prunes records beyond the retention limits and returns all changes.
    pub(super) fn finish<R: Rows>(
        mut self,
        rows: &R,
        retention: HistoryRetention,
    ) -> Result<Vec<RowChange>, R::Error> {
        if !self.counters.oldest.is_some_and(|at| self.is_retained(at, retention)) {
            self.counters.oldest = self.prune(rows, retention)?.filter(|_| self.counters.append_enabled);
        }
        Ok(self.into_changes())
    }

    /// Removes the oldest records of the configuration `key`. Returns whether no keyed record is left; in
    /// that case the `appended` ones are removed too.
    pub(super) fn purge<R: Rows>(
        &mut self,
        rows: &R,
        key: &ConfigKey,
        appended: &[u64],
    ) -> Result<bool, R::Error> {
        let keyed = rows.history_of(key, MAX_PURGED + 1)?;
        let is_complete = keyed.len() <= MAX_PURGED;
        let mut numbers = if is_complete { appended.to_vec() } else { Vec::new() };
        for key in keyed.iter().take(MAX_PURGED) {
            if let (RowKey::History(_, number), Some(Row::History(record))) = (key, rows.get(key)?) {
                numbers.extend(record.appended.iter().chain([number]));
            }
        }
        self.remove_all(rows, numbers)?;
        Ok(is_complete)
    }

    /// Removes the records of `config` up to the number `through`, also from the row that lists them: readers
    /// expect every listed record to exist unless it is older than the whole history.
    fn trim<R: Rows>(&mut self, rows: &R, config: &ConfigKey, through: u64) -> Result<(), R::Error> {
        let keyed = rows.history_of(config, HistoryTrim::MAX_RECORDS + 1)?;
        let config_row = (keyed.len() <= HistoryTrim::MAX_RECORDS).then(|| RowKey::Config(config.clone()));
        for key in keyed.into_iter().chain(config_row) {
            let Some(mut row) = rows.get(&key)? else { continue };
            let appended = match &mut row {
                Row::History(record) => &mut record.appended,
                Row::Config(config) => &mut config.appended,
                _ => continue,
            };
            let removed: Vec<u64> = appended.extract_if(.., |number| *number <= through).collect();
            let is_changed = !removed.is_empty();
            self.remove_all(rows, removed)?;
            match key {
                RowKey::History(_, number) if number <= through => self.remove_all(rows, vec![number])?,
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
            if let Some(record) = StoredRecord::read(rows, number)? {
                self.remove(rows, record)?;
            }
        }
        Ok(())
    }

    /// Returns all changes without pruning.
    pub(super) fn into_changes(mut self) -> Vec<RowChange> {
        self.changes.push(put(RowKey::ConfigCounters, Row::ConfigCounters(self.counters)));
        self.changes
    }

    fn remove<R: Rows>(
        &mut self,
        rows: &R,
        StoredRecord { number, bytes, keyed, .. }: StoredRecord,
    ) -> Result<(), R::Error> {
        self.counters.history_bytes = self.counters.history_bytes.saturating_sub(bytes);
        self.changes.extend(keyed.map(remove));
        self.changes.extend(remove_content(rows, RowKey::HistoryContent(number), bytes)?);
        self.changes.push(remove(RowKey::HistoryLocator(number)));
        Ok(())
    }

    /// Returns whether the oldest record, written at `at`, is within the retention limits.
    fn is_retained(&self, at: Millis, retention: HistoryRetention) -> bool {
        at >= retention.since && self.counters.history_bytes <= retention.max_bytes
    }

    /// Prunes the oldest records. Returns the time of the first retained one, if it was reached.
    fn prune<R: Rows>(&mut self, rows: &R, retention: HistoryRetention) -> Result<Option<Millis>, R::Error> {
        for key in rows.oldest_history(MAX_PRUNED_PER_WRITE)? {
            let RowKey::HistoryLocator(number) = key else { continue };
            let Some(record) = StoredRecord::read(rows, number)? else { continue };
            if self.is_retained(record.at, retention) {
                return Ok(Some(record.at));
            }
            self.remove(rows, record)?;
        }
        Ok(None)
    }
}

/// The data needed to remove a record.
struct StoredRecord {
    number: u64,
    at: Millis,
    /// Content size.
    bytes: u64,
    /// Its row keyed by configuration, unless it is appended.
    keyed: Option<RowKey>,
}

impl StoredRecord {
    fn read<R: Rows>(rows: &R, number: u64) -> Result<Option<Self>, R::Error> {
        let (at, bytes, keyed) = match rows.get(&RowKey::HistoryLocator(number))? {
            Some(Row::HistoryLocator(locator)) => {
                (locator.at, locator.bytes, Some(RowKey::History(locator.key, number)))
            }
            Some(Row::Appended(record)) => (record.record.at, record.record.version.size, None),
            _ => return Ok(None),
        };
        Ok(Some(Self { number, at, bytes, keyed }))
    }
}
