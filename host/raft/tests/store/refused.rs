//! Unusable files are rejected with an error that names the file and the remedy.
#![allow(clippy::unwrap_used, reason = "a test")]

use crate::files::{damaged_copies, populated_file};
use crate::support::{Node, RowMap, model, one_of_each, options, register};
use muster_raft::{CommittedChanges, OpenError, RaftOptions, Store};
use redb::{Database, ReadableTable, TableDefinition};
use std::path::Path;
use tokio::sync::mpsc;

const META: TableDefinition<&str, &[u8]> = TableDefinition::new("meta");
const ROWS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("rows");

async fn open(options: RaftOptions) -> Result<RowMap, OpenError> {
    let (sender, _receiver) = mpsc::channel::<CommittedChanges>(100);
    let (store, initial) = Store::open(options, sender).await?;
    let mut rows = RowMap::new();
    crate::support::apply(&mut rows, initial.all().await?);
    store.shutdown().await.expect("an opened store shuts down");
    Ok(rows)
}

/// Asserts that opening `path` fails with an error that names the file, and returns the error.
async fn assert_rejected(path: &Path) -> OpenError {
    let error = open(options(path)).await.expect_err("the file must be rejected");
    assert!(error.to_string().contains(&path.display().to_string()), "{error}");
    error
}

fn put_meta(path: &Path, key: &str, value: &str) {
    let database = Database::open(path).unwrap();
    let txn = database.begin_write().unwrap();
    txn.open_table(META).unwrap().insert(key, value.as_bytes()).unwrap();
    txn.commit().unwrap();
}

#[tokio::test]
async fn foreign_file_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    std::fs::write(&path, "listen = \"127.0.0.1:8848\"\n".repeat(1_000)).unwrap();
    let error = assert_rejected(&path).await;
    assert!(matches!(error, OpenError::Corrupt { .. }), "{error:?}");
    assert!(error.to_string().contains("muster restore"), "{error}");
}

#[tokio::test]
async fn truncated_file_is_rejected() {
    let (_directory, path) = populated_file().await;
    let length = std::fs::metadata(&path).unwrap().len();
    for part in [1, 3, 7] {
        let truncated = path.with_extension(format!("cut{part}"));
        std::fs::copy(&path, &truncated).unwrap();
        std::fs::File::options().write(true).open(&truncated).unwrap().set_len(length * part / 8).unwrap();
        let error = assert_rejected(&truncated).await;
        assert!(matches!(error, OpenError::Corrupt { .. } | OpenError::Io { .. }), "{error:?}");
    }
}

#[tokio::test]
async fn damaged_byte_is_detected_or_harmless() {
    let (_directory, path) = populated_file().await;
    let mut rejections = 0;
    for (at, damaged, _) in damaged_copies(&path) {
        match open(options(&damaged)).await {
            Ok(rows) => assert_eq!(rows, model(&one_of_each()).0, "byte {at}"),
            Err(error) => {
                rejections += 1;
                assert!(error.to_string().contains("damaged"), "byte {at}: {error}");
            }
        }
    }
    assert!(rejections > 20, "{rejections} of 60");
}

#[tokio::test]
async fn damage_in_the_last_commit_before_a_kill_is_not_rolled_back_silently() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let node = Node::open(options(&path("muster.redb"))).await;
    node.store.propose(register("acknowledged", "127.0.0.1", 1)).await.unwrap();
    let mut bytes = std::fs::read(path("muster.redb")).unwrap();
    let counter = std::fs::read(path("muster.redb.commits")).unwrap();
    node.shutdown().await;
    let killed = |name: &str, bytes: &[u8]| {
        std::fs::write(path(name), bytes).unwrap();
        std::fs::write(path(&format!("{name}.commits")), &counter).unwrap();
        path(name)
    };
    assert_eq!(open(options(&killed("intact.redb", &bytes))).await.unwrap().len(), 1);

    let at = bytes.windows(12).position(|text| text == b"acknowledged").unwrap();
    bytes[at] ^= 1;
    let damaged = killed("damaged.redb", &bytes);
    assert!(matches!(muster_raft::offline::examine(&damaged), Err(OpenError::Corrupt { .. })));
    for _ in 0..2 {
        let error = assert_rejected(&damaged).await;
        assert!(error.to_string().contains("its last commit"), "{error}");
    }
    // Without the counter it looks like a torn commit that was never acknowledged.
    std::fs::remove_file(path("damaged.redb.commits")).unwrap();
    assert!(open(options(&damaged)).await.unwrap().is_empty());
}

#[tokio::test]
async fn file_that_opens_as_empty_is_rejected_beside_a_commit_counter() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let counter_path = directory.path().join("muster.redb.commits");
    let node = Node::open(options(&path)).await;
    node.store.propose(register("acknowledged", "127.0.0.1", 1)).await.unwrap();
    let counter = std::fs::read(&counter_path).unwrap();
    node.shutdown().await;
    std::fs::write(&counter_path, counter).unwrap();
    // The result of a repair that falls back to the state before the first commit.
    std::fs::remove_file(&path).unwrap();
    drop(Database::create(&path).unwrap());
    for _ in 0..2 {
        let error = assert_rejected(&path).await;
        assert!(error.to_string().contains("its last commit"), "{error}");
    }
    // Deleting the file is a decision to start again.
    std::fs::remove_file(&path).unwrap();
    assert!(open(options(&path)).await.unwrap().is_empty());
}

#[tokio::test]
async fn newer_format_is_rejected() {
    let (_directory, path) = populated_file().await;
    put_meta(&path, "format", "12");
    let error = assert_rejected(&path).await;
    assert!(matches!(error, OpenError::Newer { found: 12, supported: 11, .. }), "{error:?}");
}

#[tokio::test]
async fn file_of_another_node_is_rejected() {
    let (_directory, path) = populated_file().await;
    let error = open(RaftOptions { node_id: Some(2), ..options(&path) }).await.unwrap_err();
    assert!(matches!(error, OpenError::OtherNode { found: 1, expected: 2, .. }), "{error:?}");
}

#[tokio::test]
async fn locked_file_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let node = Node::open(options(&path)).await;
    let error = assert_rejected(&path).await;
    assert!(matches!(error, OpenError::InUse { .. }), "{error:?}");
    node.store.propose(register("a", "10.0.0.1", 1)).await.unwrap();
    node.shutdown().await;
}

#[tokio::test]
async fn missing_directory_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let error = assert_rejected(&directory.path().join("missing/muster.redb")).await;
    assert!(matches!(error, OpenError::Io { .. }), "{error:?}");
}

#[tokio::test]
async fn undecodable_row_is_rejected() {
    let (_directory, path) = populated_file().await;
    let database = Database::open(&path).unwrap();
    let txn = database.begin_write().unwrap();
    let mut rows = txn.open_table(ROWS).unwrap();
    let key = rows.last().unwrap().unwrap().0.value().to_vec();
    rows.insert(key.as_slice(), &b"{\"Sidecar\":{}}"[..]).unwrap();
    drop(rows);
    txn.commit().unwrap();
    drop(database);
    let error = assert_rejected(&path).await;
    assert!(matches!(error, OpenError::Undecodable { .. }), "{error:?}");
    assert!(error.to_string().contains("row HostDrain"), "{error}");
    assert!(error.to_string().contains("Sidecar"), "{error}");
}
