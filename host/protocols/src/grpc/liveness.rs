//! Connection liveness: probes idle clients and closes unresponsive or stalled connections.
//!
//! Source: Nacos `NacosRuntimeConnectionEjector`.

use super::GrpcServer;
use super::connection::{Connection, ServerRequest};
use super::encoded::EncodedMessage;
use super::messages::EmptyBody;
use super::payload::encode_server_request;
use super::stream::ACK_TIMEOUT;
use futures_util::future::BoxFuture;
use muster_base::clock::Clock;
use muster_base::log_limit::LogLimit;
use muster_base::tasks::TaskResult;
use muster_core::Millis;
use muster_core::cluster::fitness::Fitness;
use muster_core::cluster::isolation::ReconnectPacer;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Idle time after which a client is sent a detection request. Source: Nacos
/// `NacosRuntimeConnectionEjector.KEEP_ALIVE_TIME`.
const DETECTION_DELAY: Millis = Millis::from_secs(20);
/// Idle time after which a connection is closed even if the detection request could not be sent.
const IDLE_TIMEOUT: Millis = Millis::from_secs(26);
/// Maximum time from accept to setup. SDKs take well under a second.
const SETUP_TIMEOUT: Millis = Millis::from_secs(60);
/// Time after which a client that ignores a reset request is closed. An idle Python SDK leaves at its next
/// health check, within 10 s; version 2.x would not notice an earlier close.
const RESET_TIMEOUT: Millis = Millis::from_secs(15);
/// Interval between sweeps. Nacos uses 3 s; a shorter one detects lost pushes sooner.
const SWEEP_INTERVAL: Duration = Duration::from_millis(500);

impl GrpcServer {
    /// Periodically retries unacknowledged requests and closes dead connections.
    pub(super) async fn sweep_connections(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        let mut withdrawn_at = None;
        let mut pacer = ReconnectPacer::default();
        loop {
            tokio::select! {
                () = tokio::time::sleep(SWEEP_INTERVAL) => {}
                () = stop.cancelled() => return Ok(()),
            }
            let now = self.clock.now();
            let Fitness { is_withdrawn, is_disconnected, .. } = self.status.fitness();
            self.move_clients_if_isolated(now, is_disconnected, &mut pacer);
            if is_withdrawn && withdrawn_at.is_none() {
                // Some SDKs would not notice a close, and a client keeps its instances here while it moves.
                let clients = self.reload(0, None);
                tracing::info!(clients, "asked all clients to reconnect to other members");
            }
            withdrawn_at = is_withdrawn.then(|| withdrawn_at.unwrap_or(now));
            let is_overdue = withdrawn_at.is_some_and(|at| now.since(at) >= RESET_TIMEOUT);
            for connection in self.connections.all() {
                for sent in connection.take_overdue(now, ACK_TIMEOUT) {
                    sent.request.on_failure(&connection).await;
                }
                connection.report_lockout();
                if connection.session.start_reconnect(now) {
                    tracing::info!(
                        connection = &*connection.id,
                        "client missed a push or was refused after its login ended; asking it to reconnect"
                    );
                    self.reload_client(&connection.id, None);
                }
                let unserved = is_overdue.then_some("this member has withdrawn");
                if let Some(why) = unserved.or_else(|| close_reason(&connection, now)) {
                    tracing::info!(connection = &*connection.id, why, "connection closed");
                    connection.close.cancel();
                } else if needs_detection(&connection, now) {
                    self.detect(&connection, now);
                }
            }
        }
    }
}

impl GrpcServer {
    /// Asks some clients to look for the majority. They are still served, and may return.
    fn move_clients_if_isolated(&self, now: Millis, is_disconnected: bool, pacer: &mut ReconnectPacer) {
        static LOG_LIMIT: LogLimit = LogLimit::new();
        let asked = pacer.select(now, is_disconnected, || {
            let clients = self.clients_newest_first().into_iter().filter(|one| !one.is_moving());
            clients.map(|connection| (connection.since, connection)).collect()
        });
        asked.iter().for_each(|connection| _ = self.reload_client(&connection.id, None));
        if !asked.is_empty() && LOG_LIMIT.admit().is_some() {
            tracing::warn!("this member does not reach a majority; asking its clients to try the others");
        }
    }

    /// Sends a detection request unless one is pending.
    fn detect(&self, connection: &Connection, now: Millis) {
        if connection.start_detection() {
            connection.send_request(now, Arc::new(DetectionRequest { clock: self.clock.clone() }));
        }
    }
}

/// `ClientDetectionRequest`, a liveness probe.
struct DetectionRequest {
    clock: Clock,
}

impl std::fmt::Debug for DetectionRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DetectionRequest")
    }
}

impl ServerRequest for DetectionRequest {
    fn needs_login(&self) -> bool {
        false
    }

    fn encode(&self, id: u64, _: &Connection) -> EncodedMessage {
        encode_server_request("ClientDetectionRequest", "internal", id, &EmptyBody {}).into()
    }

    fn on_ack(&self, connection: &Arc<Connection>, _: Millis) {
        connection.finish_detection();
    }

    fn on_failure<'a>(self: Arc<Self>, connection: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        if connection.idle(self.clock.now()) < ACK_TIMEOUT {
            // The client has been active since, although it ignored this request.
            connection.finish_detection();
        } else {
            tracing::info!(
                connection = &*connection.id,
                "closing connection: the client did not respond to a detection request"
            );
            connection.close.cancel();
        }
        Box::pin(std::future::ready(()))
    }
}

fn needs_detection(connection: &Connection, now: Millis) -> bool {
    connection.setup().is_some() && connection.idle(now) >= DETECTION_DELAY
}

/// Returns why the connection must be closed, if it must.
fn close_reason(connection: &Connection, now: Millis) -> Option<&'static str> {
    let idle = connection.idle(now);
    if connection.setup().is_none() {
        return (idle >= SETUP_TIMEOUT).then_some("no setup request was received");
    }
    if idle >= IDLE_TIMEOUT {
        return Some("the client is unresponsive");
    }
    if connection.reset_ignored_for(now) >= RESET_TIMEOUT {
        return Some("the client ignored a reset request");
    }
    connection.is_stalled(now).then_some("the client is not reading its messages")
}

#[cfg(test)]
mod tests {
    use super::super::connection::{ClientInfo, ConnectionSource};
    use super::*;

    #[test]
    fn n222_client_is_probed_after_20_s_without_activity() {
        let connection = Connection::new(Millis(0), "10.0.0.9:1".parse().unwrap(), ConnectionSource::Sdk);
        connection.register(ClientInfo::default());
        connection.touch(Millis(1_000));
        assert_eq!([20_999, 21_000].map(|now| needs_detection(&connection, Millis(now))), [false, true]);
    }

    #[test]
    fn idle_timeout_is_60_s_before_setup_and_26_s_after() {
        let connection = Connection::new(Millis(0), "10.0.0.9:1".parse().unwrap(), ConnectionSource::Sdk);
        assert_eq!(close_reason(&connection, Millis(59_999)), None);
        assert!(close_reason(&connection, Millis(60_000)).is_some());
        connection.register(ClientInfo::default());
        connection.touch(Millis(60_000));
        assert_eq!(close_reason(&connection, Millis(85_999)), None);
        assert!(close_reason(&connection, Millis(86_000)).is_some());
        connection.touch(Millis(86_000));
        assert_eq!(close_reason(&connection, Millis(86_000)), None);
    }
}
