//! Publishes and removes configurations, and changes namespaces and quotas.

use crate::error::PublishError;
use crate::syntax::{self, ContentSyntaxError};
use crate::{ConfigService, offload_if};
use muster_core::Millis;
use muster_core::access::Principal;
use muster_core::config::{
    ConfigEdit, ConfigKey, ConfigOp, ConfigType, EditTerms, GrayRule, HistoryRetention, NamespaceOp,
    PublishMetadata, Quota, QuotaScope, SyntaxCheck, check, check_metadata,
};
use muster_core::persist::Command;
use muster_core::persist::outcome::{
    CommandOutcome, CreateOutcome, PublishOutcome, RemoveOutcome, UpdateOutcome,
};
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
    /// The authenticated caller. Approval rules use it, because a client can claim any `user`.
    pub principal: Principal,
}

impl Author {
    /// Longer names are truncated. Source: Nacos `config_info.src_user`.
    const MAX_USER_CHARS: usize = 128;

    /// Creates an author, truncating a long user name.
    pub fn new(user: Option<&str>, ip: &str) -> Self {
        Self {
            user: user.map(|user| user.chars().take(Self::MAX_USER_CHARS).collect()),
            ip: ip.into(),
            principal: Principal::default(),
        }
    }

    /// Creates the author of a request: the authenticated user, or else the `claimed` name.
    pub fn of(principal: &Principal, claimed: Option<&str>, ip: &str) -> Self {
        Self { principal: principal.clone(), ..Self::new(principal.name().or(claimed), ip) }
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

/// Problems that did not prevent a publish.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PublishWarnings {
    /// The first syntax error.
    pub syntax_error: Option<ContentSyntaxError>,
    /// The findings of validators.
    pub findings: Vec<muster_api::configs::ConfigFinding>,
}

/// Larger content is parsed on a blocking thread.
const MAX_INLINE_CHECK_BYTES: usize = 8 << 10;

impl ConfigService {
    /// Publishes a configuration. On return it is durable and visible on this node. Returns the problems
    /// that are only warnings.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn publish(
        &self,
        publication: Publication,
        author: Author,
    ) -> Result<PublishWarnings, PublishError> {
        self.write(publication, author, EditTerms::default()).await
    }

    /// Publishes with conditions and a comment, or stores a proposal.
    pub(crate) async fn write(
        &self,
        publication: Publication,
        author: Author,
        terms: EditTerms,
    ) -> Result<PublishWarnings, PublishError> {
        let Publication { key, content, metadata, gray, cas_md5 } = publication;
        if terms.proposal.is_none() {
            self.options.approval.admit_publish(&key, &author.principal)?;
        }
        // A voter of an older release can apply only this condition.
        let cas_md5 = cas_md5.or_else(|| terms.as_cas_md5(gray.as_ref()));
        self.options.names.config(key.group(), key.data_id())?;
        self.index.migration().admit(&key)?;
        check(&content, &metadata, gray.as_ref())?;
        let _reservation = self.index.reserve(&key, content.len())?;
        let (content, syntax_error) = self.check_syntax(&key, content, &metadata).await?;
        let findings = self.validate(&key, &content, &metadata).await?;
        if let Some(syntax_error) = &syntax_error {
            tracing::warn!(%key, %syntax_error, "publishing content with a syntax error");
        }
        self.store_version(Publication { key, content, metadata, gray, cas_md5 }, author, terms).await?;
        Ok(PublishWarnings { syntax_error, findings })
    }

    /// Commits a publication that has passed all checks.
    pub(crate) async fn store_version(
        &self,
        Publication { key, content, mut metadata, gray, cas_md5 }: Publication,
        author: Author,
        terms: EditTerms,
    ) -> Result<(), PublishError> {
        let is_cas = terms.expected.is_empty() && cas_md5.is_some();
        let conflict = if is_cas { PublishError::Conflict } else { PublishError::VersionConflict };
        let is_secret = self.is_secret(&key, &metadata).await?;
        let (content, md5) = self.stored_form(&key, content, &mut metadata, is_secret).await?;
        let metadata = Box::new(metadata);
        self.history_limit.before_write(self.largest_version(&key).max(content.len() as u64)).await;
        self.enable_history_append().await?;
        let outcome = match self.uploader.upload(&self.store, &content).await? {
            Some(uploaded) => {
                let op = uploaded.publish_op(md5, metadata, gray, cas_md5);
                self.execute_edit(key, op, author, terms).await?
            }
            None => {
                let op = ConfigOp::Publish { content, md5, metadata, gray, expected_md5: cas_md5 };
                self.execute_edit(key, op, author, terms).await?
            }
        };
        match outcome {
            PublishOutcome::Conflict => Err(conflict),
            PublishOutcome::Exists => Err(PublishError::ProposalExists),
            PublishOutcome::TooMany => Err(PublishError::TooManyGrayVersions),
            PublishOutcome::IncompleteUpload => Err(PublishError::IncompleteUpload),
            PublishOutcome::Done => Ok(()),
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
        self.options.approval.admit_publish(&key, &author.principal)?;
        let metadata = PublishMetadata { description, tags, ..PublishMetadata::default() };
        check_metadata(&metadata)?;
        let op = ConfigOp::Annotate { description: metadata.description, tags: metadata.tags };
        Ok(self.store.execute::<UpdateOutcome>(self.edit(key, op, author).command()).await?
            == UpdateOutcome::Done)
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
        self.remove_on_terms(key, gray, author, EditTerms::default()).await
    }

    /// Like [`ConfigService::remove`], with conditions and a comment.
    pub(crate) async fn remove_on_terms(
        &self,
        key: ConfigKey,
        gray: Option<String>,
        author: Author,
        terms: EditTerms,
    ) -> Result<(), PublishError> {
        self.index.migration().admit(&key)?;
        self.options.approval.admit_delete(&key, &author.principal)?;
        self.history_limit.before_write(self.largest_version(&key)).await;
        let execute = |op| self.execute_edit::<RemoveOutcome>(key.clone(), op, author.clone(), terms.clone());
        let full = match execute(ConfigOp::Remove { gray: gray.clone() }).await {
            Err(full @ PublishError::Propose(ProposeError::DiskFull { .. })) => full,
            Ok(RemoveOutcome::Conflict) => return Err(PublishError::VersionConflict),
            outcome => return outcome.map(drop),
        };
        loop {
            match execute(ConfigOp::Purge { gray: gray.clone() }).await {
                Ok(RemoveOutcome::NotEmpty) => {}
                Ok(RemoveOutcome::Done) => break,
                Ok(RemoveOutcome::Conflict) => return Err(PublishError::VersionConflict),
                Err(PublishError::Propose(ProposeError::Unstorable { .. })) => return Err(full),
                Err(error) => return Err(error),
            }
        }
        tracing::warn!(%key, "the disk is full: a configuration was deleted together with its history");
        Ok(())
    }

    pub(crate) fn edit(&self, key: ConfigKey, op: ConfigOp, author: Author) -> ConfigEdit {
        let (at, retention) = (self.clock.date(), self.retention());
        ConfigEdit { key, op, at, user: author.user, ip: author.ip, retention, terms: EditTerms::default() }
    }

    /// Commits an edit.
    ///
    /// While a voter cannot apply `terms`, this node checks mere conditions itself, just before an ordinary write.
    /// That is not atomic, but it keeps the console working during an upgrade.
    pub(crate) async fn execute_edit<O: CommandOutcome>(
        &self,
        key: ConfigKey,
        mut op: ConfigOp,
        author: Author,
        mut terms: EditTerms,
    ) -> Result<O, PublishError> {
        self.translate_conditions(&key, &mut op, &mut terms).await?;
        let plain = self.edit(key, op, author);
        let is_ordinary = !plain.op.needs_level_9();
        if is_ordinary && terms.is_empty() {
            return Ok(self.store.execute(plain.command()).await?);
        }
        match self.store.execute(ConfigEdit { terms: terms.clone(), ..plain.clone() }.command()).await {
            Err(ProposeError::Unstorable { .. })
                if is_ordinary && terms.comment.is_none() && terms.proposal.is_none() => {}
            Err(ProposeError::Unstorable { reason }) => return Err(PublishError::UpgradeRequired(reason)),
            outcome => return Ok(outcome?),
        }
        self.read_barrier().await?;
        if !terms.hold_for(self.index.stored(&plain.key).as_deref()) {
            return Err(PublishError::VersionConflict);
        }
        Ok(self.store.execute(plain.command()).await?)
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
