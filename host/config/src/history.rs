//! Reads the history of configurations.

use crate::error::ReadError;
use crate::{Configs, integrity};
use muster_core::config::{ConfigKey, Past};
use muster_core::persist::{Row, RowKey};
use muster_raft::PastPage;

impl Configs {
    /// Returns a page of the history of `key`, newest first.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn past(&self, key: &ConfigKey, skip: usize, take: usize) -> Result<PastPage, ReadError> {
        Ok(self.store.past(key, skip, take).await?)
    }

    /// Returns history record `number` with its content, or `None` if `key` has no such record.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn past_text(&self, key: &ConfigKey, number: u64) -> Result<Option<(Past, String)>, ReadError> {
        let Some(past) = self.past_record(key, number).await? else { return Ok(None) };
        integrity::verify_history(&self.store, number, &past).await?;
        let text = self.store.get(&RowKey::PastText(number)).await?;
        Ok(match text {
            Some(Row::Text(text)) => Some((past, text)),
            _ => None,
        })
    }

    /// Returns the history record `number` of `key` without its content.
    pub(crate) async fn past_record(&self, key: &ConfigKey, number: u64) -> Result<Option<Past>, ReadError> {
        Ok(match self.store.get(&RowKey::PastPlace(number)).await? {
            Some(Row::Appended(record)) if record.key == *key => Some(record.past),
            _ => match self.store.get(&RowKey::Past(key.clone(), number)).await? {
                Some(Row::Past(past)) => Some(*past),
                _ => None,
            },
        })
    }

    /// Returns the configuration to which history record `number` belongs.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn past_owner(&self, number: u64) -> Result<Option<ConfigKey>, ReadError> {
        Ok(match self.store.get(&RowKey::PastPlace(number)).await? {
            Some(Row::PastPlace(place)) => Some(place.key),
            Some(Row::Appended(record)) => Some(record.key),
            _ => None,
        })
    }
}
