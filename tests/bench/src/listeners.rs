//! Listeners of configurations: how soon the last one is told, and what each occupies.

use crate::grpc::{Subscriber, kind, payload};
use crate::herald::Herald;
use crate::node::Site;
use crate::process::{Server, bytes_each, resident_when_idle, settled};
use crate::report::Goal;
use crate::stats::median;
use crate::{Context, configs, load};
use anyhow::Context as _;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// Changes for each round of other benchmarks: one takes milliseconds, and its fsync much or little of them.
const CHANGES: usize = 4;
/// Until a listener is told, at most.
const PATIENCE: Duration = Duration::from_secs(30);

/// Reports the time from before a publication until the last of `count` listeners is told, who are spread over `members`.
///
/// # Errors
/// Somebody is not told.
pub(crate) fn told(
    context: &mut Context,
    benchmark: &'static str,
    members: &[SocketAddr],
    (count, goal_ms): (usize, f64),
) -> anyhow::Result<()> {
    let changes = context.shape.rounds * CHANGES;
    let (times, bare) = one_thread()?.block_on(async {
        let (mut audience, mut times) = (Audience::of(members, count).await?, Vec::new());
        for _ in 0..changes {
            times.push(audience.change().await?);
        }
        // One after the other: both together may be more sockets than a process can have.
        drop(audience);
        let (mut herald, mut bare) = (Herald::start(count).await?, Vec::new());
        for _ in 0..changes {
            bare.push(timeout(PATIENCE, herald.change()).await??.as_secs_f64() * 1_000.0);
        }
        anyhow::Ok((times, median(&bare)))
    })?;
    let spread = if members.len() > 1 { format!(" on {} members", members.len()) } else { String::new() };
    let details = [
        ("bare-ms", bare),
        ("first-ms", times[0]),
        ("longest-ms", times.iter().copied().fold(0.0, f64::max)),
    ];
    let name = format!("last of {count} listeners{spread} told");
    context.report.add(benchmark, name, (median(&times), "ms"), Goal::AtMost(goal_ms), &details)
}

/// Reports that time for 200 listeners of `ours`, by that of `theirs`. They take turns.
///
/// # Errors
/// Somebody is not told.
pub(crate) fn compared(
    context: &mut Context,
    rival: &'static str,
    theirs: SocketAddr,
    ours: SocketAddr,
) -> anyhow::Result<()> {
    let mut times = [Vec::new(), Vec::new()];
    one_thread()?.block_on(async {
        let mut both = [Audience::of(&[theirs], 200).await?, Audience::of(&[ours], 200).await?];
        for _ in 0..context.shape.rounds {
            for (audience, times) in both.iter_mut().zip(&mut times) {
                for _ in 0..CHANGES {
                    times.push(audience.change().await?);
                }
            }
        }
        anyhow::Ok(())
    })?;
    let [theirs, ours] = times.map(|times| median(&times));
    let (name, details) = (
        format!("time until 200 listeners are told / {rival}"),
        [("baseline-ms", theirs), ("muster-ms", ours)],
    );
    context.report.add(rival, name, (ours / theirs, "x"), Goal::Reported, &details)
}

/// With more, each listener that is told wakes the thread that waits for all, which would count as time of the server.
fn one_thread() -> std::io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

/// Listeners of one configuration, and who publishes it.
struct Audience {
    listeners: Vec<Subscriber>,
    publisher: Subscriber,
    changes: usize,
}

impl Audience {
    async fn of(members: &[SocketAddr], count: usize) -> anyhow::Result<Self> {
        let mut listeners = Vec::with_capacity(count);
        for member in members.iter().cycle().take(count) {
            listeners.push(Subscriber::asking(*member, &payload::config_listen("told")).await?);
        }
        let publisher = Subscriber::asking(members[0], &payload::config_listen("other")).await?;
        Ok(Self { listeners, publisher, changes: 0 })
    }

    /// Milliseconds from before a publication until the last one is told.
    async fn change(&mut self) -> anyhow::Result<f64> {
        self.changes += 1;
        let mut waiting: JoinSet<_> = self.listeners.drain(..).map(hears).collect();
        let began = Instant::now();
        self.publisher.call(&payload::config_publish("told", &self.changes.to_string())).await?;
        let mut last = began;
        while let Some(told) =
            timeout(PATIENCE, waiting.join_next()).await.context("somebody was not told")?
        {
            let (at, listener) = told??;
            last = last.max(at);
            self.listeners.push(listener);
        }
        // As an SDK does. It also sends the acknowledgement, so that the next change finds the node at rest.
        for listener in &mut self.listeners {
            listener.call(&payload::config_query("written-told")).await?;
        }
        Ok((last - began).as_secs_f64() * 1_000.0)
    }
}

async fn hears(mut listener: Subscriber) -> anyhow::Result<(Instant, Subscriber)> {
    while kind(&listener.message().await?.context("closed before it was told")?)?
        != "ConfigChangeNotifyRequest"
    {}
    Ok((Instant::now(), listener))
}

/// Reports what listening adds to a connection that has asked for something before.
///
/// # Errors
/// A node does not start, or a listener is not told.
pub(crate) fn memory(context: &mut Context) -> anyhow::Result<()> {
    let count = if context.quick { 200 } else { 5_000 };
    let site = Site::new(&context.binary)?;
    // What compiling the plugins has left would be used again, and not be seen.
    drop(site.start()?);
    let polls = held_polls(&site.start()?, count)?;
    let streams = grpc_listeners(&site.start()?, count)?;
    for (what, bytes, goal) in [("held long poll", polls, 2_000.0), ("gRPC listener", streams, 1_000.0)] {
        let name = format!("memory of a {what} of {count}, beside its connection");
        context.report.add(
            configs::NAME,
            name,
            (bytes_each(bytes, count), "bytes"),
            Goal::AtMost(goal),
            &[],
        )?;
    }
    Ok(())
}

fn held_polls(node: &Server, count: usize) -> anyhow::Result<u64> {
    let poll = |at_once: bool| {
        let form = "Listening-Configs=held%02G%02%01";
        format!(
            "POST /nacos/v1/cs/configs/listener HTTP/1.1\r\nHost: 127.0.0.1\r\nLong-Pulling-Timeout: 30000\r\n\
             Long-Pulling-Timeout-No-Hangup: {at_once}\r\nContent-Length: {}\r\n\r\n{form}",
            form.len()
        )
    };
    let (runtime, mut clients, mut buffer) = (load::runtime()?, Vec::new(), [0; 1_024]);
    for _ in 0..count {
        let mut client = runtime.block_on(TcpStream::connect(node.address))?;
        runtime.block_on(client.write_all(poll(true).as_bytes()))?;
        runtime.block_on(load::read_reply(&mut client, &mut buffer, None))?;
        clients.push(client);
    }
    resident_when_idle(node)?;
    let before = settled(node)?;
    clients.iter_mut().try_for_each(|client| runtime.block_on(client.write_all(poll(false).as_bytes())))?;
    let after = settled(node)?;
    runtime.block_on(load::fetch(node.address, &configs::publish("held", "new")))?;
    for client in &mut clients {
        let mut body = Vec::new();
        runtime.block_on(load::read_reply(client, &mut buffer, Some(&mut body)))?;
        anyhow::ensure!(body.starts_with(b"held"), "a poll was not held until the change");
    }
    Ok(after.saturating_sub(before))
}

fn grpc_listeners(node: &Server, count: usize) -> anyhow::Result<u64> {
    let (runtime, mut clients) = (load::runtime()?, Vec::new());
    for _ in 0..count {
        let mut client = runtime.block_on(Subscriber::connect(node.grpc()?))?;
        runtime.block_on(client.call(&payload::query("none")))?;
        clients.push(client);
    }
    resident_when_idle(node)?;
    let (before, listen) = (settled(node)?, payload::config_listen("held"));
    clients.iter_mut().try_for_each(|client| runtime.block_on(client.call(&listen)))?;
    Ok(settled(node)?.saturating_sub(before))
}
