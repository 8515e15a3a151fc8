//! Seeded simulation: data directories are copied, rolled back, wiped and started twice during writes,
//! restarts and partitions. No acknowledged write may be lost.
//!
//! Each protection is also disabled once, to show that the simulation detects it.
#![allow(clippy::disallowed_methods, reason = "tests spawn their own tasks")]

use super::mock_network::{Connecting, Slot, TestNetwork, TestTransport, Trust};
use crate::{CommittedChanges, JoinState, RaftOptions, RaftRole, Store};
use muster_core::persist::{Command, Row, RowChange, RowKey};
use muster_core::{Instance, ServiceKey};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

const SLOTS: [Slot; 3] = [1, 2, 3];
/// The slot at which a copy runs next to its original.
const COPY_SLOT: Slot = 9;
const TIMEOUT: Duration = Duration::from_secs(60);

fn address(slot: Slot) -> String {
    format!("127.0.0.{slot}:7848")
}

fn service() -> ServiceKey {
    ServiceKey::new("", "", "kept")
}

/// A store and the instances that its naming loop would have.
struct Running {
    store: Store,
    rows: Arc<Mutex<BTreeSet<RowKey>>>,
    follower: JoinHandle<()>,
}

impl Running {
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
        let port = Arc::new(TestTransport(net.clone(), slot));
        let (store, initial) = Store::open_with_transport(Some(port), options, sender).await.unwrap();
        let rows = Arc::new(Mutex::new(BTreeSet::new()));
        take(&rows, initial.all().await.unwrap());
        let follower = tokio::spawn(follow(rows.clone(), committed));
        net.enter(slot, &store);
        // Give the others time to connect.
        sleep(Duration::from_millis(60)).await;
        store.finish_introduction().await.unwrap();
        Self { store, rows, follower }
    }

    async fn stop(self, net: &TestNetwork, slot: Slot) {
        self.store.begin_disconnect();
        net.leave(slot);
        // A partitioned member may abandon unacknowledged writes.
        let _ = self.store.shutdown().await;
        self.follower.abort();
    }
}

fn take(rows: &Mutex<BTreeSet<RowKey>>, changes: Vec<RowChange>) {
    let mut rows = rows.lock().unwrap();
    for RowChange { key, row } in changes {
        match row {
            Some(Row::Instance(_)) => drop(rows.insert(key)),
            Some(_) => {}
            None => drop(rows.remove(&key)),
        }
    }
}

async fn follow(rows: Arc<Mutex<BTreeSet<RowKey>>>, mut committed: mpsc::Receiver<CommittedChanges>) {
    while let Some(CommittedChanges { changes, .. }) = committed.recv().await {
        take(&rows, changes);
    }
}

type Stores = Arc<Mutex<BTreeMap<Slot, Store>>>;

/// Adds joining members, as the leader's hub does.
async fn admit(stores: Stores, net: TestNetwork, replaces_member: bool) {
    loop {
        sleep(Duration::from_millis(50)).await;
        let all = stores.lock().unwrap().clone();
        let leader = all.values().find(|store| store.status().role == RaftRole::Leader);
        let Some(leader) = leader else { continue };
        let members = leader.status().members;
        for (slot, store) in &all {
            let (id, address) = (store.node_id(), address(*slot));
            let settled = members.iter().any(|one| one.id == id && one.voter && one.address == address);
            let alone = members.iter().all(|one| one.id == id || one.address != address);
            if *slot == COPY_SLOT || (settled && alone) || !net.is_linked(leader, id) {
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
        let all: Vec<Store> = stores.lock().unwrap().values().cloned().collect();
        let Some(store) = all.choose(&mut random) else {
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

struct Simulation {
    directory: tempfile::TempDir,
    net: TestNetwork,
    _connecting: Connecting,
    running: BTreeMap<Slot, Running>,
    /// The same stores, shared with the writer and admission tasks.
    stores: Stores,
    paths: BTreeMap<Slot, PathBuf>,
    files: u32,
    acknowledged: Arc<Mutex<BTreeSet<RowKey>>>,
    tasks: Vec<JoinHandle<()>>,
    log: Vec<String>,
}

impl Simulation {
    async fn start(seed: u64, trust: Trust, replaces_member: bool) -> Self {
        let net = TestNetwork::default();
        net.trust(trust);
        let mut world = Self {
            directory: tempfile::tempdir().unwrap(),
            _connecting: net.connect(),
            net,
            running: BTreeMap::new(),
            stores: Stores::default(),
            paths: BTreeMap::new(),
            files: 0,
            acknowledged: Arc::default(),
            tasks: Vec::new(),
            log: Vec::new(),
        };
        for slot in SLOTS {
            let path = world.new_path();
            world.paths.insert(slot, path);
            world.run(slot).await;
        }
        let ids = world.running.iter().map(|(slot, running)| (running.store.node_id(), address(*slot)));
        world.running[&1].store.bootstrap(ids.collect()).await.unwrap();
        world.until_all_are_current().await;
        let next = Arc::new(AtomicU16::new(1));
        for writer in 0..3 {
            let (stores, acknowledged) = (world.stores.clone(), world.acknowledged.clone());
            world.tasks.push(tokio::spawn(write(stores, next.clone(), acknowledged, seed + writer)));
        }
        world.tasks.push(tokio::spawn(admit(world.stores.clone(), world.net.clone(), replaces_member)));
        world
    }

    fn new_path(&mut self) -> PathBuf {
        self.files += 1;
        self.directory.path().join(format!("{}.redb", self.files))
    }

    async fn run(&mut self, slot: Slot) {
        let running = Running::start(&self.net, slot, &self.paths[&slot]).await;
        self.stores.lock().unwrap().insert(slot, running.store.clone());
        self.running.insert(slot, running);
    }

    async fn halt(&mut self, slot: Slot) {
        self.stores.lock().unwrap().remove(&slot);
        if let Some(running) = self.running.remove(&slot) {
            running.stop(&self.net, slot).await;
        }
    }

    /// Restarts rejected members with an empty directory, as an operator would.
    async fn wipe_rejected(&mut self) {
        for slot in SLOTS {
            let standing = self.running[&slot].store.join_state().borrow().clone();
            if let JoinState::Refused(refusal) = standing {
                self.log.push(format!("{slot} is refused ({refusal}) and started empty"));
                self.halt(slot).await;
                let path = self.new_path();
                self.paths.insert(slot, path);
                self.run(slot).await;
            }
        }
    }

    /// Waits until all members participate and are connected, so that only one directory is faulty at a time.
    /// A member may learn of its rejection late.
    async fn until_all_are_current(&mut self) {
        let deadline = Instant::now() + TIMEOUT;
        let known = self.running.values().filter_map(|running| running.store.status().last_log).max();
        loop {
            let current = |running: &Running| {
                *running.store.join_state().borrow() == JoinState::CaughtUp
                    && running.store.status().last_applied >= known
            };
            let all = self.running.len() == SLOTS.len() && self.net.is_fully_connected();
            if all && self.running.values().all(current) {
                return;
            }
            if Instant::now() > deadline {
                let standings: Vec<_> = self
                    .running
                    .iter()
                    .map(|(slot, running)| {
                        (slot, running.store.join_state().borrow().clone(), running.store.status())
                    })
                    .collect();
                panic!("not all members caught up: {standings:?}\n{}", self.log.join("\n"));
            }
            self.wipe_rejected().await;
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Copies the file of a member that may be running.
    fn copy(&mut self, slot: Slot) -> PathBuf {
        let path = self.new_path();
        std::fs::copy(&self.paths[&slot], &path).unwrap();
        path
    }

    async fn step(&mut self, random: &mut StdRng) {
        let slot = *SLOTS.choose(random).unwrap();
        let other = SLOTS[(usize::try_from(slot).unwrap()) % SLOTS.len()];
        let pause = Duration::from_millis(random.random_range(50..500));
        let what = random.random_range(0..6);
        self.log.push(format!("{what} at {slot}, with {other}, for {pause:?}"));
        match what {
            // A disk is replaced.
            0 => {
                self.halt(slot).await;
                let path = self.new_path();
                self.paths.insert(slot, path);
                self.run(slot).await;
            }
            // A directory is rolled back, and another member restarts.
            1 => {
                let copy = self.copy(slot);
                sleep(pause).await;
                self.halt(slot).await;
                if random.random() {
                    // The original runs once more before the rollback.
                    self.run(slot).await;
                    sleep(pause).await;
                    self.halt(slot).await;
                }
                self.paths.insert(slot, copy);
                self.run(slot).await;
                self.halt(other).await;
                sleep(pause).await;
                self.run(other).await;
            }
            // A copy is started next to its original.
            2 => {
                let copy = self.copy(slot);
                sleep(pause).await;
                let copied = Running::start(&self.net, COPY_SLOT, &copy).await;
                sleep(pause * 2).await;
                copied.stop(&self.net, COPY_SLOT).await;
            }
            // A crash: restart from the current disk contents.
            3 => {
                let copy = self.copy(slot);
                self.halt(slot).await;
                self.paths.insert(slot, copy);
                self.run(slot).await;
            }
            4 => {
                self.net.cut(slot);
                sleep(pause * 2).await;
                self.net.heal(slot);
            }
            _ => {
                self.halt(slot).await;
                sleep(pause).await;
                self.run(slot).await;
            }
        }
    }

    /// Returns the acknowledged writes that are missing on any member.
    async fn lost(&mut self) -> BTreeSet<RowKey> {
        for task in self.tasks.drain(..) {
            task.abort();
        }
        let wanted = self.acknowledged.lock().unwrap().clone();
        let deadline = Instant::now() + Duration::from_secs(5);
        loop {
            let here = |running: &Running| running.rows.lock().unwrap().clone();
            let missing =
                self.running.values().flat_map(|running| &wanted - &here(running)).collect::<BTreeSet<_>>();
            if missing.is_empty() || Instant::now() > deadline {
                return missing;
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Runs one seed. Returns the number of writes, or a description of the lost ones.
async fn run(seed: u64, steps: usize, trust: Trust, replaces_member: bool) -> Result<usize, String> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut world = Simulation::start(seed, trust, replaces_member).await;
    for _ in 0..steps {
        world.step(&mut random).await;
        world.until_all_are_current().await;
    }
    let lost = world.lost().await;
    let written = world.acknowledged.lock().unwrap().len();
    for slot in SLOTS {
        world.halt(slot).await;
    }
    if lost.is_empty() { Ok(written) } else { Err(format!("lost {lost:?}\n{}", world.log.join("\n"))) }
}

/// Faults per run.
const STEPS: usize = 6;

/// Returns the seeds to run: 6, or `SEEDS` at compile time.
fn seeds() -> Vec<u64> {
    let more = option_env!("SEEDS").and_then(|seeds| seeds.parse().ok()).unwrap_or(6);
    (0..more).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_directory_faults_lose_no_acknowledged_write() {
    let runs: Vec<_> =
        seeds().into_iter().map(|seed| (seed, tokio::spawn(run(seed, STEPS, Trust::Nobody, true)))).collect();
    for (seed, run) in runs {
        let ended = run.await.unwrap_or_else(|panic| Err(panic.to_string()));
        let written = ended.unwrap_or_else(|reason| panic!("seed {seed}: {reason}"));
        assert!(written > STEPS, "seed {seed} wrote {written}");
    }
}

/// Returns whether any seed fails.
async fn detects_failure(trust: Trust, replaces_member: bool) -> bool {
    let found = Arc::new(AtomicBool::new(false));
    let runs = (0..8).map(|seed| {
        let found = found.clone();
        tokio::spawn(async move {
            let ended =
                timeout(Duration::from_secs(90), tokio::spawn(run(seed, STEPS, trust, replaces_member)))
                    .await;
            if !matches!(ended, Ok(Ok(Ok(_)))) {
                found.store(true, Ordering::Relaxed);
            }
        })
    });
    for run in runs.collect::<Vec<_>>() {
        let _ = run.await;
    }
    found.load(Ordering::Relaxed)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simulation_detects_disabled_identity_checks() {
    assert!(detects_failure(Trust::Everybody, true).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_voter_at_the_same_address_is_detected() {
    assert!(detects_failure(Trust::Nobody, false).await);
}
