//! Seeded simulation: data directories are copied, rolled back, wiped and started twice during writes,
//! restarts and partitions. No acknowledged write may be lost.
//!
//! Each protection is also disabled once, to show that the simulation detects it.
#![allow(clippy::disallowed_methods, reason = "a test has tasks of its own")]

use super::mock_network::{Connecting, Net, Place, Port, Trust};
use crate::{Committed, RaftOptions, Role, Standing, Store};
use muster_core::persist::{Change, Command, Row, RowKey};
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

const PLACES: [Place; 3] = [1, 2, 3];
/// The slot at which a copy runs next to its original.
const BESIDE: Place = 9;
const PATIENCE: Duration = Duration::from_secs(60);

fn address(place: Place) -> String {
    format!("127.0.0.{place}:7848")
}

fn service() -> ServiceKey {
    ServiceKey::new("", "", "kept")
}

/// A store and what its naming loop knows.
struct Running {
    store: Store,
    rows: Arc<Mutex<BTreeSet<RowKey>>>,
    follower: JoinHandle<()>,
}

impl Running {
    async fn start(net: &Net, place: Place, path: &Path) -> Self {
        let options = RaftOptions {
            path: path.to_owned(),
            node_id: None,
            address: address(place),
            bootstrap: false,
            snapshot_after: 40,
            keep_entries: 5,
            propose_timeout: Duration::from_secs(6),
            ..RaftOptions::default()
        };
        let (sender, committed) = mpsc::channel(1_000);
        let port = Arc::new(Port(net.clone(), place));
        let (store, initial) = Store::open_on(Some(port), options, sender).await.unwrap();
        let rows = Arc::new(Mutex::new(BTreeSet::new()));
        take(&rows, initial.all().await.unwrap());
        let follower = tokio::spawn(follow(rows.clone(), committed));
        net.enter(place, &store);
        // the others need a moment to connect
        sleep(Duration::from_millis(60)).await;
        store.introduced().await.unwrap();
        Self { store, rows, follower }
    }

    async fn stop(self, net: &Net, place: Place) {
        self.store.disconnects();
        net.leave(place);
        // A partitioned member may abandon unacknowledged writes.
        let _ = self.store.shutdown().await;
        self.follower.abort();
    }
}

fn take(rows: &Mutex<BTreeSet<RowKey>>, changes: Vec<Change>) {
    let mut rows = rows.lock().unwrap();
    for Change { key, row } in changes {
        match row {
            Some(Row::Instance(_)) => drop(rows.insert(key)),
            Some(_) => {}
            None => drop(rows.remove(&key)),
        }
    }
}

async fn follow(rows: Arc<Mutex<BTreeSet<RowKey>>>, mut committed: mpsc::Receiver<Committed>) {
    while let Some(Committed { changes, .. }) = committed.recv().await {
        take(&rows, changes);
    }
}

type Stores = Arc<Mutex<BTreeMap<Place, Store>>>;

/// Adds joining members, as the leader's hub does.
async fn admit(stores: Stores, net: Net, keeps_place: bool) {
    loop {
        sleep(Duration::from_millis(50)).await;
        let all = stores.lock().unwrap().clone();
        let leader = all.values().find(|store| store.status().role == Role::Leader);
        let Some(leader) = leader else { continue };
        let members = leader.status().members;
        for (place, store) in &all {
            let (id, address) = (store.node_id(), address(*place));
            let settled = members.iter().any(|one| one.id == id && one.voter && one.address == address);
            let alone = members.iter().all(|one| one.id == id || one.address != address);
            if *place == BESIDE || (settled && alone) || !net.is_linked(leader, id) {
                continue;
            }
            // As in earlier releases: a second voter at the same address.
            let address = if keeps_place { address } else { format!("{address}/{id}") };
            if timeout(Duration::from_secs(10), leader.admit(id, &address)).await.is_ok() {
                break;
            }
        }
    }
}

/// Registers one instance after the other, at any member, and notes which were acknowledged.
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

struct World {
    directory: tempfile::TempDir,
    net: Net,
    _connecting: Connecting,
    running: BTreeMap<Place, Running>,
    /// The same stores, shared with the writer and admission tasks.
    stores: Stores,
    paths: BTreeMap<Place, PathBuf>,
    files: u32,
    acknowledged: Arc<Mutex<BTreeSet<RowKey>>>,
    tasks: Vec<JoinHandle<()>>,
    log: Vec<String>,
}

impl World {
    async fn start(seed: u64, trust: Trust, keeps_place: bool) -> Self {
        let net = Net::default();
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
        for place in PLACES {
            let path = world.new_path();
            world.paths.insert(place, path);
            world.run(place).await;
        }
        let ids = world.running.iter().map(|(place, running)| (running.store.node_id(), address(*place)));
        world.running[&1].store.found(ids.collect()).await.unwrap();
        world.until_all_are_current().await;
        let next = Arc::new(AtomicU16::new(1));
        for writer in 0..3 {
            let (stores, acknowledged) = (world.stores.clone(), world.acknowledged.clone());
            world.tasks.push(tokio::spawn(write(stores, next.clone(), acknowledged, seed + writer)));
        }
        world.tasks.push(tokio::spawn(admit(world.stores.clone(), world.net.clone(), keeps_place)));
        world
    }

    fn new_path(&mut self) -> PathBuf {
        self.files += 1;
        self.directory.path().join(format!("{}.redb", self.files))
    }

    async fn run(&mut self, place: Place) {
        let running = Running::start(&self.net, place, &self.paths[&place]).await;
        self.stores.lock().unwrap().insert(place, running.store.clone());
        self.running.insert(place, running);
    }

    async fn halt(&mut self, place: Place) {
        self.stores.lock().unwrap().remove(&place);
        if let Some(running) = self.running.remove(&place) {
            running.stop(&self.net, place).await;
        }
    }

    /// Restarts rejected members with an empty directory, as an operator would.
    async fn obey(&mut self) {
        for place in PLACES {
            let standing = self.running[&place].store.standing().borrow().clone();
            if let Standing::Refused(refusal) = standing {
                self.log.push(format!("{place} is refused ({refusal}) and started empty"));
                self.halt(place).await;
                let path = self.new_path();
                self.paths.insert(place, path);
                self.run(place).await;
            }
        }
    }

    /// Waits until all members participate and are connected, so that only one directory is faulty at a time.
    /// A member may learn of its rejection late.
    async fn until_all_are_current(&mut self) {
        let deadline = Instant::now() + PATIENCE;
        let known = self.running.values().filter_map(|running| running.store.status().last_log).max();
        loop {
            let current = |running: &Running| {
                *running.store.standing().borrow() == Standing::Current
                    && running.store.status().last_applied >= known
            };
            let all = self.running.len() == PLACES.len() && self.net.is_whole();
            if all && self.running.values().all(current) {
                return;
            }
            if Instant::now() > deadline {
                let standings: Vec<_> = self
                    .running
                    .iter()
                    .map(|(place, running)| {
                        (place, running.store.standing().borrow().clone(), running.store.status())
                    })
                    .collect();
                panic!("not all take part again: {standings:?}\n{}", self.log.join("\n"));
            }
            self.obey().await;
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Copies the file of a member that may be running.
    fn copy(&mut self, place: Place) -> PathBuf {
        let path = self.new_path();
        std::fs::copy(&self.paths[&place], &path).unwrap();
        path
    }

    async fn step(&mut self, random: &mut StdRng) {
        let place = *PLACES.choose(random).unwrap();
        let other = PLACES[(usize::try_from(place).unwrap()) % PLACES.len()];
        let pause = Duration::from_millis(random.random_range(50..500));
        let what = random.random_range(0..6);
        self.log.push(format!("{what} at {place}, with {other}, for {pause:?}"));
        match what {
            // a disk is replaced
            0 => {
                self.halt(place).await;
                let path = self.new_path();
                self.paths.insert(place, path);
                self.run(place).await;
            }
            // A directory is rolled back, and another member restarts.
            1 => {
                let copy = self.copy(place);
                sleep(pause).await;
                self.halt(place).await;
                if random.random() {
                    // It kept running in the meantime.
                    self.run(place).await;
                    sleep(pause).await;
                    self.halt(place).await;
                }
                self.paths.insert(place, copy);
                self.run(place).await;
                self.halt(other).await;
                sleep(pause).await;
                self.run(other).await;
            }
            // A copy is started next to its original.
            2 => {
                let copy = self.copy(place);
                sleep(pause).await;
                let copied = Running::start(&self.net, BESIDE, &copy).await;
                sleep(pause * 2).await;
                copied.stop(&self.net, BESIDE).await;
            }
            // A crash: restart from the current disk contents.
            3 => {
                let copy = self.copy(place);
                self.halt(place).await;
                self.paths.insert(place, copy);
                self.run(place).await;
            }
            4 => {
                self.net.cut(place);
                sleep(pause * 2).await;
                self.net.mend(place);
            }
            _ => {
                self.halt(place).await;
                sleep(pause).await;
                self.run(place).await;
            }
        }
    }

    /// The writes that were acknowledged and are missing somewhere.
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
async fn run(seed: u64, steps: usize, trust: Trust, keeps_place: bool) -> Result<usize, String> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut world = World::start(seed, trust, keeps_place).await;
    for _ in 0..steps {
        world.step(&mut random).await;
        world.until_all_are_current().await;
    }
    let lost = world.lost().await;
    let written = world.acknowledged.lock().unwrap().len();
    for place in PLACES {
        world.halt(place).await;
    }
    if lost.is_empty() { Ok(written) } else { Err(format!("lost {lost:?}\n{}", world.log.join("\n"))) }
}

/// Faults per run.
const STEPS: usize = 6;

/// Seeds that failed once, and those that every run tries.
fn seeds() -> Vec<u64> {
    let more = option_env!("SEEDS").and_then(|seeds| seeds.parse().ok()).unwrap_or(6);
    (0..more).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_acknowledged_write_is_lost_whatever_is_done_to_one_folder_at_a_time() {
    let runs: Vec<_> =
        seeds().into_iter().map(|seed| (seed, tokio::spawn(run(seed, STEPS, Trust::Nobody, true)))).collect();
    for (seed, run) in runs {
        let ended = run.await.unwrap_or_else(|broke| Err(broke.to_string()));
        let written = ended.unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        assert!(written > STEPS, "seed {seed} wrote {written}");
    }
}

/// Returns whether any seed fails.
async fn is_found(trust: Trust, keeps_place: bool) -> bool {
    let found = Arc::new(AtomicBool::new(false));
    let runs = (0..8).map(|seed| {
        let found = found.clone();
        tokio::spawn(async move {
            let ended =
                timeout(Duration::from_secs(90), tokio::spawn(run(seed, STEPS, trust, keeps_place))).await;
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
async fn members_that_believe_every_claim_are_found() {
    assert!(is_found(Trust::Everybody, true).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_voter_at_the_same_address_is_found() {
    assert!(is_found(Trust::Nobody, false).await);
}
