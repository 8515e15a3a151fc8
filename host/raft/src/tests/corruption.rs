//! Seeded corruption of a cluster: bytes flip in the files of running and stopped members, disks are replaced, and backups are
//! taken and restored. One member is damaged at a time. No wrong value may be served, and no acknowledged write may be lost.
//!
//! `SEEDS=50` runs more seeds, `SEED=7` one of them. A seed fixes the order of the faults; timing and file layout still vary.

use super::damage::{self, content, content_key, marker, publish};
use super::mock_network::{ConnectTask, Slot, TestNetwork, TestTransport};
use super::restore::NoFiles;
use crate::backup::{BackupReader, BackupWriter};
use crate::storage::snapshot_files::SnapshotFiles;
use crate::{OpenError, RaftOptions, RaftRole, Store, offline};
use muster_core::persist::{Row, RowKey};
use rand::prelude::*;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

const SLOTS: [Slot; 3] = [1, 2, 3];
const DEADLINE: Duration = Duration::from_secs(120);
/// Size of the page with redb's header, which `tests/store/refused.rs` covers.
const HEADER_BYTES: usize = 4_096;

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// Damages the leader, then has a lagging follower catch up.
    RunningLeader,
    RunningMember,
    StoppedMember,
    /// Damages the leader's snapshot file, then replaces a follower's disk.
    SnapshotFile,
}

struct Cluster {
    directory: tempfile::TempDir,
    net: TestNetwork,
    _connecting: ConnectTask,
    stores: BTreeMap<Slot, Store>,
    random: StdRng,
    /// Configurations below this number have been acknowledged.
    acknowledged: u32,
    /// Number of times that a member refused its damaged file.
    findings: u32,
}

fn address(slot: Slot) -> String {
    format!("127.0.0.{slot}:7848")
}

/// Polls until `attempt` returns a value.
async fn eventually<T>(condition: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + DEADLINE;
    loop {
        if let Some(value) = attempt().await {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out waiting until {condition}");
        sleep(Duration::from_millis(20)).await;
    }
}

impl Cluster {
    async fn bootstrap(seed: u64) -> Self {
        let net = TestNetwork::default();
        let mut cluster = Self {
            directory: tempfile::tempdir().unwrap(),
            _connecting: net.connect(),
            net,
            stores: BTreeMap::new(),
            random: StdRng::seed_from_u64(seed),
            acknowledged: 0,
            findings: 0,
        };
        for slot in SLOTS {
            fs::create_dir(cluster.path(slot).parent().unwrap()).unwrap();
            cluster.start(slot).await.unwrap();
        }
        let members = cluster.stores.iter().map(|(slot, store)| (store.node_id(), address(*slot)));
        cluster.stores[&1].bootstrap(members.collect()).await.unwrap();
        cluster
    }

    fn path(&self, slot: Slot) -> PathBuf {
        self.directory.path().join(format!("{slot}/muster.redb"))
    }

    async fn start(&mut self, slot: Slot) -> Result<(), OpenError> {
        let options = RaftOptions {
            path: self.path(slot),
            node_id: None,
            address: address(slot),
            bootstrap: false,
            snapshot_after: 10,
            keep_entries: 1,
            ..RaftOptions::default()
        };
        let transport = Arc::new(TestTransport(self.net.clone(), slot));
        let (store, rows) = Store::open_with_transport(Some(transport), options, mpsc::channel(1).0).await?;
        for change in rows.all().await.unwrap() {
            if let Some(Row::Text(text)) = change.row {
                assert!(
                    (0..=self.acknowledged).any(|number| text == content(number)),
                    "wrong content was loaded"
                );
            }
        }
        self.net.add_store(slot, &store);
        store.finish_introduction().await.unwrap();
        self.stores.insert(slot, store);
        Ok(())
    }

    async fn stop(&mut self, slot: Slot) {
        let store = self.stores.remove(&slot).unwrap();
        store.begin_disconnect();
        self.net.remove_store(slot);
        // Closing may be the first to read a damaged page.
        let _ = store.shutdown().await;
    }

    /// Starts a stopped member, and rebuilds it if it refuses its file.
    async fn start_or_rebuild(&mut self, slot: Slot) {
        // A snapshot that was being built keeps the file open for a moment.
        let started = eventually("the file is free", async || {
            Some(self.start(slot).await).filter(|started| !matches!(started, Err(OpenError::InUse { .. })))
        });
        match started.await {
            Ok(()) => {}
            Err(OpenError::Corrupt { .. }) => {
                self.findings += 1;
                self.rebuild(slot).await;
            }
            Err(error) => panic!("{error}"),
        }
    }

    async fn rebuild(&mut self, slot: Slot) {
        offline::set_aside(&self.path(slot)).unwrap();
        self.start(slot).await.unwrap();
        let id = self.stores[&slot].node_id();
        eventually("the rebuilt member votes", async || {
            let leader = &self.stores[&self.leader().await];
            timeout(Duration::from_secs(10), leader.add_member(id, &address(slot))).await.ok()?.ok()?;
            let members = leader.status().members;
            (members.len() == SLOTS.len() && members.iter().any(|member| member.id == id && member.voter))
                .then_some(())
        })
        .await;
    }

    async fn leader(&self) -> Slot {
        let is_leader =
            |store: &Store| store.status().role == RaftRole::Leader && store.is_writable().is_ok();
        eventually("a member leads", async || {
            Some(*self.stores.iter().find(|(_, store)| is_leader(store))?.0)
        })
        .await
    }

    /// Publishes new configurations. Like a client, it retries writes whose outcome is unknown.
    async fn write(&mut self, count: u32) {
        for _ in 0..count {
            eventually("a write is acknowledged", async || {
                self.stores[&self.leader().await].propose(publish(self.acknowledged)).await.ok()
            })
            .await;
            self.acknowledged += 1;
        }
    }

    /// Flips bits in place: in every occurrence of one content or name, or at random.
    fn flip_bits(&mut self, path: &Path) {
        let number = self.random.random_range(0..self.acknowledged);
        let mut random = StdRng::from_rng(&mut self.random);
        match random.random_range(0..4) {
            0 => damage::damage(path, &marker(number)),
            1 => damage::damage(path, &format!("name-{number:04}")),
            // The start of a page holds its structure: the number of entries, offsets and child pointers.
            kind => {
                let (bytes, file) =
                    (fs::read(path).unwrap(), File::options().write(true).open(path).unwrap());
                let is_target = |at: &usize| bytes[*at] != 0 && (kind == 2 || at % 4_096 < 32);
                for at in (HEADER_BYTES..bytes.len()).filter(is_target).sample(&mut random, 12) {
                    file.write_all_at(&[bytes[at] ^ (1 << random.random_range(0..8))], at as u64).unwrap();
                }
            }
        }
    }

    /// Reads everything from a member, and from a backup of it. Only a corrupt member may fail.
    async fn check(&self, slot: Slot) {
        let store = &self.stores[&slot];
        let current =
            async || (store.read_barrier().await.is_ok() || store.corruption().is_some()).then_some(());
        eventually("the member is current", current).await;
        let backup = eventually("the member can be read", async || {
            let backup = if self.serves_all_rows(store).await { backup(store).await } else { None };
            (backup.is_some() || store.corruption().is_some()).then_some(backup)
        });
        let Some(backup) = backup.await else { return };
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("muster.redb");
        offline::restore(&mut BackupReader::new(backup.as_slice()), &path, None, &mut NoFiles).unwrap();
        let restored = damage::open(&path).await.unwrap();
        assert!(self.serves_all_rows(&restored).await);
        restored.shutdown().await.unwrap();
    }

    /// Returns whether every read succeeded. Panics if a read differs from what was acknowledged.
    async fn serves_all_rows(&self, store: &Store) -> bool {
        let mut complete = true;
        for number in 0..self.acknowledged {
            match store.get(&content_key(number)).await {
                Ok(row) => {
                    assert!(row == Some(Row::Text(content(number))), "content {number} is wrong or lost")
                }
                Err(_) => complete = false,
            }
            if let Ok(Some(Row::Text(text))) = store.get(&RowKey::HistoryContent(number.into())).await {
                assert!(
                    (0..self.acknowledged).any(|number| text == content(number)),
                    "history {number} is wrong"
                );
            }
        }
        complete
    }

    async fn inject(&mut self, fault: Fault) {
        let leader = self.leader().await;
        let random_slot = *SLOTS.choose(&mut self.random).unwrap();
        let follower = if random_slot == leader { random_slot % 3 + 1 } else { random_slot };
        let victim = if matches!(fault, Fault::RunningLeader) { leader } else { random_slot };
        match fault {
            Fault::RunningLeader => {
                self.stop(follower).await;
                self.write(12).await;
                self.flip_bits(&self.path(victim));
                // Fails if it reads a damaged page.
                let _ = self.stores[&victim].snapshot_now().await;
                self.start_or_rebuild(follower).await;
                self.write(3).await;
                self.check(follower).await;
            }
            Fault::RunningMember => {
                self.flip_bits(&self.path(victim));
                self.write(3).await;
            }
            Fault::StoppedMember => {
                self.stop(victim).await;
                self.flip_bits(&self.path(victim));
                self.write(3).await;
                return self.start_or_rebuild(victim).await;
            }
            Fault::SnapshotFile => {
                self.stop(follower).await;
                self.stores[&leader].snapshot_now().await.unwrap();
                for (_, file) in SnapshotFiles::beside(&self.path(leader)).list().unwrap() {
                    // An older snapshot may just have been removed.
                    if let Ok(file) = File::options().write(true).open(file) {
                        file.write_all_at(b"x", self.random.random_range(0..50_000)).unwrap();
                    }
                }
                return self.rebuild(follower).await;
            }
        }
        self.check(victim).await;
        // The restart detects damage that no read has found, so the next fault starts with an intact quorum.
        let (known_corruption, findings) = (self.stores[&victim].corruption(), self.findings);
        self.stop(victim).await;
        self.start_or_rebuild(victim).await;
        if let Some(corruption) = known_corruption {
            assert!(self.findings > findings, "a restart forgot {corruption:?}");
            assert!(corruption.remedy.contains("muster raft rebuild"), "{corruption:?}");
        }
    }
}

async fn backup(store: &Store) -> Option<Vec<u8>> {
    let (view, mut bytes) = (store.backup_view(0).await.ok()?, Vec::new());
    let mut writer = BackupWriter::new(&mut bytes, view.header()).unwrap();
    view.write(&mut writer).ok()?;
    writer.finish().unwrap();
    Some(bytes)
}

/// Injects each fault once, in the order of `seed`. Returns how often a damaged file was refused.
async fn run(seed: u64) -> u32 {
    let mut cluster = Cluster::bootstrap(seed).await;
    cluster.write(25).await;
    let mut faults = [Fault::RunningLeader, Fault::RunningMember, Fault::StoppedMember, Fault::SnapshotFile];
    faults.shuffle(&mut cluster.random);
    for fault in faults {
        println!("seed {seed}: {fault:?}");
        cluster.inject(fault).await;
        for slot in SLOTS {
            cluster.check(slot).await;
            assert_eq!(cluster.stores[&slot].corruption(), None, "corruption has spread");
        }
    }
    for slot in SLOTS {
        cluster.stop(slot).await;
    }
    cluster.findings
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[allow(clippy::disallowed_methods, reason = "the environment selects the seeds")]
async fn no_wrong_value_is_served_and_no_acknowledged_write_is_lost() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let seeds = number("SEED").map_or(0..number("SEEDS").unwrap_or(2), |seed| seed..seed + 1);
    let mut findings = 0;
    for seed in seeds {
        findings += run(seed).await;
    }
    assert!(findings > 0, "no flip hit a page that is in use");
}
