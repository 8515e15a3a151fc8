//! Accepts gRPC connections, with or without TLS.

use super::GrpcServer;
use super::connection::{Connection, ConnectionSource};
use super::counters::increment;
use super::transport::GrpcTransport;
use crate::by_address::ConnectionTicket;
use crate::tls::MaybeTlsStream;
use futures_util::FutureExt;
use muster_base::log_limit::LogLimit;
use muster_base::tasks::{TaskResult, Tasks};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay after a failed accept, typically for lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

impl GrpcServer {
    pub(super) async fn accept(
        self: Arc<Self>,
        listener: TcpListener,
        source: ConnectionSource,
        tasks: Tasks,
        stop: CancellationToken,
    ) -> TaskResult {
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = stop.cancelled() => return Ok(()),
            };
            match accepted {
                Ok((stream, remote)) => self.spawn_connection(stream, remote, source, &tasks),
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a gRPC connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    fn spawn_connection(
        self: &Arc<Self>,
        stream: TcpStream,
        remote: SocketAddr,
        source: ConnectionSource,
        tasks: &Tasks,
    ) {
        static LOG_LIMIT: LogLimit = LogLimit::new();
        let connection = Arc::new(Connection::new(self.clock.now(), remote, source));
        let Some(ticket) = self.connections.add(&connection, &self.options) else {
            increment(&self.metrics.refused);
            if let Some(skipped) = LOG_LIMIT.admit() {
                tracing::warn!(%remote, skipped, "too many gRPC connections; rejecting a new one");
            }
            return;
        };
        let server = self.clone();
        let streams = tasks.clone();
        tasks.spawn("grpc-connection", |stop| async move {
            tokio::select! {
                () = server.serve_connection(stream, &connection, &streams, &stop) => connection.cut(),
                () = closed_before_stop(&connection, &stop) => {}
            }
            server.close_connection(&connection, ticket, &stop).await;
            Ok(())
        });
    }

    /// Serves one transport until the client ends it, or until it is drained after `stop`.
    async fn serve_connection(
        self: &Arc<Self>,
        stream: TcpStream,
        connection: &Arc<Connection>,
        tasks: &Tasks,
        stop: &CancellationToken,
    ) {
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "failed to set TCP_NODELAY");
        }
        let Ok(local) = stream.local_addr() else { return };
        // Box each branch: otherwise the future would be as large as the largest one for the connection's
        // lifetime.
        let opened = match self.tls.get() {
            None => Ok(Ok(MaybeTlsStream::Plain(stream))),
            Some(tls) => {
                let accepting = tls.accept(stream, self.tls.clients());
                let opening =
                    stop.run_until_cancelled(tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, accepting));
                let Some(opened) = Box::pin(opening).await else { return };
                opened
            }
        };
        let transport = GrpcTransport::new(self, connection, local, tasks);
        let serving = match opened.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(MaybeTlsStream::Plain(stream)) => transport.serve(stream, stop).boxed(),
            Ok(MaybeTlsStream::Encrypted(stream)) => {
                connection.tls.store(true, Ordering::Relaxed);
                transport.serve(stream, stop).boxed()
            }
            Err(error) => {
                increment(&self.metrics.handshakes_failed);
                return tracing::debug!(connection = &*connection.id, %error, "TLS handshake failed");
            }
        };
        if let Err(error) = serving.await {
            tracing::debug!(connection = &*connection.id, %error, "connection failed");
        }
    }

    /// Cleans up a closed connection and notifies the observers.
    async fn close_connection(
        &self,
        connection: &Arc<Connection>,
        ticket: ConnectionTicket,
        stop: &CancellationToken,
    ) {
        connection.close.cancel();
        connection.close_outbox();
        self.connections.remove(connection, ticket);
        if self.clock.recent_stall().is_some_and(|at| connection.since <= at) {
            connection.mark_moving();
        }
        if Box::pin(stop.run_until_cancelled(connection.ended_with_proxy())).await == Some(true) {
            tracing::info!(
                connection = &*connection.id,
                "connection ended with most others of its proxy; keeping its instances for the \
                 reconnect grace"
            );
            connection.mark_moving();
        }
        self.on_disconnect(connection, stop.is_cancelled()).await;
    }
}

/// Completes when the connection is to be closed.
/// Once the node is stopping, its open calls may finish instead.
async fn closed_before_stop(connection: &Connection, stop: &CancellationToken) {
    connection.close.cancelled().await;
    if stop.is_cancelled() {
        std::future::pending().await
    }
}
