//! Installing a snapshot: the log and the rows never have a gap between them.

use super::damage::{content, content_key, open, publish};
use super::unread_feed;
use crate::consensus::member_state::NodeState;
use crate::consensus::state_machine::StateMachine;
use crate::legacy::log_gap::close_gap;
use crate::offline::examine;
use crate::schema::records::{LogIdRecord, VoteRecord};
use crate::schema::tables::{LOG, meta, row_key};
use crate::state::change_feed::ChangePublisher;
use crate::state::recovery::applied_index;
use crate::storage::db::{Db, DbError, put_meta};
use crate::storage::log_store::{LogStore, log_state};
use crate::storage::snapshot;
use crate::types::{SnapshotFile, SnapshotMeta, Vote};
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use redb::Durability;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::sync::Arc;
use tempfile::TempDir;

/// A new member, and a leader's snapshot with three configurations.
struct SnapshotReceiver {
    directory: TempDir,
    path: PathBuf,
    db: Arc<Db>,
    meta: SnapshotMeta,
    id: String,
    snapshot: Vec<u8>,
}

impl SnapshotReceiver {
    async fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let leader = open(&directory.path().join("leader.redb")).await.unwrap();
        for number in 0..3 {
            leader.propose(publish(number)).await.unwrap();
        }
        leader.snapshot_now().await.unwrap();
        let (record, mut file) = snapshot::current(leader.db_for_tests()).unwrap().unwrap();
        let mut snapshot = Vec::new();
        file.read_to_end(&mut snapshot).unwrap();
        let vote = VoteRecord::from(&Vote::new_committed(leader.status().term, leader.node_id()));
        leader.shutdown().await.unwrap();
        let path = directory.path().join("muster.redb");
        let db = Arc::new(Db::open(&path, None).unwrap().0);
        db.write(Durability::Immediate, |txn| put_meta(txn, meta::VOTE, &vote)).unwrap();
        Self { directory, path, db, meta: (&record).into(), id: record.id, snapshot }
    }

    async fn install(&self) -> bool {
        let node_state = Arc::new(NodeState::new(&self.path, true));
        let (mut state_machine, _) =
            StateMachine::new(self.db.clone(), ChangePublisher::new(unread_feed(), None), node_state);
        let mut file = self.db.snapshot_files().receive().unwrap();
        file.write_all(&self.snapshot).unwrap();
        state_machine.install_snapshot(&self.meta, SnapshotFile { id: self.id.clone(), file }).await.is_ok()
    }

    /// Returns the last purged and the last applied index that a start would find.
    fn purged_and_applied(&self) -> (Option<u64>, Option<u64>) {
        let purged = self.db.read(log_state).unwrap().last_purged_log_id;
        (purged.map(|id| id.index), applied_index(&self.db).unwrap())
    }

    fn snapshot_index(&self) -> Option<u64> {
        self.meta.last_log_id.map(|id| id.index)
    }

    /// Leaves the file as older releases did after a failed installation.
    fn purge_beyond_the_rows(&self) {
        let purged = LogIdRecord::from(self.meta.last_log_id.unwrap());
        self.db.write(Durability::Immediate, |txn| put_meta(txn, meta::PURGED, &purged)).unwrap();
    }
}

#[tokio::test]
async fn failed_installation_leaves_the_log_unchanged() {
    let mut receiver = SnapshotReceiver::new().await;
    // openraft purges at once, concurrently with the installation.
    LogStore::new(receiver.db.clone()).purge(receiver.meta.last_log_id.unwrap()).await.unwrap();
    receiver.snapshot.pop();
    assert!(!receiver.install().await);
    assert_eq!(receiver.purged_and_applied(), (None, None));
}

#[tokio::test]
async fn an_installation_purges_the_log_and_keeps_the_received_file() {
    let receiver = SnapshotReceiver::new().await;
    assert!(receiver.install().await);
    assert_eq!(receiver.purged_and_applied(), (receiver.snapshot_index(), receiver.snapshot_index()));
    assert!(snapshot::current(&receiver.db).unwrap().is_some());
    assert!(!receiver.directory.path().join("muster.snapshot-incoming").exists());
    receiver.db.close().unwrap();
    // The node is not in the snapshot's membership yet, which is not a finding.
    assert_eq!(examine(&receiver.path).unwrap().findings, []);
}

#[tokio::test]
async fn snapshot_damaged_in_transit_is_rejected() {
    let mut receiver = SnapshotReceiver::new().await;
    let at = receiver.snapshot.windows(8).position(|bytes| bytes == b"content-").unwrap();
    receiver.snapshot[at] ^= 1;
    assert!(!receiver.install().await);
    assert_eq!((receiver.purged_and_applied(), receiver.db.corruption().get()), ((None, None), None));
}

#[tokio::test]
async fn snapshot_layout_is_compatible_with_older_releases() {
    let mut receiver = SnapshotReceiver::new().await;
    let (key, value) = (row_key(&content_key(0)), format!(r#"{{"Text":"{}"}}"#, content(0)).into_bytes());
    let framed = |part: &[u8]| [&u32::try_from(part.len()).unwrap().to_le_bytes()[..], part].concat();
    let row = [framed(&key), framed(&value)].concat();
    assert!(receiver.snapshot.starts_with(b"MUSTROW1"));
    assert!(receiver.snapshot.windows(row.len()).any(|bytes| bytes == row));
    receiver.id = "1-4-1".into();
    assert!(receiver.install().await);
    assert_eq!(receiver.db.row(&key).unwrap(), Some(value));
}

#[tokio::test]
async fn startup_repairs_a_log_purged_beyond_the_rows() {
    let receiver = SnapshotReceiver::new().await;
    receiver.purge_beyond_the_rows();
    receiver.db.close().unwrap();
    let findings = examine(&receiver.path).unwrap().findings;
    assert!(findings.len() == 1 && findings[0].remedy.contains("Start the node"), "{findings:?}");
    let options = crate::RaftOptions {
        path: receiver.path.clone(),
        node_id: None,
        bootstrap: false,
        ..crate::RaftOptions::default()
    };
    let (store, _) = crate::Store::open(options, unread_feed()).await.unwrap();
    store.shutdown().await.unwrap();
    let examination = examine(&receiver.path).unwrap();
    assert_eq!(
        (examination.facts.purged, examination.facts.last_log, examination.findings),
        (None, None, Vec::new())
    );
}

#[tokio::test]
async fn entries_after_a_gap_are_reported_as_corruption() {
    let receiver = SnapshotReceiver::new().await;
    receiver.purge_beyond_the_rows();
    let next = receiver.snapshot_index().unwrap() + 1;
    let entry = format!(r#"{{"id":{{"term":1,"node":1,"index":{next}}},"payload":{{"blank":{{}}}}}}"#);
    let written = receiver.db.write(Durability::Immediate, |txn| {
        txn.open_table(LOG)?.insert(next, entry.as_bytes())?;
        Ok(())
    });
    written.unwrap();
    assert!(matches!(close_gap(&receiver.db, 2), Err(DbError::Corrupt { .. })));
}
