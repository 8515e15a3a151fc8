//! Distro replication of ephemeral publications. See [`crate::cluster`].
//!
//! Every node accepts writes, versions them and sends them to all others at once. Not used on a standalone
//! node.

mod inquiry;
mod judge;
mod load;
mod merge;
mod stale;
mod verify;

use super::{Effect, Naming};
use crate::cluster::ledger::Ledger;
use crate::cluster::message::{MOST_INSTANCES, MOST_KEYS, MOST_RECORDS};
use crate::cluster::outbox::Outbox;
use crate::cluster::version::Stamps;
use crate::cluster::{Gone, Key, Message, NodeId, Record, State, Version, View};
use crate::ids::{ClientId, ServiceKey};
use crate::time::Millis;
use load::Load;
use stale::StaleCopies;
use std::collections::{BTreeMap, BTreeSet};

pub use judge::{CLIENT_EXPIRY, RECONNECT_GRACE};
pub use load::LOAD_TIMEOUT;
pub use verify::VERIFY_EVERY;

/// How long heartbeats are batched before they are forwarded to their owner.
const RENEW_DELAY: Millis = Millis::from_secs(1);

/// Replication state of a cluster member.
#[derive(Debug)]
pub(super) struct Distro {
    id: NodeId,
    view: View,
    ring: BTreeSet<NodeId>,
    stamps: Stamps,
    /// Wall-clock time minus this node's running time, in milliseconds.
    ahead: i64,
    ledger: Ledger,
    outboxes: BTreeMap<NodeId, Outbox>,
    /// Arrival times of heartbeats from clients that other members own.
    heard: BTreeMap<Key, Millis>,
    renew_at: Option<Millis>,
    /// Overdue publications and their silence, to be queried at the end of this tick.
    inquiries: Vec<(Key, Millis)>,
    verify_at: Option<Millis>,
    load: Load,
    /// Whether the initial load came from a member with complete data.
    whole: bool,
    /// Writers that are not serving, and since when.
    absent: BTreeMap<NodeId, Millis>,
    sweep_at: Option<Millis>,
    /// Until when connections from before this node's restart may stay listed.
    former_until: Option<Millis>,
    stale: StaleCopies,
    shutting_down: bool,
    counters: DistroCounters,
}

/// Replication statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DistroCounters {
    /// Live publications of all nodes.
    pub live: usize,
    /// Retained tombstones.
    pub tombstones: usize,
    /// Publications that other members have not acknowledged.
    pub unacknowledged: usize,
    /// Retried syncs.
    pub repeated: u64,
    /// Received records that were newer.
    pub merged: u64,
    /// Digest comparisons that found a difference.
    pub differences: u64,
    /// Expiries by other members that this node overrode because the client is alive.
    pub objections: u64,
    /// Records rejected for a timestamp too far in the future.
    pub disbelieved: u64,
}

/// The cause of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Word {
    /// The client registered, deregistered or disconnected.
    Client,
    /// This node saw a heartbeat time out or resume.
    Node,
}

impl Word {
    fn gone(self) -> Gone {
        match self {
            Self::Client => Gone::Withdrawn,
            Self::Node => Gone::Silent,
        }
    }
}

impl Distro {
    fn new(id: NodeId) -> Self {
        Self {
            id,
            view: View::default(),
            ring: BTreeSet::from([id]),
            stamps: Stamps::new(id),
            ahead: 0,
            ledger: Ledger::default(),
            outboxes: BTreeMap::new(),
            heard: BTreeMap::new(),
            renew_at: None,
            inquiries: Vec::new(),
            verify_at: None,
            load: Load::Waiting,
            whole: false,
            absent: BTreeMap::new(),
            sweep_at: None,
            former_until: None,
            stale: StaleCopies::default(),
            shutting_down: false,
            counters: DistroCounters::default(),
        }
    }

    /// Versions a local write and queues it for all members. A client's write gets the current time. A node's
    /// write gets the next version after the known one, so it never overrides a client's write that is still
    /// in flight.
    fn write(&mut self, now: Millis, key: Key, word: Word, there: bool) -> Version {
        let known = self.ledger.get(&key).map(|entry| entry.version);
        let version = match (word, known) {
            (Word::Node, Some(known)) => Version { stamp: known.stamp.saturating_add(1), node: self.id },
            (Word::Node, None) | (Word::Client, _) => self.stamps.next(self.date(now)),
        };
        self.stamps.saw(version);
        self.ledger.put(now, &key, version, (!there).then_some(word.gone()));
        for outbox in self.outboxes.values_mut() {
            outbox.add(key.clone());
        }
        version
    }

    /// Returns the wall-clock time at `now`.
    fn date(&self, now: Millis) -> Millis {
        Millis(now.0.saturating_add_signed(self.ahead))
    }

    fn next_deadline(&self) -> Option<Millis> {
        let outboxes = self.outboxes.values().filter_map(Outbox::next_deadline);
        let own = [
            self.renew_at,
            self.verify_at,
            self.sweep_at,
            self.stale.inquire_at,
            self.load.deadline(),
            self.ledger.next_purge(),
        ];
        outboxes.chain(own.into_iter().flatten()).min()
    }
}

impl Naming {
    /// Enables replication under `id`. Call this before anything is registered.
    pub fn join(&mut self, id: NodeId) {
        self.distro = Some(Box::new(Distro::new(id)));
    }

    /// Sets the wall-clock time of `now`. Versions use it because each member's `now` excludes the time for
    /// which it was stalled.
    pub fn set_date(&mut self, now: Millis, date: Millis) {
        if let Some(distro) = &mut self.distro {
            distro.ahead = date.0.wrapping_sub(now.0).cast_signed();
        }
    }

    /// Returns replication statistics, or `None` on a standalone node.
    pub fn distro_counters(&self) -> Option<DistroCounters> {
        let distro = self.distro.as_ref()?;
        let (live, tombstones) = distro.ledger.len();
        Some(DistroCounters {
            live,
            tombstones,
            unacknowledged: distro.outboxes.values().map(Outbox::len).sum(),
            repeated: distro.outboxes.values().map(|outbox| outbox.repeated).sum(),
            ..distro.counters.clone()
        })
    }

    /// Handles a message from another member.
    pub fn receive(&mut self, now: Millis, from: NodeId, message: Message) {
        if self.distro.is_none() {
            return;
        }
        match message {
            Message::Sync { seq, records } => {
                for record in records {
                    self.merge(now, from, record);
                }
                self.send(from, Message::Ack { seq });
            }
            Message::Ack { seq } => self.acknowledged(from, seq),
            Message::Verify { writers } => self.verify(from, &writers),
            Message::Differ { writer, buckets } => self.differs(from, writer, &buckets),
            Message::Versions { writer, buckets, known } => self.versions(from, writer, &buckets, known),
            Message::Want { keys } => self.wanted(from, keys),
            Message::Renew { inquiry: Some(inquiry), .. } => self.answer_inquiry(now, from, &inquiry),
            Message::Renew { heard, relay_to: Some(asker), .. } => self.send(asker, Message::renew(heard)),
            Message::Renew { heard, .. } => self.renewed(now, heard),
            Message::Load { after } => self.page(now, from, after),
            Message::Page { after, records, next, complete } => {
                self.loaded_page(now, from, &after, records, next, complete);
            }
        }
    }

    /// Retries the sync in flight at once, after the connection to `peer` was re-established.
    pub fn linked(&mut self, peer: NodeId) {
        if let Some(outbox) = self.distro.as_mut().and_then(|distro| distro.outboxes.get_mut(&peer)) {
            outbox.repeat();
        }
    }

    fn acknowledged(&mut self, from: NodeId, seq: u64) {
        if let Some(outbox) = self.distro.as_mut().and_then(|distro| distro.outboxes.get_mut(&from)) {
            outbox.acknowledged(seq);
        }
    }

    fn wanted(&mut self, from: NodeId, keys: Vec<Key>) {
        if let Some(outbox) = self.distro.as_mut().and_then(|distro| distro.outboxes.get_mut(&from)) {
            keys.into_iter().for_each(|key| outbox.add(key));
        }
    }

    fn send(&mut self, to: NodeId, message: Message) {
        self.out.push(Effect::Send { to, message: Box::new(message) });
    }

    /// Records a write that has been applied to the registry. A registration takes precedence over earlier
    /// ones.
    pub(super) fn wrote(&mut self, now: Millis, client: &ClientId, service: &ServiceKey, word: Word) {
        if !client.is_ephemeral() {
            return;
        }
        let precedence = match (&mut self.distro, word) {
            (Some(distro), _) => {
                let there = self.registry.publication(client, service).is_some();
                distro.write(now, Key::new(client, service), word, there).stamp
            }
            (None, Word::Client) => {
                self.client_writes += 1;
                self.client_writes
            }
            (None, Word::Node) => return,
        };
        if self.registry.set_precedence(client, service, precedence) {
            self.changed(now, service);
            if let (Some(distro), Word::Client) = (&mut self.distro, word) {
                distro.stale.contested.insert(service.clone());
            }
        }
    }

    /// Queues a heartbeat for the client's owner, if that is another member.
    pub(super) fn heard(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        if self.judges(client) {
            return;
        }
        if let Some(distro) = &mut self.distro {
            distro.heard.insert(Key::new(client, service), now);
            distro.renew_at.get_or_insert(now + RENEW_DELAY);
        }
    }

    /// Runs the replication timers.
    pub(super) fn distro_due(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        distro.outboxes.values_mut().for_each(|outbox| outbox.tick(now));
        distro.ledger.purge(now);
        if distro.renew_at.is_some_and(|at| at <= now) {
            self.pass_on(now);
        }
        self.verify_due(now);
        self.sweep_due(now);
        self.suspects_due(now);
        self.send_inquiries();
        self.load_due(now);
    }

    pub(super) fn distro_deadline(&self) -> Option<Millis> {
        self.distro.as_ref()?.next_deadline()
    }

    /// Forwards the queued heartbeats.
    fn pass_on(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        distro.renew_at = None;
        let heard = std::mem::take(&mut distro.heard);
        let entries = heard.into_iter().map(|(key, at)| (key, now.since(at))).collect();
        self.renew(entries);
    }

    /// Sends each entry to the owner of its client.
    fn renew(&mut self, entries: Vec<(Key, Millis)>) {
        let mut by_owner: BTreeMap<NodeId, Vec<(Key, Millis)>> = BTreeMap::new();
        for (key, age) in entries {
            if let Some(owner) = self.owner_of(&key.client) {
                by_owner.entry(owner).or_default().push((key, age));
            }
        }
        for (owner, entries) in by_owner {
            for part in entries.chunks(MOST_KEYS) {
                self.send(owner, Message::renew(part.to_vec()));
            }
        }
    }

    /// Sends queued records to every member without a sync in flight.
    pub(super) fn sync(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        let registry = &self.registry;
        for (peer, outbox) in &mut distro.outboxes {
            let (mut records, mut weight) = (Vec::new(), 0);
            let ledger = &distro.ledger;
            let next = outbox.next(now, |key| {
                let Some(record) = record(ledger, registry, key) else { return true };
                weight += record.state.weight();
                let fits = records.is_empty() || (records.len() < MOST_RECORDS && weight <= MOST_INSTANCES);
                if fits {
                    records.push(record);
                }
                fits
            });
            if let Some((seq, _)) = next {
                let message = Box::new(Message::Sync { seq, records });
                self.out.push(Effect::Send { to: *peer, message });
            }
        }
    }
}

/// Returns the latest version of a publication, if it is still known.
fn record(ledger: &Ledger, registry: &super::registry::Registry, key: &Key) -> Option<Record> {
    let entry = ledger.get(key)?;
    let state = match entry.gone {
        Some(why) => State::Gone(why),
        None => {
            let service = registry.services.get(&key.service)?;
            State::Live(service.publications.get(&key.client)?.instances.to_vec())
        }
    };
    Some(Record { key: key.clone(), version: entry.version, state })
}
