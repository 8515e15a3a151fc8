//! Heartbeat timeouts, idle clients, and cleanup of empty services and orphaned metadata.

use crate::base::hash::HashSet;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::cluster::PublicationKey;
use crate::model::instance::{
    BEAT_TIMEOUT, DELETE_TIMEOUT, Instance, KEY_BEAT_TIMEOUT, KEY_DELETE_TIMEOUT, timing,
};
use crate::naming::distro::WriteOrigin;
use crate::naming::registry::{ClientEntry, HeartbeatState, OptionalDeadline};
use crate::naming::{MAX_STEP_ITEMS, Naming, Timer};
use crate::persist::RowKey;
use std::collections::BTreeMap;

/// Idle time after which a client without publications is removed. Source: Nacos
/// `EphemeralIpPortClientManager` (the delete timeout).
const SUBSCRIBER_IDLE_TIMEOUT: Millis = DELETE_TIMEOUT;
/// Idle time after which any HTTP client is removed. Source: Nacos `nacos.naming.client.expired.time`.
const PUBLISHER_IDLE_TIMEOUT: Millis = Millis::from_secs(180);
/// Interval of the scan for expired metadata. Source: Nacos `nacos.naming.clean.expired-metadata.interval`.
const SWEEP_INTERVAL: Millis = Millis::from_secs(5);
/// The first scan for empty services runs this fraction of an interval after the first service appears
/// (Nacos: 30 of 60 s).
const FIRST_CLEAN_DIVISOR: u64 = 2;

/// Returns the silences at which other members are queried about a client that times out after `limit`. The
/// first leaves time for a slow response, the second catches a late heartbeat.
fn inquiry_points(limit: Millis) -> [Millis; 2] {
    let limit = limit.min(PUBLISHER_IDLE_TIMEOUT).0;
    [Millis(limit - limit / 3), Millis(limit - limit / 10)]
}

impl Naming {
    /// Records activity of an HTTP client, and starts its idle timer if it is new.
    pub(in crate::naming) fn touch_client(&mut self, now: Millis, id: &ClientId) {
        let (client, new) = self.registry.client(now, id);
        client.touch(now);
        self.arm_idle_if_new(now, id, new);
    }

    /// Creates the client with its idle timer, if it is new.
    pub(in crate::naming) fn arm_idle(&mut self, now: Millis, id: &ClientId) {
        let (_, new) = self.registry.client(now, id);
        self.arm_idle_if_new(now, id, new);
    }

    fn arm_idle_if_new(&mut self, now: Millis, id: &ClientId, new: bool) {
        if new && matches!(id, ClientId::Address { ephemeral: true, .. }) {
            self.schedule_idle_check(now + SUBSCRIBER_IDLE_TIMEOUT, id);
        }
    }

    /// Sets the client's idle timer. This invalidates the previous one, so that a client that reconnects does
    /// not accumulate timers.
    pub(in crate::naming) fn schedule_idle_check(&mut self, due: Millis, id: &ClientId) {
        if let Some(client) = self.registry.clients.get_mut(id) {
            client.idle_due = OptionalDeadline::at(due);
            self.wheel.insert(due, Timer::Idle(id.clone()));
        }
    }

    /// Starts a publication's heartbeat timer, or advances it if the timeouts became shorter.
    pub(in crate::naming) fn expect_beat(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        let heartbeat_state =
            self.registry.publication(client, service).and_then(|publication| publication.heartbeat_state());
        self.expect_beat_with(now, client, service, heartbeat_state);
    }

    /// Like [`Naming::expect_beat`], for a caller that has already looked up the publication.
    pub(in crate::naming) fn expect_beat_with(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        heartbeat_state: Option<HeartbeatState>,
    ) {
        if !matches!(client, ClientId::Address { ephemeral: true, .. }) || !self.owns(client) {
            return;
        }
        let Some(HeartbeatState { instance, last, armed }) = heartbeat_state else { return };
        let mut due = self.beat_deadline(now, last, service, &instance);
        // A new owner has not queried the other members yet, however long the client seems to have been
        // silent.
        if self.has_peers()
            && let Some(limit) = self.next_limit(&instance, self.silence_limits(service, &instance))
        {
            due = due.min(last + inquiry_points(limit)[1]);
        }
        if armed.time().is_none_or(|armed| armed > due || armed < now) {
            self.arm_beat(due, client, service);
        }
    }

    /// Returns the unhealthy and removal timeouts: from the overlay, else the instance's metadata, else the
    /// defaults (N099).
    pub(in crate::naming) fn silence_limits(
        &self,
        service: &ServiceKey,
        instance: &Instance,
    ) -> (Millis, Millis) {
        let overlay = self.registry.overlays.get(service).and_then(|all| all.get(&instance.metadata_id()));
        let pick = |key, default| {
            let from_overlay = overlay.and_then(|o| timing(&o.metadata, key));
            from_overlay.or_else(|| timing(&instance.metadata, key)).unwrap_or(default)
        };
        (pick(KEY_BEAT_TIMEOUT, BEAT_TIMEOUT), pick(KEY_DELETE_TIMEOUT, DELETE_TIMEOUT))
    }

    /// Returns the next deadline of an instance that stays silent.
    fn beat_deadline(&self, now: Millis, last: Millis, service: &ServiceKey, instance: &Instance) -> Millis {
        let limits = self.silence_limits(service, instance);
        // No timeout is pending. Check again later, since the instance may become healthy.
        let Some(limit) = self.next_limit(instance, limits) else { return (now + limits.0).max(last) };
        let mut inquiries = inquiry_points(limit).into_iter().map(|silence| last + silence);
        inquiries.find(|at| *at > now && self.has_peers()).unwrap_or(last + limit + Millis(1))
    }

    /// Returns the silence after which `instance` next becomes unhealthy or is removed.
    fn next_limit(&self, instance: &Instance, (unhealthy, removed): (Millis, Millis)) -> Option<Millis> {
        let limits = [(instance.healthy, unhealthy), (self.options.expire_instance, removed)];
        limits.into_iter().filter(|(applies, _)| *applies).map(|(_, limit)| limit).min()
    }

    /// Handles a publication's heartbeat timer. A timer that was replaced by an earlier one does nothing.
    pub(in crate::naming) fn beat_due(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        let Some(publication) = self.registry.publication(client, service) else { return };
        let Some(due) = publication.beat_due.time().filter(|due| *due <= now) else { return };
        publication.beat_due = OptionalDeadline::default();
        if !self.owns(client) {
            return; // Re-armed when this node becomes the owner.
        }
        let Some(publication) = self.registry.publication(client, service) else { return };
        let Some(instance) = publication.instances.first().cloned() else { return };
        let last = publication.beat.at();
        let is_exclusive = publication.beat.is_exclusive();
        if !is_exclusive && self.keeps_clients_of_others(now) {
            self.assume_heartbeat(now, client, service);
            return self.wait_for_beat(now, client, service);
        }
        let silent = now.since(last);
        let (unhealthy, removed) = self.silence_limits(service, &instance);
        if self.has_peers()
            && let Some(limit) = self.next_limit(&instance, (unhealthy, removed))
            && let [first, second] = inquiry_points(limit)
            && silent >= first
            && due <= last + limit
        {
            self.inquire(PublicationKey::new(client, service), silent);
            // Give the members time to respond even if this timer fired late.
            let response_deadline = now + (limit.min(PUBLISHER_IDLE_TIMEOUT) - second).max(Millis(1));
            let next = self.beat_deadline(now, last, service, &instance).max(response_deadline);
            return self.arm_beat(next, client, service);
        }
        if self.switches.health_check_enabled {
            if silent > removed && self.options.expire_instance {
                tracing::info!(
                    %service,
                    %client,
                    silent_ms = silent.0,
                    "instance removed: heartbeat timed out"
                );
                self.unpublish(now, client, service, true);
                self.record_write(now, client, service, WriteOrigin::Node);
                self.drop_empty_client(client);
                return;
            }
            if silent > unhealthy && instance.healthy {
                tracing::info!(
                    %service,
                    %client,
                    silent_ms = silent.0,
                    "instance unhealthy: heartbeat timed out"
                );
                self.registry.set_health(client, service, false);
                self.mark_changed(service);
                self.record_write(now, client, service, WriteOrigin::Node);
            }
        }
        self.wait_for_beat(now, client, service);
    }

    fn wait_for_beat(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        let Some(publication) = self.registry.publication(client, service) else { return };
        let Some(instance) = publication.instances.first().cloned() else { return };
        let last = publication.beat.at();
        let mut due = self.beat_deadline(now, last, service, &instance);
        if due <= now {
            due = now + SWEEP_INTERVAL; // Health checks are disabled; retry at Nacos's interval.
        }
        self.arm_beat(due, client, service);
    }

    fn arm_beat(&mut self, due: Millis, client: &ClientId, service: &ServiceKey) {
        if let Some(publication) = self.registry.publication(client, service) {
            publication.beat_due = OptionalDeadline::at(due);
        }
        self.wheel.insert(due, Timer::Heartbeat(client.clone(), service.clone()));
    }

    /// Handles the idle timer of an HTTP client or a retained connection, and removes the client if it
    /// has timed out.
    pub(in crate::naming) fn idle_due(&mut self, now: Millis, id: &ClientId) {
        let is_due = |client: &&ClientEntry| client.idle_due.time().is_some_and(|due| due <= now);
        let Some(client) = self.registry.clients.get(id).filter(is_due) else {
            return;
        };
        if matches!(id, ClientId::Connection(_)) {
            return self.reconnect_grace_due(now, id, client.last_contact.at());
        }
        let silent = now.since(client.last_contact.at());
        let last_seen = client.last_contact.at();
        let publishes = !client.services.is_empty();
        let limit = if publishes { PUBLISHER_IDLE_TIMEOUT } else { SUBSCRIBER_IDLE_TIMEOUT };
        if publishes && (!self.owns(id) || self.keeps_clients_of_others(now)) {
            self.schedule_idle_check(now + limit, id);
        } else if silent >= limit {
            self.disconnect(now, id);
        } else {
            self.schedule_idle_check(last_seen + limit, id);
        }
    }

    /// Removes a client that has no publications or subscriptions.
    pub(in crate::naming) fn drop_empty_client(&mut self, id: &ClientId) {
        if self.registry.clients.get(id).is_some_and(ClientEntry::is_unused) {
            self.registry.remove_client(id);
        }
    }

    /// Removes empty services and orphaned metadata when due.
    pub(in crate::naming) fn housekeeping(&mut self, now: Millis) {
        let interval = self.options.empty_service_interval;
        let first = Millis(interval.0 / FIRST_CLEAN_DIVISOR);
        if now >= *self.clean_at.get_or_insert(now + first) {
            self.clean_at = Some(now + interval);
            self.to_clean = self.registry.empty.keys().cloned().collect();
            self.clean_empty(now);
        } else if !self.to_clean.is_empty() {
            self.clean_empty(now);
        }
        let sweep = Millis(SWEEP_INTERVAL.0.min(self.options.metadata_expiry.0.max(1)));
        if now >= *self.sweep_at.get_or_insert(now + sweep) {
            self.sweep_at = Some(now + sweep);
            self.sweep_orphans(now);
            self.checks.retry_leftovers();
        }
    }

    fn clean_empty(&mut self, now: Millis) {
        let expiry = self.options.empty_service_expiry;
        let mut batch = self.to_clean.split_off(self.to_clean.len().saturating_sub(MAX_STEP_ITEMS));
        batch.retain(|key| {
            self.registry.empty.get(key).is_some_and(|since| now.since(*since) >= expiry)
                && !self.registry.last_known.imported.contains_service(key)
                && !self.registry.metadata.get(key).is_some_and(|stored| stored.is_kept())
        });
        for service in batch {
            self.drop_service(&service);
            if self.registry.metadata.contains_key(&service) {
                self.orphans.insert(RowKey::Service(service.clone()), now);
            }
            self.find_orphan_overlays(now, &service);
        }
        if self.to_clean.is_empty() {
            self.to_clean.shrink_to_fit();
            self.registry.shrink_to_fit();
        }
    }

    /// Updates which of a service's overlays have no instance.
    pub(in crate::naming) fn find_orphan_overlays(&mut self, now: Millis, service: &ServiceKey) {
        let Some(overlays) = self.registry.overlays.get(service) else { return };
        let snapshot = self.registry.services.get(service).and_then(|s| s.snapshot.as_ref());
        let instances = snapshot.into_iter().flat_map(|snapshot| &snapshot.instances);
        let present: HashSet<String> = instances.map(|i| i.metadata_id()).collect();
        let all = overlays.keys().map(|id| (id.clone(), present.contains(id))).collect();
        self.track_orphan_overlays(now, service, all);
    }

    /// Updates the orphan state of these overlays; the value says whether the instance exists.
    pub(in crate::naming) fn track_orphan_overlays(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        overlays: BTreeMap<String, bool>,
    ) {
        for (id, is_present) in overlays {
            let row = RowKey::Overlay(service.clone(), id);
            if is_present {
                self.orphans.remove(&row);
            } else {
                self.orphans.entry(row).or_insert(now);
            }
        }
    }

    /// Reviews the orphans, and has the expired ones removed.
    fn sweep_orphans(&mut self, now: Millis) {
        let services = &self.registry.services;
        self.orphans
            .retain(|row, _| !matches!(row, RowKey::Service(service) if services.contains_key(service)));
        if !self.is_loaded() || !self.fitness.is_fresh() {
            // Their instances may not have arrived yet, or be with members that this one cannot hear.
            return self.orphans.values_mut().for_each(|since| *since = now);
        }
        let is_starting = self.is_in_restart_hold(now);
        for (row, since) in &mut self.orphans {
            // A service with only last-known instances has no stored snapshot to find them in.
            if let RowKey::Overlay(service, _) = row
                && !services.contains_key(service)
                && self.registry.last_known.contains_service(service)
            {
                *since = now;
                continue;
            }
            // Facts outlive their instance after a lost write.
            // While the node starts, it may only be missing here.
            if !is_starting && let RowKey::Overlay(service, id) = row {
                self.checks.end_facts(self.registry.view(service), id);
            }
        }
        self.review_expired_orphans(now);
    }
}
