//! Connection management: one connection per member, opened by either side.

use super::frame::Frame;
use super::hub::{Attempt, CONNECT_MOST, Hub};
use super::link;
use super::links::Link;
use super::secure::{self, Hello, Reader, Writer};
use muster_base::member::PORT_OFFSET;
use muster_core::cluster::{MemberState, NodeId};
use muster_raft::{Presence, Unrecognised};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

/// Initial and maximum delay before reconnecting to a member.
const RETRY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// Time for the peer to verify this node's identity claim. Longer than it takes to detect that a previous
/// connection is dead.
const RECOGNISE_MOST: Duration = Duration::from_secs(8);
/// Maximum number of concurrent inbound handshakes. Further connections wait.
const HANDSHAKES: usize = 64;

/// An authenticated stream and the peer's claimed identity.
type Session = (Hello, Reader, Writer);

impl Hub {
    /// Opens a connection to every member that has none.
    pub(super) fn dial(self: &Arc<Self>) {
        let now = Instant::now();
        let mut state = self.state();
        let addresses: Vec<String> = state.members.peers().keys().cloned().collect();
        for address in addresses {
            let attempt = state.attempts.entry(address.clone()).or_default();
            let linked = attempt.id.is_some_and(|id| self.options().links.get(id).is_some());
            let early = attempt.not_before.is_some_and(|at| at > now);
            if linked || early || !state.dialing.insert(address.clone()) {
                continue;
            }
            let hub = self.clone();
            self.tasks().spawn("member link, open", |stop| async move {
                tokio::select! {
                    () = hub.open(&address) => {}
                    () = stop.cancelled() => {}
                }
                hub.state().dialing.remove(&address);
                Ok(())
            });
        }
    }

    async fn open(self: &Arc<Self>, address: &str) {
        let opened = timeout(CONNECT_MOST, self.connect(address)).await;
        let opened = opened.unwrap_or_else(|_| Err(format!("connection timed out after {CONNECT_MOST:?}")));
        let taken_in = match opened {
            Ok(session) if session.0.id == self.options().id.0 => {
                self.met_itself(address, &session.0);
                return;
            }
            Ok(session) => self.agreed(session, self.options().id).await,
            Err(error) => Err(error),
        };
        match taken_in {
            Ok(id) => self.note_success(address, id),
            Err(error) => self.note_failure(address, &error),
        }
    }

    /// Handles a peer with this node's id: either this node under another address, or a duplicate id.
    fn met_itself(&self, address: &str, hello: &Hello) {
        if hello.life == self.life() {
            self.options().members.is_also(address);
            tracing::info!(address, "member list address refers to this node");
        } else {
            self.note_failure(
                address,
                "the peer has this node's id: one of the two runs on a copy of the other's data \
                 directory (or both were standalone nodes with the same node.id)",
            );
        }
    }

    async fn connect(&self, address: &str) -> Result<Session, String> {
        let (host, port) = address.rsplit_once(':').ok_or("address has no port")?;
        let port = port.parse::<u16>().ok().and_then(|port| port.checked_add(PORT_OFFSET));
        let port = port.ok_or("the member port for this address is out of range")?;
        let host = host.trim_matches(['[', ']']);
        let stream = TcpStream::connect((host, port)).await.map_err(|error| error.to_string())?;
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        let opened = secure::initiate(stream, &self.options().psk, &self.hello().await?).await;
        opened.map_err(|error| error.to_string())
    }

    fn note_success(&self, address: &str, id: NodeId) {
        let mut state = self.state();
        let attempt = state.attempts.entry(address.to_owned()).or_default();
        let not_before = Some(Instant::now() + RETRY.1);
        *attempt = Attempt { id: Some(id), not_before, ..Attempt::default() };
    }

    fn note_failure(&self, address: &str, error: &str) {
        let mut state = self.state();
        let attempt = state.attempts.entry(address.to_owned()).or_default();
        attempt.failures = attempt.failures.saturating_add(1);
        let pause = RETRY.0 * 2_u32.saturating_pow(attempt.failures.min(10) - 1);
        attempt.not_before = Some(Instant::now() + pause.min(RETRY.1));
        if attempt.error.as_deref() != Some(error) {
            tracing::info!(member = address, error, "failed to connect to member");
        }
        attempt.error = Some(error.to_owned());
        let state_now = state.members.peers().get(address).map(|peer| peer.state);
        drop(state);
        let refused = error.to_ascii_lowercase().contains("connection refused");
        if refused && state_now != Some(MemberState::Down) {
            self.failed(address, error);
        }
    }

    pub(super) async fn accept(self: &Arc<Self>, listener: TcpListener) {
        let room = Arc::new(Semaphore::new(HANDSHAKES));
        loop {
            let Ok(permit) = room.clone().acquire_owned().await else { return };
            let stream = match listener.accept().await {
                Ok((stream, _)) => stream,
                Err(error) => {
                    tracing::warn!(%error, "failed to accept member connection");
                    sleep(RETRY.0).await;
                    continue;
                }
            };
            let hub = self.clone();
            self.tasks().spawn("member link, accept", |stop| async move {
                let _permit = permit;
                tokio::select! {
                    () = hub.welcome(stream) => {}
                    () = stop.cancelled() => {}
                }
                Ok(())
            });
        }
    }

    async fn welcome(self: &Arc<Self>, stream: TcpStream) {
        let from = stream.peer_addr().ok();
        let greeted = timeout(CONNECT_MOST, self.greeted(stream)).await;
        let taken_in = match greeted {
            // Same id: the initiator diagnoses the cause.
            Ok(Ok(session)) if session.0.id == self.options().id.0 => return,
            Ok(Ok(session)) => {
                let initiator = NodeId(session.0.id);
                self.agreed(session, initiator).await.map(drop)
            }
            Ok(Err(error)) => Err(error),
            Err(_) => Err("handshake timed out".into()),
        };
        if let Err(error) = taken_in {
            tracing::warn!(?from, error, "refused connection to the member port");
        }
    }

    async fn greeted(&self, stream: TcpStream) -> Result<Session, String> {
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        let answered = secure::respond(stream, &self.options().psk, &self.hello().await?).await;
        answered.map_err(|error| error.to_string())
    }

    /// Verifies the peer's identity claim after the handshake, then registers the connection.
    ///
    /// Each side reports the outcome in its first encrypted message, which only the real peer can have
    /// produced.
    async fn agreed(self: &Arc<Self>, session: Session, initiator: NodeId) -> Result<NodeId, String> {
        let (hello, mut reader, mut writer) = session;
        let recognised = match &hello.claim {
            Some(claim) => self.store().recognise(claim).await.map(Some),
            None => Ok(None),
        };
        let first = match &recognised {
            Err(Unrecognised::Refused(refusal)) => Frame::Refused(refusal.clone()),
            Ok(_) => Frame::Alive,
            Err(error) => return Err(error.to_string()),
        };
        let first = serde_json::to_vec(&first).map_err(|error| error.to_string())?;
        writer.write(&first).await.map_err(|error| error.to_string())?;
        let presence = recognised.map_err(|error| format!("peer is refused: {error}"))?;
        // Older releases send no claim and wait for the other side to send first.
        if initiator != self.options().id || hello.claim.is_some() {
            let said = timeout(RECOGNISE_MOST, reader.read()).await.map_err(|_| "timed out waiting for the peer's first message")?;
            let said = said.map_err(|error| error.to_string())?;
            if let Ok(Frame::Refused(refusal)) = serde_json::from_slice(&said) {
                let reason = refusal.to_string();
                self.store().refused(hello.id, refusal);
                // Only a new connection can clear the refusal, and none is opened while one exists.
                if let Some(link) = self.links().get(NodeId(hello.id)) {
                    self.links().remove(&link);
                }
                return Err(reason);
            }
            self.store().accepted(hello.id);
        }
        self.take_in(&hello, initiator, presence, reader, writer);
        Ok(NodeId(hello.id))
    }

    /// Registers the connection for its member, unless a preferred one exists.
    fn take_in(
        self: &Arc<Self>,
        hello: &Hello,
        initiator: NodeId,
        presence: Option<Presence>,
        reader: Reader,
        writer: Writer,
    ) {
        let (id, own) = (NodeId(hello.id), self.options().id);
        let Some((link, waiting)) = self.options().links.admit(own, id, hello.life, initiator, presence)
        else {
            return;
        };
        {
            let mut state = self.state();
            if state.members.peers().contains_key(&hello.address) {
                state.attempts.entry(hello.address.clone()).or_default().id = Some(id);
            }
        }
        tracing::info!(member = id.0, address = hello.address, "connected to member");
        link::start(self.tasks(), self, &link, waiting, reader, writer);
        self.greet(link);
    }

    /// Sends a status report at once and resends unacknowledged data.
    fn greet(self: &Arc<Self>, link: Link) {
        let hub = self.clone();
        self.tasks().spawn("member link, greet", |_| async move {
            hub.report_to(&link);
            // If the naming loop is overloaded, it resends what is needed later.
            let _ = hub.rules().linked(link.id).await;
            Ok(())
        });
    }
}
