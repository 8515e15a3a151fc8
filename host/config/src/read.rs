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

/// A version as a reader gets it.
#[derive(Clone, Debug)]
pub struct Found {
    config: Arc<Config>,
    /// the name of the gray version; blank for the formal one
    gray: String,
    pub(crate) text: Arc<Text>,
}

impl Found {
    /// The text.
    pub fn text(&self) -> &Arc<str> {
        &self.text.text
    }

    /// Its MD5 and when it was published, as headers.
    pub(crate) fn headers(&self, version: &Version) -> (HeaderValue, HeaderValue) {
        (self.text.md5.clone(), self.text.modified(version.modified))
    }

    /// What is known of the version.
    pub fn version(&self) -> Option<&Version> {
        version_of(&self.config, &self.gray)
    }

    /// Whom it is for; none for everybody.
    pub fn rule(&self) -> Option<&GrayRule> {
        self.config.gray.get(self.gray.as_str()).map(|gray| &gray.rule)
    }

    /// The whole configuration.
    pub fn config(&self) -> &Config {
        &self.config
    }
}

/// Texts that are searched at a time: a search that nobody waits for any more ends after so many.
const SEARCHED: usize = 256;

/// Times that a text is read again when it has changed meanwhile, and the pause in between.
const TRIES: u32 = 50;

const PAUSE: Duration = Duration::from_millis(2);

impl Configs {
    /// Waits until this node has everything that was acknowledged anywhere before.
    ///
    /// # Errors
    /// Without a majority.
    pub async fn fresh(&self) -> Result<(), ProposeError> {
        self.store.read_barrier().await
    }

    /// The version of `key` that is chosen, where its text is in memory; none where the store has to be asked.
    pub(crate) fn at_hand(
        &self,
        key: &ConfigKey,
        choose: impl Fn(&Config) -> Option<(String, Md5)>,
    ) -> Option<Option<Found>> {
        self.look(key, &choose).ok().filter(|found| found.is_some() || self.is_current())
    }

    /// Whether this node has caught up with its group since it started. Until then it serves what it has, and reports nothing
    /// as missing.
    fn is_current(&self) -> bool {
        *self.store.standing().borrow() == Standing::Current
    }

    /// What `reader` sees of `key`.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn read(&self, key: &ConfigKey, reader: Reader<'_>) -> Result<Option<Found>, ReadError> {
        self.find(key, |config| visible(config, reader)).await
    }

    /// The formal version of `key`, or the gray one of this name.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn version(&self, key: &ConfigKey, gray: &str) -> Result<Option<Found>, ReadError> {
        self.find(key, |config| version_of(config, gray).map(|version| (gray.to_owned(), version.md5))).await
    }

    /// The version that is chosen; or which text is to be read for it.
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

    /// Reads the text of `version` from the store, and keeps it; none where the row is a little ahead of the index.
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
                // It has changed meanwhile: each of those who waited would read it in vain.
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

    /// Those of `configs` whose formal text is like `pattern`. None of these texts is kept in memory for that.
    ///
    /// # Errors
    /// [`ReadError`].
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
