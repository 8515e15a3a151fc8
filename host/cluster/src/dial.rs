//! Connection management: one connection per member, opened by either side.

use super::attempts::{ConnectFailure, DialError, RETRY_BACKOFF};
use super::frame::MemberFrame;
use super::group::to_raft_address;
use super::hub::{CONNECT_TIMEOUT, ClusterHub};
use super::link;
use super::links::MemberLink;
use super::secure::{self, HandshakeError, PeerHello, SessionReader, SessionWriter};
use muster_core::cluster::PORT_OFFSET;
use muster_core::cluster::fitness::QuorumHistory;
use muster_core::cluster::{MemberState, NodeId};
use muster_core::persist::MIN_COMMAND_LEVEL;
use muster_raft::{IdentityError, PeerGuard, RaftGroupId};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

/// Time for the peer to verify this node's identity claim. Longer than it takes to detect that a previous
/// connection is dead.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(8);
/// Maximum number of concurrent inbound handshakes. Further connections wait.
const MAX_CONCURRENT_HANDSHAKES: usize = 64;

/// An authenticated stream and the peer's claimed identity.
type Session = (PeerHello, SessionReader, SessionWriter);

impl ClusterHub {
    /// Opens a connection to every member that has none, and checks the addresses that may lead elsewhere by
    /// now. A member of the Raft group is also dialed at its recorded address, since the lookup may be wrong.
    pub(super) fn dial(self: &Arc<Self>) {
        let now = Instant::now();
        let aliases = self.options().members.aliases();
        let group = self.group_members();
        let absent = group.iter().filter(|member| self.links().get(member.id).is_none());
        let recorded =
            absent.map(|member| &member.recorded).filter(|address| **address != self.options().address);
        let mut state = self.state();
        let addresses: Vec<String> =
            state.members.peers().keys().chain(&aliases).chain(recorded).cloned().collect();
        for address in addresses {
            let attempt = state.attempts.entry(address.clone()).or_default();
            let is_due = match self.link_of(attempt) {
                _ if aliases.contains(&address) => attempt.is_check_due(now),
                Some(link) => link.needs_check(&address) && attempt.is_check_due(now),
                None => attempt.is_retry_due(now),
            };
            if !is_due || !state.dialing.insert(address.clone()) {
                continue;
            }
            self.spawn("member link dial", |hub| async move {
                if let Err(error) = hub.open(&address).await {
                    hub.record_failure(&address, &error);
                }
                hub.state().dialing.remove(&address);
            });
        }
    }

    /// Finds out which node `address` leads to, and keeps the connection if that member has none.
    async fn open(self: &Arc<Self>, address: &str) -> Result<(), DialError> {
        let is_unlisted_dial = !self.options().members.is_listed(address);
        if is_unlisted_dial && self.has_unrecorded_address() {
            return Err(ConnectFailure::UnconfirmedMove.into());
        }
        let session = self.connect(address, |hello| PeerHello { is_unlisted_dial, ..hello }).await;
        self.record_contact(address, session.as_ref().ok().map(|session| &session.0));
        let session = session?;
        let hello = session.0.clone();
        self.ensure_not_recovered(&hello).await?;
        if is_unlisted_dial && !self.is_in_group(NodeId(hello.id)) {
            return Err(match hello.group() {
                None => ConnectFailure::Unlisted.into(),
                Some(_) => DialError::other("another node has this address, and the lookup does not name it"),
            });
        }
        self.ensure_same_group(&hello)?;
        let is_own_id = hello.id == self.options().id.0;
        if is_own_id && hello.incarnation != self.incarnation() {
            return Err(ConnectFailure::SameId.into());
        }
        if !is_own_id && !self.is_connected(&hello) {
            self.verify_session(session, Some(address), is_unlisted_dial).await?;
            self.state().attempts.entry(address.to_owned()).or_default().record_connection(Instant::now());
        }
        if self.belongs_to_another_member(address, &hello) {
            return Err(DialError::Misconfigured(ConnectFailure::WrongNode));
        }
        self.record_found(address, (!is_own_id).then_some(NodeId(hello.id)));
        Ok(())
    }

    /// Returns whether a node of `group` is of another cluster. One without a group may still join this one.
    pub(super) fn is_foreign(&self, group: Option<RaftGroupId>) -> bool {
        group.zip(self.store().group()).is_some_and(|(theirs, own)| theirs != own)
    }

    /// Comes before every other check: the ids of another cluster say nothing about the members of this one.
    fn ensure_same_group(&self, hello: &PeerHello) -> Result<(), ConnectFailure> {
        if self.is_of_former_group(hello) {
            return Err(if hello.is_given_up {
                ConnectFailure::FormerGroup
            } else {
                ConnectFailure::FormerGroupServes
            });
        }
        let is_foreign = self.is_foreign(hello.group());
        if is_foreign { Err(ConnectFailure::ForeignGroup(hello.quorum_history)) } else { Ok(()) }
    }

    /// Returns whether this node would join the group of a peer that its member list does not lead to, such
    /// as a restored copy of the cluster that still lists this address.
    fn would_join_unlisted_group(&self, hello: &PeerHello) -> bool {
        let group = hello.group();
        let state = self.state();
        let is_listed = state.members.peers().contains_key(&hello.address)
            || state.reports.values().any(|report| report.group == group);
        group.is_some() && self.store().group().is_none() && !is_listed
    }

    /// Returns whether the process that sent `hello` has a connection already.
    fn is_connected(&self, hello: &PeerHello) -> bool {
        self.links().get(NodeId(hello.id)).is_some_and(|link| link.incarnation == hello.incarnation)
    }

    /// Returns whether the Raft group knows `address` as that of another member than the one found there,
    /// which has an entry of its own.
    fn belongs_to_another_member(&self, address: &str, found: &PeerHello) -> bool {
        let has_entry = found.id == self.options().id.0
            || !self.options().members.is_listed(address)
            || self.state().members.peers().contains_key(&found.address);
        let members = self.store().status().members;
        let name = to_raft_address(address);
        has_entry
            && found.address != address
            && members.iter().any(|member| member.id != found.id && member.address == name)
    }

    /// Connects and performs the handshake, with the hello that `adjust` returns.
    pub(super) async fn connect(
        &self,
        address: &str,
        adjust: impl Fn(PeerHello) -> PeerHello,
    ) -> Result<Session, DialError> {
        let timed_out = |_| DialError::other(format!("connection timed out after {CONNECT_TIMEOUT:?}"));
        timeout(CONNECT_TIMEOUT, self.try_each_secret(address, adjust)).await.map_err(timed_out).flatten()
    }

    /// The peer may know only one of this node's secrets.
    async fn try_each_secret(
        &self,
        address: &str,
        adjust: impl Fn(PeerHello) -> PeerHello,
    ) -> Result<Session, DialError> {
        let (host, port) = address.rsplit_once(':').ok_or_else(|| DialError::other("address has no port"))?;
        let port = port.parse::<u16>().ok().and_then(|port| port.checked_add(PORT_OFFSET));
        let port =
            port.ok_or_else(|| DialError::other("the member port for this address is out of range"))?;
        let host = host.trim_matches(['[', ']']);
        let first = self.state().attempts.get(address).map_or(0, |attempt| attempt.key);
        let mut quorum_history = QuorumHistory::Unproven;
        for (position, key) in self.options().psk.keys_from(first) {
            let stream = muster_client::connect_tcp((host, port)).await.map_err(DialError::of_connect)?;
            let hello = adjust(self.hello().await.map_err(DialError::Other)?);
            match secure::initiate(stream, key, &hello).await {
                Ok(session) => {
                    self.state().attempts.entry(address.to_owned()).or_default().key = position;
                    return Ok(session);
                }
                Err(HandshakeError::Secret(stated)) => quorum_history = stated,
                Err(error) => return Err(DialError::other(error)),
            }
        }
        Err(ConnectFailure::SecretMismatch(quorum_history).into())
    }

    /// Records that `address` leads to the member `id`, or with `None` to this node.
    fn record_found(self: &Arc<Self>, address: &str, id: Option<NodeId>) {
        let previous = {
            let mut state = self.state();
            let attempt = state.attempts.entry(address.to_owned()).or_default();
            let previous = attempt.id;
            attempt.record_found(Instant::now(), id);
            previous
        };
        self.set_alias(address, id.is_none());
        if id.is_some() && id != previous {
            self.report(address.to_owned());
        }
    }

    fn set_alias(&self, address: &str, is_alias: bool) {
        match (self.options().members.set_alias(address, is_alias), is_alias) {
            (true, true) => tracing::info!(address, "member list address refers to this node"),
            (true, false) => tracing::info!(address, "member list address no longer refers to this node"),
            (false, _) => {}
        }
    }

    fn record_failure(&self, address: &str, error: &DialError) {
        let mut state = self.state();
        let attempt = state.attempts.entry(address.to_owned()).or_default();
        match (attempt.record_failure(Instant::now(), error), error) {
            (true, DialError::Refused(_) | DialError::Other(_)) => {
                tracing::info!(member = address, %error, "failed to connect to member")
            }
            (true, _) => tracing::warn!(member = address, %error, "failed to connect to member"),
            (false, _) => {}
        }
        let is_overturned = attempt.is_overturned();
        let link = self.link_of(attempt);
        // A member's only entry outlasts failed checks, so that a DNS outage disconnects nobody.
        let advertised = link.as_ref().and_then(MemberLink::advertised_address);
        let is_second_name =
            advertised.is_some_and(|own| own != address && state.members.peers().contains_key(own));
        if is_overturned && is_second_name {
            state.attempts.entry(address.to_owned()).or_default().id = None;
            state.reports.remove(address);
            state.members.forget_id(address);
        }
        let member_state = state.members.peers().get(address).map(|peer| peer.state);
        drop(state);
        if is_overturned {
            self.set_alias(address, false);
        }
        // Unlike silence, these show at once that the member takes no part.
        let is_certain = matches!(error, DialError::Misconfigured(_) | DialError::Refused(_));
        if is_certain && link.is_none() && member_state != Some(MemberState::Down) {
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
            self.spawn("member link accept", |hub| async move {
                let _permit = permit;
                hub.handle_inbound(stream).await;
            });
        }
    }

    async fn handle_inbound(self: &Arc<Self>, stream: TcpStream) {
        let from = stream.peer_addr().ok();
        let handshake = timeout(CONNECT_TIMEOUT, self.accept_handshake(stream)).await;
        let registered = match handshake {
            // The initiator draws the conclusions.
            Ok(Ok((hello, ..))) if hello.is_address_check || hello.id == self.options().id.0 => return,
            Ok(Ok(session)) => {
                let hello = session.0.clone();
                match self.verify_session(session, None, false).await {
                    // A connected member closes the connection once it has seen where the address leads.
                    Err(_) if self.is_connected(&hello) => return,
                    registered => registered.map_err(|error| error.to_string()),
                }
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
        let session = result.map_err(|error| error.to_string())?;
        if session.0.is_address_check {
            return Ok(session);
        }
        self.ensure_same_group(&session.0).map_err(|error| error.to_string())?;
        if self.would_join_unlisted_group(&session.0) {
            let address = &session.0.address;
            return Err(format!(
                "{address} is not in the member list, so this node does not join its Raft group"
            ));
        }
        if !self.is_vouched_for(&session.0) && !self.is_connected(&session.0) {
            let address = &session.0.address;
            return Err(format!(
                "{address} is in neither the member list nor the Raft group, and may run on a copy of a \
                 member's data directory; if the member has moved there, add the address to the member list"
            ));
        }
        Ok(session)
    }

    /// Verifies the peer's release, address and identity claim after the handshake, then registers the
    /// connection. `dialled` is the address that this node has dialled, if it is the initiator.
    ///
    /// Each side reports the outcome in its first encrypted message, which only the real peer can have
    /// produced.
    async fn verify_session(
        self: &Arc<Self>,
        session: Session,
        dialled: Option<&str>,
        is_unlisted_dial: bool,
    ) -> Result<(), DialError> {
        let (hello, mut reader, mut writer) = session;
        let claim = hello.claim.as_ref().filter(|claim| claim.level >= Some(MIN_COMMAND_LEVEL));
        let claim = claim.ok_or(ConnectFailure::OlderRelease)?;
        if claim.level < Some(self.store().required_level()) {
            return Err(ConnectFailure::PreviousRelease.into());
        }
        self.ensure_sole_voter_serves(&hello).await?;
        if let Err(failure) = self.verify_address(&hello, dialled).await {
            // The peer only misses the reason if this fails.
            let _ = write_outcome(&mut writer, &MemberFrame::WrongAddress).await;
            return Err(failure.into());
        }
        // Verifying a claim records it, so the peer must first have accepted this node's address.
        let early_message = if is_unlisted_dial { Some(read_outcome(&mut reader).await?) } else { None };
        let (first_frame, verified) = match self.store().verify_peer(claim).await {
            Ok(peer_guard) => (MemberFrame::KeepAlive, Ok(peer_guard)),
            Err(IdentityError::Refused(rejection)) => {
                let failure = ConnectFailure::from(&rejection);
                (MemberFrame::Refused(rejection), Err(failure))
            }
            Err(error) => return Err(DialError::other(error)),
        };
        write_outcome(&mut writer, &first_frame).await?;
        let peer_guard = verified?;
        let message = match early_message {
            Some(message) => message,
            None => read_outcome(&mut reader).await?,
        };
        match serde_json::from_slice(&message) {
            Ok(MemberFrame::Refused(rejection)) => {
                self.store().on_rejected(hello.id, rejection);
                // Only a new connection can clear the refusal, and none is opened while one exists.
                if let Some(link) = self.links().get(NodeId(hello.id)) {
                    self.links().remove(&link);
                }
                return Err(ConnectFailure::RefusesThisMember.into());
            }
            Ok(MemberFrame::WrongAddress) => return Err(ConnectFailure::RefusesThisAddress.into()),
            _ => {}
        }
        if self.store().given_up_by() == Some(hello.id) {
            self.store().resume_group().await.map_err(DialError::other)?;
        }
        self.store().on_accepted(hello.id);
        let initiator = if dialled.is_some() { self.options().id } else { NodeId(hello.id) };
        self.register_link(&hello, initiator, peer_guard, reader, writer);
        Ok(())
    }

    /// Registers the connection for its member, unless a preferred one exists.
    fn register_link(
        self: &Arc<Self>,
        hello: &PeerHello,
        initiator: NodeId,
        peer_guard: PeerGuard,
        reader: SessionReader,
        writer: SessionWriter,
    ) {
        let id = NodeId(hello.id);
        let own_id = self.options().id;
        let Some((link, outbound)) =
            self.options().links.admit(own_id, id, hello.incarnation, initiator, peer_guard)
        else {
            return;
        };
        self.claim_entry(&mut self.state(), &hello.address, id);
        tracing::info!(member = id.0, address = hello.address, "connected to member");
        link::start(self.tasks(), self, &link, outbound, reader, writer);
        self.announce_link(link);
    }

    /// Sends a status report at once and resends unacknowledged data.
    fn announce_link(self: &Arc<Self>, link: MemberLink) {
        self.spawn("member link announce", |hub| async move {
            hub.send_report(&link);
            // If the naming loop is overloaded, it resends what is needed later.
            let _ = hub.replication().on_connected(link.id).await;
        });
    }
}

/// Sends the message in which this node accepts or refuses the peer.
async fn write_outcome(writer: &mut SessionWriter, outcome: &MemberFrame) -> Result<(), DialError> {
    let message = serde_json::to_vec(outcome).map_err(DialError::other)?;
    writer.write(&message).await.map_err(DialError::other)
}

/// Reads the message in which the peer accepts or refuses this node's identity claim.
async fn read_outcome(reader: &mut SessionReader) -> Result<Vec<u8>, DialError> {
    let timed_out = |_| DialError::other("timed out waiting for the peer's first message");
    timeout(VERIFY_TIMEOUT, reader.read()).await.map_err(timed_out)?.map_err(DialError::other)
}
