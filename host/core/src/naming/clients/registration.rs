//! Registration and deregistration of instances, and the connections of their clients.

use crate::base::hash::HashSet;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::targets::TargetDenied;
use crate::base::time::Millis;
use crate::model::instance::{Cause, Instance, KEY_ID_GENERATOR};
use crate::naming::checks::Subject;
use crate::naming::distro::WriteOrigin;
use crate::naming::drains::DrainPhase;
use crate::naming::registry::Publication;
use crate::naming::registry::published::have_same_values;
use crate::naming::registry::quota::QuotaResource;
use crate::naming::{Effect, Naming, QuotaExceeded};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Why a registration was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegisterError {
    /// An ephemeral instance for a persistent service.
    #[error("Current service {0} is persistent service, can't register ephemeral instance.")]
    ServiceIsPersistent(String),
    /// A persistent instance for an ephemeral service.
    #[error("Current service {0} is ephemeral service, can't register persistent instance.")]
    ServiceIsEphemeral(String),
    /// `preserved.instance.id.generator` names an unknown generator.
    #[error("unknown instance id generator '{0}'; use simple or snowflake")]
    UnknownIdGenerator(String),
    /// A persistent instance whose address this node may not probe.
    #[error(transparent)]
    TargetDenied(#[from] TargetDenied),
    /// The request would exceed a limit.
    #[error(transparent)]
    Quota(#[from] QuotaExceeded),
}

/// Returns whether `instance` has no id, and selects the generator `snowflake`.
fn needs_snowflake(instance: &Instance) -> Result<bool, RegisterError> {
    if instance.id.is_some() {
        return Ok(false);
    }
    match instance.metadata.get(KEY_ID_GENERATOR).unwrap_or("simple") {
        "simple" => Ok(false),
        "snowflake" => Ok(true),
        other => Err(RegisterError::UnknownIdGenerator(other.to_owned())),
    }
}

impl Naming {
    /// Registers the ephemeral `instance` for `client`, or renews it if nothing changed.
    ///
    /// # Errors
    /// Returns a [`RegisterError`] without changing anything.
    pub fn register(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        instance: Instance,
    ) -> Result<(), RegisterError> {
        self.batch_register(now, client, service, vec![instance])
    }

    /// Replaces the ephemeral instances of `client` in `service`.
    ///
    /// # Errors
    /// Returns a [`RegisterError`] without changing anything.
    pub fn batch_register(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        instances: Vec<Instance>,
    ) -> Result<(), RegisterError> {
        self.register_from(now, None, client, service, instances)
    }

    /// Registers like [`Naming::batch_register`], within the quotas of the `address` that the request came
    /// from.
    ///
    /// # Errors
    /// Returns a [`RegisterError`] without changing anything.
    pub fn register_from(
        &mut self,
        now: Millis,
        address: Option<&str>,
        client: &ClientId,
        service: &ServiceKey,
        instances: Vec<Instance>,
    ) -> Result<(), RegisterError> {
        let service = &self.registry.intern(service);
        self.admit(service, true)?;
        let previous = self.registry.publication(client, service).cloned();
        if previous.is_none() {
            self.check_service_quota(service)?;
        }
        let additional =
            instances.len().max(1).saturating_sub(previous.as_ref().map_or(0, Publication::weight));
        let usage = self.check_client_quota(address, client, QuotaResource::Instances, additional)?;
        let current = previous.as_ref().map_or(&[][..], |previous| &previous.instances);
        let with_ids = self.prepare_ephemeral(now, (client, service), instances, current)?;
        self.touch_client(now, client);
        let heartbeat_state = if have_same_values(&with_ids, current) {
            if with_ids != current {
                for (position, instance) in with_ids.iter().enumerate() {
                    self.registry.set_record(client, service, position, instance.check.clone());
                }
                self.checks.sync_target(now, &mut self.registry, client, service);
            }
            self.registry.publication(client, service).and_then(|unchanged| {
                unchanged.touch(now, Millis(self.switches.client_beat_interval));
                unchanged.heartbeat_state()
            })
        } else {
            if previous.is_none() {
                self.record_return(now, service, &with_ids);
                self.begin_settling(now, client, service, &with_ids);
            }
            self.inherit_overrides(service, &with_ids, true);
            let (beat_due, target) =
                previous.as_ref().map(|previous| (previous.beat_due, previous.target)).unwrap_or_default();
            let publication = Publication { beat_due, target, usage, ..Publication::new(now, with_ids) };
            let heartbeat_state = self.registry.publish(now, client, service, true, publication);
            self.checks.sync_target(now, &mut self.registry, client, service);
            // An SDK deregisters part of a batch by registering the rest.
            self.end_overrides(service, current, u64::MAX);
            self.mark_changed(service);
            heartbeat_state
        };
        // Record the write even if nothing changed: a deregistration from another member may be in flight.
        self.record_write(now, client, service, WriteOrigin::Client);
        self.expect_beat_with(now, client, service, heartbeat_state);
        Ok(())
    }

    /// Gives `instances`, which replace the client's `current` ones, their ids and check records.
    fn prepare_ephemeral(
        &mut self,
        now: Millis,
        (client, service): (&ClientId, &ServiceKey),
        instances: Vec<Instance>,
        current: &[Arc<Instance>],
    ) -> Result<Vec<Arc<Instance>>, RegisterError> {
        let with_id = current.iter().rev().filter(|known| known.id.is_some());
        let ids: BTreeMap<_, _> = with_id.map(|known| ((known.ip.as_str(), known.port), known)).collect();
        let is_same_process = match (current, &instances[..]) {
            _ if matches!(client, ClientId::Connection(_)) => true,
            ([known], [new]) => self.repeats.note(now, (client, service), known, new),
            _ => false,
        };
        let checked = current.iter().filter(|known| is_same_process && !known.check.is_empty());
        let records: BTreeMap<_, _> = checked.map(|known| (known.sort_key(), &known.check)).collect();
        let is_batch = instances.len() > 1;
        let mut prepared = Vec::with_capacity(instances.len());
        for mut instance in instances {
            instance.ephemeral = true;
            instance.check = match records.get(&instance.sort_key()).map(|known| known.stored()) {
                Some(check) => self.local_record(
                    now,
                    (client, service),
                    &Instance { check, ..instance.clone() },
                    is_batch,
                ),
                None => self.first_record(now, service, &instance, is_batch),
            };
            let existing = ids.get(&(instance.ip.as_str(), instance.port)).map(|known| Arc::clone(known));
            prepared.push(Arc::new(self.with_id(now, service, instance, existing.as_ref())?));
        }
        Ok(prepared)
    }

    /// Removes the instances of `client` from `service`, if any.
    pub fn deregister(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        let (ip, port) = client.ip_and_port();
        let port = port.parse().ok().filter(|_| matches!(client, ClientId::Address { ephemeral: true, .. }));
        self.deregister_at(now, client, service, port.map(|port| (ip, port)));
    }

    /// Deregisters like [`Naming::deregister`], and removes what is left at `address` from before a restart
    /// or a failover: the client may have registered it over a connection that no longer exists.
    pub fn deregister_at(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        address: Option<(&str, u16)>,
    ) {
        let previous = self.unpublish(now, client, service, false);
        if previous.is_some() {
            self.touch_client(now, client);
        }
        if let Some((ip, port)) = address {
            self.remove_last_known(now, service, ip, port);
        }
        // Record the write even if there was nothing: a registration from another member may be in flight.
        self.record_write(now, client, service, WriteOrigin::Client);
        if client.is_ephemeral() {
            let published = previous.iter().flat_map(|previous| previous.instances.iter());
            let addresses: HashSet<_> =
                published.map(|instance| (&*instance.ip, instance.port)).chain(address).collect();
            self.end_retention_at(now, client, service, &addresses);
            if let Some(previous) = &previous {
                self.end_overrides(service, &previous.instances, u64::MAX);
            }
        }
    }

    /// Removes a publication and its check. One that `is_lost` has ended without a deregistration.
    pub(in crate::naming) fn unpublish(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        is_lost: bool,
    ) -> Option<Publication> {
        let previous = self.registry.unpublish(now, client, service)?;
        self.checks.remove_target(self.registry.view(service), client, &previous);
        self.repeats.end(client, service);
        for instance in previous.instances.iter() {
            self.record_removal(now, service, &instance.ip, instance.port);
        }
        let is_connection = matches!(client, ClientId::Connection(_));
        if is_connection && !self.is_remote_or_ended(client) {
            self.drains.note_removal(service, &previous.instances, DrainPhase::Closed);
        }
        if is_lost {
            let cause = if is_connection { Cause::Connection } else { Cause::Heartbeat };
            self.effects.push(Effect::Lost(service.clone(), previous.instances.to_vec(), cause));
            if is_connection {
                self.keep_departed(now, service, &previous.instances);
            }
        }
        self.mark_changed(service);
        Some(previous)
    }

    /// Returns the connections that publish an instance at `ip:port`, including those that have ended.
    pub fn connections_at(&self, service: &ServiceKey, ip: &str, port: u16) -> Vec<ClientId> {
        let entry = self.registry.services.get(service).filter(|entry| entry.may_list(ip, port));
        let publications = entry.into_iter().flat_map(|entry| entry.publications.iter());
        let found = publications.filter(|(client, publication)| {
            matches!(client, ClientId::Connection(_))
                && publication.instances.iter().any(|instance| instance.ip == ip && instance.port == port)
        });
        found.map(|(client, _)| client.clone()).collect()
    }

    /// Adds the client of a new connection.
    pub fn connect(&mut self, now: Millis, client: &ClientId) {
        self.touch_client(now, client);
    }

    /// Removes a client with its publications and subscriptions.
    pub fn disconnect(&mut self, now: Millis, id: &ClientId) {
        let origin =
            if matches!(id, ClientId::Connection(_)) { WriteOrigin::Disconnect } else { WriteOrigin::Node };
        let Some(client) = self.registry.clients.get(id) else { return };
        let services: Vec<ServiceKey> = client.services.iter().cloned().collect();
        let subscriptions: Vec<ServiceKey> =
            client.subscriptions().map(|subscription| subscription.service.clone()).collect();
        for service in services {
            if self.unpublish(now, id, &service, true).is_some() {
                self.record_write(now, id, &service, origin);
            }
        }
        for service in subscriptions {
            self.unsubscribe(id, &service);
        }
        self.registry.remove_client(id);
    }

    /// Checks that `service` accepts ephemeral or persistent instances.
    ///
    /// # Errors
    /// Returns a [`RegisterError`] if it holds the other kind.
    pub fn admit(&self, service: &ServiceKey, ephemeral: bool) -> Result<(), RegisterError> {
        match self.registry.services.get(service) {
            Some(entry) if entry.ephemeral && !ephemeral => {
                Err(RegisterError::ServiceIsEphemeral(service.grouped()))
            }
            Some(entry) if !entry.ephemeral && ephemeral => {
                Err(RegisterError::ServiceIsPersistent(service.grouped()))
            }
            _ => Ok(()),
        }
    }

    /// Checks that a persistent `instance` can be registered after `pending` others in its namespace.
    /// `is_probed` describes the check that its cluster will have by then, if that is not the current one.
    ///
    /// # Errors
    /// Returns a [`RegisterError`] if it would be rejected.
    pub fn admit_persistent(
        &self,
        service: &ServiceKey,
        instance: &Instance,
        is_probed: Option<bool>,
        pending: isize,
    ) -> Result<(), RegisterError> {
        self.admit(service, false)?;
        if is_probed.unwrap_or_else(|| !self.health_is_manual(service, &instance.cluster)) {
            self.options.targets.check_host(&instance.ip)?;
        }
        let client = ClientId::address(&instance.ip, instance.port, false);
        if self.registry.find(&client, service).and_then(|known| known.instances.first()).is_none() {
            self.check_persistent_quota(service, pending)?;
        }
        needs_snowflake(instance).map(drop)
    }

    /// Validates a persistent `instance` and assigns its id, so that it can be proposed.
    ///
    /// # Errors
    /// Returns a [`RegisterError`] if it is rejected.
    pub fn prepare_persistent(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instance: Instance,
    ) -> Result<Instance, RegisterError> {
        self.admit_persistent(service, &instance, None, 0)?;
        let client = ClientId::address(&instance.ip, instance.port, false);
        let known = self.registry.publication(&client, service).and_then(|p| p.instances.first().cloned());
        let subject = Subject { service: self.registry.view(service), instance: &instance };
        if known.as_ref().is_none_or(|known| known.cluster != instance.cluster) {
            self.checks.end_facts(subject.service, &instance.metadata_id());
        }
        // Only its check revives an instance that has one. Clients register as healthy unless told otherwise.
        let stays_unhealthy =
            known.as_ref().is_some_and(|known| !known.healthy) && self.checks.selector().is_probed(subject);
        // Registering a replica again does not make it the primary.
        let healthy = instance.healthy && !stays_unhealthy && !self.checks.roles().has_rejected_role(subject);
        let instance = Instance { ephemeral: false, healthy, ..instance };
        let repeated =
            known.as_ref().filter(|known| self.repeats.note(now, (&client, service), known, &instance));
        let check = match repeated {
            Some(known) => known.check.stored(),
            None => self.first_record(now, service, &instance, false).stored(),
        };
        self.with_id(now, service, Instance { check, ..instance }, known.as_ref())
    }

    /// Assigns the id that the instance's metadata selects. An unchanged generator keeps the existing id.
    fn with_id(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instance: Instance,
        known: Option<&Arc<Instance>>,
    ) -> Result<Instance, RegisterError> {
        if !needs_snowflake(&instance)? {
            return Ok(instance);
        }
        let suffix = format!("#{}#{}", instance.cluster, service.grouped());
        let existing = known.and_then(|k| k.id.clone()).filter(|id| id.ends_with(&suffix));
        let id = existing.unwrap_or_else(|| format!("{}{suffix}", self.snowflake(now)).into());
        Ok(Instance { id: Some(id), ..instance })
    }

    /// Returns an id that is unique on this node: 41 bits of milliseconds and a 22-bit counter.
    fn snowflake(&mut self, now: Millis) -> u64 {
        self.revision += 1;
        ((now.0 & ((1 << 41) - 1)) << 22) | (self.revision & ((1 << 22) - 1))
    }
}
