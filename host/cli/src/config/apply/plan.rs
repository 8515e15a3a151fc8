//! Compares the files of a directory with a namespace.

use super::prune::PruneArgs;
use crate::config::findings::{has_same_lines, print_finding};
use crate::config::write::{ABSENT, formal, read_state};
use crate::config::{ScopeArgs, list};
use crate::output::{count, date};
use crate::{Failure, Progress};
use futures_util::{StreamExt, stream};
use muster_api::batch::MAX_BATCH_REQUESTS;
use muster_api::common::{ConfigParams, Verbatim};
use muster_api::configs::{ChangeEdit, ConfigState, ConfigSummary, EditAction};
use muster_config::archive::{ArchiveItem, DirectoryContents};
use muster_config::md5_of;
use muster_core::config::{ConfigType, PublishMetadata};
use similar::TextDiff;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

/// After this time, a difference is no longer the shortest one.
const DIFF_TIMEOUT: Duration = Duration::from_secs(2);

/// A configuration that differs from the directory.
pub(super) struct Change {
    pub(super) config: ConfigParams,
    /// The file and what it publishes; `None` for a deletion.
    pub(super) file: Option<(PathBuf, ArchiveItem)>,
    /// The state that the change was planned for.
    pub(super) state: ConfigState<'static>,
    /// Whether a validator reads its rules from the configuration.
    pub(super) has_rules: bool,
}

/// Returns the changes, with the deletions last.
pub(super) async fn plan(
    scope: &ScopeArgs,
    files: DirectoryContents,
    prune: &PruneArgs,
) -> Result<Vec<Change>, Failure> {
    let mut stored = BTreeMap::new();
    let mut new_types = BTreeMap::new();
    for item in list::current_configs(scope).await? {
        let key: (String, String) = (item.group_name.into(), item.data_id.into());
        // An export has `text` in the place of `unset`.
        let current = if item.kind.0 == "unset" { "text" } else { &*item.kind.0 };
        if let Some(&kind) = files.types.get(&key)
            && ![current, &*item.kind.0].contains(&kind.as_str())
        {
            new_types.insert(key.clone(), kind);
        }
        stored.insert(key, item.md5);
    }
    let summaries = list::summaries(scope).await?;
    let omitted = prune.candidates(&stored, &summaries, &files)?;
    let has_file =
        |one: &&ConfigSummary| files.items.contains_key(&(one.group_name.clone(), one.data_id.clone()));
    let with_betas: Vec<_> = summaries.iter().filter(|one| one.betas > 0).filter(has_file).collect();
    let changed = files.items.into_iter().filter(|(key, (_, item))| {
        new_types.contains_key(key) || stored.get(key) != Some(&md5_of(&item.content).to_string())
    });
    let candidates: Vec<_> = changed
        .map(|(key, file)| (key, Some(file)))
        .chain(omitted.into_iter().map(|key| (key, None)))
        .collect();
    let progress = Progress::counting("Comparing", "configurations", Some(candidates.len()));
    let listed: BTreeSet<_> = summaries.iter().map(|one| (&one.group_name, &one.data_id)).collect();
    let server = &scope.server.batching();
    let reads = candidates.into_iter().map(|(key, file)| {
        let exists = stored.contains_key(&key) || listed.contains(&(&key.0, &key.1));
        let new_type = new_types.get(&key).copied();
        let config =
            ConfigParams { namespace_id: Some(scope.namespace.clone()), group_name: key.0, data_id: key.1 };
        async move {
            let state =
                if exists { read_state(server, config.clone()).await } else { Ok(ConfigState::default()) };
            (config, file, new_type, state)
        }
    });
    let mut reads = stream::iter(reads).buffered(MAX_BATCH_REQUESTS);

    let mut changes = Vec::new();
    while let Some((config, mut file, new_type, state)) = reads.next().await {
        progress.advance(1);
        let name = format!("{}/{}", config.group_name, config.data_id);
        let state = state.map_err(|reason| Failure::failed(format!("cannot read {name}: {reason}")))?;
        let is_done = match &file {
            Some((_, item)) => new_type.is_none() && state.content.as_deref() == Some(&item.content),
            None => formal(&state).is_none(),
        };
        if is_done {
            continue;
        }
        if file.is_none() && prune.keeps_secret(&name, &config.data_id, &state) {
            continue;
        }
        if let (Some((_, item)), Some(current)) = (&mut file, formal(&state)) {
            // An update changes only the content and a stated type.
            let encrypted_key = std::mem::take(&mut item.metadata.encrypted_key);
            let kind = new_type.or_else(|| ConfigType::from_name(&current.kind.0));
            let is_from_secret = item.metadata.is_from_secret;
            item.metadata =
                PublishMetadata { kind, encrypted_key, is_from_secret, ..PublishMetadata::default() };
        }
        changes.push(Change { config, file, state, has_rules: false });
    }
    let changed: BTreeSet<_> = changes.iter().map(Change::name).collect();
    for ConfigSummary { group_name, data_id, betas, .. } in with_betas {
        let name = format!("{group_name}/{data_id}");
        // A change names them in its details.
        if !changed.contains(&name) {
            let betas = count(betas, "beta release");
            print_finding(name, false, format!("the clients of {betas} do not get this file"));
        }
    }
    Ok(changes)
}

/// Returns how many of the first `changes` fit into a request with these limits: at least one.
pub(super) fn fitting(changes: &[Change], max_edits: usize, max_bytes: usize) -> usize {
    let mut bytes = 0;
    let fits = |change: &&Change| {
        bytes += change.bytes();
        bytes <= max_bytes
    };
    changes.iter().take(max_edits).take_while(fits).count().max(1)
}

impl Change {
    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.config.group_name, self.config.data_id)
    }

    pub(super) fn action(&self) -> &'static str {
        match (formal(&self.state), &self.file) {
            (_, None) => "delete",
            (None, Some(_)) => "create",
            (Some(_), Some(_)) => "update",
        }
    }

    pub(super) fn expected_md5(&self) -> String {
        formal(&self.state).map_or(ABSENT, |version| &version.md5).to_owned()
    }

    /// Returns what it counts towards the size of a request.
    pub(super) fn bytes(&self) -> usize {
        self.file.as_ref().map_or(0, |(_, item)| item.content.len() + item.metadata.encrypted_key.len())
    }

    /// Returns the MD5 of the file.
    pub(super) fn md5(&self) -> Option<String> {
        self.file.as_ref().map(|(_, item)| md5_of(&item.content).to_string())
    }

    /// Returns it as an edit, which fails if the configuration has changed since the plan.
    pub(super) fn edit(&self) -> ChangeEdit {
        let ConfigParams { group_name, data_id, .. } = self.config.clone();
        let edit = ChangeEdit {
            group_name,
            data_id,
            expected_md5: Some(self.expected_md5()),
            ..ChangeEdit::default()
        };
        let Some((_, ArchiveItem { content, metadata, .. })) = &self.file else {
            return ChangeEdit { action: EditAction::Delete, ..edit };
        };
        ChangeEdit {
            content: Some(Verbatim(content.clone())),
            kind: metadata.kind.map(Into::into),
            app_name: metadata.app.as_deref().map(Into::into),
            description: metadata.description.as_deref().map(Into::into),
            tags: metadata.tags.as_ref().map(|tags| tags.iter().map(ToString::to_string).collect()),
            encrypted_data_key: Some(metadata.encrypted_key.to_string()),
            secret: metadata.is_from_secret,
            ..edit
        }
    }

    /// Returns the contents before and after an update.
    fn contents(&self) -> Option<(&str, &str)> {
        Some((self.state.content.as_deref()?, &self.file.as_ref()?.1.content))
    }

    /// Returns the unified difference of an update, except of a secret.
    pub(super) fn diff(&self) -> Option<String> {
        let (old, new) = self.contents().filter(|_| !self.state.secret)?;
        let (path, _) = self.file.as_ref()?;
        let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(old, new);
        Some(diff.unified_diff().header(&self.name(), &path.display().to_string()).to_string())
    }

    /// Returns what a reader of the difference would miss.
    pub(super) fn details(&self) -> Vec<String> {
        let is_invisible = self.contents().is_some_and(|(old, new)| old != new && has_same_lines(old, new));
        let new_type = self.file.as_ref().and_then(|(_, item)| item.metadata.kind).map(ConfigType::as_str);
        let retyped = formal(&self.state).zip(new_type).filter(|(old, new)| old.kind.0 != *new);
        let retyped = retyped.map(|(old, new)| format!("the type changes from {} to {new}", old.kind.0));
        let invisible = is_invisible.then(|| "only line endings or a byte order mark differ".to_owned());
        let betas = self.state.versions.iter().filter(|version| !version.name.is_empty());
        let betas = betas.map(|beta| format!("the clients of the beta release {} keep it", beta.name));
        let secret = (self.state.secret && self.contents().is_some())
            .then(|| "a secret, so no difference is shown".to_owned());
        // It may be a rollback or a fix that the directory lacks.
        let author = formal(&self.state).map(|version| {
            let by = version.user.as_ref().map(|user| format!(" by {user}")).unwrap_or_default();
            format!("last published{by}, {}", date(version.modified))
        });
        secret.into_iter().chain(retyped).chain(invisible).chain(betas).chain(author).collect()
    }
}
