//! Seeded simulation: data directories are copied, rolled back, wiped and started twice during writes,
//! restarts and partitions. No acknowledged write may be lost.
//!
//! Each protection is also disabled once, to show that the simulation detects it.
#![allow(clippy::disallowed_methods, reason = "tests spawn their own tasks")]

use super::mock_network::{ConnectTask, IdentityCheck, Slot, TestNetwork, TestTransport};
use crate::{CommittedChanges, JoinState, RaftOptions, RaftRole, Store};
use muster_core::persist::{Command, Row, RowChange, RowKey};
use muster_core::{Instance, ServiceKey};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

const SLOTS: [Slot; 3] = [1, 2, 3];
/// The slot at which a copy runs next to its original.
const COPY_SLOT: Slot = 9;
const TIMEOUT: Duration = Duration::from_secs(60);
/// For runs that are expected to fail, which wait for the whole time. A healthy group recovers in a few seconds.
const UNPROTECTED_TIMEOUT: Duration = Duration::from_secs(15);

fn address(slot: Slot) -> String {
    format!("127.0.0.{slot}:7848")
}

fn service() -> ServiceKey {
    ServiceKey::new("", "", "kept")
}

/// A store and the instances that its naming loop would have.
struct RunningNode {
    store: Store,
    rows: Arc<Mutex<BTreeSet<RowKey>>>,
    consumer: JoinHandle<()>,
}

impl RunningNode {
    async fn start(net: &TestNetwork, slot: Slot, path: &Path) -> Self {
        let options = RaftOptions {
            path: path.to_owned(),
            node_id: None,
            address: address(slot),
            bootstrap: false,
            snapshot_after: 40,
            keep_entries: 5,
            propose_timeout: Duration::from_secs(6),
            ..RaftOptions::default()
        };
        let (sender, committed) = mpsc::channel(1_000);
        let transport = Arc::new(TestTransport(net.clone(), slot));
        let (store, initial) = Store::open_with_transport(Some(transport), options, sender).await.unwrap();
        let rows = Arc::new(Mutex::new(BTreeSet::new()));
        apply_changes(&rows, initial.all().await.unwrap());
        let consumer = tokio::spawn(consume_changes(rows.clone(), committed));
        net.add_store(slot, &store);
        // Give the others time to connect.
        sleep(Duration::from_millis(60)).await;
        store.finish_introduction().await.unwrap();
        Self { store, rows, consumer }
    }

    async fn stop(self, net: &TestNetwork, slot: Slot) {
        self.store.begin_disconnect();
        net.remove_store(slot);
        // A partitioned member may abandon unacknowledged writes.
        let _ = self.store.shutdown().await;
        self.consumer.abort();
    }
}

fn apply_changes(rows: &Mutex<BTreeSet<RowKey>>, changes: Vec<RowChange>) {
    let mut rows = rows.lock().unwrap();
    for RowChange { key, row } in changes {
        match row {
            Some(Row::Instance(_)) => drop(rows.insert(key)),
            Some(_) => {}
            None => drop(rows.remove(&key)),
        }
    }
}

async fn consume_changes(
    rows: Arc<Mutex<BTreeSet<RowKey>>>,
    mut committed: mpsc::Receiver<CommittedChanges>,
) {
    while let Some(CommittedChanges { changes, .. }) = committed.recv().await {
        apply_changes(&rows, changes);
    }
}

type Stores = Arc<Mutex<BTreeMap<Slot, Store>>>;

/// Adds joining members, as the leader's hub does.
async fn admit(stores: Stores, net: TestNetwork, replaces_member: bool) {
    loop {
        sleep(Duration::from_millis(50)).await;
        let running = stores.lock().unwrap().clone();
        let leader = running.values().find(|store| store.status().role == RaftRole::Leader);
        let Some(leader) = leader else { continue };
        let members = leader.status().members;
        for (slot, store) in &running {
            let (id, address) = (store.node_id(), address(*slot));
            let is_voter =
                members.iter().any(|member| member.id == id && member.voter && member.address == address);
            let has_unique_address =
                members.iter().all(|member| member.id == id || member.address != address);
            if *slot == COPY_SLOT || (is_voter && has_unique_address) || !net.is_linked(leader, id) {
                continue;
            }
            // As in earlier releases: a second voter at the same address.
            let address = if replaces_member { address } else { format!("{address}/{id}") };
            if timeout(Duration::from_secs(10), leader.add_member(id, &address)).await.is_ok() {
                break;
            }
        }
    }
}

/// Registers instances in a loop on random members, and records the acknowledged ones.
async fn write(stores: Stores, next: Arc<AtomicU16>, acknowledged: Arc<Mutex<BTreeSet<RowKey>>>, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    loop {
        let candidates: Vec<Store> = stores.lock().unwrap().values().cloned().collect();
        let Some(store) = candidates.choose(&mut random) else {
            sleep(Duration::from_millis(10)).await;
            continue;
        };
        let port = next.fetch_add(1, Ordering::Relaxed);
        let instance = Instance { ephemeral: false, ..Instance::new("127.0.0.1", port) };
        if store.propose(Command::RegisterInstance { service: service(), instance }).await.is_ok() {
            let key = RowKey::Instance(service(), format!("127.0.0.1:{port}"));
            acknowledged.lock().unwrap().insert(key);
        }
        sleep(Duration::from_millis(3)).await;
    }
}

/// Why a run has failed. A slow machine can cause only `Timeout`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// A member has applied all entries, and lacks acknowledged writes.
    LostWrites,
    /// A member lacks entries that it has acknowledged to the leader.
    RevertedLog,
    /// A peer has replaced its link to a running member by one to a copy.
    AcceptedCopy,
    /// At least half of the voters no longer exist.
    LostQuorum,
    Timeout,
}

#[derive(Debug, thiserror::Error)]
#[error("{cause:?}: {details}")]
struct Failure {
    cause: Cause,
    details: String,
}

struct Simulation {
    directory: tempfile::TempDir,
    net: TestNetwork,
    _connecting: ConnectTask,
    running: BTreeMap<Slot, RunningNode>,
    /// The same stores, shared with the writer and admission tasks.
    stores: Stores,
    paths: BTreeMap<Slot, PathBuf>,
    file_count: u32,
    acknowledged: Arc<Mutex<BTreeSet<RowKey>>>,
    tasks: Vec<JoinHandle<()>>,
    log: Vec<String>,
    has_accepted_copy: bool,
    /// Time that the members have to recover from a fault.
    timeout: Duration,
}

impl Simulation {
    async fn start(seed: u64, identity_check: IdentityCheck, replaces_member: bool) -> Result<Self, Failure> {
        let net = TestNetwork::default();
        net.set_identity_check(identity_check);
        let is_protected = identity_check == IdentityCheck::Enabled && replaces_member;
        let mut simulation = Self {
            directory: tempfile::tempdir().unwrap(),
            _connecting: net.connect(),
            net,
            running: BTreeMap::new(),
            stores: Stores::default(),
            paths: BTreeMap::new(),
            file_count: 0,
            acknowledged: Arc::default(),
            tasks: Vec::new(),
            log: Vec::new(),
            has_accepted_copy: false,
            timeout: if is_protected { TIMEOUT } else { UNPROTECTED_TIMEOUT },
        };
        for slot in SLOTS {
            let path = simulation.new_path();
            simulation.paths.insert(slot, path);
            simulation.start_node(slot).await;
        }
        let ids = simulation.running.iter().map(|(slot, running)| (running.store.node_id(), address(*slot)));
        simulation.running[&1].store.bootstrap(ids.collect()).await.unwrap();
        simulation.wait_until_caught_up().await?;
        let next = Arc::new(AtomicU16::new(1));
        for writer in 0..3 {
            let (stores, acknowledged) = (simulation.stores.clone(), simulation.acknowledged.clone());
            simulation.tasks.push(tokio::spawn(write(stores, next.clone(), acknowledged, seed + writer)));
        }
        simulation.tasks.push(tokio::spawn(admit(
            simulation.stores.clone(),
            simulation.net.clone(),
            replaces_member,
        )));
        Ok(simulation)
    }

    fn new_path(&mut self) -> PathBuf {
        self.file_count += 1;
        self.directory.path().join(format!("{}.redb", self.file_count))
    }

    async fn start_node(&mut self, slot: Slot) {
        let running = RunningNode::start(&self.net, slot, &self.paths[&slot]).await;
        self.stores.lock().unwrap().insert(slot, running.store.clone());
        self.running.insert(slot, running);
    }

    async fn stop_node(&mut self, slot: Slot) {
        self.stores.lock().unwrap().remove(&slot);
        if let Some(running) = self.running.remove(&slot) {
            running.stop(&self.net, slot).await;
        }
    }

    /// Restarts rejected members with an empty directory, as an operator would.
    async fn wipe_rejected(&mut self) {
        for slot in SLOTS {
            let join_state = self.running[&slot].store.join_state().borrow().clone();
            if let JoinState::Refused(rejection) = join_state {
                self.log.push(format!("{slot} is refused ({rejection}) and started empty"));
                self.stop_node(slot).await;
                let path = self.new_path();
                self.paths.insert(slot, path);
                self.start_node(slot).await;
            }
        }
    }

    /// Waits until all members participate and are connected, so that only one directory is faulty at a time.
    /// A member may learn of its rejection late.
    async fn wait_until_caught_up(&mut self) -> Result<(), Failure> {
        let deadline = Instant::now() + self.timeout;
        let last_log = self.running.values().filter_map(|running| running.store.status().last_log).max();
        loop {
            let is_caught_up = |running: &RunningNode| {
                *running.store.join_state().borrow() == JoinState::CaughtUp
                    && running.store.status().last_applied >= last_log
            };
            let is_connected = self.running.len() == SLOTS.len() && self.net.is_fully_connected();
            if is_connected && self.running.values().all(is_caught_up) {
                return Ok(());
            }
            if Instant::now() > deadline {
                let join_states: Vec<_> = self
                    .running
                    .iter()
                    .map(|(slot, running)| {
                        (slot, running.store.join_state().borrow().clone(), running.store.status())
                    })
                    .collect();
                let cause = self.cause_of_standstill().await;
                return Err(self.failure(cause, &format!("not all members caught up: {join_states:?}")));
            }
            self.wipe_rejected().await;
            sleep(Duration::from_millis(50)).await;
        }
    }

    fn failure(&self, cause: Cause, symptom: &str) -> Failure {
        Failure { cause, details: format!("{symptom}\n{}", self.log.join("\n")) }
    }

    /// Looks for a state from which the group cannot recover, however long it has.
    async fn cause_of_standstill(&self) -> Cause {
        let stores: BTreeMap<u64, &Store> =
            self.running.values().map(|running| (running.store.node_id(), &running.store)).collect();
        for store in stores.values() {
            let status = store.status();
            let voters: Vec<_> = status.members.iter().filter(|member| member.voter).collect();
            let gone = voters.iter().filter(|voter| !stores.contains_key(&voter.id)).count();
            if gone > 0 && gone * 2 >= voters.len() {
                return Cause::LostQuorum;
            }
            for (id, lag) in store.progress().await.lag {
                let acknowledged = status.last_log.unwrap_or(0).saturating_sub(lag);
                if stores.get(&id).is_some_and(|member| member.status().last_log.unwrap_or(0) < acknowledged)
                {
                    return Cause::RevertedLog;
                }
            }
        }
        if self.has_accepted_copy { Cause::AcceptedCopy } else { Cause::Timeout }
    }

    /// Copies the file of a running member. Holds its write lock, since a copy that spans commits is torn.
    async fn copy(&mut self, slot: Slot) -> PathBuf {
        let (from, to) = (self.paths[&slot].clone(), self.new_path());
        let db = self.running[&slot].store.0.context.db.clone();
        let copied = tokio::task::spawn_blocking(move || {
            db.write_file(redb::Durability::None, |_| {
                std::fs::copy(&from, &to).unwrap();
                Ok(to)
            })
        });
        copied.await.unwrap().unwrap()
    }

    async fn inject_fault(&mut self, random: &mut StdRng) {
        let slot = *SLOTS.choose(random).unwrap();
        let other = SLOTS[(usize::try_from(slot).unwrap()) % SLOTS.len()];
        let pause = Duration::from_millis(random.random_range(50..500));
        let fault = random.random_range(0..6);
        self.log.push(format!("{fault} at {slot}, with {other}, for {pause:?}"));
        match fault {
            // A disk is replaced.
            0 => {
                self.stop_node(slot).await;
                let path = self.new_path();
                self.paths.insert(slot, path);
                self.start_node(slot).await;
            }
            // A directory is rolled back, and another member restarts.
            1 => {
                let copy = self.copy(slot).await;
                sleep(pause).await;
                self.stop_node(slot).await;
                if random.random() {
                    // The original runs once more before the rollback.
                    self.start_node(slot).await;
                    sleep(pause).await;
                    self.stop_node(slot).await;
                }
                self.paths.insert(slot, copy);
                self.start_node(slot).await;
                self.stop_node(other).await;
                sleep(pause).await;
                self.start_node(other).await;
            }
            // A copy is started next to its original.
            2 => {
                let copy = self.copy(slot).await;
                sleep(pause).await;
                let copied = RunningNode::start(&self.net, COPY_SLOT, &copy).await;
                sleep(pause * 2).await;
                self.has_accepted_copy |=
                    self.net.is_linked(&copied.store, self.running[&other].store.node_id());
                copied.stop(&self.net, COPY_SLOT).await;
            }
            // A crash: restart from the current disk contents.
            3 => {
                let copy = self.copy(slot).await;
                self.stop_node(slot).await;
                self.paths.insert(slot, copy);
                self.start_node(slot).await;
            }
            4 => {
                self.net.partition(slot);
                sleep(pause * 2).await;
                self.net.heal(slot);
            }
            _ => {
                self.stop_node(slot).await;
                sleep(pause).await;
                self.start_node(slot).await;
            }
        }
    }

    /// Stops the writers, and waits until every member has all acknowledged writes.
    async fn verify_writes(&mut self) -> Result<(), Failure> {
        for task in self.tasks.drain(..) {
            task.abort();
        }
        let expected = self.acknowledged.lock().unwrap().clone();
        let deadline = Instant::now() + self.timeout;
        loop {
            let rows_of = |running: &RunningNode| running.rows.lock().unwrap().clone();
            let missing = self
                .running
                .values()
                .flat_map(|running| &expected - &rows_of(running))
                .collect::<BTreeSet<_>>();
            if missing.is_empty() {
                return Ok(());
            }
            if Instant::now() > deadline {
                let applied: BTreeSet<_> =
                    self.running.values().map(|running| running.store.status().last_applied).collect();
                let cause =
                    if applied.len() == 1 { Cause::LostWrites } else { self.cause_of_standstill().await };
                return Err(self.failure(cause, &format!("missing {missing:?}")));
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Runs one seed. Returns the number of writes.
async fn run(
    seed: u64,
    steps: usize,
    identity_check: IdentityCheck,
    replaces_member: bool,
) -> Result<usize, Failure> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut simulation = Simulation::start(seed, identity_check, replaces_member).await?;
    for _ in 0..steps {
        simulation.inject_fault(&mut random).await;
        simulation.wait_until_caught_up().await?;
    }
    simulation.verify_writes().await?;
    let written = simulation.acknowledged.lock().unwrap().len();
    for slot in SLOTS {
        simulation.stop_node(slot).await;
    }
    Ok(written)
}

/// Faults per run.
const STEPS: usize = 6;

/// Returns the seeds to run: 6, or `SEEDS` at compile time.
fn seeds() -> Vec<u64> {
    let count = option_env!("SEEDS").and_then(|seeds| seeds.parse().ok()).unwrap_or(6);
    (0..count).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_directory_faults_lose_no_acknowledged_write() {
    let runs: Vec<_> = seeds()
        .into_iter()
        .map(|seed| (seed, tokio::spawn(run(seed, STEPS, IdentityCheck::Enabled, true))))
        .collect();
    for (seed, run) in runs {
        let result = run.await.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        let written = result.unwrap_or_else(|reason| panic!("seed {seed}: {reason}"));
        assert!(written > STEPS, "seed {seed} wrote {written}");
    }
}

/// Asserts that a seed fails for one of these causes.
async fn assert_detects(causes: &[Cause], identity_check: IdentityCheck, replaces_member: bool) {
    let mut runs: JoinSet<_> = (0..8).map(|seed| run(seed, STEPS, identity_check, replaces_member)).collect();
    let mut others = Vec::new();
    while let Some(result) = runs.join_next().await {
        match result {
            Ok(Err(failure)) if causes.contains(&failure.cause) => return,
            other => others.push(other),
        }
    }
    panic!("no seed failed with {causes:?}: {others:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simulation_detects_disabled_identity_checks() {
    let causes = [Cause::AcceptedCopy, Cause::RevertedLog, Cause::LostWrites];
    assert_detects(&causes, IdentityCheck::Disabled, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_voter_at_the_same_address_is_detected() {
    assert_detects(&[Cause::LostQuorum], IdentityCheck::Enabled, false).await;
}
