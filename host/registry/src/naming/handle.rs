//! The handle through which front ends and executors use the naming state.
//!
//! A durable write is proposed, committed and applied by the store, passed to the naming state, and only then
//! acknowledged. So a client reads its own write.

use super::edit_locks::EditLocks;
use super::executor::{NamingWork, QueuedStep};
use super::refusals::RefusalLog;
use super::{NamingSender, PublishedServices};
use arc_swap::ArcSwap;
use arcstr::ArcStr;
use muster_base::histogram::DurationHistogram;
use muster_core::cluster::NodeId;
use muster_core::model::service::{ClusterSettings, ServiceMetadata};
use muster_core::model::switches::{SwitchError, Switches};
use muster_core::naming::{
    DeleteServiceError, Heartbeat, HeartbeatReply, Naming, OverrideField, ProbeReport, QuotaExceeded,
    RegisterError, Subscription, TargetId,
};
use muster_core::persist::outcome::{CommandOutcome, CreateOutcome, DeleteOutcome};
use muster_core::persist::{Command, HealthTransition, MetadataEdit};
use muster_core::{ClientId, Instance, Metadata, Millis, Overlay, ServiceKey};
use muster_raft::{LeaderTerm, ProposeError, Store};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Maximum wait for a slot in the queue before the node reports overload.
const ENQUEUE_TIMEOUT: Duration = Duration::from_secs(3);
/// Bucket bounds for the lateness of health checks, in milliseconds.
const LATENESS_BOUNDS: [u64; 9] = [1, 5, 10, 20, 50, 100, 200, 500, 1_000];

struct InlineCall<F, T> {
    work: Option<F>,
    result: Option<T>,
}

impl<F: FnOnce(&mut Naming, Millis) -> T + Send, T: Send> NamingWork for InlineCall<F, T> {
    fn run(&mut self, naming: &mut Naming, now: Millis) {
        self.result = self.work.take().map(|work| work(naming, now));
    }
}

struct QueuedCall<F, T> {
    call: InlineCall<F, T>,
    reply: oneshot::Sender<T>,
}

impl<F: FnOnce(&mut Naming, Millis) -> T + Send, T: Send> NamingWork for QueuedCall<F, T> {
    fn run(&mut self, naming: &mut Naming, now: Millis) {
        self.call.run(naming, now);
    }
}

impl<F: FnOnce(&mut Naming, Millis) -> T + Send, T: Send> QueuedStep for QueuedCall<F, T> {
    fn respond(self: Box<Self>) {
        if let Some(result) = self.call.result {
            // The caller may have gone.
            let _ = self.reply.send(result);
        }
    }
}

/// The naming executor did not run a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NamingError {
    /// Its queue is full.
    #[error("the node is overloaded, try again later")]
    Overloaded,
    /// The node is shutting down.
    #[error("the node is shutting down")]
    Stopped,
}

/// Error returned when a write fails.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The registration was rejected.
    #[error(transparent)]
    Register(#[from] RegisterError),
    /// The service cannot be removed.
    #[error(transparent)]
    Delete(#[from] DeleteServiceError),
    /// A switch value is invalid.
    #[error(transparent)]
    Switch(#[from] SwitchError),
    /// The service already exists.
    #[error("specified service {0} already exists!")]
    Exists(String),
    /// The write was not committed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The naming executor did not run the step.
    #[error(transparent)]
    Naming(#[from] NamingError),
}

impl From<QuotaExceeded> for WriteError {
    fn from(error: QuotaExceeded) -> Self {
        Self::Register(error.into())
    }
}

/// Handle to the naming state. Cheap to clone.
#[derive(Clone)]
pub struct NamingHandle {
    requests: NamingSender,
    store: Store,
    published: Arc<PublishedServices>,
    switches: Arc<ArcSwap<Switches>>,
    check_lateness: DurationHistogram,
    edit_locks: Arc<EditLocks>,
    /// Taken before `edit_locks`.
    condition_locks: Arc<EditLocks>,
    bindings_lock: Arc<tokio::sync::Mutex<()>>,
    drains_lock: Arc<tokio::sync::Mutex<()>>,
    refusals: Arc<RefusalLog>,
    ignored_deregistrations: Arc<RefusalLog>,
}

impl std::fmt::Debug for NamingHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NamingHandle").finish_non_exhaustive()
    }
}

impl NamingHandle {
    /// Creates a handle.
    pub fn new(
        requests: NamingSender,
        store: Store,
        published: Arc<PublishedServices>,
        switches: Arc<ArcSwap<Switches>>,
    ) -> Self {
        let check_lateness = DurationHistogram::new(LATENESS_BOUNDS.map(Duration::from_millis));
        Self {
            requests,
            store,
            published,
            switches,
            check_lateness,
            edit_locks: Arc::default(),
            bindings_lock: Arc::default(),
            drains_lock: Arc::default(),
            condition_locks: Arc::default(),
            refusals: Arc::default(),
            ignored_deregistrations: Arc::default(),
        }
    }

    /// Returns the histogram of how late probes started, recorded by the probe executor.
    pub fn check_lateness(&self) -> &DurationHistogram {
        &self.check_lateness
    }

    /// Returns the longest time for which one step, or one batch of steps, has kept all others waiting.
    pub fn longest_step(&self) -> Duration {
        self.requests.executor.longest_hold()
    }

    /// Returns how often one step, or one batch of steps, has kept all others waiting for over 10 ms.
    pub fn slow_steps(&self) -> u64 {
        self.requests.executor.slow_holds()
    }

    /// Returns the registrations that this node refused.
    pub fn refusals(&self) -> &RefusalLog {
        &self.refusals
    }

    /// Returns the deregistrations that removed nothing, because they named the wrong kind of instance.
    pub fn ignored_deregistrations(&self) -> &RefusalLog {
        &self.ignored_deregistrations
    }

    /// Reports a deregistration from `client` if the listed instance is not of the kind that it names. The
    /// request still succeeds, as in Nacos: Spring Cloud Alibaba deregisters every instance as an ephemeral
    /// one.
    pub(crate) fn report_wrong_kind(
        &self,
        client: &str,
        service: &ServiceKey,
        instance: &Instance,
        ephemeral: bool,
    ) {
        let is_other_kind = self.published.get(service).is_some_and(|published| {
            let snapshot = &published.snapshot;
            snapshot.ephemeral != ephemeral && snapshot.instances.has_address(&instance.ip, instance.port)
        });
        if !is_other_kind {
            return;
        }
        let (named, actual) =
            if ephemeral { ("ephemeral", "persistent") } else { ("persistent", "ephemeral") };
        let reason = format!("{} is {actual}, but was deregistered as {named}", instance.address());
        if self.ignored_deregistrations.record(service, client, &reason) {
            tracing::warn!(%service, client, reason, "a deregistration removed nothing");
        }
    }

    /// Returns the published snapshots.
    pub fn published(&self) -> &Arc<PublishedServices> {
        &self.published
    }

    /// Returns the effective switches.
    pub fn switches(&self) -> arc_swap::Guard<Arc<Switches>> {
        self.switches.load()
    }

    /// Runs `work` on the state, and returns its result after its effects were executed.
    ///
    /// # Errors
    /// After a [`NamingError`], `work` has not run.
    pub async fn step<T, F>(&self, work: F) -> Result<T, NamingError>
    where
        T: Send + 'static,
        F: FnOnce(&mut Naming, Millis) -> T + Send + 'static,
    {
        let mut call = InlineCall { work: Some(work), result: None };
        self.requests.try_run(&mut call);
        if let Some(result) = call.result {
            return Ok(result);
        }
        let (reply, response) = oneshot::channel();
        let call = Box::new(QueuedCall { call, reply });
        match self.requests.queue.try_reserve() {
            Ok(permit) => permit.send(call),
            Err(_) => self.reserve_slot().await?.send(call),
        }
        response.await.map_err(|_| NamingError::Stopped)
    }

    /// Runs `work` until it has removed all `items`, and lets other requests run between its steps.
    ///
    /// # Errors
    /// See [`Self::step`].
    pub async fn in_steps<I, T, F>(&self, mut items: Vec<I>, mut work: F) -> Result<Vec<T>, NamingError>
    where
        I: Send + 'static,
        T: Send + 'static,
        F: Fn(&Naming, &mut Vec<I>) -> T + Send + 'static,
    {
        let mut results = Vec::new();
        while !items.is_empty() {
            let result;
            (result, items, work) =
                self.step(move |naming, _| (work(naming, &mut items), items, work)).await?;
            results.push(result);
            // A step that runs inline never yields.
            tokio::task::yield_now().await;
        }
        Ok(results)
    }

    /// Runs `work` that must not be lost, however long the state is overloaded. Returns without running it
    /// only if the node is shutting down.
    pub async fn step_eventually(&self, work: impl FnOnce(&mut Naming, Millis) + Send + 'static) {
        let mut call = InlineCall { work: Some(work), result: None };
        if self.requests.try_run(&mut call) {
            return;
        }
        let (reply, response) = oneshot::channel();
        if self.requests.queue.send(Box::new(QueuedCall { call, reply })).await.is_ok() {
            let _ = response.await;
        }
    }

    /// Waits for a round trip through the loop's queue, which shows that the loop is not stuck.
    ///
    /// # Errors
    /// The loop has stopped.
    pub async fn ping(&self) -> Result<(), NamingError> {
        let (reply, response) = oneshot::channel();
        let call = InlineCall { work: Some(|_: &mut Naming, _: Millis| ()), result: None };
        let permit = self.requests.queue.reserve().await.map_err(|_| NamingError::Stopped)?;
        permit.send(Box::new(QueuedCall { call, reply }));
        response.await.map_err(|_| NamingError::Stopped)
    }

    /// Runs `work` inline, or returns `None` without running it if it would have to wait.
    fn try_step<T, F>(&self, work: F) -> Option<T>
    where
        T: Send,
        F: FnOnce(&mut Naming, Millis) -> T + Send,
    {
        let mut call = InlineCall { work: Some(work), result: None };
        self.requests.try_run(&mut call);
        call.result
    }

    async fn reserve_slot(&self) -> Result<tokio::sync::mpsc::Permit<'_, Box<dyn QueuedStep>>, NamingError> {
        let permit = tokio::time::timeout(ENQUEUE_TIMEOUT, self.requests.queue.reserve()).await;
        permit.map_err(|_| NamingError::Overloaded)?.map_err(|_| NamingError::Stopped)
    }

    /// Commits a write and waits until this node's readers see it.
    pub(crate) async fn propose<O: CommandOutcome>(&self, command: Command) -> Result<O, WriteError> {
        let reply = self.store.execute(command).await?;
        self.step(|_, _| ()).await?;
        Ok(reply)
    }

    /// Waits until this node's readers see every durable write acknowledged so far by any member.
    ///
    /// # Errors
    /// Fails without a quorum.
    pub async fn read_barrier(&self) -> Result<(), WriteError> {
        self.store.read_barrier().await?;
        Ok(self.step(|_, _| ()).await?)
    }

    /// Registers an instance. An ephemeral one is published immediately; a persistent one is committed first.
    /// `address` is the caller's address.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn register(
        &self,
        address: String,
        service: ServiceKey,
        instance: Instance,
    ) -> Result<(), WriteError> {
        if instance.ephemeral {
            let client = ClientId::address(&instance.ip, instance.port, true);
            let result = self.step(move |naming, now| {
                naming.register_from(now, Some(&address), &client, &service, vec![instance])
            });
            return Ok(result.await??);
        }
        let key = service.clone();
        let prepared = self.step(move |naming, now| naming.prepare_persistent(now, &key, instance)).await??;
        self.propose(Command::RegisterInstance { service, instance: prepared }).await
    }

    /// Stores the persistent `instance` for an import, or removes the one at `address`.
    /// Replies `Exists`, and changes nothing, if a client has registered it.
    pub(crate) async fn import_instance(
        &self,
        service: ServiceKey,
        address: String,
        mut instance: Option<Instance>,
        overwrite: bool,
    ) -> Result<CreateOutcome, WriteError> {
        if let Some(new) = instance.take() {
            let key = service.clone();
            instance = Some(self.step(move |naming, now| naming.prepare_persistent(now, &key, new)).await??);
        }
        self.propose(Command::ImportInstance {
            service,
            address,
            instance: instance.map(Box::new),
            overwrite,
        })
        .await
    }

    /// Registers an ephemeral instance inline, or returns `None` if that would have to wait.
    pub fn try_register(
        &self,
        address: &str,
        service: &ServiceKey,
        instance: Instance,
    ) -> Option<Result<(), WriteError>> {
        let client = ClientId::address(&instance.ip, instance.port, true);
        let registered = self.try_step(|naming, now| {
            naming.register_from(now, Some(address), &client, service, vec![instance])
        })?;
        Some(registered.map_err(WriteError::from))
    }

    /// Removes a persistent instance, if it exists.
    pub async fn deregister_persistent(
        &self,
        service: ServiceKey,
        ip: &str,
        port: u16,
    ) -> Result<(), WriteError> {
        self.propose(Command::DeregisterInstance { service, address: format!("{ip}:{port}") }).await
    }

    /// Handles a heartbeat. A full heartbeat requires the caller's `address`.
    ///
    /// # Errors
    /// Returns a [`WriteError`] if the instance of a full heartbeat is unknown and cannot be registered.
    pub async fn beat(
        &self,
        address: Option<String>,
        service: ServiceKey,
        beat: Heartbeat,
    ) -> Result<HeartbeatReply, WriteError> {
        Ok(self.step(move |naming, now| naming.beat_from(now, address.as_deref(), &service, beat)).await??)
    }

    /// Handles a heartbeat inline, or returns `None` if that would have to wait.
    pub fn try_beat(
        &self,
        address: Option<&str>,
        service: &ServiceKey,
        beat: Heartbeat,
    ) -> Option<Result<HeartbeatReply, WriteError>> {
        let result = self.try_step(|naming, now| naming.beat_from(now, address, service, beat))?;
        Some(result.map_err(WriteError::from))
    }

    /// Adds or renews the subscription of a polling client, unless `address` has reached its quota. That is
    /// only logged: the client still sees changes at its next poll.
    ///
    /// # Errors
    /// See [`NamingError`].
    pub async fn subscribe(&self, address: String, subscription: Subscription) -> Result<(), NamingError> {
        self.step(move |naming, now| naming.subscribe_from(now, Some(&address), subscription)).await.map(drop)
    }

    /// Adds a subscription inline, or returns `false` if that would have to wait.
    pub fn try_subscribe(&self, address: &str, subscription: Subscription) -> bool {
        self.try_step(|naming, now| naming.subscribe_from(now, Some(address), subscription)).is_some()
    }

    /// Returns whether the service exists at this site.
    pub fn service_exists(&self, service: &ServiceKey) -> bool {
        self.published.get_own(service).is_some()
    }

    /// Returns the ID of the cluster, once this node has joined one.
    pub fn cluster_id(&self) -> Option<String> {
        self.store.group().map(|group| group.to_string())
    }

    /// Creates a service without instances.
    pub async fn create_service(
        &self,
        service: ServiceKey,
        metadata: ServiceMetadata,
    ) -> Result<(), WriteError> {
        let grouped = service.grouped();
        if self.service_exists(&service) {
            return Err(WriteError::Exists(grouped));
        }
        let key = service.clone();
        let check = move |naming: &mut Naming, _| {
            naming.check_service_quota(&key).map(|()| naming.has_orphan_metadata(&key))
        };
        if self.step(check).await?? {
            // Otherwise the service could be neither created nor updated until its metadata expires.
            let _: DeleteOutcome = self.propose(Command::DeleteService { service: service.clone() }).await?;
        }
        match self.propose(Command::CreateService { service, metadata }).await? {
            CreateOutcome::Exists => Err(WriteError::Exists(grouped)),
            CreateOutcome::Done => Ok(()),
        }
    }

    /// Excludes the other conditional edits of a service at this member.
    pub(crate) async fn lock_conditional_edit(
        &self,
        service: &ServiceKey,
    ) -> tokio::sync::MutexGuard<'_, ()> {
        self.condition_locks.lock(service).await
    }

    /// Replaces the threshold, metadata and selector of an existing service.
    pub async fn update_service(
        &self,
        service: ServiceKey,
        metadata: ServiceMetadata,
    ) -> Result<(), WriteError> {
        let published = self.published.get_own(&service);
        let published = published.ok_or_else(|| DeleteServiceError::NotFound(service.grouped()))?;
        let ServiceMetadata { protect_threshold, metadata, selector, .. } = metadata;
        let ephemeral = published.snapshot.ephemeral;
        let command = Command::UpdateService { service, ephemeral, protect_threshold, metadata, selector };
        self.propose(command).await
    }

    /// Removes a service without instances.
    pub async fn delete_service(&self, service: ServiceKey) -> Result<(), WriteError> {
        let key = service.clone();
        self.step(move |naming, _| naming.delete_service(&key)).await??;
        let grouped = service.grouped();
        match self.propose(Command::DeleteService { service }).await? {
            DeleteOutcome::NotEmpty => Err(DeleteServiceError::NotEmpty(grouped).into()),
            DeleteOutcome::Done => Ok(()),
        }
    }

    /// Checks that a persistent instance at `host` is an allowed check target in this service cluster.
    pub async fn admit_target(
        &self,
        service: ServiceKey,
        cluster: String,
        host: ArcStr,
    ) -> Result<(), WriteError> {
        let admitted = self.step(move |naming, _| naming.admit_target(&service, &cluster, &host)).await?;
        Ok(admitted.map_err(RegisterError::from)?)
    }

    /// Replaces the settings of a service cluster.
    ///
    /// # Errors
    /// Fails for an unknown service, and if the change would start probing a denied target.
    pub async fn update_cluster(
        &self,
        service: ServiceKey,
        cluster: String,
        settings: ClusterSettings,
    ) -> Result<(), WriteError> {
        let published = self.published.get_own(&service);
        let published = published.ok_or_else(|| DeleteServiceError::NotFound(service.grouped()))?;
        let ephemeral = published.snapshot.ephemeral;
        let key = service.clone();
        let name = cluster.clone();
        let new = settings.clone();
        let _lock = self.edit_locks.lock(&service).await;
        let check = move |naming: &mut Naming, _| -> Result<(), RegisterError> {
            naming.check_cluster_quota(&key, &name)?;
            Ok(naming.admit_checker(&key, &name, &new)?)
        };
        self.step(check).await??;
        self.propose(Command::ReplaceCheck { service, ephemeral, cluster, settings: Some(settings) }).await
    }

    /// Excludes other changes of check bindings through this member.
    pub(crate) async fn lock_bindings(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.bindings_lock.lock().await
    }

    /// Returns the leader, if there is one.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.store.status().leader.map(|leader| NodeId(leader.id))
    }

    /// Excludes all other drains, and waits until readers see the earlier ones. Fails except on the leader.
    pub(crate) async fn lock_drains(
        &self,
    ) -> Result<(tokio::sync::MutexGuard<'_, ()>, LeaderTerm), WriteError> {
        let lock = self.drains_lock.lock().await;
        let term = self.store.write_barrier().await?;
        self.step(|_, _| ()).await?;
        Ok((lock, term))
    }

    /// Returns whether every voter is known to run this release, or a later one.
    pub(crate) fn is_cluster_upgraded(&self) -> bool {
        self.store.ensure_voters_support(muster_core::persist::MAX_COMMAND_LEVEL).is_ok()
    }

    /// Removes the settings of a service cluster.
    pub async fn remove_cluster(&self, service: ServiceKey, cluster: String) -> Result<(), WriteError> {
        self.propose(Command::ReplaceCheck { service, ephemeral: false, cluster, settings: None }).await
    }

    /// Replaces an instance's overlay, except for its drain and the results of its health check.
    pub async fn set_overlay(
        &self,
        service: ServiceKey,
        metadata_id: String,
        mut overlay: Overlay,
    ) -> Result<(), WriteError> {
        overlay.metadata = self.with_check_results(&service, &metadata_id, overlay.metadata).await?;
        self.propose(Command::SetOverlay { service, metadata_id, overlay: Some(overlay) }).await
    }

    /// Updates the given fields of an instance's overlay.
    pub async fn patch_overlay(
        &self,
        service: ServiceKey,
        metadata_id: String,
        enabled: Option<bool>,
        weight: Option<f64>,
        metadata: Option<Metadata>,
    ) -> Result<(), WriteError> {
        let metadata = match metadata {
            Some(metadata) => Some(self.with_check_results(&service, &metadata_id, metadata).await?),
            None => None,
        };
        self.propose(Command::PatchOverlay { service, metadata_id, enabled, weight, metadata }).await
    }

    /// A result that changes before the write is overwritten, and found again by the next probes.
    async fn with_check_results(
        &self,
        service: &ServiceKey,
        metadata_id: &str,
        metadata: Metadata,
    ) -> Result<Metadata, NamingError> {
        let service = service.clone();
        let id = metadata_id.to_owned();
        self.step(move |naming, _| naming.with_check_results(&service, &id, &metadata)).await
    }

    /// Removes operators' overrides of an instance, and keeps the results of its health check.
    ///
    /// No command clears a single field, so this replaces the overlay that it has read. An update of the same
    /// instance between the read and the write is overwritten, as by [`Self::set_overlay`].
    /// Returns whether there was one to remove.
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn remove_overrides(
        &self,
        service: ServiceKey,
        metadata_id: String,
        fields: Vec<OverrideField>,
    ) -> Result<bool, WriteError> {
        let _lock = self.edit_locks.lock(&service).await;
        self.store.read_barrier().await?;
        let key = service.clone();
        let id = metadata_id.clone();
        let ends_drain =
            fields.iter().any(|field| matches!(field, OverrideField::Enabled | OverrideField::Drain));
        let reduced = self.step(move |naming, _| naming.overlay_without(&key, &id, &fields)).await?;
        let had_values = reduced.is_some();
        if let Some(overlay) = reduced {
            self.set_overlay(service.clone(), metadata_id.clone(), overlay).await?;
        }
        let had_drain = ends_drain && self.end_drain(service, metadata_id).await?;
        Ok(had_values || had_drain)
    }

    /// Ends the drain of an instance, and returns whether it had one.
    /// Call it after a write or a read barrier, so that this member knows of every acknowledged drain.
    pub async fn end_drain(&self, service: ServiceKey, metadata_id: String) -> Result<bool, WriteError> {
        let key = service.clone();
        let id = metadata_id.clone();
        match self.step(move |naming, _| naming.drain_of(&key, &id)).await? {
            Some(at) => self.propose(Command::EndDrain { service, metadata_id, at }).await.map(|()| true),
            None => Ok(false),
        }
    }

    /// Edits the overlay maps of many instances. None may grow beyond `limit` UTF-16 units.
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn batch_metadata(
        &self,
        service: ServiceKey,
        metadata_ids: Vec<String>,
        edit: MetadataEdit,
        limit: usize,
    ) -> Result<(), WriteError> {
        let _lock = self.edit_locks.lock(&service).await;
        if let MetadataEdit::Put(pairs) = &edit {
            let key = service.clone();
            let ids = metadata_ids.clone();
            let pairs = pairs.clone();
            self.step(move |naming, _| naming.check_overlay_growth(&key, &ids, &pairs, limit)).await??;
        }
        self.propose(Command::BatchMetadata { service, metadata_ids, edit }).await
    }

    /// Sets the health of a persistent instance manually. The caller must check [`Naming::health_is_manual`].
    pub async fn set_health(
        &self,
        service: ServiceKey,
        ip: &str,
        port: u16,
        healthy: bool,
    ) -> Result<(), WriteError> {
        let transitions = vec![HealthTransition {
            service,
            address: format!("{ip}:{port}"),
            healthy,
            failed: Default::default(),
        }];
        self.propose(Command::SetHealth { transitions }).await
    }

    /// Sets a switch, on this node only if `is_local` (N181). An unknown entry changes nothing (N180).
    pub async fn set_switch(&self, entry: String, value: String, is_local: bool) -> Result<(), WriteError> {
        let mut switches = Switches::clone(&self.switches());
        if !switches.set(&entry, &value)? {
            return Ok(());
        }
        if is_local {
            return Ok(self.step(move |naming, now| naming.override_switches(now, switches)).await?);
        }
        self.propose(Command::SetSwitch { entry, value }).await
    }

    /// Reports the result of a probe.
    pub async fn complete_probe(&self, id: TargetId, report: ProbeReport) -> Result<(), NamingError> {
        self.deliver(move |naming, now| naming.complete_probe(now, id, report)).await
    }

    /// Like [`Self::step`], but waits for as long as the loop is overloaded.
    /// The naming state holds a slot until it gets the result of a probe or request, so none may be lost.
    pub(crate) async fn deliver(
        &self,
        work: impl FnOnce(&mut Naming, Millis) + Send + 'static,
    ) -> Result<(), NamingError> {
        let mut call = InlineCall { work: Some(work), result: None };
        if self.requests.try_run(&mut call) {
            return Ok(());
        }
        let (reply, _) = oneshot::channel();
        self.requests.queue.send(Box::new(QueuedCall { call, reply })).await.map_err(|_| NamingError::Stopped)
    }

    /// Commits a write without waiting for readers to see it.
    pub(crate) async fn propose_raw<O: CommandOutcome>(&self, command: Command) -> Result<O, ProposeError> {
        self.store.execute(command).await
    }
}
