//! Applies commands to configurations and namespaces.

use super::history::HistoryWriter;
use super::legacy::slot;
use super::{ChunksRef, Command, Reply, Row, RowChange, RowKey, Rows, proposal, put, remove, upload};
use crate::base::time::Millis;
use crate::config::{
    Config, ConfigAnnotations, ConfigEdit, ConfigImport, ConfigKey, ConfigOp, ConfigVersion, EditTerms,
    GrayRule, GrayVersion, HistoryOp, MAX_GRAY_VERSIONS, Md5, NamespaceOp, ProposalOutcome, PublishMetadata,
};

impl ConfigEdit {
    /// Wraps the edit in its command.
    pub fn command(self) -> Command {
        Command::Config(Box::new(self))
    }
}

type ApplyOutput = (Reply, Vec<RowChange>);

/// Origin of an edit: a local client or an import.
#[derive(Clone, Copy)]
pub(super) enum Origin {
    Local,
    /// See [`ConfigImport::Edit`].
    Import {
        created: Millis,
        overwrite: bool,
    },
}

impl Origin {
    const fn is_import(self) -> bool {
        matches!(self, Self::Import { .. })
    }

    const fn may_replace(self, version: &ConfigVersion) -> bool {
        version.imported || !matches!(self, Self::Import { overwrite: false, .. })
    }
}

/// Fields common to all publish operations.
struct PublishParams<'a> {
    md5: Md5,
    metadata: &'a PublishMetadata,
    gray: Option<&'a GrayRule>,
    expected_md5: Option<&'a str>,
    origin: Origin,
}

impl<'a> PublishParams<'a> {
    fn new(
        md5: Md5,
        metadata: &'a PublishMetadata,
        gray: &'a Option<GrayRule>,
        expected_md5: &'a Option<String>,
        origin: Origin,
    ) -> Self {
        Self { md5, metadata, gray: gray.as_ref(), expected_md5: expected_md5.as_deref(), origin }
    }
}

/// Computes the reply and the row changes for `edit`.
pub(super) fn edit<R: Rows>(rows: &R, edit: &ConfigEdit, origin: Origin) -> Result<ApplyOutput, R::Error> {
    if !edit.terms.expected.is_empty() && !edit.terms.hold_for(read_config(rows, &edit.key)?.as_deref()) {
        return match edit.op {
            ConfigOp::CommitUpload { upload: id, .. } => {
                Ok((Reply::Conflict, upload::run(rows, &upload::UploadOp::Abort { id })?.1))
            }
            _ => Ok((Reply::Conflict, Vec::new())),
        };
    }
    let (reply, mut changes) = run(rows, edit, origin)?;
    if edit.terms.is_reencryption {
        return Ok((reply, changes));
    }
    // A proposal must not undo a change that its author has not seen.
    changes.extend(proposal::supersede(rows, edit, &changes)?);
    let is_formal =
        |change: &RowChange| matches!(&change.key, RowKey::ConfigContent(_, gray) if gray.is_empty());
    if !matches!(edit.op, ConfigOp::Approve { .. })
        && changes.iter().any(is_formal)
        && let Some(stale) = slot::waiting(rows, &edit.key)?
    {
        changes.extend(slot::discard(rows, edit, stale, ProposalOutcome::Superseded)?);
    }
    Ok((reply, changes))
}

fn run<R: Rows>(rows: &R, edit: &ConfigEdit, origin: Origin) -> Result<ApplyOutput, R::Error> {
    match &edit.op {
        ConfigOp::Promote { gray } => promote(rows, edit, gray),
        ConfigOp::Approve { id, emergency } => approve(rows, edit, id, *emergency),
        ConfigOp::Abort { id } => match slot::waiting(rows, &edit.key)?.filter(|found| found.id == *id) {
            Some(found) => Ok((Reply::Done, slot::discard(rows, edit, found, ProposalOutcome::Aborted)?)),
            None => Ok((Reply::Missing, Vec::new())),
        },
        ConfigOp::Publish { content: text, md5, metadata, gray, expected_md5 } => {
            let params = PublishParams::new(*md5, metadata, gray, expected_md5, origin);
            publish(rows, edit, &params, text.len() as u64, Row::Text(text.clone()))
        }
        ConfigOp::PublishPieces { pieces, md5, metadata, gray, expected_md5 } => {
            let Some(text) = pieces.join(rows)? else { return Ok((Reply::IncompleteUpload, Vec::new())) };
            let params = PublishParams::new(*md5, metadata, gray, expected_md5, origin);
            let (reply, mut changes) = publish(rows, edit, &params, text.len() as u64, Row::Text(text))?;
            changes.extend(pieces.keys().map(remove));
            Ok((reply, changes))
        }
        ConfigOp::CommitUpload { upload, md5, metadata, gray, expected_md5 } => {
            commit(rows, edit, &PublishParams::new(*md5, metadata, gray, expected_md5, origin), *upload)
        }
        ConfigOp::Annotate { description, tags } => {
            annotate(rows, edit, description.as_deref(), tags.as_deref())
        }
        ConfigOp::Remove { gray } => delete(rows, edit, gray.as_deref().unwrap_or_default(), origin),
        ConfigOp::Purge { gray } => purge(rows, &edit.key, gray.as_deref().unwrap_or_default()),
    }
}

/// Computes the reply and the row changes for `import`.
pub(super) fn import<R: Rows>(rows: &R, import: &ConfigImport) -> Result<ApplyOutput, R::Error> {
    match import {
        ConfigImport::Edit { edit: change, created, overwrite } => {
            edit(rows, change, Origin::Import { created: *created, overwrite: *overwrite })
        }
        ConfigImport::History { key, record, content } => {
            let mut config = read_config(rows, key)?;
            let mut record = record.clone();
            record.id = config.as_ref().map_or(0, |config| config.id);
            let mut history = HistoryWriter::read(rows)?;
            history.note_version(&record.version);
            let appended = config.as_mut().map(|config| &mut config.appended);
            history.add(key.clone(), record, appended, Row::Text(content.clone()));
            let mut changes = history.into_changes();
            changes.extend(config.map(|config| put_or_remove(key, config)));
            Ok((Reply::Done, changes))
        }
    }
}

pub(super) fn read_config<R: Rows>(rows: &R, key: &ConfigKey) -> Result<Option<Box<Config>>, R::Error> {
    Ok(match rows.get(&RowKey::Config(key.clone()))? {
        Some(Row::Config(config)) => Some(config),
        _ => None,
    })
}

/// Publishes `content`, of `size` bytes.
fn publish<R: Rows>(
    rows: &R,
    edit: &ConfigEdit,
    &PublishParams { md5, metadata, gray, expected_md5, origin }: &PublishParams<'_>,
    size: u64,
    content: Row,
) -> Result<ApplyOutput, R::Error> {
    let config = read_config(rows, &edit.key)?;
    let name = gray.map(GrayRule::name).unwrap_or_default();
    let before = config.as_ref().and_then(|config| version(config, &name));
    if let (Some(expected), Some(before)) = (expected_md5, before)
        && expected != before.md5.to_string()
    {
        return Ok((Reply::Conflict, Vec::new()));
    }
    if before.is_some_and(|before| !origin.may_replace(before)) {
        return Ok((Reply::Conflict, Vec::new()));
    }
    // The proposing member may not have known yet that this is a secret.
    // The content of a slot is stored already.
    if metadata.seal.is_none()
        && !(matches!(edit.op, ConfigOp::Approve { .. }) && edit.terms.approver.is_some())
        && config.as_ref().is_some_and(|config| config.is_secret())
    {
        return Ok((Reply::Conflict, Vec::new()));
    }
    if let Some(new) = &edit.terms.proposal {
        return slot::store(rows, edit, new, (md5, size, metadata), content);
    }
    if gray.is_some()
        && before.is_none()
        && config.as_ref().is_some_and(|c| c.gray.len() >= MAX_GRAY_VERSIONS)
    {
        return Ok((Reply::TooMany, Vec::new()));
    }
    let mut new =
        ConfigVersion { imported: origin.is_import(), ..new_version(edit, before, metadata, md5, size) };
    if let Some(before) = before.filter(|_| edit.terms.is_reencryption) {
        new = ConfigVersion { md5, size, seal: new.seal, ..before.clone() };
    }
    let mut history = HistoryWriter::read(rows)?;
    history.note_version(&new);
    let mut config = config.unwrap_or_else(|| {
        let created = if let Origin::Import { created, .. } = origin { created } else { edit.at };
        let id = history.next_id();
        Box::new(Config { id, created, formal: None, gray: [].into(), appended: Vec::new() })
    });
    let before = match gray {
        Some(rule) => {
            let gray = GrayVersion { rule: rule.clone(), version: new.clone() };
            config.gray.insert(name.as_str().into(), gray).map(|gray| gray.version)
        }
        None => config.formal.replace(new.clone()),
    };
    let recorded = match before {
        None if origin.is_import() => None,
        None => Some((HistoryOp::Insert, new, shared(&content))),
        Some(before) => Some((HistoryOp::Update, before, read_content(rows, &edit.key, &name)?)),
    };
    // A record would be one more copy in plain text or under the old key.
    // But older records may share its chunks.
    let is_kept = |content: &Row| !edit.terms.is_reencryption || matches!(content, Row::Chunked(_));
    if let Some((operation, retained, history_content)) = recorded.filter(|(.., content)| is_kept(content)) {
        history.record(edit, operation, &mut config, (retained, gray.cloned()), history_content);
    }
    let mut changes = history.finish(rows, edit.retention)?;
    changes.push(put(RowKey::Config(edit.key.clone()), Row::Config(config)));
    changes.push(put(RowKey::ConfigContent(edit.key.clone(), name), content));
    Ok((Reply::Done, changes))
}

/// Returns a copy of `content` that does not own its chunks.
fn shared(content: &Row) -> Row {
    match content {
        Row::Chunked(chunks) => Row::Chunked(ChunksRef { shared: true, ..*chunks }),
        content => content.clone(),
    }
}

/// Makes the gray version `name` the formal one, which keeps its application and annotations.
fn promote<R: Rows>(rows: &R, edit: &ConfigEdit, name: &str) -> Result<ApplyOutput, R::Error> {
    let Some(mut config) = read_config(rows, &edit.key)? else { return Ok((Reply::Conflict, Vec::new())) };
    let Some(gray) = config.gray.remove(name) else { return Ok((Reply::Conflict, Vec::new())) };
    let content = read_content(rows, &edit.key, name)?;
    let kept = config.formal.as_ref().unwrap_or(&gray.version);
    let new = ConfigVersion {
        kind: gray.version.promoted_kind(config.formal.as_ref()),
        app: kept.app.clone(),
        annotations: kept.annotations.clone(),
        modified: edit.at,
        user: edit.user.clone(),
        ip: edit.ip.clone(),
        imported: false,
        ..gray.version.clone()
    };
    let (operation, recorded, recorded_content) = match config.formal.replace(new.clone()) {
        Some(before) => (HistoryOp::Update, before, read_content(rows, &edit.key, "")?),
        None => (HistoryOp::Insert, new, shared(&content)),
    };
    let mut history = HistoryWriter::read(rows)?;
    let ended = (ConfigVersion { imported: false, ..gray.version }, Some(gray.rule));
    history.record(edit, HistoryOp::Delete, &mut config, ended, shared(&content));
    history.record(edit, operation, &mut config, (recorded, None), recorded_content);
    let mut changes = history.finish(rows, edit.retention)?;
    changes.push(put(RowKey::Config(edit.key.clone()), Row::Config(config)));
    changes.push(put(RowKey::ConfigContent(edit.key.clone(), String::new()), content));
    changes.push(remove(RowKey::ConfigContent(edit.key.clone(), name.to_owned())));
    Ok((Reply::Done, changes))
}

/// Publishes the proposal `id` in the name of its author.
fn approve<R: Rows>(rows: &R, edit: &ConfigEdit, id: &str, emergency: bool) -> Result<ApplyOutput, R::Error> {
    let content_key = slot::content_key(&edit.key);
    let found = slot::waiting(rows, &edit.key)?.filter(|found| *found.id == *id);
    let Some((found, content)) = found.zip(rows.get(&content_key)?) else {
        return Ok((Reply::Missing, Vec::new()));
    };
    let terms =
        EditTerms { comment: found.comment.clone(), approver: edit.user.clone(), ..EditTerms::default() };
    let authored =
        ConfigEdit { user: Some(found.author.clone()), ip: found.ip.clone(), terms, ..edit.clone() };
    let params = PublishParams::new(found.md5, &found.metadata, &None, &None, Origin::Local);
    let (reply, mut changes) = publish(rows, &authored, &params, found.size, content)?;
    let outcome = if emergency { ProposalOutcome::EmergencyApproved } else { ProposalOutcome::Approved };
    changes.extend([remove(content_key), slot::decide(edit, found, outcome)]);
    Ok((reply, changes))
}

/// Publishes the upload `id`, or aborts it if publishing is rejected.
fn commit<R: Rows>(
    rows: &R,
    edit: &ConfigEdit,
    params: &PublishParams<'_>,
    id: u64,
) -> Result<ApplyOutput, R::Error> {
    let Some(pending) = upload::pending(rows, id)? else { return Ok((Reply::IncompleteUpload, Vec::new())) };
    let (reply, mut changes) = if pending.received == pending.chunks {
        publish(rows, edit, params, pending.bytes, Row::Chunked(pending.reference(id)))?
    } else {
        (Reply::IncompleteUpload, Vec::new())
    };
    if reply != Reply::Done {
        return Ok((reply, upload::abort(id, pending)));
    }
    changes.push(remove(RowKey::Upload(id)));
    Ok((reply, changes))
}

fn annotate<R: Rows>(
    rows: &R,
    edit: &ConfigEdit,
    description: Option<&str>,
    tags: Option<&[Box<str>]>,
) -> Result<ApplyOutput, R::Error> {
    let Some(mut config) = read_config(rows, &edit.key)? else { return Ok((Reply::Missing, Vec::new())) };
    let Some(formal) = &mut config.formal else { return Ok((Reply::Missing, Vec::new())) };
    let mut annotations = formal.annotations.take().unwrap_or_default();
    annotations.description = description.map(Into::into).or(annotations.description);
    annotations.tags = tags.map_or(annotations.tags, <[_]>::to_vec);
    formal.annotations = (*annotations != ConfigAnnotations::default()).then_some(annotations);
    formal.modified = edit.at;
    formal.imported = false;
    Ok((Reply::Done, vec![put(RowKey::Config(edit.key.clone()), Row::Config(config))]))
}

fn delete<R: Rows>(rows: &R, edit: &ConfigEdit, gray: &str, origin: Origin) -> Result<ApplyOutput, R::Error> {
    let Some(mut config) = read_config(rows, &edit.key)? else { return Ok((Reply::Done, Vec::new())) };
    let Some(mut removed) = take_version(&mut config, gray) else { return Ok((Reply::Done, Vec::new())) };
    if !origin.may_replace(&removed.0) {
        return Ok((Reply::Conflict, Vec::new()));
    }
    // Lets a later import tell its own deletions from those that it must not undo.
    removed.0.imported = origin.is_import();
    let mut history = HistoryWriter::read(rows)?;
    history.record(edit, HistoryOp::Delete, &mut config, removed, read_content(rows, &edit.key, gray)?);
    let mut changes = history.finish(rows, edit.retention)?;
    changes.push(remove(RowKey::ConfigContent(edit.key.clone(), gray.to_owned())));
    changes.push(put_or_remove(&edit.key, config));
    Ok((Reply::Done, changes))
}

fn purge<R: Rows>(rows: &R, key: &ConfigKey, gray: &str) -> Result<ApplyOutput, R::Error> {
    let config = read_config(rows, key)?;
    // A configuration that was deleted earlier may still have a history.
    // One that exists keeps it unless it loses a version.
    let should_purge = match &config {
        Some(config) => version(config, gray).is_some(),
        None => gray.is_empty() && !rows.history_of(key, 1)?.is_empty(),
    };
    if !should_purge {
        return Ok((Reply::Done, Vec::new()));
    }
    let mut history = HistoryWriter::read(rows)?;
    let is_complete = history.purge(rows, key, config.as_ref().map_or(&[], |config| &config.appended))?;
    let mut changes = history.into_changes();
    if !is_complete {
        return Ok((Reply::NotEmpty, changes));
    }
    if let Some(mut config) = config
        && let Some((version, _)) = take_version(&mut config, gray)
    {
        config.appended.clear();
        let content = RowKey::ConfigContent(key.clone(), gray.to_owned());
        changes.extend(upload::remove_content(rows, content, version.size)?);
        changes.push(put_or_remove(key, config));
    }
    Ok((Reply::Done, changes))
}

fn take_version(config: &mut Config, gray: &str) -> Option<(ConfigVersion, Option<GrayRule>)> {
    if gray.is_empty() {
        config.formal.take().map(|version| (version, None))
    } else {
        config.gray.remove(gray).map(|gray| (gray.version, Some(gray.rule)))
    }
}

/// Writes what is left of a configuration, or removes it with its last version.
fn put_or_remove(key: &ConfigKey, config: Box<Config>) -> RowChange {
    let is_empty = config.formal.is_none() && config.gray.is_empty();
    RowChange { key: RowKey::Config(key.clone()), row: (!is_empty).then_some(Row::Config(config)) }
}

fn version<'a>(config: &'a Config, gray: &str) -> Option<&'a ConfigVersion> {
    if gray.is_empty() { config.formal.as_ref() } else { config.gray.get(gray).map(|gray| &gray.version) }
}

fn read_content<R: Rows>(rows: &R, key: &ConfigKey, gray: &str) -> Result<Row, R::Error> {
    Ok(match rows.get(&RowKey::ConfigContent(key.clone(), gray.to_owned()))? {
        Some(content @ (Row::Text(_) | Row::Chunked(_))) => content,
        _ => Row::Text(String::new()),
    })
}

/// Builds the new version, inheriting omitted metadata from `before`.
fn new_version(
    edit: &ConfigEdit,
    before: Option<&ConfigVersion>,
    metadata: &PublishMetadata,
    md5: Md5,
    size: u64,
) -> ConfigVersion {
    let tags =
        metadata.tags.clone().unwrap_or_else(|| before.map_or(Vec::new(), |before| before.tags().to_vec()));
    let PublishMetadata { kind, app, description, usage, effect, schema, encrypted_key, seal, .. } =
        metadata.clone();
    let annotations = ConfigAnnotations { tags, description, usage, effect, schema };
    ConfigVersion {
        md5,
        size,
        kind: kind.or(before.map(|before| before.kind)).unwrap_or_default(),
        modified: edit.at,
        app: app.or_else(|| before.map(|before| before.app.clone())).unwrap_or_default(),
        encrypted_key,
        user: edit.user.clone(),
        ip: edit.ip.clone(),
        annotations: (annotations != ConfigAnnotations::default()).then(|| Box::new(annotations)),
        imported: false,
        seal,
    }
}

/// Computes the reply and the row changes for an operation on namespace `id`.
pub(super) fn namespace<R: Rows>(rows: &R, id: &str, op: &NamespaceOp) -> Result<ApplyOutput, R::Error> {
    let key = RowKey::Namespace(id.to_owned());
    let exists = rows.get(&key)?.is_some();
    Ok(match op {
        NamespaceOp::Create(_) if exists => (Reply::Exists, Vec::new()),
        NamespaceOp::Create(new) => (Reply::Done, vec![put(key, Row::Namespace(new.clone()))]),
        NamespaceOp::Update(new) if exists => (Reply::Done, vec![put(key, Row::Namespace(new.clone()))]),
        NamespaceOp::Delete if exists => (Reply::Done, vec![remove(key)]),
        NamespaceOp::Update(_) | NamespaceOp::Delete => (Reply::Done, Vec::new()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ConfigType, HistoryRetention, Namespace, StagedPieces};
    use crate::persist::{MemoryRows, describe};
    use serde_json::json;

    const RETENTION: HistoryRetention = HistoryRetention { since: Millis(0), max_bytes: u64::MAX };

    fn key() -> ConfigKey {
        ConfigKey::new("", "G", "app.yaml")
    }

    fn edit_command(at: u64, op: ConfigOp) -> Command {
        let edit = ConfigEdit {
            key: key(),
            op,
            at: Millis(at),
            user: None,
            ip: "127.0.0.1".into(),
            retention: RETENTION,
            terms: EditTerms::default(),
        };
        Command::Config(Box::new(edit))
    }

    /// Fake MD5 made from the first byte.
    fn md5(text: &str) -> Md5 {
        Md5([text.as_bytes()[0]; 16])
    }

    fn publish(text: &str) -> ConfigOp {
        let metadata = Box::default();
        ConfigOp::Publish { content: text.into(), md5: md5(text), metadata, gray: None, expected_md5: None }
    }

    fn config(rows: &MemoryRows) -> Option<Config> {
        match rows.0.get(&RowKey::Config(key())) {
            Some(Row::Config(config)) => Some((**config).clone()),
            _ => None,
        }
    }

    fn history_content(rows: &MemoryRows) -> Vec<(&'static str, String)> {
        let texts = rows.0.iter().filter_map(|(key, row)| match (key, row) {
            (RowKey::History(_, number), Row::History(record)) => Some((number, record.operation.as_str())),
            _ => None,
        });
        let text = |number: &u64| match &rows.0[&RowKey::HistoryContent(*number)] {
            Row::Text(text) => text.clone(),
            other => panic!("{other:?}"),
        };
        texts.map(|(number, letter)| (letter, text(number))).collect()
    }

    #[test]
    fn c047_history_records_inserted_replaced_and_deleted_content() {
        let mut rows = MemoryRows::default();
        rows.run(&edit_command(1, publish("one")));
        rows.run(&edit_command(2, publish("two")));
        rows.run(&edit_command(3, ConfigOp::Remove { gray: None }));
        assert_eq!(history_content(&rows), [("I", "one".into()), ("U", "one".into()), ("D", "two".into())]);
        assert_eq!(config(&rows), None);
        assert_eq!(rows.run(&edit_command(4, ConfigOp::Remove { gray: None })), (Reply::Done, vec![]));
    }

    #[test]
    fn c018_c019_c020_omitted_metadata_is_kept_or_cleared() {
        let mut rows = MemoryRows::default();
        let mut publish_with = |metadata: PublishMetadata| {
            let ConfigOp::Publish { content: text, md5, .. } = publish("x") else { unreachable!() };
            rows.run(&edit_command(
                1,
                ConfigOp::Publish {
                    content: text,
                    md5,
                    metadata: Box::new(metadata),
                    gray: None,
                    expected_md5: None,
                },
            ));
            config(&rows).unwrap().formal.unwrap()
        };
        let tags = || Some(vec!["a".into()]);
        publish_with(PublishMetadata {
            kind: Some(ConfigType::Yaml),
            app: Some("shop".into()),
            tags: tags(),
            description: Some("d".into()),
            ..PublishMetadata::default()
        });
        let retained = publish_with(PublishMetadata::default());
        assert_eq!((retained.kind, &*retained.app, retained.tags().len()), (ConfigType::Yaml, "shop", 1));
        assert_eq!(retained.annotations.unwrap().description, None);
        let cleared = publish_with(PublishMetadata {
            app: Some("".into()),
            tags: Some(vec![]),
            ..PublishMetadata::default()
        });
        assert_eq!((&*cleared.app, cleared.annotations), ("", None));
    }

    #[test]
    fn c033_c034_c035_compare_and_set_checks_the_current_version() {
        let mut rows = MemoryRows::default();
        let mut set = |text: &str, expected_md5: &str| {
            let ConfigOp::Publish { content: text, md5, metadata, .. } = publish(text) else {
                unreachable!()
            };
            let expected_md5 = Some(expected_md5.to_owned());
            rows.run(&edit_command(
                1,
                ConfigOp::Publish { content: text, md5, metadata, gray: None, expected_md5 },
            ))
            .0
        };
        assert_eq!(set("a", "nothing there"), Reply::Done);
        assert_eq!(set("b", &md5("a").to_string()), Reply::Done);
        assert_eq!(set("c", &md5("a").to_string()), Reply::Conflict);
        assert_eq!(config(&rows).unwrap().formal.unwrap().md5, md5("b"));
    }

    #[test]
    fn c041_c045_c046_gray_versions_are_independent_of_the_formal_one() {
        let mut rows = MemoryRows::default();
        let gray = |tag: usize| {
            let ConfigOp::Publish { content: text, md5, metadata, .. } = publish("gray") else {
                unreachable!()
            };
            let gray = Some(GrayRule::Tag(tag.to_string().into()));
            edit_command(1, ConfigOp::Publish { content: text, md5, metadata, gray, expected_md5: None })
        };
        rows.run(&edit_command(1, publish("formal")));
        for tag in 0..MAX_GRAY_VERSIONS {
            assert_eq!(rows.run(&gray(tag)).0, Reply::Done);
        }
        assert_eq!(rows.run(&gray(MAX_GRAY_VERSIONS)), (Reply::TooMany, vec![]));
        assert_eq!(rows.run(&gray(0)).0, Reply::Done, "an existing version can be replaced");
        rows.run(&edit_command(2, ConfigOp::Remove { gray: None }));
        let left = config(&rows).unwrap();
        assert_eq!((left.formal, left.gray.len()), (None, MAX_GRAY_VERSIONS));
        for tag in 0..MAX_GRAY_VERSIONS {
            rows.run(&edit_command(2, ConfigOp::Remove { gray: Some(format!("tag_{tag}")) }));
        }
        assert_eq!(config(&rows), None);
    }

    #[test]
    fn every_sixteenth_record_is_keyed_and_the_audit_log_ignores_it() {
        let mut rows = MemoryRows::default();
        rows.run(&Command::EnableHistoryAppend);
        for _ in 0..33 {
            rows.run(&edit_command(1, publish("x")));
        }
        assert_eq!((history_content(&rows).len(), config(&rows).unwrap().appended.len()), (2, 1));
        let Ok((changes, _)) = describe(&rows, &edit_command(1, publish("x")));
        assert_eq!(changes[0].fields, []);
    }

    #[test]
    fn rows_keep_the_old_format_until_appending_is_enabled() {
        let mut rows = MemoryRows::default();
        for at in 0..3 {
            let written =
                serde_json::to_string(&rows.run(&edit_command(at, publish("x"))).1).unwrap().to_lowercase();
            assert!(!written.contains("append") && !written.contains("oldest"), "{written}");
        }
    }

    #[test]
    fn history_is_bounded_by_age_and_size() {
        let mut rows = MemoryRows::default();
        let mut publish_at = |at: u64, retention: HistoryRetention| {
            let text = "x".repeat(100);
            let op = ConfigOp::Publish {
                md5: md5("x"),
                content: text,
                metadata: Box::default(),
                gray: None,
                expected_md5: None,
            };
            let edit = ConfigEdit {
                key: key(),
                op,
                at: Millis(at),
                user: None,
                ip: "".into(),
                retention,
                terms: EditTerms::default(),
            };
            rows.run(&Command::Config(Box::new(edit)));
            history_content(&rows).len()
        };
        for at in 1..=10 {
            publish_at(at, HistoryRetention { since: Millis(0), max_bytes: 450 });
        }
        assert_eq!(publish_at(11, HistoryRetention { since: Millis(0), max_bytes: 450 }), 4);
        assert_eq!(publish_at(12, HistoryRetention { since: Millis(11), max_bytes: 450 }), 2);
        let counted = rows.0.values().find_map(|row| match row {
            Row::ConfigCounters(counters) => Some(counters.history_bytes),
            _ => None,
        });
        assert_eq!(counted, Some(200));
    }

    #[test]
    fn a_trim_removes_a_prefix_of_the_history_and_every_reference_to_it() {
        let mut full = MemoryRows::default();
        full.run(&Command::EnableHistoryAppend);
        for _ in 0..40 {
            full.run(&edit_command(1, publish("x")));
        }
        // The configuration has the number 1, and its records 2 to 41.
        for through in 1..=41 {
            let mut rows = full.clone();
            let trim = crate::config::HistoryTrim { key: key(), through };
            rows.run(&Command::TrimHistory(vec![trim.clone(), trim]));
            let (mut stored, mut referenced, mut bytes) = (Vec::new(), Vec::new(), 0);
            for row in &rows.0 {
                match row {
                    (RowKey::HistoryContent(number), _) => stored.push(*number),
                    (RowKey::History(_, number), Row::History(record)) => {
                        referenced.extend(record.appended.iter().chain([number]).copied());
                    }
                    (_, Row::ConfigCounters(counters)) => bytes = counters.history_bytes,
                    _ => {}
                }
            }
            referenced.extend(config(&rows).unwrap().appended);
            let expected: Vec<u64> = (through + 1..=41).collect();
            assert_eq!((&stored, &referenced, bytes), (&expected, &expected, 41 - through));
        }
    }

    #[test]
    fn commands_are_read_under_the_names_of_earlier_releases() {
        let read = |command| serde_json::from_value::<Command>(command).unwrap();
        let command = edit_command(1, publish("x"));
        let edit = json!(command)["ReviewedConfig"].clone();
        for name in ["Config", "LaterConfig", "ChunkedConfig", "ReviewedConfig"] {
            assert_eq!(read(json!({name: edit})), command);
        }
        let import = json!({"Edit": {"edit": edit, "created": 1, "overwrite": false}});
        assert_eq!(json!(read(json!({"ImportConfig": import}))), json!({"ImportSecret": import}));
        let accept = json!(crate::rollout::PluginOp::Accept { serial: 1 });
        assert_eq!(
            json!(read(json!({"PluginReview": {"kind": "event-hook", "name": "a", "op": accept}}))),
            json!({"Plugin": {"kind": "event-hook", "name": "a", "act": accept}})
        );
    }

    #[test]
    fn staged_pieces_of_earlier_releases_are_joined_on_publish() {
        let piece = |nonce: u64, number, text| Command::Piece {
            slot: "1-0".into(),
            number,
            text: format!("{nonce:016x}{text}"),
        };
        let (pieces, metadata) = (StagedPieces { slot: "1-0".into(), nonce: 7, count: 2 }, Box::default());
        let op =
            ConfigOp::PublishPieces { pieces, md5: md5("one"), metadata, gray: None, expected_md5: None };
        let (mut rows, publish) = (MemoryRows::default(), edit_command(1, op));
        assert_eq!(rows.run(&publish), (Reply::IncompleteUpload, Vec::new()));
        rows.run(&piece(7, 0, "one "));
        rows.run(&piece(7, 1, "two"));
        // A piece of an earlier upload arrives late.
        let mut overwritten = rows.clone();
        overwritten.run(&piece(6, 0, "late"));
        assert_eq!(overwritten.run(&publish).0, Reply::IncompleteUpload);
        assert_eq!(rows.run(&publish).0, Reply::Done);
        assert_eq!(read_content(&rows, &key(), ""), Ok(Row::Text("one two".into())));
        let left = rows.0.keys().filter(|row| matches!(row, RowKey::ConfigContent(..)));
        assert_eq!(left.count(), 1, "the pieces are gone");
    }

    #[test]
    fn an_import_replaces_only_what_an_import_wrote() {
        let import = |op, overwrite| {
            let Command::Config(edit) = edit_command(5, op) else { unreachable!() };
            Command::ImportConfig(Box::new(ConfigImport::Edit { edit: *edit, created: Millis(2), overwrite }))
        };
        let mut rows = MemoryRows::default();
        assert_eq!(rows.run(&import(publish("a"), false)).0, Reply::Done);
        assert_eq!((config(&rows).unwrap().created, history_content(&rows)), (Millis(2), vec![]));
        assert_eq!(rows.run(&import(publish("b"), false)).0, Reply::Done);
        rows.run(&edit_command(6, publish("local")));
        for op in [publish("c"), ConfigOp::Remove { gray: None }] {
            assert_eq!(rows.run(&import(op, false)), (Reply::Conflict, vec![]));
        }
        assert_eq!(rows.run(&import(publish("c"), true)).0, Reply::Done);
        assert_eq!(rows.run(&import(ConfigOp::Remove { gray: None }, false)).0, Reply::Done);
        assert_eq!(config(&rows), None);
    }

    #[test]
    fn namespace_can_be_created_only_once() {
        let mut rows = MemoryRows::default();
        let new = || Namespace { name: "Development".into(), description: None };
        let mut op = |op| rows.run(&Command::Namespace { id: "dev".into(), op }).0;
        assert_eq!(op(NamespaceOp::Create(new())), Reply::Done);
        assert_eq!(op(NamespaceOp::Create(new())), Reply::Exists);
        assert_eq!(op(NamespaceOp::Delete), Reply::Done);
        assert_eq!(op(NamespaceOp::Update(new())), Reply::Done);
        assert!(rows.0.is_empty());
    }
}
