//! CPU time of a whole node per HTTP check, against a Consul agent that runs the same checks.

use super::guest::{health_settings, register_checked};
use crate::check_target::{self, ADDRESSES, Listener, Protocol};
use crate::context::Context;
use crate::node::temp_dir;
use crate::process::{CpuTime, Server};
use crate::report::{Series, grouped};
use crate::stats::Round;
use crate::wait::eventually;
use anyhow::Context as _;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep};

const INSTANCES_PER_SERVICE: usize = 100;

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let (targets, seconds) = context.size((2_000, 5), (100, 1));
    let (dir, mut tasks) = (temp_dir()?, JoinSet::new());

    // Both run at the same time, each with its own target, so that other load affects them alike.
    let listener = check_target::listen(Protocol::Http, &mut tasks).await?;
    let node = context.nodes.start(&dir, &health_settings(seconds))?;
    let services = targets / INSTANCES_PER_SERVICE;
    register_checked(&node, r#"{"type":"HTTP"}"#, services, INSTANCES_PER_SERVICE, listener.address.port())
        .await?;
    let mut sides = vec![(node, listener)];

    let listener = check_target::listen(Protocol::Http, &mut tasks).await?;
    let url = |index: usize| {
        format!("http://127.0.0.{}:{}/", index % usize::from(ADDRESSES) + 1, listener.address.port())
    };
    let interval = format!("{seconds}s");
    let check = |index| json!({"name": format!("check-{index}"), "http": url(index), "interval": interval});
    let checks: Vec<_> = (0..targets).map(check).collect();
    sides.extend(
        context.peers.consul(context.cores, &dir, "checks", &checks).await?.map(|agent| (agent, listener)),
    );

    // The first checks also record each instance's health.
    let warm_up = context.size(4, 1) * targets;
    eventually("the first checks", async || Ok(sides.iter().all(|(_, target)| target.accepted() >= warm_up)))
        .await?;
    let mut rounds = vec![Vec::new(); sides.len()];
    for _ in 0..context.rounds {
        let starts = sides.iter().map(Reading::now).collect::<anyhow::Result<Vec<_>>>()?;
        sleep(Duration::from_secs(context.size(2, 1) * seconds)).await;
        for ((start, (_, target)), rounds) in starts.iter().zip(&sides).zip(&mut rounds) {
            eventually("a check", async || Ok(target.accepted() > start.checks)).await?;
            rounds.push(Round::new(
                target.accepted() - start.checks,
                start.time.elapsed(),
                start.cpu.elapsed()?,
            ));
        }
    }
    let series: Vec<_> =
        sides.iter().zip(&rounds).map(|((server, _), rounds)| (server.name, Series::cpu(rounds))).collect();
    let ((_, muster), peers) = series.split_first().context("no node")?;
    context.report.compare(
        &format!("`HTTP` check of {} targets, whole process", grouped(targets)),
        muster,
        peers,
    )
}

/// The counters of one server at the start of a round.
struct Reading {
    cpu: CpuTime,
    checks: usize,
    time: Instant,
}

impl Reading {
    fn now((server, target): &(Server, Listener)) -> anyhow::Result<Self> {
        Ok(Self { cpu: CpuTime::now(server.process.id())?, checks: target.accepted(), time: Instant::now() })
    }
}
