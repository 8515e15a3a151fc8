//! In-memory rows.

use super::{Command, Reply, Row, RowChange, RowKey, Rows, apply};
use crate::base::ids::ServiceKey;
use crate::config::ConfigKey;
use std::collections::BTreeMap;

/// Rows in memory: for tests, and as the model that a store is tested against.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemoryRows(pub BTreeMap<RowKey, Row>);

impl MemoryRows {
    /// Applies `command` and stores its changes.
    pub fn run(&mut self, command: &Command) -> (Reply, Vec<RowChange>) {
        let Ok((reply, changes)) = apply(self, command);
        for RowChange { key, row } in changes.clone() {
            match row {
                Some(row) => self.0.insert(key, row),
                None => self.0.remove(&key),
            };
        }
        (reply, changes)
    }
}

impl Rows for MemoryRows {
    type Error = std::convert::Infallible;

    fn get(&self, key: &RowKey) -> Result<Option<Row>, Self::Error> {
        Ok(self.0.get(key).cloned())
    }

    fn instances_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, Self::Error> {
        let belongs = |key: &&RowKey| matches!(key, RowKey::Instance(s, _) if s == service);
        Ok(self.0.keys().filter(belongs).cloned().collect())
    }

    fn overlays_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, Self::Error> {
        let belongs = |key: &&RowKey| matches!(key, RowKey::Overlay(s, _) if s == service);
        Ok(self.0.keys().filter(belongs).cloned().collect())
    }

    fn oldest_history(&self, max: usize) -> Result<Vec<RowKey>, Self::Error> {
        let all = RowKey::HistoryLocator(0)..=RowKey::HistoryLocator(u64::MAX);
        Ok(self.0.range(all).map(|(key, _)| key.clone()).take(max).collect())
    }

    fn history_of(&self, config: &ConfigKey, max: usize) -> Result<Vec<RowKey>, Self::Error> {
        let all = RowKey::History(config.clone(), 0)..=RowKey::History(config.clone(), u64::MAX);
        Ok(self.0.range(all).map(|(key, _)| key.clone()).take(max).collect())
    }
}
