//! Corruption of a single node's data file.

use crate::backup::BackupWriter;
use crate::offline::{self, DataFileProblemKind};
use crate::schema::tables::{LOG, ROWS, row_key};
use crate::storage::db::{Db, DbError};
use crate::storage::log_store::entries;
use crate::{OpenError, ProposeError, RaftOptions, RaftRole, Store};
use muster_core::Millis;
use muster_core::config::{ConfigEdit, ConfigKey, ConfigOp, HistoryRetention, Md5};
use muster_core::persist::{Command, Row, RowKey};
use redb::{Durability, ReadableTable};
use std::fs::{self, File};
use std::ops::Bound;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::mpsc;

/// Opens a standalone store whose changes are discarded.
pub(super) async fn open(path: &Path) -> Result<Store, OpenError> {
    let options = RaftOptions { path: path.to_owned(), node_id: None, ..RaftOptions::default() };
    let (store, rows) = Store::open(options, mpsc::channel(1).0).await?;
    rows.all().await?;
    Ok(store)
}

fn config(number: u32) -> ConfigKey {
    ConfigKey::new("", "G", &format!("name-{number:04}"))
}

pub(super) fn content_key(number: u32) -> RowKey {
    RowKey::ConfigContent(config(number), String::new())
}

/// Returns the unique prefix of the content of configuration `number`.
pub(super) fn marker(number: u32) -> String {
    format!("content-{number:04}")
}

/// Returns about 5 KB of content, so that it has a page of its own.
pub(super) fn content(number: u32) -> String {
    marker(number) + &number.to_string().repeat(5_000)[..5_000]
}

pub(super) fn publish(number: u32) -> Command {
    let (text, md5) = (content(number), Md5([0; 16]));
    let op =
        ConfigOp::Publish { content: text, md5, metadata: Box::default(), gray: None, expected_md5: None };
    let retention = HistoryRetention { since: Millis(0), max_bytes: u64::MAX };
    ConfigEdit {
        key: config(number),
        op,
        at: Millis(1),
        user: None,
        ip: "127.0.0.1".into(),
        retention,
        terms: Default::default(),
    }
    .command()
}

/// Flips a bit in every occurrence of `text` in the file, including those in unused pages.
pub(super) fn damage(path: &Path, text: &str) {
    let (bytes, file) = (fs::read(path).unwrap(), File::options().write(true).open(path).unwrap());
    for at in (0..bytes.len()).filter(|at| bytes[*at..].starts_with(text.as_bytes())) {
        file.write_all_at(&[bytes[at] ^ 1], at as u64).unwrap();
    }
}

/// Returns a running node with 10 configurations, all of them on the disk.
async fn start_node() -> (TempDir, PathBuf, Store) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let store = open(&path).await.unwrap();
    for number in 0..10 {
        store.propose(publish(number)).await.unwrap();
    }
    store.shutdown().await.unwrap();
    let store = open(&path).await.unwrap();
    (directory, path, store)
}

/// Asserts that `store` has stopped serving, and that later starts report the corruption too.
async fn assert_permanently_disabled(store: Store, path: &Path) {
    let corruption = store.corruption().expect("a finding");
    assert!(
        corruption.description.contains("is damaged") && corruption.remedy.contains("muster restore"),
        "{corruption:?}"
    );
    assert!(store.get(&content_key(9)).await.is_err() && store.get(&content_key(99)).await.is_err());
    assert!(matches!(store.propose(publish(10)).await, Err(ProposeError::Refused { .. })));
    assert!(store.is_writable().is_err() && store.read_barrier().await.is_err());
    let stopped = async {
        while store.status().role != RaftRole::Stopped {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), stopped).await.expect("Raft stops");
    store.shutdown().await.unwrap();
    for _ in 0..2 {
        let error = open(path).await.unwrap_err();
        assert!(matches!(error, OpenError::Corrupt { .. }), "{error}");
        assert!(error.to_string().contains("muster raft rebuild --data-dir"), "{error}");
    }
    match offline::examine(path) {
        Ok(examination) => assert_eq!(examination.findings[0].kind, DataFileProblemKind::Damage),
        Err(error) => assert!(matches!(error, OpenError::Corrupt { .. }), "{error}"),
    }
}

#[tokio::test]
async fn a_damaged_file_is_refused_by_every_start() {
    let (_dir, path, store) = start_node().await;
    store.shutdown().await.unwrap();
    damage(&path, &marker(0));
    for _ in 0..2 {
        let error = open(&path).await.unwrap_err();
        assert!(matches!(error, OpenError::Corrupt { .. }), "{error}");
    }
}

#[tokio::test]
async fn damaged_value_or_key_is_an_error_not_a_missing_row() {
    for text in [marker(0), "name-0000".to_owned()] {
        let (_dir, path, store) = start_node().await;
        assert_eq!(store.get(&content_key(0)).await, Ok(Some(Row::Text(content(0)))));
        damage(&path, &text);
        assert!(store.get(&content_key(0)).await.is_err(), "{text}");
        assert_permanently_disabled(store, &path).await;
    }
}

/// Flips a bit of a stored value. Written through redb, its page gets a valid checksum, as after memory
/// corruption.
fn tamper(stored: &[u8]) -> Vec<u8> {
    let mut stored = stored.to_vec();
    let middle = stored.len() / 2;
    stored[middle] ^= 1;
    stored
}

fn tamper_with_row(db: &Db) {
    let key = row_key(&content_key(0));
    let written = db.write(Durability::Immediate, |txn| {
        let mut rows = txn.open_table(ROWS)?;
        let stored = tamper(rows.get(key.as_slice())?.unwrap().value());
        rows.insert(key.as_slice(), stored.as_slice())?;
        Ok(())
    });
    written.unwrap();
}

#[tokio::test]
async fn a_row_with_a_wrong_checksum_is_neither_served_nor_applied_nor_copied() {
    for reader in ["get", "apply", "snapshot", "backup"] {
        let (_dir, path, store) = start_node().await;
        tamper_with_row(store.db_for_tests());
        let failed = match reader {
            "get" => store.get(&content_key(0)).await.is_err(),
            // Publishing copies the old content into the history.
            "apply" => store.propose(publish(0)).await.is_err(),
            "snapshot" => store.snapshot_now().await.is_err(),
            _ => {
                let view = store.backup_view(0).await.unwrap();
                view.write(&mut BackupWriter::new(Vec::new(), view.header()).unwrap()).is_err()
            }
        };
        assert!(failed, "{reader}");
        assert!(store.db_for_tests().snapshot_files().list().unwrap().is_empty(), "{reader}");
        assert_permanently_disabled(store, &path).await;
    }
}

#[tokio::test]
async fn a_log_entry_with_a_wrong_checksum_is_not_returned() {
    let (_dir, path, store) = start_node().await;
    let db = store.db_for_tests();
    let written = db.write(Durability::Immediate, |txn| {
        let mut log = txn.open_table(LOG)?;
        let stored = tamper(log.get(9)?.unwrap().value());
        log.insert(9, stored.as_slice())?;
        Ok(())
    });
    written.unwrap();
    let read = db.read(|txn| entries(txn, (Bound::Unbounded, Bound::Unbounded), usize::MAX));
    assert!(matches!(read, Err(DbError::Corrupt { reason, .. }) if reason.contains("log entry 9")));
    assert_permanently_disabled(store, &path).await;
}

#[tokio::test]
async fn corruption_marker_persists_even_if_the_file_verifies() {
    let (_dir, path, store) = start_node().await;
    store.verify(vec![content_key(0)], Box::new(|_| Ok(()))).await.unwrap();
    assert!(store.verify(vec![content_key(0)], Box::new(|_| Err("wrong MD5".into()))).await.is_err());
    assert_permanently_disabled(store, &path).await;
    assert!(offline::examine(&path).unwrap().findings[0].description.contains("wrong MD5"));

    let before = fs::read(&path).unwrap();
    let moved = offline::set_aside(&path).unwrap().join("muster.redb");
    assert!(fs::read(&moved).unwrap() == before);
    assert!(offline::examine(&moved).unwrap().findings[0].description.contains("wrong MD5"));
    open(&path).await.unwrap().shutdown().await.unwrap();
}
