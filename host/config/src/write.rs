//! Publishes and removes configurations, and changes namespaces and quotas.

use crate::cache::LARGE_CONTENT_BYTES;
use crate::error::PublishError;
use crate::syntax::{self, ContentSyntaxError};
use crate::{ConfigService, md5_of, offload_if};
use muster_core::Millis;
use muster_core::config::{
    ConfigEdit, ConfigKey, ConfigOp, ConfigType, GrayRule, HistoryRetention, NamespaceOp, PublishMetadata,
    Quota, QuotaScope, SyntaxCheck, check, check_metadata,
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
    const MAX_USER_CHARS: usize = 128;

    /// Creates an author, truncating a long user name.
    pub fn new(user: Option<&str>, ip: &str) -> Self {
        Self { user: user.map(|user| user.chars().take(Self::MAX_USER_CHARS).collect()), ip: ip.into() }
    }
}

/// A request to publish content.
#[derive(Clone, Debug)]
pub struct Publication {
    /// The configuration.
    pub key: ConfigKey,
    /// The new content.
    pub content: String,
    /// The type, application and other metadata.
    pub metadata: PublishMetadata,
    /// The rule that selects clients; `None` for the formal version.
    pub gray: Option<GrayRule>,
    /// If set, publish only if the current content has this MD5.
    pub cas_md5: Option<String>,
}

/// Larger content is parsed on a blocking thread.
const MAX_INLINE_CHECK_BYTES: usize = 8 << 10;

impl ConfigService {
    /// Publishes a configuration. On return it is durable and visible on this node. Returns any syntax error
    /// that is only a warning.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn publish(
        &self,
        publication: Publication,
        author: Author,
    ) -> Result<Option<ContentSyntaxError>, PublishError> {
        let Publication { key, content, metadata, gray, cas_md5 } = publication;
        self.options.names.config(key.group(), key.data_id())?;
        self.index.migration().admit(&key)?;
        check(&content, &metadata, gray.as_ref())?;
        let _reservation = self.index.reserve(&key, content.len())?;
        let (content, syntax_error) = self.check_syntax(&key, content, &metadata).await?;
        if let Some(syntax_error) = &syntax_error {
            tracing::warn!(%key, %syntax_error, "publishing content with a syntax error");
        }
        let hashed =
            offload_if(content.len() > LARGE_CONTENT_BYTES, move || (md5_of(&content), content)).await;
        let ((md5, content), metadata) = (hashed.map_err(|_| PublishError::TaskFailed)?, Box::new(metadata));
        self.history_limit.before_write(self.largest_version(&key).max(content.len() as u64)).await;
        self.enable_history_append().await?;
        let outcome = match self.uploader.upload(&self.store, &content).await? {
            Some(uploaded) => {
                let op = uploaded.publish_op(md5, metadata, gray, cas_md5);
                self.store.execute(self.edit(key, op, author)).await?
            }
            None => {
                let op = ConfigOp::Publish { content, md5, metadata, gray, expected_md5: cas_md5 };
                self.store.execute(self.edit(key, op, author)).await?
            }
        };
        match outcome {
            PublishOutcome::Conflict => Err(PublishError::Conflict),
            PublishOutcome::TooMany => Err(PublishError::TooManyGrayVersions),
            PublishOutcome::IncompleteUpload => Err(PublishError::IncompleteUpload),
            PublishOutcome::Done => Ok(syntax_error),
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
        author: Author,
    ) -> Result<bool, PublishError> {
        self.index.migration().admit(&key)?;
        let metadata = PublishMetadata { description, tags, ..PublishMetadata::default() };
        check_metadata(&metadata)?;
        let op = ConfigOp::Annotate { description: metadata.description, tags: metadata.tags };
        Ok(self.store.execute::<UpdateOutcome>(self.edit(key, op, author)).await? == UpdateOutcome::Done)
    }

    /// Returns the size of the largest content that a change of `key` may move to the history.
    pub(crate) fn largest_version(&self, key: &ConfigKey) -> u64 {
        let Some(config) = self.index.get(key) else { return 0 };
        let versions = config.formal.iter().chain(config.gray.values().map(|gray| &gray.version));
        versions.map(|version| version.size).max().unwrap_or_default()
    }

    /// Switches the store to appended history records once all voters support them.
    pub(crate) async fn enable_history_append(&self) -> Result<(), ProposeError> {
        if !self.history_append_enabled.load(Ordering::Relaxed) {
            match self.store.execute(Command::EnableHistoryAppend).await {
                Ok(()) => self.history_append_enabled.store(true, Ordering::Relaxed),
                Err(ProposeError::Unstorable { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Checks the syntax as configured, and returns the content with any warning.
    pub(crate) async fn check_syntax(
        &self,
        key: &ConfigKey,
        content: String,
        metadata: &PublishMetadata,
    ) -> Result<(String, Option<ContentSyntaxError>), PublishError> {
        let mode = self.options.syntax.resolve(key);
        if mode == SyntaxCheck::Off || !metadata.encrypted_key.is_empty() {
            return Ok((content, None));
        }
        let (content, kind, syntax_error) = self.find_syntax_error(key, content, metadata.kind).await?;
        match syntax_error {
            Some(syntax_error) if mode == SyntaxCheck::Reject => {
                Err(PublishError::Syntax { kind, syntax_error })
            }
            syntax_error => Ok((content, syntax_error)),
        }
    }

    /// Parses `content` as `kind`, or else as the configuration's current type. Returns the content, that type and
    /// the first error.
    pub(crate) async fn find_syntax_error(
        &self,
        key: &ConfigKey,
        content: String,
        kind: Option<ConfigType>,
    ) -> Result<(String, ConfigType, Option<ContentSyntaxError>), PublishError> {
        let current_kind = || Some(self.index.get(key)?.formal.as_ref()?.kind);
        let kind = kind.or_else(current_kind).unwrap_or_default();
        let is_large = content.len() > MAX_INLINE_CHECK_BYTES;
        let permit = if is_large { Arc::clone(&self.syntax_checks).acquire_owned().await.ok() } else { None };
        let checked = offload_if(is_large, move || {
            let _permit = permit;
            (syntax::find_error(kind, &content), content)
        });
        let (syntax_error, content) = checked.await.map_err(|_| PublishError::TaskFailed)?;
        Ok((content, kind, syntax_error))
    }

    /// Removes the gray version `gray` of `key`, or else the formal one. Succeeds if it does not exist. On a
    /// full disk its history is removed too, because that holds the content.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn remove(
        &self,
        key: ConfigKey,
        gray: Option<String>,
        author: Author,
    ) -> Result<(), PublishError> {
        self.index.migration().admit(&key)?;
        self.history_limit.before_write(self.largest_version(&key)).await;
        let remove = self.edit(key.clone(), ConfigOp::Remove { gray: gray.clone() }, author.clone());
        let full = match self.store.execute(remove).await {
            Err(full @ ProposeError::DiskFull { .. }) => full,
            outcome => return Ok(outcome?),
        };
        let purge = self.edit(key.clone(), ConfigOp::Purge { gray }, author);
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

    pub(crate) fn edit(&self, key: ConfigKey, op: ConfigOp, author: Author) -> Command {
        let (at, retention) = (self.clock.date(), self.retention());
        ConfigEdit { key, op, at, user: author.user, ip: author.ip, retention }.command()
    }

    /// Returns the current limits of the history. While the date is in doubt, no record is too old.
    pub(crate) fn retention(&self) -> HistoryRetention {
        HistoryRetention {
            since: self.history_start(self.clock.deletion_date().unwrap_or_default()),
            max_bytes: self.history_limit.fallback_bytes(),
        }
    }

    /// Returns the time of the oldest history record that is retained at `date`.
    pub(crate) fn history_start(&self, date: Millis) -> Millis {
        date - Millis(u64::try_from(self.options.history_retention.as_millis()).unwrap_or(u64::MAX))
    }

    /// Creates, updates or deletes a namespace. Returns `true` if a namespace to create already existed.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn change_namespace(&self, id: String, op: NamespaceOp) -> Result<bool, PublishError> {
        Ok(self.store.execute::<CreateOutcome>(Command::Namespace { id, op }).await? == CreateOutcome::Exists)
    }

    /// Sets the quota of `scope`, or removes it with `None`.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn set_quota(&self, scope: QuotaScope, quota: Option<Quota>) -> Result<(), PublishError> {
        self.store.execute::<()>(Command::SetQuota { scope, quota }).await?;
        Ok(())
    }
}
