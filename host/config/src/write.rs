//! Publishes and removes configurations, and changes namespaces and quotas.

use crate::error::PublishError;
use crate::syntax::{self, Mistake};
use crate::texts::LONG;
use crate::{Configs, md5_of, offload_if};
use muster_core::config::{
    Act, ConfigKey, Edit, Given, GrayRule, Keep, NamespaceAct, Quota, Scope, SyntaxCheck, check, check_notes,
};
use muster_core::persist::Command;
use muster_core::persist::outcome::{CreateOutcome, DeleteOutcome, PublishOutcome, UpdateOutcome};
use muster_raft::ProposeError;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The author of a change.
#[derive(Clone, Debug, Default)]
pub struct Author {
    /// The user name, if known.
    pub user: Option<Box<str>>,
    /// The client's address.
    pub ip: Box<str>,
}

impl Author {
    /// Longer names are truncated. Source: Nacos `config_info.src_user`.
    const LONGEST: usize = 128;

    /// Creates an author, truncating a long user name.
    pub fn new(user: Option<&str>, ip: &str) -> Self {
        Self { user: user.map(|user| user.chars().take(Self::LONGEST).collect()), ip: ip.into() }
    }
}

/// A request to publish content.
#[derive(Clone, Debug)]
pub struct Publication {
    /// The configuration.
    pub key: ConfigKey,
    /// The new content.
    pub text: String,
    /// The type, application and other metadata.
    pub given: Given,
    /// The rule that selects clients; `None` for the formal version.
    pub gray: Option<GrayRule>,
    /// If set, publish only if the current content has this MD5.
    pub only_if: Option<String>,
}

/// Larger content is parsed on a blocking thread.
const MAX_INLINE_CHECK_BYTES: usize = 8 << 10;

impl Configs {
    /// Publishes a configuration. On return it is durable and visible on this node. Returns any syntax error
    /// that is only a warning.
    ///
    /// # Errors
    /// See [`PublishError`].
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
                self.store.execute(self.edit(key, act, by)).await?
            }
            None => {
                let act = Act::Publish { text, md5, given, gray, only_if };
                self.store.execute(self.edit(key, act, by)).await?
            }
        };
        match reply {
            PublishOutcome::Conflict => Err(PublishError::Conflict),
            PublishOutcome::TooMany => Err(PublishError::TooMany),
            PublishOutcome::Torn => Err(PublishError::Torn),
            PublishOutcome::Done => Ok(mistake),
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
        Ok(self.store.execute::<UpdateOutcome>(self.edit(key, act, by)).await? == UpdateOutcome::Done)
    }

    /// Returns the size of the largest content that a change of `key` may move to the history.
    pub(crate) fn largest_version(&self, key: &ConfigKey) -> u64 {
        let Some(config) = self.index.get(key) else { return 0 };
        let versions = config.formal.iter().chain(config.gray.values().map(|gray| &gray.version));
        versions.map(|version| version.size).max().unwrap_or_default()
    }

    /// Switches the store to appended history records once all voters support them.
    async fn append_past(&self) -> Result<(), ProposeError> {
        if !self.appends.load(Ordering::Relaxed) {
            match self.store.execute(Command::AppendPast).await {
                Ok(()) => self.appends.store(true, Ordering::Relaxed),
                Err(ProposeError::Unstorable { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Checks the syntax as configured, and returns the content with any warning.
    pub(crate) async fn judged(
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
        let full = match self.store.execute(remove).await {
            Err(full @ ProposeError::Full { .. }) => full,
            outcome => return Ok(outcome?),
        };
        let purge = self.edit(key.clone(), Act::Purge { gray }, by);
        loop {
            match self.store.execute(purge.clone()).await {
                Ok(DeleteOutcome::NotEmpty) => {}
                Ok(DeleteOutcome::Done) => break,
                Err(ProposeError::Unstorable { .. }) => return Err(full.into()),
                Err(error) => return Err(error.into()),
            }
        }
        tracing::warn!(%key, "the disk is full: a configuration was deleted together with its history");
        Ok(())
    }

    pub(crate) fn edit(&self, key: ConfigKey, act: Act, by: Author) -> Command {
        let at = self.clock.date();
        let past = muster_core::Millis(u64::try_from(self.options.past.as_millis()).unwrap_or(u64::MAX));
        let keep = Keep { since: at - past, bytes: self.history_limit.fallback_bytes() };
        Edit { key, act, at, user: by.user, ip: by.ip, keep }.command()
    }

    /// Creates, updates or deletes a namespace. Returns `true` if a namespace to create already existed.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn namespace(&self, id: String, act: NamespaceAct) -> Result<bool, PublishError> {
        Ok(self.store.execute::<CreateOutcome>(Command::Namespace { id, act }).await?
            == CreateOutcome::Exists)
    }

    /// Sets the quota of `scope`, or removes it with `None`.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn set_quota(&self, scope: Scope, quota: Option<Quota>) -> Result<(), PublishError> {
        self.store.execute::<()>(Command::SetQuota { scope, quota }).await?;
        Ok(())
    }
}
