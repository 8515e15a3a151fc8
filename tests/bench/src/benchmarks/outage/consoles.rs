//! Consoles that show the overview during an outage.

use crate::http1::fetch;
use crate::requests::request;
use anyhow::Context;
use std::net::SocketAddr;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep};

/// The console's shortest pause between two refreshes, which it reaches while events keep arriving.
const PAUSE: Duration = Duration::from_millis(600);
/// The requests of the overview page.
const ROUTES: [&str; 3] = ["overview", "history/services?limit=10", "events/recent?limit=8"];

#[derive(Debug)]
pub(super) struct Consoles {
    tasks: JoinSet<anyhow::Result<Duration>>,
    stop: watch::Sender<()>,
}

impl Consoles {
    pub(super) fn open(server: SocketAddr, count: usize) -> Self {
        let stop = watch::Sender::new(());
        let routes = (0..count).flat_map(|_| ROUTES);
        Self { tasks: routes.map(|route| keep_refreshing(server, route, stop.subscribe())).collect(), stop }
    }

    /// Returns the time of the slowest request, or `None` without consoles. Fails if any request failed.
    pub(super) async fn close(self) -> anyhow::Result<Option<Duration>> {
        drop(self.stop);
        let times = self.tasks.join_all().await.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
        Ok(times.into_iter().max())
    }
}

async fn keep_refreshing(
    server: SocketAddr,
    route: &'static str,
    mut stop: watch::Receiver<()>,
) -> anyhow::Result<Duration> {
    let refresh = request("GET", &format!("/nacos/v3/admin/muster/{route}"));
    let mut slowest = Duration::ZERO;
    loop {
        let start = Instant::now();
        fetch(server, &refresh).await.context(route)?;
        slowest = slowest.max(start.elapsed());
        tokio::select! {
            () = sleep(PAUSE) => {}
            _ = stop.changed() => return Ok(slowest),
        }
    }
}
