//! Bulk export to an archive, and import from an archive or another namespace.

use crate::archive::{self, Item, Style};
use crate::syntax::Mistake;
use crate::{Author, Configs, Publication, PublishError, ReadError};
use futures_util::future::join_all;
use muster_core::config::{ConfigKey, Given, Scope, Version, check};
use muster_core::validate;
use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::io::{self, Write};
use std::str::FromStr;
use tokio::runtime::Handle;

/// Number of concurrent publishes, which the store batches into few log entries.
const TOGETHER: usize = 64;
/// Maximum number of problems that an error message lists.
const MAX_SHOWN_PROBLEMS: usize = 20;

/// What to do when an imported configuration already exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// Keep it, and skip all remaining items (E016).
    #[default]
    Abort,
    /// Keep it (E017).
    Skip,
    /// Replace it (E017).
    Overwrite,
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Abort => "ABORT",
            Self::Skip => "SKIP",
            Self::Overwrite => "OVERWRITE",
        })
    }
}

impl FromStr for Policy {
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
pub struct Taken {
    /// Number of published configurations.
    pub taken: usize,
    /// Configurations that were left unchanged or not processed.
    pub skipped: Vec<ConfigKey>,
    /// The conflicts that aborted the import.
    pub failed: Vec<ConfigKey>,
    /// Syntax errors that the settings allow with a warning.
    pub mistakes: Vec<(ConfigKey, Mistake)>,
}

/// Why an import failed.
#[derive(Debug, thiserror::Error)]
pub enum TakeError {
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

fn name_of(key: &ConfigKey) -> String {
    format!("{}/{}", key.group(), key.data_id())
}

/// Validates the name and the limits of an item.
fn validate_item(item: &Item) -> Result<(), String> {
    let named = validate::group(&item.group).and_then(|()| validate::data_id(&item.data_id));
    named.map_err(|problem| problem.to_string())?;
    check(&item.text, &item.given, None).map_err(|unfit| unfit.to_string())
}

/// Returns the metadata needed to publish a copy of `version`.
fn given(version: &Version) -> Given {
    let notes = version.notes.as_deref().cloned().unwrap_or_default();
    Given {
        kind: Some(version.kind),
        app: Some(version.app.clone()),
        tags: Some(notes.tags),
        description: notes.description,
        usage: notes.usage,
        effect: notes.effect,
        schema: notes.schema,
        encrypted_key: version.encrypted_key.clone(),
    }
}

impl Configs {
    /// Validates all `items`, then publishes them in `namespace`, in order. A dry run stops after validation.
    ///
    /// # Errors
    /// See [`TakeError`].
    pub async fn take_in(
        &self,
        namespace: &str,
        items: Vec<Item>,
        policy: Policy,
        dry: bool,
        by: &Author,
    ) -> Result<Taken, TakeError> {
        let (mut taken, mut problems) = (Taken::default(), Vec::new());
        let (mut wanted, mut seen) = (Vec::new(), HashSet::new());
        for mut item in items {
            let key = ConfigKey::new(namespace, &item.group, &item.data_id);
            let is_unique = if seen.insert(key.clone()) { Ok(()) } else { Err("it is listed twice".into()) };
            if let Err(problem) = validate_item(&item).and(is_unique) {
                problems.push(format!("{}: {problem}", name_of(&key)));
                continue;
            }
            let is_there = self.index().get(&key).is_some_and(|config| config.formal.is_some());
            if !taken.failed.is_empty() || (is_there && policy == Policy::Skip) {
                taken.skipped.push(key);
            } else if is_there && policy == Policy::Abort {
                taken.failed.push(key);
            } else {
                match self.validate_content(&key, &mut item).await {
                    Ok(mistake) => taken.mistakes.extend(mistake.map(|mistake| (key.clone(), mistake))),
                    Err(error) => problems.push(format!("{}: {error}", name_of(&key))),
                }
                wanted.push((key, item));
            }
        }
        problems.extend(self.exceeded_quota(wanted.iter().map(|(key, _)| key)));
        if !problems.is_empty() {
            return Err(TakeError::Invalid(problems));
        }
        if dry {
            taken.taken = wanted.len();
            return Ok(taken);
        }
        // No content has this MD5, so a concurrently created configuration is not overwritten.
        let only_new = (policy != Policy::Overwrite).then(|| "0".to_owned());
        let total = wanted.len();
        let mut wanted = wanted.into_iter().peekable();
        while wanted.peek().is_some() {
            let together = wanted.by_ref().take(TOGETHER).map(|(key, Item { text, given, .. })| {
                let publication =
                    Publication { key: key.clone(), text, given, gray: None, only_if: only_new.clone() };
                async { (key, self.publish(publication, by.clone()).await) }
            });
            let mut failure = None;
            for (key, published) in join_all(together).await {
                match published {
                    Ok(_) => taken.taken += 1,
                    Err(PublishError::Conflict) if policy == Policy::Abort => taken.failed.push(key),
                    Err(PublishError::Conflict) => taken.skipped.push(key),
                    Err(error) => failure = failure.or(Some((name_of(&key), Box::new(error)))),
                }
            }
            if let Some((name, error)) = failure {
                return Err(TakeError::Publish { name, published: taken.taken, total, error });
            }
            if !taken.failed.is_empty() {
                taken.skipped.extend(wanted.by_ref().map(|(key, _)| key));
            }
        }
        Ok(taken)
    }

    /// Runs the size and syntax checks of a publish, without publishing.
    async fn validate_content(
        &self,
        key: &ConfigKey,
        item: &mut Item,
    ) -> Result<Option<Mistake>, PublishError> {
        // Short contents are parsed on this thread, and an archive can have thousands.
        tokio::task::yield_now().await;
        self.index().has_room(key, item.text.len())?;
        let (text, mistake) = self.judged(key, std::mem::take(&mut item.text), &item.given).await?;
        item.text = text;
        Ok(mistake)
    }

    /// Describes the first quota that `keys` would exceed together.
    fn exceeded_quota<'k>(&self, keys: impl Iterator<Item = &'k ConfigKey>) -> Option<String> {
        let mut added: BTreeMap<Scope, u64> = BTreeMap::new();
        for key in keys.filter(|key| self.index().get(key).is_none()) {
            for scope in [Scope::Cluster, Scope::of(key)] {
                *added.entry(scope).or_default() += 1;
            }
        }
        added.into_iter().find_map(|(scope, added)| {
            let (limits, usage) = self.index().quota(&scope);
            let most = limits.quota;
            (most > 0 && usage as u64 + added > most).then(|| {
                format!("{scope} is limited to {most} configurations and has {usage}, so {added} more do not fit")
            })
        })
    }

    /// Returns `key` as an archive item, or `None` if it has no formal version.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn item(&self, key: &ConfigKey) -> Result<Option<Item>, ReadError> {
        let Some(found) = self.version(key, "").await? else { return Ok(None) };
        let given = found.version().map(given).unwrap_or_default();
        let (group, data_id) = (key.group().to_owned(), key.data_id().to_owned());
        Ok(Some(Item { group, data_id, text: found.text().to_string(), given }))
    }

    /// Writes `keys` as an archive, loading one content at a time. Must be called on a blocking thread.
    ///
    /// # Errors
    /// Returns errors of the storage and of `out`. The partial output is not a valid archive.
    pub fn write_out(&self, keys: Vec<ConfigKey>, style: Style, out: impl Write) -> io::Result<()> {
        let runtime = Handle::current();
        let mut keys = keys.into_iter();
        archive::write(out, style, || {
            for key in keys.by_ref() {
                let item = runtime.block_on(self.item(&key)).map_err(io::Error::other)?;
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
