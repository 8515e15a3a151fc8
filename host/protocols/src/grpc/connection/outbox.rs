//! What is waiting to be sent to a connection, and what was sent and is not yet acknowledged.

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

/// Messages without a place that may wait; one more closes the connection. All patterns of a node with all their services
/// make 1,000.
pub(super) const QUEUE: usize = 4_096;

/// Of several messages for one place that wait, only the newest is sent.
pub type Place = ArcStr;

/// A message of the server whose answer is awaited. Shared by all connections that are sent the same.
pub trait Question: Debug + Send + Sync {
    /// What goes over the wire with the number `id`, in two pieces: the second one is the same bytes for all.
    fn framed(&self, id: u64, to: &Connection) -> (Bytes, Bytes);

    /// Returns whether it is withheld once the client's login has ended. Only connection management is not.
    fn needs_login(&self) -> bool {
        true
    }

    /// The client took it, so long after what it tells of.
    fn taken(&self, _by: &Arc<Connection>, _after: Millis) {}

    /// The client did not take it, or did not say so in time.
    fn not_taken<'a>(self: Arc<Self>, by: &'a Arc<Connection>) -> BoxFuture<'a, ()>;
}

/// The messages of one connection. Bounded: a place for each subject, and a short queue.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    queue: VecDeque<Message>,
    /// places in the order they became due
    due: VecDeque<Place>,
    placed: HashMap<Place, Waiting>,
    unacknowledged: BTreeMap<u64, Sent>,
    /// those of them that have a place: a gateway is sent thousands before it answers the first
    ids: HashMap<Place, u64>,
    next_id: u64,
    waker: Option<Waker>,
    /// since when something waits of which nothing was taken
    blocked: Option<Millis>,
    closed: bool,
}

/// A message without a place.
#[derive(Debug)]
pub(in crate::grpc) enum Message {
    /// sent as it is, nothing is answered
    Plain(Payload),
    /// sent with an id, of which the answer is awaited
    Asked(Arc<dyn Question>),
}

#[derive(Clone, Debug)]
struct Waiting {
    question: Arc<dyn Question>,
    since: Millis,
}

/// A message that was handed to the transport and not yet acknowledged.
#[derive(Clone, Debug)]
pub(in crate::grpc) struct Sent {
    /// what it was
    pub question: Arc<dyn Question>,
    place: Option<Place>,
    /// when it was handed over
    pub at: Millis,
    /// when the change happened that it tells of
    pub since: Millis,
}

/// The next thing to send.
#[derive(Debug)]
pub(in crate::grpc) enum Outgoing {
    /// as it is
    Plain(Payload),
    /// with an id
    Asked(u64, Arc<dyn Question>),
}

impl Outbox {
    /// Queues a message; false when there are thousands already.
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

    /// Puts the newest message into its place. `since`: when the change happened that it tells of.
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

    /// The next thing to send; remembers whom to wake when there is none. None after a close.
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

    /// Completes the message `id`; none when nobody waits for it.
    pub(super) fn acknowledged(&mut self, id: u64) -> Option<Sent> {
        let sent = self.unacknowledged.remove(&id)?;
        if let Some(place) = &sent.place {
            self.ids.remove(place);
        }
        Some(sent)
    }

    /// Takes out the messages that nobody acknowledged within `patience`.
    pub(super) fn overdue(&mut self, now: Millis, patience: Millis) -> Vec<Sent> {
        let late = self.unacknowledged.iter().take_while(|(_, sent)| now.since(sent.at) >= patience);
        let late: Vec<u64> = late.map(|(id, _)| *id).collect();
        late.into_iter().filter_map(|id| self.acknowledged(id)).collect()
    }

    /// Since when something waits of which nothing was taken.
    pub(super) fn blocked(&self) -> Option<Millis> {
        self.blocked
    }

    /// Ends the stream and forgets what was waiting.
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

    /// Gives out the next id. A newer message takes the place of an older one that nobody answered.
    fn await_answer(&mut self, sent: Sent) -> u64 {
        self.next_id += 1;
        if let Some(older) = sent.place.clone().and_then(|place| self.ids.insert(place, self.next_id)) {
            self.unacknowledged.remove(&older);
        }
        self.unacknowledged.insert(self.next_id, sent);
        self.next_id
    }
}
