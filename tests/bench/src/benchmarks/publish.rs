//! Durable publishes, against etcd and r-nacos.

use crate::cluster::{Cluster, LEADER, MEMBERS, leader_and_follower};
use crate::context::Context;
use crate::grpc::{etcd, payload};
use crate::http1::fetch;
use crate::load::{Load, Protocol};
use crate::metrics::Metrics;
use crate::node::temp_dir;
use crate::process::Server;
use crate::report::Series;
use crate::requests;
use crate::stats::alternate;
use crate::wait::with_timeout;
use rustix::process::Signal;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const WRITERS: usize = 64;
const FEW_WRITERS: usize = 16;
/// A multiple of the writers, so that one writer makes all changes to a key, in order.
const KEYS: usize = WRITERS * 64;
const CONTENT_BYTES: usize = 256;
/// Pause before a publish that was refused is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(20);
const FSYNCS: &str = "muster_raft_fsyncs_total";

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let dir = temp_dir()?;
    let node = context.nodes.start(&dir, "")?;
    let r_nacos = context.peers.r_nacos(context.cores, &dir).await?;
    let etcd = context.peers.etcd(context.cores, &dir, 1).await?;
    let mut sides = Vec::new();
    for protocol in [Protocol::Http, Protocol::NacosGrpc] {
        sides.extend(std::iter::once(&node).chain(&r_nacos).map(|server| (server, protocol)));
    }
    sides.extend(etcd.iter().map(|server| (server, Protocol::EtcdPut)));
    compare(context, &sides, WRITERS).await?;
    sides.retain(|(_, protocol)| *protocol == Protocol::Http);
    compare(context, &sides, FEW_WRITERS).await
}

/// Compares the node, which is the first of `sides`, with the other servers.
async fn compare(context: &mut Context, sides: &[(&Server, Protocol)], writers: usize) -> anyhow::Result<()> {
    let node = sides[0].0;
    // Long enough to include the work that servers defer, such as flushes and snapshots.
    let duration = Duration::from_millis(context.size(2_000, 200));
    let mut loads: Vec<_> = sides.iter().map(|&(server, protocol)| load(server, protocol, writers)).collect();
    let rounds = alternate(&mut loads, context.rounds, async |load| {
        if load.server != node.name {
            return load.round(duration).await;
        }
        let before = Metrics::scrape(node).await?.get(FSYNCS)?;
        let round = load.round(duration).await?;
        anyhow::ensure!(Metrics::scrape(node).await?.get(FSYNCS)? > before, "publishes were not synced");
        Ok(round)
    })
    .await?;
    for &(server, protocol) in sides {
        read_back(server, protocol, writers).await?;
    }

    for (protocol, name) in [(Protocol::Http, "HTTP"), (Protocol::NacosGrpc, "gRPC")] {
        let series: Vec<_> = sides
            .iter()
            .zip(&rounds)
            .filter(|((_, used), _)| *used == protocol || *used == Protocol::EtcdPut)
            .map(|((server, _), rounds)| (server.name, Series::rates(rounds)))
            .collect();
        if let [(_, muster), others @ ..] = &series[..] {
            context.report.compare(
                &format!("durable publish over {name}, {writers} writers"),
                muster,
                others,
            )?;
        }
    }
    Ok(())
}

/// Three members of Muster against three of etcd, and then the failover of Muster's leader.
pub(super) async fn run_replicated(context: &mut Context) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(&context.nodes).await?;
    compare_replicated(context, &cluster).await?;
    let mut pauses = [Vec::new(), Vec::new()];
    for _ in 0..context.rounds {
        for (signal, pauses) in [Signal::STOP, Signal::KILL].into_iter().zip(&mut pauses) {
            pauses.push(failover(context, &mut cluster, signal).await?.as_secs_f64());
        }
    }
    let [frozen, killed] = pauses.map(|pauses| Series::new(pauses, "s"));
    context.report.compare("pause of writes when the leader freezes", &frozen, &[("a killed leader", killed)])
}

async fn compare_replicated(context: &mut Context, cluster: &Cluster) -> anyhow::Result<()> {
    let dir = temp_dir()?;
    let etcd = context.peers.etcd(context.cores, &dir, MEMBERS).await?;
    // More writers would starve three unoptimised members on one core.
    let (many, duration) = context.size((WRITERS, Duration::from_secs(2)), (2, Duration::from_millis(200)));
    for (writers, index, role) in [(1, 0, "the leader"), (many, 0, "the leader"), (many, 1, "a follower")] {
        let member = leader_and_follower(&cluster.members, LEADER).await?[index];
        let mut sides = vec![(&cluster.members[member], Protocol::NacosGrpc)];
        if !etcd.is_empty() {
            let member = leader_and_follower(&etcd, "etcd_server_is_leader").await?[index];
            sides.push((&etcd[member], Protocol::EtcdPut));
        }
        let mut loads: Vec<_> =
            sides.iter().map(|&(server, protocol)| load(server, protocol, writers)).collect();
        let rounds = alternate(&mut loads, context.rounds, async |load| load.round(duration).await).await?;
        let (name, unit, value): (_, _, fn(f64) -> f64) = match writers {
            1 => ("time of a durable publish over gRPC, one writer".to_owned(), "ms", |rate| 1e3 / rate),
            _ => (format!("durable publish over gRPC, {writers} writers"), "a second", |rate| rate),
        };
        let mut series = Vec::new();
        for (&(server, protocol), rounds) in sides.iter().zip(rounds) {
            read_back(server, protocol, writers).await?;
            series.push((
                server.name,
                Series::new(rounds.iter().map(|round| value(round.rate)).collect(), unit),
            ));
        }
        context.report.compare(&format!("{name} at {role} of three"), &series[0].1, &series[1..])?;
    }
    Ok(())
}

/// Sends `signal` to the leader, and returns the time until a publish at a follower succeeds. The former leader is then
/// restarted.
async fn failover(context: &Context, cluster: &mut Cluster, signal: Signal) -> anyhow::Result<Duration> {
    // Lets the member that was last restarted settle.
    sleep(Duration::from_secs(context.size(3, 0))).await;
    let [leader, follower] = leader_and_follower(&cluster.members, LEADER).await?;
    let address = cluster.members[follower].http;
    let publish = async |content| {
        with_timeout("a publish", async {
            while fetch(address, &requests::publish("failover", content)).await.is_err() {
                sleep(RETRY_DELAY).await;
            }
            Ok(())
        })
        .await
    };
    publish("before").await?;
    let start = Instant::now();
    cluster.members[leader].process.signal(signal)?;
    publish("after").await?;
    let pause = start.elapsed();
    let stored = fetch(address, &requests::read_config("failover")).await?;
    anyhow::ensure!(stored == b"after", "read \"{}\" after the failover", stored.escape_ascii());
    cluster.restart(&context.nodes, leader)?;
    cluster.until_ready().await?;
    Ok(pause)
}

fn key(protocol: Protocol, writers: usize, index: usize) -> String {
    format!("{protocol:?}-{writers}-{index}")
}

/// Every key alternates between these, so that each publish is a change.
fn contents() -> [String; 2] {
    ["a", "b"].map(|letter| letter.repeat(CONTENT_BYTES))
}

pub(super) fn load(server: &Server, protocol: Protocol, writers: usize) -> Load {
    let (encode, expected): (fn(&str, &str) -> _, _) = match protocol {
        Protocol::Http => (requests::publish, "true"),
        Protocol::NacosGrpc => (payload::publish, "ConfigPublishResponse"),
        // A failed call has no response message at all.
        Protocol::EtcdPut => (etcd::put, ""),
    };
    let writes =
        |content: String| (0..KEYS).map(move |index| encode(&key(protocol, writers, index), &content));
    Load::new(server, protocol, writers, contents().into_iter().flat_map(writes).collect(), expected)
}

/// Checks the first key of every writer.
pub(super) async fn read_back(server: &Server, protocol: Protocol, writers: usize) -> anyhow::Result<()> {
    for key in (0..writers).map(|index| key(protocol, writers, index)) {
        let stored = match protocol {
            Protocol::EtcdPut => etcd::get(server.grpc, &key).await?.unwrap_or_default(),
            Protocol::Http | Protocol::NacosGrpc => fetch(server.http, &requests::read_config(&key)).await?,
        };
        let is_written = contents().iter().any(|content| content.as_bytes() == stored);
        anyhow::ensure!(is_written, "{} returns \"{}\" for {key}", server.name, stored.escape_ascii());
    }
    Ok(())
}
