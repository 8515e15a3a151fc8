//! Applies committed rows: switches, service metadata, persistent instances and overlays.

use super::checks::Subject;
use super::registry::{OptionalDeadline, Publication};
use super::{Effect, Naming, Timer};
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::model::instance::{Instance, Overlay};
use crate::model::switches::Switches;
use crate::persist::{Row, RowChange, RowKey};
use std::sync::Arc;

impl Naming {
    /// Sets the switches on this node only (`debug=true`).
    pub fn override_switches(&mut self, now: Millis, switches: Switches) {
        if switches.push_enabled && !self.switches.push_enabled {
            self.repush(now, |_| true);
        }
        self.switches = Arc::new(switches);
        self.checks.set_switches(now, &mut self.registry, self.switches.clone());
        self.effects.push(Effect::Switches(self.switches.clone()));
    }

    /// Returns the effective switches.
    pub fn switches(&self) -> &Arc<Switches> {
        &self.switches
    }

    /// Applies a committed change.
    pub fn apply_committed(&mut self, now: Millis, change: RowChange) {
        match (change.key, change.row) {
            (RowKey::Switches, Some(Row::Switches(switches))) => self.override_switches(now, *switches),
            (RowKey::Switches, _) => self.override_switches(now, Switches::default()),
            (RowKey::Service(service), Some(Row::Service(metadata))) => {
                self.registry.service(now, &service, metadata.ephemeral);
                let previous = self.registry.metadata.insert(service.clone(), Arc::new(metadata));
                self.orphans.remove(&RowKey::Service(service.clone()));
                self.checks.follow_metadata(now, &mut self.registry, &service, previous.as_deref());
                self.mark_changed(&service);
            }
            (RowKey::Service(service), _) => self.metadata_removed(now, &service),
            (RowKey::Instance(service, address), Some(Row::Instance(instance))) => {
                self.put_persistent(now, &service, &address, instance);
            }
            (RowKey::Instance(service, address), _) => {
                let client = persistent_client(&address);
                self.deregister(now, &client, &service);
                self.drop_empty_client(&client);
            }
            (RowKey::Overlay(service, id), row) => self.put_overlay(now, &service, id, row),
            (RowKey::Plugin(kind, name), Some(Row::Plugin(desired))) => {
                self.effects.push(Effect::Plugin(kind, name, desired));
            }
            (RowKey::CheckBinding(id), row) => {
                let row = if let Some(Row::CheckBinding(row)) = row { Some(*row) } else { None };
                self.checks.replace_binding(now, &mut self.registry, &id, row);
            }
            (RowKey::Primary(service), row) => {
                let record = if let Some(Row::Primary(record)) = row { Some(*record) } else { None };
                self.checks.follow_primary(now, self.registry.view(&service), record);
                self.mark_changed(&service);
            }
            (RowKey::Evacuation(id), row) => {
                self.replace_evacuation(
                    id,
                    if let Some(Row::Evacuation(row)) = row { Some(*row) } else { None },
                );
            }
            (RowKey::HostDrain(id), row) => {
                let row = if let Some(Row::HostDrain(row)) = row { Some(*row) } else { None };
                self.replace_host_drain(&id, row);
            }
            (RowKey::Labels, Some(Row::Labels(labels))) => self.effects.push(Effect::Labels(labels)),
            // The rows of plugins and labels are never removed, and the others do not concern naming.
            _ => {}
        }
    }

    fn put_persistent(&mut self, now: Millis, service: &ServiceKey, address: &str, instance: Instance) {
        let service = &self.registry.intern(service);
        let client = persistent_client(address);
        let check = self.local_record(now, (&client, service), &instance, false);
        let instance = Arc::new(Instance { check, ..instance });
        let previous = self.registry.publication(&client, service);
        let moved = previous
            .as_ref()
            .and_then(|p| p.instances.first().filter(|old| old.cluster != instance.cluster).cloned());
        let target = previous.as_ref().and_then(|previous| previous.target);
        let known = previous.and_then(|previous| previous.instances.first());
        if known.is_some_and(|known| known.has_same_values(&instance)) {
            self.registry.set_record(&client, service, 0, instance.check.clone());
            return target.into_iter().for_each(|id| self.checks.follow_registration(now, id, &instance));
        }
        let subject = Subject { service: self.registry.view(service), instance: &instance };
        let target = Some(self.checks.ensure_target(now, &client, subject, target));
        let publication = Publication { target, ..Publication::new(now, vec![instance]) };
        self.registry.publish(now, &client, service, false, publication);
        if let Some(instance) = &moved {
            self.checks.end_facts_of(Subject { service: self.registry.view(service), instance });
        }
        self.mark_changed(service);
    }

    fn put_overlay(&mut self, now: Millis, service: &ServiceKey, id: String, row: Option<Row>) {
        self.orphans.remove(&RowKey::Overlay(service.clone(), id.clone()));
        let overlay = if let Some(Row::Overlay(overlay)) = row { Some(overlay) } else { None };
        let key = (service.clone(), id.clone());
        // A verdict may overtake the write of inherited values, and must not end their removal either.
        let listed = self.with_inherited(&key, overlay.clone());
        self.follow_overrides(&key, listed.as_ref());
        self.follow_inherited(&key, overlay);
        let overlay = listed;
        self.drains.follow_mark(service, &id, overlay.as_ref().and_then(|overlay| overlay.drain));
        self.checks.follow_overlay(now, self.registry.view(service), &id, overlay.as_ref());
        self.registry.note_overlay_change(service, &id);
        match overlay {
            Some(overlay) => {
                self.rearm_heartbeat_timer(&overlay, service, &id);
                self.registry.overlays.entry(service.clone()).or_default().insert(id, overlay);
            }
            None => {
                if let Some(all) = self.registry.overlays.get_mut(service) {
                    all.remove(&id);
                    if all.is_empty() {
                        self.registry.overlays.remove(service);
                    }
                }
            }
        }
        // After a restart, a service may be listed with last-known instances alone.
        if self.registry.exists_here(service) {
            self.mark_changed(service);
        }
        if !self.registry.services.contains_key(service) {
            self.find_orphan_overlays(now, service);
        }
    }

    /// Re-arms the heartbeat timer, since an overlay may shorten the timeouts.
    fn rearm_heartbeat_timer(&mut self, overlay: &Overlay, service: &ServiceKey, metadata_id: &str) {
        if overlay.metadata.iter().any(|(key, _)| key.starts_with("preserved.")) {
            let Some((address, _)) = metadata_id.rsplit_once(':') else { return };
            let client = ClientId::Address { address: address.into(), ephemeral: true };
            if let Some(publication) = self.registry.publication(&client, service) {
                let at = publication.beat.at();
                publication.beat_due = OptionalDeadline::at(at);
                self.wheel.insert(at, Timer::Heartbeat(client, service.clone()));
            }
        }
    }

    fn metadata_removed(&mut self, now: Millis, service: &ServiceKey) {
        let previous = self.registry.metadata.remove(service);
        self.orphans.remove(&RowKey::Service(service.clone()));
        self.checks.follow_metadata(now, &mut self.registry, service, previous.as_deref());
        match self.registry.services.get(service) {
            Some(entry) if entry.publications.is_empty() => self.drop_service(service),
            Some(_) => self.mark_changed(service),
            None if self.registry.site_instances.contains_key(service) => self.mark_changed(service),
            None => {}
        }
    }
}

fn persistent_client(address: &str) -> ClientId {
    ClientId::Address { address: address.into(), ephemeral: false }
}
