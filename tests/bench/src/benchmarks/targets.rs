//! The check scheduler with many targets. The plugin passes without connecting, so no network is measured.

use super::guest::GuestNode;
use crate::context::Context;
use crate::metrics::until_writes_end;
use crate::process::CpuTime;
use crate::report::grouped;
use crate::wait::eventually;
use tokio::time::{Instant, sleep};

pub(super) const GUEST: &str = "does_nothing";
const INSTANCES_PER_SERVICE: usize = 100;
/// Never connected to.
const CHECK_PORT: u16 = 1;

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let targets = context.size(100_000, 500);
    let node = GuestNode::start(context, GUEST)?;
    node.register(targets / INSTANCES_PER_SERVICE, INSTANCES_PER_SERVICE, CHECK_PORT).await?;
    // Every target has its first check within one interval.
    sleep(node.interval).await;
    until_writes_end(&node.server, context.quiet_time()).await?;

    let before = node.lateness().await?;
    let (cpu, start) = (CpuTime::now(node.server.process.id())?, Instant::now());
    sleep(node.interval * u32::try_from(context.rounds)?).await;
    eventually("a check", async || Ok(node.lateness().await?.checks() > before.checks())).await?;
    let (lateness, seconds) = (node.lateness().await?.since(&before), start.elapsed().as_secs_f64());
    let cores = cpu.elapsed()?.as_secs_f64() / seconds;

    let name = |measurement| format!("{} targets every {:?}: {measurement}", grouped(targets), node.interval);
    context.report.add(&name("checks"), lateness.checks() / seconds, "per second")?;
    context.report.add(&name("started within 100 ms"), lateness.percent_on_time(), "%")?;
    context.report.add(&name("CPU"), cores, "cores")
}
