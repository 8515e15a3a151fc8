//! The naming state of one node: registrations, subscriptions, health checks and pushes.
//!
//! [`Naming`] is a state machine without I/O. Every public method is one step. The caller then executes
//! [`Naming::take_effects`] before it responds, so a client reads its own write.

mod admission;
mod causes;
mod census;
mod check_rules;
mod checks;
mod distro;
mod draft;
mod effect;
mod expire;
mod fact_mask;
mod facts;
mod facts_state;
mod history;
mod hold;
mod host_queue;
mod instances;
mod last_known;
mod outdated_facts;
mod overrides;
mod parked;
mod probe;
mod published;
mod push;
mod quota;
mod registry;
mod roles;
mod seeds;
mod service_set;
mod snapshot;
mod summary;
#[cfg(test)]
mod tests;
mod view;
mod warnings;

pub use causes::{CauseKind, InstanceCause};
pub use census::ClientUsage;
pub use distro::{CLIENT_EXPIRY, DistroCounters, LOAD_TIMEOUT, RECONNECT_GRACE, VERIFY_INTERVAL};
pub use effect::{Effect, ProbeJob, ProbedTargets, Subscription, TargetId};
pub use facts::{FactSamples, FactSeries, MAX_FACT_SAMPLES};
pub use facts_state::FactValue;
pub use history::{MAX_STREAKS, VerdictHistory, VerdictStreak};
pub use instances::{InstanceDiff, InstanceList, Iter};
pub use overrides::{OverriddenInstance, OverrideField};
pub use probe::{ProbeLimits, ProbeReport, ProbeState};
pub use push::{PUSH_DELAY, PUSH_RETRY_DELAY};
pub use quota::{QuotaExceeded, Quotas};
pub use seeds::{SeedError, SeedLifetime, Seeded};
pub use snapshot::{
    ExclusionStep, InstanceQuery, Protection, QueryResult, QueryTrace, ServiceSnapshot, ThresholdCheck,
};
pub use summary::{HealthSummary, ServiceStatus};
pub use view::{HealthExplanation, NamingCounters, PublisherView};

use crate::audit::ResourceChange;
use crate::facts::{FactSelection, KEY_REJECTED_ROLE};
use crate::health::{CheckProfile, CheckRules};
use crate::ids::{ClientId, ServiceKey, ServiceMap};
use crate::instance::{Instance, KEY_ID_GENERATOR, KEY_WARNING, Metadata, Overlay};
use crate::persist::{Command, HealthTransition, MetadataEdit, Row, RowChange, RowKey};
use crate::service::{CheckerSettings, ClusterSettings};
use crate::switches::Switches;
use crate::targets::{TargetAllowList, TargetDenied};
use crate::time::Millis;
use crate::wheel::TimerWheel;
use distro::{Distro, WriteOrigin};
use probe::ProbeScheduler;
use push::{PendingPush, PushScheduler};
use quota::QuotaResource;
use registry::{OptionalDeadline, Publication, Registry};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

/// Default time for providers to register again after a start. SDKs reconnect after at most 5 s of silence
/// and redo registrations every 3 s; 1.x clients send a heartbeat every 5 s.
pub const RESTART_HOLD: Millis = Millis::from_secs(60);

/// Settings of the naming state.
#[derive(Clone, Debug)]
pub struct NamingOptions {
    /// Minimum time between two pushes of a service to all subscribers. A single change is not delayed.
    pub push_delay: Millis,
    /// Interval of the scan for empty services. Source: Nacos `nacos.naming.clean.empty-service.interval`.
    pub empty_service_interval: Millis,
    /// How long an empty service is kept. Source: Nacos `…clean.empty-service.expired-time`.
    pub empty_service_expiry: Millis,
    /// How long metadata outlives its service or instance. Source: Nacos
    /// `…clean.expired-metadata.expired-time`.
    pub metadata_expiry: Millis,
    /// Whether instances without heartbeats are removed. Source: Nacos `nacos.naming.expireInstance`.
    pub expire_instance: bool,
    /// Concurrency limits of probes.
    pub probe_limits: ProbeLimits,
    /// Limits on what clients accumulate.
    pub quotas: Quotas,
    /// Parameters of health checks.
    pub rules: CheckRules,
    /// Allow-list of check targets.
    pub targets: TargetAllowList,
    /// Start time of this node.
    pub started: Millis,
    /// How long after the start last-known instances are served and empty lists are held back.
    pub restart_hold: Millis,
    /// How long the instances of a member's connections stay listed after it shuts down or restarts.
    pub reconnect_grace: Millis,
    /// Seed for first delays and jitter.
    pub seed: u64,
}

impl Default for NamingOptions {
    fn default() -> Self {
        Self {
            push_delay: PUSH_DELAY,
            empty_service_interval: Millis::from_secs(60),
            empty_service_expiry: Millis::from_secs(60),
            metadata_expiry: Millis::from_secs(60),
            expire_instance: true,
            probe_limits: ProbeLimits::default(),
            quotas: Quotas::default(),
            rules: CheckRules::default(),
            targets: TargetAllowList::default(),
            started: Millis(0),
            restart_hold: RESTART_HOLD,
            reconnect_grace: RECONNECT_GRACE,
            seed: 1,
        }
    }
}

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

/// Why a service cannot be removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeleteServiceError {
    /// The service does not exist.
    #[error("service {0} not found!")]
    NotFound(String),
    /// The service has instances.
    #[error("Service {0} is not empty, can't be delete. Please unregister instance first")]
    NotEmpty(String),
}

/// A heartbeat of an ephemeral HTTP instance.
#[derive(Clone, Debug)]
pub struct Heartbeat {
    /// IP address of the instance.
    pub ip: String,
    /// Port of the instance.
    pub port: u16,
    /// The instance to register if it is unknown; `None` in a light heartbeat.
    pub instance: Option<Instance>,
}

/// The response to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    /// If `false`, the client must register again.
    pub known: bool,
    /// Time until the next heartbeat.
    pub interval: Millis,
}

#[derive(Debug)]
enum Timer {
    Heartbeat(ClientId, ServiceKey),
    Idle(ClientId),
    Probe(TargetId),
    /// The deadline of a change of facts.
    Commit(TargetId),
}

/// The effective check of a service cluster.
#[derive(Debug)]
struct ResolvedCheck {
    settings: ClusterSettings,
    checker: Arc<CheckerSettings>,
    profile: CheckProfile,
    facts: FactSelection,
    /// All names in `facts`.
    fact_names: Arc<[String]>,
}

/// An instance's `ip:port:cluster`, and the health transition that a check caused, if any.
type CheckFinding = (String, Option<ResourceChange>);

/// The naming state of one node.
#[derive(Debug)]
pub struct Naming {
    options: NamingOptions,
    registry: Registry,
    switches: Arc<Switches>,
    wheel: TimerWheel<Timer>,
    pushes: PushScheduler,
    probes: ProbeScheduler,
    /// Targets without a timer.
    parked_targets: BTreeMap<ServiceKey, BTreeSet<TargetId>>,
    checks: ServiceMap<BTreeMap<String, Arc<ResolvedCheck>>>,
    dirty: BTreeSet<ServiceKey>,
    pending_transitions: Vec<(HealthTransition, ResourceChange)>,
    /// Check results waiting to be proposed as overlays.
    findings: BTreeMap<(ServiceKey, MetadataEdit), Vec<CheckFinding>>,
    /// Facts waiting to be proposed, by `ip:port:cluster`.
    pending_facts: BTreeMap<ServiceKey, BTreeMap<String, Metadata>>,
    /// Since when this node has missed durable writes.
    cut_off_since: Option<Millis>,
    effects: Vec<Effect>,
    /// Overlays and service metadata without an instance or service, and since when.
    orphans: BTreeMap<RowKey, Millis>,
    clean_at: Option<Millis>,
    sweep_at: Option<Millis>,
    revision: u64,
    /// Orders the registrations of a standalone node, which has no versions.
    client_writes: u64,
    random: u64,
    /// Subscribers whose empty list is held back until the restart hold ends.
    held: BTreeMap<ServiceKey, BTreeSet<ClientId>>,
    held_empty_pushes: u64,
    /// `None` on a standalone node.
    distro: Option<Box<Distro>>,
}

impl Default for Naming {
    fn default() -> Self {
        Self::new(NamingOptions::default())
    }
}

impl Naming {
    /// Creates an empty state.
    pub fn new(options: NamingOptions) -> Self {
        Self {
            probes: ProbeScheduler::new(options.probe_limits),
            random: options.seed | 1,
            options,
            registry: Registry::default(),
            switches: Arc::default(),
            wheel: TimerWheel::default(),
            pushes: PushScheduler::default(),
            parked_targets: BTreeMap::new(),
            checks: ServiceMap::default(),
            dirty: BTreeSet::new(),
            pending_transitions: Vec::new(),
            findings: BTreeMap::new(),
            pending_facts: BTreeMap::new(),
            cut_off_since: None,
            effects: Vec::new(),
            orphans: BTreeMap::new(),
            clean_at: None,
            sweep_at: None,
            revision: 0,
            client_writes: 0,
            held: BTreeMap::new(),
            held_empty_pushes: 0,
            distro: None,
        }
    }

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
        let ids = current.iter().rev().filter(|existing_instance| existing_instance.id.is_some());
        let ids: BTreeMap<_, _> = ids
            .map(|existing_instance| {
                ((existing_instance.ip.as_str(), existing_instance.port), existing_instance)
            })
            .collect();
        let mut with_ids = Vec::with_capacity(instances.len());
        for instance in instances {
            let existing = ids
                .get(&(instance.ip.as_str(), instance.port))
                .map(|existing_instance| Arc::clone(existing_instance));
            let instance = Instance { ephemeral: true, ..instance };
            with_ids.push(Arc::new(self.with_id(now, service, instance, existing.as_ref())?));
        }
        self.touch_client(now, client);
        let heartbeat_state = if with_ids == current {
            self.registry.publication(client, service).and_then(|unchanged| {
                unchanged.touch(now);
                unchanged.heartbeat_state()
            })
        } else {
            let (beat_due, target) =
                previous.map(|previous| (previous.beat_due, previous.target)).unwrap_or_default();
            let publication = Publication { beat_due, target, usage, ..Publication::new(now, with_ids) };
            let heartbeat_state = self.registry.publish(now, client, service, true, publication);
            if target.is_some() || self.may_have_check(service) {
                self.sync_target(now, client, service);
            }
            self.mark_changed(now, service);
            heartbeat_state
        };
        // Record the write even if nothing changed: a deregistration from another member may be in flight.
        self.record_write(now, client, service, WriteOrigin::Client);
        self.expect_beat_with(now, client, service, heartbeat_state);
        Ok(())
    }

    /// Removes the instances of `client` from `service`, if any.
    pub fn deregister(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        let (ip, port) = client.ip_and_port();
        let port = port.parse().ok().filter(|_| matches!(client, ClientId::Address { ephemeral: true, .. }));
        self.deregister_at(now, client, service, port.map(|port| (ip, port)));
    }

    /// Deregisters like [`Naming::deregister`], and removes what is left at `address` from before a restart or a failover: the
    /// client may have registered it over a connection that no longer exists.
    pub fn deregister_at(
        &mut self,
        now: Millis,
        client: &ClientId,
        service: &ServiceKey,
        address: Option<(&str, u16)>,
    ) {
        let previous = self.registry.unpublish(now, client, service);
        if let Some(previous) = &previous {
            self.touch_client(now, client);
            self.remove_target(now, previous);
            self.mark_changed(now, service);
        }
        if let Some((ip, port)) = address {
            self.remove_last_known(now, service, ip, port);
        }
        // Record the write even if there was nothing: a registration from another member may be in flight.
        self.record_write(now, client, service, WriteOrigin::Client);
        if self.distro.is_some() && client.is_ephemeral() {
            let published = previous.iter().flat_map(|previous| previous.instances.iter());
            let addresses: HashSet<_> =
                published.map(|instance| (&*instance.ip, instance.port)).chain(address).collect();
            self.remove_deregistered_copies(now, client, service, &addresses);
        }
    }

    /// Renews an instance and marks it healthy, or registers it from a full heartbeat.
    ///
    /// # Errors
    /// Returns a [`RegisterError`] if that registration is rejected.
    pub fn beat(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        beat: Heartbeat,
    ) -> Result<HeartbeatReply, RegisterError> {
        self.beat_from(now, None, service, beat)
    }

    /// Handles a heartbeat like [`Naming::beat`], within the quotas of the `address` that it came from.
    ///
    /// # Errors
    /// As [`Naming::beat`].
    pub fn beat_from(
        &mut self,
        now: Millis,
        address: Option<&str>,
        service: &ServiceKey,
        beat: Heartbeat,
    ) -> Result<HeartbeatReply, RegisterError> {
        let client = ClientId::address(&beat.ip, beat.port, true);
        let default = Millis(self.switches.client_beat_interval);
        let Some(publication) = self.registry.publication(&client, service) else {
            let Some(instance) = beat.instance else {
                return Ok(HeartbeatReply { known: false, interval: default });
            };
            let interval = custom_beat_interval(&instance).unwrap_or(default);
            self.register_from(now, address, &client, service, vec![instance])?;
            return Ok(HeartbeatReply { known: true, interval });
        };
        publication.touch(now);
        let interval = publication.instances.first().and_then(|i| custom_beat_interval(i)).unwrap_or(default);
        if publication.all_have_health(true) {
            let heartbeat_state = publication.heartbeat_state();
            self.forward_heartbeat(now, &client, service);
            self.expect_beat_with(now, &client, service, heartbeat_state);
        } else {
            self.registry.set_health(&client, service, true);
            self.mark_changed(now, service);
            self.record_write(now, &client, service, WriteOrigin::Node);
            self.expect_beat(now, &client, service);
        }
        self.touch_client(now, &client);
        Ok(HeartbeatReply { known: true, interval })
    }

    /// Adds a subscription. A new or changed subscription triggers a push to that subscriber only.
    pub fn subscribe(&mut self, now: Millis, subscription: Subscription) {
        // Cannot fail: quotas apply only to requests with an address.
        let _ = self.subscribe_from(now, None, subscription);
    }

    /// Subscribes like [`Naming::subscribe`], within the quotas of the `address` that the request came from.
    ///
    /// # Errors
    /// Returns [`QuotaExceeded`], without changing anything, if a new subscription would exceed a quota.
    pub fn subscribe_from(
        &mut self,
        now: Millis,
        address: Option<&str>,
        subscription: Subscription,
    ) -> Result<(), QuotaExceeded> {
        let id = subscription.client.clone();
        let mut is_new = true;
        if let Some(client) = self.registry.clients.get_mut(&id)
            && let Some(old) = client.subscription(&subscription.service)
        {
            is_new = false;
            if **old == subscription {
                client.touch(now);
                return Ok(());
            }
        }
        let usage = self.check_client_quota(address, &id, QuotaResource::Subscriptions, is_new.into())?;
        self.touch_client(now, &id);
        let service = self.registry.intern(&subscription.service);
        let subscription = Subscription { service: service.clone(), ..subscription };
        let (client, _) = self.registry.client(now, &id);
        let subscription = Arc::new(subscription);
        client.subscribe(&subscription, usage);
        self.registry.subscribers.entry(service.clone()).or_default().insert(id.clone(), subscription);
        self.pushes.schedule_one(now, self.options.push_delay, &service, &id);
        Ok(())
    }

    /// Removes a subscription.
    pub fn unsubscribe(&mut self, client: &ClientId, service: &ServiceKey) {
        if let Some(entry) = self.registry.clients.get_mut(client) {
            entry.unsubscribe(service);
        }
        if let Some(all) = self.registry.subscribers.get_mut(service) {
            all.remove(client);
            if all.is_empty() {
                self.registry.subscribers.remove(service);
            }
        }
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
            if let Some(previous) = self.registry.unpublish(now, id, &service) {
                self.remove_target(now, &previous);
                self.report_lost(id, &service, &previous);
                self.mark_changed(now, &service);
                self.record_write(now, id, &service, origin);
            }
        }
        for service in subscriptions {
            self.unsubscribe(id, &service);
        }
        self.registry.clients.remove(id);
    }

    /// Schedules a retry of a failed push, if the client is still subscribed.
    pub fn push_failed(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        if self.registry.subscribers.get(service).is_some_and(|all| all.contains_key(client)) {
            self.pushes.schedule_one(now, PUSH_RETRY_DELAY, service, client);
        }
    }

    /// Pushes the matching services again, for when their lists are presented differently although no
    /// instance changed.
    pub fn repush(&mut self, now: Millis, matches: impl Fn(&ServiceKey) -> bool) {
        for service in self.registry.subscribers.keys().filter(|service| matches(service)) {
            self.pushes.schedule_all(now, self.options.push_delay, service);
        }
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
        self.admit(service, false)?;
        self.admit_target(service, &instance.cluster, &instance.ip)?;
        let client = ClientId::address(&instance.ip, instance.port, false);
        let known = self.registry.publication(&client, service).and_then(|p| p.instances.first().cloned());
        if known.is_none() {
            self.check_persistent_quota(service)?;
        }
        if known.as_ref().is_none_or(|known| known.cluster != instance.cluster) {
            self.end_facts(now, service, &instance.metadata_id());
        }
        // Registering a replica again does not make it the primary.
        let healthy =
            instance.healthy && self.published_facts(service, &instance).get(KEY_REJECTED_ROLE).is_none();
        self.with_id(now, service, Instance { ephemeral: false, healthy, ..instance }, known.as_ref())
    }

    /// Returns whether a service exists, with or without instances.
    pub fn service_exists(&self, service: &ServiceKey) -> bool {
        self.registry.services.contains_key(service)
    }

    /// Returns whether a service was removed for being empty, but its stored metadata has not expired yet.
    pub fn has_orphan_metadata(&self, service: &ServiceKey) -> bool {
        !self.service_exists(service) && self.registry.metadata.contains_key(service)
    }

    /// Returns whether a service is ephemeral, or `None` if it does not exist.
    pub fn is_ephemeral(&self, service: &ServiceKey) -> Option<bool> {
        self.registry.services.get(service).map(|entry| entry.ephemeral)
    }

    /// Removes an empty service. The caller must delete its stored metadata.
    ///
    /// # Errors
    /// Fails if the service does not exist or has instances.
    pub fn delete_service(&mut self, service: &ServiceKey) -> Result<(), DeleteServiceError> {
        let has_last_known = self.registry.last_known.contains_service(service);
        match self.registry.services.get(service) {
            _ if has_last_known => Err(DeleteServiceError::NotEmpty(service.grouped())),
            None => Err(DeleteServiceError::NotFound(service.grouped())),
            Some(entry) if !entry.publications.is_empty() => {
                Err(DeleteServiceError::NotEmpty(service.grouped()))
            }
            Some(_) => {
                self.drop_service(service);
                Ok(())
            }
        }
    }

    /// Sets the switches on this node only (`debug=true`).
    pub fn override_switches(&mut self, now: Millis, switches: Switches) {
        self.switches = Arc::new(switches);
        self.checks.clear();
        self.wake_all(now, None);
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
                self.registry.metadata.insert(service.clone(), Arc::new(metadata));
                self.orphans.remove(&RowKey::Service(service.clone()));
                self.checks.remove(&service);
                self.wake_all(now, Some(&service));
                self.sync_targets(now, &service);
                self.mark_changed(now, &service);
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
            (RowKey::Labels, Some(Row::Labels(labels))) => self.effects.push(Effect::Labels(labels)),
            // Such rows are never removed.
            (RowKey::Plugin(..) | RowKey::Labels, _) => {}
            // The other rows do not concern naming.
            _ => {}
        }
    }

    fn put_persistent(&mut self, now: Millis, service: &ServiceKey, address: &str, instance: Instance) {
        let service = &self.registry.intern(service);
        let client = persistent_client(address);
        let instance = Arc::new(instance);
        let previous = self.registry.publication(&client, service);
        let moved = previous
            .as_ref()
            .and_then(|p| p.instances.first().filter(|old| old.cluster != instance.cluster).cloned());
        let (target, is_unchanged) =
            previous.map_or((None, false), |p| (p.target, *p.instances == [instance.clone()]));
        if is_unchanged {
            return;
        }
        let target = target.unwrap_or_else(|| self.add_target(now, &client, service, &instance));
        self.wake(now, target); // Its service cluster may have changed.
        let mut publication = Publication::new(now, vec![instance]);
        publication.target = Some(target);
        self.registry.publish(now, &client, service, false, publication);
        if let Some(moved) = moved {
            self.end_facts_of(now, service, &moved);
        }
        self.mark_changed(now, service);
    }

    fn put_overlay(&mut self, now: Millis, service: &ServiceKey, id: String, row: Option<Row>) {
        self.orphans.remove(&RowKey::Overlay(service.clone(), id.clone()));
        let old = self.registry.overlays.get(service).and_then(|all| all.get(&id));
        if !matches!((old, &row), (Some(old), Some(Row::Overlay(new))) if old.facts == new.facts) {
            self.facts_replaced(now, service, &id);
        }
        match row {
            Some(Row::Overlay(overlay)) => {
                self.rearm_heartbeat_timer(&overlay, service, &id);
                if overlay.metadata.get(KEY_WARNING).is_some() || !overlay.facts.is_empty() {
                    self.wake_all(now, Some(service));
                }
                self.registry.overlays.entry(service.clone()).or_default().insert(id, overlay);
            }
            _ => {
                if let Some(all) = self.registry.overlays.get_mut(service) {
                    all.remove(&id);
                    if all.is_empty() {
                        self.registry.overlays.remove(service);
                    }
                }
            }
        }
        self.registry.invalidate_draft(service);
        if self.registry.services.contains_key(service) {
            self.mark_changed(now, service);
        } else {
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
        self.registry.metadata.remove(service);
        self.orphans.remove(&RowKey::Service(service.clone()));
        self.checks.remove(service);
        self.wake_all(now, Some(service));
        match self.registry.services.get(service) {
            Some(entry) if entry.publications.is_empty() => self.drop_service(service),
            Some(_) => {
                self.sync_targets(now, service);
                self.mark_changed(now, service);
            }
            None => {}
        }
    }

    fn drop_service(&mut self, service: &ServiceKey) {
        if self.registry.services.remove(service).is_some() {
            self.registry.usage.namespace_mut(service.namespace()).services -= 1;
        }
        self.registry.empty.remove(service);
        self.checks.remove(service);
        if self.registry.last_known.contains_service(service) {
            self.dirty.insert(service.clone()); // Its last-known instances are still listed.
        } else {
            self.dirty.remove(service);
            self.effects.push(Effect::Unpublish(service.clone()));
        }
    }

    /// Schedules a new snapshot and a push.
    fn mark_changed(&mut self, now: Millis, service: &ServiceKey) {
        self.dirty.insert(service.clone());
        if !self.registry.subscribers.contains_key(service) {
            return;
        }
        let entry = self.registry.services.get(service);
        let is_empty = entry.is_none_or(|entry| entry.publications.is_empty());
        if is_empty && !self.registry.last_known.contains_service(service) {
            // A client that re-registers first deregisters. Delay the empty list so that subscribers never
            // see that gap.
            self.pushes.schedule_all_delayed(now, self.options.push_delay, service);
        } else {
            self.pushes.schedule_all(now, self.options.push_delay, service);
        }
    }

    /// Assigns the id that the instance's metadata selects. An unchanged generator keeps the existing id.
    fn with_id(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        instance: Instance,
        known: Option<&Arc<Instance>>,
    ) -> Result<Instance, RegisterError> {
        if instance.id.is_some() {
            return Ok(instance);
        }
        match instance.metadata.get(KEY_ID_GENERATOR).unwrap_or("simple") {
            "simple" => Ok(instance),
            "snowflake" => {
                let suffix = format!("#{}#{}", instance.cluster, service.grouped());
                let existing = known.and_then(|k| k.id.clone()).filter(|id| id.ends_with(&suffix));
                let id = existing.unwrap_or_else(|| format!("{}{suffix}", self.snowflake(now)).into());
                Ok(Instance { id: Some(id), ..instance })
            }
            other => Err(RegisterError::UnknownIdGenerator(other.to_owned())),
        }
    }

    /// Returns an id that is unique on this node: 41 bits of milliseconds and a 22-bit counter.
    fn snowflake(&mut self, now: Millis) -> u64 {
        self.revision += 1;
        ((now.0 & ((1 << 41) - 1)) << 22) | (self.revision & ((1 << 22) - 1))
    }

    /// Returns the next xorshift64* number. Not for secrets.
    fn random(&mut self) -> u64 {
        self.random ^= self.random >> 12;
        self.random ^= self.random << 25;
        self.random ^= self.random >> 27;
        self.random.wrapping_mul(0x2545_F491_4F6C_DD1D)
    }

    /// Returns a random number in `0..=max`.
    fn random_up_to(&mut self, max: u64) -> u64 {
        if max == 0 { 0 } else { self.random() % (max + 1) }
    }

    /// Returns when [`Naming::tick`] is next due.
    pub fn next_deadline(&self) -> Option<Millis> {
        let (timer, push) = (self.wheel.next_deadline(), self.pushes.next_deadline());
        let seeds = self.registry.last_known.seeds.next_expiry();
        let all =
            [timer, push, seeds, self.clean_at, self.sweep_at, self.release_at(), self.distro_deadline()];
        all.iter().flatten().copied().min()
    }

    /// Runs all timers that are due.
    pub fn tick(&mut self, now: Millis) {
        let mut due = Vec::new();
        self.wheel.advance(now, |timer| due.push(timer));
        for timer in due {
            match timer {
                Timer::Heartbeat(client, service) => self.beat_due(now, &client, &service),
                Timer::Idle(client) => self.idle_due(now, &client),
                Timer::Probe(id) => self.probe_due(now, id),
                Timer::Commit(id) => self.commit_due(now, id),
            }
        }
        self.start_queued(now);
        self.housekeeping(now);
        self.release(now);
        self.expire_seeds(now);
        self.distro_due(now);
        self.push_due(now);
    }

    fn push_due(&mut self, now: Millis) {
        for (service, PendingPush { to, since, .. }) in self.pushes.take_due(now, self.options.push_delay) {
            if !self.switches.push_enabled {
                continue;
            }
            let Some(subscribers) = self.registry.subscribers.get(&service) else { continue };
            let to: Vec<Arc<Subscription>> = match to {
                push::Recipients::All => subscribers.values().cloned().collect(),
                push::Recipients::Only(ids) => {
                    ids.iter().filter_map(|id| subscribers.get(id)).cloned().collect()
                }
            };
            self.push(now, since, &service, to);
        }
    }

    fn push(&mut self, now: Millis, since: Millis, service: &ServiceKey, to: Vec<Arc<Subscription>>) {
        let entry = self.registry.services.get(service);
        let was_published = entry.is_some_and(|entry| entry.ever_published);
        let snapshot = match entry.and_then(|entry| entry.snapshot.clone()) {
            Some(snapshot) if !self.dirty.contains(service) => Some(snapshot),
            _ => self.refresh(now, service),
        };
        let snapshot = snapshot.unwrap_or_else(|| self.empty_snapshot(service));
        if snapshot.instances.is_empty() && !was_published && now < self.hold_until() {
            return self.hold(service, &to);
        }
        self.held.remove(service);
        if !to.is_empty() {
            self.effects.push(Effect::Push { since, snapshot, to });
        }
    }

    /// Returns the snapshot pushed for an unknown service.
    fn empty_snapshot(&mut self, service: &ServiceKey) -> Arc<ServiceSnapshot> {
        self.revision += 1;
        Arc::new(ServiceSnapshot::empty(service.clone(), self.revision))
    }

    /// Builds and publishes a snapshot, and updates the orphaned overlays.
    fn refresh(&mut self, now: Millis, service: &ServiceKey) -> Option<Arc<ServiceSnapshot>> {
        self.dirty.remove(service);
        self.revision += 1;
        let overlay_presence = self.registry.take_overlay_presence(service);
        let snapshot = self.registry.snapshot(service, self.revision);
        match overlay_presence {
            Some(overlay_presence) => self.track_orphan_overlays(now, service, overlay_presence),
            None => self.find_orphan_overlays(now, service),
        }
        self.effects.extend(snapshot.clone().map(Effect::Publish));
        snapshot
    }

    /// Returns the effects of the steps since the last call, in order. Snapshots are published before
    /// responses are sent.
    pub fn take_effects(&mut self, now: Millis) -> Vec<Effect> {
        while let Some(service) = self.dirty.pop_first() {
            self.refresh(now, &service);
        }
        self.suspect_replaced(now);
        // Facts come first: the protection threshold may show an unhealthy primary as healthy.
        for (service, facts) in std::mem::take(&mut self.pending_facts) {
            let command = Command::SetFacts { service, facts };
            self.effects.push(Effect::Propose { command, transitions: Vec::new() });
        }
        if !self.pending_transitions.is_empty() {
            let (health_transitions, transitions) =
                std::mem::take(&mut self.pending_transitions).into_iter().unzip();
            self.effects.push(Effect::Propose {
                command: Command::SetHealth { transitions: health_transitions },
                transitions,
            });
        }
        for ((service, edit), found) in std::mem::take(&mut self.findings) {
            let (metadata_ids, transitions): (_, Vec<_>) = found.into_iter().unzip();
            let command = Command::BatchMetadata { service, metadata_ids, edit };
            self.effects
                .push(Effect::Propose { command, transitions: transitions.into_iter().flatten().collect() });
        }
        self.sync(now);
        std::mem::take(&mut self.effects)
    }
}

fn custom_beat_interval(instance: &Instance) -> Option<Millis> {
    crate::instance::timing(&instance.metadata, crate::instance::KEY_BEAT_INTERVAL)
}

fn persistent_client(address: &str) -> ClientId {
    ClientId::Address { address: address.into(), ephemeral: false }
}
