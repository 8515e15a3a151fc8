//! Reads the version of a configuration that a client sees, from the cache or from the store.

use crate::cache::{CachedContent, LARGE_CONTENT_BYTES};
use crate::error::ReadError;
use crate::{ConfigService, integrity, md5_of, version_of, visible};
use ::http::HeaderValue;
use muster_core::config::{Config, ConfigKey, ConfigReader, ConfigVersion, GrayRule, Md5, WildcardPattern};
use muster_core::persist::{Row, RowKey};
use muster_raft::{JoinState, ProposeError};
use std::sync::Arc;
use std::time::Duration;

/// A version of a configuration with its content.
#[derive(Clone, Debug)]
pub struct LoadedVersion {
    config: Arc<Config>,
    /// Name of the gray version; empty for the formal one.
    gray: String,
    pub(crate) content: Arc<CachedContent>,
}

impl LoadedVersion {
    /// Returns the content.
    pub fn content(&self) -> &Arc<str> {
        &self.content.text
    }

    /// Returns the MD5 and the modification time as header values.
    pub(crate) fn headers(&self, version: &ConfigVersion) -> (HeaderValue, HeaderValue) {
        (self.content.md5.clone(), self.content.modified(version.modified))
    }

    /// Returns the version's metadata.
    pub fn version(&self) -> Option<&ConfigVersion> {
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
pub(crate) const SEARCH_BATCH_SIZE: usize = 256;

/// Maximum attempts to read content that changes concurrently.
const MAX_READ_ATTEMPTS: u32 = 50;

const READ_RETRY_DELAY: Duration = Duration::from_millis(2);
const ELECTION_WAIT: Duration = Duration::from_secs(10);
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl ConfigService {
    /// Waits until this node has applied every write acknowledged by any member so far.
    ///
    /// # Errors
    /// Fails without a quorum.
    pub async fn read_barrier(&self) -> Result<(), ProposeError> {
        self.store.read_barrier().await
    }

    /// Returns within a second whether a read barrier has passed. Concurrent callers share one barrier.
    pub async fn confirm_current(&self) -> bool {
        self.catch_up.confirm_for_request(self.catch_up.arrival()).await
    }

    /// Like `read_barrier`, but waits for an election, as the write that follows would.
    pub(crate) async fn read_barrier_before_write(&self) -> Result<(), ProposeError> {
        let wait = async {
            loop {
                match self.read_barrier().await {
                    Err(ProposeError::NoLeader) => tokio::time::sleep(LEADER_POLL_INTERVAL).await,
                    result => return result,
                }
            }
        };
        tokio::time::timeout(ELECTION_WAIT, wait).await.unwrap_or(Err(ProposeError::NoLeader))
    }

    /// Returns the chosen version of `key` from memory, or `None` on a cache miss.
    pub(crate) fn find_cached(
        &self,
        key: &ConfigKey,
        choose: impl Fn(&Config) -> Option<(String, Md5)>,
    ) -> Option<Option<LoadedVersion>> {
        self.lookup(key, &choose).ok().filter(|found| found.is_some() || self.is_caught_up())
    }

    /// Returns whether this node has caught up with its group since it started. Until then it serves what it
    /// has, and reports nothing as missing.
    fn is_caught_up(&self) -> bool {
        *self.store.join_state().borrow() == JoinState::CaughtUp
    }

    /// Fails while a list from this node may be incomplete.
    pub(crate) fn ensure_caught_up(&self) -> Result<(), ReadError> {
        if self.is_caught_up() { Ok(()) } else { Err(ReadError::NotCaughtUp) }
    }

    /// Returns the version of `key` visible to `reader`.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read(
        &self,
        key: &ConfigKey,
        reader: ConfigReader<'_>,
    ) -> Result<Option<LoadedVersion>, ReadError> {
        self.find(key, |config| visible(config, reader)).await
    }

    /// Returns the named gray version of `key`, or the formal one if `gray` is empty.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn version(&self, key: &ConfigKey, gray: &str) -> Result<Option<LoadedVersion>, ReadError> {
        self.find(key, |config| version_of(config, gray).map(|version| (gray.to_owned(), version.md5))).await
    }

    /// Returns the chosen version from the cache or, as the error, the version to load.
    fn lookup(
        &self,
        key: &ConfigKey,
        choose: &impl Fn(&Config) -> Option<(String, Md5)>,
    ) -> Result<Option<LoadedVersion>, (Arc<Config>, String)> {
        let Some(config) = self.index.get(key) else { return Ok(None) };
        let Some((gray, md5)) = choose(&config) else { return Ok(None) };
        match self.cache.get(key, md5) {
            Some(content) => Ok(Some(LoadedVersion { config, gray, content })),
            None => Err((config, gray)),
        }
    }

    async fn find(
        &self,
        key: &ConfigKey,
        choose: impl Fn(&Config) -> Option<(String, Md5)>,
    ) -> Result<Option<LoadedVersion>, ReadError> {
        for _ in 0..MAX_READ_ATTEMPTS {
            let (config, gray) = match self.lookup(key, &choose) {
                Ok(None) if !self.is_caught_up() => return Err(ReadError::NotCaughtUp),
                Ok(found) => return Ok(found),
                Err(stored) => stored,
            };
            let Some(version) = version_of(&config, &gray) else { return Ok(None) };
            if let Some(content) = Box::pin(self.load(key, &gray, version)).await? {
                return Ok(Some(LoadedVersion { config, gray, content }));
            }
            tokio::time::sleep(READ_RETRY_DELAY).await;
        }
        Err(ReadError::Busy)
    }

    /// Loads the content of `version` into the cache. Returns `None` if the stored row is ahead of the index.
    async fn load(
        &self,
        key: &ConfigKey,
        gray: &str,
        version: &ConfigVersion,
    ) -> Result<Option<Arc<CachedContent>>, ReadError> {
        let &ConfigVersion { md5, modified, .. } = version;
        let is_large = version.size > LARGE_CONTENT_BYTES as u64;
        if let Some(seal) = version.seal.as_ref().filter(|_| version.is_locked()) {
            return Err(self.unreadable(key, seal));
        }
        let _turn_guard = if is_large { Some(self.cache.load_lock.lock().await) } else { None };
        if is_large {
            if let Some(text) = self.cache.get(key, md5) {
                return Ok(Some(text));
            }
            let newest = self.index.get(key).and_then(|config| Some(version_of(&config, gray)?.md5));
            if newest != Some(md5) {
                // The version changed while waiting, so spare every waiter a useless read.
                return Ok(None);
            }
        }
        let row = self.store.get(&RowKey::ConfigContent(key.clone(), gray.to_owned())).await?;
        let Some(Row::Text(text)) = row else { return Ok(None) };
        if version.seal.is_some() {
            // The row may be that of a later version, which must not be reported as undecryptable.
            let stored = self.index.stored(key).and_then(|config| Some(version_of(&config, gray)?.clone()));
            let digest = |version: &ConfigVersion| version.seal.as_ref().map(|seal| seal.digest.clone());
            if !stored.is_some_and(|stored| digest(&stored) == digest(version) && stored.md5 == md5_of(&text))
            {
                integrity::verify_content(&self.store, key, gray).await?;
                return Ok(None);
            }
        }
        let text = self.plain_text(key, version.seal.as_deref(), text)?;
        let check = move || CachedContent::verified(text, md5, modified);
        let text = if is_large { tokio::task::spawn_blocking(check).await.ok().flatten() } else { check() };
        if text.is_none() {
            integrity::verify_content(&self.store, key, gray).await?;
        }
        Ok(text.inspect(|text| self.cache.put(key, md5, text)))
    }

    /// Returns the `configs` whose formal content matches `pattern`. Bypasses the cache, and skips secrets.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn filter_by_content(
        &self,
        configs: &[(ConfigKey, Arc<Config>)],
        pattern: WildcardPattern,
    ) -> Result<Vec<(ConfigKey, Arc<Config>)>, ReadError> {
        let is_match = Arc::new(move |row: &Row| matches!(row, Row::Text(text) if pattern.matches(text)));
        let mut found = Vec::new();
        let configs: Vec<_> = configs.iter().filter(|(_, config)| !config.is_secret()).collect();
        for batch in configs.chunks(SEARCH_BATCH_SIZE) {
            let row_keys = batch.iter().map(|(key, _)| RowKey::ConfigContent(key.clone(), String::new()));
            let positions = self.store.positions(row_keys.collect(), is_match.clone()).await?;
            found.extend(positions.into_iter().map(|index| batch[index].clone()));
        }
        Ok(found)
    }
}
