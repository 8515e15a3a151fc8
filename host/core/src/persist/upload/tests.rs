use super::*;
use crate::base::time::Millis;
use crate::config::{ConfigEdit, ConfigKey, ConfigOp, GrayRule, HistoryRetention, Md5};
use crate::persist::{Command, MemoryRows};
use std::collections::BTreeSet;

fn key(name: &str) -> ConfigKey {
    ConfigKey::new("", "G", name)
}

fn edit(name: &str, op: ConfigOp, retention: u64) -> Command {
    let retention = HistoryRetention { since: Millis(0), max_bytes: retention };
    ConfigEdit {
        key: key(name),
        op,
        at: Millis(1),
        user: None,
        ip: "".into(),
        retention,
        terms: Default::default(),
    }
    .command()
}

fn content(id: u64) -> String {
    format!("{id}{}", "x".repeat(MAX_INLINE))
}

/// Begins upload `id`, and sends all but the last `missing` chunks.
fn upload(rows: &mut MemoryRows, id: u64, missing: usize) {
    let content = content(id);
    let chunks = split(&content);
    let begin = UploadOp::Begin { id, chunks: chunks.len().try_into().unwrap(), bytes: content.len() as u64 };
    assert_eq!(rows.run(&Command::Upload(begin)).0, Reply::Done);
    for (number, text) in (0..).zip(&chunks[..chunks.len() - missing]) {
        let chunk = UploadOp::Chunk { id, number, text: (*text).to_owned() };
        assert_eq!(rows.run(&Command::Upload(chunk)).0, Reply::Done);
    }
}

fn commit(upload: u64, gray: Option<GrayRule>, expected_md5: Option<&str>) -> ConfigOp {
    ConfigOp::CommitUpload {
        upload,
        md5: Md5([1; 16]),
        metadata: Box::default(),
        gray,
        expected_md5: expected_md5.map(Into::into),
    }
}

fn small() -> ConfigOp {
    ConfigOp::Publish {
        content: "x".into(),
        md5: Md5([2; 16]),
        metadata: Box::default(),
        gray: None,
        expected_md5: None,
    }
}

/// Asserts that every reference resolves, every chunk has exactly one owner, and the history size is correct.
#[track_caller]
fn check(rows: &MemoryRows) {
    let (mut owned, mut stored, mut history) = (BTreeSet::new(), BTreeSet::new(), 0);
    for (key, row) in &rows.0 {
        let bytes = match (key, row) {
            (RowKey::Chunk(id, _), _) => {
                stored.insert(*id);
                0
            }
            (_, Row::Chunked(chunks)) => {
                assert_eq!(chunks.join(|key| rows.get(key)), Ok(Some(content(chunks.upload))), "{key:?}");
                assert!(chunks.shared || owned.insert(chunks.upload), "{key:?} is a second owner");
                content(chunks.upload).len()
            }
            (_, Row::Text(text)) => text.len(),
            _ => 0,
        };
        history += if matches!(key, RowKey::HistoryContent(_)) { bytes as u64 } else { 0 };
    }
    assert_eq!(owned, stored);
    if let Some(Row::ConfigCounters(counters)) = rows.0.get(&RowKey::ConfigCounters) {
        assert_eq!(counters.history_bytes, history);
    }
}

#[test]
fn chunks_fit_their_pages_after_json_escaping() {
    for unit in ["x", "\"\\\n", "\u{1}", "\u{1F600}y"] {
        let content = unit.repeat(CHUNK_PAGE * 2);
        let chunks = split(&content);
        assert_eq!(chunks.concat(), content);
        let sizes: Vec<_> =
            chunks.iter().map(|chunk| serde_json::to_string(chunk).unwrap().len() - 2).collect();
        let (last, full) = sizes.split_last().unwrap();
        assert!(*last <= MAX_CHUNK_JSON, "{last}");
        assert!(full.iter().all(|size| (MAX_CHUNK_JSON - 6..=MAX_CHUNK_JSON).contains(size)), "{sizes:?}");
    }
}

#[test]
fn an_upload_that_fails_leaves_nothing() {
    let mut rows = MemoryRows::default();
    rows.run(&edit("app", small(), u64::MAX));
    let before = rows.clone();
    upload(&mut rows, 1, 1);
    assert_eq!(rows.run(&edit("app", commit(1, None, None), u64::MAX)).0, Reply::IncompleteUpload);
    upload(&mut rows, 2, 0);
    assert_eq!(rows.run(&edit("app", commit(2, None, Some("other")), u64::MAX)).0, Reply::Conflict);
    upload(&mut rows, 3, 1);
    rows.run(&Command::Upload(UploadOp::Abort { id: 3 }));
    let late = UploadOp::Chunk { id: 3, number: 1, text: "x".into() };
    assert_eq!(rows.run(&Command::Upload(late)).0, Reply::IncompleteUpload);
    assert_eq!(rows, before);
}

#[test]
fn a_late_abort_does_not_touch_published_content() {
    let mut rows = MemoryRows::default();
    upload(&mut rows, 1, 0);
    assert_eq!(rows.run(&edit("app", commit(1, None, None), u64::MAX)).0, Reply::Done);
    assert_eq!(rows.run(&Command::Upload(UploadOp::Abort { id: 1 })), (Reply::Done, Vec::new()));
    check(&rows);
}

#[test]
fn a_purge_removes_the_whole_history_of_one_configuration_in_bounded_steps() {
    let mut rows = MemoryRows::default();
    rows.run(&Command::EnableHistoryAppend);
    rows.run(&edit("other", small(), u64::MAX));
    let others: Vec<_> = rows.0.keys().cloned().collect();
    for _ in 0..200 {
        rows.run(&edit("app", small(), u64::MAX));
    }
    let purge = edit("app", ConfigOp::Purge { gray: None }, u64::MAX);
    let steps = std::iter::repeat_with(|| rows.run(&purge).0).take_while(|reply| *reply == Reply::NotEmpty);
    assert!(steps.count() > 1);
    assert_eq!(rows.0.keys().cloned().collect::<Vec<_>>(), others);
    check(&rows);
}

#[test]
fn chunks_live_exactly_as_long_as_something_refers_to_them() {
    for seed in 1..=12_u64 {
        let (mut rows, mut state) = (MemoryRows::default(), seed);
        let mut random = |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % bound
        };
        if seed % 2 == 0 {
            rows.run(&Command::EnableHistoryAppend);
        }
        for id in 0..60 {
            let name = if random(2) == 0 { "a" } else { "b" };
            let gray = (random(3) == 0).then(|| GrayRule::Tag("t".into()));
            let op = match random(8) {
                0 => ConfigOp::Purge { gray: gray.map(|rule| rule.name()) },
                1 | 2 => ConfigOp::Remove { gray: gray.map(|rule| rule.name()) },
                3 => small(),
                _ => {
                    upload(&mut rows, id, 0);
                    commit(id, gray, None)
                }
            };
            rows.run(&edit(name, op, random(10) * MAX_INLINE as u64));
            check(&rows);
        }
    }
}
