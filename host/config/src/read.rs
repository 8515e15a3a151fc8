//! Reads the version of a configuration that a client sees, from the cache or from the store.

use crate::error::ReadError;
use crate::texts::{LONG, Text};
use crate::{Configs, integrity, version_of, visible};
use ::http::HeaderValue;
use muster_core::config::{Config, ConfigKey, GrayRule, Md5, Pattern, Reader, Version};
use muster_core::persist::{Row, RowKey};
use muster_raft::{ProposeError, Standing};
use std::sync::Arc;
use std::time::Duration;

/// A version of a configuration with its content.
#[derive(Clone, Debug)]
pub struct Found {
    config: Arc<Config>,
    /// Name of the gray version; empty for the formal one.
    gray: String,
    pub(crate) text: Arc<Text>,
}

impl Found {
    /// Returns the content.
    pub fn text(&self) -> &Arc<str> {
        &self.text.text
    }

    /// Returns the MD5 and the modification time as header values.
    pub(crate) fn headers(&self, version: &Version) -> (HeaderValue, HeaderValue) {
        (self.text.md5.clone(), self.text.modified(version.modified))
    }

    /// Returns the version's metadata.
    pub fn version(&self) -> Option<&Version> {
        version_of(&self.config, &self.gray)
    }

    /// Returns the gray rule, or `None` for the formal version.
    pub fn rule(&self) -> Option<&GrayRule> {
        self.config.gray.get(self.gray.as_str()).map(|gray| &gray.rule)
    }

    /// Returns the whole configuration.
    pub fn config(&self) -> &Config {
        &self.config
    }
}

/// Number of contents searched per store request. A cancelled search stops after the current batch.
const SEARCHED: usize = 256;

/// Maximum attempts to read content that changes concurrently.
const TRIES: u32 = 50;

const PAUSE: Duration = Duration::from_millis(2);

impl Configs {
    /// Waits until this node has applied every write acknowledged by any member so far.
    ///
    /// # Errors
    /// Fails without a quorum.
    pub async fn fresh(&self) -> Result<(), ProposeError> {
        self.store.read_barrier().await
    }

    /// Returns the chosen version of `key` from memory, or `None` on a cache miss.
    pub(crate) fn at_hand(
        &self,
        key: &ConfigKey,
        choose: impl Fn(&Config) -> Option<(String, Md5)>,
    ) -> Option<Option<Found>> {
        self.look(key, &choose).ok().filter(|found| found.is_some() || self.is_current())
    }

    /// Returns whether this node has caught up with its group since it started. Until then it serves what it
    /// has, and reports nothing as missing.
    fn is_current(&self) -> bool {
        *self.store.standing().borrow() == Standing::Current
    }

    /// Returns the version of `key` visible to `reader`.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read(&self, key: &ConfigKey, reader: Reader<'_>) -> Result<Option<Found>, ReadError> {
        self.find(key, |config| visible(config, reader)).await
    }

    /// Returns the named gray version of `key`, or the formal one if `gray` is empty.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn version(&self, key: &ConfigKey, gray: &str) -> Result<Option<Found>, ReadError> {
        self.find(key, |config| version_of(config, gray).map(|version| (gray.to_owned(), version.md5))).await
    }

    /// Returns the chosen version from the cache or, as the error, the version to load.
    fn look(
        &self,
        key: &ConfigKey,
        choose: &impl Fn(&Config) -> Option<(String, Md5)>,
    ) -> Result<Option<Found>, (Arc<Config>, String)> {
        let Some(config) = self.index.get(key) else { return Ok(None) };
        let Some((gray, md5)) = choose(&config) else { return Ok(None) };
        match self.texts.get(key, md5) {
            Some(text) => Ok(Some(Found { config, gray, text })),
            None => Err((config, gray)),
        }
    }

    async fn find(
        &self,
        key: &ConfigKey,
        choose: impl Fn(&Config) -> Option<(String, Md5)>,
    ) -> Result<Option<Found>, ReadError> {
        for _ in 0..TRIES {
            let (config, gray) = match self.look(key, &choose) {
                Ok(None) if !self.is_current() => return Err(ReadError::NotCurrent),
                Ok(found) => return Ok(found),
                Err(stored) => stored,
            };
            let Some(version) = version_of(&config, &gray) else { return Ok(None) };
            if let Some(text) = Box::pin(self.load(key, &gray, version)).await? {
                return Ok(Some(Found { config, gray, text }));
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(ReadError::Busy)
    }

    /// Loads the content of `version` into the cache. Returns `None` if the stored row is ahead of the index.
    async fn load(
        &self,
        key: &ConfigKey,
        gray: &str,
        version: &Version,
    ) -> Result<Option<Arc<Text>>, ReadError> {
        let (&Version { md5, modified, .. }, is_long) = (version, version.size > LONG as u64);
        let _turn = if is_long { Some(self.texts.reading.lock().await) } else { None };
        if is_long {
            if let Some(text) = self.texts.get(key, md5) {
                return Ok(Some(text));
            }
            let newest = self.index.get(key).and_then(|config| Some(version_of(&config, gray)?.md5));
            if newest != Some(md5) {
                // The version changed while waiting, so spare every waiter a useless read.
                return Ok(None);
            }
        }
        let row = self.store.get(&RowKey::ConfigText(key.clone(), gray.to_owned())).await?;
        let Some(Row::Text(text)) = row else { return Ok(None) };
        let check = move || Text::checked(text, md5, modified);
        let text = if is_long { tokio::task::spawn_blocking(check).await.ok().flatten() } else { check() };
        if text.is_none() {
            integrity::verify_content(&self.store, key, gray).await?;
        }
        Ok(text.inspect(|text| self.texts.put(key, md5, text)))
    }

    /// Returns the `configs` whose formal content matches `pattern`. Bypasses the cache.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn with_text(
        &self,
        configs: &[(ConfigKey, Arc<Config>)],
        pattern: Pattern,
    ) -> Result<Vec<(ConfigKey, Arc<Config>)>, ReadError> {
        let is_like = Arc::new(move |row: &Row| matches!(row, Row::Text(text) if pattern.matches(text)));
        let mut found = Vec::new();
        for some in configs.chunks(SEARCHED) {
            let texts = some.iter().map(|(key, _)| RowKey::ConfigText(key.clone(), String::new()));
            let places = self.store.positions(texts.collect(), is_like.clone()).await?;
            found.extend(places.into_iter().map(|at| some[at].clone()));
        }
        Ok(found)
    }
}
