//! Measures durable writes per second, next to the disk's fsync rate.
//!
//! `cargo run --release -p muster-raft --example writes -- [DIRECTORY]`
#![allow(clippy::print_stdout, reason = "a benchmark prints its results")]
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock and spawns tasks")]

#[path = "../tests/support/mod.rs"]
mod support;

use muster_raft::Store;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use support::{options, register};
use tokio::sync::mpsc;

const RUN_DURATION: Duration = Duration::from_secs(2);

fn measure_fsyncs(directory: &Path) -> anyhow::Result<f64> {
    let mut file = tempfile::tempfile_in(directory)?;
    let start = Instant::now();
    let mut count = 0.0;
    while start.elapsed() < RUN_DURATION {
        file.write_all(&[7; 4096])?;
        file.sync_data()?;
        count += 1.0;
    }
    Ok(count / start.elapsed().as_secs_f64())
}

async fn measure_writes(directory: &Path, writers: u16) -> anyhow::Result<()> {
    let path = directory.join(format!("writes-{writers}.redb"));
    let (sender, mut committed) = mpsc::channel(1_024);
    tokio::spawn(async move { while committed.recv().await.is_some() {} });
    let (store, _) = Store::open(options(&path), sender).await?;
    let before = store.status().last_log;
    let start = Instant::now();
    let tasks: Vec<_> =
        (0..writers).map(|writer| tokio::spawn(run_writer(store.clone(), writer, start))).collect();
    let (mut count, mut slowest) = (0, Duration::ZERO);
    for task in tasks {
        let (done, latency) = task.await??;
        count += done;
        slowest = slowest.max(latency);
    }
    let seconds = start.elapsed().as_secs_f64();
    let entries = store.status().last_log.unwrap_or(0) - before.unwrap_or(0);
    println!(
        "{writers:>5} writers: {:>8.0} writes/s in {:>6.0} entries/s, slowest {slowest:.1?}",
        f64::from(count) / seconds,
        entries as f64 / seconds
    );
    store.shutdown().await?;
    Ok(())
}

async fn run_writer(store: Store, writer: u16, start: Instant) -> anyhow::Result<(u32, Duration)> {
    let (mut count, mut slowest) = (0, Duration::ZERO);
    while start.elapsed() < RUN_DURATION {
        let started_at = Instant::now();
        store.propose(register("orders", &format!("10.0.{}.{}", writer / 250, writer % 250), 3306)).await?;
        slowest = slowest.max(started_at.elapsed());
        count += 1;
    }
    Ok((count, slowest))
}

/// Measures the time to open a full store after a clean shutdown and after a kill.
async fn measure_open(directory: &Path, instances: u32) -> anyhow::Result<()> {
    let path = directory.join("open.redb");
    let (sender, mut committed) = mpsc::channel(1_024);
    tokio::spawn(async move { while committed.recv().await.is_some() {} });
    let (store, _) = Store::open(options(&path), sender).await?;
    for part in (0..instances).collect::<Vec<_>>().chunks(4_000) {
        let ip = |number: &u32| format!("10.{}.{}.1", number / 250, number % 250);
        let proposals = part.iter().map(|number| store.propose(register("orders", &ip(number), 3306)));
        for response in futures_util::future::join_all(proposals).await {
            response?;
        }
    }
    let start = Instant::now();
    store.snapshot_now().await?;
    println!("{instances} rows: snapshot in {:.1?}", start.elapsed());
    let killed = directory.join("killed.redb");
    std::fs::copy(&path, &killed)?;
    store.shutdown().await?;
    for (label, path) in [("closed", &path), ("killed", &killed)] {
        let start = Instant::now();
        let (sender, _committed) = mpsc::channel(1);
        let (store, rows) = Store::open(options(path), sender).await?;
        let rows = rows.all().await?;
        let size = std::fs::metadata(path)?.len() >> 20;
        println!("{} rows, {size} MiB, {label}: opened in {:.1?}", rows.len(), start.elapsed());
        store.shutdown().await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let base = std::env::args().nth(1).map_or_else(std::env::temp_dir, PathBuf::from);
    let directory = tempfile::tempdir_in(base)?;
    println!("{:.0} fsyncs/s of 4 KiB", measure_fsyncs(directory.path())?);
    for writers in [1, 8, 64, 512, 2_000] {
        measure_writes(directory.path(), writers).await?;
    }
    measure_open(directory.path(), 50_000).await
}
