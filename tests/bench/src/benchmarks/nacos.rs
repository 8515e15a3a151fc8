//! One node against a standalone Nacos, over gRPC.

use super::outage::{self, Layout, OutageOptions, Providers};
use super::{notify, publish};
use crate::bare;
use crate::context::Context;
use crate::grpc::{Client, payload};
use crate::http1::fetch;
use crate::load::{Load, Protocol};
use crate::nacos;
use crate::node::temp_dir;
use crate::process::Server;
use crate::report::{Series, grouped, mib};
use crate::requests::{self, count_instances, lasting_metadata};
use crate::stats::{alternate, warm_until_level};
use crate::wait::eventually;
use bytes::Bytes;
use std::sync::Arc;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Duration, Instant, sleep};

const CONNECTIONS: usize = 32;
const TURNS_PER_ROUND: usize = 2;
const INSTANCES_PER_SERVICE: usize = 10;

pub(super) fn run(context: &mut Context, options: &OutageOptions) -> anyhow::Result<()> {
    let runtime = Runtime::new()?;
    let dirs = [temp_dir()?, temp_dir()?];
    let servers = runtime.block_on(start(context, &dirs))?;
    // First, because the JVM keeps every page of its heap that a load has touched.
    runtime.block_on(memory(context, &servers))?;
    runtime.block_on(queries(context, &servers))?;
    runtime.block_on(reads(context, &servers))?;
    runtime.block_on(registrations(context, &servers))?;
    // On one thread, as in `notify`, and before the publishes, which leave Nacos with a backlog.
    Builder::new_current_thread().enable_all().build()?.block_on(notify::compare(context, &servers))?;
    runtime.block_on(publishes(context, &servers))?;
    let peer = servers.into_iter().nth(1);
    peer.map_or(Ok(()), |peer| runtime.block_on(outage::against_nacos(context, options, peer)))
}

/// Starts the node, and then Nacos if it is given.
async fn start(context: &mut Context, dirs: &[tempfile::TempDir; 2]) -> anyhow::Result<Vec<Server>> {
    const ROW: &str = "start, until the first write";
    let since = |start: Instant| Series::new(vec![start.elapsed().as_secs_f64()], "s");
    // Fills the plugin cache, so that the result does not depend on the benchmarks before.
    drop(context.nodes.start(&temp_dir()?, "")?);
    let start = Instant::now();
    let node = context.nodes.start(&dirs[0], "")?;
    fetch(node.http, &requests::publish("ready", "yes")).await?;
    let ours = since(start);
    let Some(distribution) = &context.peers.nacos else {
        context.report.compare(ROW, &ours, &[])?;
        return Ok(vec![node]);
    };
    let start = Instant::now();
    let peer = distribution.start(context.network()?, context.cores, &dirs[1]).await?;
    let theirs = since(start);
    let name = format!("{} {}", peer.name, nacos::version(&peer).await?);
    context.report.compare(ROW, &ours, &[(&name, theirs)])?;
    Ok(vec![node, peer])
}

async fn memory(context: &mut Context, servers: &[Server]) -> anyhow::Result<()> {
    let layout = Layout::new("provided", context.size(10_000, 20));
    let size = |bytes| Series::new(vec![mib(bytes)], "MiB");
    let mut sizes = Vec::new();
    for server in servers {
        let _providers = Providers::start(layout, &[server.grpc]).await?;
        outage::until_listed(layout, server).await?;
        sleep(Duration::from_secs(context.size(5, 0))).await;
        sizes.push((server.name, size(server.process.heap()?)));
        if server.name == nacos::NAME {
            sizes.push(("Nacos's live objects alone", size(nacos::live_heap(server)?)));
        }
    }
    let name = format!("memory with {} instances of gRPC clients", grouped(layout.instances()));
    context.report.compare(&name, &sizes[0].1, &sizes[1..])
}

async fn queries(context: &mut Context, servers: &[Server]) -> anyhow::Result<()> {
    let metadata = lasting_metadata("1.4.2");
    for size in [10, 100] {
        let service = format!("listed-{size}");
        let query = payload::query(&service);
        for server in servers {
            for index in 0..size {
                fetch(server.http, &requests::register(&service, index, 1, &metadata)).await?;
            }
            let mut client = Client::connect(server.grpc).await?;
            eventually("a complete list", async || Ok(count_instances(&client.call(&query).await?) == size))
                .await?;
        }
        let name = format!("gRPC query of {size} instances");
        compare_with_bare(context, &name, servers, [query].into(), r#""hosts":[{"#).await?;
    }
    Ok(())
}

async fn reads(context: &mut Context, servers: &[Server]) -> anyhow::Result<()> {
    const PATTERN: &str = "0123456789abcdef";
    let read = requests::read_config("read");
    for server in servers {
        fetch(server.http, &requests::publish("read", &PATTERN.repeat(16))).await?;
        // Nacos acknowledges a write before it can be read.
        eventually("the configuration", async || Ok(fetch(server.http, &read).await.is_ok())).await?;
    }
    let requests = [payload::read_config("read")].into();
    compare_with_bare(context, "gRPC configuration read", servers, requests, PATTERN).await
}

/// Every instance alternates between two addresses, so that each registration is a change.
async fn registrations(context: &mut Context, servers: &[Server]) -> anyhow::Result<()> {
    let instances = CONNECTIONS * context.size(100, 2);
    let register =
        |index| payload::register(&format!("orders-{}", index % instances / INSTANCES_PER_SERVICE), index);
    let requests = (0..2 * instances).map(register).collect();
    compare_with_bare(context, "gRPC registration", servers, requests, "InstanceResponse").await
}

async fn publishes(context: &mut Context, servers: &[Server]) -> anyhow::Result<()> {
    let loads = servers.iter().map(|server| publish::load(server, Protocol::NacosGrpc, CONNECTIONS));
    compare(context, "gRPC publish", loads.collect()).await?;
    for server in servers {
        // Nacos refuses a read while it copies that configuration from its database.
        eventually("the published contents", async || {
            let read = publish::read_back(server, Protocol::NacosGrpc, CONNECTIONS).await;
            if server.name == nacos::NAME { Ok(read.is_ok()) } else { read.map(|()| true) }
        })
        .await?;
    }
    Ok(())
}

/// Compares the servers with each other, and with a bare server that repeats the node's first response.
async fn compare_with_bare(
    context: &mut Context,
    name: &str,
    servers: &[Server],
    requests: Arc<[Bytes]>,
    expected: &'static str,
) -> anyhow::Result<()> {
    let response = Client::connect(servers[0].grpc).await?.call(&requests[0]).await?;
    let bare = bare::start_grpc(context.cores, &response)?;
    let load = |server| Load::new(server, Protocol::NacosGrpc, CONNECTIONS, requests.clone(), expected);
    compare(context, name, servers.iter().chain([&bare]).map(load).collect()).await
}

/// Compares the first of `loads`, which is the node's, with the others.
async fn compare(context: &mut Context, name: &str, mut loads: Vec<Load>) -> anyhow::Result<()> {
    let start = Instant::now();
    if let Some(load) = loads.iter_mut().find(|load| load.server == nacos::NAME) {
        warm_until_level(async || Ok(load.round(context.warm_up_window()).await?.rate)).await?;
    }
    let warmed = format!("{}, warmed for {} s", nacos::NAME, start.elapsed().as_secs());
    let turn = Duration::from_millis(context.size(1_000, 50));
    let turns = context.rounds * context.size(TURNS_PER_ROUND, 1);
    let rounds = alternate(&mut loads, turns, async |load| load.round(turn).await).await?;
    let names = loads.iter().map(|load| if load.server == nacos::NAME { &warmed } else { load.server });
    let series: Vec<_> = names.zip(rounds.iter().map(|rounds| Series::rates(rounds))).collect();
    context.report.compare(name, &series[0].1, &series[1..])
}
