//! The configuration centre of this node: which configurations there are, their texts, and who waits for a change.
//!
//! What is small is in memory: an entry for each configuration, with the MD5 that clients compare. Texts are read from the
//! store when somebody wants them, and kept for the next one within a bound. Changes arrive from the store before whoever made
//! them is answered, so that a client reads its own write on the node that took it.

mod ahead;
pub mod archive;
pub mod encoding;
pub mod grpc;
mod guards;
mod history_limit;
pub mod http;
mod index;
mod integrity;
mod listener_limit;
pub mod listening;
mod poll;
pub mod syntax;
mod texts;
pub mod transfer;

use ahead::Ahead;
use history_limit::HistoryLimit;
use index::seen;
pub use index::{Heard, Index, Listener};
use listener_limit::ListenerLimit;
pub use poll::{Asker, Watched};

use ::http::HeaderValue;
use md5::{Digest, Md5 as Hasher};
use muster_base::clock::Clock;
use muster_core::config::{
    Act, Config, ConfigKey, Edit, Given, GrayRule, Keep, Kind, Md5, Namespace, NamespaceAct, Over, Past,
    Pattern, Quota, Reader, Scope, SyntaxCheck, SyntaxRules, Unfit, Version, check, check_notes,
};
use muster_core::persist::{Command, Reply, Row, RowKey};
use muster_raft::{GetError, PastPage, ProposeError, Standing, Store};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use syntax::Mistake;
use texts::{LONG, Text, Texts};
use tokio::sync::Semaphore;

/// How much is kept, and what is looked at.
#[derive(Clone, Debug)]
pub struct Options {
    /// how long changes of the past are kept. Source: Nacos `nacos.config.retention.days`
    pub past: Duration,
    /// bytes of history; above it, the largest namespaces lose their oldest records
    pub past_bytes: u64,
    /// bytes of texts that are kept in memory for the next reader
    pub cache: u64,
    /// listeners that one address may have
    pub max_listeners_per_client: usize,
    /// which texts are read before they are published
    pub syntax: SyntaxRules,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            past: Duration::from_secs(30 * 24 * 3600),
            past_bytes: 256 << 20,
            cache: 32 << 20,
            max_listeners_per_client: 500_000,
            syntax: SyntaxRules::default(),
        }
    }
}

/// Why something was not published.
#[derive(Debug, thiserror::Error)]
pub enum PublishError {
    /// it may not be
    #[error(transparent)]
    Unfit(#[from] Unfit),
    /// it is not what its type says, and such texts are refused
    #[error("the text is no {}: {mistake}", kind.word())]
    Syntax {
        /// what it should be
        kind: Kind,
        /// where it is not
        mistake: Mistake,
    },
    /// reading it did not end
    #[error("the text could not be checked")]
    Judge,
    /// it has another version than the one that was asked for
    #[error("Cas publish fail, server md5 may have changed.")]
    Conflict,
    /// it has as many gray versions as there may be
    #[error("gray config version is over max count :{}", muster_core::config::MOST_GRAY)]
    TooMany,
    /// a quota does not allow it
    #[error(transparent)]
    Over(#[from] Over),
    /// a part of its text was lost on the way
    #[error("the text did not arrive as a whole: publish it again")]
    Torn,
    /// it could not be made durable
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// Why something was not read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// the storage failed
    #[error(transparent)]
    Get(#[from] GetError),
    /// it changes faster than it can be read
    #[error("requested file is being modified, please try later.")]
    Busy,
    /// this node does not have it, but may have missed its publication
    #[error(
        "the durable data of this node are not up to date, so this configuration may exist: ask another member"
    )]
    NotCurrent,
}

/// Who publishes, as far as that is known.
#[derive(Clone, Debug, Default)]
pub struct Author {
    /// the name that was given
    pub user: Option<Box<str>>,
    /// the address
    pub ip: Box<str>,
}

impl Author {
    /// Characters that are kept of a name. Source: Nacos `config_info.src_user`.
    const LONGEST: usize = 128;

    /// Of this name, as far as it is kept, at this address.
    pub fn new(user: Option<&str>, ip: &str) -> Self {
        Self { user: user.map(|user| user.chars().take(Self::LONGEST).collect()), ip: ip.into() }
    }
}

/// A text to publish.
#[derive(Clone, Debug)]
pub struct Publication {
    /// which configuration
    pub key: ConfigKey,
    /// its text
    pub text: String,
    /// what is said of it
    pub given: Given,
    /// whom it is for; none for everybody
    pub gray: Option<GrayRule>,
    /// only if this is the MD5 of what is there
    pub only_if: Option<String>,
}

/// A version as a reader gets it.
#[derive(Clone, Debug)]
pub struct Found {
    config: Arc<Config>,
    /// the name of the gray version; blank for the formal one
    gray: String,
    text: Arc<Text>,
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

/// The name and the digest of the version that `reader` sees.
fn visible(config: &Config, reader: Reader<'_>) -> Option<(String, Md5)> {
    config.visible(reader).map(|visible| (visible.name().to_owned(), visible.version().md5))
}

/// The formal version, or the gray one of this name.
fn version_of<'c>(config: &'c Config, gray: &str) -> Option<&'c Version> {
    match gray {
        "" => config.formal.as_ref(),
        name => config.gray.get(name).map(|gray| &gray.version),
    }
}

/// See the module. Clones are handles to the same.
#[derive(Clone)]
pub struct Configs {
    index: Arc<Index>,
    texts: Arc<Texts>,
    store: Store,
    ahead: Arc<Ahead>,
    /// whether the store is known to append records of the past
    appends: Arc<AtomicBool>,
    history_limit: Arc<HistoryLimit>,
    listener_limit: Arc<ListenerLimit>,
    syntax_checks: Arc<Semaphore>,
    clock: Clock,
    options: Options,
}

impl std::fmt::Debug for Configs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Configs").finish_non_exhaustive()
    }
}

/// Times that a text is read again when it has changed meanwhile, and the pause in between.
const TRIES: u32 = 50;
const PAUSE: Duration = Duration::from_millis(2);
/// Texts that are searched at a time: a search that nobody waits for any more ends after so many.
const SEARCHED: usize = 256;
/// Larger content is parsed on a blocking thread.
const MAX_INLINE_CHECK_BYTES: usize = 8 << 10;
/// Syntax checks on blocking threads at a time, which bounds their memory.
const MAX_SYNTAX_CHECKS: usize = 4;

impl Configs {
    /// Over `index`, which follows `store`.
    pub fn new(index: Arc<Index>, store: Store, clock: Clock, options: Options) -> Self {
        Self {
            index,
            texts: Arc::new(Texts::new(options.cache)),
            history_limit: Arc::new(HistoryLimit::new(store.clone(), options.past_bytes)),
            listener_limit: Arc::new(ListenerLimit::new(options.max_listeners_per_client)),
            syntax_checks: Arc::new(Semaphore::new(MAX_SYNTAX_CHECKS)),
            store,
            ahead: Arc::default(),
            appends: Arc::default(),
            clock,
            options,
        }
    }

    /// What there is, and who listens.
    pub fn index(&self) -> &Arc<Index> {
        &self.index
    }

    /// Waits until this node has everything that was acknowledged anywhere before.
    ///
    /// # Errors
    /// Without a majority.
    pub async fn fresh(&self) -> Result<(), ProposeError> {
        self.store.read_barrier().await
    }

    /// The version of `key` that is chosen, where its text is in memory; none where the store has to be asked.
    fn at_hand(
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

    /// Publishes; when this answers, it is durable, and this node answers with it. Answers with what is wrong with the text,
    /// where that is only to be said.
    ///
    /// # Errors
    /// [`PublishError`].
    pub async fn publish(
        &self,
        publication: Publication,
        by: Author,
    ) -> Result<Option<Mistake>, PublishError> {
        let Publication { key, text, given, gray, only_if } = publication;
        check(&text, &given, gray.as_ref())?;
        let _reservation = self.index.reserve(&key, text.len())?;
        let (text, mistake) = self.judged(&key, text, &given).await?;
        if let Some(mistake) = &mistake {
            tracing::warn!(%key, %mistake, "publishing content with a syntax error");
        }
        let hashed = offload_if(text.len() > LONG, move || (md5_of(&text), text)).await;
        let ((md5, text), given) = (hashed.map_err(|_| PublishError::Judge)?, Box::new(given));
        self.history_limit.before_write(self.largest_version(&key).max(text.len() as u64)).await;
        self.append_past().await?;
        let reply = match self.ahead.send(&self.store, &text).await? {
            Some(sent) => {
                let act = sent.act(md5, given, gray, only_if);
                self.store.propose(self.edit(key, act, by)).await?
            }
            None => {
                let act = Act::Publish { text, md5, given, gray, only_if };
                self.store.propose(self.edit(key, act, by)).await?
            }
        };
        match reply {
            Reply::Conflict => Err(PublishError::Conflict),
            Reply::TooMany => Err(PublishError::TooMany),
            Reply::Torn => Err(PublishError::Torn),
            Reply::Done | Reply::Exists | Reply::NotEmpty | Reply::Missing | Reply::Forbidden => Ok(mistake),
        }
    }

    /// Changes the description and the tags of `key`, where given. Returns whether the configuration exists.
    ///
    /// # Errors
    /// [`PublishError`].
    pub async fn annotate(
        &self,
        key: ConfigKey,
        description: Option<Box<str>>,
        tags: Option<Vec<Box<str>>>,
        by: Author,
    ) -> Result<bool, PublishError> {
        let given = Given { description, tags, ..Given::default() };
        check_notes(&given)?;
        let act = Act::Annotate { description: given.description, tags: given.tags };
        Ok(self.store.propose(self.edit(key, act, by)).await? != Reply::Missing)
    }

    /// Returns the size of the largest content that a change of `key` may move to the history.
    fn largest_version(&self, key: &ConfigKey) -> u64 {
        let Some(config) = self.index.get(key) else { return 0 };
        let versions = config.formal.iter().chain(config.gray.values().map(|gray| &gray.version));
        versions.map(|version| version.size).max().unwrap_or_default()
    }

    /// Lets the store append records of the past, as soon as all voters can.
    async fn append_past(&self) -> Result<(), ProposeError> {
        if !self.appends.load(Ordering::Relaxed) {
            match self.store.propose(Command::AppendPast).await {
                Ok(_) => self.appends.store(true, Ordering::Relaxed),
                Err(ProposeError::Unstorable { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The text again, and what is wrong with it.
    async fn judged(
        &self,
        key: &ConfigKey,
        text: String,
        given: &Given,
    ) -> Result<(String, Option<Mistake>), PublishError> {
        let wanted = self.options.syntax.of(key);
        if wanted == SyntaxCheck::Off || !given.encrypted_key.is_empty() {
            return Ok((text, None));
        }
        let known = || Some(self.index.get(key)?.formal.as_ref()?.kind);
        let kind = given.kind.or_else(known).unwrap_or_default();
        let is_large = text.len() > MAX_INLINE_CHECK_BYTES;
        let permit = if is_large { Arc::clone(&self.syntax_checks).acquire_owned().await.ok() } else { None };
        let checked = offload_if(is_large, move || {
            let _permit = permit;
            (syntax::mistake(kind, &text), text)
        });
        let (mistake, text) = checked.await.map_err(|_| PublishError::Judge)?;
        match mistake {
            Some(mistake) if wanted == SyntaxCheck::Refuse => Err(PublishError::Syntax { kind, mistake }),
            mistake => Ok((text, mistake)),
        }
    }

    /// Removes the formal version of `key`, or the gray one of this name; nothing happens when there is none. On a full disk
    /// its history is removed, too, because that holds the content.
    ///
    /// # Errors
    /// [`PublishError`].
    pub async fn remove(&self, key: ConfigKey, gray: Option<String>, by: Author) -> Result<(), PublishError> {
        self.history_limit.before_write(self.largest_version(&key)).await;
        let remove = self.edit(key.clone(), Act::Remove { gray: gray.clone() }, by.clone());
        let full = match self.store.propose(remove).await {
            Err(full @ ProposeError::Full { .. }) => full,
            outcome => return Ok(outcome.map(drop)?),
        };
        let purge = self.edit(key.clone(), Act::Purge { gray }, by);
        loop {
            match self.store.propose(purge.clone()).await {
                Ok(Reply::NotEmpty) => {}
                Ok(_) => break,
                Err(ProposeError::Unstorable { .. }) => return Err(full.into()),
                Err(error) => return Err(error.into()),
            }
        }
        tracing::warn!(%key, "the disk is full: a configuration was deleted together with its history");
        Ok(())
    }

    fn edit(&self, key: ConfigKey, act: Act, by: Author) -> Command {
        let at = self.clock.date();
        let past = muster_core::Millis(u64::try_from(self.options.past.as_millis()).unwrap_or(u64::MAX));
        let keep = Keep { since: at - past, bytes: self.history_limit.fallback_bytes() };
        Edit { key, act, at, user: by.user, ip: by.ip, keep }.command()
    }

    /// Does something to a namespace. Answers whether there was one of this id already, where it was to be created.
    ///
    /// # Errors
    /// [`PublishError`].
    pub async fn namespace(&self, id: String, act: NamespaceAct) -> Result<bool, PublishError> {
        Ok(self.store.propose(Command::Namespace { id, act }).await? == Reply::Exists)
    }

    /// Says how many configurations there may be; none takes it back.
    ///
    /// # Errors
    /// [`PublishError`].
    pub async fn set_quota(&self, scope: Scope, quota: Option<Quota>) -> Result<(), PublishError> {
        self.store.propose(Command::SetQuota { scope, quota }).await?;
        Ok(())
    }

    /// A page of the past of `key`, newest first.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn past(&self, key: &ConfigKey, skip: usize, take: usize) -> Result<PastPage, ReadError> {
        Ok(self.store.past(key, skip, take).await?)
    }

    /// The record `number` of the past of `key`, with its text; none where it is that of another one, or there is none.
    ///
    /// # Errors
    /// [`ReadError`].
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

    /// Whose record `number` of the past is.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn past_owner(&self, number: u64) -> Result<Option<ConfigKey>, ReadError> {
        Ok(match self.store.get(&RowKey::PastPlace(number)).await? {
            Some(Row::PastPlace(place)) => Some(place.key),
            Some(Row::Appended(record)) => Some(record.key),
            _ => None,
        })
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

    /// The namespaces that were declared.
    pub fn namespaces(&self) -> Vec<(String, Namespace)> {
        self.index.namespaces()
    }
}

/// Runs `work` on a blocking thread if it `is_heavy`, so that it does not delay other clients.
pub(crate) async fn offload_if<T: Send + 'static>(
    is_heavy: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, tokio::task::JoinError> {
    if is_heavy { tokio::task::spawn_blocking(work).await } else { Ok(work()) }
}

/// The MD5 of `text`.
pub(crate) fn md5_of(text: &str) -> Md5 {
    Md5(Hasher::digest(text.as_bytes()).into())
}

#[cfg(test)]
mod tests;
