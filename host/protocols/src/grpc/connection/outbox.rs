//! A connection's pending and unacknowledged messages.

use super::Connection;
use crate::grpc::encoded::EncodedMessage;
use crate::grpc::payload::Payload;
use arcstr::ArcStr;
use futures_util::future::BoxFuture;
use muster_core::Millis;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt::Debug;
use std::sync::Arc;
use std::task::Waker;

/// Maximum number of queued messages without a key; exceeding it closes the connection. All patterns of a
/// node with all their services need 1,000.
pub(super) const MAX_QUEUED_MESSAGES: usize = 4_096;

/// Coalescing key: of several pending pushes with the same key, only the newest is sent.
pub type PushKey = ArcStr;

/// A server-initiated request that the client must acknowledge. Shared by all its recipients.
pub trait ServerRequest: Debug + Send + Sync {
    /// Encodes the request with the given `id`, just before it is sent.
    fn encode(&self, id: u64, connection: &Connection) -> EncodedMessage;

    /// Returns whether it is withheld once the client's login has ended. Only connection management is not.
    fn needs_login(&self) -> bool {
        true
    }

    /// Called when the client acknowledges the request, with the time since the change that it reports.
    fn on_ack(&self, _by: &Arc<Connection>, _after: Millis) {}

    /// Called when the client rejects the request or does not acknowledge it in time.
    fn on_failure<'a>(self: Arc<Self>, connection: &'a Arc<Connection>) -> BoxFuture<'a, ()>;
}

/// Outgoing messages of one connection: at most one push per key, and a bounded queue.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    queue: VecDeque<QueuedMessage>,
    /// Keys in the order in which they became due.
    due: VecDeque<PushKey>,
    pending: HashMap<PushKey, QueuedPush>,
    unacknowledged: BTreeMap<u64, InflightRequest>,
    /// Ids of unacknowledged pushes by key. A gateway receives thousands before it acknowledges the first.
    ids: HashMap<PushKey, u64>,
    next_id: u64,
    waker: Option<Waker>,
    /// Since when pending messages have made no progress.
    blocked_since: Option<Millis>,
    /// Whether a request has timed out since the last acknowledgement.
    timed_out: bool,
    closed: bool,
}

/// Whether a client has acknowledged the pushes with one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PushProgress {
    /// Time of the change that a queued or unacknowledged push reports.
    pub outstanding: Option<Millis>,
    /// Whether any request to the client has timed out since its last acknowledgement.
    pub timed_out: bool,
}

/// A message without a coalescing key.
#[derive(Debug)]
pub(in crate::grpc) enum QueuedMessage {
    /// Needs no acknowledgement.
    Plain(Payload),
    /// Sent with an id, and must be acknowledged.
    Request(Arc<dyn ServerRequest>),
}

#[derive(Clone, Debug)]
struct QueuedPush {
    request: Arc<dyn ServerRequest>,
    since: Millis,
}

/// A request that was handed to the transport and is not yet acknowledged.
#[derive(Clone, Debug)]
pub(in crate::grpc) struct InflightRequest {
    pub request: Arc<dyn ServerRequest>,
    key: Option<PushKey>,
    pub sent_at: Millis,
    /// Time of the change that it reports.
    pub since: Millis,
}

/// The next message to send.
#[derive(Debug)]
pub(in crate::grpc) enum OutgoingMessage {
    /// Needs no acknowledgement.
    Plain(Payload),
    /// A request and its id.
    Request(u64, Arc<dyn ServerRequest>),
}

impl Outbox {
    /// Queues a message. Returns `false` if the queue is full.
    pub(super) fn send(&mut self, now: Millis, message: QueuedMessage) -> bool {
        if self.closed {
            return true;
        }
        if self.queue.len() >= MAX_QUEUED_MESSAGES {
            return false;
        }
        self.queue.push_back(message);
        self.on_enqueue(now);
        true
    }

    /// Queues a push, replacing any pending one with the same key. `since` is the time of the change that it
    /// reports.
    pub(super) fn push(&mut self, now: Millis, key: PushKey, request: Arc<dyn ServerRequest>, since: Millis) {
        if self.closed {
            return;
        }
        let since = self.pending.get(&key).map_or(since, |pending| pending.since);
        if self.pending.insert(key.clone(), QueuedPush { request, since }).is_none() {
            self.due.push_back(key);
        }
        self.on_enqueue(now);
    }

    /// Returns the next message, `Some(None)` once closed, or `None` after registering `waker`.
    pub(super) fn next(
        &mut self,
        now: impl FnOnce() -> Millis,
        waker: &Waker,
    ) -> Option<Option<OutgoingMessage>> {
        if self.closed {
            return Some(None);
        }
        if self.blocked_since.is_some()
            && let Some(next) = self.take(now())
        {
            return Some(Some(next));
        }
        self.waker.get_or_insert_with(|| waker.clone()).clone_from(waker);
        None
    }

    /// Completes the request `id`. Returns `None` if it is not pending.
    pub(super) fn acknowledge(&mut self, id: u64) -> Option<InflightRequest> {
        let sent = self.unacknowledged.remove(&id)?;
        self.timed_out = false;
        if let Some(key) = &sent.key {
            self.ids.remove(key);
        }
        Some(sent)
    }

    /// Removes and returns the requests that were not acknowledged within `timeout`.
    pub(super) fn take_overdue(&mut self, now: Millis, timeout: Millis) -> Vec<InflightRequest> {
        let expired = self.unacknowledged.iter().take_while(|(_, sent)| now.since(sent.sent_at) >= timeout);
        let expired: Vec<u64> = expired.map(|(id, _)| *id).collect();
        let expired: Vec<_> = expired.into_iter().filter_map(|id| self.acknowledge(id)).collect();
        self.timed_out |= !expired.is_empty();
        expired
    }

    pub(super) fn push_progress(&self, key: &str) -> PushProgress {
        let inflight = self.ids.get(key).and_then(|id| self.unacknowledged.get(id)).map(|sent| sent.since);
        let outstanding = inflight.or_else(|| self.pending.get(key).map(|push| push.since));
        PushProgress { outstanding, timed_out: self.timed_out }
    }

    /// Returns since when pending messages have made no progress.
    pub(super) fn blocked_since(&self) -> Option<Millis> {
        self.blocked_since
    }

    /// Ends the stream and discards pending messages.
    pub(super) fn close(&mut self) {
        self.queue = VecDeque::new();
        self.due = VecDeque::new();
        self.pending = HashMap::new();
        self.unacknowledged = BTreeMap::new();
        self.ids = HashMap::new();
        self.closed = true;
        self.wake();
    }

    fn on_enqueue(&mut self, now: Millis) {
        self.blocked_since.get_or_insert(now);
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn take(&mut self, now: Millis) -> Option<OutgoingMessage> {
        let next = self.pop(now);
        let more = !self.queue.is_empty() || !self.due.is_empty();
        self.blocked_since = more.then_some(now);
        next
    }

    fn pop(&mut self, now: Millis) -> Option<OutgoingMessage> {
        let sent = match self.queue.pop_front() {
            Some(QueuedMessage::Plain(payload)) => return Some(OutgoingMessage::Plain(payload)),
            Some(QueuedMessage::Request(request)) => {
                InflightRequest { request, key: None, sent_at: now, since: now }
            }
            None => {
                let key = self.due.pop_front()?;
                let QueuedPush { request, since } = self.pending.remove(&key)?;
                InflightRequest { request, key: Some(key), sent_at: now, since }
            }
        };
        let request = sent.request.clone();
        Some(OutgoingMessage::Request(self.track(sent), request))
    }

    /// Assigns the next id and tracks the request. It supersedes an unacknowledged push with the same key.
    fn track(&mut self, sent: InflightRequest) -> u64 {
        self.next_id += 1;
        if let Some(older) = sent.key.clone().and_then(|key| self.ids.insert(key, self.next_id)) {
            self.unacknowledged.remove(&older);
        }
        self.unacknowledged.insert(self.next_id, sent);
        self.next_id
    }
}
