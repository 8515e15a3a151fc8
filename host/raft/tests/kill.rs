//! `kill -9` at any moment loses no acknowledged write.
//!
//! The program runs itself as a writer: eight tasks propose commands in sequence and print each
//! acknowledgement. It is killed, usually while writing and sometimes while recovering. In a copy of the
//! file, each task's rows must then match its last acknowledged command or the next one, which may have been
//! in flight. The next writer continues with the killed file.
//!
//! `MUSTER_KILL_ROUNDS` (220) and `MUSTER_KILL_SEED` (random, printed) may be set. The seed determines the
//! commands and delays, but not the scheduling.
#![allow(clippy::print_stdout, reason = "the test prints its seed and statistics")]
#![allow(
    clippy::disallowed_methods,
    reason = "the test spawns tasks and reads its own environment variables"
)]

mod support;

use anyhow::Context;
use muster_core::persist::{Command, HealthTransition, MemoryRows};
use muster_core::{Instance, Overlay};
use muster_raft::{RaftOptions, Store};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use support::{Node, RowMap, options, service};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr};
use tokio::sync::mpsc;

/// Environment variable that makes this program a writer: `SEED FIRST_NUMBERS PATH`.
const WRITER_ENV: &str = "MUSTER_KILL_WRITER";
const WRITERS: usize = 8;
const LANES: u64 = 2;

/// A small seeded random number generator.
struct SplitMix(u64);

impl SplitMix {
    fn from_parts(parts: [u64; 3]) -> Self {
        let mut random = Self(0);
        for part in parts {
            random.0 ^= part;
            random.below(1);
        }
        random
    }

    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        self.0 ^= z >> 31;
        (z ^ (z >> 31)) % end
    }
}

/// Returns command `number` of `writer`. Deterministic, so that the writing and the checking process agree.
fn command(seed: u64, writer: usize, number: u64) -> Command {
    let mut random = SplitMix::from_parts([seed, writer as u64, number]);
    let service = service(&format!("writer-{writer}"));
    let port = u16::try_from(random.below(20)).unwrap_or_default();
    let address = format!("10.0.0.1:{port}");
    match random.below(10) {
        0..5 => {
            let instance =
                Instance { weight: number as f64, ephemeral: false, ..Instance::new("10.0.0.1", port) };
            Command::RegisterInstance { service, instance }
        }
        5..7 => Command::DeregisterInstance { service, address },
        7..9 => {
            let healthy = random.below(2) == 0;
            Command::SetHealth {
                transitions: vec![HealthTransition { service, address, healthy, failed: Default::default() }],
            }
        }
        _ => {
            let overlay = Overlay { weight: Some(number as f64), ..Overlay::default() };
            Command::SetOverlay { service, metadata_id: address, overlay: Some(overlay) }
        }
    }
}

fn store_options(path: &Path) -> RaftOptions {
    RaftOptions { snapshot_after: 60, keep_entries: 10, ..options(path) }
}

/// Runs the writing process until it is killed.
async fn write(path: PathBuf, seed: u64, from: Vec<u64>) -> anyhow::Result<()> {
    let (sender, mut committed) = mpsc::channel(64);
    let (store, _) = Store::open(store_options(&path), sender).await?;
    for (writer, from) in from.into_iter().enumerate() {
        let store = store.clone();
        tokio::spawn(async move {
            for number in from..u64::MAX {
                let line = match store.propose(command(seed, writer, number)).await {
                    Ok(_) => format!("{writer} {number}\n"),
                    Err(error) => format!("failed {error}\n"),
                };
                // One write, so that a kill cannot split the line. Standard output belongs to the test harness.
                let _ = std::io::stderr().write_all(line.as_bytes());
            }
        });
    }
    while committed.recv().await.is_some() {}
    anyhow::bail!("the store stopped by itself")
}

/// The state of one data file across rounds.
struct Lane {
    directory: tempfile::TempDir,
    seed: u64,
    random: SplitMix,
    /// Per writer: commands known to be in the rows.
    applied: Vec<u64>,
    model: MemoryRows,
    stats: KillStats,
}

#[derive(Debug, Default)]
struct KillStats {
    rounds: u64,
    acknowledged: u64,
    /// Kills before the first acknowledgement, while the store was opening.
    before_first_ack: u64,
    /// Writes found though their acknowledgement was never seen.
    unacknowledged: u64,
    /// Rounds that ended with a newer snapshot.
    with_snapshot: u64,
    snapshot: Option<u64>,
}

impl Lane {
    fn new(seed: u64) -> anyhow::Result<Self> {
        Ok(Self {
            directory: tempfile::tempdir()?,
            seed,
            random: SplitMix::from_parts([seed, 1, 2]),
            applied: vec![0; WRITERS],
            model: MemoryRows::default(),
            stats: KillStats::default(),
        })
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("muster.redb")
    }

    async fn round(&mut self) -> anyhow::Result<()> {
        let (mut child, lines) = self.spawn()?;
        let kill_point = match self.random.below(5) {
            0 => KillPoint::AfterStart(Duration::from_micros(self.random.below(20_000))),
            _ => KillPoint::AfterFirst(Duration::from_micros(self.random.below(150_000))),
        };
        let acknowledged = acknowledgements(&mut child, lines, kill_point).await?;
        self.stats.rounds += 1;
        self.stats.acknowledged += acknowledged.len() as u64;
        self.stats.before_first_ack += u64::from(acknowledged.is_empty());
        for (writer, number) in acknowledged {
            anyhow::ensure!(number == self.applied[writer], "writer {writer} skipped to {number}");
            self.advance_model(writer);
        }
        self.check().await
    }

    fn spawn(&self) -> anyhow::Result<(Child, Lines<BufReader<ChildStderr>>)> {
        let from: Vec<String> = self.applied.iter().map(u64::to_string).collect();
        let mut child = tokio::process::Command::new(std::env::current_exe()?)
            .arg("--nocapture")
            .env(WRITER_ENV, format!("{} {} {}", self.seed, from.join(","), self.path().display()))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let stderr = child.stderr.take().context("no stderr")?;
        Ok((child, BufReader::new(stderr).lines()))
    }

    /// Applies the next command of `writer` to the model.
    fn advance_model(&mut self, writer: usize) {
        self.model.run(&command(self.seed, writer, self.applied[writer]));
        self.applied[writer] += 1;
    }

    /// Opens a copy of the killed writer's file and compares it with the model.
    async fn check(&mut self) -> anyhow::Result<()> {
        if !self.path().exists() {
            return Ok(()); // Killed before the file was created.
        }
        let copy = self.directory.path().join("copy.redb");
        std::fs::copy(self.path(), &copy)?;
        let mut node = Node::open(store_options(&copy)).await;
        let found = node.rows().clone();
        let snapshot = node.store.status().snapshot_index;
        node.shutdown().await;
        std::fs::remove_file(&copy)?;
        for writer in 0..WRITERS {
            if writer_rows(&found, writer) != writer_rows(&self.model.0, writer) {
                self.advance_model(writer);
                self.stats.unacknowledged += 1;
            }
        }
        anyhow::ensure!(found == self.model.0, "rows differ\nfound {found:#?}\nexpected {:#?}", self.model.0);
        self.stats.with_snapshot += u64::from(snapshot > self.stats.snapshot);
        self.stats.snapshot = snapshot;
        Ok(())
    }
}

fn writer_rows(rows: &RowMap, writer: usize) -> RowMap {
    use muster_core::persist::RowKey;
    let service = service(&format!("writer-{writer}"));
    let is_of_writer = |key: &RowKey| match key {
        RowKey::Service(owner) | RowKey::Instance(owner, _) | RowKey::Overlay(owner, _) => *owner == service,
        _ => false,
    };
    rows.iter().filter(|(key, _)| is_of_writer(key)).map(|(key, row)| (key.clone(), row.clone())).collect()
}

/// When a writer is killed.
#[derive(Clone, Copy)]
enum KillPoint {
    /// This long after the start, regardless of progress.
    AfterStart(Duration),
    /// This long after the first acknowledgement. A file from an early kill may need an election first, and
    /// would otherwise never progress.
    AfterFirst(Duration),
}

/// Kills the writer at `kill_point` and returns its acknowledgements.
async fn acknowledgements(
    child: &mut Child,
    mut lines: Lines<BufReader<ChildStderr>>,
    kill_point: KillPoint,
) -> anyhow::Result<Vec<(usize, u64)>> {
    let mut acknowledged = Vec::new();
    let delay = match kill_point {
        KillPoint::AfterStart(delay) => delay,
        KillPoint::AfterFirst(delay) => {
            let first = tokio::time::timeout(Duration::from_secs(30), lines.next_line()).await??;
            acknowledged.push(parse(&first.context("the writer exited unexpectedly")?)?);
            delay
        }
    };
    let deadline = tokio::time::Instant::now() + delay;
    while let Ok(line) = tokio::time::timeout_at(deadline, lines.next_line()).await {
        match line? {
            Some(line) => acknowledged.push(parse(&line)?),
            None => anyhow::bail!("the writer exited unexpectedly: {:?}", child.wait().await?),
        }
    }
    child.kill().await?;
    // Drain what was printed before the kill.
    while let Some(line) = tokio::time::timeout(Duration::from_secs(10), lines.next_line()).await?? {
        acknowledged.push(parse(&line)?);
    }
    Ok(acknowledged)
}

fn parse(line: &str) -> anyhow::Result<(usize, u64)> {
    let parsed =
        line.split_once(' ').and_then(|(writer, number)| Some((writer.parse().ok()?, number.parse().ok()?)));
    parsed.ok_or_else(|| anyhow::anyhow!("unexpected writer output: {line}"))
}

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

async fn lane(seed: u64, rounds: u64) -> anyhow::Result<KillStats> {
    let mut lane = Lane::new(seed)?;
    for round in 0..rounds {
        let outcome = lane.round().await;
        outcome.map_err(|error| error.context(format!("seed {seed}, round {round}")))?;
    }
    let stats = lane.stats;
    anyhow::ensure!(stats.acknowledged > rounds, "hardly anything was written: {stats:?}");
    anyhow::ensure!(stats.with_snapshot > 0, "no snapshot was built: {stats:?}");
    Ok(stats)
}

async fn rounds() -> anyhow::Result<()> {
    let rounds = env_number("MUSTER_KILL_ROUNDS").unwrap_or(220);
    let seed =
        env_number("MUSTER_KILL_SEED").unwrap_or_else(|| RandomState::new().build_hasher().finish() >> 16);
    println!("kill: {rounds} rounds, MUSTER_KILL_SEED={seed}");
    let lanes: Vec<_> =
        (0..LANES).map(|number| tokio::spawn(lane(seed + number, rounds.div_ceil(LANES)))).collect();
    for lane in lanes {
        println!("kill: {:?}", lane.await??);
    }
    println!("kill: nothing acknowledged was lost");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kill_at_any_moment_loses_no_acknowledged_write() -> anyhow::Result<()> {
    let Ok(writer) = std::env::var(WRITER_ENV) else { return rounds().await };
    let [seed, from, path] = writer.splitn(3, ' ').collect::<Vec<_>>()[..] else {
        anyhow::bail!("invalid {WRITER_ENV}: {writer}");
    };
    let from = from.split(',').map(str::parse).collect::<Result<_, _>>()?;
    write(path.into(), seed.parse()?, from).await
}
