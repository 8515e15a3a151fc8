//! Reads the recent changes from the audit log and the configuration history, for the incidents that they
//! precede.

use muster_access::audit_object;
use muster_base::clock::Clock;
use muster_core::Millis;
use muster_core::access::audit::{AuditEntry, AuditLogKind, ResourceChange};
use muster_core::checks::health::CheckRules;
use muster_core::config::{ConfigKey, HistoryOp, HistoryRecord};
use muster_core::incidents::{ChangeHistory, ChangeKind, PrecedingChange};
use muster_protocols::http::error::ApiError;
use muster_raft::{GetError, Store};
use muster_registry::http::survey::SharedResult;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;

/// Number of the newest audit log entries that are searched, and of the newest history records.
const MAX_RECORDS: usize = 5_000;
const PAGE_ENTRIES: usize = 100;
/// The gap of a source that could not be read.
const ALL_TIME: (Millis, Millis) = (Millis(0), Millis(u64::MAX));

/// The part of an audit log entry that incidents need.
struct Record {
    number: u64,
    at: Millis,
    changes: Vec<PrecedingChange>,
    is_truncated: bool,
}

/// The part of a configuration's history record that incidents need.
struct ConfigRecord {
    number: u64,
    change: PrecedingChange,
    /// The name of the beta release, if the record belongs to one.
    beta: Option<Box<str>>,
    /// When the version that it replaced or deleted was written.
    previous_at: Option<Millis>,
    /// Whether it may have its time from another server, and so be out of order.
    is_imported: bool,
}

impl ConfigRecord {
    fn new(number: u64, key: &ConfigKey, record: HistoryRecord) -> Self {
        let kind = match record.operation {
            _ if record.gray.is_some() => ChangeKind::BetaChanged,
            HistoryOp::Insert | HistoryOp::Update => ChangeKind::ConfigPublished,
            HistoryOp::Delete => ChangeKind::ConfigDeleted,
        };
        Self {
            number,
            change: PrecedingChange {
                at: record.at,
                kind,
                namespace_id: key.namespace().to_owned(),
                group_name: key.group().to_owned(),
                name: key.data_id().to_owned(),
                host: None,
                author: record.user.map(Into::into),
            },
            beta: record.gray.map(|(name, _)| name),
            previous_at: (record.operation != HistoryOp::Insert).then_some(record.version.modified),
            is_imported: record.version.imported,
        }
    }
}

pub(crate) struct RecentChanges {
    store: Store,
    /// Newest first. Each entry is read once.
    records: Mutex<Vec<Arc<Record>>>,
    /// Newest first. Each record is read once.
    config_records: Mutex<Vec<Arc<ConfigRecord>>>,
    history: SharedResult<ChangeHistory>,
}

impl RecentChanges {
    pub(crate) fn new(store: Store) -> Self {
        Self {
            store,
            records: Mutex::default(),
            config_records: Mutex::default(),
            history: SharedResult::default(),
        }
    }

    /// `rules` also has the bindings that were removed, unless one had to make room for a new one.
    pub(crate) async fn history(
        &self,
        clock: &Clock,
        rules: &CheckRules,
    ) -> Result<Arc<ChangeHistory>, ApiError> {
        let prepare = async {
            let records = self.read_records().await;
            let config_records = self.read_config_records().await;
            let mut history =
                ChangeHistory::new(rules.bindings().iter().map(|binding| &binding.stored.scope));
            Ok(move || {
                match records {
                    Ok(records) => add_records(&mut history, &records),
                    Err(_) => history.gaps.push(ALL_TIME),
                }
                match config_records {
                    Ok(records) => add_config_records(&mut history, &records),
                    Err(_) => history.gaps.push(ALL_TIME),
                }
                history
            })
        };
        self.history.get(clock, prepare).await
    }

    async fn read_config_records(&self) -> Result<Vec<Arc<ConfigRecord>>, GetError> {
        let known = self.config_records.lock().clone();
        let next = known.first().map_or(0, |record| record.number + 1);
        let stored = self.store.newest_history(next, MAX_RECORDS).await?;
        let added =
            stored.into_iter().map(|(number, key, record)| Arc::new(ConfigRecord::new(number, &key, record)));
        let records: Vec<_> = added.chain(known).take(MAX_RECORDS).collect();
        self.config_records.lock().clone_from(&records);
        Ok(records)
    }

    async fn read_records(&self) -> Result<Vec<Arc<Record>>, GetError> {
        let known = self.records.lock().clone();
        let next = known.first().map_or(0, |record| record.number + 1);
        let mut records: Vec<Arc<Record>> = Vec::new();
        while records.len() < MAX_RECORDS {
            let before = records.last().map_or(u64::MAX, |record| record.number);
            let mut page =
                self.store.audit_entries_before(AuditLogKind::Changes, before, PAGE_ENTRIES).await?;
            page.retain(|(number, _)| *number >= next);
            records.extend(page.iter().map(|(number, entry)| {
                let changes = entry.changes.iter().filter_map(|change| summarize(entry, change)).collect();
                Arc::new(Record { number: *number, at: entry.at, changes, is_truncated: entry.omitted > 0 })
            }));
            if page.len() < PAGE_ENTRIES {
                break;
            }
        }
        records.extend(known);
        records.truncate(MAX_RECORDS);
        self.records.lock().clone_from(&records);
        Ok(records)
    }
}

fn add_records(history: &mut ChangeHistory, records: &[Arc<Record>]) {
    for record in records {
        history.changes.extend(record.changes.iter().cloned());
        history.gaps.extend(record.is_truncated.then_some((record.at, record.at)));
    }
    history.gaps.extend(records.last().filter(|oldest| oldest.number > 0).map(|one| (Millis(0), one.at)));
}

/// Adds `records`, which are newest first, and the periods of which older ones may be missing.
fn add_config_records(history: &mut ChangeHistory, records: &[Arc<ConfigRecord>]) {
    let mut seen = HashSet::new();
    for record in records.iter().rev() {
        let change = &record.change;
        history.changes.push(change.clone());
        // If the oldest record has a predecessor, the history's limits may have removed that one's record.
        if seen.insert((&change.namespace_id, &change.group_name, &change.name, &record.beta)) {
            history.gaps.extend(record.previous_at.map(|at| (Millis(0), at)));
        }
    }
    if records.len() >= MAX_RECORDS {
        let oldest = records.iter().rfind(|record| !record.is_imported);
        history.gaps.push(oldest.map_or(ALL_TIME, |record| (Millis(0), record.change.at)));
    }
}

/// Returns the time, kind, object and author of a change that can affect instances.
fn summarize(entry: &AuditEntry, change: &ResourceChange) -> Option<PrecedingChange> {
    let object = audit_object::parse(&change.resource);
    let binding = change.resource.strip_prefix("check binding ");
    let touches = |prefix| change.fields.iter().any(|field| field.name.starts_with(prefix));
    let disables = change.fields.iter().any(|field| match &*field.name {
        "enabled" => &*field.after == "false",
        "drain" => !field.after.is_empty(),
        _ => false,
    });
    let kind = match object.kind.as_str() {
        _ if binding.is_some() => ChangeKind::BindingChanged,
        "config" if change.resource.starts_with("proposal ") => return None,
        // A purge leaves no history record. All other changes of configurations come from the history.
        "config" if !change.exists => ChangeKind::ConfigDeleted,
        "service" if touches("clusters") => ChangeKind::CheckChanged,
        "service" if change.existed => ChangeKind::ServiceChanged,
        "instance" if object.overrides && disables => ChangeKind::Drained,
        "instance" if object.overrides || change.existed => ChangeKind::InstanceChanged,
        "plugin" => ChangeKind::PluginChanged,
        _ => return None,
    };
    // An instance is `ip:port`, and its overrides are `ip:port:cluster`.
    let parts = if object.overrides { 3 } else { 2 };
    Some(PrecedingChange {
        at: entry.at,
        kind,
        namespace_id: object.namespace_id.unwrap_or_default(),
        group_name: object.group_name.unwrap_or_default(),
        name: binding.map(str::to_owned).or(object.name)?,
        host: object.instance.and_then(|instance| instance.rsplitn(parts, ':').last().map(str::to_owned)),
        author: entry.actor.name.as_deref().map(str::to_owned),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::ServiceKey;
    use muster_core::incidents::ChangeSearch;

    /// Returns a publish of `db.yaml`. Times are in seconds.
    fn publish(at: u64, previous_at: Option<u64>) -> ConfigRecord {
        ConfigRecord {
            number: at,
            change: PrecedingChange {
                at: Millis::from_secs(at),
                kind: ChangeKind::ConfigPublished,
                namespace_id: "prod".into(),
                group_name: "G".into(),
                name: "db.yaml".into(),
                host: None,
                author: None,
            },
            beta: None,
            previous_at: previous_at.map(Millis::from_secs),
            is_imported: false,
        }
    }

    /// Returns the changes before a failure at 1,000 s.
    fn search(records: impl IntoIterator<Item = ConfigRecord>) -> ChangeSearch {
        let records: Vec<_> = records.into_iter().map(Arc::new).collect();
        let mut history = ChangeHistory::default();
        add_config_records(&mut history, &records);
        let failure = Millis::from_secs(1_000);
        history.before(failure..=failure, &[ServiceKey::new("prod", "G", "orders")].into(), |_| true)
    }

    #[test]
    fn corrected_publish_stays_listed() {
        let found = search([publish(1_050, Some(990)), publish(990, Some(10))]);
        assert_eq!(
            found,
            ChangeSearch { changes: vec![publish(990, None).change], count: 1, complete: true }
        );
    }

    #[test]
    fn search_is_incomplete_if_the_history_has_lost_a_record_of_that_time() {
        assert!(!search([publish(1_050, Some(990))]).complete);
        assert!(search([publish(1_050, Some(10))]).complete);
    }

    #[test]
    fn search_is_incomplete_if_its_limit_cuts_off_that_time() {
        let flood = |at, is_imported| {
            search((0..MAX_RECORDS).map(|_| ConfigRecord { is_imported, ..publish(at, None) }))
        };
        assert!(flood(10, false).complete);
        assert!(!flood(1_050, false).complete);
        assert!(!flood(10, true).complete);
    }
}
