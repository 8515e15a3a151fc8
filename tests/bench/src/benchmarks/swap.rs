//! Repeated rollouts of a health check plugin under load. Every check must reach a verdict, and no instance may
//! become unhealthy.

use super::guest::{self, GuestNode};
use crate::check_target::{self, Protocol};
use crate::context::Context;
use crate::grpc::{Client, payload};
use crate::report::{Series, grouped};
use anyhow::Context as _;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Two test plugins that both pass a target that accepts their connection.
const VERSIONS: [&str; 2] = ["connects", "counts_calls"];

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let (targets, rollouts) = context.size((10_000, 10), (200, 2));
    // Fills the plugin cache. A running node compiles at low priority, which is slow on a busy machine.
    drop(GuestNode::start(context, VERSIONS[1])?);
    let node = GuestNode::start(context, VERSIONS[0])?;
    // These tasks only end with an error.
    let mut background = JoinSet::new();
    let port = check_target::listen(Protocol::Tcp, &mut background).await?.address.port();
    node.register(1, targets, port).await?;
    background.spawn(watch_health(Client::connect(node.server.grpc).await?));

    let before = node.lateness().await?;
    let mut times = Vec::new();
    for version in VERSIONS.iter().cycle().skip(1).take(rollouts) {
        let start = Instant::now();
        node.install(version).await?;
        times.push(start.elapsed().as_secs_f64() * 1e3);
    }
    let lateness = node.lateness().await?.since(&before);
    for index in 0..targets {
        let explained = node.admin(&format!("explain?{}", guest::instance(0, index))).await?;
        let inconclusive =
            explained["probe"]["inconclusive"].as_u64().context("explain has no check counts")?;
        anyhow::ensure!(inconclusive == 0, "a check reached no verdict: {explained}");
    }
    background.try_join_next().transpose()?.transpose()?;

    let name = |measurement| format!("{rollouts} rollouts with {} targets: {measurement}", grouped(targets));
    context.report.compare(&name("time for one"), &Series::new(times, "ms"), &[])?;
    context.report.add(&name("checks started within 100 ms"), lateness.percent_on_time(), "%")
}

async fn watch_health(mut client: Client) -> anyhow::Result<()> {
    client.call(&payload::subscribe(&guest::name(0))).await?;
    loop {
        let push = client.push("NotifySubscriberRequest").await?;
        anyhow::ensure!(!push.contains(r#""healthy":false"#), "an instance became unhealthy");
    }
}
