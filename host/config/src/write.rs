//! Commits admitted changes, and changes namespaces and quotas.

use crate::admission::{Admitted, PublishWarnings, Purpose, Run};
use crate::change::{Author, Change, Edit, Publication};
use crate::error::PublishError;
use crate::index::QuotaReservation;
use crate::{ConfigService, md5_of, version_of};
use muster_core::Millis;
use muster_core::config::{
    ConfigEdit, ConfigKey, ConfigOp, EditTerms, HistoryRetention, Md5, NamespaceOp, Quota, QuotaScope,
};
use muster_core::persist::outcome::{CreateOutcome, EditOutcome};
use muster_core::persist::{ChangeCommand, Command};

/// Converts the reply to a command. A failed condition is reported as Nacos's compare-and-set if it `is_cas`.
pub(crate) fn check_outcome(outcome: EditOutcome, is_cas: bool) -> Result<(), PublishError> {
    Err(match outcome {
        EditOutcome::Done => return Ok(()),
        EditOutcome::Conflict if is_cas => PublishError::Conflict,
        EditOutcome::Conflict | EditOutcome::NotEmpty => PublishError::VersionConflict,
        EditOutcome::Exists => PublishError::ProposalExists,
        EditOutcome::TooMany => PublishError::TooManyGrayVersions,
        EditOutcome::IncompleteUpload => PublishError::IncompleteUpload,
        EditOutcome::Missing => PublishError::NotFound,
    })
}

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
        self.apply(Edit::from(publication).into(), author).await
    }

    /// Removes the gray version `gray` of `key`, or else the formal one. Succeeds if it does not exist.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn remove(
        &self,
        key: ConfigKey,
        gray: Option<String>,
        author: Author,
    ) -> Result<(), PublishError> {
        self.apply(Edit::new(key, ConfigOp::Remove { gray }).into(), author).await.map(drop)
    }

    /// Like [`Self::remove`] for the formal version, but also removes the history, and so frees its space.
    pub(crate) async fn purge(&self, key: ConfigKey, author: Author) -> Result<(), PublishError> {
        let change = Change { purges: true, ..Edit::new(key, ConfigOp::Remove { gray: None }).into() };
        self.apply(change, author).await.map(drop)
    }

    /// Admits and commits `change`. Returns the warnings about its first edit.
    pub(crate) async fn apply(
        &self,
        change: Change,
        author: Author,
    ) -> Result<PublishWarnings, PublishError> {
        // Boxed so that they do not enlarge the future of every handler.
        let admitted = Box::pin(self.admit(change, &author, Purpose::Apply, Run::Real)).await?.accept()?;
        let warnings = admitted.warnings();
        Box::pin(self.commit(admitted, &author)).await?;
        Ok(warnings)
    }

    /// Commits a change atomically.
    /// A single edit uses a command of its own, which can also delete on a full disk.
    pub(crate) async fn commit(&self, admitted: Admitted, author: &Author) -> Result<(), PublishError> {
        let _reservations = self.reserve_quota(&admitted)?;
        let (Change { edits, comment, purges, .. }, verdicts) = admitted.into_parts();
        let terms = EditTerms { comment, ..EditTerms::default() };
        let is_single = edits.len() == 1;
        let mut staged = Vec::new();
        for (edit, verdict) in edits.into_iter().zip(verdicts) {
            if let Some(syntax_error) = &verdict.syntax_error {
                tracing::warn!(key = %edit.key, %syntax_error, "publishing content with a syntax error");
            }
            if purges {
                return self.commit_purge(edit.key, author).await;
            }
            if is_single {
                return self.commit_edit(edit, verdict.is_secret, author, terms).await;
            }
            staged.push(self.stage(edit, verdict.is_secret, author, terms.clone()).await?);
        }
        check_outcome(self.execute_change(ChangeCommand::Apply(staged)).await?, false)
    }

    /// Keeps concurrent writes on this node from taking the quota of the new configurations.
    pub(crate) fn reserve_quota(
        &self,
        admitted: &Admitted,
    ) -> Result<Vec<QuotaReservation<'_>>, PublishError> {
        let mut reservations = Vec::new();
        for edit in &admitted.change().edits {
            if let Some(bytes) = edit.content_len() {
                reservations.extend(self.index.reserve(&edit.key, bytes)?);
            }
        }
        Ok(reservations)
    }

    /// Stores a content again that clients have already, so that no check applies.
    pub(crate) async fn store_version(
        &self,
        publication: Publication,
        author: Author,
        mut terms: EditTerms,
    ) -> Result<(), PublishError> {
        let is_secret = self.is_secret(&publication.key, &publication.metadata).await?;
        let edit = Edit { expected: std::mem::take(&mut terms.expected), ..publication.into() };
        self.commit_edit(edit, is_secret, &author, terms).await
    }

    async fn commit_edit(
        &self,
        edit: Edit,
        is_secret: bool,
        author: &Author,
        terms: EditTerms,
    ) -> Result<(), PublishError> {
        let is_cas =
            edit.expected.is_empty() && matches!(edit.op, ConfigOp::Publish { expected_md5: Some(_), .. });
        let edit = self.stage(edit, is_secret, author, terms).await?;
        check_outcome(self.execute_edit(edit).await?, is_cas)
    }

    /// Removes a configuration after its history, which may take several commands.
    async fn commit_purge(&self, key: ConfigKey, author: &Author) -> Result<(), PublishError> {
        let purge = self.edit(key, ConfigOp::Purge { gray: None }, author.clone());
        loop {
            match self.execute_edit(purge.clone()).await? {
                EditOutcome::NotEmpty => {}
                outcome => return check_outcome(outcome, false),
            }
        }
    }

    /// Converts an edit to its form in the log: encrypts a secret, and uploads a large content.
    pub(crate) async fn stage(
        &self,
        Edit { key, op, expected }: Edit,
        is_secret: bool,
        author: &Author,
        mut terms: EditTerms,
    ) -> Result<ConfigEdit, PublishError> {
        terms.expected = expected;
        let name = op.version();
        let mut op = match op {
            ConfigOp::Publish { content, mut metadata, gray, expected_md5, .. } => {
                terms.same_as = is_secret.then(|| self.stored_md5_of(&key, &name, &content)).flatten();
                let (content, md5) = self.stored_form(&key, content, &mut metadata, is_secret).await?;
                self.history_limit.before_write(self.largest_version(&key).max(content.len() as u64)).await;
                self.publish_op(content, md5, metadata, gray, expected_md5).await?
            }
            op => {
                self.history_limit.before_write(self.largest_version(&key)).await;
                op
            }
        };
        self.translate_conditions(&key, &mut op, &mut terms).await?;
        Ok(ConfigEdit { terms, ..self.edit(key, op, author.clone()) })
    }

    /// Returns the stored MD5 of the encrypted version `name`, if its plain text is `content`.
    fn stored_md5_of(&self, key: &ConfigKey, name: &str, content: &str) -> Option<Md5> {
        let config = self.index.stored_secret(key)?;
        let stored = version_of(&config, name)?;
        let (md5, size) = self.index.keyring().open_digest(key, stored.seal.as_ref()?)?;
        (size == content.len() as u64 && md5 == md5_of(content)).then_some(stored.md5)
    }

    /// Returns the size of the largest content that a change of `key` may move to the history.
    pub(crate) fn largest_version(&self, key: &ConfigKey) -> u64 {
        let Some(config) = self.index.get(key) else { return 0 };
        let versions = config.formal.iter().chain(config.gray.values().map(|gray| &gray.version));
        versions.map(|version| version.size).max().unwrap_or_default()
    }

    pub(crate) fn edit(&self, key: ConfigKey, op: ConfigOp, author: Author) -> ConfigEdit {
        let at = self.clock.date();
        let retention = self.retention();
        ConfigEdit { key, op, at, user: author.user, ip: author.ip, retention, terms: EditTerms::default() }
    }

    pub(crate) async fn execute_edit(&self, edit: ConfigEdit) -> Result<EditOutcome, PublishError> {
        Ok(self.store.execute(edit.command()).await?)
    }

    pub(crate) async fn execute_change(&self, command: ChangeCommand) -> Result<EditOutcome, PublishError> {
        Ok(self.store.execute(Command::ConfigChange(Box::new(command))).await?)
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
