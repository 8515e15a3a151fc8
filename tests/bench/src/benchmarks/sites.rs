//! Failover to another site, and the cost of its copies. Each site is one node.

use super::memory::{INSTANCES_PER_SERVICE, register_instances, settled_heap};
use crate::check_target::Endpoint;
use crate::context::Context;
use crate::grpc::{Client, payload};
use crate::metrics::Metrics;
use crate::node::temp_dir;
use crate::process::Server;
use crate::report::{Series, grouped};
use crate::wait::{eventually, with_timeout};
use anyhow::Context as _;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// A site in its restart hold removes no copies.
const SETTINGS: &str = "[naming]\nrestart-hold = '0s'\n";
const COPIES: &str = r#"muster_site_copies{site="other"}"#;
const AGE: &str = r#"muster_site_age_seconds{site="other"}"#;
const PUSH: &str = "NotifySubscriberRequest";
/// The interval at which a node reads another site.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Covers two of the whole listings that a node reads once a minute.
const CPU_WINDOW: Duration = Duration::from_secs(120);
/// The age from which a site counts as silent.
const SILENT_SECONDS: f64 = 60.0;

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    // First, because it fills the plugin cache. A node that compiled plugins would hide growth of its heap.
    failover(context).await?;
    copies(context).await
}

/// Returns the settings of a node that reads all services of `other`.
fn reader_settings(other: &Server) -> String {
    let url = format!("http://{}/nacos", other.http);
    format!("{SETTINGS}[[site]]\nname = 'other'\nurls = ['{url}']\nnamespace = '*'\nservice = '*'\n")
}

async fn until_copied(reader: &Server, count: usize) -> anyhow::Result<()> {
    eventually("the copies", async || Ok(Metrics::scrape(reader).await?.get(COPIES)? == count as f64)).await
}

async fn failover(context: &mut Context) -> anyhow::Result<()> {
    let dirs = [temp_dir()?, temp_dir()?];
    let other = context.nodes.start(&dirs[0], SETTINGS)?;
    let here = context.nodes.start(&dirs[1], &reader_settings(&other))?;
    for node in [&here, &other] {
        // With a long timeout, a busy machine fails no instance.
        let bind = "check bind HTTP --readiness --interval 1s --timeout 10s --fall 1";
        context.nodes.run_cli(node, &bind.split(' ').collect::<Vec<_>>())?;
    }
    let count: u32 = context.size(20, 1);
    let mut services = Vec::new();
    for index in 0..count {
        let name = format!("pay-{index}");
        let own = Provider::start(&here, &name).await?;
        let remote = [Provider::start(&other, &name).await?, Provider::start(&other, &name).await?];
        services.push((name, own, remote));
        // Spreads the probes, so that verdicts fall at all distances from the next poll.
        sleep(POLL_INTERVAL / count).await;
    }
    until_copied(&here, 2 * services.len()).await?;
    let mut fallbacks = Vec::new();
    let mut removals = Vec::new();
    for (name, own, [failing, survivor]) in &services {
        let mut subscriber = Client::connect(here.grpc).await?;
        subscriber.call(&payload::subscribe(name)).await?;
        until_listed(&mut subscriber, &[own]).await?;
        fallbacks.push(own.fail(&mut subscriber, &[failing, survivor]).await?);
        removals.push(failing.fail(&mut subscriber, &[survivor]).await?);
    }
    for (name, times) in [
        ("the last own instance fails, until a subscriber has the other site's", fallbacks),
        ("an instance at the other site fails, until it leaves the list here", removals),
    ] {
        let slowest = times.iter().copied().fold(0.0, f64::max);
        context.report.compare(name, &Series::new(times, "ms"), &[])?;
        context.report.add(&format!("the slowest of {count} such failures"), slowest, "ms")?;
    }
    Ok(())
}

/// Waits for a push whose healthy instances are exactly `expected`.
async fn until_listed(subscriber: &mut Client, expected: &[&Provider]) -> anyhow::Result<()> {
    let expected: BTreeSet<_> = expected.iter().map(|provider| u64::from(provider.endpoint.port)).collect();
    with_timeout("a push of the expected instances", async {
        loop {
            let push: Value = serde_json::from_slice(subscriber.push(PUSH).await?.json())?;
            let hosts = push["serviceInfo"]["hosts"].as_array().context("a push has no list")?;
            let healthy = hosts.iter().filter(|host| host["healthy"] == true);
            if healthy.filter_map(|host| host["port"].as_u64()).collect::<BTreeSet<_>>() == expected {
                return subscriber.acknowledge().await;
            }
        }
    })
    .await
}

/// An ephemeral instance with its health endpoint. It stays registered until it is dropped.
struct Provider {
    endpoint: Endpoint,
    _tasks: JoinSet<anyhow::Result<()>>,
}

impl Provider {
    async fn start(node: &Server, service: &str) -> anyhow::Result<Self> {
        let endpoint = Endpoint::start(Ipv4Addr::LOCALHOST).await?;
        let mut tasks = JoinSet::new();
        let mut client = Client::connect(node.grpc).await?;
        client.call(&payload::register_with(service, "127.0.0.1", endpoint.port, &json!({}))).await?;
        // This push never arrives, but waiting for it keeps the client responding to liveness checks.
        tasks.spawn(async move { client.push(PUSH).await.map(drop) });
        Ok(Self { endpoint, _tasks: tasks })
    }

    /// Fails from now on. Returns the milliseconds from the first failed probe until `subscriber` has `expected`.
    async fn fail(&self, subscriber: &mut Client, expected: &[&Self]) -> anyhow::Result<f64> {
        // Longer than the node's push delay, within which it would hold a change back to batch it.
        sleep(Duration::from_millis(600)).await;
        self.endpoint.fail();
        until_listed(subscriber, expected).await?;
        let start = self.endpoint.failed_at().context("the list changed before a probe failed")?;
        Ok(start.elapsed().as_secs_f64() * 1e3)
    }
}

/// Measures a reader, the node that it reads, and a node with the same instances that nobody reads.
async fn copies(context: &mut Context) -> anyhow::Result<()> {
    let count = context.size(50_000, 500);
    let dirs = [temp_dir()?, temp_dir()?, temp_dir()?];
    let read = context.nodes.start(&dirs[0], SETTINGS)?;
    let unread = context.nodes.start(&dirs[1], SETTINGS)?;
    let reader = context.nodes.start(&dirs[2], &reader_settings(&read))?;
    let empty_heaps = [settled_heap(context, &reader).await?, settled_heap(context, &unread).await?];
    for node in [&unread, &read] {
        register_instances(node, count, INSTANCES_PER_SERVICE).await?;
    }
    until_copied(&reader, count).await?;
    // Longer than the reader takes to save the new copies.
    sleep(Duration::from_secs(context.size(10, 0))).await;
    let window = context.size(CPU_WINDOW, Duration::from_millis(200));
    // Unlike `CpuTime`, this includes the threads that handle a whole listing and then exit.
    let cpu_times =
        || anyhow::Ok([reader.process.cpu_time()?, read.process.cpu_time()?, unread.process.cpu_time()?]);
    let before = cpu_times()?;
    sleep(window).await;
    let after = cpu_times()?;
    let [reading, serving, holding] =
        [0, 1, 2].map(|node| 100.0 * (after[node] - before[node]).div_duration_f64(window));
    let heaps = [settled_heap(context, &reader).await?, settled_heap(context, &unread).await?];
    let [copy, instance] = [0, 1].map(|node| (heaps[node] as f64 - empty_heaps[node] as f64) / count as f64);

    let metrics = Metrics::scrape(&reader).await?;
    metrics.ensure(COPIES, count)?;
    anyhow::ensure!(metrics.get(AGE)? < SILENT_SECONDS, "the reader has stopped reading");
    Metrics::scrape(&unread).await?.ensure("muster_instances", count)?;
    let count = grouped(count);
    for (name, percent) in [
        (format!("CPU of a member that reads {count} unchanged copies"), reading),
        ("CPU of the member that it reads, beyond holding the instances".into(), serving - holding),
        ("CPU of a member that only holds the instances".into(), holding),
    ] {
        context.report.add(&name, percent, "% of a core")?;
    }
    context.report.compare(
        &format!("heap per copy, with {count}"),
        &Series::new(vec![copy], "bytes"),
        &[("an ephemeral instance", Series::new(vec![instance], "bytes"))],
    )
}
