//! The open connections, by member.

use super::attempts::ConnectFailure;
use super::frame::own;
use super::request_handlers::{CallBody, RequestKind};
use super::send_queue::{OutboundFrames, SendQueue};
use muster_core::cluster::fitness::QuorumHistory;
use muster_core::cluster::{DistroMessage, NodeId};
use muster_raft::{CallError, CallFuture, PeerGuard, Transport};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Maximum number of concurrent calls from one member. Further ones are refused at once.
const MAX_CONCURRENT_CALLS: usize = 4_096;

/// A connection to a member.
#[derive(Clone, Debug)]
pub(super) struct MemberLink {
    pub(super) id: NodeId,
    /// The peer's incarnation.
    pub(super) incarnation: u64,
    /// The node that opened the connection.
    pub(super) initiator: NodeId,
    pub(super) queue: SendQueue,
    pub(super) closed: CancellationToken,
    /// Permits for inbound calls.
    pub(super) calls: Arc<Semaphore>,
    /// The peer's verified identity, held while the connection lasts.
    pub(super) presence: PeerGuard,
    /// The address in the peer's reports, which cannot change during a connection.
    pub(super) address: Arc<OnceLock<String>>,
}

impl MemberLink {
    /// Returns the address that the peer advertises, once it has reported.
    pub(super) fn advertised_address(&self) -> Option<&str> {
        self.address.get().map(String::as_str)
    }

    /// Returns whether to check from time to time that `address` still leads to this peer.
    pub(super) fn needs_check(&self, address: &str) -> bool {
        self.advertised_address().is_some_and(|advertised| advertised != address)
    }
}

/// Error returned when a request to another member fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerRequestError {
    /// The member has never been reached.
    #[error("not reached since this node started")]
    NeverReached,
    /// The member is currently unreachable or did not respond.
    #[error("unreachable or not responding")]
    NoResponse,
    /// The member's release does not support the request.
    #[error("runs an older release that does not support this request")]
    Unsupported,
    /// Too many requests to the member are in progress. It has not handled this one.
    #[error("overloaded: too many requests to it are in progress")]
    Overloaded,
    /// The member received the request, and could not handle it.
    #[error("failed to handle the request; it may be overloaded or shutting down")]
    Failed,
}

/// Traffic counters of all member connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkCounters {
    /// Number of connected members.
    pub connected: usize,
    /// Bytes sent, before encryption.
    pub sent_bytes: u64,
    /// Bytes received, after decryption.
    pub received_bytes: u64,
    /// Distro messages dropped for lack of a connection or of room, when sending or receiving. Distro
    /// retransmits what is needed. No other message is dropped.
    pub dropped: u64,
}

/// The open connections to other members. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct MemberLinks(Arc<LinksInner>);

#[derive(Debug, Default)]
struct LinksInner {
    links: Mutex<HashMap<NodeId, MemberLink>>,
    /// Outbound calls that await a response, with their targets.
    pending: Mutex<HashMap<u64, (NodeId, oneshot::Sender<CallBody>)>>,
    /// By address in the member list.
    connect_failures: Mutex<HashMap<String, ConnectFailure>>,
    yielded_to: Mutex<Option<String>>,
    calls: AtomicU64,
    dropped: AtomicU64,
    sent: AtomicU64,
    received: AtomicU64,
    loaded: Notify,
    changed: Notify,
}

impl MemberLinks {
    /// Queues a message without waiting. If that fails, it is dropped and counted.
    pub fn send(&self, to: NodeId, message: Box<DistroMessage>) {
        if self.get(to).is_none_or(|link| link.queue.try_send_distro(message).is_err()) {
            self.record_dropped();
        }
    }

    /// Returns the counters for metrics.
    pub fn counters(&self) -> LinkCounters {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let LinksInner { dropped, sent, received, .. } = &*self.0;
        LinkCounters {
            connected: self.lock_links().len(),
            sent_bytes: read(sent),
            received_bytes: read(received),
            dropped: read(dropped),
        }
    }

    pub(super) fn record_dropped(&self) {
        self.0.dropped.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn record_sent(&self, bytes: usize) {
        self.0.sent.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn record_received(&self, bytes: usize) {
        self.0.received.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Signals that the initial load has finished.
    pub fn notify_loaded(&self) {
        self.0.loaded.notify_one();
    }

    /// Waits until the initial load has finished.
    pub async fn until_loaded(&self) {
        self.0.loaded.notified().await;
    }

    /// Calls another member. `call_timeout` includes the wait for room in the send queue. Cancel safe.
    pub(super) async fn call(
        &self,
        to: NodeId,
        body: CallBody,
        call_timeout: Duration,
    ) -> Result<CallBody, CallError> {
        let link = self.get(to).ok_or(CallError::NotSent)?;
        let call = self.0.calls.fetch_add(1, Ordering::Relaxed);
        let (sender, response) = oneshot::channel();
        self.pending().insert(call, (to, sender));
        let _waits = PendingCallGuard { links: self, call };
        let mut deadline = std::pin::pin!(sleep(call_timeout));
        tokio::select! {
            biased;
            () = link.closed.cancelled() => return Err(CallError::NotSent),
            queued = link.queue.send_call(call, body) => queued.map_err(|_| CallError::NotSent)?,
            () = &mut deadline => return Err(CallError::Overloaded),
        }
        tokio::select! {
            biased;
            Ok(response) = response => match response.name.as_str() {
                own::BUSY => Err(CallError::Overloaded),
                _ => Ok(response),
            },
            () = link.closed.cancelled() => Err(CallError::NoResponse),
            () = deadline => Err(CallError::NoResponse),
        }
    }

    /// Sends a request of the given `kind` to another member.
    ///
    /// # Errors
    /// See [`PeerRequestError`].
    pub async fn request<A: DeserializeOwned>(
        &self,
        to: NodeId,
        kind: RequestKind,
        request: &impl Serialize,
        call_timeout: Duration,
    ) -> Result<A, PeerRequestError> {
        let mut body = CallBody::new(kind.name, request).map_err(|_| PeerRequestError::NoResponse)?;
        // A request without content is encoded as its name alone.
        body.content = body.content.filter(|content| content.get() != "null");
        let response = self.call(to, body, call_timeout).await.map_err(|error| match error {
            CallError::NotSent | CallError::NoResponse => PeerRequestError::NoResponse,
            CallError::Overloaded => PeerRequestError::Overloaded,
        })?;
        match response.name.as_str() {
            own::FAILED => Err(PeerRequestError::Failed),
            own::UNKNOWN => Err(PeerRequestError::Unsupported),
            name if name == kind.name => response.read().map_err(|_| PeerRequestError::NoResponse),
            _ => Err(PeerRequestError::NoResponse),
        }
    }

    /// Returns the connected members.
    pub fn connected(&self) -> BTreeSet<u64> {
        self.lock_links().keys().map(|id| id.0).collect()
    }

    /// Returns why the member listed at `address` is not connected, if an operator must fix the cause.
    pub fn connect_failure(&self, address: &str) -> Option<ConnectFailure> {
        self.0.connect_failures.lock().get(address).cloned()
    }

    /// Returns the quorum history of each listed member that has another secret or another Raft group.
    /// For a sole voter, [`Self::yielded_to`] accounts for other groups instead.
    pub fn rejections(&self, is_sole_voter: bool) -> Vec<QuorumHistory> {
        let quorum_history = |failure: &ConnectFailure| match failure {
            ConnectFailure::ForeignGroup(_) if is_sole_voter => None,
            _ => failure.rejecting_peer(),
        };
        self.0.connect_failures.lock().values().filter_map(quorum_history).collect()
    }

    /// Returns the listed address of the node to which this one, a sole voter, has yielded.
    pub fn yielded_to(&self) -> Option<String> {
        self.0.yielded_to.lock().clone()
    }

    pub(super) fn set_yielded_to(&self, address: Option<String>) {
        *self.0.yielded_to.lock() = address;
    }

    pub(super) fn set_connect_failures(&self, failures: HashMap<String, ConnectFailure>) {
        *self.0.connect_failures.lock() = failures;
    }

    /// Delivers a response to its caller.
    pub(super) fn complete_call(&self, from: NodeId, call: u64, response: CallBody) {
        let mut pending = self.pending();
        if pending.get(&call).is_some_and(|(target, _)| *target == from)
            && let Some((_, sender)) = pending.remove(&call)
        {
            // The caller may have timed out.
            let _ = sender.send(response);
        }
    }

    /// Waits until a connection is added or removed.
    pub(super) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    pub(super) fn get(&self, id: NodeId) -> Option<MemberLink> {
        self.lock_links().get(&id).cloned()
    }

    /// Registers a new connection unless a preferred one exists.
    ///
    /// Of two connections between the same nodes, both sides keep the one opened by the lower id. A
    /// connection to a previous incarnation is always replaced.
    pub(super) fn admit(
        &self,
        own_id: NodeId,
        id: NodeId,
        incarnation: u64,
        initiator: NodeId,
        presence: PeerGuard,
    ) -> Option<(MemberLink, OutboundFrames)> {
        let mut links = self.lock_links();
        if let Some(existing) = links.get(&id) {
            let is_preferred = existing.incarnation == incarnation
                && existing.initiator == own_id.min(id)
                && !existing.closed.is_cancelled();
            if is_preferred && existing.initiator != initiator {
                return None;
            }
            existing.closed.cancel();
        }
        let (queue, outbound) = SendQueue::new();
        let calls = Arc::new(Semaphore::new(MAX_CONCURRENT_CALLS));
        let closed = CancellationToken::new();
        let link = MemberLink {
            id,
            incarnation,
            initiator,
            queue,
            closed,
            calls,
            presence,
            address: Arc::default(),
        };
        links.insert(id, link.clone());
        drop(links);
        self.0.changed.notify_one();
        Some((link, outbound))
    }

    /// Closes and unregisters a connection, which fails the calls that use it.
    pub(super) fn remove(&self, link: &MemberLink) {
        link.closed.cancel();
        let mut links = self.lock_links();
        if links.get(&link.id).is_some_and(|existing| existing.closed.is_cancelled()) {
            links.remove(&link.id);
        }
        drop(links);
        self.0.changed.notify_one();
    }

    fn pending(&self) -> parking_lot::MutexGuard<'_, HashMap<u64, (NodeId, oneshot::Sender<CallBody>)>> {
        self.0.pending.lock()
    }

    fn lock_links(&self) -> parking_lot::MutexGuard<'_, HashMap<NodeId, MemberLink>> {
        self.0.links.lock()
    }
}

impl Transport for MemberLinks {
    fn call(
        &self,
        target: u64,
        request: Box<RawValue>,
        attachment: Vec<u8>,
        call_timeout: Duration,
    ) -> CallFuture {
        let links = self.clone();
        Box::pin(async move {
            let body = CallBody { attachment, ..CallBody::raw(own::RAFT, request) };
            let response = links.call(NodeId(target), body, call_timeout).await?;
            response.content.filter(|_| response.name == own::RAFT).ok_or(CallError::NoResponse)
        })
    }
}

/// Removes a pending call when dropped.
struct PendingCallGuard<'a> {
    links: &'a MemberLinks,
    call: u64,
}

impl Drop for PendingCallGuard<'_> {
    fn drop(&mut self) {
        self.links.pending().remove(&self.call);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::MemberFrame;
    use crate::send_queue::FRAME_QUOTA;

    const OWN_ID: NodeId = NodeId(5);

    #[test]
    fn connection_opened_by_lower_id_wins() {
        let links = MemberLinks::default();
        let (theirs, _) = links.admit(OWN_ID, NodeId(3), 1, NodeId(3), Default::default()).unwrap();
        assert!(links.admit(OWN_ID, NodeId(3), 1, OWN_ID, Default::default()).is_none());
        assert!(!theirs.closed.is_cancelled());
        let (ours, _) = links.admit(OWN_ID, NodeId(9), 1, NodeId(9), Default::default()).unwrap();
        let (preferred, _) = links.admit(OWN_ID, NodeId(9), 1, OWN_ID, Default::default()).unwrap();
        assert!(ours.closed.is_cancelled() && !preferred.closed.is_cancelled());
        links.remove(&ours);
        assert!(links.get(NodeId(9)).is_some(), "removing the replaced link keeps the new one");
        links.remove(&preferred);
        assert!(links.get(NodeId(9)).is_none());
    }

    #[test]
    fn new_incarnation_replaces_existing_connection() {
        let links = MemberLinks::default();
        let (previous, _) = links.admit(OWN_ID, NodeId(9), 1, OWN_ID, Default::default()).unwrap();
        assert!(links.admit(OWN_ID, NodeId(9), 2, NodeId(9), Default::default()).is_some());
        assert!(previous.closed.is_cancelled());
    }

    #[test]
    fn full_queue_drops_and_counts_messages() {
        let links = MemberLinks::default();
        let _queue = links.admit(OWN_ID, NodeId(9), 1, OWN_ID, Default::default()).unwrap();
        for seq in 0..=FRAME_QUOTA as u64 {
            links.send(NodeId(9), Box::new(DistroMessage::Ack { seq }));
        }
        links.send(NodeId(8), Box::new(DistroMessage::Ack { seq: 0 }));
        assert_eq!(links.counters().dropped, 2);
    }

    #[tokio::test]
    async fn only_the_target_can_complete_a_call() {
        let links = MemberLinks::default();
        let raw = || RawValue::from_string("1".into()).unwrap();
        let call_timeout = Duration::from_secs(30);
        assert_eq!(
            Transport::call(&links, 9, raw(), Vec::new(), call_timeout).await.unwrap_err(),
            CallError::NotSent
        );
        let (link, mut queue) = links.admit(OWN_ID, NodeId(9), 1, OWN_ID, Default::default()).unwrap();
        let respond = |call, from| links.complete_call(NodeId(from), call, CallBody::raw(own::RAFT, raw()));
        let (completed, ()) =
            tokio::join!(Transport::call(&links, 9, raw(), Vec::new(), call_timeout), async {
                let Some(MemberFrame::Call { call, .. }) = queue.recv().await else { panic!("a call") };
                respond(call, 8);
                respond(call, 9);
            });
        assert_eq!(completed.unwrap().get(), "1");
        // Closing the connection fails the call before its timeout.
        let (lost, ()) = tokio::join!(Transport::call(&links, 9, raw(), Vec::new(), call_timeout), async {
            queue.recv().await.unwrap();
            links.remove(&link);
        });
        assert_eq!(lost.unwrap_err(), CallError::NoResponse);
        assert!(links.pending().is_empty());
    }

    #[tokio::test]
    async fn request_without_content_is_sent_as_its_name() {
        const STATUS: RequestKind = RequestKind { name: "status" };
        let (links, call_timeout) = (MemberLinks::default(), Duration::from_secs(30));
        let (_, mut queue) = links.admit(OWN_ID, NodeId(9), 1, OWN_ID, Default::default()).unwrap();
        let (status, ()) = tokio::join!(links.request(NodeId(9), STATUS, &(), call_timeout), async {
            let Some(MemberFrame::Call { call, body, .. }) = queue.recv().await else { panic!("a call") };
            assert_eq!(serde_json::to_string(&body).unwrap(), r#""status""#);
            links.complete_call(NodeId(9), call, CallBody::new("status", &"well").unwrap());
        });
        assert_eq!(status, Ok("well".to_owned()));
    }

    #[tokio::test]
    async fn failed_call_names_its_cause() {
        const KIND: RequestKind = RequestKind { name: "test" };
        let links = MemberLinks::default();
        let (link, mut queue) = links.admit(OWN_ID, NodeId(9), 1, OWN_ID, Default::default()).unwrap();
        let request = |call_timeout| links.request::<()>(NodeId(9), KIND, &(), call_timeout);
        for (name, error) in
            [(own::BUSY, PeerRequestError::Overloaded), (own::FAILED, PeerRequestError::Failed)]
        {
            let (result, ()) = tokio::join!(request(Duration::from_secs(30)), async {
                let Some(MemberFrame::Call { call, .. }) = queue.recv().await else { panic!("a call") };
                links.complete_call(NodeId(9), call, CallBody::bare(name));
            });
            assert_eq!(result, Err(error));
        }
        for call in 0..FRAME_QUOTA as u64 {
            link.queue.send_call(call, CallBody::bare("test")).await.unwrap();
        }
        assert_eq!(request(Duration::from_millis(1)).await, Err(PeerRequestError::Overloaded));
    }

    #[tokio::test]
    async fn closing_a_replaced_connection_spares_the_calls_of_its_successor() {
        let links = MemberLinks::default();
        let (replaced, _) = links.admit(OWN_ID, NodeId(9), 1, OWN_ID, Default::default()).unwrap();
        let (_, mut queue) = links.admit(OWN_ID, NodeId(9), 2, OWN_ID, Default::default()).unwrap();
        let call = links.call(NodeId(9), CallBody::bare("test"), Duration::from_secs(30));
        let (response, ()) = tokio::join!(call, async {
            let Some(MemberFrame::Call { call, body, .. }) = queue.recv().await else { panic!("a call") };
            links.remove(&replaced);
            links.complete_call(NodeId(9), call, body);
        });
        assert_eq!(response.unwrap().name, "test");
    }
}
