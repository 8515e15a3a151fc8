//! Three members with a million instances, subscribers and steady changes. No list may be empty or partial.

mod fleet;

use crate::cluster::{Cluster, MEMBERS, is_ready};
use crate::context::Context;
use crate::grpc::{Client, payload};
use crate::http1::{Connection, fetch};
use crate::metrics::Metrics;
use crate::process::{CpuTime, Server};
use crate::report::{Series, grouped, mib};
use crate::requests::{self, METADATA, count_instances, request};
use crate::wait::{eventually, with_timeout};
use fleet::{Fleet, ensure_complete, service};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

const CHANGES_PER_SECOND: u32 = 200;
/// A prime, which spreads consecutive turns over the services.
const STRIDE: usize = 7_919;

/// Tasks that end only with an error.
type Observers = JoinSet<anyhow::Result<()>>;

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(&context.nodes).await?;
    let (clients, services_per_client) = context.size((10_000, 100), (30, 10));
    let fleet = Fleet::new(&cluster, clients.min(context.max_connections()), services_per_client);
    let suspicions = Arc::new(AtomicUsize::new(0));
    let mut watchers: Observers =
        cluster.members.iter().map(|member| count_suspicions(member.http, suspicions.clone())).collect();
    let mut observers = fill(context, &cluster, &fleet).await?;
    cluster.until_ready().await?;
    let (member, period) = (&cluster.members[1], Duration::from_millis(context.size(10_000, 200)));
    context.report.add("CPU of a member, idle", cpu_percent(member, period).await?, "% of a core")?;

    observers.spawn(churn(cluster.members[0].http, fleet.clone()));
    let name = format!("CPU of a member, with {CHANGES_PER_SECOND} changes a second");
    context.report.add(&name, cpu_percent(member, period).await?, "% of a core")?;
    context.report.add("heap of a member", mib(member.process.heap()?), "MiB")?;
    let times = with_timeout("pushes", push_times(&cluster, context.size(100, 2))).await?;
    let slowest = times.iter().copied().fold(0.0, f64::max);
    context.report.compare(
        "a change reaches a subscriber on another member",
        &Series::new(times, "ms"),
        &[],
    )?;
    context.report.add("the slowest such change", slowest, "ms")?;
    ensure_running(&mut watchers)?;
    drop(watchers);
    let suspicions = suspicions.load(Ordering::Relaxed) as f64;
    context.report.add("a member was reported as not up", suspicions, "times")?;
    // A list that was read stays cached. The failover is checked by reading all, so this is the heap to compare with.
    ensure_all_complete(member, &fleet).await?;
    context.report.add("heap of a member once every list was read", mib(member.process.heap()?), "MiB")?;
    restart(context, &mut cluster, &fleet, &mut observers).await
}

/// Starts the clients, and returns them once every member has all instances.
async fn fill(context: &mut Context, cluster: &Cluster, fleet: &Arc<Fleet>) -> anyhow::Result<Observers> {
    let (start, mut clients) = (Instant::now(), fleet.start());
    until_settled(fleet, &mut clients).await?;
    for member in &cluster.members {
        eventually("all instances", async || {
            Ok(Metrics::scrape(member).await?.get("muster_instances")? == fleet.instances() as f64)
        })
        .await?;
    }
    let [count, instances, services] = [fleet.clients, fleet.instances(), fleet.services()].map(grouped);
    let name = format!("{count} clients register {instances} instances in {services} services");
    context.report.add(&name, start.elapsed().as_secs_f64(), "s")?;
    Ok(clients)
}

/// Kills a member and starts it again, while its clients move to the others.
async fn restart(
    context: &mut Context,
    cluster: &mut Cluster,
    fleet: &Fleet,
    observers: &mut Observers,
) -> anyhow::Result<()> {
    let start = Instant::now();
    fleet.expect_failover();
    cluster.restart(&context.nodes, MEMBERS - 1)?;
    let restarted = &cluster.members[MEMBERS - 1];
    eventually("the restarted member", async || Ok(is_ready(restarted).await)).await?;
    context.report.add("a killed member is ready again", start.elapsed().as_secs_f64(), "s")?;
    ensure_all_complete(restarted, fleet).await?;
    until_settled(fleet, observers).await?;
    // Longer than the time for which the instances of its former connections may stay listed.
    sleep(Duration::from_secs(context.size(40, 0))).await;
    cluster.until_ready().await?;
    for member in &cluster.members {
        ensure_all_complete(member, fleet).await?;
    }
    let running = &cluster.members[1];
    let [heap, other] =
        [restarted.process.heap()?, running.process.heap()?].map(|heap| Series::new(vec![mib(heap)], "MiB"));
    context.report.compare(
        "heap of that member afterwards",
        &heap,
        &[("a member that kept running", other)],
    )?;
    for (member, name) in [(restarted, "the restarted member"), (running, "a member that kept running")] {
        context.report.add(&format!("peak memory of {name}"), mib(member.process.peak_memory()?), "MiB")?;
        // The benchmark may run an old release, which does not measure it.
        if let Ok(seconds) = Metrics::scrape(member).await?.get("muster_naming_longest_step_seconds") {
            context.report.add(&format!("longest step of {name}"), seconds * 1e3, "ms")?;
        }
    }
    context.report.add("a running member sent a client away", fleet.unexpected_moves() as f64, "times")?;
    ensure_running(observers)
}

/// Waits until all clients have registered and have complete lists. Only a time without any progress is limited.
async fn until_settled(fleet: &Fleet, clients: &mut Observers) -> anyhow::Result<()> {
    while !fleet.is_settled() {
        let before = fleet.connections();
        eventually("all clients", async || {
            ensure_running(clients).map(|()| fleet.is_settled() || fleet.connections() > before)
        })
        .await?;
    }
    Ok(())
}

fn ensure_running(tasks: &mut Observers) -> anyhow::Result<()> {
    tasks.try_join_next().transpose()?.transpose().map(drop)
}

async fn ensure_all_complete(member: &Server, fleet: &Fleet) -> anyhow::Result<()> {
    let mut connection = Connection::open(member.http).await?;
    for index in (0..fleet.services()).rev() {
        ensure_complete(connection.send(&requests::list(&service(index)), usize::MAX).await?)?;
    }
    Ok(())
}

async fn count_suspicions(member: SocketAddr, count: Arc<AtomicUsize>) -> anyhow::Result<()> {
    loop {
        let list = fetch(member, &request("GET", "/nacos/v1/core/cluster/nodes")).await?;
        let up = memchr::memmem::find_iter(&list, br#""state":"UP""#).count();
        count.fetch_add(MEMBERS.saturating_sub(up), Ordering::Relaxed);
        sleep(Duration::from_millis(500)).await;
    }
}

/// Adds an instance to one service after another, and removes it again.
async fn churn(member: SocketAddr, fleet: Arc<Fleet>) -> anyhow::Result<()> {
    let (mut connection, mut ticks) =
        (Connection::open(member).await?, interval(Duration::from_secs(1) / CHANGES_PER_SECOND));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for turn in 0.. {
        let (name, host) = (service(turn * STRIDE % fleet.services()), fleet.clients + turn);
        for change in [requests::register(&name, host, 1, METADATA), requests::deregister(&name, host)] {
            ticks.tick().await;
            if let Err(error) = connection.send(&change, 0).await.map(drop) {
                fleet.after_refusal(0, &error).await?;
                connection = Connection::open(member).await?;
            }
        }
    }
    Ok(())
}

async fn cpu_percent(member: &Server, period: Duration) -> anyhow::Result<f64> {
    let cpu = CpuTime::now(member.process.id())?;
    sleep(period).await;
    Ok(100.0 * cpu.elapsed()?.div_duration_f64(period))
}

/// Returns the milliseconds from registrations at one member until their pushes at another.
async fn push_times(cluster: &Cluster, count: usize) -> anyhow::Result<Vec<f64>> {
    let mut publisher = Client::connect(cluster.members[0].grpc).await?;
    let mut subscriber = Client::connect(cluster.members[1].grpc).await?;
    let mut times = Vec::new();
    for index in 0..count {
        let name = format!("probe-{index}-");
        subscriber.call(&payload::subscribe(&name)).await?;
        sleep(Duration::from_millis(100)).await;
        let start = Instant::now();
        publisher.call(&payload::register(&name, index)).await?;
        loop {
            let push = subscriber.push("NotifySubscriberRequest").await?;
            if push.contains(&name) && count_instances(push.json()) == 1 {
                break;
            }
        }
        times.push(start.elapsed().as_secs_f64() * 1e3);
    }
    Ok(times)
}
