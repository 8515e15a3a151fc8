//! Distro replication of ephemeral publications. See [`crate::cluster`].
//!
//! Every node accepts writes, versions them and sends them to all others at once. Not used on a standalone
//! node.

mod amendments;
mod borrow;
mod holders;
mod inquiry;
mod load;
mod merge;
mod ownership;
mod reload;
mod repairs;
mod scan;
mod verify;

use super::ring::Ring;
use super::{Effect, Naming};
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::cluster::ledger::VersionLedger;
use crate::cluster::message::{LoadPage, MAX_INSTANCES, MAX_KEYS, MAX_RECORDS};
use crate::cluster::outbox::Outbox;
use crate::cluster::version::HybridClock;
use crate::cluster::{
    DistroMessage, MemberView, NodeId, PublicationKey, PublicationRecord, PublicationState, RemovalReason,
    Version,
};
use borrow::Borrowing;
use load::{Gap, InitialLoad};
use reload::Absence;
use scan::Scans;
use std::collections::BTreeMap;

pub use load::LOAD_TIMEOUT;
pub use ownership::CLIENT_EXPIRY;
pub use verify::VERIFY_INTERVAL;

/// The time for which heartbeats are batched before they are forwarded to their owner.
const RENEWAL_BATCH_DELAY: Millis = Millis::from_secs(1);

/// Replication state of a cluster member.
#[derive(Debug)]
pub(super) struct Distro {
    id: NodeId,
    view: MemberView,
    clock: HybridClock,
    /// Wall-clock time minus this node's running time, in milliseconds.
    clock_offset: i64,
    ledger: VersionLedger,
    outboxes: BTreeMap<NodeId, Outbox>,
    /// The publications that this step has found other members to lack.
    repairs: Vec<(NodeId, PublicationKey)>,
    /// Arrival times of heartbeats from clients that other members own.
    pending_renewals: BTreeMap<PublicationKey, Millis>,
    renew_at: Option<Millis>,
    /// Overdue publications and their silence, to be queried at the end of this tick.
    inquiries: Vec<(PublicationKey, Millis)>,
    verify_at: Option<Millis>,
    load: InitialLoad,
    borrowing: Borrowing,
    /// Whether the initial load came from a member with complete data.
    is_complete: bool,
    /// The latest period in which this member may have missed writes.
    gap: Option<Gap>,
    absence: Absence,
    /// Writers that are not serving, and since when.
    absent: BTreeMap<NodeId, Millis>,
    sweep_at: Option<Millis>,
    /// Until when connections from before this node's restart may stay listed.
    restart_grace_until: Option<Millis>,
    /// Publications whose holder announced its shutdown, with the end of their reconnect grace.
    closed: BTreeMap<PublicationKey, Millis>,
    /// Publications whose holder has lost their connection, with the end of their reconnect grace.
    retained: BTreeMap<PublicationKey, Millis>,
    scans: Scans,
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
    pub retried_syncs: u64,
    /// Received records that were newer.
    pub merged: u64,
    /// Digest comparisons that found a difference.
    pub differences: u64,
    /// Expiries by other members that this node overrode because the client is alive.
    pub objections: u64,
    /// Records rejected for a timestamp too far in the future.
    pub future_records: u64,
}

/// The cause of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteOrigin {
    /// The client registered or deregistered.
    Client,
    /// The client's connection ended.
    Disconnect,
    /// This node saw a heartbeat time out or resume.
    Node,
    /// This node saw a client deregister the address over another connection.
    OtherConnection,
}

impl WriteOrigin {
    fn removal_reason(self) -> RemovalReason {
        match self {
            Self::Client => RemovalReason::Withdrawn,
            Self::Disconnect => RemovalReason::Disconnected,
            Self::Node => RemovalReason::Expired,
            Self::OtherConnection => RemovalReason::Deregistered,
        }
    }
}

impl Distro {
    fn new(id: NodeId, isolation_grace: Millis) -> Self {
        Self {
            id,
            view: MemberView::default(),
            clock: HybridClock::new(id),
            clock_offset: 0,
            ledger: VersionLedger::new(isolation_grace + CLIENT_EXPIRY),
            outboxes: BTreeMap::new(),
            repairs: Vec::new(),
            pending_renewals: BTreeMap::new(),
            renew_at: None,
            inquiries: Vec::new(),
            verify_at: None,
            load: InitialLoad::NotStarted,
            borrowing: Borrowing::default(),
            is_complete: false,
            gap: None,
            absence: Absence::default(),
            absent: BTreeMap::new(),
            sweep_at: None,
            restart_grace_until: None,
            closed: BTreeMap::new(),
            retained: BTreeMap::new(),
            scans: Scans::default(),
            shutting_down: false,
            counters: DistroCounters::default(),
        }
    }

    /// Versions a local write and queues it for all members. A client's write gets the current time. A node's
    /// write gets the next version after the known one, so it never overrides a client's write that is still
    /// in flight.
    fn write(&mut self, now: Millis, key: PublicationKey, origin: WriteOrigin, is_live: bool) -> Version {
        let is_inferred = matches!(origin, WriteOrigin::Node | WriteOrigin::OtherConnection);
        let version = match is_inferred.then(|| self.ledger.get(&key)).flatten() {
            Some(known) => Version::new(known.version.stamp.saturating_add(1), self.id),
            None => self.clock.next(now, self.wall_time(now)),
        };
        self.clock.observe(now, version);
        if origin == WriteOrigin::Client {
            self.absence.confirm(&key);
        }
        self.put_version(now, &key, version, (!is_live).then_some(origin.removal_reason()));
        for outbox in self.outboxes.values_mut() {
            outbox.add(key.clone());
        }
        version
    }

    fn put_version(
        &mut self,
        now: Millis,
        key: &PublicationKey,
        version: Version,
        removed: Option<RemovalReason>,
    ) {
        if !self.ledger.put(now, key, version, removed) {
            return;
        }
        self.retained.remove(key);
        if removed.is_some() {
            self.closed.remove(key);
            self.absence.record_removal(key);
        }
    }

    /// Returns the wall-clock time at `now`.
    fn wall_time(&self, now: Millis) -> Millis {
        now.shifted(self.clock_offset)
    }

    fn next_deadline(&self) -> Option<Millis> {
        let outboxes = self.outboxes.values().filter_map(Outbox::next_deadline);
        let timers = [
            self.renew_at,
            self.verify_at,
            self.sweep_at,
            self.load.deadline(),
            self.absence.deadline(),
            self.borrowing.deadline(),
            self.scans.deadline(),
            self.ledger.next_purge(),
        ];
        outboxes.chain(timers.into_iter().flatten()).min()
    }
}

impl Naming {
    /// Enables replication under `id`. Call this before anything is registered.
    pub fn join(&mut self, id: NodeId) {
        self.distro = Some(Box::new(Distro::new(id, self.options.isolation_grace)));
        self.set_ring(Ring { this: Some(id), members: [id].into() });
    }

    /// Sets the wall-clock time of `now`. Versions use it because each member's `now` excludes the time for
    /// which it was stalled.
    pub fn set_wall_time(&mut self, now: Millis, wall_time: Millis) {
        self.checks.set_date(wall_time);
        let Some(distro) = &mut self.distro else { return };
        let pause = wall_time.since(distro.wall_time(now));
        distro.clock_offset = wall_time.offset_from(now);
        self.record_gap(now, now, pause);
    }

    /// Returns replication statistics, or `None` on a standalone node.
    pub fn distro_counters(&self) -> Option<DistroCounters> {
        let distro = self.distro.as_ref()?;
        let (live, tombstones) = distro.ledger.len();
        Some(DistroCounters {
            live,
            tombstones,
            unacknowledged: distro.outboxes.values().map(Outbox::len).sum(),
            retried_syncs: distro.outboxes.values().map(|outbox| outbox.retries).sum(),
            ..distro.counters.clone()
        })
    }

    /// Returns checksums of the ephemeral publications, or `None` on a standalone node and during
    /// the initial load.
    pub fn ephemeral_checksums(&self) -> Option<Vec<u32>> {
        self.distro.as_ref().filter(|distro| distro.load.is_done()).map(|distro| distro.ledger.checksums())
    }

    /// Handles a message from another member.
    pub fn receive(&mut self, now: Millis, from: NodeId, message: DistroMessage) {
        if self.distro.is_none() {
            return;
        }
        if let Some(theirs) = message.running_time() {
            self.compare_running_time(now, from, theirs);
        }
        let accepts_syncs = self.record_contact(now, from);
        match message {
            DistroMessage::Sync { .. } if !accepts_syncs => {}
            DistroMessage::Sync { seq, records } => {
                for record in records {
                    self.merge(now, from, record);
                }
                self.send(from, DistroMessage::Ack { seq });
            }
            DistroMessage::Findings { updates, relay } => self.receive_findings(now, updates, relay),
            DistroMessage::Ack { seq } => self.handle_ack(from, seq),
            DistroMessage::Verify { writers, .. } => self.handle_verify(from, &writers),
            DistroMessage::Differ { writer, buckets } => self.handle_differ(now, from, writer, &buckets),
            DistroMessage::Versions { writer, buckets, known, .. } => {
                self.handle_versions(now, from, writer, &buckets, known)
            }
            DistroMessage::Want { keys, .. } => self.handle_want(from, keys),
            DistroMessage::Renew { inquiry: Some(inquiry), .. } => self.handle_inquiry(now, from, &inquiry),
            DistroMessage::Renew { heartbeats, relay_to: Some(originator), .. } => {
                self.send(originator, DistroMessage::renew(heartbeats))
            }
            DistroMessage::Renew { heartbeats, .. } => self.apply_renewals(now, heartbeats),
            DistroMessage::Load { last_known: Some(request), .. } => self.lend(now, from, request),
            DistroMessage::Load { after, imported_after, read_ahead, .. } => {
                self.send_pages(now, from, after, imported_after.as_ref(), read_ahead)
            }
            DistroMessage::Page(LoadPage { last_known: Some(page), .. }) => {
                self.receive_borrowed(now, from, *page)
            }
            DistroMessage::Page(page) => {
                self.continue_reload(now, from, &page);
                self.receive_page(now, from, page);
            }
        }
    }

    /// Retries the sync in flight at once, after the connection to `peer` was re-established.
    pub fn peer_reconnected(&mut self, peer: NodeId) {
        if let Some(outbox) = self.distro.as_mut().and_then(|distro| distro.outboxes.get_mut(&peer)) {
            outbox.requeue();
        }
    }

    fn handle_ack(&mut self, from: NodeId, seq: u64) {
        if let Some(outbox) = self.distro.as_mut().and_then(|distro| distro.outboxes.get_mut(&from)) {
            outbox.acknowledge(seq);
        }
    }

    fn handle_want(&mut self, from: NodeId, keys: Vec<PublicationKey>) {
        if let Some(distro) = &mut self.distro {
            keys.into_iter().for_each(|key| distro.repair(from, key));
        }
    }

    fn send(&mut self, to: NodeId, message: DistroMessage) {
        self.effects.push(Effect::Send { to, message: Box::new(message) });
    }

    /// Records a write that has been applied to the registry. A registration takes precedence over earlier
    /// ones.
    pub(super) fn record_write(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        origin: WriteOrigin,
    ) {
        if !client.is_ephemeral() {
            return;
        }
        let precedence = match (&mut self.distro, origin) {
            (Some(distro), _) => {
                let is_live = self.registry.publication(client, service).is_some();
                distro.write(now, PublicationKey::new(client, service), origin, is_live).stamp
            }
            (None, WriteOrigin::Client | WriteOrigin::Disconnect) => {
                self.client_writes += 1;
                self.client_writes
            }
            (None, WriteOrigin::Node | WriteOrigin::OtherConnection) => return,
        };
        if self.registry.set_precedence(client, service, precedence) {
            self.mark_changed(service);
            if origin == WriteOrigin::Client {
                self.retention.replacements.contested.insert(service.clone());
            }
        }
    }

    /// Queues a heartbeat for the client's owner, if that is another member.
    pub(super) fn forward_heartbeat(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        if self.owns(client) {
            return;
        }
        if let Some(distro) = &mut self.distro {
            distro.pending_renewals.insert(PublicationKey::new(client, service), now);
            distro.renew_at.get_or_insert(now + RENEWAL_BATCH_DELAY);
        }
    }

    /// Runs the replication timers.
    pub(super) fn distro_due(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        distro.outboxes.values_mut().for_each(|outbox| outbox.tick(now));
        distro.ledger.purge(now);
        if distro.renew_at.is_some_and(|at| at <= now) {
            self.flush_renewals(now);
        }
        self.continue_scan(now);
        self.verify_due(now);
        self.sweep_due(now);
        self.load_due(now);
        self.record_isolation(now);
        self.reload_due(now);
        self.borrow_due(now);
    }

    pub(super) fn distro_deadline(&self) -> Option<Millis> {
        self.distro.as_ref()?.next_deadline()
    }

    /// Forwards the queued heartbeats.
    fn flush_renewals(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        distro.renew_at = None;
        let heartbeats = std::mem::take(&mut distro.pending_renewals);
        let entries = heartbeats.into_iter().map(|(key, at)| (key, now.since(at))).collect();
        self.send_renewals(entries);
    }

    /// Sends each entry to the owner of its client.
    fn send_renewals(&mut self, entries: Vec<(PublicationKey, Millis)>) {
        let mut by_owner: BTreeMap<NodeId, Vec<(PublicationKey, Millis)>> = BTreeMap::new();
        for (key, age) in entries {
            if let Some(owner) = self.owner_of(&key.client) {
                by_owner.entry(owner).or_default().push((key, age));
            }
        }
        for (owner, entries) in by_owner {
            for part in entries.chunks(MAX_KEYS) {
                self.send(owner, DistroMessage::renew(part.to_vec()));
            }
        }
    }

    /// Sends queued records to every member without a sync in flight.
    pub(super) fn sync(&mut self, now: Millis) {
        self.queue_repairs();
        let Some(distro) = &mut self.distro else { return };
        let mut outboxes = std::mem::take(&mut distro.outboxes);
        for (peer, outbox) in &mut outboxes {
            let mut records = Vec::new();
            let mut weight = 0;
            let next = outbox.next_batch(now, |key| {
                let Some(record) = self.record_to_send(now, key) else { return true };
                weight += record.state.weight();
                let fits = records.is_empty() || (records.len() < MAX_RECORDS && weight <= MAX_INSTANCES);
                if fits {
                    records.push(record);
                }
                fits
            });
            if let Some((seq, _)) = next {
                let message = Box::new(DistroMessage::Sync { seq, records });
                self.effects.push(Effect::Send { to: *peer, message });
            }
        }
        if let Some(distro) = &mut self.distro {
            distro.outboxes = outboxes;
        }
    }

    /// Returns the latest version of a publication, if it is still known and no [`reload`] withholds it.
    fn record_to_send(&self, now: Millis, key: &PublicationKey) -> Option<PublicationRecord> {
        let distro = self.distro.as_ref()?;
        let entry = distro.ledger.get(key)?;
        let state = match entry.removed {
            Some(reason) => PublicationState::Removed(reason),
            None if !self.is_confirmed(now, key) => return None,
            None => PublicationState::Live(self.registry.find(&key.client, &key.service)?.instances.to_vec()),
        };
        let disconnected = entry.removed == Some(RemovalReason::Disconnected);
        let deregistered = entry.removed == Some(RemovalReason::Deregistered);
        let retained_for = distro.retained.get(key).map(|until| until.since(now));
        let version = entry.version;
        Some(PublicationRecord { key: key.clone(), version, state, disconnected, deregistered, retained_for })
    }
}
