//! Bulk export to an archive, and import from an archive or another namespace.

use crate::admission::{Admission, PublishWarnings, Purpose, Run};
use crate::archive::{self, ArchiveItem, MetadataFormat};
use crate::change::{Author, Change, Publication};
use crate::error::summarise_findings;
use crate::syntax::ContentSyntaxError;
use crate::{ConfigService, PublishError, ReadError};
use futures_util::future::join_all;
use muster_api::configs::ImportedDetail;
use muster_core::config::{ConfigKey, ConfigVersion, PublishMetadata};
use std::collections::HashMap;
use std::io::{self, Write};
use tokio::runtime::Handle;

/// Number of concurrent commits of a bulk change, which the store batches into few log entries.
pub(crate) const CONCURRENT_COMMITS: usize = 64;
/// Maximum number of problems that an error message lists.
const MAX_SHOWN_PROBLEMS: usize = 20;

/// The action to take when an imported configuration already exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "UPPERCASE", ascii_case_insensitive)]
#[strum(parse_err_ty = UnknownPolicy, parse_err_fn = UnknownPolicy::new)]
pub enum ConflictPolicy {
    /// Keep it, and skip all remaining items (E016).
    #[default]
    Abort,
    /// Keep it (E017).
    Skip,
    /// Replace it (E017).
    Overwrite,
}

/// Error returned for a text that is no [`ConflictPolicy`].
#[derive(Debug, thiserror::Error)]
#[error("policy must be ABORT, SKIP or OVERWRITE, not '{0}'")]
pub struct UnknownPolicy(String);

impl UnknownPolicy {
    fn new(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// The options of an import.
#[derive(Clone, Debug, Default)]
pub struct ImportOptions {
    /// The policy for configurations that exist.
    pub policy: ConflictPolicy,
    /// Whether to stop after the checks.
    pub dry_run: bool,
    /// If set, the configurations become one proposal with this note.
    pub propose: Option<Box<str>>,
    /// Whether to refuse a content with a syntax error in place of one that has none.
    pub keeps_valid: bool,
    /// If set, nothing is imported unless this is still the [`ImportSummary::preview`].
    pub previewed: Option<String>,
}

/// Result of an import.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ImportSummary {
    /// Number of published or proposed configurations.
    pub imported: usize,
    /// The id of the proposal.
    pub proposal: Option<Box<str>>,
    /// The configurations that passed validation and were to be published.
    pub planned: Vec<ConfigKey>,
    /// A digest of their names, and of the MD5s that they had.
    pub preview: String,
    /// The details of existing configurations that a dry run would change.
    pub details: HashMap<ConfigKey, Vec<ImportedDetail>>,
    /// Configurations that were left unchanged or not processed.
    pub skipped: Vec<ConfigKey>,
    /// The conflicts that aborted the import.
    pub failed: Vec<ConfigKey>,
    /// Syntax errors that the settings allow with a warning.
    pub syntax_errors: Vec<(ConfigKey, ContentSyntaxError)>,
    /// Summaries of the findings that validators allow with a warning.
    pub findings: Vec<(ConfigKey, String)>,
}

/// Why an import failed.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// Validation failed, so nothing was written. Each problem starts with the name of its configuration.
    #[error("{}. Nothing was imported", summary(.0))]
    Invalid(Vec<String>),
    /// Like [`ImportError::Invalid`], when an approval rule is among the reasons.
    #[error("{}. Nothing was imported; to propose it, send propose=NOTE (--propose)", summary(.0))]
    ApprovalRequired(Vec<String>),
    /// A configuration was changed, created or deleted since the dry run.
    #[error("a configuration has changed since the preview. Nothing was imported; preview it again")]
    ChangedSincePreview,
    /// The checks or the proposal failed as a whole.
    #[error(transparent)]
    Change(#[from] PublishError),
    /// A write failed after validation.
    #[error("the import stopped at {name} after publishing {published} of {total}: {error}")]
    Publish {
        /// Group and data id of the first configuration that failed.
        name: String,
        /// Configurations that were published.
        published: usize,
        /// Configurations that were to be published.
        total: usize,
        /// The cause.
        error: Box<PublishError>,
    },
}

fn summary(problems: &[String]) -> String {
    let (shown, more) = problems.split_at(problems.len().min(MAX_SHOWN_PROBLEMS));
    let more = if more.is_empty() { String::new() } else { format!("; and {} more", more.len()) };
    format!("{}{more}", shown.join("; "))
}

fn display_name(key: &ConfigKey) -> String {
    format!("{}/{}", key.group(), key.data_id())
}

/// Adds the warnings of `admission` to `summary`, and fails with all of its refusals.
fn report(admission: &Admission, is_direct: bool, summary: &mut ImportSummary) -> Result<(), ImportError> {
    let mut problems = Vec::new();
    let mut needs_approval = false;
    for (edit, verdict) in admission.change.edits.iter().zip(&admission.verdicts) {
        let key = &edit.key;
        let PublishWarnings { syntax_error, findings } = verdict.warnings();
        summary.planned.push(key.clone());
        summary.syntax_errors.extend(syntax_error.map(|error| (key.clone(), error)));
        summary.findings.extend((!findings.is_empty()).then(|| (key.clone(), summarise_findings(&findings))));
        // One that was created meanwhile is left to the policy.
        let refusal = verdict.refusal.as_ref().filter(|error| !matches!(error, PublishError::Conflict));
        problems.extend(refusal.map(|error| format!("{}: {error}", display_name(key))));
        if let Some(rule) = verdict.approval.as_ref().filter(|_| is_direct) {
            needs_approval = true;
            problems.push(format!(
                "{}: its changes need approval by the role {}",
                display_name(key),
                rule.approvers()
            ));
        }
    }
    match () {
        () if needs_approval => Err(ImportError::ApprovalRequired(problems)),
        () if problems.is_empty() => Ok(()),
        () => Err(ImportError::Invalid(problems)),
    }
}

/// Returns the metadata needed to publish a copy of `version`.
fn metadata_of(version: &ConfigVersion) -> PublishMetadata {
    let annotations = version.annotations.as_deref().cloned().unwrap_or_default();
    PublishMetadata {
        kind: Some(version.kind),
        app: Some(version.app.clone()),
        tags: Some(annotations.tags),
        description: annotations.description,
        usage: annotations.usage,
        effect: annotations.effect,
        schema: annotations.schema,
        encrypted_key: version.encrypted_key.clone(),
        seal: None,
        is_from_secret: version.seal.is_some(),
    }
}

/// Returns what a publish with `metadata` changes in the description, the tags and the application.
fn changed_details(current: &ConfigVersion, metadata: &PublishMetadata) -> Vec<ImportedDetail> {
    let description = current.annotations.as_ref().and_then(|notes| notes.description.as_deref());
    let tags = current.tags().join(",");
    let new_tags = metadata.tags.as_ref().map(|tags| tags.join(","));
    let fields = [
        ("description", description.unwrap_or_default(), metadata.description.as_deref().unwrap_or_default()),
        ("tags", tags.as_str(), new_tags.as_deref().unwrap_or(&tags)),
        ("application", &*current.app, metadata.app.as_deref().unwrap_or(&current.app)),
    ];
    let changed = fields.into_iter().filter(|(_, before, after)| before != after);
    changed
        .map(|(field, before, after)| ImportedDetail {
            field: field.into(),
            before: before.into(),
            after: after.into(),
        })
        .collect()
}

impl ConfigService {
    /// Checks all `items` as one change, then publishes them in `namespace`, in order, or proposes them.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn import(
        &self,
        namespace: &str,
        items: Vec<ArchiveItem>,
        ImportOptions { policy, dry_run, propose, keeps_valid, previewed }: ImportOptions,
        author: &Author,
    ) -> Result<ImportSummary, ImportError> {
        let mut outcome = ImportSummary::default();
        let mut edits = Vec::new();
        let mut preview = ring::digest::Context::new(&ring::digest::SHA256);
        for ArchiveItem { group, data_id, content, metadata } in items {
            let key = ConfigKey::new(namespace, &group, &data_id);
            let exists = self.index().has_formal(&key);
            if !outcome.failed.is_empty() || (exists && policy == ConflictPolicy::Skip) {
                outcome.skipped.push(key);
            } else if exists && policy == ConflictPolicy::Abort {
                outcome.failed.push(key);
            } else {
                let config = self.index().get(&key).filter(|_| policy == ConflictPolicy::Overwrite);
                let current = config.as_ref().and_then(|config| config.formal.as_ref());
                if let Some(current) = current.filter(|_| dry_run) {
                    outcome.details.insert(key.clone(), changed_details(current, &metadata));
                }
                // No content has the MD5 0, so a concurrently created configuration is not overwritten.
                let md5 = current.map_or_else(|| "0".to_owned(), |current| current.md5.to_string());
                preview.update(format!("{key} {md5}\n").as_bytes());
                let cas_md5 = (policy != ConflictPolicy::Overwrite || previewed.is_some()).then_some(md5);
                edits.push(Publication { key, content, metadata, gray: None, cas_md5 }.into());
            }
        }
        outcome.preview = hex::encode(preview.finish());
        if previewed.is_some_and(|previewed| previewed != outcome.preview) {
            return Err(ImportError::ChangedSincePreview);
        }
        let total = edits.len();
        let purpose = if propose.is_some() { Purpose::Propose } else { Purpose::ApplyEach };
        let change = Change { edits, comment: propose, keeps_valid, ..Change::default() };
        let admission = Box::pin(self.admit(change, author, purpose, Run::Real)).await?;
        report(&admission, purpose == Purpose::ApplyEach, &mut outcome)?;
        if purpose == Purpose::Propose && total > 0 {
            let admitted = admission.accept()?;
            if !dry_run {
                outcome.proposal = Some(Box::pin(self.propose(admitted, author)).await?);
            }
            return Ok(ImportSummary { imported: total, ..outcome });
        }
        if dry_run {
            return Ok(ImportSummary { imported: total, ..outcome });
        }
        let mut pending = admission.split().collect::<Vec<_>>().into_iter();
        while pending.len() > 0 {
            let mut batch = Vec::new();
            for (key, admitted) in pending.by_ref().take(CONCURRENT_COMMITS) {
                let commit = async move { self.commit_unless_stored(admitted?, author).await };
                batch.push(async move { (key, commit.await) });
            }
            let mut failure = None;
            for (key, published) in join_all(batch).await {
                match published {
                    Ok(()) => outcome.imported += 1,
                    Err(PublishError::Conflict) if policy == ConflictPolicy::Abort => {
                        outcome.failed.push(key)
                    }
                    Err(PublishError::Conflict) => outcome.skipped.push(key),
                    Err(error) => failure = failure.or(Some((display_name(&key), Box::new(error)))),
                }
            }
            if let Some((name, error)) = failure {
                return Err(ImportError::Publish { name, published: outcome.imported, total, error });
            }
            if !outcome.failed.is_empty() {
                outcome.skipped.extend(pending.by_ref().map(|(key, _)| key));
            }
        }
        Ok(outcome)
    }

    /// Returns `key` as an archive item, or `None` if it has no formal version.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn item(&self, key: &ConfigKey) -> Result<Option<ArchiveItem>, ReadError> {
        let Some(found) = self.version(key, "").await? else { return Ok(None) };
        let metadata = found.version().map(metadata_of).unwrap_or_default();
        let group = key.group().to_owned();
        let data_id = key.data_id().to_owned();
        Ok(Some(ArchiveItem { group, data_id, content: found.content().to_string(), metadata }))
    }

    /// Writes `keys` as an archive, loading one content at a time. Must be called on a blocking thread. A
    /// configuration that has become a secret since it was selected fails the export, unless `with_secrets`.
    ///
    /// # Errors
    /// Returns errors of the storage and of `out`. The partial output is not a valid archive.
    pub fn export(
        &self,
        keys: Vec<ConfigKey>,
        format: MetadataFormat,
        with_secrets: bool,
        out: impl Write,
    ) -> io::Result<()> {
        let runtime = Handle::current();
        let mut keys = keys.into_iter();
        archive::write(out, format, || {
            for key in keys.by_ref() {
                let item = runtime.block_on(self.item(&key)).map_err(io::Error::other)?;
                if !with_secrets && item.as_ref().is_some_and(|item| item.metadata.is_from_secret) {
                    return Err(io::Error::other(format!("{key} was encrypted during the export")));
                }
                if item.is_some() {
                    return Ok(item);
                }
            }
            Ok(None)
        })
    }
}

#[cfg(test)]
mod tests;
