//! Reads the history of configurations.

use crate::error::ReadError;
use crate::{ConfigService, integrity};
use muster_core::config::{ConfigKey, HistoryRecord};
use muster_core::persist::{Row, RowKey};
use muster_raft::{DeletionFilter, Deletions, HistoryPage};
use std::sync::Arc;

impl ConfigService {
    /// Returns a page of the history of `key`, newest first.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn history(&self, key: &ConfigKey, skip: usize, take: usize) -> Result<HistoryPage, ReadError> {
        let mut page = self.store.history(key, skip, take).await?;
        let keyring = self.index.keyring();
        page.records.iter_mut().for_each(|(_, record)| keyring.open_version(key, &mut record.version));
        Ok(page)
    }

    /// Returns the newest `limit` deletions that pass `filter`, of configurations that have not
    /// been created again.
    pub(crate) async fn deletions(
        &self,
        namespace: Option<String>,
        filter: DeletionFilter,
        limit: usize,
    ) -> Result<Deletions, ReadError> {
        let index = Arc::clone(&self.index);
        let filter: DeletionFilter =
            Box::new(move |key, record| !index.has_formal(key) && filter(key, record));
        Ok(self.store.deletions(namespace, filter, limit).await?)
    }

    /// Returns history record `number` with its content, or `None` if `key` has no such record.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn history_content(
        &self,
        key: &ConfigKey,
        number: u64,
    ) -> Result<Option<(HistoryRecord, String)>, ReadError> {
        let Some(mut record) = self.stored_record(key, number).await? else { return Ok(None) };
        integrity::verify_history(&self.store, key, number).await?;
        let text = self.store.get(&RowKey::HistoryContent(number)).await?;
        // If it was encrypted meanwhile, the text may not be that of this seal.
        if self.stored_record(key, number).await?.is_some_and(|now| now.version.seal != record.version.seal) {
            return Err(ReadError::Busy);
        }
        self.index.keyring().open_version(key, &mut record.version);
        Ok(match text {
            Some(Row::Text(text)) => {
                let seal = record.version.seal.as_deref().filter(|_| !text.is_empty());
                let text = self.plain_text(key, seal, text)?;
                Some((record, text))
            }
            _ => None,
        })
    }

    /// Returns the history record `number` of `key` without its content.
    pub(crate) async fn history_record(
        &self,
        key: &ConfigKey,
        number: u64,
    ) -> Result<Option<HistoryRecord>, ReadError> {
        let mut record = self.stored_record(key, number).await?;
        record.iter_mut().for_each(|record| self.index.keyring().open_version(key, &mut record.version));
        Ok(record)
    }

    async fn stored_record(&self, key: &ConfigKey, number: u64) -> Result<Option<HistoryRecord>, ReadError> {
        Ok(match self.store.get(&RowKey::HistoryLocator(number)).await? {
            Some(Row::Appended(record)) if record.key == *key => Some(record.record),
            _ => match self.store.get(&RowKey::History(key.clone(), number)).await? {
                Some(Row::History(stored)) => Some(*stored),
                _ => None,
            },
        })
    }

    /// Returns the configuration to which history record `number` belongs.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn history_owner(&self, number: u64) -> Result<Option<ConfigKey>, ReadError> {
        Ok(match self.store.get(&RowKey::HistoryLocator(number)).await? {
            Some(Row::HistoryLocator(locator)) => Some(locator.key),
            Some(Row::Appended(record)) => Some(record.key),
            _ => None,
        })
    }
}
