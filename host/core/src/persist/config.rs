//! Applies commands to configurations and namespaces.

use super::past::Journal;
use super::{Change, Chunks, Command, Reply, Row, RowKey, Rows, put, remove, upload};
use crate::config::{
    Act, Config, ConfigKey, Edit, Given, Gray, GrayRule, MOST_GRAY, Md5, NamespaceAct, Notes, Operation,
    Version,
};

impl Edit {
    /// Wraps the edit in the command with the lowest level that supports it.
    pub fn command(self) -> Command {
        let command = match &self.act {
            Act::Commit { .. } | Act::Purge { .. } | Act::Annotate { .. } => Command::ChunkedConfig,
            Act::Gather { .. } | Act::Publish { gray: Some(GrayRule::Labels(_)), .. } => Command::LaterConfig,
            Act::Publish { .. } | Act::Remove { .. } => Command::Config,
        };
        command(Box::new(self))
    }
}

type Changes = (Reply, Vec<Change>);

/// Fields common to all publish operations.
struct Publication<'a> {
    md5: Md5,
    given: &'a Given,
    gray: Option<&'a GrayRule>,
    only_if: Option<&'a str>,
}

impl<'a> Publication<'a> {
    fn new(md5: Md5, given: &'a Given, gray: &'a Option<GrayRule>, only_if: &'a Option<String>) -> Self {
        Self { md5, given, gray: gray.as_ref(), only_if: only_if.as_deref() }
    }
}

/// Computes the reply and the row changes for `edit`.
pub(super) fn edit<R: Rows>(rows: &R, edit: &Edit) -> Result<Changes, R::Error> {
    match &edit.act {
        Act::Publish { text, md5, given, gray, only_if } => {
            let publication = Publication::new(*md5, given, gray, only_if);
            publish(rows, edit, &publication, text.len() as u64, Row::Text(text.clone()))
        }
        Act::Gather { pieces, md5, given, gray, only_if } => {
            let Some(text) = pieces.gathered(rows)? else { return Ok((Reply::Torn, Vec::new())) };
            let publication = Publication::new(*md5, given, gray, only_if);
            let (reply, mut changes) = publish(rows, edit, &publication, text.len() as u64, Row::Text(text))?;
            changes.extend(pieces.keys().map(remove));
            Ok((reply, changes))
        }
        Act::Commit { upload, md5, given, gray, only_if } => {
            commit(rows, edit, &Publication::new(*md5, given, gray, only_if), *upload)
        }
        Act::Annotate { description, tags } => annotate(rows, edit, description.as_deref(), tags.as_deref()),
        Act::Remove { gray } => delete(rows, edit, gray.as_deref().unwrap_or_default()),
        Act::Purge { gray } => purge(rows, &edit.key, gray.as_deref().unwrap_or_default()),
    }
}

fn config_of<R: Rows>(rows: &R, key: &ConfigKey) -> Result<Option<Box<Config>>, R::Error> {
    Ok(match rows.get(&RowKey::Config(key.clone()))? {
        Some(Row::Config(config)) => Some(config),
        _ => None,
    })
}

/// Publishes `content`, of `size` bytes.
fn publish<R: Rows>(
    rows: &R,
    edit: &Edit,
    &Publication { md5, given, gray, only_if }: &Publication<'_>,
    size: u64,
    content: Row,
) -> Result<Changes, R::Error> {
    let config = config_of(rows, &edit.key)?;
    let name = gray.map(GrayRule::name).unwrap_or_default();
    let before = config.as_ref().and_then(|config| version(config, &name));
    if let (Some(wanted), Some(before)) = (only_if, before)
        && wanted != before.md5.to_string()
    {
        return Ok((Reply::Conflict, Vec::new()));
    }
    if gray.is_some() && before.is_none() && config.as_ref().is_some_and(|c| c.gray.len() >= MOST_GRAY) {
        return Ok((Reply::TooMany, Vec::new()));
    }
    let new = published(edit, before, given, md5, size);
    let mut journal = Journal::read(rows)?;
    let mut config = config.unwrap_or_else(|| {
        let (id, created) = (journal.draw(), edit.at);
        Box::new(Config { id, created, formal: None, gray: [].into(), appended: Vec::new() })
    });
    let before = match gray {
        Some(rule) => {
            let gray = Gray { rule: rule.clone(), version: new.clone() };
            config.gray.insert(name.as_str().into(), gray).map(|gray| gray.version)
        }
        None => config.formal.replace(new.clone()),
    };
    let (operation, kept, past) = match (before, &content) {
        (None, Row::Chunked(chunks)) => {
            (Operation::Insert, new, Row::Chunked(Chunks { shared: true, ..*chunks }))
        }
        (None, _) => (Operation::Insert, new, content.clone()),
        (Some(before), _) => (Operation::Update, before, content_of(rows, &edit.key, &name)?),
    };
    journal.note(edit, operation, &mut config, (kept, gray.cloned()), past);
    let mut changes = journal.write(rows, edit.keep)?;
    changes.push(put(RowKey::Config(edit.key.clone()), Row::Config(config)));
    changes.push(put(RowKey::ConfigText(edit.key.clone(), name), content));
    Ok((Reply::Done, changes))
}

/// Publishes the upload `id`, or aborts it if that is refused.
fn commit<R: Rows>(
    rows: &R,
    edit: &Edit,
    publication: &Publication<'_>,
    id: u64,
) -> Result<Changes, R::Error> {
    let Some(pending) = upload::pending(rows, id)? else { return Ok((Reply::Torn, Vec::new())) };
    let (reply, mut changes) = if pending.received == pending.chunks {
        publish(rows, edit, publication, pending.bytes, Row::Chunked(pending.reference(id)))?
    } else {
        (Reply::Torn, Vec::new())
    };
    if reply != Reply::Done {
        return Ok((reply, upload::abort(id, pending)));
    }
    changes.push(remove(RowKey::Upload(id)));
    Ok((reply, changes))
}

fn annotate<R: Rows>(
    rows: &R,
    edit: &Edit,
    description: Option<&str>,
    tags: Option<&[Box<str>]>,
) -> Result<Changes, R::Error> {
    let Some(mut config) = config_of(rows, &edit.key)? else { return Ok((Reply::Missing, Vec::new())) };
    let Some(formal) = &mut config.formal else { return Ok((Reply::Missing, Vec::new())) };
    let mut notes = formal.notes.take().unwrap_or_default();
    notes.description = description.map(Into::into).or(notes.description);
    notes.tags = tags.map_or(notes.tags, <[_]>::to_vec);
    formal.notes = (*notes != Notes::default()).then_some(notes);
    formal.modified = edit.at;
    Ok((Reply::Done, vec![put(RowKey::Config(edit.key.clone()), Row::Config(config))]))
}

fn delete<R: Rows>(rows: &R, edit: &Edit, gray: &str) -> Result<Changes, R::Error> {
    let Some(mut config) = config_of(rows, &edit.key)? else { return Ok((Reply::Done, Vec::new())) };
    let Some(removed) = take_version(&mut config, gray) else { return Ok((Reply::Done, Vec::new())) };
    let mut journal = Journal::read(rows)?;
    journal.note(edit, Operation::Delete, &mut config, removed, content_of(rows, &edit.key, gray)?);
    let mut changes = journal.write(rows, edit.keep)?;
    changes.push(remove(RowKey::ConfigText(edit.key.clone(), gray.to_owned())));
    changes.push(remainder(&edit.key, config));
    Ok((Reply::Done, changes))
}

fn purge<R: Rows>(rows: &R, key: &ConfigKey, gray: &str) -> Result<Changes, R::Error> {
    let config = config_of(rows, key)?;
    // A configuration that was deleted earlier may still have a history. One that exists keeps it unless it loses a version.
    let is_wanted = match &config {
        Some(config) => version(config, gray).is_some(),
        None => gray.is_empty() && !rows.past_of(key, 1)?.is_empty(),
    };
    if !is_wanted {
        return Ok((Reply::Done, Vec::new()));
    }
    let mut journal = Journal::read(rows)?;
    let is_complete = journal.purge(rows, key, config.as_ref().map_or(&[], |config| &config.appended))?;
    let mut changes = journal.into_changes();
    if !is_complete {
        return Ok((Reply::NotEmpty, changes));
    }
    if let Some(mut config) = config
        && let Some((version, _)) = take_version(&mut config, gray)
    {
        config.appended.clear();
        let content = RowKey::ConfigText(key.clone(), gray.to_owned());
        changes.extend(upload::remove_content(rows, content, version.size)?);
        changes.push(remainder(key, config));
    }
    Ok((Reply::Done, changes))
}

fn take_version(config: &mut Config, gray: &str) -> Option<(Version, Option<GrayRule>)> {
    if gray.is_empty() {
        config.formal.take().map(|version| (version, None))
    } else {
        config.gray.remove(gray).map(|gray| (gray.version, Some(gray.rule)))
    }
}

/// Writes what is left of a configuration, or removes it with its last version.
fn remainder(key: &ConfigKey, config: Box<Config>) -> Change {
    let is_empty = config.formal.is_none() && config.gray.is_empty();
    Change { key: RowKey::Config(key.clone()), row: (!is_empty).then_some(Row::Config(config)) }
}

fn version<'a>(config: &'a Config, gray: &str) -> Option<&'a Version> {
    if gray.is_empty() { config.formal.as_ref() } else { config.gray.get(gray).map(|gray| &gray.version) }
}

fn content_of<R: Rows>(rows: &R, key: &ConfigKey, gray: &str) -> Result<Row, R::Error> {
    Ok(match rows.get(&RowKey::ConfigText(key.clone(), gray.to_owned()))? {
        Some(content @ (Row::Text(_) | Row::Chunked(_))) => content,
        _ => Row::Text(String::new()),
    })
}

/// Builds the new version, inheriting omitted metadata from `before`.
fn published(edit: &Edit, before: Option<&Version>, given: &Given, md5: Md5, size: u64) -> Version {
    let tags =
        given.tags.clone().unwrap_or_else(|| before.map_or(Vec::new(), |before| before.tags().to_vec()));
    let Given { kind, app, description, usage, effect, schema, encrypted_key, .. } = given.clone();
    let notes = Notes { tags, description, usage, effect, schema };
    Version {
        md5,
        size,
        kind: kind.or(before.map(|before| before.kind)).unwrap_or_default(),
        modified: edit.at,
        app: app.or_else(|| before.map(|before| before.app.clone())).unwrap_or_default(),
        encrypted_key,
        user: edit.user.clone(),
        ip: edit.ip.clone(),
        notes: (notes != Notes::default()).then(|| Box::new(notes)),
    }
}

/// Computes the reply and the row changes for an operation on namespace `id`.
pub(super) fn namespace<R: Rows>(rows: &R, id: &str, act: &NamespaceAct) -> Result<Changes, R::Error> {
    let key = RowKey::Namespace(id.to_owned());
    let is_there = rows.get(&key)?.is_some();
    Ok(match act {
        NamespaceAct::Create(_) if is_there => (Reply::Exists, Vec::new()),
        NamespaceAct::Create(new) => (Reply::Done, vec![put(key, Row::Namespace(new.clone()))]),
        NamespaceAct::Update(new) if is_there => (Reply::Done, vec![put(key, Row::Namespace(new.clone()))]),
        NamespaceAct::Delete if is_there => (Reply::Done, vec![remove(key)]),
        NamespaceAct::Update(_) | NamespaceAct::Delete => (Reply::Done, Vec::new()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Keep, Kind, Namespace, Pieces};
    use crate::persist::{MAX_INLINE, MemoryRows, describe, split};
    use crate::time::Millis;

    const KEEP: Keep = Keep { since: Millis(0), bytes: u64::MAX };

    fn key() -> ConfigKey {
        ConfigKey::new("", "G", "app.yaml")
    }

    fn act(at: u64, act: Act) -> Command {
        let edit = Edit { key: key(), act, at: Millis(at), user: None, ip: "127.0.0.1".into(), keep: KEEP };
        Command::Config(Box::new(edit))
    }

    /// Fake MD5 made from the first byte.
    fn md5(text: &str) -> Md5 {
        Md5([text.as_bytes()[0]; 16])
    }

    fn publish(text: &str) -> Act {
        let given = Box::default();
        Act::Publish { text: text.into(), md5: md5(text), given, gray: None, only_if: None }
    }

    fn config(rows: &MemoryRows) -> Option<Config> {
        match rows.0.get(&RowKey::Config(key())) {
            Some(Row::Config(config)) => Some((**config).clone()),
            _ => None,
        }
    }

    fn past(rows: &MemoryRows) -> Vec<(&'static str, String)> {
        let texts = rows.0.iter().filter_map(|(key, row)| match (key, row) {
            (RowKey::Past(_, number), Row::Past(past)) => Some((number, past.operation.letter())),
            _ => None,
        });
        let text = |number: &u64| match &rows.0[&RowKey::PastText(*number)] {
            Row::Text(text) => text.clone(),
            other => panic!("{other:?}"),
        };
        texts.map(|(number, letter)| (letter, text(number))).collect()
    }

    #[test]
    fn c047_the_past_has_the_new_text_the_old_one_and_the_one_that_was_removed() {
        let mut rows = MemoryRows::default();
        rows.run(&act(1, publish("one")));
        rows.run(&act(2, publish("two")));
        rows.run(&act(3, Act::Remove { gray: None }));
        assert_eq!(past(&rows), [("I", "one".into()), ("U", "one".into()), ("D", "two".into())]);
        assert_eq!(config(&rows), None);
        assert_eq!(rows.run(&act(4, Act::Remove { gray: None })), (Reply::Done, vec![]));
    }

    #[test]
    fn c018_c019_c020_what_is_not_said_is_kept_or_cleared() {
        let mut rows = MemoryRows::default();
        let mut say = |given: Given| {
            let Act::Publish { text, md5, .. } = publish("x") else { unreachable!() };
            rows.run(&act(1, Act::Publish { text, md5, given: Box::new(given), gray: None, only_if: None }));
            config(&rows).unwrap().formal.unwrap()
        };
        let tags = || Some(vec!["a".into()]);
        say(Given {
            kind: Some(Kind::Yaml),
            app: Some("shop".into()),
            tags: tags(),
            description: Some("d".into()),
            ..Given::default()
        });
        let kept = say(Given::default());
        assert_eq!((kept.kind, &*kept.app, kept.tags().len()), (Kind::Yaml, "shop", 1));
        assert_eq!(kept.notes.unwrap().description, None);
        let cleared = say(Given { app: Some("".into()), tags: Some(vec![]), ..Given::default() });
        assert_eq!((&*cleared.app, cleared.notes), ("", None));
    }

    #[test]
    fn c033_c034_c035_compare_and_set_asks_for_the_version_that_is_there() {
        let mut rows = MemoryRows::default();
        let mut set = |text: &str, only_if: &str| {
            let Act::Publish { text, md5, given, .. } = publish(text) else { unreachable!() };
            let only_if = Some(only_if.to_owned());
            rows.run(&act(1, Act::Publish { text, md5, given, gray: None, only_if })).0
        };
        assert_eq!(set("a", "nothing there"), Reply::Done);
        assert_eq!(set("b", &md5("a").to_string()), Reply::Done);
        assert_eq!(set("c", &md5("a").to_string()), Reply::Conflict);
        assert_eq!(config(&rows).unwrap().formal.unwrap().md5, md5("b"));
    }

    #[test]
    fn c041_c045_c046_gray_versions_stand_beside_the_formal_one() {
        let mut rows = MemoryRows::default();
        let gray = |tag: usize| {
            let Act::Publish { text, md5, given, .. } = publish("gray") else { unreachable!() };
            let gray = Some(GrayRule::Tag(tag.to_string().into()));
            act(1, Act::Publish { text, md5, given, gray, only_if: None })
        };
        rows.run(&act(1, publish("formal")));
        for tag in 0..MOST_GRAY {
            assert_eq!(rows.run(&gray(tag)).0, Reply::Done);
        }
        assert_eq!(rows.run(&gray(MOST_GRAY)), (Reply::TooMany, vec![]));
        assert_eq!(rows.run(&gray(0)).0, Reply::Done, "it is there");
        rows.run(&act(2, Act::Remove { gray: None }));
        let left = config(&rows).unwrap();
        assert_eq!((left.formal, left.gray.len()), (None, MOST_GRAY));
        for tag in 0..MOST_GRAY {
            rows.run(&act(2, Act::Remove { gray: Some(format!("tag_{tag}")) }));
        }
        assert_eq!(config(&rows), None);
    }

    #[test]
    fn one_record_of_sixteen_is_under_the_name_and_the_record_of_changes_says_nothing_of_it() {
        let mut rows = MemoryRows::default();
        rows.run(&Command::AppendPast);
        for _ in 0..33 {
            rows.run(&act(1, publish("x")));
        }
        assert_eq!((past(&rows).len(), config(&rows).unwrap().appended.len()), (2, 1));
        let Ok((altered, _)) = describe(&rows, &act(1, publish("x")));
        assert_eq!(altered[0].fields, []);
    }

    #[test]
    fn until_the_past_is_appended_rows_are_those_of_former_releases() {
        let mut rows = MemoryRows::default();
        for at in 0..3 {
            let written = serde_json::to_string(&rows.run(&act(at, publish("x"))).1).unwrap().to_lowercase();
            assert!(!written.contains("append") && !written.contains("oldest"), "{written}");
        }
    }

    #[test]
    fn the_past_is_bounded_by_age_and_bytes() {
        let mut rows = MemoryRows::default();
        let mut publish_at = |at: u64, keep: Keep| {
            let text = "x".repeat(100);
            let act = Act::Publish { md5: md5("x"), text, given: Box::default(), gray: None, only_if: None };
            let edit = Edit { key: key(), act, at: Millis(at), user: None, ip: "".into(), keep };
            rows.run(&Command::Config(Box::new(edit)));
            past(&rows).len()
        };
        for at in 1..=10 {
            publish_at(at, Keep { since: Millis(0), bytes: 450 });
        }
        assert_eq!(publish_at(11, Keep { since: Millis(0), bytes: 450 }), 4);
        assert_eq!(publish_at(12, Keep { since: Millis(11), bytes: 450 }), 2);
        let counted = rows.0.values().find_map(|row| match row {
            Row::ConfigCounters(counters) => Some(counters.past_bytes),
            _ => None,
        });
        assert_eq!(counted, Some(200));
    }

    #[test]
    fn a_trim_removes_a_prefix_of_the_history_and_every_reference_to_it() {
        let mut full = MemoryRows::default();
        full.run(&Command::AppendPast);
        for _ in 0..40 {
            full.run(&act(1, publish("x")));
        }
        // The configuration has the number 1, and its records 2 to 41.
        for through in 1..=41 {
            let mut rows = full.clone();
            let trim = crate::config::HistoryTrim { key: key(), through };
            rows.run(&Command::TrimHistory(vec![trim.clone(), trim]));
            let (mut stored, mut referenced, mut bytes) = (Vec::new(), Vec::new(), 0);
            for row in &rows.0 {
                match row {
                    (RowKey::PastText(number), _) => stored.push(*number),
                    (RowKey::Past(_, number), Row::Past(past)) => {
                        referenced.extend(past.appended.iter().chain([number]).copied());
                    }
                    (_, Row::ConfigCounters(counters)) => bytes = counters.past_bytes,
                    _ => {}
                }
            }
            referenced.extend(config(&rows).unwrap().appended);
            let expected: Vec<u64> = (through + 1..=41).collect();
            assert_eq!((&stored, &referenced, bytes), (&expected, &expected, 41 - through));
        }
    }

    #[test]
    fn a_text_that_was_sent_ahead_is_published_as_one() {
        let (mut rows, text) = (MemoryRows::default(), "\u{1F600}x".repeat(MAX_INLINE / 2));
        let (pieces, commands) = Pieces::of("1-0".into(), 7, &split(&text));
        assert!(commands.len() > 2 && commands.iter().all(|command| command.level() == 2));
        let gather =
            Act::Gather { pieces, md5: md5(&text), given: Box::default(), gray: None, only_if: None };
        let Command::Config(publish) = act(1, gather) else { unreachable!() };
        let publish = publish.command();
        assert_eq!((publish.level(), rows.run(&publish)), (2, (Reply::Torn, Vec::new())));
        commands.iter().for_each(|command| assert_eq!(rows.run(command).0, Reply::Done));
        // A piece of an earlier upload arrives late.
        let mut torn = rows.clone();
        torn.run(&Pieces::of("1-0".into(), 6, &["late"]).1[0]);
        assert_eq!(torn.run(&publish).0, Reply::Torn);
        assert_eq!(rows.run(&publish).0, Reply::Done);
        assert_eq!(content_of(&rows, &key(), ""), Ok(Row::Text(text)));
        let left = rows.0.keys().filter(|row| matches!(row, RowKey::ConfigText(..)));
        assert_eq!(left.count(), 1, "the pieces are gone");
    }

    #[test]
    fn a_namespace_is_declared_once() {
        let mut rows = MemoryRows::default();
        let new = || Namespace { name: "Development".into(), description: None };
        let mut act = |act| rows.run(&Command::Namespace { id: "dev".into(), act }).0;
        assert_eq!(act(NamespaceAct::Create(new())), Reply::Done);
        assert_eq!(act(NamespaceAct::Create(new())), Reply::Exists);
        assert_eq!(act(NamespaceAct::Delete), Reply::Done);
        assert_eq!(act(NamespaceAct::Update(new())), Reply::Done);
        assert!(rows.0.is_empty());
    }
}
