//! Members whose disk syncs are slow, through a preloaded library.

use crate::cluster::Cluster;
use crate::node::{Nodes, temp_dir};
use crate::process::output;
use anyhow::Context;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const LIBRARY: &str = "slow_disk.so";
const SWITCH: &str = "slow";

/// Makes the syncs of a cluster slow or fast.
#[derive(Debug)]
pub(super) struct Disk(TempDir);

impl Disk {
    pub(super) fn set_slow(&self, is_slow: bool) -> std::io::Result<()> {
        let switch = self.0.path().join(SWITCH);
        if is_slow { std::fs::write(switch, "") } else { std::fs::remove_file(switch) }
    }
}

/// Starts a cluster in which every sync takes `delay` longer while its disk is slow.
pub(super) async fn start_cluster(nodes: &mut Nodes, delay: Duration) -> anyhow::Result<(Cluster, Disk)> {
    let dir = temp_dir()?;
    let source = dir.path().join("slow_disk.c");
    let library = dir.path().join(LIBRARY);
    std::fs::write(&source, include_str!("slow_disk.c"))?;
    let mut compile = Command::new("cc");
    compile.arg(format!("-DDELAY_MS={}", delay.as_millis()));
    compile.arg(format!(r#"-DSWITCH="{}""#, dir.path().join(SWITCH).display()));
    output(compile.args(["-shared", "-fPIC", "-o"]).args([&library, &source]))
        .context("cannot build the slow disk; install a C compiler")?;

    nodes.preload = Some(library);
    let started = Cluster::start(nodes).await;
    nodes.preload = None;
    let cluster = started?;
    for member in &cluster.members {
        anyhow::ensure!(
            member.process.has_loaded(LIBRARY)?,
            "cannot slow the disk of a statically linked node; give --muster a dynamically linked build, or omit it"
        );
    }
    Ok((cluster, Disk(dir)))
}
