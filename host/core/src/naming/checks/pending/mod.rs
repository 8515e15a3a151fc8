//! The results of checks that wait for their durable write. Each instance has one *row* of results.
//!
//! Rows are remembered, not commands. The verdict executor takes a batch when it has none in flight (see
//! `naming::writes`), and `proposals` builds the commands then. For example, 10.0.0.2 fails and recovers
//! while the disk is slow. Its row then equals the committed state, and nothing is written.
//!
//! A later result replaces an earlier result of the same row, and keeps its place in the queue. A row stays
//! until its write has succeeded, so its age shows a backlog even while every write fails.

mod proposals;

use super::subject::Subject;
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::model::instance::{KEY_FAILED_BINDING, KEY_WARNING, Metadata};
use crate::naming::TargetId;
use crate::primary::RoleReport;
use crate::verdicts::check_state::CheckUpdate;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

/// A health transition.
#[derive(Debug)]
struct PendingHealth {
    healthy: bool,
    is_ephemeral: bool,
    reason: String,
    /// The check's revision (or `allow-empty`), if this failure may hide the instance.
    stamp: Option<String>,
    /// The target whose probes have found the transition, if this member made those probes.
    target: Option<TargetId>,
}

/// The results of one instance.
#[derive(Debug, Default)]
struct PendingRow {
    health: Option<PendingHealth>,
    /// Values of the instance's overlay, by key. `None` removes a value.
    values: BTreeMap<&'static str, Option<String>>,
    facts: Option<Metadata>,
    /// Findings about a persistent instance; the latest of each kind.
    updates: Vec<CheckUpdate>,
    role: Option<RoleReport>,
    /// Whether the row has got a result since it was last put into a batch.
    is_changed: bool,
}

#[derive(Debug)]
struct QueuedRow {
    service: ServiceKey,
    /// `ip:port:cluster`
    id: String,
    since: Millis,
}

#[derive(Debug, Default)]
pub(in crate::naming) struct PendingVerdicts {
    rows: ServiceMap<BTreeMap<String, PendingRow>>,
    /// The keys of `rows`, oldest first. A *ticket* is the sequence number that a row gets when it is queued.
    queue: BTreeMap<u64, QueuedRow>,
    next_ticket: u64,
    /// The first ticket of the current step, whose rows have no time yet.
    first_undated: u64,
    in_flight: Vec<u64>,
    /// The services whose record of their primary has to be created, converted or removed.
    new_primaries: BTreeSet<ServiceKey>,
}

impl PendingVerdicts {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.new_primaries.is_empty()
    }

    /// Returns since when the oldest row has waited.
    pub(super) fn waiting_since(&self) -> Option<Millis> {
        self.queue.range(..self.first_undated).next().map(|(_, row)| row.since)
    }

    /// Gives the rows of the current step their time.
    pub(super) fn date_new_rows(&mut self, now: Millis) {
        if self.first_undated < self.next_ticket {
            self.queue.range_mut(self.first_undated..).for_each(|(_, row)| row.since = now);
            self.first_undated = self.next_ticket;
        }
    }

    fn enqueue(&mut self, row: QueuedRow) {
        self.queue.insert(self.next_ticket, row);
        self.next_ticket += 1;
    }

    fn row(&mut self, service: &ServiceKey, id: String) -> &mut PendingRow {
        if !self.rows.get(service).is_some_and(|rows| rows.contains_key(&id)) {
            self.enqueue(QueuedRow { service: service.clone(), id: id.clone(), since: Millis(0) });
        }
        let row = self.rows.entry(service.clone()).or_default().entry(id).or_default();
        row.is_changed = true;
        row
    }

    /// Returns the results of an instance. Most probes find none, so this avoids building its id.
    fn find(&mut self, subject: Subject<'_>) -> Option<&mut PendingRow> {
        self.rows.get_mut(subject.service.key)?.get_mut(&subject.instance.metadata_id())
    }

    pub(super) fn health_of(&self, subject: Subject<'_>) -> Option<bool> {
        let row = self.rows.get(subject.service.key)?.get(&subject.instance.metadata_id())?;
        row.health.as_ref().map(|health| health.healthy)
    }

    /// Adds a transition. A failure is stored with the `stamp` of its check.
    pub(super) fn set_health(
        &mut self,
        subject: Subject<'_>,
        target: Option<TargetId>,
        healthy: bool,
        reason: &str,
        stamp: Option<&str>,
    ) {
        let stamp = stamp.filter(|_| !healthy).map(str::to_owned);
        let is_ephemeral = subject.instance.ephemeral;
        let row = self.row(subject.service.key, subject.instance.metadata_id());
        row.values.remove(KEY_FAILED_BINDING);
        row.health = Some(PendingHealth { healthy, is_ephemeral, reason: reason.to_owned(), stamp, target });
    }

    /// Adds a transition to healthy that no probe of this member has found, if the instance is unhealthy.
    pub(super) fn set_recovered(&mut self, subject: Subject<'_>, reason: &str) {
        if !subject.is_healthy() {
            self.set_health(subject, None, true, reason, None);
        }
    }

    /// Takes back a failure that is not written yet.
    pub(super) fn cancel_failure(&mut self, subject: Subject<'_>) {
        if let Some(row) = self.find(subject) {
            row.health.take_if(|pending| !pending.healthy);
        }
    }

    /// Removes the warning from an instance's metadata.
    pub(super) fn withdraw_warning(&mut self, subject: Subject<'_>) {
        self.set_value(subject, KEY_WARNING, None);
    }

    /// Stores or removes the overlay's value under `key`. If that is the committed value, nothing is written.
    pub(super) fn set_value(&mut self, subject: Subject<'_>, key: &'static str, value: Option<&str>) {
        if subject.overlay_value(key) != value {
            let row = self.row(subject.service.key, subject.instance.metadata_id());
            row.values.insert(key, value.map(str::to_owned));
        } else if let Some(row) = self.find(subject) {
            row.values.remove(key);
        }
    }

    pub(super) fn set_facts(&mut self, service: &ServiceKey, id: String, facts: Metadata) {
        self.row(service, id).facts = Some(facts);
    }

    pub(super) fn propose_facts(&mut self, subject: Subject<'_>, facts: Metadata) {
        self.set_facts(subject.service.key, subject.instance.metadata_id(), facts);
    }

    /// Takes back a change of facts that is not written yet.
    pub(super) fn cancel_facts(&mut self, subject: Subject<'_>) {
        if let Some(row) = self.find(subject) {
            row.facts = None;
        }
    }

    /// Has the record of a service's primary created, converted or removed.
    pub(super) fn reconcile_primary(&mut self, service: &ServiceKey) {
        self.new_primaries.insert(service.clone());
    }

    pub(super) fn cancel_removal_of_facts(&mut self, service: &ServiceKey, id: &str) {
        if let Some(row) = self.rows.get_mut(service).and_then(|rows| rows.get_mut(id)) {
            row.facts.take_if(|facts| facts.is_empty());
        }
    }

    pub(super) fn record(&mut self, update: CheckUpdate) {
        let updates = &mut self.row(&update.service, update.metadata_id.clone()).updates;
        updates.retain(|earlier| discriminant(&earlier.finding) != discriminant(&update.finding));
        updates.push(update);
    }

    pub(super) fn report_role(&mut self, service: &ServiceKey, report: RoleReport) {
        let row = self.row(service, report.server.clone());
        row.role = Some(report);
    }

    /// Offers the rows to `add`, oldest first, until `add` returns `None`. A row for which `add` returns
    /// `Some(true)` needs a write, and is then in flight. A row with `Some(false)` equals the committed
    /// state, and is forgotten. Returns the number of rows in flight.
    fn fill_batch(&mut self, mut add: impl FnMut(&ServiceKey, &str, &PendingRow) -> Option<bool>) -> usize {
        self.in_flight.clear();
        let mut obsolete = Vec::new();
        for (ticket, QueuedRow { service, id, .. }) in &self.queue {
            let Some(row) = self.rows.get_mut(service).and_then(|rows| rows.get_mut(id)) else { continue };
            let Some(needs_write) = add(service, id, row) else { break };
            row.is_changed = false;
            if needs_write { self.in_flight.push(*ticket) } else { obsolete.push(*ticket) }
        }
        for ticket in obsolete {
            self.remove_unchanged(ticket);
        }
        self.in_flight.len()
    }

    /// Ends the batch in flight. If the batch `is_committed`, its rows are forgotten, except that a row with
    /// a later result goes to the end of the queue. Otherwise all rows keep their places, and are written
    /// again.
    pub(super) fn finish_batch(&mut self, now: Millis, is_committed: bool) {
        for ticket in std::mem::take(&mut self.in_flight).into_iter().filter(|_| is_committed) {
            if let Some(changed) = self.remove_unchanged(ticket) {
                self.enqueue(QueuedRow { since: now, ..changed });
            }
        }
    }

    /// Takes a row out of the queue, and forgets it. A row that has changed is kept, and returned.
    fn remove_unchanged(&mut self, ticket: u64) -> Option<QueuedRow> {
        let queued = self.queue.remove(&ticket)?;
        let rows = self.rows.get_mut(&queued.service)?;
        if rows.get(&queued.id)?.is_changed {
            return Some(queued);
        }
        rows.remove(&queued.id);
        if rows.is_empty() {
            self.rows.remove(&queued.service);
        }
        None
    }

    /// Forgets all rows, and returns the health that this member's probes had found for their targets.
    pub(super) fn clear(&mut self) -> Vec<(TargetId, bool)> {
        self.queue.clear();
        self.new_primaries.clear();
        let rows = std::mem::take(&mut self.rows).into_values().flat_map(BTreeMap::into_values);
        rows.filter_map(|row| row.health.and_then(|health| Some((health.target?, health.healthy)))).collect()
    }
}
