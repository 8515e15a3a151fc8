//! New clients that arrive during an outage, to show whether the servers still serve them.

use crate::grpc::{Client, payload};
use std::net::SocketAddr;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep, timeout};

const PAUSE: Duration = Duration::from_millis(500);
/// The SDKs' default for one request.
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct Visit {
    pub(super) time: Duration,
    /// The part of `time` that needs no durable write.
    pub(super) until_registered: Duration,
    pub(super) was_served: bool,
}

#[derive(Debug)]
pub(super) struct Visitors {
    tasks: JoinSet<Vec<Visit>>,
    stop: watch::Sender<()>,
}

impl Visitors {
    pub(super) fn start(servers: impl Iterator<Item = SocketAddr>) -> Self {
        let stop = watch::Sender::new(());
        Self { tasks: servers.map(|server| keep_visiting(server, stop.subscribe())).collect(), stop }
    }

    /// Waits for the visits under way, and returns all.
    pub(super) async fn finish(self) -> Vec<Visit> {
        drop(self.stop);
        self.tasks.join_all().await.into_iter().flatten().collect()
    }
}

async fn keep_visiting(server: SocketAddr, mut stop: watch::Receiver<()>) -> Vec<Visit> {
    let mut visits = Vec::new();
    loop {
        let start = Instant::now();
        let mut registered_at = None;
        let was_served =
            matches!(timeout(TIMEOUT, visit(server, visits.len(), &mut registered_at)).await, Ok(Ok(())));
        let until_registered = registered_at.unwrap_or_else(Instant::now) - start;
        visits.push(Visit { time: start.elapsed(), until_registered, was_served });
        tokio::select! {
            () = sleep(PAUSE) => {}
            _ = stop.changed() => return visits,
        }
    }
}

/// Connects, which includes a query, then registers and publishes.
async fn visit(server: SocketAddr, number: usize, registered_at: &mut Option<Instant>) -> anyhow::Result<()> {
    let name = format!("visitor-{}", server.port());
    let mut client = Client::connect(server).await?;
    client.call(&payload::register(&name, number)).await?;
    *registered_at = Some(Instant::now());
    client.call(&payload::publish(&name, &number.to_string())).await.map(drop)
}
