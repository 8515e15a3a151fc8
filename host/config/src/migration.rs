//! Copies namespaces, configurations and history from another server, with their authors and times.
//!
//! Limits and quotas apply as to any write. The syntax check does not: clients already use this content.

use crate::admission::PlannedCounts;
use crate::cache::LARGE_CONTENT_BYTES;
use crate::write::check_outcome;
use crate::{Author, ConfigService, PublishError, ReadError, md5_of, offload_if, version_of};
use futures_util::future::join_all;
use muster_api::import_items::{ConfigItem, SourceVersion};
use muster_core::Millis;
use muster_core::access::Principal;
use muster_core::base::ids::PUBLIC;
use muster_core::base::text::truncate_chars;
use muster_core::config::{
    CIPHER_PREFIX, ConfigAnnotations, ConfigEdit, ConfigImport, ConfigKey, ConfigOp, ConfigVersion,
    EditTerms, HistoryOp, HistoryRecord, InvalidConfig, MAX_CONTENT_LEN, MAX_GRAY_VERSIONS, Md5, Namespace,
    NamespaceOp, PublishMetadata, canonical_namespace, check, check_metadata,
};
use muster_core::migration::import::{ImportResult, ImportStatus};
use muster_core::model::name_rules::NameRules;
use muster_core::model::validate;
use muster_core::persist::Command;
use muster_core::persist::outcome::EditOutcome;
use std::collections::BTreeMap;

/// Dumps have times in whole seconds, and Nacos stamps a change and its history record separately.
const TIME_TOLERANCE: Millis = Millis(1_000);
/// Each read of the history occupies a thread, with its own stack and allocator pages.
const MAX_CONCURRENT_READS: usize = 4;
/// Source: Nacos, column `src_ip`.
const MAX_IP_CHARS: usize = 50;
/// Source: Nacos, columns `tenant_name` and `tenant_desc`.
const MAX_NAMESPACE_CHARS: (usize, usize) = (128, 256);

fn source_author(source: &SourceVersion) -> Author {
    Author::new(source.user.as_deref(), truncate_chars(&source.ip, MAX_IP_CHARS))
}

/// Returns the version as it is stored.
fn stored_version(source: &SourceVersion, now: Millis) -> ConfigVersion {
    let PublishMetadata { kind, app, tags, description, usage, effect, schema, encrypted_key, .. } =
        source.metadata.clone();
    let annotations =
        ConfigAnnotations { tags: tags.unwrap_or_default(), description, usage, effect, schema };
    let Author { user, ip, .. } = source_author(source);
    ConfigVersion {
        md5: source.md5,
        size: source.size,
        kind: kind.unwrap_or_default(),
        modified: source.modified.unwrap_or(now),
        app: app.unwrap_or_default(),
        encrypted_key,
        user,
        ip,
        annotations: (annotations != ConfigAnnotations::default()).then(|| Box::new(annotations)),
        imported: true,
        seal: None,
    }
}

fn check_source(source: &SourceVersion, names: NameRules, is_history: bool) -> Result<(), ImportResult> {
    let key = &source.key;
    let name = validate::namespace(key.namespace()).and_then(|()| names.config(key.group(), key.data_id()));
    name.map_err(|error| ImportResult::invalid("invalid-name", error))?;
    let is_blank = key.group().is_empty() || key.data_id().is_empty();
    if is_blank || *key != ConfigKey::new(key.namespace(), key.group(), key.data_id()) {
        return Err(ImportResult::refused("invalid-name", "a part of the name is blank or padded"));
    }
    let checked = if source.size > MAX_CONTENT_LEN as u64 {
        Err(InvalidConfig::ContentTooLong(MAX_CONTENT_LEN))
    } else if is_history {
        check_metadata(&source.metadata)
    } else {
        check(source.content.as_deref().unwrap_or("-"), &source.metadata, source.gray.as_ref())
    };
    checked.map_err(|error| ImportResult::refused("invalid", error))
}

/// Takes the content. Returns `None` if it is missing, or does not have the stated MD5 and size.
async fn take_content(source: &mut SourceVersion) -> Option<String> {
    let content = source.content.take().filter(|content| content.len() as u64 == source.size)?;
    let hashed = offload_if(content.len() > LARGE_CONTENT_BYTES, move || (md5_of(&content), content));
    hashed.await.ok().filter(|(md5, _)| *md5 == source.md5).map(|(_, content)| content)
}

fn damaged_content() -> ImportResult {
    ImportResult::refused("wrong-md5", "the content is missing, or does not have the stated MD5 and size")
}

impl ConfigService {
    /// Compares `items` with the stored data. New configurations are added to `planned`. An item that
    /// would be written is refused under an approval rule, unless `caller` is exempt.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn assess_import(
        &self,
        items: &[ConfigItem],
        planned: &mut PlannedCounts,
        (caller, overwrite): (&Principal, bool),
    ) -> Result<Vec<ImportResult>, ReadError> {
        let mut results = Vec::with_capacity(items.len());
        for items in items.chunks(MAX_CONCURRENT_READS) {
            for result in join_all(items.iter().map(|item| self.assess(item))).await {
                results.push(result?);
            }
        }
        for (item, result) in items.iter().zip(&mut results) {
            if let Some(key) = item.key().filter(|_| result.status.is_written(overwrite))
                && let Some(rule) =
                    self.rules().approval.resolve(key).filter(|rule| !rule.may_publish(caller))
            {
                let reason = format!(
                    "its changes need approval by the role {}: import with an account that \
                     [[config.approval]] exempts, or propose them in Muster while it is writable",
                    rule.approvers
                );
                *result = ImportResult::refused("approval-required", reason);
            } else if let ConfigItem::Version(version) | ConfigItem::History(_, version) = item
                && result.status.is_written(true)
            {
                let key = &version.key;
                let bytes = usize::try_from(version.size).unwrap_or(usize::MAX);
                let is_secret = self.is_current_secret(key);
                let is_history = matches!(item, ConfigItem::History(..));
                let is_new = version.gray.is_none() && self.index.get(key).is_none();
                let admitted = match is_history {
                    true if is_secret => self.admit_secret(bytes).map_err(Into::into),
                    true => Ok(()),
                    false => self.check_capacity(key, bytes, is_secret, is_new, planned),
                };
                // The prefix promises an encryption that neither the client nor this node provides.
                let only_looks_encrypted = key.data_id().starts_with(CIPHER_PREFIX)
                    && version.metadata.encrypted_key.is_empty()
                    && !is_secret;
                if let Err(error) = admitted {
                    let code = if matches!(error, PublishError::Secret(_)) { "secret" } else { "quota" };
                    *result = ImportResult::refused(code, error);
                } else if result.code.is_empty() && only_looks_encrypted && !is_history {
                    *result = result.status.because("not-encrypted");
                }
            }
        }
        Ok(results)
    }

    /// Takes the content of `source`, and returns it as it is stored, with its MD5.
    async fn take_stored(&self, source: &mut SourceVersion) -> Result<Option<(String, Md5)>, PublishError> {
        let Some(content) = take_content(source).await else { return Ok(None) };
        source.metadata.seal = None;
        if !self.is_current_secret(&source.key) {
            return Ok(Some((content, source.md5)));
        }
        self.stored_form(&source.key, content, &mut source.metadata, true).await.map(Some)
    }

    async fn assess(&self, item: &ConfigItem) -> Result<ImportResult, ReadError> {
        let current = |key, gray| self.index.get(key).and_then(|config| version_of(&config, gray).cloned());
        Ok(match item {
            ConfigItem::Namespace { id, name, description } => self.assess_namespace(id, name, description),
            ConfigItem::Version(version) => match check_source(version, self.options.names, false) {
                Ok(()) => self.assess_version(version).await?,
                Err(refused) => refused,
            },
            ConfigItem::History(operation, version) => {
                match check_source(version, self.options.names, true) {
                    Ok(()) => self.assess_history(*operation, version).await?,
                    Err(refused) => refused,
                }
            }
            ConfigItem::Delete(key, gray) => match current(key, gray) {
                None => ImportStatus::Unchanged.into(),
                Some(version) if version.imported => ImportStatus::Changed.into(),
                Some(_) => ImportStatus::Conflicting.because("written-here"),
            },
            ConfigItem::Verify(key, gray, md5) => match current(key, gray) {
                Some(version) if version.md5 == *md5 => ImportStatus::Unchanged.into(),
                _ => ImportResult::refused("wrong-md5", "the stored version does not have this MD5"),
            },
        })
    }

    fn assess_namespace(&self, id: &str, name: &str, description: &str) -> ImportResult {
        if let Err(error) = validate::namespace(id).and_then(|()| validate::namespace_name(name)) {
            return ImportResult::refused("invalid-name", error);
        }
        let (max_name, max_description) = MAX_NAMESPACE_CHARS;
        if name.chars().count() > max_name || description.chars().count() > max_description {
            return ImportResult::refused("invalid", "the name or the description is too long");
        }
        match self.namespaces().into_iter().find(|(declared, _)| declared == id) {
            None if canonical_namespace(id) != PUBLIC => ImportStatus::New.into(),
            Some((_, stored)) if *stored.name != *name => ImportStatus::Unchanged.because("other-name"),
            _ => ImportStatus::Unchanged.into(),
        }
    }

    async fn assess_version(&self, source: &SourceVersion) -> Result<ImportResult, ReadError> {
        let config = self.index.get(&source.key);
        let gray = source.gray_name();
        let Some((config, current)) =
            config.as_ref().and_then(|config| Some((config, version_of(config, &gray)?)))
        else {
            if source.gray.is_some() && config.is_some_and(|config| config.gray.len() >= MAX_GRAY_VERSIONS) {
                return Ok(ImportResult::refused("invalid", PublishError::TooManyGrayVersions));
            }
            let history = self.history(&source.key, 0, usize::MAX).await?.records;
            let last = history.iter().map(|(_, record)| record).find(|record| recorded_gray(record) == gray);
            let is_deleted_here =
                last.is_some_and(|record| record.operation == HistoryOp::Delete && !record.version.imported);
            return Ok(if is_deleted_here {
                ImportStatus::Conflicting.because("deleted-here")
            } else {
                ImportStatus::New.into()
            });
        };
        let new = stored_version(source, self.clock.date());
        let rule = config.gray.get(gray.as_str()).map(|gray| &gray.rule);
        let has_same_content = (current.md5, &current.encrypted_key, rule)
            == (new.md5, &new.encrypted_key, source.gray.as_ref());
        let has_same_metadata =
            (current.kind, &current.app, &current.annotations) == (new.kind, &new.app, &new.annotations);
        let is_older = new.modified + TIME_TOLERANCE < current.modified;
        // Metadata alone is not worth a conflict with a version that an import may not replace.
        let is_protected = !current.imported || is_older;
        Ok(if has_same_content && (has_same_metadata || is_protected) {
            ImportStatus::Unchanged.into()
        } else if !current.imported {
            ImportStatus::Conflicting.because("written-here")
        } else if is_older {
            ImportStatus::Conflicting.because("newer-here")
        } else {
            ImportStatus::Changed.into()
        })
    }

    /// Records are kept in the order of writing, so one can be added only if nothing later is recorded.
    async fn assess_history(
        &self,
        operation: HistoryOp,
        source: &SourceVersion,
    ) -> Result<ImportResult, ReadError> {
        let Some(at) = source.modified.filter(|at| *at >= self.history_start(self.clock.date())) else {
            return Ok(ImportStatus::Skipped.because("expired"));
        };
        let records = self.history(&source.key, 0, usize::MAX).await?.records;
        let gray = source.gray_name();
        let is_stored = records.iter().any(|(_, record)| {
            (record.at, record.operation, record.version.md5, recorded_gray(record))
                == (at, operation, source.md5, &gray)
        });
        if is_stored {
            return Ok(ImportStatus::Unchanged.into());
        }
        // An import that replaces a version records that change itself.
        let current = self.index.get(&source.key).and_then(|config| version_of(&config, &gray).cloned());
        let is_in_order = current.is_none_or(|now| now.imported && at <= now.modified + TIME_TOLERANCE)
            && records.first().is_none_or(|(_, newest)| newest.at <= at + TIME_TOLERANCE);
        Ok(if is_in_order { ImportStatus::New.into() } else { ImportStatus::Skipped.because("own-history") })
    }

    /// Writes assessed items concurrently, so that the store commits them together. The items of one
    /// configuration are written in order. Returns the positions of those that were rejected after all.
    ///
    /// # Errors
    /// Returns the first failure to commit. Other items may have been written.
    pub async fn write_import(
        &self,
        items: Vec<(usize, ConfigItem)>,
        overwrite: bool,
    ) -> Result<Vec<(usize, ImportResult)>, PublishError> {
        let mut by_key: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (position, item) in items {
            by_key.entry(item.key().cloned()).or_default().push((position, item));
        }
        let write_all = async |items: Vec<(usize, ConfigItem)>| {
            let mut rejected = Vec::new();
            for (position, item) in items {
                rejected.extend(self.write_item(item, overwrite).await?.map(|result| (position, result)));
            }
            Ok::<_, PublishError>(rejected)
        };
        let mut writes = Vec::new();
        for items in by_key.into_values() {
            writes.push(write_all(items));
        }
        let mut rejected = Vec::new();
        for written in join_all(writes).await {
            rejected.extend(written?);
        }
        Ok(rejected)
    }

    /// Returns a result only if the item is rejected.
    async fn write_item(
        &self,
        item: ConfigItem,
        overwrite: bool,
    ) -> Result<Option<ImportResult>, PublishError> {
        let now = self.clock.date();
        let edit = |key, op, at, Author { user, ip, .. }| ConfigEdit {
            key,
            op,
            at,
            user,
            ip,
            retention: self.retention(),
            terms: EditTerms::default(),
        };
        match item {
            ConfigItem::Verify(..) => Ok(None),
            ConfigItem::Namespace { id, name, description } => {
                let description = (!description.is_empty()).then(|| description.into());
                self.change_namespace(id, NamespaceOp::Create(Namespace { name: name.into(), description }))
                    .await?;
                Ok(None)
            }
            ConfigItem::Delete(key, gray) => {
                self.history_limit.before_write(self.largest_version(&key)).await;
                let op = ConfigOp::Remove { gray: (!gray.is_empty()).then_some(gray) };
                let edit = edit(key, op, now, Author::default());
                self.commit_import(ConfigImport::Edit { edit, created: now, overwrite }).await
            }
            ConfigItem::History(operation, mut source) => {
                let Some((content, md5)) = self.take_stored(&mut source).await? else {
                    return Ok(Some(damaged_content()));
                };
                let size = content.len() as u64;
                let seal = source.metadata.seal.take();
                self.history_limit.before_write(size).await;
                let version = ConfigVersion { md5, size, seal, ..stored_version(&source, now) };
                let at = version.modified;
                let user = version.user.clone();
                let ip = version.ip.clone();
                let gray = source.gray.map(|rule| (rule.name().into(), rule));
                let record = HistoryRecord {
                    id: 0,
                    operation,
                    at,
                    user,
                    ip,
                    version,
                    gray,
                    comment: None,
                    approver: None,
                    emergency: false,
                    appended: Vec::new(),
                };
                self.commit_import(ConfigImport::History { key: source.key, record, content }).await
            }
            ConfigItem::Version(mut source) => {
                let Some((content, md5)) = self.take_stored(&mut source).await? else {
                    return Ok(Some(damaged_content()));
                };
                let author = source_author(&source);
                let SourceVersion { key, gray, size, mut metadata, created, modified, .. } = *source;
                let _reservation = match self.index.reserve(&key, usize::try_from(size).unwrap_or(usize::MAX))
                {
                    Ok(reservation) => reservation,
                    Err(exceeded) => return Ok(Some(ImportResult::refused("quota", exceeded))),
                };
                self.history_limit.before_write(self.largest_version(&key)).await;
                // A publish would inherit these from the version that it replaces.
                metadata.kind.get_or_insert_default();
                metadata.app.get_or_insert_default();
                metadata.tags.get_or_insert_default();
                let op = self.publish_op(content, md5, Box::new(metadata), gray, None).await?;
                let at = modified.unwrap_or(now);
                let edit = edit(key, op, at, author);
                let created = created.unwrap_or(at);
                self.commit_import(ConfigImport::Edit { edit, created, overwrite }).await
            }
        }
    }

    async fn commit_import(&self, import: ConfigImport) -> Result<Option<ImportResult>, PublishError> {
        match self.store.execute(Command::ImportConfig(Box::new(import))).await? {
            // A client wrote it after the comparison.
            EditOutcome::Conflict | EditOutcome::Exists => {
                Ok(Some(ImportStatus::Conflicting.because("written-here")))
            }
            EditOutcome::TooMany => {
                Ok(Some(ImportResult::refused("invalid", PublishError::TooManyGrayVersions)))
            }
            outcome => check_outcome(outcome, false).map(|()| None),
        }
    }
}

fn recorded_gray(record: &HistoryRecord) -> &str {
    record.gray.as_ref().map_or("", |(name, _)| name)
}
