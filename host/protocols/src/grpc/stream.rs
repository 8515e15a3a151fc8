//! The bidirectional stream of a connection: setup, pushes and acknowledgements.

use super::GrpcServer;
use super::connection::{
    ClientInfo, Connection, ConnectionSource, MAX_LABELS, OutgoingMessage, QueuedMessage, truncate_label,
};
use super::encoded::EncodedMessage;
use super::framing::{self, MessageReader};
use super::messages::{Ack, ConnectionSetup};
use super::metered::MeteredBody;
use super::payload::Payload;
use crate::budget::BufferReservation;
use crate::http::parse_address;
use bytes::Bytes;
use h2::SendStream;
use muster_base::clock::Clock;
use muster_base::status::ServerStatus;
use muster_base::tasks::Tasks;
use muster_core::Millis;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use tokio::sync::oneshot;

/// The first message of a client.
const SETUP: &str = "ConnectionSetupRequest";

/// The sending half of the stream.
pub(super) struct StreamWriter {
    stream: SendStream<Bytes>,
    /// The one message waiting for flow-control capacity. All others stay in the outbox, where newer ones can
    /// replace them.
    next: Option<EncodedMessage>,
}

impl StreamWriter {
    pub(super) fn new(stream: SendStream<Bytes>) -> Self {
        Self { stream, next: None }
    }

    /// Sends pending messages as flow control allows. Returns `Ready` when the stream has ended.
    pub(super) fn poll_send(
        &mut self,
        connection: &Connection,
        clock: &Clock,
        context: &mut Context<'_>,
    ) -> Poll<Result<(), h2::Error>> {
        loop {
            if self.next.is_none() {
                let Some(next) = connection.next(|| clock.now(), context.waker()) else {
                    return Poll::Pending;
                };
                let Some(next) = next else {
                    return Poll::Ready(framing::send_unavailable(&mut self.stream));
                };
                self.next = Some(encode_outgoing(connection, next));
                self.stream.reserve_capacity(1);
            }
            while self.stream.capacity() == 0 {
                if ready!(self.stream.poll_capacity(context)?).is_none() {
                    return Poll::Ready(Ok(()));
                }
            }
            for piece in self.next.take().into_iter().flat_map(EncodedMessage::into_chunks) {
                self.stream.send_data(piece, false)?;
            }
        }
    }
}

impl GrpcServer {
    /// Reads the client's messages until its stream ends.
    pub(super) async fn read_stream(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        tasks: &Tasks,
        mut reader: MessageReader<MeteredBody>,
        reservation: BufferReservation,
    ) {
        loop {
            match reader.next().await {
                Ok(Some(payload)) => {
                    // Boxed to keep the future of an idle connection small.
                    Box::pin(self.handle_cancel_safe(connection, tasks, payload)).await;
                    reservation.release();
                }
                Ok(None) => return,
                Err(status) => {
                    tracing::debug!(connection = &*connection.id, %status, "stream failed");
                    return connection.cut();
                }
            }
        }
    }

    /// Handles a message. A setup runs in its own task, so that it completes even if the connection closes.
    async fn handle_cancel_safe(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        tasks: &Tasks,
        payload: Payload,
    ) {
        if payload.kind() != SETUP {
            return self.handle_message(connection, &payload).await;
        }
        let server = self.clone();
        let connection = connection.clone();
        let (done, completed) = oneshot::channel::<()>();
        tasks.spawn("grpc-setup", |_| async move {
            server.handle_message(&connection, &payload).await;
            drop(done);
            Ok(())
        });
        // Completion is signalled by dropping the sender.
        let _ = completed.await;
    }

    pub(super) async fn handle_message(self: &Arc<Self>, connection: &Arc<Connection>, payload: &Payload) {
        let kind = payload.kind();
        if kind == SETUP {
            self.handle_setup(connection, payload).await;
        } else if kind.ends_with("Response") {
            match payload.decode::<Ack>() {
                Ok(ack) => self.handle_ack(connection, &ack).await,
                Err(error) => {
                    tracing::debug!(
                        connection = &*connection.id,
                        kind,
                        %error,
                        "failed to decode an acknowledgement"
                    )
                }
            }
        } else {
            tracing::trace!(connection = &*connection.id, kind, "ignoring an unexpected stream message");
        }
    }

    async fn handle_setup(self: &Arc<Self>, connection: &Arc<Connection>, payload: &Payload) {
        let setup: ConnectionSetup = match payload.decode() {
            Ok(setup) => setup,
            Err(error) => {
                tracing::debug!(connection = &*connection.id, %error, "failed to decode a setup request");
                return;
            }
        };
        if connection.setup().is_some() {
            return;
        }
        let takes_clients = self.status.computed() == ServerStatus::Up && !self.status.fitness().is_withdrawn;
        // Members cannot authenticate on this port yet, so all are rejected.
        if !takes_clients || connection.source == ConnectionSource::Cluster {
            tracing::debug!(
                connection = &*connection.id,
                source = connection.source.as_str(),
                "setup rejected"
            );
            connection.close.cancel();
            return;
        }
        if connection.is_from_proxy.load(Ordering::Relaxed) {
            let stated_ip =
                payload.metadata.as_ref().and_then(|metadata| parse_address(metadata.client_ip.as_bytes()));
            connection.set_relayed(self.proxies.add(connection.remote.ip()), stated_ip);
        }
        let label = |name: &str| setup.labels.get(name).unwrap_or_default();
        let others = setup.labels.iter().filter(|(name, _)| !["source", "module"].contains(name));
        let others = others.take(MAX_LABELS);
        let info = ClientInfo {
            agent: truncate_label(&setup.client_version),
            app: truncate_label(label("AppName")),
            tenant: truncate_label(&setup.tenant),
            module: truncate_label(label("module")),
            labels: others.map(|(name, value)| (truncate_label(name), truncate_label(value))).collect(),
        };
        // Notify observers before the first request is accepted.
        for observer in self.observers() {
            if !observer.on_connect(connection, &info).await {
                connection.close.cancel();
                return;
            }
        }
        let now = self.clock.now();
        connection.touch(now);
        connection.register(info);
        if connection.is_closed() {
            // The connection closed meanwhile, possibly before the observers registered it, so clean up
            // again.
            return self.on_disconnect(connection, false).await;
        }
        if setup.ability_table.is_some() {
            connection.send(now, QueuedMessage::Plain(Payload::new("SetupAckRequest", self.abilities())));
        }
        let setup = connection.setup().map(|setup| &*setup.agent);
        tracing::debug!(connection = &*connection.id, agent = setup, "client connected");
    }

    async fn handle_ack(self: &Arc<Self>, connection: &Arc<Connection>, ack: &Ack) {
        let now = self.clock.now();
        connection.touch(now);
        let Some(sent) = ack.request_id.parse().ok().and_then(|id| connection.acknowledge(id)) else {
            return;
        };
        if ack.is_success() {
            sent.request.on_ack(connection, now.since(sent.since));
        } else {
            // Retry for this client only.
            sent.request.on_failure(connection).await;
        }
    }

    /// Returns the ability table as JSON, in declaration order.
    fn abilities(&self) -> String {
        let table: Vec<String> =
            self.options.abilities.iter().map(|(name, has)| format!(r#""{name}":{has}"#)).collect();
        format!(r#"{{"headers":{{}},"abilityTable":{{{}}},"module":"internal"}}"#, table.join(","))
    }
}

/// Encodes a message of the stream.
pub(super) fn encode_outgoing(connection: &Connection, outgoing: OutgoingMessage) -> EncodedMessage {
    match outgoing {
        OutgoingMessage::Plain(payload) => payload.into(),
        OutgoingMessage::Request(id, request) => request.encode(id, connection),
    }
}

/// Maximum time to wait for an acknowledgement. Source: Nacos `PushConfig`.
pub(super) const ACK_TIMEOUT: Millis = Millis::from_secs(5);
