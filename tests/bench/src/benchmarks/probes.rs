//! CPU time of a whole process per check: a node, Nacos, a Consul agent, and a bare loop.

use super::guest::{health_settings, register_checked, register_instances};
use crate::bare::probes::{self as bare, BareProbes};
use crate::check_target::{self, ADDRESSES, Listener, Protocol};
use crate::context::Context;
use crate::http1::fetch;
use crate::metrics::{Metrics, until_writes_end};
use crate::node::temp_dir;
use crate::process::{CpuTime, Server};
use crate::report::{Series, grouped};
use crate::requests::{encode, request};
use crate::stats::{Round, warm_until_level};
use crate::wait::eventually;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep};

const INSTANCES_PER_SERVICE: usize = 100;

/// The checks that a side runs, and the time over which one round is measured.
#[derive(Clone, Copy)]
struct Workload {
    protocol: Protocol,
    targets: usize,
    interval_seconds: u64,
    window: Duration,
}

impl Workload {
    const fn rate(self) -> usize {
        self.targets / self.interval_seconds as usize
    }

    fn checker(self) -> String {
        json!({"type": self.protocol.plugin()}).to_string()
    }

    fn label(self) -> String {
        format!("`{}`, {} checks a second", self.protocol.plugin(), grouped(self.rate()))
    }
}

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let mut tasks = JoinSet::new();
    let target = check_target::listen(Protocol::Http, &mut tasks).await?;
    let window = Duration::from_secs(context.size(5, 1));
    let http =
        Workload { protocol: Protocol::Http, targets: context.size(2_000, 200), interval_seconds: 1, window };
    let tcp = Workload { protocol: Protocol::Tcp, ..http };
    let few = Workload { targets: context.size(1_000, 100), interval_seconds: context.size(5, 1), ..http };

    let ours = node(context, http, &target).await?;
    let mut others = vec![bare_loop(context, http, &target).await?];
    others.extend(nacos(context, http, &target).await?);
    others.extend(consul(context, http, &target).await?);
    context.report.compare(&http.label(), &Series::cpu(&ours), &others)?;

    let higher_rate = format!("Muster at {} a second", grouped(http.rate()));
    let measured = Series::cpu(&node(context, few, &target).await?);
    let others = [(higher_rate.as_str(), Series::cpu(&ours)), bare_loop(context, few, &target).await?];
    context.report.compare(&few.label(), &measured, &others)?;

    let measured = Series::cpu(&node(context, tcp, &target).await?);
    let others = [bare_loop(context, tcp, &target).await?];
    context.report.compare(&tcp.label(), &measured, &others)
}

async fn node(context: &Context, workload: Workload, target: &Listener) -> anyhow::Result<Vec<Round>> {
    let dir = temp_dir()?;
    let node = context.nodes.start(&dir, &health_settings(workload.interval_seconds))?;
    let services = workload.targets / INSTANCES_PER_SERVICE;
    register_checked(&node, &workload.checker(), services, INSTANCES_PER_SERVICE, target.address.port())
        .await?;
    // A `TCP` check opens no connection, so the target cannot count it.
    let passes = async || {
        let metrics = Metrics::scrape(&node).await?;
        Ok(metrics.sum("muster_plugin_verdicts_total", r#"outcome="passed""#)? as usize)
    };
    eventually("the first checks", async || Ok(passes().await? >= 2 * workload.targets)).await?;
    until_writes_end(&node, context.quiet_time()).await?;
    rounds(context, workload, &node, passes).await
}

async fn bare_loop(
    context: &Context,
    workload: Workload,
    target: &Listener,
) -> anyhow::Result<(&'static str, Series)> {
    let rate = workload.rate();
    let options = BareProbes { protocol: workload.protocol, port: target.address.port(), rate };
    let mut process = bare::start(context.cores, &options)?;
    // The loop keeps to its rate, and exits if a check fails.
    let started = Instant::now();
    let checks = async || Ok((started.elapsed().as_secs_f64() * rate as f64) as usize);
    let rounds = rounds(context, workload, &process, checks).await?;
    process.process.ensure_running()?;
    Ok((process.name, Series::cpu(&rounds)))
}

async fn nacos(
    context: &Context,
    workload: Workload,
    target: &Listener,
) -> anyhow::Result<Option<(&'static str, Series)>> {
    let Some(nacos) = &context.peers.nacos else { return Ok(None) };
    let dir = temp_dir()?;
    let server = nacos.start(context.network()?, context.cores, &dir).await?;
    // Nacos checks a quick target at the minimum interval, and rejects a maximum below 3 s.
    let timing = json!({"min": workload.interval_seconds * 1_000, "max": 5_000, "factor": 0.85}).to_string();
    let switch = format!("/nacos/v1/ns/operator/switches?entry=httpHealthParams&value={}", encode(&timing));
    fetch(server.http, &request("PUT", &switch)).await?;
    let services = workload.targets / INSTANCES_PER_SERVICE;
    register_instances(&server, &workload.checker(), services, INSTANCES_PER_SERVICE, target.address.port())
        .await?;
    let checks = async || Ok(target.accepted());
    let window = context.warm_up_window();
    warm_until_level(async || Ok(1.0 / round(window, &server, &checks).await?.cpu_us)).await?;
    Ok(Some((server.name, Series::cpu(&rounds(context, workload, &server, checks).await?))))
}

async fn consul(
    context: &Context,
    workload: Workload,
    target: &Listener,
) -> anyhow::Result<Option<(&'static str, Series)>> {
    let check = |index: usize| {
        let url = format!("http://127.0.0.{}:{}/", index % usize::from(ADDRESSES) + 1, target.address.port());
        json!({"name": format!("check-{index}"), "http": url, "interval": format!("{}s", workload.interval_seconds)})
    };
    let definitions: Vec<_> = (0..workload.targets).map(check).collect();
    let dir = temp_dir()?;
    let Some(agent) = context.peers.consul(context.cores, &dir, "checks", &definitions).await? else {
        return Ok(None);
    };
    let rounds = rounds(context, workload, &agent, async || Ok(target.accepted())).await?;
    Ok(Some((agent.name, Series::cpu(&rounds))))
}

/// Measures `server` after one round of warm-up. `checks` returns how many checks it has made so far.
async fn rounds(
    context: &Context,
    workload: Workload,
    server: &Server,
    checks: impl AsyncFn() -> anyhow::Result<usize>,
) -> anyhow::Result<Vec<Round>> {
    let mut rounds = Vec::new();
    for _ in 0..=context.rounds {
        rounds.push(round(workload.window, server, &checks).await?);
    }
    Ok(rounds.split_off(1))
}

async fn round(
    window: Duration,
    server: &Server,
    checks: &impl AsyncFn() -> anyhow::Result<usize>,
) -> anyhow::Result<Round> {
    // A count may cost the server CPU time, so both are taken outside of the measurement.
    let before = checks().await?;
    let cpu = CpuTime::now(server.process.id())?;
    let started = Instant::now();
    sleep(window).await;
    let used = cpu.elapsed()?;
    Ok(Round::new(checks().await? - before, started.elapsed(), used))
}
