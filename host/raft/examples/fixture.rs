//! Writes the fixtures that later releases must be able to open; see `tests/fixtures/README.md`.
//!
//! `cargo run -p muster-raft --example fixture -- DIRECTORY`

#[path = "../tests/support/mod.rs"]
mod support;

use anyhow::Context;
use muster_raft::backup::BackupWriter;
use muster_raft::{RaftOptions, offline};
use std::fs::File;
use std::path::PathBuf;
use support::{Node, one_of_each, options, register};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let directory = PathBuf::from(std::env::args().nth(1).context("missing DIRECTORY argument")?);
    std::fs::create_dir_all(&directory)?;
    let path = directory.join("muster.redb");
    anyhow::ensure!(!path.exists(), "{} already exists; fixtures must not change", path.display());
    let mut node = Node::open(RaftOptions { snapshot_after: 1_000, ..options(&path) }).await;
    for command in one_of_each() {
        node.store.propose(command).await?;
    }
    node.store.snapshot_now().await?;
    // Written after the snapshot, so that rows, snapshot and log are all exercised.
    node.store.propose(register("after-the-snapshot", "2001:db8::1", 5432)).await?;
    let rows: Vec<_> = node.rows().clone().into_iter().collect();
    std::fs::write(directory.join("rows.json"), serde_json::to_string_pretty(&rows)? + "\n")?;
    // The state after a kill: the last entries are in the log but not applied.
    std::fs::copy(&path, directory.join("killed.redb"))?;
    let view = node.store.backup_view(1_700_000_000_000).await?;
    let mut backup = BackupWriter::new(File::create(directory.join("backup.jsonl"))?, view.header())?;
    view.write(&mut backup)?;
    backup.finish()?;
    drop(view);
    node.shutdown().await;
    offline::export(&path, &mut File::create(directory.join("export.jsonl"))?)?;
    Ok(())
}
