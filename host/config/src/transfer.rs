//! Bulk export to an archive, and import from an archive or another namespace.

use crate::archive::{self, ArchiveItem, MetadataFormat};
use crate::error::summarise_findings;
use crate::syntax::ContentSyntaxError;
use crate::{Author, ConfigService, Publication, PublishError, PublishWarnings, ReadError};
use futures_util::future::join_all;
use muster_core::config::{ConfigKey, ConfigVersion, PublishMetadata, QuotaScope, check};
use muster_core::name_rules::NameRules;
use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::io::{self, Write};
use std::str::FromStr;
use tokio::runtime::Handle;

/// Number of concurrent publishes, which the store batches into few log entries.
const IMPORT_BATCH_SIZE: usize = 64;
/// Maximum number of problems that an error message lists.
const MAX_SHOWN_PROBLEMS: usize = 20;

/// What to do when an imported configuration already exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConflictPolicy {
    /// Keep it, and skip all remaining items (E016).
    #[default]
    Abort,
    /// Keep it (E017).
    Skip,
    /// Replace it (E017).
    Overwrite,
}

impl fmt::Display for ConflictPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Abort => "ABORT",
            Self::Skip => "SKIP",
            Self::Overwrite => "OVERWRITE",
        })
    }
}

impl FromStr for ConflictPolicy {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.to_ascii_uppercase().as_str() {
            "ABORT" => Ok(Self::Abort),
            "SKIP" => Ok(Self::Skip),
            "OVERWRITE" => Ok(Self::Overwrite),
            _ => Err(format!("policy must be ABORT, SKIP or OVERWRITE, not '{text}'")),
        }
    }
}

/// Result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportSummary {
    /// Number of published configurations.
    pub imported: usize,
    /// The configurations that passed validation and were to be published.
    pub planned: Vec<ConfigKey>,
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

/// Validates the name and the limits of an item.
fn validate_item(item: &ArchiveItem, names: NameRules) -> Result<(), String> {
    names.config(&item.group, &item.data_id).map_err(|problem| problem.to_string())?;
    check(&item.content, &item.metadata, None).map_err(|error| error.to_string())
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

impl ConfigService {
    /// Validates all `items`, then publishes them in `namespace`, in order. A dry run stops after validation.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn import(
        &self,
        namespace: &str,
        items: Vec<ArchiveItem>,
        policy: ConflictPolicy,
        dry_run: bool,
        author: &Author,
    ) -> Result<ImportSummary, ImportError> {
        let (mut outcome, mut problems) = (ImportSummary::default(), Vec::new());
        let (mut pending, mut seen) = (Vec::new(), HashSet::new());
        for mut item in items {
            let key = ConfigKey::new(namespace, &item.group, &item.data_id);
            let is_unique = if seen.insert(key.clone()) { Ok(()) } else { Err("it is listed twice".into()) };
            if let Err(problem) = validate_item(&item, self.options.names).and(is_unique) {
                problems.push(format!("{}: {problem}", display_name(&key)));
                continue;
            }
            let exists = self.index().get(&key).is_some_and(|config| config.formal.is_some());
            if !outcome.failed.is_empty() || (exists && policy == ConflictPolicy::Skip) {
                outcome.skipped.push(key);
            } else if exists && policy == ConflictPolicy::Abort {
                outcome.failed.push(key);
            } else {
                match self.validate_content(&key, &mut item).await {
                    Ok(PublishWarnings { syntax_error, findings }) => {
                        outcome.syntax_errors.extend(syntax_error.map(|error| (key.clone(), error)));
                        outcome.findings.extend(
                            (!findings.is_empty()).then(|| (key.clone(), summarise_findings(&findings))),
                        );
                    }
                    Err(error) => problems.push(format!("{}: {error}", display_name(&key))),
                }
                pending.push((key, item));
            }
        }
        let read_only = pending.iter().find_map(|(key, _)| self.index().migration().admit(key).err());
        problems.extend(read_only.map(|reason| reason.to_string()));
        let refused = pending
            .iter()
            .filter_map(|(key, _)| self.options.approval.admit_publish(key, &author.principal).err());
        problems.extend(refused.map(|reason| reason.to_string()));
        problems.extend(self.exceeded_quota(pending.iter().map(|(key, _)| key)));
        if !problems.is_empty() {
            return Err(ImportError::Invalid(problems));
        }
        outcome.planned = pending.iter().map(|(key, _)| key.clone()).collect();
        if dry_run {
            outcome.imported = pending.len();
            return Ok(outcome);
        }
        // No content has this MD5, so a concurrently created configuration is not overwritten.
        let create_only_md5 = (policy != ConflictPolicy::Overwrite).then(|| "0".to_owned());
        let total = pending.len();
        let mut pending = pending.into_iter().peekable();
        while pending.peek().is_some() {
            let batch = pending.by_ref().take(IMPORT_BATCH_SIZE).map(
                |(key, ArchiveItem { content, metadata, .. })| {
                    let publication = Publication {
                        key: key.clone(),
                        content,
                        metadata,
                        gray: None,
                        cas_md5: create_only_md5.clone(),
                    };
                    async { (key, self.publish(publication, author.clone()).await) }
                },
            );
            let mut failure = None;
            for (key, published) in join_all(batch).await {
                match published {
                    Ok(_) => outcome.imported += 1,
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

    /// Runs the size checks, the syntax check and the validators of a publish, without publishing.
    async fn validate_content(
        &self,
        key: &ConfigKey,
        item: &mut ArchiveItem,
    ) -> Result<PublishWarnings, PublishError> {
        // Short contents are parsed on this thread, and an archive can have thousands.
        tokio::task::yield_now().await;
        self.index().check_quota(key, item.content.len())?;
        if self.is_secret(key, &item.metadata).await? {
            self.admit_secret(item.content.len())?;
        }
        let (content, syntax_error) =
            self.check_syntax(key, std::mem::take(&mut item.content), &item.metadata).await?;
        item.content = content;
        Ok(PublishWarnings {
            syntax_error,
            findings: self.validate(key, &item.content, &item.metadata).await?,
        })
    }

    /// Describes the first quota that `keys` would exceed together.
    fn exceeded_quota<'k>(&self, keys: impl Iterator<Item = &'k ConfigKey>) -> Option<String> {
        let mut added: BTreeMap<QuotaScope, u64> = BTreeMap::new();
        for key in keys.filter(|key| self.index().get(key).is_none()) {
            for scope in [QuotaScope::Cluster, QuotaScope::for_key(key)] {
                *added.entry(scope).or_default() += 1;
            }
        }
        added.into_iter().find_map(|(scope, added)| {
            let (limits, usage) = self.index().quota(&scope);
            let max = limits.quota;
            (max > 0 && usage as u64 + added > max).then(|| {
                format!(
                    "{scope} is limited to {max} configurations and has {usage}, so {added} more do not fit"
                )
            })
        })
    }

    /// Returns `key` as an archive item, or `None` if it has no formal version.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn item(&self, key: &ConfigKey) -> Result<Option<ArchiveItem>, ReadError> {
        let Some(found) = self.version(key, "").await? else { return Ok(None) };
        let metadata = found.version().map(metadata_of).unwrap_or_default();
        let (group, data_id) = (key.group().to_owned(), key.data_id().to_owned());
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
