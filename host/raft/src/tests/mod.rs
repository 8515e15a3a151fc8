//! Tests that need the crate's internals, including openraft's storage test suite.

mod cluster;
mod corruption;
mod damage;
mod disks;
mod incarnations;
mod install;
mod membership;
mod migration;
mod mock_network;
mod partitions;
mod quarantine;
mod recovery;
mod restore;

use crate::consensus::member_state::NodeState;
use crate::consensus::state_machine::StateMachine;
use crate::schema::records::AppliedRecord;
use crate::schema::tables::{ROWS, meta, row_key};
use crate::state::change_feed::{ChangeFeed, ChangePublisher};
use crate::state::recovery::recover;
use crate::storage::db::{Db, get_meta};
use crate::storage::log_store::LogStore;
use crate::types::{Entry, LeaderId, LogId, TypeConfig};
use crate::{ProposeError, RaftOptions, RaftRole, Store};
use futures_util::FutureExt;
use muster_core::persist::{Command, HealthTransition, RowKey};
use muster_core::{Instance, ServiceKey};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{EntryPayload, RaftLogReader, StorageError};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot};

/// Returns a feed without a reader.
fn unread_feed() -> ChangeFeed {
    mpsc::channel(1).0.into()
}

struct TempStoreBuilder;

impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for TempStoreBuilder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError<TypeConfig>> {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let db = Db::open(&directory.path().join("muster.redb"), Some(1)).expect("a new file opens");
        let db = Arc::new(db.0);
        // The suite's entries hold no commands, so nothing is ever sent.
        let publisher = ChangePublisher::new(unread_feed(), None);
        let node_state = Arc::new(NodeState::new(&directory.path().join("muster.redb"), true));
        let (state_machine, _) = StateMachine::new(db.clone(), publisher, node_state);
        Ok((directory, LogStore::new(db), state_machine))
    }
}

#[tokio::test]
async fn openraft_storage_suite_passes() {
    Box::pin(Suite::test_all(TempStoreBuilder)).await.unwrap();
}

#[tokio::test]
async fn entry_is_replicated_while_it_is_synced_and_applied_only_afterwards() {
    let directory = tempfile::tempdir().unwrap();
    let db = Arc::new(Db::open(&directory.path().join("muster.redb"), Some(1)).unwrap().0);
    let mut log = LogStore::new(db.clone());
    let ((has_begun, begun), (resume, resumed)) = (oneshot::channel(), oneshot::channel());
    let stalled = tokio::task::spawn_blocking(move || {
        db.write(redb::Durability::None, |_| {
            has_begun.send(()).unwrap();
            Ok(resumed.blocking_recv())
        })
    });
    begun.await.unwrap();
    let entry =
        Entry { log_id: LogId::new(LeaderId { term: 1, node_id: 1 }, 0), payload: EntryPayload::Blank };
    log.append([entry], IOFlushed::noop()).await.unwrap();
    assert_eq!(log.limited_get_log_entries(0, 1).await.unwrap().len(), 1);
    assert!(log.try_get_log_entries(0..1).now_or_never().is_none());
    resume.send(()).unwrap();
    assert_eq!(log.try_get_log_entries(0..1).await.unwrap().len(), 1);
    stalled.await.unwrap().unwrap().unwrap();
}

#[tokio::test]
async fn unreadable_row_stops_the_store_with_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let options = RaftOptions { path: directory.path().join("muster.redb"), ..RaftOptions::default() };
    let (committed, _receiver) = mpsc::channel(10);
    let (store, _) = Store::open(options, committed).await.unwrap();
    let service = ServiceKey::new("", "", "orders");
    let key = row_key(&RowKey::Instance(service.clone(), "10.0.0.1:1".into()));
    let db = store.db_for_tests();
    db.write(redb::Durability::None, |txn| {
        txn.open_table(ROWS)?.insert(key.as_slice(), &br#"{"nonsense":1}"#[..])?;
        Ok(())
    })
    .unwrap();
    let transition = HealthTransition {
        service: service.clone(),
        address: "10.0.0.1:1".into(),
        healthy: false,
        failed: Default::default(),
    };
    let response = store.propose(Command::SetHealth { transitions: vec![transition] }).await;
    let failure = tokio::time::timeout(Duration::from_secs(60), store.failed()).await.unwrap();
    assert!(failure.reason.contains("row Instance(public#DEFAULT_GROUP@@orders"), "{failure}");
    assert!(matches!(response, Err(ProposeError::Storage { .. })), "{response:?}");
    let later = store.propose(Command::DeleteService { service }).await;
    assert!(matches!(later, Err(ProposeError::Storage { .. })), "{later:?}");
    assert_eq!(store.status().role, RaftRole::Stopped);
    store.shutdown().await.unwrap();
}

#[tokio::test]
async fn rows_lost_in_a_crash_are_replayed_from_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let (committed, mut changes) = mpsc::channel(10);
    let options = RaftOptions { path: path.clone(), ..RaftOptions::default() };
    let (store, _) = Store::open(options, committed).await.unwrap();
    let instance = Instance { ephemeral: false, ..Instance::new("10.0.0.1", 1) };
    let service = ServiceKey::new("", "", "orders");
    store.propose(Command::RegisterInstance { service, instance }).await.unwrap();
    let acknowledged = changes.recv().await.unwrap();
    let killed = directory.path().join("killed.redb");
    std::fs::copy(&path, &killed).unwrap();
    store.shutdown().await.unwrap();

    let db = Arc::new(Db::open(&killed, Some(1)).unwrap().0);
    let applied = || db.read(|txn| get_meta::<AppliedRecord>(txn, meta::APPLIED)).unwrap().unwrap();
    assert!(applied().last.unwrap().index < acknowledged.index, "this test needs rows that lag");
    assert_eq!(recover(&db, 1, &unread_feed()).unwrap().all().await.unwrap(), acknowledged.changes);
    assert_eq!(applied().last.unwrap().index, acknowledged.index);
}
