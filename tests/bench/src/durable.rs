//! Durable writes of a node, beside a bare loop of commits on the same disk.

use crate::process::{CpuTime, Server};
use crate::report::Goal;
use crate::stats::{Round, median};
use crate::{Context, load, node};
use redb::{Database, TableDefinition};
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// Where the baseline writes.
const TABLE: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("texts");

/// Reports how many writes a second `round` gets acknowledged by `node`, and with how many fsyncs.
///
/// # Errors
/// Those of a round; or the node acknowledged without an fsync.
pub(crate) fn rate(
    context: &mut Context,
    (benchmark, name): (&'static str, &str),
    node: &Server,
    mut round: impl FnMut(Duration) -> anyhow::Result<Round>,
) -> anyhow::Result<()> {
    let (runtime, folder, mut fsyncs) = (load::runtime()?, tempfile::tempdir()?, Vec::new());
    let so_far = || runtime.block_on(node::metric(node, "muster_raft_fsyncs_total"));
    let counted = |time| {
        let (before, began) = (so_far()?, Instant::now());
        let (round, took) = (round(time)?, began.elapsed());
        let count = so_far()? - before;
        anyhow::ensure!(count > 0.0, "{name}: acknowledged without an fsync");
        fsyncs.push(count / took.as_secs_f64());
        Ok(round)
    };
    let paired = load::paired_by(context.shape, |time| commits(folder.path(), time), counted)?;
    let ((commits, rate), (_, cpu)) =
        (paired.medians(|round| round.rate), paired.medians(|round| round.cpu_us));
    let details = [
        ("redb-commits-per-s", commits),
        ("fsyncs-per-s", median(&fsyncs)),
        ("ratio", paired.rate_ratio()),
        ("muster-cpu-us", cpu),
    ];
    context.report.add(benchmark, name, (rate, "/s"), Goal::AtLeast(10_000.0), &details)
}

/// Commits of one row after the other, each with its fsync.
fn commits(folder: &Path, time: Duration) -> anyhow::Result<Round> {
    let database = Database::create(folder.join("baseline.redb"))?;
    let (before, began, mut count) = (CpuTime::of("self")?, Instant::now(), 0);
    while began.elapsed() < time {
        commit(&database, count)?;
        count += 1;
    }
    Ok(Round::new(count, began.elapsed().as_secs_f64(), CpuTime::of("self")?.since(&before)))
}

/// Writes one row, durably.
///
/// # Errors
/// Those of the disk.
pub(crate) fn commit(database: &Database, key: u64) -> anyhow::Result<()> {
    let transaction = database.begin_write()?;
    transaction.open_table(TABLE)?.insert(key, [0_u8; 256].as_slice())?;
    Ok(transaction.commit()?)
}
