//! Accepts gRPC connections, with or without TLS.

use super::Server;
use super::connection::{Connection, Source};
use super::counters::one_more;
use super::transport::Transport;
use crate::by_address::Ticket;
use crate::tls::Opened;
use futures_util::FutureExt;
use muster_base::tasks::{TaskResult, Tasks};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

const HANDSHAKE: Duration = Duration::from_secs(10);
/// Delay after a failed accept, typically for lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(100);
/// Time for an SDK that was asked to reconnect to register again. Source: Nacos redoes registrations every 3 s.
const RECONNECT_GRACE: Duration = Duration::from_secs(15);

impl Server {
    pub(super) async fn accept(
        self: Arc<Self>,
        listener: TcpListener,
        source: Source,
        tasks: Tasks,
        stop: CancellationToken,
    ) -> TaskResult {
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = stop.cancelled() => return Ok(()),
            };
            match accepted {
                Ok((stream, remote)) => self.begin(stream, remote, source, &tasks),
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a gRPC connection");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    fn begin(self: &Arc<Self>, stream: TcpStream, remote: SocketAddr, source: Source, tasks: &Tasks) {
        let connection = Arc::new(Connection::new(self.clock.now(), remote, source));
        let Some(ticket) = self.connections.add(&connection, &self.options) else {
            one_more(&self.counts.refused);
            tracing::warn!(%remote, "too many gRPC connections; rejecting a new one");
            return;
        };
        let server = self.clone();
        let streams = tasks.clone();
        tasks.spawn("grpc-connection", |stop| async move {
            tokio::select! {
                () = server.transport(stream, &connection, &streams, &stop) => {}
                () = closed_before_stop(&connection, &stop) => {}
            }
            server.end(&connection, ticket, &stop).await;
            Ok(())
        });
    }

    /// Serves one transport until the client ends it, or until it is drained after `stop`.
    async fn transport(
        self: &Arc<Self>,
        stream: TcpStream,
        connection: &Arc<Connection>,
        tasks: &Tasks,
        stop: &CancellationToken,
    ) {
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "failed to set TCP_NODELAY");
        }
        // Box each branch: otherwise the future would be as large as the largest one for the connection's
        // lifetime.
        let opened = match self.tls.get() {
            None => Ok(Ok(Opened::Plain(stream))),
            Some(tls) => {
                let opening = stop.run_until_cancelled(tokio::time::timeout(HANDSHAKE, tls.open(stream)));
                let Some(opened) = Box::pin(opening).await else { return };
                opened
            }
        };
        let transport = Transport::new(self, connection, tasks);
        let serving = match opened.unwrap_or_else(|late| Err(late.into())) {
            Ok(Opened::Plain(stream)) => transport.serve(stream, stop).boxed(),
            Ok(Opened::Encrypted(stream)) => {
                connection.tls.store(true, Ordering::Relaxed);
                transport.serve(stream, stop).boxed()
            }
            Err(error) => {
                one_more(&self.counts.handshakes_failed);
                return tracing::debug!(connection = &*connection.id, %error, "TLS handshake failed");
            }
        };
        if let Err(error) = serving.await {
            tracing::debug!(connection = &*connection.id, %error, "connection failed");
        }
    }

    /// Cleans up a closed connection and removes its client immediately.
    async fn end(&self, connection: &Arc<Connection>, ticket: Ticket, stop: &CancellationToken) {
        connection.close.cancel();
        connection.shut();
        self.connections.remove(connection, ticket);
        if connection.session.is_reconnecting() {
            // The instances stay listed until the SDK has registered them on its new connection.
            stop.run_until_cancelled(tokio::time::sleep(RECONNECT_GRACE)).await;
        }
        self.goes(connection, stop.is_cancelled()).await;
    }
}

/// Completes when the connection is to be closed. Once the node is stopping, its open calls may finish instead.
async fn closed_before_stop(connection: &Connection, stop: &CancellationToken) {
    connection.close.cancelled().await;
    if stop.is_cancelled() {
        std::future::pending().await
    }
}
