//! Quarantine of unknown commands in the log.

use super::cluster::{Member, MemoryNetwork, write};
use crate::state::quarantine::{self, MAX_COMMAND_BYTES, MAX_QUARANTINED, QuarantinedCommand};
use crate::state::recovery::recover;
use crate::storage::db::Db;
use crate::types::{CommandBatch, EncodedCommand};
use crate::{CommittedChanges, ProposeError, RaftOptions, RaftRole, Store};
use muster_core::persist::{Command, MemoryRows, Reply};
use muster_core::{Instance, ServiceKey};
use redb::Durability;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::mpsc;

fn register(port: u16) -> Command {
    let instance = Instance { ephemeral: false, ..Instance::new("10.0.0.1", port) };
    Command::RegisterInstance { service: ServiceKey::new("", "", "orders"), instance }
}

fn encoded(command: &str) -> EncodedCommand {
    serde_json::from_str(command).unwrap()
}

fn unknown() -> EncodedCommand {
    encoded(r#"{"Rename":{"to":"invoices"}}"#)
}

async fn open(path: &Path) -> (Store, usize, mpsc::Receiver<CommittedChanges>) {
    let options = RaftOptions { path: path.to_owned(), ..RaftOptions::default() };
    let (committed, changes) = mpsc::channel(2_000);
    let (store, rows) = Store::open(options, committed).await.unwrap();
    (store, rows.all().await.unwrap().len(), changes)
}

#[tokio::test]
async fn unknown_command_is_skipped_and_others_are_applied() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let (store, _, mut changes) = open(&path).await;
    store.propose(register(1)).await.unwrap();
    let known = |port| EncodedCommand::new(&register(port)).unwrap();
    let batch = CommandBatch { commands: vec![known(2), unknown(), known(3)] };
    let written = store.0.engine.load().raft.client_write(batch).await.unwrap();
    let index = written.log_id.index;
    let replies = written.data.replies;
    assert_eq!((&replies[0], &replies[2]), (&Ok(Reply::Done), &Ok(Reply::Done)));
    assert!(replies[1].as_ref().is_err_and(|reason| reason.contains("Rename")), "{replies:?}");
    store.propose(register(4)).await.unwrap();

    let mut changed = Vec::new();
    while let Ok(committed) = changes.try_recv() {
        changed.push(committed.changes.len());
    }
    assert_eq!(changed, [1, 2, 1]);
    assert_eq!((store.quarantined(), store.status().role), (1, RaftRole::Leader));
    let stored = store.quarantine().await.unwrap();
    assert_eq!((stored.len(), stored[0].index, stored[0].number), (1, index, 1));
    assert_eq!(stored[0].command, unknown().text());
    store.snapshot_now().await.unwrap();
    store.shutdown().await.unwrap();

    for _ in 0..2 {
        let (store, rows, _changes) = open(&path).await;
        assert_eq!((rows, store.quarantined()), (4, 1));
        assert_eq!(store.quarantine().await.unwrap(), stored);
        store.shutdown().await.unwrap();
    }
    let (store, _, _changes) = open(&path).await;
    assert_eq!(store.clear_quarantine().await, Ok(1));
    assert_eq!((store.quarantined(), store.quarantine().await.unwrap().len()), (0, 0));
    store.shutdown().await.unwrap();
    let (store, rows, _changes) = open(&path).await;
    assert_eq!((rows, store.quarantined()), (4, 0));
    store.shutdown().await.unwrap();
}

#[tokio::test]
async fn proposer_receives_quarantine_error() {
    let directory = tempfile::tempdir().unwrap();
    let (store, _, _changes) = open(&directory.path().join("muster.redb")).await;
    let response = store.write_local(unknown()).await.unwrap_err();
    let ProposeError::Quarantined { index, reason } = &response else { panic!("{response}") };
    assert_eq!(Some(*index), store.status().last_log);
    assert!(reason.contains("Rename") && response.to_string().contains("quarantine"), "{response}");
    store.shutdown().await.unwrap();
}

#[tokio::test]
async fn replay_after_a_crash_quarantines_a_command_once() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let (store, _, _changes) = open(&path).await;
    store.write_local(unknown()).await.unwrap_err();
    let killed = directory.path().join("killed.redb");
    std::fs::copy(&path, &killed).unwrap();
    store.shutdown().await.unwrap();
    let db = Arc::new(Db::open(&killed, Some(1)).unwrap().0);
    assert_eq!(db.count_quarantined().unwrap(), 0, "this test needs rows that lag");
    for _ in 0..2 {
        recover(&db, 1, &super::unread_feed()).unwrap();
        assert_eq!(db.count_quarantined().unwrap(), 1);
    }
}

#[tokio::test]
async fn quarantine_is_bounded_and_counts_overflow() {
    let directory = tempfile::tempdir().unwrap();
    let (store, _, _changes) = open(&directory.path().join("muster.redb")).await;
    let oversized = encoded(&format!(r#"{{"Rename":"{}"}}"#, "é".repeat(MAX_COMMAND_BYTES)));
    store
        .0
        .engine
        .load()
        .raft
        .client_write(CommandBatch { commands: vec![oversized.clone()] })
        .await
        .unwrap();
    let stored = store.quarantine().await.unwrap();
    assert_eq!(stored[0].bytes, oversized.size() as u64);
    assert!(
        (MAX_COMMAND_BYTES - 4..=MAX_COMMAND_BYTES).contains(&stored[0].command.len()),
        "{}",
        stored[0].command.len()
    );
    for _ in 0..3 {
        store
            .0
            .engine
            .load()
            .raft
            .client_write(CommandBatch { commands: vec![unknown(); 400] })
            .await
            .unwrap();
    }
    assert_eq!(store.quarantined(), 1_201);
    assert_eq!(store.quarantine().await.unwrap().len() as u64, MAX_QUARANTINED);
    assert_eq!(store.propose(register(1)).await, Ok(Reply::Done));
    store.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_quarantine_identically_and_a_snapshot_repairs_divergence() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let mut first = Member::start(&network, directory.path(), 1).await;
    let mut second = Member::start(&network, directory.path(), 2).await;
    let mut third = Member::start(&network, directory.path(), 3).await;
    for id in [2, 3] {
        first.store.add_member(id, &format!("10.0.0.{id}:7848")).await.unwrap();
    }
    write(&first.store, &mut model, "before").await;
    // A leader rejects unknown commands before they reach the log.
    let follower = if first.store.remote_leader().is_some() { &first } else { &second };
    let rejected = follower.store.write_via_leader(&unknown()).await;
    assert!(matches!(rejected, Err(ProposeError::Unstorable { .. })), "{rejected:?}");
    assert_eq!(follower.store.quarantined(), 0);

    let leader = if first.store.remote_leader().is_some() { &second } else { &first };
    leader.store.write_local(unknown()).await.unwrap_err();
    write(&first.store, &mut model, "after").await;
    for member in [&mut first, &mut second, &mut third] {
        member.wait_for_rows(&model).await;
        assert_eq!(member.store.quarantine().await.unwrap().len(), 1);
    }

    // Simulate that only the third member did not know the command.
    third.stop(&network).await;
    write(&first.store, &mut model, "without the third").await;
    for member in [&first, &second] {
        member.store.snapshot_now().await.unwrap();
    }
    let mut third = Member::start(&network, directory.path(), 3).await;
    assert_eq!(third.store.quarantined(), 1);
    third.wait_for_rows(&model).await;
    assert_eq!(third.store.quarantined(), 0);
    for member in [first, second, third] {
        member.stop(&network).await;
    }
}

#[test]
fn snapshot_clears_only_covered_commands() {
    let directory = tempfile::tempdir().unwrap();
    let db = Db::open(&directory.path().join("muster.redb"), Some(1)).unwrap().0;
    let record = |index| QuarantinedCommand::new(index, 0, &unknown(), "unknown".into());
    let records: Vec<_> = [3, 7, 9].map(record).into();
    db.write(Durability::None, |txn| quarantine::put(txn, &records)).unwrap();
    db.write(Durability::None, |txn| quarantine::remove_up_to(txn, 7)).unwrap();
    assert_eq!(db.read(quarantine::all).unwrap(), records[2..]);
    assert_eq!(db.count_quarantined().unwrap(), 1);
}
