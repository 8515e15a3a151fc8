//! Connection liveness: probes idle clients and closes unresponsive or stalled connections.
//!
//! Source: Nacos `NacosRuntimeConnectionEjector`.

use super::Server;
use super::connection::{Connection, Question};
use super::messages::Empty;
use super::payload::asked;
use super::stream::ANSWER_PATIENCE;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_base::clock::Clock;
use muster_base::tasks::TaskResult;
use muster_core::Millis;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Idle time after which a client is sent a detection request. Source: Nacos
/// `NacosRuntimeConnectionEjector.KEEP_ALIVE_TIME`.
const SILENCE: Millis = Millis::from_secs(20);
/// Idle time after which a connection is closed even if the detection request could not be sent.
const GONE: Millis = Millis::from_secs(26);
/// Maximum time from accept to setup. SDKs take well under a second.
const NO_SETUP: Millis = Millis::from_secs(60);
/// Interval between sweeps. Nacos uses 3 s; a shorter one detects lost pushes sooner.
const LOOK: Duration = Duration::from_millis(500);

impl Server {
    /// Periodically retries unacknowledged requests and closes dead connections.
    pub(super) async fn look_after(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        loop {
            tokio::select! {
                () = tokio::time::sleep(LOOK) => {}
                () = stop.cancelled() => return Ok(()),
            }
            let (now, is_loaded) = (self.clock.now(), self.status.data_loaded.failure().is_none());
            for connection in self.connections.all() {
                for sent in connection.overdue(now, ANSWER_PATIENCE) {
                    sent.question.not_taken(&connection).await;
                }
                connection.report_lockout();
                if connection.session.start_reconnect() {
                    tracing::info!(
                        connection = &*connection.id,
                        "client missed a push after its login ended; asking it to reconnect"
                    );
                    self.reload_client(&connection.id, None);
                }
                // Its listeners would get no notifications here, and not every SDK reconnects after an error.
                let is_unserved = !is_loaded && connection.is_config_client();
                let unserved = is_unserved.then_some("the durable data of this node are not loaded");
                if let Some(why) = unserved.or_else(|| hopeless(&connection, now)) {
                    tracing::info!(connection = &*connection.id, why, "connection closed");
                    connection.close.cancel();
                } else if connection.setup().is_some() && connection.idle(now) >= SILENCE {
                    self.detect(&connection, now);
                }
            }
        }
    }
}

impl Server {
    /// Sends a detection request unless one is pending.
    fn detect(&self, connection: &Connection, now: Millis) {
        if connection.detects() {
            connection.ask(now, Arc::new(Detection { clock: self.clock.clone() }));
        }
    }
}

/// `ClientDetectionRequest`, a liveness probe.
struct Detection {
    clock: Clock,
}

impl std::fmt::Debug for Detection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DetectionRequest")
    }
}

impl Question for Detection {
    fn needs_login(&self) -> bool {
        false
    }

    fn framed(&self, id: u64, _: &Connection) -> (Bytes, Bytes) {
        (asked("ClientDetectionRequest", "internal", id, &Empty {}), Bytes::new())
    }

    fn taken(&self, by: &Arc<Connection>, _: Millis) {
        by.detected();
    }

    fn not_taken<'a>(self: Arc<Self>, by: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        if by.idle(self.clock.now()) < ANSWER_PATIENCE {
            // The client has been active since, although it ignored this request.
            by.detected();
        } else {
            tracing::info!(connection = &*by.id, "closing connection: the client did not respond to a detection request");
            by.close.cancel();
        }
        Box::pin(std::future::ready(()))
    }
}

/// Returns why the connection must be closed, if it must.
fn hopeless(connection: &Connection, now: Millis) -> Option<&'static str> {
    let silent = connection.idle(now);
    if connection.setup().is_none() {
        return (silent >= NO_SETUP).then_some("no setup request was received");
    }
    if silent >= GONE {
        return Some("the client is unresponsive");
    }
    connection.is_stuck(now).then_some("the client is not reading its messages")
}

#[cfg(test)]
mod tests {
    use super::super::connection::{Setup, Source};
    use super::*;

    #[test]
    fn a_transport_without_setup_has_a_minute_and_a_client_26_s() {
        let connection = Connection::new(Millis(0), "10.0.0.9:1".parse().unwrap(), Source::Sdk);
        assert_eq!(hopeless(&connection, Millis(59_999)), None);
        assert!(hopeless(&connection, Millis(60_000)).is_some());
        connection.register(Setup::default());
        connection.seen(Millis(60_000));
        assert_eq!(hopeless(&connection, Millis(85_999)), None);
        assert!(hopeless(&connection, Millis(86_000)).is_some());
        connection.seen(Millis(86_000));
        assert_eq!(hopeless(&connection, Millis(86_000)), None);
    }
}
