//! The bidirectional stream of a connection: setup, pushes and acknowledgements.

use super::Server;
use super::connection::{Connection, MOST_LABELS, Message, Outgoing, Setup, Source, word};
use super::framing::{self, Up};
use super::messages::{Ack, ConnectionSetup};
use super::metered::Metered;
use super::payload::Payload;
use crate::held::Share;
use bytes::Bytes;
use h2::SendStream;
use muster_base::clock::Clock;
use muster_base::status::Status as NodeState;
use muster_base::tasks::Tasks;
use muster_core::Millis;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::sync::oneshot;

/// The first message of a client.
const SETUP: &str = "ConnectionSetupRequest";

/// The sending half of the stream.
pub(super) struct Down {
    stream: SendStream<Bytes>,
    /// The one message waiting for flow-control capacity. All others stay in the outbox, where newer ones can
    /// replace them.
    next: Option<(Bytes, Bytes)>,
}

impl Down {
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
                let Some(next) = next else { return Poll::Ready(framing::end(&mut self.stream)) };
                self.next = Some(framed(connection, next));
                self.stream.reserve_capacity(1);
            }
            while self.stream.capacity() == 0 {
                if ready!(self.stream.poll_capacity(context)?).is_none() {
                    return Poll::Ready(Ok(()));
                }
            }
            let pieces = self.next.take().into_iter().flat_map(<[_; 2]>::from);
            for piece in pieces.filter(|piece| !piece.is_empty()) {
                self.stream.send_data(piece, false)?;
            }
        }
    }
}

impl Server {
    /// Reads the client's messages until its stream ends.
    pub(super) async fn read(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        tasks: &Tasks,
        mut up: Up<Metered>,
        share: Share,
    ) {
        loop {
            match up.next().await {
                Ok(Some(payload)) => {
                    // Boxed to keep the future of an idle connection small.
                    Box::pin(self.carry_through(connection, tasks, payload)).await;
                    share.give_back();
                }
                Ok(None) => return,
                Err(status) => {
                    tracing::debug!(connection = &*connection.id, %status, "stream failed");
                    return;
                }
            }
        }
    }

    /// Handles a message. A setup runs in its own task, so that it completes even if the connection closes.
    async fn carry_through(self: &Arc<Self>, connection: &Arc<Connection>, tasks: &Tasks, payload: Payload) {
        if payload.kind() != SETUP {
            return self.take(connection, &payload).await;
        }
        let (server, connection, (done, ended)) =
            (self.clone(), connection.clone(), oneshot::channel::<()>());
        tasks.spawn("grpc-setup", |_| async move {
            server.take(&connection, &payload).await;
            drop(done);
            Ok(())
        });
        // Completion is signalled by dropping the sender.
        let _ = ended.await;
    }

    pub(super) async fn take(self: &Arc<Self>, connection: &Arc<Connection>, payload: &Payload) {
        let kind = payload.kind();
        if kind == SETUP {
            self.set_up(connection, payload).await;
        } else if kind.ends_with("Response") {
            match payload.decode::<Ack>() {
                Ok(ack) => self.answered(connection, &ack).await,
                Err(error) => {
                    tracing::debug!(connection = &*connection.id, kind, %error, "failed to decode an acknowledgement")
                }
            }
        } else {
            tracing::trace!(connection = &*connection.id, kind, "ignoring an unexpected stream message");
        }
    }

    async fn set_up(self: &Arc<Self>, connection: &Arc<Connection>, payload: &Payload) {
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
        // Members cannot authenticate on this port yet, so all are rejected.
        if self.status.computed() != NodeState::Up || connection.source == Source::Cluster {
            tracing::debug!(connection = &*connection.id, source = connection.source.word(), "setup rejected");
            connection.close.cancel();
            return;
        }
        let label = |name: &str| setup.labels.get(name).unwrap_or_default();
        let others = setup.labels.iter().filter(|(name, _)| !["source", "module"].contains(name));
        let others = others.take(MOST_LABELS);
        let said = Setup {
            agent: word(&setup.client_version),
            app: word(label("AppName")),
            tenant: word(&setup.tenant),
            module: word(label("module")),
            labels: others.map(|(name, value)| (word(name), word(value))).collect(),
        };
        // Notify observers before the first request is accepted.
        for module in self.modules() {
            if !module.comes(connection, &said).await {
                connection.close.cancel();
                return;
            }
        }
        let now = self.clock.now();
        connection.seen(now);
        connection.register(said);
        if connection.is_over() {
            // The connection closed meanwhile, possibly before the observers registered it, so clean up
            // again.
            return self.goes(connection, false).await;
        }
        if setup.ability_table.is_some() {
            connection.send(now, Message::Plain(Payload::new("SetupAckRequest", self.abilities())));
        }
        let setup = connection.setup().map(|setup| &*setup.agent);
        tracing::debug!(connection = &*connection.id, agent = setup, "client connected");
    }

    async fn answered(self: &Arc<Self>, connection: &Arc<Connection>, ack: &Ack) {
        let now = self.clock.now();
        connection.seen(now);
        let Some(sent) = ack.request_id.parse().ok().and_then(|id| connection.acknowledged(id)) else {
            return;
        };
        if ack.is_success() {
            sent.question.taken(connection, now.since(sent.since));
        } else {
            // Retry for this client only.
            sent.question.not_taken(connection).await;
        }
    }

    /// Returns the ability table as JSON, in declaration order.
    fn abilities(&self) -> String {
        let table: Vec<String> =
            self.options.abilities.iter().map(|name| format!(r#""{name}":true"#)).collect();
        format!(r#"{{"headers":{{}},"abilityTable":{{{}}},"module":"internal"}}"#, table.join(","))
    }
}

/// Encodes a message in two parts.
pub(super) fn framed(connection: &Connection, outgoing: Outgoing) -> (Bytes, Bytes) {
    match outgoing {
        Outgoing::Plain(payload) => (payload.framed(), Bytes::new()),
        Outgoing::Asked(id, question) => question.framed(id, connection),
    }
}

/// Maximum time to wait for an acknowledgement. Source: Nacos `PushConfig`.
pub(super) const ANSWER_PATIENCE: Millis = Millis::from_secs(5);
