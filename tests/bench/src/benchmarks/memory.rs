//! Heap memory per instance, connection and configuration. Uses only the node's public API, so it can measure any
//! release.

use crate::context::Context;
use crate::grpc::Client;
use crate::http1::fetch;
use crate::load::{Load, Protocol};
use crate::metrics::Metrics;
use crate::node::temp_dir;
use crate::process::Server;
use crate::report::{Series, grouped};
use crate::requests::{self, lasting_metadata};
use crate::wait::with_timeout;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

pub(super) const INSTANCES_PER_SERVICE: usize = 100;
const CONTENT_BYTES: usize = 2_000;
/// A node returns freed memory to the system within this time.
const PURGE_DELAY: Duration = Duration::from_secs(3);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
const MAX_SAMPLES: usize = 10;

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    // Fills the plugin cache. A node that compiled plugins would reuse the compiler's memory, which hides growth.
    drop(context.nodes.start(&temp_dir()?, "")?);
    instances(context, "ephemeral instance", INSTANCES_PER_SERVICE).await?;
    instances(context, "service of one instance", 1).await?;
    connections(context).await?;
    configurations(context).await
}

async fn instances(context: &mut Context, item: &str, per_service: usize) -> anyhow::Result<()> {
    let (count, dir) = (context.size(100_000, 2_000), temp_dir()?);
    let node = context.nodes.start(&dir, "")?;
    let before = settled_heap(context, &node).await?;
    register_instances(&node, count, per_service).await?;
    let after = settled_heap(context, &node).await?;
    Metrics::scrape(&node).await?.ensure("muster_instances", count)?;
    report(context, item, count, before, after)
}

/// Registers ephemeral instances that need no heartbeats.
pub(super) async fn register_instances(
    node: &Server,
    count: usize,
    per_service: usize,
) -> anyhow::Result<()> {
    let metadata = lasting_metadata("1.4.2");
    let register = |i| requests::register(&format!("orders-{}", i / per_service), i, 1, &metadata);
    Load::new(node, Protocol::Http, 32, (0..count).map(register).collect(), "ok").send_all().await.map(drop)
}

async fn connections(context: &mut Context) -> anyhow::Result<()> {
    let (count, dir) = (context.size(10_000, 200).min(context.max_connections()), temp_dir()?);
    let muster = per_connection(context, context.nodes.start(&dir, "")?, count).await?;
    let mut others = Vec::new();
    if let Some(peer) = context.peers.r_nacos(context.cores, &dir).await? {
        others.push((peer.name, per_connection(context, peer, count).await?));
    }
    context.report.compare(
        &format!("heap per idle gRPC connection, with {}", grouped(count)),
        &muster,
        &others,
    )
}

async fn per_connection(context: &Context, server: Server, count: usize) -> anyhow::Result<Series> {
    let before = settled_heap(context, &server).await?;
    let mut clients = JoinSet::new();
    for _ in 0..count {
        let mut client = with_timeout("a connection", Client::connect(server.grpc)).await?;
        // This push never arrives, but waiting for it keeps the client responding to liveness checks.
        clients.spawn(async move { client.push("NotifySubscriberRequest").await });
    }
    let after = settled_heap(context, &server).await?;
    anyhow::ensure!(clients.try_join_next().is_none(), "{} closed an idle connection", server.name);
    drop(server);
    clients.shutdown().await;
    Ok(Series::new(vec![(after as f64 - before as f64) / count as f64], "bytes"))
}

async fn configurations(context: &mut Context) -> anyhow::Result<()> {
    let (count, dir) = (context.size(100_000, 500), temp_dir()?);
    let node = context.nodes.start(&dir, "")?;
    let before = settled_heap(context, &node).await?;
    let content = |index: usize| format!("{index:x<CONTENT_BYTES$}");
    let publishes = (0..count).map(|index| requests::publish(&format!("config-{index}"), &content(index)));
    Load::new(&node, Protocol::Http, 64, publishes.collect(), "true").send_all().await?;
    // The restart empties the caches, whose size does not depend on the number of configurations.
    node.process.terminate()?;
    let node = context.nodes.start(&dir, "")?;
    let after = settled_heap(context, &node).await?;
    Metrics::scrape(&node).await?.ensure("muster_configurations", count)?;
    let read = fetch(node.http, &requests::read_config("config-7")).await?;
    anyhow::ensure!(
        read == content(7).as_bytes(),
        "wrong content after the restart: {}",
        read.escape_ascii()
    );
    report(context, "configuration of 2 KB", count, before, after)
}

/// Returns the heap size once two samples in a row differ by less than 0.5 %, or else the last sample.
pub(super) async fn settled_heap(context: &Context, node: &Server) -> anyhow::Result<u64> {
    sleep(context.size(PURGE_DELAY, Duration::ZERO)).await;
    let mut heap = node.process.heap()?;
    for _ in 0..context.size(MAX_SAMPLES, 1) {
        sleep(SAMPLE_INTERVAL).await;
        let previous = std::mem::replace(&mut heap, node.process.heap()?);
        if heap.abs_diff(previous) < heap / 200 {
            break;
        }
    }
    Ok(heap)
}

fn report(context: &mut Context, item: &str, count: usize, before: u64, after: u64) -> anyhow::Result<()> {
    let bytes = (after as f64 - before as f64) / count as f64;
    context.report.add(&format!("heap per {item}, with {}", grouped(count)), bytes, "bytes")
}
