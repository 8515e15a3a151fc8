//! Large content is read and backed up whole, and failed uploads are cleaned up.

use crate::support::{Node, options};
use muster_core::Millis;
use muster_core::config::{ConfigEdit, ConfigKey, ConfigOp, HistoryRetention, Md5};
use muster_core::persist::{Command, Reply, Row, RowKey, UploadOp, split};
use muster_raft::backup::BackupWriter;
use muster_raft::{RaftOptions, Store};
use std::time::Duration;

fn key() -> ConfigKey {
    ConfigKey::new("", "G", "large")
}

async fn upload(store: &Store, id: u64, content: &str) {
    let chunks = split(content);
    let begin = UploadOp::Begin {
        id,
        chunks: chunks.len().try_into().expect("few chunks"),
        bytes: content.len() as u64,
    };
    let chunks = (0..).zip(chunks).map(|(number, text)| UploadOp::Chunk { id, number, text: text.into() });
    for op in [begin].into_iter().chain(chunks) {
        assert_eq!(
            store.propose(Command::Upload(op)).await.expect("the upload command is written"),
            Reply::Done
        );
    }
}

#[tokio::test]
async fn failed_uploads_are_not_backed_up_and_are_removed() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let node = Node::open(RaftOptions { upload_timeout: Duration::from_secs(3_600), ..options(&path) }).await;
    let (published, failed) = ("published ".repeat(30_000), "failed ".repeat(30_000));
    upload(&node.store, 1, &published).await;
    let op = ConfigOp::CommitUpload {
        upload: 1,
        md5: Md5([1; 16]),
        metadata: Box::default(),
        gray: None,
        expected_md5: None,
    };
    let retention = HistoryRetention { since: Millis(0), max_bytes: u64::MAX };
    let commit = ConfigEdit {
        key: key(),
        op,
        at: Millis(1),
        user: None,
        ip: "".into(),
        retention,
        terms: Default::default(),
    }
    .command();
    assert_eq!(node.store.propose(commit).await.unwrap(), Reply::Done);
    upload(&node.store, 2, &failed).await;
    let piece = Command::Piece { slot: "7-0".into(), number: 0, text: failed };
    node.store.propose(piece).await.unwrap();

    let (view, mut backup) = (node.store.backup_view(1).await.unwrap(), Vec::new());
    let mut writer = BackupWriter::new(&mut backup, view.header()).unwrap();
    view.write(&mut writer).unwrap();
    writer.finish().unwrap();
    drop(view);
    let backup = String::from_utf8(backup).unwrap();
    assert_eq!(backup.matches(&published).count(), 2, "the content and its history record");
    assert!(!backup.contains("failed "));
    node.shutdown().await;

    let mut node =
        Node::open(RaftOptions { upload_timeout: Duration::from_millis(20), ..options(&path) }).await;
    let is_leftover =
        |key: &RowKey| matches!(key, RowKey::Upload(_) | RowKey::Chunk(2, _)) || key.as_piece().is_some();
    let collected = async {
        while node.rows().keys().any(is_leftover) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), collected).await.expect("the leftovers are removed");
    let content = node.store.get(&RowKey::ConfigContent(key(), String::new())).await.unwrap();
    assert!(content == Some(Row::Text(published)));
    node.shutdown().await;
}
