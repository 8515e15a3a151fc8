//! Durable publishes, against etcd and r-nacos.

use crate::cluster::{Cluster, MEMBERS, leader_and_follower};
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
use std::time::Duration;

const WRITERS: usize = 64;
const FEW_WRITERS: usize = 16;
/// A multiple of the writers, so that one writer makes all changes to a key, in order.
const KEYS: usize = WRITERS * 64;
const CONTENT_BYTES: usize = 256;
const LEADER: &str = r#"muster_raft_role{role="leader"}"#;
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

/// Three members of Muster against three of etcd, with all writers at the leader or at one follower.
pub(super) async fn run_replicated(context: &mut Context) -> anyhow::Result<()> {
    let (cluster, dir) = (Cluster::start(&context.nodes).await?, temp_dir()?);
    let etcd = context.peers.etcd(context.cores, &dir, MEMBERS).await?;
    // More writers would starve three unoptimised members on one core.
    let (writers, duration) =
        context.size((WRITERS, Duration::from_secs(2)), (2, Duration::from_millis(200)));
    for (index, role) in ["the leader", "a follower"].into_iter().enumerate() {
        let member = leader_and_follower(&cluster.members, LEADER).await?[index];
        let mut sides = vec![(member, Protocol::NacosGrpc)];
        if !etcd.is_empty() {
            sides
                .push((leader_and_follower(&etcd, "etcd_server_is_leader").await?[index], Protocol::EtcdPut));
        }
        let mut loads: Vec<_> =
            sides.iter().map(|&(server, protocol)| load(server, protocol, writers)).collect();
        let rounds = alternate(&mut loads, context.rounds, async |load| load.round(duration).await).await?;
        let mut series = Vec::new();
        for (&(server, protocol), rounds) in sides.iter().zip(rounds) {
            read_back(server, protocol, writers).await?;
            series.push((
                server.name,
                Series::new(rounds.iter().map(|round| round.rate).collect(), "a second"),
            ));
        }
        let name = format!("durable publish over gRPC, {writers} writers at {role} of three");
        context.report.compare(&name, &series[0].1, &series[1..])?;
    }
    Ok(())
}

fn key(protocol: Protocol, writers: usize, index: usize) -> String {
    format!("{protocol:?}-{writers}-{index}")
}

/// Every key alternates between these, so that each publish is a change.
fn contents() -> [String; 2] {
    ["a", "b"].map(|letter| letter.repeat(CONTENT_BYTES))
}

fn load(server: &Server, protocol: Protocol, writers: usize) -> Load {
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
async fn read_back(server: &Server, protocol: Protocol, writers: usize) -> anyhow::Result<()> {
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
