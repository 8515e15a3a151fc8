//! Connection management: one connection per member, opened by either side.

use super::frame::MemberFrame;
use super::hub::{CONNECT_TIMEOUT, ClusterHub, DialState};
use super::link;
use super::links::MemberLink;
use super::secure::{self, PeerHello, SessionReader, SessionWriter};
use muster_base::member::PORT_OFFSET;
use muster_core::cluster::{MemberState, NodeId};
use muster_raft::{IdentityError, PeerGuard};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

/// Initial and maximum delay before reconnecting to a member.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// Time for the peer to verify this node's identity claim. Longer than it takes to detect that a previous
/// connection is dead.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(8);
/// Maximum number of concurrent inbound handshakes. Further connections wait.
const MAX_CONCURRENT_HANDSHAKES: usize = 64;

/// An authenticated stream and the peer's claimed identity.
type Session = (PeerHello, SessionReader, SessionWriter);

impl ClusterHub {
    /// Opens a connection to every member that has none.
    pub(super) fn dial(self: &Arc<Self>) {
        let now = Instant::now();
        let mut state = self.state();
        let addresses: Vec<String> = state.members.peers().keys().cloned().collect();
        for address in addresses {
            let attempt = state.attempts.entry(address.clone()).or_default();
            let is_connected = attempt.id.is_some_and(|id| self.options().links.get(id).is_some());
            let backing_off = attempt.not_before.is_some_and(|at| at > now);
            if is_connected || backing_off || !state.dialing.insert(address.clone()) {
                continue;
            }
            let hub = self.clone();
            self.tasks().spawn("member link dial", |stop| async move {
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
        let opened = timeout(CONNECT_TIMEOUT, self.connect(address)).await;
        let opened =
            opened.unwrap_or_else(|_| Err(format!("connection timed out after {CONNECT_TIMEOUT:?}")));
        let registered = match opened {
            Ok(session) if session.0.id == self.options().id.0 => {
                self.handle_self_connection(address, &session.0);
                return;
            }
            Ok(session) => self.verify_session(session, self.options().id).await,
            Err(error) => Err(error),
        };
        match registered {
            Ok(id) => self.record_success(address, id),
            Err(error) => self.record_failure(address, &error),
        }
    }

    /// Handles a peer with this node's id: either this node under another address, or a duplicate id.
    fn handle_self_connection(&self, address: &str, hello: &PeerHello) {
        if hello.incarnation == self.incarnation() {
            self.options().members.add_alias(address);
            tracing::info!(address, "member list address refers to this node");
        } else {
            self.record_failure(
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

    fn record_success(&self, address: &str, id: NodeId) {
        let mut state = self.state();
        let attempt = state.attempts.entry(address.to_owned()).or_default();
        let not_before = Some(Instant::now() + RETRY_BACKOFF.1);
        *attempt = DialState { id: Some(id), not_before, ..DialState::default() };
    }

    fn record_failure(&self, address: &str, error: &str) {
        let mut state = self.state();
        let attempt = state.attempts.entry(address.to_owned()).or_default();
        attempt.failures = attempt.failures.saturating_add(1);
        let backoff = RETRY_BACKOFF.0 * 2_u32.saturating_pow(attempt.failures.min(10) - 1);
        attempt.not_before = Some(Instant::now() + backoff.min(RETRY_BACKOFF.1));
        if attempt.error.as_deref() != Some(error) {
            tracing::info!(member = address, error, "failed to connect to member");
        }
        attempt.error = Some(error.to_owned());
        let member_state = state.members.peers().get(address).map(|peer| peer.state);
        drop(state);
        let refused = error.to_ascii_lowercase().contains("connection refused");
        if refused && member_state != Some(MemberState::Down) {
            self.mark_failed(address, error);
        }
    }

    pub(super) async fn accept(self: &Arc<Self>, listener: TcpListener) {
        let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_HANDSHAKES));
        loop {
            let Ok(permit) = permits.clone().acquire_owned().await else { return };
            let stream = match listener.accept().await {
                Ok((stream, _)) => stream,
                Err(error) => {
                    tracing::warn!(%error, "failed to accept member connection");
                    sleep(RETRY_BACKOFF.0).await;
                    continue;
                }
            };
            let hub = self.clone();
            self.tasks().spawn("member link accept", |stop| async move {
                let _permit = permit;
                tokio::select! {
                    () = hub.handle_inbound(stream) => {}
                    () = stop.cancelled() => {}
                }
                Ok(())
            });
        }
    }

    async fn handle_inbound(self: &Arc<Self>, stream: TcpStream) {
        let from = stream.peer_addr().ok();
        let handshake = timeout(CONNECT_TIMEOUT, self.accept_handshake(stream)).await;
        let registered = match handshake {
            // Same id: the initiator diagnoses the cause.
            Ok(Ok(session)) if session.0.id == self.options().id.0 => return,
            Ok(Ok(session)) => {
                let initiator = NodeId(session.0.id);
                self.verify_session(session, initiator).await.map(drop)
            }
            Ok(Err(error)) => Err(error),
            Err(_) => Err("handshake timed out".into()),
        };
        if let Err(error) = registered {
            tracing::warn!(
                from = from.map(tracing::field::display),
                error,
                "refused connection to the member port"
            );
        }
    }

    async fn accept_handshake(&self, stream: TcpStream) -> Result<Session, String> {
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        let result = secure::respond(stream, &self.options().psk, &self.hello().await?).await;
        result.map_err(|error| error.to_string())
    }

    /// Verifies the peer's identity claim after the handshake, then registers the connection.
    ///
    /// Each side reports the outcome in its first encrypted message, which only the real peer can have
    /// produced.
    async fn verify_session(self: &Arc<Self>, session: Session, initiator: NodeId) -> Result<NodeId, String> {
        let (hello, mut reader, mut writer) = session;
        let verified = match &hello.claim {
            Some(claim) => self.store().verify_peer(claim).await.map(Some),
            None => Ok(None),
        };
        let first_frame = match &verified {
            Err(IdentityError::Refused(rejection)) => MemberFrame::Refused(rejection.clone()),
            Ok(_) => MemberFrame::KeepAlive,
            Err(error) => return Err(error.to_string()),
        };
        let first_frame = serde_json::to_vec(&first_frame).map_err(|error| error.to_string())?;
        writer.write(&first_frame).await.map_err(|error| error.to_string())?;
        let peer_guard = verified.map_err(|error| format!("peer is refused: {error}"))?;
        // Older releases send no claim and wait for the other side to send first.
        if initiator != self.options().id || hello.claim.is_some() {
            let message = timeout(VERIFY_TIMEOUT, reader.read())
                .await
                .map_err(|_| "timed out waiting for the peer's first message")?;
            let message = message.map_err(|error| error.to_string())?;
            if let Ok(MemberFrame::Refused(rejection)) = serde_json::from_slice(&message) {
                let reason = rejection.to_string();
                self.store().on_rejected(hello.id, rejection);
                // Only a new connection can clear the refusal, and none is opened while one exists.
                if let Some(link) = self.links().get(NodeId(hello.id)) {
                    self.links().remove(&link);
                }
                return Err(reason);
            }
            self.store().on_accepted(hello.id);
        }
        self.register_link(&hello, initiator, peer_guard, reader, writer);
        Ok(NodeId(hello.id))
    }

    /// Registers the connection for its member, unless a preferred one exists.
    fn register_link(
        self: &Arc<Self>,
        hello: &PeerHello,
        initiator: NodeId,
        peer_guard: Option<PeerGuard>,
        reader: SessionReader,
        writer: SessionWriter,
    ) {
        let (id, own_id) = (NodeId(hello.id), self.options().id);
        let Some((link, outbound)) =
            self.options().links.admit(own_id, id, hello.incarnation, initiator, peer_guard)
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
        link::start(self.tasks(), self, &link, outbound, reader, writer);
        self.announce_link(link);
    }

    /// Sends a status report at once and resends unacknowledged data.
    fn announce_link(self: &Arc<Self>, link: MemberLink) {
        let hub = self.clone();
        self.tasks().spawn("member link announce", |_| async move {
            hub.send_report(&link);
            // If the naming loop is overloaded, it resends what is needed later.
            let _ = hub.replication().on_connected(link.id).await;
            Ok(())
        });
    }
}
