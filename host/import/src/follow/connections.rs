//! Counts the gRPC connections to the source, whose consumers depend on the link.

use crate::source::{Server, ServerOptions};
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A server that hangs must not hold up the instances for long.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failure. One that is due to a missing permission costs a login each time.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// One server of the source, which knows only its own connections.
struct CountedServer {
    options: ServerOptions,
    server: Option<Server>,
    failed_at: Option<Instant>,
}

impl CountedServer {
    async fn count(&mut self) -> Option<usize> {
        if self.failed_at.is_some_and(|at| at.elapsed() < RETRY_DELAY) {
            return None;
        }
        let read = async {
            if self.server.is_none() {
                self.server = Server::connect(self.options.clone()).await.ok();
            }
            Some(self.server.as_ref()?.connections().await.ok()?.len())
        };
        let count = timeout(READ_TIMEOUT, Box::pin(read)).await.ok().flatten();
        self.failed_at = count.is_none().then(Instant::now);
        count
    }
}

pub(super) struct ConnectionCounter(Vec<CountedServer>);

impl ConnectionCounter {
    pub(super) fn new(options: &ServerOptions) -> Self {
        let server = |url: &String| CountedServer {
            options: ServerOptions { urls: vec![url.clone()], ..options.clone() },
            server: None,
            failed_at: None,
        };
        Self(options.urls.iter().map(server).collect())
    }

    /// Returns the number of connections to the servers that respond.
    /// Returns `None` if these have none, and another server may have some.
    pub(super) async fn count(&mut self) -> Option<usize> {
        let counts = join_all(self.0.iter_mut().map(CountedServer::count)).await;
        let total = counts.iter().flatten().sum();
        (total > 0 || counts.iter().all(Option::is_some)).then_some(total)
    }
}
