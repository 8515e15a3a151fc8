//! A connection's pending and unacknowledged messages.

use super::Connection;
use crate::grpc::payload::Payload;
use arcstr::ArcStr;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_core::Millis;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt::Debug;
use std::sync::Arc;
use std::task::Waker;

/// Maximum number of queued messages without a key; exceeding it closes the connection. All patterns of a
/// node with all their services need 1,000.
pub(super) const QUEUE: usize = 4_096;

/// Coalescing key: of several pending pushes with the same key, only the newest is sent.
pub type Place = ArcStr;

/// A server-initiated request that the client must acknowledge. Shared by all its recipients.
pub trait Question: Debug + Send + Sync {
    /// Encodes the request with the given `id` in two parts. The second is identical for all recipients.
    fn framed(&self, id: u64, to: &Connection) -> (Bytes, Bytes);

    /// Returns whether it is withheld once the client's login has ended. Only connection management is not.
    fn needs_login(&self) -> bool {
        true
    }

    /// Called when the client acknowledges the request, with the time since the change that it reports.
    fn taken(&self, _by: &Arc<Connection>, _after: Millis) {}

    /// Called when the client rejects the request or does not acknowledge it in time.
    fn not_taken<'a>(self: Arc<Self>, by: &'a Arc<Connection>) -> BoxFuture<'a, ()>;
}

/// Outgoing messages of one connection: at most one push per key, and a bounded queue.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    queue: VecDeque<Message>,
    /// Keys in the order in which they became due.
    due: VecDeque<Place>,
    placed: HashMap<Place, Waiting>,
    unacknowledged: BTreeMap<u64, Sent>,
    /// Ids of unacknowledged pushes by key. A gateway receives thousands before it acknowledges the first.
    ids: HashMap<Place, u64>,
    next_id: u64,
    waker: Option<Waker>,
    /// Since when pending messages have made no progress.
    blocked: Option<Millis>,
    closed: bool,
}

/// A message without a coalescing key.
#[derive(Debug)]
pub(in crate::grpc) enum Message {
    /// Needs no acknowledgement.
    Plain(Payload),
    /// Sent with an id, and must be acknowledged.
    Asked(Arc<dyn Question>),
}

#[derive(Clone, Debug)]
struct Waiting {
    question: Arc<dyn Question>,
    since: Millis,
}

/// A request that was handed to the transport and is not yet acknowledged.
#[derive(Clone, Debug)]
pub(in crate::grpc) struct Sent {
    pub question: Arc<dyn Question>,
    place: Option<Place>,
    pub at: Millis,
    /// Time of the change that it reports.
    pub since: Millis,
}

/// The next message to send.
#[derive(Debug)]
pub(in crate::grpc) enum Outgoing {
    /// Needs no acknowledgement.
    Plain(Payload),
    /// A request and its id.
    Asked(u64, Arc<dyn Question>),
}

impl Outbox {
    /// Queues a message. Returns `false` if the queue is full.
    pub(super) fn send(&mut self, now: Millis, message: Message) -> bool {
        if self.closed {
            return true;
        }
        if self.queue.len() >= QUEUE {
            return false;
        }
        self.queue.push_back(message);
        self.filled(now);
        true
    }

    /// Queues a push, replacing any pending one with the same key. `since` is the time of the change that it
    /// reports.
    pub(super) fn push(&mut self, now: Millis, place: Place, question: Arc<dyn Question>, since: Millis) {
        if self.closed {
            return;
        }
        let since = self.placed.get(&place).map_or(since, |waiting| waiting.since);
        if self.placed.insert(place.clone(), Waiting { question, since }).is_none() {
            self.due.push_back(place);
        }
        self.filled(now);
    }

    /// Returns the next message, `Some(None)` once closed, or `None` after registering `waker`.
    pub(super) fn next(&mut self, now: impl FnOnce() -> Millis, waker: &Waker) -> Option<Option<Outgoing>> {
        if self.closed {
            return Some(None);
        }
        if self.blocked.is_some()
            && let Some(next) = self.take(now())
        {
            return Some(Some(next));
        }
        self.waker.get_or_insert_with(|| waker.clone()).clone_from(waker);
        None
    }

    /// Completes the request `id`. Returns `None` if it is not pending.
    pub(super) fn acknowledged(&mut self, id: u64) -> Option<Sent> {
        let sent = self.unacknowledged.remove(&id)?;
        if let Some(place) = &sent.place {
            self.ids.remove(place);
        }
        Some(sent)
    }

    /// Removes and returns the requests that were not acknowledged within `timeout`.
    pub(super) fn overdue(&mut self, now: Millis, patience: Millis) -> Vec<Sent> {
        let late = self.unacknowledged.iter().take_while(|(_, sent)| now.since(sent.at) >= patience);
        let late: Vec<u64> = late.map(|(id, _)| *id).collect();
        late.into_iter().filter_map(|id| self.acknowledged(id)).collect()
    }

    /// Returns since when pending messages have made no progress.
    pub(super) fn blocked(&self) -> Option<Millis> {
        self.blocked
    }

    /// Ends the stream and discards pending messages.
    pub(super) fn shut(&mut self) {
        self.queue = VecDeque::new();
        self.due = VecDeque::new();
        self.placed = HashMap::new();
        self.unacknowledged = BTreeMap::new();
        self.ids = HashMap::new();
        self.closed = true;
        self.wake();
    }

    fn filled(&mut self, now: Millis) {
        self.blocked.get_or_insert(now);
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn take(&mut self, now: Millis) -> Option<Outgoing> {
        let next = self.first(now);
        let more = !self.queue.is_empty() || !self.due.is_empty();
        self.blocked = more.then_some(now);
        next
    }

    fn first(&mut self, now: Millis) -> Option<Outgoing> {
        let sent = match self.queue.pop_front() {
            Some(Message::Plain(payload)) => return Some(Outgoing::Plain(payload)),
            Some(Message::Asked(question)) => Sent { question, place: None, at: now, since: now },
            None => {
                let place = self.due.pop_front()?;
                let Waiting { question, since } = self.placed.remove(&place)?;
                Sent { question, place: Some(place), at: now, since }
            }
        };
        let question = sent.question.clone();
        Some(Outgoing::Asked(self.await_answer(sent), question))
    }

    /// Assigns the next id and tracks the request. It supersedes an unacknowledged push with the same key.
    fn await_answer(&mut self, sent: Sent) -> u64 {
        self.next_id += 1;
        if let Some(older) = sent.place.clone().and_then(|place| self.ids.insert(place, self.next_id)) {
            self.unacknowledged.remove(&older);
        }
        self.unacknowledged.insert(self.next_id, sent);
        self.next_id
    }
}
