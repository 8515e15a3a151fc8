//! In-memory rows.

use super::{Change, Command, Reply, Row, RowKey, Rows, apply};
use crate::config::ConfigKey;
use crate::ids::ServiceKey;
use std::collections::BTreeMap;

/// Rows in memory: for tests, and as the model that a store is tested against.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemoryRows(pub BTreeMap<RowKey, Row>);

impl MemoryRows {
    /// Applies `command` and stores its changes.
    pub fn run(&mut self, command: &Command) -> (Reply, Vec<Change>) {
        let Ok((reply, changes)) = apply(self, command);
        for Change { key, row } in changes.clone() {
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
        let of = |key: &&RowKey| matches!(key, RowKey::Instance(s, _) if s == service);
        Ok(self.0.keys().filter(of).cloned().collect())
    }

    fn overlays_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, Self::Error> {
        let of = |key: &&RowKey| matches!(key, RowKey::Overlay(s, _) if s == service);
        Ok(self.0.keys().filter(of).cloned().collect())
    }

    fn oldest_past(&self, most: usize) -> Result<Vec<RowKey>, Self::Error> {
        let all = RowKey::PastPlace(0)..=RowKey::PastPlace(u64::MAX);
        Ok(self.0.range(all).map(|(key, _)| key.clone()).take(most).collect())
    }

    fn past_of(&self, config: &ConfigKey, most: usize) -> Result<Vec<RowKey>, Self::Error> {
        let all = RowKey::Past(config.clone(), 0)..=RowKey::Past(config.clone(), u64::MAX);
        Ok(self.0.range(all).map(|(key, _)| key.clone()).take(most).collect())
    }
}
