//! Decides what to write to Nacos for one address of one service. No I/O.
//!
//! An *export* is the instance that the link registers in Nacos for a provider that is registered on Muster.
//!
//! The rules follow from Nacos's behaviour:
//! - It lists a gRPC registration and an HTTP one side by side, so an export must go when its provider
//!   arrives.
//! - All HTTP registrations of an address are one, so a write for the export would hit a 1.x provider that
//!   has replaced it.
//! - Its console stores all metadata of an edited export as an operator's, so the provider has the mark
//!   when it returns.
//! - What its operators have set for an address applies to the export too, and can be replaced but not
//!   removed. The side of the registration decides, so the link replaces it with Muster's values.
//! - Its lists lag half a second behind; its table of clients does not.

use crate::source::{Instance, Publishers};
use muster_core::Millis;
use muster_core::model::instance::{
    BEAT_INTERVAL, KEY_BEAT_INTERVAL, KEY_BEAT_TIMEOUT, KEY_COPY, KEY_DELETE_TIMEOUT,
};
use std::collections::BTreeMap;

/// Time after its last heartbeat at which Nacos removes an export. Nacos drops any client after 180 s.
const EXPORT_TTL: Millis = Millis::from_secs(120);
const RENEWAL_INTERVAL: Millis = Millis::from_secs(30);
/// Time after which Nacos's lists show a write: twice its push delay.
const LIST_LAG: Millis = Millis::from_secs(1);
/// Maximum wait for a pause in the requests of an HTTP client, which may serve many services.
const MAX_PAUSE_WAIT: Millis = Millis::from_secs(3);
/// Duration of close polling for a provider that both sides list. Nacos detects a departure within 20 s.
const HANDOVER_TIME: Millis = Millis::from_secs(20);
/// A heartbeat that is this late will not come.
const BEAT_TOLERANCE: Millis = Millis::from_secs(3);
/// Time after a change of an export from which its earlier values in a list are an operator's. The servers of
/// a cluster pass on a change after 1 s.
const READ_BACK_DELAY: Millis = Millis::from_secs(2);
/// Time after which an export counts as failed while Nacos lists other values. Commands wait longer.
const CONFIRMATION_TIME: Millis = Millis::from_secs(4);
const RETRY_DELAY: Millis = Millis::from_secs(5);

/// Muster's state for one address.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Presence {
    Registered(Instance),
    /// Its connection has just ended.
    Departed,
    Gone,
    /// Muster has just started.
    #[default]
    Unknown,
}

/// Nacos's state for one address.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Listed {
    /// The instance that this cluster has exported.
    pub exported: Option<Instance>,
    /// Any other instance.
    pub real: Option<Instance>,
}

/// A request to Nacos.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Write {
    /// Registers or replaces the exported instance.
    Export(Instance),
    /// Replaces the export with an unmarked instance, because its provider sends heartbeats for it.
    Release(Instance),
    /// Replaces the operators' values with these, because they hide those of the export.
    Repair(Instance),
    Remove(Instance),
    Beat(Instance),
}

/// The next step for an address.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Need {
    /// Read Nacos afresh, and call [`Slot::decide`].
    Inspection,
    Beat(Instance),
}

/// A fresh reading of Nacos: first the list, then the clients.
pub(crate) struct Inspection {
    pub started: Millis,
    pub listed: Listed,
    /// `None` if this version does not show them.
    pub publishers: Option<Publishers>,
    pub finished: Millis,
}

/// Returns `instance` as the cluster with the id `owner` exports it.
pub(super) fn exported_instance(instance: &Instance, owner: &str) -> Instance {
    let mut exported = instance.clone();
    let ttl = EXPORT_TTL.0.to_string();
    // Nacos refuses an interval above the timeouts.
    exported.metadata.remove(KEY_BEAT_INTERVAL);
    let marks = [(KEY_COPY, owner), (KEY_BEAT_TIMEOUT, &ttl), (KEY_DELETE_TIMEOUT, &ttl)];
    exported.metadata.extend(marks.map(|(key, value)| (key.to_owned(), value.to_owned())));
    exported
}

/// Returns whether consumers send an instance no requests.
fn is_drained(instance: &Instance) -> bool {
    !instance.enabled || instance.weight == 0.0
}

fn has_same_share(left: &Instance, right: &Instance) -> bool {
    (left.weight, left.enabled) == (right.weight, right.enabled)
}

/// Returns whether two instances differ in a value that operators can set.
fn differ(left: &Instance, right: &Instance) -> bool {
    !has_same_share(left, right) || left.metadata != right.metadata
}

/// Returns whether a write must wait, and notes in `since` when the wait began. Nacos's list shows what an
/// HTTP client has only if that client has been idle for a moment.
fn wait_for_pause(since: &mut Option<Millis>, pause: Millis, now: Millis) -> bool {
    pause < LIST_LAG && now.since(*since.get_or_insert(now)) < MAX_PAUSE_WAIT
}

/// The state of one address of one service.
#[derive(Debug, Default)]
pub(crate) struct Slot {
    presence: Presence,
    /// When the provider appeared on Muster.
    arrived: Millis,
    listed: Listed,
    /// The exported instance as it was sent. Nacos lists it with its operators' values on top.
    written: Option<Instance>,
    /// Since when Nacos has not been seen to list the export with Muster's values.
    unconfirmed_since: Option<Millis>,
    /// When the last reading began.
    read_at: Millis,
    /// Readings that began before this time may lack the last write.
    settles: Millis,
    renew_at: Millis,
    /// Readings from this time on show whether operators' values hide the last write.
    read_back_at: Millis,
    /// When the link last tried to replace such values, until that is confirmed.
    repaired: Option<Millis>,
    /// What it has replaced them with.
    overrides: Option<Instance>,
    /// The earliest time of the next inspection.
    pub(super) inspect_at: Millis,
    /// The HTTP client's time of last activity, and when that value was first seen.
    activity: Option<(Option<u64>, Millis)>,
    waiting_since: Option<Millis>,
    /// Whether the real instance in Nacos was seen to be a connection's.
    had_connection: bool,
    /// Whether the address was last seen to have only a connection, so that no export can be there.
    has_only_connection: bool,
    /// Why the last request failed.
    pub(super) failure: Option<String>,
}

impl Slot {
    pub(super) fn presence(&self) -> &Presence {
        &self.presence
    }

    pub(super) fn set_presence(&mut self, presence: Presence, now: Millis) {
        if presence == self.presence {
            return;
        }
        if !matches!(self.presence, Presence::Registered(_)) {
            self.arrived = now;
        }
        self.presence = presence;
        self.waiting_since = None;
        if self.shows_other_values() {
            self.unconfirmed_since.get_or_insert(now);
        }
    }

    /// Takes a reading of Nacos that began at `started`.
    pub(super) fn set_listed(&mut self, listed: Listed, started: Millis) {
        if started < self.settles {
            return;
        }
        self.written.take_if(|_| listed.exported.is_none());
        self.overrides.take_if(|_| listed.real.is_some());
        self.listed = listed;
        self.settles = started;
        self.read_at = started;
        if self.shows_other_values() {
            self.unconfirmed_since.get_or_insert(started);
        } else {
            self.unconfirmed_since = None;
            self.repaired = None;
        }
    }

    /// Returns whether Nacos lists the export with other values than its provider has on Muster.
    fn shows_other_values(&self) -> bool {
        let (Presence::Registered(wanted), Some(exported)) = (&self.presence, &self.listed.exported) else {
            return false;
        };
        exported
            .metadata
            .get(KEY_COPY)
            .is_some_and(|owner| differ(exported, &exported_instance(wanted, owner)))
    }

    /// Returns whether nothing is left to do.
    pub(super) fn is_unused(&self, now: Millis) -> bool {
        let is_absent = matches!(self.presence, Presence::Gone | Presence::Unknown);
        is_absent && self.listed.exported.is_none() && now >= self.settles
    }

    /// Returns whether Nacos lacks an instance that Muster has.
    pub(super) fn is_missing(&self) -> bool {
        matches!(self.presence, Presence::Registered(_)) && self.listed == Listed::default()
    }

    /// Returns the provider that Nacos lists with the marks of its former export, without them.
    pub(super) fn mislabelled(&self) -> Option<Instance> {
        let mut provider = self
            .listed
            .exported
            .clone()
            .filter(|_| self.has_only_connection && self.listed.real.is_none())?;
        provider
            .metadata
            .retain(|key, _| ![KEY_COPY, KEY_BEAT_TIMEOUT, KEY_DELETE_TIMEOUT].contains(&key.as_str()));
        Some(provider)
    }

    /// Returns whether Nacos should be listing the export with Muster's values by now, but was not seen to.
    pub(super) fn is_overdue(&self, now: Millis) -> bool {
        let has_export = matches!(self.presence, Presence::Registered(_)) && !self.has_only_connection;
        has_export && self.unconfirmed_since.is_some_and(|since| now.since(since) >= CONFIRMATION_TIME)
    }

    /// Returns whether `write` ends a drain that an operator has made in Nacos.
    pub(super) fn is_drain_undone_by(&self, write: &Write) -> bool {
        matches!(write, Write::Repair(values) if !is_drained(values))
            && self.listed.exported.as_ref().is_some_and(is_drained)
            && !self.overrides.as_ref().is_some_and(is_drained)
    }

    /// Returns whether the operators' values in Nacos hide those of `wanted`.
    fn needs_repair(&self, exported: &Instance, wanted: &Instance, now: Millis) -> bool {
        let is_read_back = self.read_at >= self.read_back_at && self.written.as_ref() == Some(wanted);
        // A registration would not show through the link's own overrides, so these change first.
        let has_old_overrides = self.overrides.as_ref().is_some_and(|own| !has_same_share(own, wanted));
        let may_try = self.repaired.is_none_or(|at| now.since(at) >= RENEWAL_INTERVAL);
        may_try && differ(exported, wanted) && (is_read_back || has_old_overrides)
    }

    /// Returns whether the listed instance `exported` must be registered again.
    fn is_outdated(&self, exported: &Instance, wanted: &Instance, now: Millis) -> bool {
        let has_changed = self.written.as_ref().unwrap_or(exported) != wanted;
        let has_wrong_health = exported.healthy != wanted.healthy;
        // A heartbeat would make an unhealthy export healthy, so a registration renews it.
        let needs_renewal = !wanted.healthy && now >= self.renew_at;
        has_changed || has_wrong_health || needs_renewal
    }

    /// Returns whether the last list of Nacos suggests a write, which an inspection must confirm.
    fn may_need_write(&self, owner: &str, now: Millis) -> bool {
        match (&self.presence, &self.listed.exported, &self.listed.real) {
            // The export duplicates a provider, or has outlived its own.
            (_, Some(_), Some(_)) | (Presence::Departed | Presence::Gone, Some(_), None) => true,
            // The export is missing.
            (Presence::Registered(_), None, None) => true,
            // A provider that moves to Muster needs an export as soon as it has left Nacos.
            (Presence::Registered(wanted), None, Some(real)) => {
                let has_just_arrived = now.since(self.arrived) < HANDOVER_TIME;
                let is_silent_in_nacos = wanted.healthy && !real.healthy;
                has_just_arrived || is_silent_in_nacos
            }
            (Presence::Registered(wanted), Some(exported), None) => {
                let wanted = exported_instance(wanted, owner);
                let awaits_read_back = self.unconfirmed_since.is_some() && self.read_at < self.read_back_at;
                awaits_read_back
                    || self.is_outdated(exported, &wanted, now)
                    || self.needs_repair(exported, &wanted, now)
            }
            // After a start of Muster, the provider of an export may still reconnect.
            (Presence::Unknown, Some(_), None) | (_, None, _) => false,
        }
    }

    pub(super) fn need(&self, owner: &str, now: Millis) -> Option<Need> {
        let needs_inspection = self.mislabelled().is_some() || self.may_need_write(owner, now);
        if needs_inspection {
            return (now >= self.inspect_at.max(self.settles)).then_some(Need::Inspection);
        }
        self.due_beat(now).map(Need::Beat)
    }

    pub(super) fn due_beat(&self, now: Millis) -> Option<Instance> {
        self.listed.exported.as_ref().filter(|exported| exported.healthy && now >= self.renew_at).cloned()
    }

    /// Returns the instance to send a heartbeat for after a failed inspection, since an earlier link may have
    /// exported it. A heartbeat writes no values, but keeps whatever is there, so the provider must be
    /// serving.
    pub(super) fn blind_beat(&self) -> Option<Instance> {
        let Presence::Registered(provider) = &self.presence else { return None };
        (self.is_missing() && provider.healthy && !is_drained(provider)).then(|| provider.clone())
    }

    /// Returns the write that an inspection calls for.
    pub(super) fn decide(&mut self, owner: &str, inspection: Inspection) -> Option<Write> {
        let Inspection { started: now, listed, publishers, finished } = inspection;
        self.set_listed(listed, now);
        self.failure = None;
        let Publishers { has_connection, has_http, http_updated } = publishers.unwrap_or_default();
        self.has_only_connection = has_connection && !has_http;
        let has_export = self.listed.exported.is_some() && !self.has_only_connection;
        let is_watched = has_export || now.since(self.arrived) < HANDOVER_TIME;
        self.inspect_at = if is_watched { now } else { now + RETRY_DELAY };
        let activity = self.activity.filter(|(known, _)| *known == http_updated);
        let pause = now.since(self.activity.insert(activity.unwrap_or((http_updated, finished))).1);
        let had_connection = std::mem::replace(&mut self.had_connection, has_connection);
        let has_provider = has_connection || self.listed.real.is_some();
        match (&self.presence, &self.listed.exported, &self.listed.real) {
            // Exports are registered over HTTP, so the listed instance is the provider, whatever its marks.
            _ if self.has_only_connection => None,
            // A provider that is registered in Nacos itself needs no export.
            (_, Some(exported), _) if has_provider => Some(Write::Remove(exported.clone())),
            _ if has_connection => None,
            (Presence::Registered(wanted), None, None) => {
                // An export would overwrite an HTTP registration that the list does not show yet.
                (!has_http).then(|| Write::Export(exported_instance(wanted, owner)))
            }
            (Presence::Registered(wanted), None, Some(real)) => {
                let interval = real.metadata.get(KEY_BEAT_INTERVAL).and_then(|text| text.parse::<u32>().ok());
                let limit = interval.map_or(BEAT_INTERVAL, |millis| Millis(millis.into())) + BEAT_TOLERANCE;
                let is_silent = !real.healthy || (http_updated.is_some() && pause >= limit);
                let has_left = if has_http {
                    // The export of another cluster has few heartbeats, so its silence means nothing.
                    let is_foreign_export = real.metadata.contains_key(KEY_COPY);
                    is_silent && wanted.healthy && !is_foreign_export
                } else {
                    had_connection
                };
                has_left.then(|| Write::Export(exported_instance(wanted, owner)))
            }
            (Presence::Departed | Presence::Unknown, ..) | (Presence::Gone, None, _) => None,
            (Presence::Gone, Some(exported), _) => {
                let must_wait = wait_for_pause(&mut self.waiting_since, pause, now);
                (!must_wait).then(|| Write::Remove(exported.clone()))
            }
            (Presence::Registered(wanted), Some(exported), _) => {
                // The link sends no heartbeats for an unhealthy export, so only its provider can revive it.
                let was_revived =
                    exported.healthy && self.written.as_ref().is_some_and(|written| !written.healthy);
                let marked = exported_instance(wanted, owner);
                let write = if was_revived && !wanted.healthy {
                    Write::Release(Instance { healthy: true, ..wanted.clone() })
                } else if self.needs_repair(exported, &marked, now) {
                    Write::Repair(Instance { metadata: BTreeMap::new(), ..marked })
                } else if self.is_outdated(exported, &marked, now) {
                    Write::Export(marked)
                } else {
                    self.waiting_since = None;
                    return None;
                };
                if wait_for_pause(&mut self.waiting_since, pause, now) {
                    return None;
                }
                // Set here, so that a repair that fails does not keep the export from its heartbeats.
                if matches!(write, Write::Repair(_)) {
                    self.repaired = Some(now);
                }
                Some(write)
            }
        }
    }

    /// Records a write that Nacos has accepted. `exists` is false if a heartbeat found no instance.
    pub(super) fn record(&mut self, write: Write, exists: bool, now: Millis) {
        if !matches!(write, Write::Repair(_)) {
            self.renew_at = now + RENEWAL_INTERVAL;
        }
        self.failure = None;
        match write {
            Write::Repair(overrides) => {
                self.read_back_at = now + LIST_LAG;
                self.overrides = Some(overrides);
            }
            Write::Beat(_) if exists => return,
            Write::Export(exported) => {
                // A list that lags lacks a new export altogether.
                self.read_back_at =
                    now + if self.listed.exported.is_some() { READ_BACK_DELAY } else { LIST_LAG };
                self.unconfirmed_since.get_or_insert(now);
                self.repaired = None;
                self.listed = Listed { exported: Some(exported.clone()), real: None };
                self.written = Some(exported);
                self.has_only_connection = false;
            }
            Write::Release(real) => {
                (self.listed, self.written) = (Listed { exported: None, real: Some(real) }, None)
            }
            Write::Remove(_) | Write::Beat(_) => (self.listed.exported, self.written) = (None, None),
        }
        self.settles = now + LIST_LAG;
        self.waiting_since = None;
    }

    pub(super) fn record_failure(&mut self, reason: String, now: Millis) {
        self.inspect_at = now + RETRY_DELAY;
        self.renew_at = now + RETRY_DELAY;
        self.failure = Some(reason);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::ServiceName;

    const OWNER: &str = "cluster-1";
    const NOBODY: Publishers = Publishers { has_connection: false, has_http: false, http_updated: None };
    const CONNECTION: Publishers = Publishers { has_connection: true, ..NOBODY };

    fn http(updated: u64) -> Publishers {
        Publishers { has_http: true, http_updated: Some(updated), ..NOBODY }
    }

    fn real(healthy: bool) -> Instance {
        Instance {
            service: ServiceName { namespace: "public".into(), group: "G".into(), name: "web".into() },
            cluster: "east".into(),
            ip: "127.0.0.1".into(),
            port: 80,
            weight: 2.0,
            healthy,
            enabled: true,
            ephemeral: true,
            metadata: [("zone".into(), "a".into())].into(),
        }
    }

    fn exported(healthy: bool) -> Instance {
        exported_instance(&real(healthy), OWNER)
    }

    fn listing(instance: Instance) -> Listed {
        if instance.metadata.contains_key(KEY_COPY) {
            Listed { exported: Some(instance), real: None }
        } else {
            Listed { exported: None, real: Some(instance) }
        }
    }

    fn slot(presence: Presence, listed: Listed) -> Slot {
        Slot { presence, listed, ..Slot::default() }
    }

    fn repair(enabled: bool, weight: f64) -> Option<Write> {
        Some(Write::Repair(Instance { enabled, weight, metadata: [].into(), ..exported(true) }))
    }

    /// Lets Nacos list the export with these values for 10 s from `start`, and makes the due inspections.
    /// Returns the writes with their seconds, until the first repair.
    fn show(slot: &mut Slot, start: u64, enabled: bool, weight: f64) -> Vec<(u64, Option<Write>)> {
        let listed = listing(Instance { enabled, weight, ..exported(true) });
        let mut writes = Vec::new();
        for second in start..start + 10 {
            let now = Millis::from_secs(second);
            slot.set_listed(listed.clone(), now);
            if slot.need(OWNER, now) == Some(Need::Inspection)
                && let write @ Some(_) = inspect(slot, second, listed.clone(), http(1))
            {
                let is_repair = matches!(write, Some(Write::Repair(_)));
                writes.push((second, write));
                if is_repair {
                    break;
                }
            }
        }
        writes
    }

    fn rewrite(enabled: bool, weight: f64) -> Option<Write> {
        Some(Write::Export(Instance { enabled, weight, ..exported(true) }))
    }

    /// Returns a slot whose export was registered at second 0.
    fn exported_slot() -> Slot {
        let mut slot = slot(registered(true, 2.0), Listed::default());
        inspect(&mut slot, 0, Listed::default(), NOBODY);
        slot
    }

    fn registered(enabled: bool, weight: f64) -> Presence {
        Presence::Registered(Instance { enabled, weight, ..real(true) })
    }

    /// Inspects the slot, which must need it, and records the write.
    fn inspect(slot: &mut Slot, second: u64, listed: Listed, publishers: Publishers) -> Option<Write> {
        let now = Millis::from_secs(second);
        assert_eq!(slot.need(OWNER, now), Some(Need::Inspection));
        let write = slot
            .decide(OWNER, Inspection { started: now, listed, publishers: Some(publishers), finished: now });
        write.inspect(|write| slot.record(write.clone(), true, now))
    }

    #[test]
    fn export_is_written_once_renewed_rarely_and_restored_when_nacos_loses_it() {
        let mut slot = slot(Presence::Registered(real(true)), Listed::default());
        assert_eq!(inspect(&mut slot, 0, Listed::default(), NOBODY), Some(Write::Export(exported(true))));
        slot.set_listed(Listed::default(), Millis(400));
        assert!(!slot.is_missing(), "a reading that lacks the write is ignored");
        assert_eq!(inspect(&mut slot, 1, listing(exported(true)), http(1)), None);
        assert_eq!(slot.need(OWNER, Millis(29_999)), None);
        assert_eq!(slot.need(OWNER, Millis(30_000)), Some(Need::Beat(exported(true))));
        slot.record(Write::Beat(exported(true)), false, Millis(30_000));
        assert_eq!(inspect(&mut slot, 31, Listed::default(), NOBODY), Some(Write::Export(exported(true))));
    }

    #[test]
    fn values_of_operators_in_nacos_are_replaced_whenever_they_were_set() {
        for (enabled, weight, is_drain) in [(false, 2.0, true), (true, 0.0, true), (true, 7.0, false)] {
            let mut slot = exported_slot();
            slot.set_listed(listing(Instance { enabled, weight, ..exported(true) }), Millis(1_000));
            assert_eq!(slot.is_drain_undone_by(&repair(true, 2.0).unwrap()), is_drain);
            assert_eq!(show(&mut slot, 1, enabled, weight), [(2, repair(true, 2.0))]);
            assert_eq!(show(&mut slot, 3, true, 2.0), []);
            assert_eq!(show(&mut slot, 15, enabled, weight), [(15, repair(true, 2.0))]);
        }
    }

    #[test]
    fn adopted_export_gets_musters_values() {
        let mut slot = slot(registered(true, 2.0), Listed::default());
        assert_eq!(show(&mut slot, 0, false, 2.0), [(1, rewrite(true, 2.0)), (3, repair(true, 2.0))]);
    }

    #[test]
    fn change_on_muster_replaces_overrides_at_once_if_they_are_known() {
        let mut slot = exported_slot();
        assert_eq!(show(&mut slot, 1, true, 2.0), []);
        slot.set_presence(registered(false, 2.0), Millis(20_000));
        assert_eq!(show(&mut slot, 20, true, 2.0), [(21, rewrite(false, 2.0)), (23, repair(false, 2.0))]);
        assert_eq!(show(&mut slot, 24, false, 2.0), []);
        slot.set_presence(registered(true, 2.0), Millis(40_000));
        assert!(!slot.is_drain_undone_by(&repair(true, 2.0).unwrap()), "the drain was Muster's");
        assert_eq!(show(&mut slot, 40, false, 2.0), [(40, repair(true, 2.0))]);
        assert_eq!(show(&mut slot, 41, true, 2.0), [(41, rewrite(true, 2.0))]);
    }

    #[test]
    fn repair_without_effect_is_overdue_and_leaves_time_for_heartbeats() {
        let mut slot = exported_slot();
        assert_eq!(show(&mut slot, 1, false, 2.0), [(2, repair(true, 2.0))]);
        assert_eq!(show(&mut slot, 3, false, 2.0), []);
        assert!(slot.is_overdue(Millis(13_000)));
        assert!(matches!(slot.need(OWNER, Millis(30_000)), Some(Need::Beat(_))));
        assert_eq!(show(&mut slot, 32, false, 2.0), [(32, repair(true, 2.0))]);
        assert_eq!(show(&mut slot, 33, true, 2.0), []);
        assert!(!slot.is_overdue(Millis(43_000)));
    }

    #[test]
    fn existing_export_is_adopted_and_kept_while_muster_does_not_know() {
        for presence in [Presence::Registered(real(true)), Presence::Unknown] {
            assert_eq!(
                slot(presence, listing(exported(true))).need(OWNER, Millis(0)),
                Some(Need::Beat(exported(true)))
            );
        }
    }

    #[test]
    fn blind_beat_is_only_for_a_serving_provider_that_nacos_has_not_listed() {
        assert_eq!(slot(registered(true, 2.0), Listed::default()).blind_beat(), Some(real(true)));
        assert_eq!(slot(registered(true, 2.0), listing(real(true))).blind_beat(), None);
        let unhealthy = Presence::Registered(real(false));
        for presence in [registered(false, 2.0), registered(true, 0.0), unhealthy, Presence::Gone] {
            assert_eq!(slot(presence, Listed::default()).blind_beat(), None);
        }
    }

    #[test]
    fn export_takes_turns_with_a_connection() {
        let mut slot = slot(Presence::Registered(real(true)), Listed::default());
        assert_eq!(inspect(&mut slot, 0, listing(real(true)), CONNECTION), None);
        // The list lags behind the clients, in both directions.
        assert_eq!(inspect(&mut slot, 1, listing(real(true)), NOBODY), Some(Write::Export(exported(true))));
        slot.set_presence(Presence::Departed, Millis(5_000));
        assert_eq!(inspect(&mut slot, 5, listing(exported(true)), http(1)), None);
        assert_eq!(inspect(&mut slot, 9, listing(exported(true)), http(1)), None);
        let both = Publishers { has_connection: true, ..http(1) };
        assert_eq!(
            inspect(&mut slot, 10, listing(exported(true)), both),
            Some(Write::Remove(exported(true)))
        );
    }

    #[test]
    fn provider_that_has_the_mark_of_its_edited_export_is_recognized() {
        let mut slot = slot(Presence::Gone, listing(exported(true)));
        assert_eq!(slot.mislabelled(), None);
        assert_eq!(inspect(&mut slot, 60, listing(exported(true)), CONNECTION), None);
        assert_eq!((slot.mislabelled(), slot.need(OWNER, Millis(61_000))), (Some(real(true)), None));
        slot.set_listed(Listed::default(), Millis(62_000));
        assert!(slot.mislabelled().is_none() && slot.is_unused(Millis(62_000)));
    }

    #[test]
    fn removal_spares_an_http_provider_that_has_replaced_the_export() {
        let mut moved = slot(Presence::Gone, listing(exported(true)));
        assert_eq!(inspect(&mut moved, 0, listing(exported(true)), http(1)), None);
        assert_eq!(inspect(&mut moved, 1, listing(exported(true)), http(2)), None);
        assert_eq!(inspect(&mut moved, 2, listing(real(true)), http(2)), None);
        assert!(moved.is_unused(Millis(2_000)));

        let mut stopped = slot(Presence::Gone, listing(exported(true)));
        assert_eq!(inspect(&mut stopped, 0, listing(exported(true)), http(1)), None);
        assert_eq!(
            inspect(&mut stopped, 1, listing(exported(true)), http(1)),
            Some(Write::Remove(exported(true)))
        );
    }

    #[test]
    fn http_provider_is_replaced_only_after_its_heartbeats_stop() {
        let mut slot = slot(Presence::Registered(real(true)), Listed::default());
        assert_eq!(inspect(&mut slot, 0, Listed::default(), http(1)), None);
        for (second, updated) in [(5, 2), (10, 3), (17, 3)] {
            assert_eq!(inspect(&mut slot, second, listing(real(true)), http(updated)), None);
        }
        assert_eq!(inspect(&mut slot, 18, listing(real(true)), http(3)), Some(Write::Export(exported(true))));
    }

    #[test]
    fn unhealthy_export_gets_no_heartbeat_and_is_released_to_a_provider_that_sends_one() {
        let mut slot = slot(Presence::Registered(real(false)), Listed::default());
        assert_eq!(inspect(&mut slot, 0, Listed::default(), NOBODY), Some(Write::Export(exported(false))));
        assert_eq!(inspect(&mut slot, 30, listing(exported(false)), http(1)), None);
        assert_eq!(
            inspect(&mut slot, 31, listing(exported(false)), http(1)),
            Some(Write::Export(exported(false)))
        );
        slot.set_listed(listing(exported(true)), Millis(35_000));
        assert_eq!(inspect(&mut slot, 35, listing(exported(true)), http(2)), None);
        assert_eq!(
            inspect(&mut slot, 36, listing(exported(true)), http(2)),
            Some(Write::Release(real(true)))
        );
    }
}
