//! Time from a change until the last gRPC client is notified, against r-nacos.

use crate::context::Context;
use crate::grpc::{Client, payload};
use crate::http1::{self, fetch};
use crate::nacos;
use crate::node::temp_dir;
use crate::process::Server;
use crate::report::{Series, grouped};
use crate::requests::{self, count_instances, lasting_metadata};
use crate::stats::{alternate, median, warm_until_level};
use crate::wait::with_timeout;
use anyhow::Context as _;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// The name of the service and of the configuration.
const NAME: &str = "watched";
const INSTANCES: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Topic {
    Service,
    Configuration,
}

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let dir = temp_dir()?;
    let mut servers = vec![context.nodes.start(&dir, "")?];
    servers.extend(context.peers.r_nacos(context.cores, &dir).await?);
    compare(context, &servers).await
}

/// Compares the first of `servers` with the others.
pub(super) async fn compare(context: &mut Context, servers: &[Server]) -> anyhow::Result<()> {
    let (subscribers, listeners) = context.size((1_000, 200), (50, 20));
    for (topic, count, changes_per_round, name) in [
        (Topic::Service, subscribers, 2, format!("one change to {} subscribers", grouped(subscribers))),
        (Topic::Configuration, listeners, 8, format!("one publish to {listeners} listeners")),
    ] {
        let mut audiences = Vec::new();
        for server in servers {
            audiences
                .push(with_timeout("clients to connect", Audience::connect(server, topic, count)).await?);
        }
        for audience in audiences.iter_mut().filter(|audience| audience.server.name == nacos::NAME) {
            warm_until_level(async || audience.speed(context.warm_up_window()).await).await?;
        }
        let times = alternate(&mut audiences, context.rounds * changes_per_round, async |audience| {
            let server = audience.server.name;
            with_timeout("notifications", audience.change())
                .await
                .with_context(|| format!("{name} of {server}"))
        })
        .await?;
        let series: Vec<_> = servers
            .iter()
            .zip(times)
            .map(|(server, times)| (server.name, Series::new(times, "ms")))
            .collect();
        context.report.compare(&name, &series[0].1, &series[1..])?;
    }
    Ok(())
}

/// Clients that watch one topic, each on its own connection.
struct Audience<'a> {
    server: &'a Server,
    topic: Topic,
    /// Clients wait for the next change at all times, so that they respond to the server's liveness checks.
    waiting: JoinSet<anyhow::Result<(Client, Instant)>>,
    changes: usize,
}

impl<'a> Audience<'a> {
    async fn connect(server: &'a Server, topic: Topic, count: usize) -> anyhow::Result<Self> {
        let watch = match topic {
            Topic::Service => {
                for index in 0..INSTANCES {
                    fetch(server.http, &requests::register(NAME, index, 1, &lasting_metadata("1.4.2")))
                        .await?;
                }
                payload::subscribe(NAME)
            }
            Topic::Configuration => payload::listen(NAME),
        };
        let mut waiting = JoinSet::new();
        for _ in 0..count {
            let mut client = Client::connect(server.grpc).await?;
            client.call(&watch).await?;
            waiting.spawn(notified(client, topic, marker(1)));
        }
        Ok(Self { server, topic, waiting, changes: 0 })
    }

    /// Makes changes for `window`, and returns the reciprocal of their median time.
    async fn speed(&mut self, window: Duration) -> anyhow::Result<f64> {
        let start = Instant::now();
        let mut times = Vec::new();
        while times.is_empty() || start.elapsed() < window {
            times.push(with_timeout("notifications", self.change()).await?);
        }
        Ok(median(times).recip())
    }

    /// Makes one change and returns the milliseconds from before its request until the last notification.
    async fn change(&mut self) -> anyhow::Result<f64> {
        self.changes += 1;
        let (topic, next_marker, marker) = (self.topic, marker(self.changes + 1), marker(self.changes));
        let (request, pause) = match topic {
            // Longer than the node's push delay, within which it would hold a change back to batch it.
            Topic::Service => (requests::register(NAME, 0, 1, &lasting_metadata(&marker)), 600),
            Topic::Configuration => (requests::publish(NAME, &format!("{marker:x<256}")), 20),
        };
        sleep(Duration::from_millis(pause)).await;
        let mut publisher = http1::Connection::open(self.server.http).await?;
        let start = Instant::now();
        publisher.send(&request, 0).await?;
        let (mut last, mut clients) = (start, Vec::new());
        while let Some(result) = self.waiting.join_next().await {
            let (client, time) = result??;
            anyhow::ensure!(time >= start, "a client was notified before the change");
            last = last.max(time);
            clients.push(client);
        }
        // Only now, so that the clients do not delay each other's timestamps.
        for mut client in clients {
            if topic == Topic::Configuration {
                let response = client.call(&payload::read_config(NAME)).await?;
                let is_new = memchr::memmem::find(&response, marker.as_bytes()).is_some();
                anyhow::ensure!(is_new, "a notified listener read old content");
            }
            client.acknowledge().await?;
            self.waiting.spawn(notified(client, topic, next_marker.clone()));
        }
        Ok((last - start).as_secs_f64() * 1e3)
    }
}

/// Returns the text that identifies a change in the content or the metadata.
fn marker(change: usize) -> String {
    format!("change-{change:05}")
}

async fn notified(mut client: Client, topic: Topic, marker: String) -> anyhow::Result<(Client, Instant)> {
    match topic {
        Topic::Service => loop {
            let push = client.push("NotifySubscriberRequest").await?;
            if push.contains(&marker) {
                anyhow::ensure!(count_instances(push.json()) == INSTANCES, "a pushed list is incomplete");
                break;
            }
        },
        Topic::Configuration => drop(client.push("ConfigChangeNotifyRequest").await?),
    }
    Ok((client, Instant::now()))
}
