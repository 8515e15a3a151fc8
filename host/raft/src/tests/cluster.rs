//! Cluster tests on an in-memory network.
#![allow(clippy::disallowed_methods, reason = "a sleeping thread simulates a disk stall")]

use super::mock_network::{ConnectTask, TestNetwork, TestTransport};
use crate::{CommittedChanges, ProposeError, RaftOptions, RaftRole, Store};
use muster_core::cluster::fitness::{Defect, Fitness};
use muster_core::persist::{Command, MemoryRows, Row, RowChange, RowKey};
use muster_core::{Instance, ServiceKey};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

pub(super) struct MemoryNetwork {
    pub(super) net: TestNetwork,
    _connecting: ConnectTask,
}

impl Default for MemoryNetwork {
    fn default() -> Self {
        let net = TestNetwork::default();
        Self { _connecting: net.connect(), net }
    }
}

/// A store and the rows as its naming loop would have them.
pub(super) struct Member {
    id: u64,
    pub(super) store: Store,
    rows: BTreeMap<RowKey, Row>,
    committed: mpsc::Receiver<CommittedChanges>,
    last_index: u64,
}

impl Member {
    pub(super) async fn start(network: &MemoryNetwork, directory: &Path, id: u64) -> Self {
        Self::start_with(network, directory, id, RaftOptions::default(), 1_000).await
    }

    /// Starts a member that stops applying entries once `capacity` changes are unread.
    async fn start_with(
        network: &MemoryNetwork,
        directory: &Path,
        id: u64,
        options: RaftOptions,
        capacity: usize,
    ) -> Self {
        let options = RaftOptions {
            path: directory.join(format!("{id}.redb")),
            node_id: Some(id),
            address: format!("10.0.0.{id}:7848"),
            bootstrap: id == 1,
            snapshot_after: 20,
            keep_entries: 3,
            ..options
        };
        let (sender, committed) = mpsc::channel(capacity);
        let transport = Arc::new(TestTransport(network.net.clone(), id));
        let (store, initial) = Store::open_with_transport(Some(transport), options, sender).await.unwrap();
        network.net.add_store(id, &store);
        store.finish_introduction().await.unwrap();
        let initial = initial.all().await.unwrap();
        let rows = initial.into_iter().filter_map(|change| Some((change.key, change.row?))).collect();
        Self { id, store, rows, committed, last_index: 0 }
    }

    pub(super) async fn stop(self, network: &MemoryNetwork) {
        network.net.remove_store(self.id);
        self.store.shutdown().await.unwrap();
    }

    /// Asserts that the rows equal `expected` after applying the pending changes.
    pub(super) fn assert_rows(&mut self, expected: &MemoryRows) {
        self.drain_changes();
        assert_eq!(self.rows, expected.0);
    }

    /// Applies the changes that are already in the channel.
    fn drain_changes(&mut self) {
        while let Ok(committed) = self.committed.try_recv() {
            self.apply_changes(committed);
        }
    }

    /// Applies changes until the rows equal `expected`.
    pub(super) async fn wait_for_rows(&mut self, expected: &MemoryRows) {
        let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
        while self.rows != expected.0 {
            let next = tokio::time::timeout_at(deadline, self.committed.recv()).await;
            self.apply_changes(next.expect("the member catches up in time").expect("the channel is open"));
        }
    }

    fn apply_changes(&mut self, CommittedChanges { index, changes }: CommittedChanges) {
        assert!(index > self.last_index, "node {}: {index} after {}", self.id, self.last_index);
        self.last_index = index;
        for RowChange { key, row } in changes {
            match row {
                Some(row) => self.rows.insert(key, row),
                None => self.rows.remove(&key),
            };
        }
    }
}

/// Registers 30 instances and removes every third.
pub(super) async fn write(store: &Store, model: &mut MemoryRows, name: &str) {
    let service = ServiceKey::new("", "", name);
    for port in 0..30 {
        let instance = Instance { ephemeral: false, ..Instance::new("10.9.9.9", port) };
        let mut commands = vec![Command::RegisterInstance { service: service.clone(), instance }];
        if port % 3 == 0 {
            let address = format!("10.9.9.9:{port}");
            commands.push(Command::DeregisterInstance { service: service.clone(), address });
        }
        for command in commands {
            assert_eq!(store.propose(command.clone()).await, Ok(model.run(&command).0));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_converge_across_joins_restarts_and_leader_loss() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let mut first = Member::start(&network, directory.path(), 1).await;
    write(&first.store, &mut model, "before").await;
    first.store.snapshot_now().await.unwrap();
    assert!(first.store.status().snapshot_index.is_some());

    // The log is purged, so the new members receive a snapshot.
    let mut second = Member::start(&network, directory.path(), 2).await;
    let mut third = Member::start(&network, directory.path(), 3).await;
    for id in [2, 3] {
        first.store.add_member(id, &format!("10.0.0.{id}:7848")).await.unwrap();
    }
    second.wait_for_rows(&model).await;
    third.wait_for_rows(&model).await;
    assert_eq!([first.store.group(); 2], [second.store.group(), third.store.group()]);
    // Any member accepts writes, and has applied them when it responds.
    write(&first.store, &mut model, "together").await;
    write(&third.store, &mut model, "through another").await;
    third.assert_rows(&model);
    for member in [&mut first, &mut second, &mut third] {
        member.wait_for_rows(&model).await;
    }

    third.stop(&network).await;
    write(&first.store, &mut model, "without the third").await;
    let mut third = Member::start(&network, directory.path(), 3).await;
    third.wait_for_rows(&model).await;

    first.stop(&network).await;
    let elected = async {
        loop {
            match [&second, &third].into_iter().find(|member| {
                let status = member.store.status();
                status.leader.is_some_and(|leader| leader.id == member.id)
            }) {
                Some(leader) => return leader.store.clone(),
                None => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    let leader = tokio::time::timeout(Duration::from_secs(20), elected).await.expect("a new leader");
    write(&leader, &mut model, "without the first").await;
    second.wait_for_rows(&model).await;
    third.wait_for_rows(&model).await;
    assert_eq!(second.store.status().members.len(), 3);
    second.stop(&network).await;
    third.stop(&network).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_bootstraps_once_and_rejects_other_groups() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    // Node 1 is its own group; nodes 2 and 3 bootstrap another.
    let first = Member::start(&network, directory.path(), 1).await;
    let mut second = Member::start(&network, directory.path(), 2).await;
    let mut third = Member::start(&network, directory.path(), 3).await;
    assert_eq!((second.store.group(), third.store.group()), (None, None));
    let members = BTreeMap::from([2, 3].map(|id| (id, format!("10.0.0.{id}:7848"))));
    let group = second.store.bootstrap(members.clone()).await.unwrap();
    assert!(second.store.bootstrap(members).await.is_err());
    write(&third.store, &mut model, "of two").await;
    second.wait_for_rows(&model).await;
    assert_eq!(third.store.group(), Some(group));
    assert_ne!(first.store.group(), Some(group));

    let add_foreign = first.store.add_member(2, "10.0.0.2:7848");
    assert!(
        tokio::time::timeout(Duration::from_secs(2), add_foreign).await.is_err(),
        "a node of another group never catches up"
    );
    assert_eq!(second.store.status().members.len(), 2);
    let add_foreign = second.store.add_member(1, "10.0.0.1:7848");
    assert!(
        tokio::time::timeout(Duration::from_secs(2), add_foreign).await.is_err(),
        "the same holds in the other direction"
    );
    assert!(second.store.status().members.iter().all(|member| member.voter == (member.id != 1)));
    write(&second.store, &mut model, "still of two").await;
    third.wait_for_rows(&model).await;

    // One of two members is not a quorum, so the write fails.
    second.stop(&network).await;
    let command = Command::DeleteService { service: ServiceKey::new("", "", "of two") };
    let response = third.store.propose(command).await;
    assert!(matches!(response, Err(ProposeError::NoLeader | ProposeError::Timeout { .. })), "{response:?}");
    assert!(third.store.read_barrier().await.is_err());
    first.stop(&network).await;
    third.stop(&network).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_works_after_removing_a_member() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let mut first = Member::start(&network, directory.path(), 1).await;
    let mut second = Member::start(&network, directory.path(), 2).await;
    let third = Member::start(&network, directory.path(), 3).await;
    for id in [2, 3] {
        first.store.add_member(id, &format!("10.0.0.{id}:7848")).await.unwrap();
    }
    third.stop(&network).await;
    assert_eq!(first.store.remove_member(3, false).await, Ok(2));
    assert!(matches!(
        first.store.remove_member(3, false).await,
        Err(crate::MembershipError::Unknown { id: 3 })
    ));
    let ids: Vec<u64> = first.store.status().members.iter().map(|member| member.id).collect();
    assert_eq!(ids, [1, 2]);
    write(&second.store, &mut model, "of two").await;
    first.wait_for_rows(&model).await;
    second.store.read_barrier().await.unwrap();
    second.assert_rows(&model);
    first.stop(&network).await;
    second.stop(&network).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_quorum_fails_writes_early() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let first = Member::start(&network, directory.path(), 1).await;
    let second = Member::start(&network, directory.path(), 2).await;
    first.store.add_member(2, "10.0.0.2:7848").await.unwrap();
    write(&first.store, &mut model, "of two").await;

    network.net.partition(2);
    let leader_lost = async {
        while first.store.status().leader.is_some() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), leader_lost)
        .await
        .expect("the leader detects the quorum loss");
    let command = Command::DeleteService { service: ServiceKey::new("", "", "of two") };
    assert_eq!(first.store.propose(command).await, Err(ProposeError::NoLeader));

    network.net.heal(2);
    let leader_elected = async {
        while first.store.status().leader.is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), leader_elected)
        .await
        .expect("a leader is elected after the partition heals");
    write(&first.store, &mut model, "of two again").await;
    first.stop(&network).await;
    second.stop(&network).await;
}

/// Waits until `member` leads.
async fn wait_for_leadership(member: &Member) {
    let is_leader = async {
        while member.store.status().role != RaftRole::Leader {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), is_leader).await.expect("the member becomes leader");
}

pub(super) async fn start_three(network: &MemoryNetwork, directory: &Path) -> [Member; 3] {
    let first = Member::start(network, directory, 1).await;
    let second = Member::start(network, directory, 2).await;
    let third = Member::start(network, directory, 3).await;
    for id in [2, 3] {
        first.store.add_member(id, &format!("10.0.0.{id}:7848")).await.unwrap();
    }
    [first, second, third]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn write_of_an_ended_term_is_neither_forwarded_nor_accepted_after_reelection() {
    let directory = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::default();
    let [first, second, third] = start_three(&network, directory.path()).await;
    wait_for_leadership(&first).await;
    assert_eq!(second.store.write_barrier().await.err(), Some(ProposeError::NoLeader));
    let command = || Command::SetHealth { transitions: Vec::new() };
    let term = first.store.write_barrier().await.unwrap();
    term.propose(command()).await.unwrap();

    while first.store.status().role == RaftRole::Leader {
        first.store.transfer_leadership().await;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(term.propose(command()).await, Err(ProposeError::NoLeader));
    while first.store.write_barrier().await.is_err() {
        for other in [&second, &third] {
            other.store.transfer_leadership().await;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(term.propose(command()).await, Err(ProposeError::NoLeader));
    for member in [first, second, third] {
        member.stop(&network).await;
    }
}

/// Single-threaded, so that all writes are batched into one entry.
#[tokio::test]
async fn entries_that_a_partitioned_leader_appended_are_never_applied() {
    let directory = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::default();
    let [first, second, third] = start_three(&network, directory.path()).await;
    let registrations = |name: &str| -> Vec<Command> {
        let service = ServiceKey::new("", "", name);
        let instance = |port| Instance { ephemeral: false, ..Instance::new("127.0.0.1", port) };
        let register =
            |port| Command::RegisterInstance { service: service.clone(), instance: instance(port) };
        (1..=20).map(register).collect()
    };
    let propose_all = async |store: &Store, commands: Vec<Command>| {
        futures_util::future::try_join_all(commands.into_iter().map(|command| store.propose(command))).await
    };
    wait_for_leadership(&first).await;
    let before = first.store.status().last_log;
    network.net.partition(1);
    let appended = async {
        while first.store.status().last_log == before {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        response = propose_all(&first.store, registrations("cut off")) => panic!("completed without a quorum: {response:?}"),
        () = appended => {}
    }
    let (mut model, majority_writes) = (MemoryRows::default(), registrations("meanwhile"));
    majority_writes.iter().for_each(|command| drop(model.run(command)));
    propose_all(&second.store, majority_writes).await.unwrap();
    network.net.heal(1);
    let mut members = [first, second, third];
    for member in &mut members {
        member.wait_for_rows(&model).await;
    }
    for member in members {
        member.stop(&network).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_partitioned_during_a_write_accepts_writes_after_reelection() {
    let directory = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::default();
    let [first, second, third] = start_three(&network, directory.path()).await;
    wait_for_leadership(&first).await;
    network.net.partition(1);
    let service = ServiceKey::new("", "", "cut off");
    let instance = Instance { ephemeral: false, ..Instance::new("10.9.9.9", 1) };
    let command = Command::RegisterInstance { service, instance };
    let (response, ()) = tokio::join!(first.store.propose(command), async {
        // Enough writes that it receives a snapshot and never learns its entry's outcome.
        write(&second.store, &mut MemoryRows::default(), "meanwhile").await;
        second.store.snapshot_now().await.unwrap();
        write(&third.store, &mut MemoryRows::default(), "later").await;
        network.net.heal(1);
    });
    assert!(matches!(response, Err(ProposeError::LeaderLost | ProposeError::Timeout { .. })), "{response:?}");

    while first.store.status().role != RaftRole::Leader {
        for other in [&second, &third] {
            other.store.transfer_leadership().await;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let write_again = tokio::time::timeout(Duration::from_secs(60), async {
        write(&first.store, &mut MemoryRows::default(), "again").await;
    });
    write_again.await.expect("the reelected leader accepts writes");
    for member in [first, second, third] {
        member.stop(&network).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_to_a_frozen_leader_end_when_it_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let mut members = start_three(&network, directory.path()).await;
    for member in &members {
        member.store.read_barrier().await.unwrap();
    }
    network.net.freeze(1);
    let (second, third) = (&members[1].store, &members[2].store);
    let instance = Instance { ephemeral: false, ..Instance::new("127.0.0.1", 1) };
    let command = Command::RegisterInstance { service: ServiceKey::new("", "", "unknown"), instance };
    let responses =
        tokio::join!(second.propose(command.clone()), third.propose(command), third.read_barrier());
    assert_eq!(responses, (Err(ProposeError::LeaderLost), Err(ProposeError::LeaderLost), Ok(())));
    write(second, &mut model, "afterwards").await;
    network.net.heal(1);
    // The writes of unknown outcome were not sent again.
    for member in &mut members {
        member.wait_for_rows(&model).await;
    }
    for member in members {
        member.stop(&network).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_on_slow_link_catches_up() {
    let directory = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::default();
    let [first, second, third] = start_three(&network, directory.path()).await;
    third.stop(&network).await;
    let large_instance = |port| Instance {
        ephemeral: false,
        metadata: muster_core::Metadata::from([("long".to_owned(), "x".repeat(100_000))]),
        ..Instance::new("10.9.9.9", port)
    };
    // Entries of about 200 KB, each slower than the leader's timeout.
    for ports in (0..10).collect::<Vec<u16>>().chunks(2) {
        let service = || ServiceKey::new("", "", "long");
        let writes = ports.iter().map(|port| {
            first
                .store
                .propose(Command::RegisterInstance { service: service(), instance: large_instance(*port) })
        });
        futures_util::future::try_join_all(writes).await.unwrap();
    }
    network.net.set_latency(3, Duration::from_millis(2));
    let third = Member::start(&network, directory.path(), 3).await;
    let target_index = first.store.status().last_log;
    let caught_up = async {
        while third.store.status().last_applied < target_index {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), caught_up).await.expect("the member catches up");
    assert_eq!(first.store.status().term, third.store.status().term, "the slow link caused no election");
    for member in [first, second, third] {
        member.stop(&network).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn short_disk_stall_causes_no_election() {
    let directory = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::default();
    let members = start_three(&network, directory.path()).await;
    wait_for_leadership(&members[0]).await;
    let term = members[0].store.status().term;
    for member in &members {
        let db = member.store.0.context.db.clone();
        let stalled = tokio::task::spawn_blocking(move || {
            db.write(redb::Durability::None, |_| {
                std::thread::sleep(Duration::from_secs(1));
                Ok(())
            })
        });
        // Make sure that the stall has begun, so that Raft blocks on it.
        tokio::time::sleep(Duration::from_millis(50)).await;
        write(&members[0].store, &mut MemoryRows::default(), &format!("stalled {}", member.id)).await;
        stalled.await.unwrap().unwrap();
    }
    let terms = members.iter().map(|member| member.store.status().term);
    assert_eq!(terms.collect::<Vec<_>>(), [term; 3]);
    for member in members {
        member.stop(&network).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_whose_disk_hangs_reports_no_leader_even_if_none_replaces_it() {
    let directory = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::default();
    let [leader, follower, stopped] = start_three(&network, directory.path()).await;
    wait_for_leadership(&leader).await;
    stopped.stop(&network).await;
    let (db, store) = (leader.store.0.context.db.clone(), leader.store.clone());
    let (has_begun, begun) = tokio::sync::oneshot::channel();
    let stalled = tokio::task::spawn_blocking(move || {
        db.write(redb::Durability::None, |_| {
            has_begun.send(()).unwrap();
            std::thread::sleep(Duration::from_secs(5));
            Ok((store.status().leader, store.is_writable()))
        })
    });
    begun.await.unwrap();
    let _ = leader.store.propose(Command::DeleteService { service: ServiceKey::new("", "", "none") }).await;
    assert_eq!(stalled.await.unwrap().unwrap(), (None, Err(ProposeError::NoLeader)));
    leader.stop(&network).await;
    follower.stop(&network).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_that_cannot_apply_entries_learns_of_them_and_acknowledges_no_write() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let first = Member::start(&network, directory.path(), 1).await;
    let second = Member::start(&network, directory.path(), 2).await;
    let mut stuck = Member::start_with(&network, directory.path(), 3, RaftOptions::default(), 1).await;
    for id in [2, 3] {
        first.store.add_member(id, &format!("10.0.0.{id}:7848")).await.unwrap();
    }
    let wait_until = async |what: &str, is_met: &dyn Fn() -> bool| {
        let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
        while !is_met() {
            assert!(tokio::time::Instant::now() < deadline, "the member never {what}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let store = stuck.store.clone();
    wait_until("loads", &|| store.check_loaded().is_ok()).await;
    write(&first.store, &mut model, "unread").await;
    let committed = first.store.status().last_applied.unwrap();
    wait_until("hears of the entry", &|| store.take_peer_progress().applied >= committed).await;
    assert!(!store.take_peer_progress().is_fit, "no other member is fit");

    second.store.set_fitness(Fitness::FIT);
    wait_until("hears of a fit member", &|| store.take_peer_progress().is_fit).await;
    store.set_fitness(Fitness { defect: Some(Defect::Stale), is_withdrawn: true, ..Fitness::FIT });
    let command = Command::DeleteService { service: ServiceKey::new("", "", "none") };
    let response = store.propose(command).await;
    assert!(matches!(response, Err(ProposeError::NotApplied { .. })), "{response:?}");

    stuck.wait_for_rows(&model).await;
    for member in [first, second, stuck] {
        member.stop(&network).await;
    }
}
