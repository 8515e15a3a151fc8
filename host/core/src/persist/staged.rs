//! Rows with the changes of a command that is still being applied.

use super::{Row, RowChange, RowKey, Rows};
use crate::base::ids::ServiceKey;
use crate::config::ConfigKey;
use std::collections::BTreeMap;

/// Lets each step of a command read what the earlier ones wrote. Lists of keys ignore the changes, which is
/// enough for edits of configurations: pruning skips the history records that are gone.
pub(super) struct StagedRows<'r, R> {
    base: &'r R,
    changes: BTreeMap<RowKey, Option<Row>>,
}

impl<'r, R> StagedRows<'r, R> {
    pub(super) const fn new(base: &'r R) -> Self {
        Self { base, changes: BTreeMap::new() }
    }

    pub(super) fn stage(&mut self, changes: impl IntoIterator<Item = RowChange>) {
        self.changes.extend(changes.into_iter().map(|change| (change.key, change.row)));
    }

    /// Returns the last change of each row.
    /// Proposals come first, because an audit entry lists only the first rows.
    pub(super) fn into_changes(self) -> Vec<RowChange> {
        let mut changes: Vec<_> = self.changes.into_iter().map(|(key, row)| RowChange { key, row }).collect();
        changes.sort_by_key(|change| !matches!(change.key, RowKey::ProposedChange(_)));
        changes
    }
}

impl<R: Rows> Rows for StagedRows<'_, R> {
    type Error = R::Error;

    fn get(&self, key: &RowKey) -> Result<Option<Row>, R::Error> {
        self.changes.get(key).map_or_else(|| self.base.get(key), |row| Ok(row.clone()))
    }

    fn instances_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, R::Error> {
        self.base.instances_of(service)
    }

    fn overlays_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, R::Error> {
        self.base.overlays_of(service)
    }

    fn oldest_history(&self, limit: usize) -> Result<Vec<RowKey>, R::Error> {
        self.base.oldest_history(limit)
    }

    fn history_of(&self, config: &ConfigKey, limit: usize) -> Result<Vec<RowKey>, R::Error> {
        self.base.history_of(config, limit)
    }
}
