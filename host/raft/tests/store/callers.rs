//! Tests of the store's public API.
#![allow(clippy::disallowed_methods, reason = "a test spawns its own tasks and waits for them")]

use crate::support::{Node, model, one_of_each, options, register, service};
use muster_core::model::service::ServiceMetadata;
use muster_core::persist::{Command, Reply};
use muster_raft::{ProposeError, RaftOptions, RaftRole, Store};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

#[tokio::test]
async fn new_store_is_leader_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::open(options(&directory.path().join("muster.redb"))).await;
    let status = node.store.status();
    assert_eq!(status.role, RaftRole::Leader);
    assert_eq!(status.leader.map(|leader| (leader.id, leader.address)), Some((1, "127.0.0.1:7848".into())));
    assert_eq!(status.members.len(), 1);
    assert!(node.rows().is_empty());
    node.shutdown().await;
}

#[tokio::test]
async fn acknowledged_writes_are_published_and_durable() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let mut node = Node::open(options(&path)).await;
    for (number, command) in one_of_each().into_iter().enumerate() {
        assert_eq!(node.store.propose(command).await, Ok(Reply::Done));
        assert_eq!(*node.rows(), model(&one_of_each()[..=number]).0, "after {number}");
    }
    node.shutdown().await;
    let mut node = Node::open(options(&path)).await;
    assert_eq!(*node.rows(), model(&one_of_each()).0);
    assert_eq!(node.store.required_level(), muster_core::persist::MAX_COMMAND_LEVEL);
    node.shutdown().await;
}

#[tokio::test]
async fn rejected_commands_change_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::open(options(&directory.path().join("muster.redb"))).await;
    let create = || Command::CreateService { service: service("a"), metadata: ServiceMetadata::default() };
    assert_eq!(node.store.propose(create()).await, Ok(Reply::Done));
    assert_eq!(node.store.propose(create()).await, Ok(Reply::Exists));
    node.store.propose(register("a", "10.0.0.1", 1)).await.unwrap();
    let delete = Command::DeleteService { service: service("a") };
    assert_eq!(node.store.propose(delete).await, Ok(Reply::NotEmpty));
    assert_eq!(node.rows().len(), 2);
    node.shutdown().await;
}

#[tokio::test]
async fn unstorable_value_is_rejected_and_later_writes_succeed() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(options(&directory.path().join("muster.redb"))).await;
    let nan = Command::PatchOverlay {
        service: service("a"),
        metadata_id: "x".into(),
        enabled: None,
        weight: Some(f64::NAN),
        metadata: None,
    };
    assert!(matches!(node.store.propose(nan).await, Err(ProposeError::Unstorable { .. })));
    assert_eq!(node.store.propose(register("a", "10.0.0.1", 1)).await, Ok(Reply::Done));
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_writes_share_an_entry() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::open(options(&directory.path().join("muster.redb"))).await;
    let before = node.store.status().last_log.unwrap();
    let writes = (0..2_000u16).map(|port| {
        let store = node.store.clone();
        tokio::spawn(async move { store.propose(register("a", "10.0.0.1", port)).await })
    });
    for write in writes.collect::<Vec<_>>() {
        assert_eq!(write.await.unwrap(), Ok(Reply::Done));
    }
    let entries = node.store.status().last_log.unwrap() - before;
    assert_eq!(node.rows().len(), 2_000);
    assert!(entries < 500, "{entries} entries, and as many fsyncs, for 2000 writes");
    node.shutdown().await;
}

#[tokio::test]
async fn log_is_purged_once_a_snapshot_covers_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let small = RaftOptions { snapshot_after: 20, keep_entries: 5, ..options(&path) };
    let node = Node::open(small.clone()).await;
    let commands: Vec<_> = (0..100).map(|port| register("a", "10.0.0.1", port)).collect();
    for command in commands.clone() {
        node.store.propose(command).await.unwrap();
    }
    let compacted = async {
        while node.store.status().purged.is_none_or(|purged| purged < 50) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), compacted).await.expect("the log is compacted");
    node.store.snapshot_now().await.unwrap();
    let status = node.store.status();
    assert!(status.snapshot_index >= status.last_applied, "{status:?}");
    node.shutdown().await;
    let mut node = Node::open(small).await;
    assert_eq!(*node.rows(), model(&commands).0);
    assert!(node.store.status().snapshot_index >= Some(50));
    node.shutdown().await;
}

#[tokio::test]
async fn full_change_channel_applies_backpressure_without_loss() {
    let directory = tempfile::tempdir().unwrap();
    let options = options(&directory.path().join("muster.redb"));
    let (sender, mut committed) = mpsc::channel(1);
    let (store, _) = Store::open(options, sender).await.unwrap();
    assert_eq!(store.propose(register("a", "10.0.0.1", 1)).await, Ok(Reply::Done));
    let mut stuck = store.propose(register("a", "10.0.0.1", 2));
    let early = tokio::time::timeout(Duration::from_millis(250), &mut stuck).await;
    assert!(early.is_err(), "{early:?}");
    assert_eq!(committed.recv().await.unwrap().changes.len(), 1);
    assert_eq!(stuck.await, Ok(Reply::Done));
    assert_eq!(committed.recv().await.unwrap().changes.len(), 1);
    assert_eq!(store.propose(register("a", "10.0.0.1", 3)).await, Ok(Reply::Done));
    store.shutdown().await.unwrap();
}

#[tokio::test]
async fn write_times_out_while_the_change_channel_is_full() {
    let directory = tempfile::tempdir().unwrap();
    let options = options(&directory.path().join("muster.redb"));
    let options = RaftOptions { propose_timeout: Duration::from_millis(50), ..options };
    let (sender, _committed) = mpsc::channel(1);
    let (store, _) = Store::open(options, sender.clone()).await.unwrap();
    let only_slot = sender.try_reserve().unwrap();
    let stuck = store.propose(register("a", "10.0.0.1", 1)).await;
    assert!(matches!(stuck, Err(ProposeError::Timeout { .. })), "{stuck:?}");
    drop(only_slot);
    store.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_drains_pending_writes_and_rejects_new_ones() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    let node = Node::open(options(&path)).await;
    let started = Arc::new(tokio::sync::Semaphore::new(0));
    let writes: Vec<_> = (0..500u16)
        .map(|port| {
            let (store, started) = (node.store.clone(), started.clone());
            tokio::spawn(async move {
                started.add_permits(1);
                store.propose(register("a", "10.0.0.1", port)).await
            })
        })
        .collect();
    started.acquire_many(500).await.unwrap().forget();
    let store = node.store.clone();
    node.shutdown().await;
    let mut acknowledged = Vec::new();
    for (port, write) in (0..500u16).zip(writes) {
        match write.await.unwrap() {
            Ok(_) => acknowledged.push(register("a", "10.0.0.1", port)),
            Err(error) => assert_eq!(error, ProposeError::ShuttingDown),
        }
    }
    assert_eq!(store.propose(register("a", "10.0.0.1", 1)).await, Err(ProposeError::ShuttingDown));
    assert_eq!(store.status().role, RaftRole::Stopped);
    let mut node = Node::open(options(&path)).await;
    assert_eq!(*node.rows(), model(&acknowledged).0);
    node.shutdown().await;
}

#[tokio::test]
async fn a_node_keeps_its_id_when_its_address_changes() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("muster.redb");
    Node::open(options(&path)).await.shutdown().await;
    let moved = RaftOptions { address: "10.1.2.3:9000".into(), ..options(&path) };
    let node = Node::open(moved).await;
    assert_eq!(node.store.status().leader.unwrap().address, "10.1.2.3:9000");
    node.shutdown().await;
}

#[tokio::test]
async fn joining_node_does_not_bootstrap() {
    let directory = tempfile::tempdir().unwrap();
    let options = options(&directory.path().join("muster.redb"));
    let waiting = RaftOptions { bootstrap: false, ..options };
    let node = Node::open(waiting).await;
    assert_eq!(node.store.status().role, RaftRole::Learner);
    assert_eq!(node.store.propose(register("a", "10.0.0.1", 1)).await, Err(ProposeError::NoLeader));
    node.shutdown().await;
}
