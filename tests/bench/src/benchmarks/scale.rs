//! Three members with a million instances, subscribers and steady changes. No list may be empty or partial.

use crate::cluster::{Cluster, MEMBERS, is_ready};
use crate::context::Context;
use crate::grpc::{Client, payload};
use crate::http1::{Connection, fetch};
use crate::load::{Load, Protocol};
use crate::metrics::Metrics;
use crate::process::{CpuTime, Server};
use crate::report::{Series, grouped};
use crate::requests::{self, count_instances, lasting_metadata, request};
use crate::wait::{eventually, with_timeout};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

const INSTANCES_PER_SERVICE: usize = 10;
const CHANGES_PER_SECOND: u32 = 200;

/// Tasks that end only with an error.
type Observers = JoinSet<anyhow::Result<()>>;

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let instances = context.size(1_000_000, 1_000);
    let (services, period) =
        (instances / INSTANCES_PER_SERVICE, Duration::from_millis(context.size(20_000, 200)));
    let subscribers = (services / 10).min(context.max_connections());
    let row = |what: &str| format!("three members, {} instances: {what}", grouped(instances));
    let mut cluster = Cluster::start(&context.nodes).await?;
    let (mut observers, suspicions) = (Observers::new(), Arc::new(AtomicUsize::new(0)));
    let mut watchers: Observers =
        cluster.members.iter().map(|member| count_suspicions(member.http, suspicions.clone())).collect();

    let seconds = fill(&cluster, instances).await?.as_secs_f64();
    context.report.add(&row("all register, and reach every member"), seconds, "s")?;
    // The last member is restarted, so it has no subscribers.
    for index in 0..subscribers {
        let mut client =
            with_timeout("a subscriber", Client::connect(cluster.members[index % 2].grpc)).await?;
        ensure_complete(&client.call(&payload::subscribe(&service(index * 10))).await?)?;
        observers.spawn(async move {
            loop {
                ensure_complete(client.push("NotifySubscriberRequest").await?.json())?;
            }
        });
    }
    let name = row(&format!("a member with {} subscribers, idle", grouped(subscribers / 2)));
    context.report.add(&name, cpu_percent(&cluster.members[1], period).await?, "% of a core")?;

    observers.spawn(change_weights(cluster.members[0].http, instances));
    let name = row(&format!("the same with {CHANGES_PER_SECOND} changes a second"));
    context.report.add(&name, cpu_percent(&cluster.members[1], period).await?, "% of a core")?;
    context.report.add(
        &row("its heap"),
        cluster.members[1].process.heap()? as f64 / f64::from(1 << 20),
        "MiB",
    )?;
    let times = with_timeout("pushes", push_times(&cluster, context.size(100, 2))).await?;
    let (name, slowest) =
        (row("a change reaches a subscriber on another member"), times.iter().copied().fold(0.0, f64::max));
    context.report.compare(&name, &Series::new(times, "ms"), &[])?;
    context.report.add(&row("the slowest such change"), slowest, "ms")?;
    watchers.try_join_next().transpose()?.transpose()?;
    drop(watchers);
    context.report.add(
        &row("members reported as not up"),
        suspicions.load(Ordering::Relaxed) as f64,
        "times",
    )?;

    let start = Instant::now();
    cluster.restart_last(&context.nodes)?;
    let (restarted, mut turn) = (&cluster.members[MEMBERS - 1], 0);
    eventually("the restarted member", async || {
        turn += 7_919;
        // It may refuse lists until it is ready.
        if let Ok(list) = fetch(restarted.http, &requests::list(&service(turn % services))).await {
            ensure_complete(&list)?;
        }
        Ok(is_ready(restarted).await)
    })
    .await?;
    context.report.add(&row("a killed member is ready again"), start.elapsed().as_secs_f64(), "s")?;
    let mut connection = Connection::open(restarted.http).await?;
    for index in (0..services).rev() {
        ensure_complete(connection.send(&requests::list(&service(index)), usize::MAX).await?)?;
    }
    observers.try_join_next().transpose()?.transpose().map(drop)
}

fn service(index: usize) -> String {
    format!("service-{index}")
}

fn register(instance: usize, weight: usize) -> bytes::Bytes {
    requests::register(
        &service(instance / INSTANCES_PER_SERVICE),
        instance,
        weight,
        &lasting_metadata("1.4.2"),
    )
}

fn ensure_complete(list: &[u8]) -> anyhow::Result<()> {
    anyhow::ensure!(
        count_instances(list) == INSTANCES_PER_SERVICE,
        "incomplete list: {}",
        list.escape_ascii()
    );
    Ok(())
}

/// Registers a third of the instances at each member, and returns the time until every member has all.
async fn fill(cluster: &Cluster, instances: usize) -> anyhow::Result<Duration> {
    let loads = cluster.members.iter().enumerate().map(|(index, member)| {
        let share = (index..instances).step_by(MEMBERS).map(|instance| register(instance, 1));
        Load::new(member, Protocol::Http, 16, share.collect(), "ok")
    });
    let (loads, start): (Vec<_>, _) = (loads.collect(), Instant::now());
    for sent in loads.into_iter().map(Load::send_all).collect::<JoinSet<_>>().join_all().await {
        sent?;
    }
    for member in &cluster.members {
        eventually("all instances", async || {
            Ok(Metrics::scrape(member).await?.get("muster_instances")? == instances as f64)
        })
        .await?;
    }
    Ok(start.elapsed())
}

async fn count_suspicions(member: SocketAddr, count: Arc<AtomicUsize>) -> anyhow::Result<()> {
    loop {
        let list = fetch(member, &request("GET", "/nacos/v1/core/cluster/nodes")).await?;
        let up = memchr::memmem::find_iter(&list, br#""state":"UP""#).count();
        count.fetch_add(MEMBERS.saturating_sub(up), Ordering::Relaxed);
        sleep(Duration::from_millis(500)).await;
    }
}

/// Changes instances without changing their number.
async fn change_weights(member: SocketAddr, instances: usize) -> anyhow::Result<()> {
    let (mut connection, mut ticks) =
        (Connection::open(member).await?, interval(Duration::from_secs(1) / CHANGES_PER_SECOND));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for turn in 0.. {
        ticks.tick().await;
        connection.send(&register(turn * 7_919 % instances, 2 + turn / instances % 2), 0).await?;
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
