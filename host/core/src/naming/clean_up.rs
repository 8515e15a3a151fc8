//! Builds the writes that tidy up after instances and services.
//!
//! Each change names the value that it replaces, so it can never undo a later write of an operator. The
//! member that learns of the end of an override or a drain writes it. Only the leader removes expired rows.

use super::overrides::{OverlayKey, operator_part};
use super::writes::{BackgroundWrite, GroupRole};
use super::{Naming, OverrideField};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::Overlay;
use crate::persist::{Command, OverlayReplacement, RowKey, UnchangedRows};
use std::collections::BTreeSet;
use std::ops::Bound;

/// Maximum number of rows in one command.
const MAX_BATCH_ROWS: usize = 512;
/// The number of expired rows that is worth a command, even if none of them is urgent.
const MIN_BATCH_ROWS: usize = MAX_BATCH_ROWS / 2;
/// The metadata that counts as one more row, so that a command has the size of a usual log entry.
const BYTES_PER_ROW: usize = 512;
/// The number of rows that a service counts as, since it may have scripts.
const ROWS_PER_SERVICE: usize = 16;

/// The rows that may need a clean-up.
#[derive(Debug, Default)]
pub(super) struct CleanUp {
    /// The overlays whose overrides or drain end, or that have inherited values.
    due: BTreeSet<OverlayKey>,
    /// Those of them that are in the batch in flight.
    in_flight: Vec<OverlayKey>,
    /// Where the search for expired orphans continues, while one is under way.
    expiry_cursor: Option<Bound<RowKey>>,
}

impl CleanUp {
    pub(super) fn add(&mut self, service: &ServiceKey, id: &str) {
        self.due.insert((service.clone(), id.to_owned()));
    }

    pub(super) fn has_work(&self) -> bool {
        !self.due.is_empty() || self.expiry_cursor.is_some()
    }

    /// Has the rows of the last batch looked at again. A write may have failed, or met another value.
    pub(super) fn finish(&mut self) {
        self.due.extend(self.in_flight.drain(..));
    }
}

fn size_in_rows(overlay: Option<&Overlay>) -> usize {
    let pairs = overlay.into_iter().flat_map(|overlay| overlay.metadata.iter().chain(overlay.facts.iter()));
    1 + pairs.map(|(key, value)| key.len() + value.len()).sum::<usize>() / BYTES_PER_ROW
}

impl Naming {
    /// Starts removing the expired orphans, if that is worth a write. Overlays with nothing but the results
    /// of checks wait for others, for up to another expiry period.
    pub(super) fn review_expired_orphans(&mut self, now: Millis) {
        let expiry = self.options.metadata_expiry;
        let is_urgent = |row: &RowKey, since: Millis| match row {
            RowKey::Overlay(service, id) if now.since(since) < expiry + expiry => {
                self.stored_overlay(service, id).and_then(operator_part).is_some()
            }
            _ => true,
        };
        let expired = self.orphans.iter().filter(|(_, since)| now.since(**since) >= expiry);
        if (1..).zip(expired).any(|(count, (row, since))| count == MIN_BATCH_ROWS || is_urgent(row, *since)) {
            self.clean_up.expiry_cursor.get_or_insert(Bound::Unbounded);
        }
    }

    /// Returns the next batch, and the number of its rows.
    pub(super) fn take_clean_up(&mut self, now: Millis, role: GroupRole) -> (Vec<BackgroundWrite>, usize) {
        let mut batch = UnchangedRows::default();
        let mut size = 0;
        while size < MAX_BATCH_ROWS
            && let Some(key) = self.clean_up.due.pop_first()
        {
            if let Some(replacement) = self.replacement_of(&key) {
                size += size_in_rows(replacement.expected.as_ref().or(replacement.new.as_ref()));
                batch.overlays.push(replacement);
                self.clean_up.in_flight.push(key);
            }
        }
        let may_expire = role.is_leader && self.is_loaded();
        if let Some(cursor) = self.clean_up.expiry_cursor.take().filter(|_| may_expire) {
            self.clean_up.expiry_cursor = self.add_expired(now, cursor, size, &mut batch);
        }
        let rows = batch.overlays.len() + batch.services.len();
        let command = (rows > 0).then(|| Command::ReplaceUnchanged(Box::new(batch)));
        let writes = command.into_iter().map(|command| BackgroundWrite { command, transitions: Vec::new() });
        (writes.collect(), rows)
    }

    fn stored_overlay(&self, service: &ServiceKey, id: &str) -> Option<&Overlay> {
        self.registry.overlays.get(service)?.get(id)
    }

    /// Returns the change that an overlay needs now, if any.
    fn replacement_of(&self, key: &OverlayKey) -> Option<OverlayReplacement> {
        let (service, id) = key;
        let current = self.stored_overlay(service, id)?;
        let replacement = |expected, new| OverlayReplacement {
            service: service.clone(),
            metadata_id: id.clone(),
            expected,
            new,
        };
        if let Some(inherited) = self.inherited.get(key) {
            return Some(replacement(inherited.committed.clone(), Some(current.clone())));
        }
        let ends_overrides = self.ending_overrides.contains_key(key);
        let reduced =
            ends_overrides.then(|| self.overlay_without(service, id, &OverrideField::ALL)).flatten();
        let mut new = reduced.unwrap_or_else(|| current.clone());
        new.drain.take_if(|_| self.drains.is_ending(service, id));
        (new != *current)
            .then(|| replacement(Some(current.clone()), Some(new).filter(|new| *new != Overlay::default())))
    }

    /// Fills up a `batch` of this `size` with expired orphans. Returns where to continue, unless it has all.
    fn add_expired(
        &self,
        now: Millis,
        cursor: Bound<RowKey>,
        mut size: usize,
        batch: &mut UnchangedRows,
    ) -> Option<Bound<RowKey>> {
        let orphans = self.orphans.range((cursor, Bound::Unbounded));
        for (row, _) in orphans.filter(|(_, since)| now.since(**since) >= self.options.metadata_expiry) {
            match row {
                _ if size >= MAX_BATCH_ROWS => return Some(Bound::Included(row.clone())),
                // Its instance may have returned in this step.
                RowKey::Overlay(service, id) if !self.dirty.contains(service) => {
                    let Some(overlay) = self.stored_overlay(service, id) else { continue };
                    size += size_in_rows(Some(overlay));
                    batch.overlays.push(OverlayReplacement {
                        service: service.clone(),
                        metadata_id: id.clone(),
                        expected: Some(overlay.clone()),
                        new: None,
                    });
                }
                RowKey::Service(service) if !self.service_exists(service) => {
                    let Some(metadata) = self.registry.metadata.get(service) else { continue };
                    size += ROWS_PER_SERVICE;
                    batch.services.push((service.clone(), metadata.as_ref().clone()));
                }
                _ => {}
            }
        }
        None
    }
}
