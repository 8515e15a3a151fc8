//! Reads the recent changes from the audit log, for the incidents that they precede.

use muster_access::audit_object;
use muster_base::clock::Clock;
use muster_config::ConfigIndex;
use muster_core::Millis;
use muster_core::audit::{AuditEntry, AuditLogKind, ResourceChange};
use muster_core::incidents::{ChangeHistory, ChangeKind, PrecedingChange};
use muster_protocols::http::error::ApiError;
use muster_raft::{GetError, Store};
use muster_registry::http::survey::SharedResult;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::sync::Arc;

/// Number of the newest audit log entries that are searched, and of the newest configurations.
const MAX_RECORDS: usize = 5_000;
const PAGE_ENTRIES: usize = 100;

/// The part of an audit log entry that incidents need.
struct Record {
    number: u64,
    at: Millis,
    changes: Vec<PrecedingChange>,
    is_truncated: bool,
}

pub(crate) struct RecentChanges {
    store: Store,
    configs: Arc<ConfigIndex>,
    /// Newest first. Each entry is read once.
    records: Mutex<Vec<Arc<Record>>>,
    history: SharedResult<ChangeHistory>,
}

impl RecentChanges {
    pub(crate) fn new(store: Store, configs: Arc<ConfigIndex>) -> Self {
        Self { store, configs, records: Mutex::default(), history: SharedResult::default() }
    }

    pub(crate) async fn history(&self, clock: &Clock) -> Result<Arc<ChangeHistory>, ApiError> {
        let prepare = async {
            let records = self.read_records().await;
            let configs = self.configs.clone();
            Ok(move || {
                let mut history = ChangeHistory::default();
                match records {
                    Ok(records) => add_records(&mut history, &records),
                    Err(_) => history.gaps.push((Millis(0), Millis(u64::MAX))),
                }
                add_publishes(&mut history, &configs);
                history
            })
        };
        self.history.get(clock, prepare).await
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

/// Adds the current versions of configurations, because the publishes of SDKs are not audited.
fn add_publishes(history: &mut ChangeHistory, configs: &ConfigIndex) {
    let keys = configs.counts().into_keys().flat_map(|id| configs.find_keys(&id, usize::MAX, |_| true));
    let mut versions = Vec::new();
    for (config, key) in keys.filter_map(|key| Some((configs.get(&key)?, key))) {
        let formal = config.formal.iter().map(|version| (ChangeKind::ConfigPublished, version));
        let all = formal.chain(config.gray.values().map(|gray| (ChangeKind::BetaChanged, &gray.version)));
        versions.extend(all.map(|(kind, one)| (one.modified, kind, key.clone(), one.user.clone())));
    }
    versions.sort_by_key(|(at, ..)| Reverse(*at));
    history.gaps.extend(versions.get(MAX_RECORDS).map(|(at, ..)| (Millis(0), *at)));
    let newest = versions.into_iter().take(MAX_RECORDS);
    history.changes.extend(newest.map(|(at, kind, key, user)| PrecedingChange {
        at,
        kind,
        namespace_id: key.namespace().to_owned(),
        group_name: key.group().to_owned(),
        name: key.data_id().to_owned(),
        host: None,
        author: user.map(Into::into),
    }));
}

/// Returns the time, kind, object and author of a change that can affect instances.
fn summarize(entry: &AuditEntry, change: &ResourceChange) -> Option<PrecedingChange> {
    let object = audit_object::parse(&change.resource);
    let binding = change.resource.strip_prefix("check binding ");
    let touches = |prefix| change.fields.iter().any(|field| field.name.starts_with(prefix));
    let disables = change.fields.iter().any(|field| &*field.name == "enabled" && &*field.after == "false");
    let kind = match object.kind.as_str() {
        _ if binding.is_some() => ChangeKind::BindingChanged,
        "config" if change.resource.starts_with("proposal ") => return None,
        "config" if !change.exists => ChangeKind::ConfigDeleted,
        "config" if touches("formal") => ChangeKind::ConfigPublished,
        "config" if touches("gray") => ChangeKind::BetaChanged,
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
