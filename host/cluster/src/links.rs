//! The open connections, by member.

use super::frame::{Frame, Report, own};
use super::subject::{Body, Subject};
use muster_core::cluster::{Message, NodeId};
use muster_raft::{CallError, Carried, Presence, Transport};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Maximum number of messages queued for one member. Further ones are dropped; the protocol retransmits what
/// is needed.
pub(super) const QUEUE: usize = 256;
/// Maximum number of concurrent calls from one member. Further ones get no response.
const CALLS: usize = 4_096;

/// A connection to a member.
#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) id: NodeId,
    /// The peer's incarnation.
    pub(super) life: u64,
    /// The node that opened the connection.
    pub(super) initiator: NodeId,
    pub(super) frames: mpsc::Sender<Frame>,
    pub(super) closed: CancellationToken,
    /// Permits for inbound calls.
    pub(super) calls: Arc<Semaphore>,
    /// The peer's verified identity, held while the connection lasts. `None` for older releases.
    pub(super) presence: Option<Presence>,
    /// [`StatusReport::accepts_unknown_calls`] of the peer, once it has reported.
    answers_any: Arc<OnceLock<bool>>,
    /// [`StatusReport::accepts_attachments`] of the peer, once it has reported.
    takes_attachments: Arc<OnceLock<bool>>,
}

impl Link {
    /// Records the peer's capabilities. They cannot change during a connection.
    pub(super) fn says(&self, report: &Report) {
        self.answers_any.get_or_init(|| report.answers_any);
        self.takes_attachments.get_or_init(|| report.takes_attachments);
    }

    fn takes_attachments(&self) -> bool {
        self.takes_attachments.get() == Some(&true)
    }
}

/// Error returned when a request to another member fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Silent {
    /// The member has never been reached.
    #[error("not reached since this node started")]
    NotMet,
    /// The member is currently unreachable or did not respond.
    #[error("unreachable or not responding")]
    NoAnswer,
    /// The member's release does not support the request.
    #[error("runs an older release that does not support this request")]
    Older,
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
    /// Messages dropped because there was no connection or its queue was full.
    pub dropped: u64,
}

/// The open connections to other members. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Links(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    links: Mutex<HashMap<NodeId, Link>>,
    /// Outbound calls that await a response, with their targets.
    waiting: Mutex<HashMap<u64, (NodeId, oneshot::Sender<Body>)>>,
    calls: AtomicU64,
    dropped: AtomicU64,
    sent: AtomicU64,
    received: AtomicU64,
    loaded: Notify,
    changed: Notify,
}

impl Links {
    /// Queues a message without waiting.
    pub fn send(&self, to: NodeId, message: Box<Message>) {
        let sent = self.get(to).is_some_and(|link| link.frames.try_send(Frame::Distro(message)).is_ok());
        if !sent {
            self.0.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the counters for metrics.
    pub fn counters(&self) -> LinkCounters {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let Inner { dropped, sent, received, .. } = &*self.0;
        LinkCounters {
            connected: self.map().len(),
            sent_bytes: read(sent),
            received_bytes: read(received),
            dropped: read(dropped),
        }
    }

    pub(super) fn sent(&self, bytes: usize) {
        self.0.sent.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn received(&self, bytes: usize) {
        self.0.received.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Signals that the initial load has finished.
    pub fn loaded(&self) {
        self.0.loaded.notify_one();
    }

    /// Waits until the initial load has finished.
    pub async fn until_loaded(&self) {
        self.0.loaded.notified().await;
    }

    /// Calls another member. Cancel safe.
    pub(super) async fn call(&self, to: NodeId, body: Body, within: Duration) -> Result<Body, CallError> {
        let link = self.get(to).filter(|link| body.attachment.is_empty() || link.takes_attachments());
        let link = link.ok_or(CallError::NotSent)?;
        let call = self.0.calls.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        self.waiting().insert(call, (to, sender));
        let _waits = Waits { links: self, call };
        link.frames.try_send(Frame::Call { call, body }).map_err(|_| CallError::NotSent)?;
        match timeout(within, answer).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_)) | Err(_) => Err(CallError::NoAnswer),
        }
    }

    /// Sends a request of type `subject` to another member.
    ///
    /// # Errors
    /// See [`PeerRequestError`].
    pub async fn ask<A: DeserializeOwned>(
        &self,
        to: NodeId,
        subject: Subject,
        question: &impl Serialize,
        within: Duration,
    ) -> Result<A, Silent> {
        let link = self.get(to).ok_or(Silent::NoAnswer)?;
        if !subject.is_old {
            match link.answers_any.get() {
                Some(true) => {}
                Some(false) => return Err(Silent::Older),
                None => return Err(Silent::NoAnswer),
            }
        }
        let mut body = Body::new(subject.name, question).map_err(|_| Silent::NoAnswer)?;
        // A request without content is encoded as its name alone.
        body.content = body.content.filter(|content| content.get() != "null");
        let answer = self.call(to, body, within).await.map_err(|_| Silent::NoAnswer)?;
        match answer.name.as_str() {
            own::UNKNOWN => Err(Silent::Older),
            name if name == subject.name => answer.read().map_err(|_| Silent::NoAnswer),
            _ => Err(Silent::NoAnswer),
        }
    }

    /// Returns the connected members.
    pub fn connected(&self) -> BTreeSet<u64> {
        self.map().keys().map(|id| id.0).collect()
    }

    /// Delivers a response to its caller.
    pub(super) fn answered(&self, from: NodeId, call: u64, answer: Body) {
        let mut waiting = self.waiting();
        if waiting.get(&call).is_some_and(|(asked, _)| *asked == from)
            && let Some((_, sender)) = waiting.remove(&call)
        {
            // The caller may have timed out.
            let _ = sender.send(answer);
        }
    }

    /// Waits until a connection is added or removed.
    pub(super) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    pub(super) fn get(&self, id: NodeId) -> Option<Link> {
        self.map().get(&id).cloned()
    }

    /// Registers a new connection unless a preferred one exists.
    ///
    /// Of two connections between the same nodes, both sides keep the one opened by the lower id. A
    /// connection to a previous incarnation is always replaced.
    pub(super) fn admit(
        &self,
        this: NodeId,
        id: NodeId,
        life: u64,
        initiator: NodeId,
        presence: Option<Presence>,
    ) -> Option<(Link, mpsc::Receiver<Frame>)> {
        let mut links = self.map();
        if let Some(known) = links.get(&id) {
            let better =
                known.life == life && known.initiator == this.min(id) && !known.closed.is_cancelled();
            if better && known.initiator != initiator {
                return None;
            }
            known.closed.cancel();
        }
        let (frames, waiting) = mpsc::channel(QUEUE);
        let calls = Arc::new(Semaphore::new(CALLS));
        let closed = CancellationToken::new();
        let (answers_any, takes_attachments) = Default::default();
        let link =
            Link { id, life, initiator, frames, closed, calls, presence, answers_any, takes_attachments };
        links.insert(id, link.clone());
        drop(links);
        self.0.changed.notify_one();
        Some((link, waiting))
    }

    /// Closes and unregisters a connection.
    pub(super) fn remove(&self, link: &Link) {
        link.closed.cancel();
        let mut links = self.map();
        if links.get(&link.id).is_some_and(|known| known.closed.is_cancelled()) {
            links.remove(&link.id);
        }
        drop(links);
        // Fail the pending calls to this member.
        self.waiting().retain(|_, (asked, _)| *asked != link.id);
        self.0.changed.notify_one();
    }

    fn waiting(&self) -> std::sync::MutexGuard<'_, HashMap<u64, (NodeId, oneshot::Sender<Body>)>> {
        self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn map(&self) -> std::sync::MutexGuard<'_, HashMap<NodeId, Link>> {
        self.0.links.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Transport for Links {
    fn call(&self, target: u64, request: Box<RawValue>, within: Duration) -> Carried {
        self.call_attached(target, request, Vec::new(), within)
    }

    fn takes_attachments(&self, target: u64) -> bool {
        self.get(NodeId(target)).is_some_and(|link| link.takes_attachments())
    }

    fn call_attached(
        &self,
        target: u64,
        request: Box<RawValue>,
        attachment: Vec<u8>,
        within: Duration,
    ) -> Carried {
        let links = self.clone();
        Box::pin(async move {
            let question = Body { attachment, ..Body::raw(own::RAFT, request) };
            let answer = links.call(NodeId(target), question, within).await?;
            answer.content.filter(|_| answer.name == own::RAFT).ok_or(CallError::NoAnswer)
        })
    }
}

/// Removes a pending call when dropped.
struct Waits<'a> {
    links: &'a Links,
    call: u64,
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        self.links.waiting().remove(&self.call);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    const THIS: NodeId = NodeId(5);

    #[test]
    fn of_two_connections_the_one_of_the_lower_id_stays() {
        let links = Links::default();
        let (theirs, _) = links.admit(THIS, NodeId(3), 1, NodeId(3), None).unwrap();
        assert!(links.admit(THIS, NodeId(3), 1, THIS, None).is_none());
        assert!(!theirs.closed.is_cancelled());
        let (ours, _) = links.admit(THIS, NodeId(9), 1, NodeId(9), None).unwrap();
        let (better, _) = links.admit(THIS, NodeId(9), 1, THIS, None).unwrap();
        assert!(ours.closed.is_cancelled() && !better.closed.is_cancelled());
        links.remove(&ours);
        assert!(links.get(NodeId(9)).is_some(), "the end of the former one does not matter");
        links.remove(&better);
        assert!(links.get(NodeId(9)).is_none());
    }

    #[test]
    fn a_connection_of_a_new_life_replaces_any_of_the_former() {
        let links = Links::default();
        let (former, _) = links.admit(THIS, NodeId(9), 1, THIS, None).unwrap();
        assert!(links.admit(THIS, NodeId(9), 2, NodeId(9), None).is_some());
        assert!(former.closed.is_cancelled());
    }

    #[test]
    fn a_full_queue_drops_and_counts() {
        let links = Links::default();
        let _queue = links.admit(THIS, NodeId(9), 1, THIS, None).unwrap();
        for seq in 0..=QUEUE as u64 {
            links.send(NodeId(9), Box::new(Message::Ack { seq }));
        }
        links.send(NodeId(8), Box::new(Message::Ack { seq: 0 }));
        assert_eq!(links.counters().dropped, 2);
    }

    #[tokio::test]
    async fn a_call_is_answered_by_whom_it_was_sent_to_or_not_at_all() {
        let links = Links::default();
        let raw = || RawValue::from_string("1".into()).unwrap();
        let most = Duration::from_secs(30);
        assert_eq!(Transport::call(&links, 9, raw(), most).await.unwrap_err(), CallError::NotSent);
        let (link, mut queue) = links.admit(THIS, NodeId(9), 1, THIS, None).unwrap();
        let answer = |call, from| links.answered(NodeId(from), call, Body::raw(own::RAFT, raw()));
        let (answered, ()) = tokio::join!(Transport::call(&links, 9, raw(), most), async {
            let Some(Frame::Call { call, .. }) = queue.recv().await else { panic!("a call") };
            answer(call, 8);
            answer(call, 9);
        });
        assert_eq!(answered.unwrap().get(), "1");
        // Closing the connection fails the call before its timeout.
        let (lost, ()) = tokio::join!(Transport::call(&links, 9, raw(), most), async {
            queue.recv().await.unwrap();
            links.remove(&link);
        });
        assert_eq!(lost.unwrap_err(), CallError::NoAnswer);
        assert!(links.waiting().is_empty());
    }

    #[tokio::test]
    async fn a_member_of_an_older_release_is_not_asked_what_would_end_its_connection() {
        const STATUS: Subject = Subject { name: "status", is_old: false };
        let links = Links::default();
        let most = Duration::from_secs(30);
        assert_eq!(links.ask::<String>(NodeId(9), STATUS, &(), most).await, Err(Silent::NoAnswer));
        let (link, mut queue) = links.admit(THIS, NodeId(9), 1, THIS, None).unwrap();
        assert_eq!(
            links.ask::<String>(NodeId(9), STATUS, &(), most).await,
            Err(Silent::NoAnswer),
            "it has not reported yet"
        );
        let report = |answers_any| Report {
            address: "127.0.0.1:8848".into(),
            starting: false,
            group: None,
            sees: BTreeSet::new(),
            info: BTreeMap::new(),
            applied: None,
            answers_any,
            takes_attachments: answers_any,
        };
        link.says(&report(false));
        assert_eq!(links.ask::<String>(NodeId(9), STATUS, &(), most).await, Err(Silent::Older));
        let attached = links.call_attached(9, RawValue::NULL.to_owned(), vec![1], most).await;
        assert_eq!(attached.unwrap_err(), CallError::NotSent);
        assert!(queue.try_recv().is_err(), "nothing was sent");

        let (link, mut queue) = links.admit(THIS, NodeId(9), 2, THIS, None).unwrap();
        link.says(&report(true));
        let (status, ()) = tokio::join!(links.ask(NodeId(9), STATUS, &(), most), async {
            let Some(Frame::Call { call, body }) = queue.recv().await else { panic!("a call") };
            assert_eq!(serde_json::to_string(&body).unwrap(), r#""status""#, "as earlier releases read it");
            links.answered(NodeId(9), call, Body::new("status", &"well").unwrap());
        });
        assert_eq!(status, Ok("well".to_owned()));
    }
}
