//! How front ends and executors reach the naming state.

use super::desk::{Step, Work};
use super::edit_locks::EditLocks;
use super::{Published, Requests};
use arc_swap::ArcSwap;
use arcstr::ArcStr;
use muster_base::histogram::DurationHistogram;
use muster_core::naming::{
    Beat, BeatReply, DeleteServiceError, Naming, QuotaExceeded, RegisterError, Report, Subscription, TargetId,
};
use muster_core::persist::outcome::{CommandOutcome, CreateOutcome, DeleteOutcome};
use muster_core::persist::{Command, HealthFlip, MetadataEdit};
use muster_core::service::{ClusterSettings, ServiceMetadata};
use muster_core::switches::{SwitchError, Switches};
use muster_core::{ClientId, Instance, Metadata, Millis, Overlay, ServiceKey};
use muster_raft::{ProposeError, Store};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long a caller waits for the loop before it is told that the node is overloaded.
const PATIENCE: Duration = Duration::from_secs(3);
/// Bucket bounds for the lateness of health checks, in milliseconds.
const LATENESS_BOUNDS: [u64; 9] = [1, 5, 10, 20, 50, 100, 200, 500, 1_000];

struct Call<F, T> {
    work: Option<F>,
    result: Option<T>,
}

impl<F: FnOnce(&mut Naming, Millis) -> T + Send, T: Send> Work for Call<F, T> {
    fn run(&mut self, naming: &mut Naming, now: Millis) {
        self.result = self.work.take().map(|work| work(naming, now));
    }
}

struct Waiting<F, T> {
    call: Call<F, T>,
    reply: oneshot::Sender<T>,
}

impl<F: FnOnce(&mut Naming, Millis) -> T + Send, T: Send> Work for Waiting<F, T> {
    fn run(&mut self, naming: &mut Naming, now: Millis) {
        self.call.run(naming, now);
    }
}

impl<F: FnOnce(&mut Naming, Millis) -> T + Send, T: Send> Step for Waiting<F, T> {
    fn answer(self: Box<Self>) {
        if let Some(result) = self.call.result {
            // A caller that has gone away meanwhile needs no answer.
            let _ = self.reply.send(result);
        }
    }
}

/// The loop did not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NamingError {
    /// it has more to do than it gets done
    #[error("the node is overloaded, try again later")]
    Overloaded,
    /// the node is going down
    #[error("the node is shutting down")]
    Stopped,
}

/// Why a write did not happen.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// the rules refuse it
    #[error(transparent)]
    Register(#[from] RegisterError),
    /// the service cannot be removed
    #[error(transparent)]
    Delete(#[from] DeleteServiceError),
    /// a switch value does not fit
    #[error(transparent)]
    Switch(#[from] SwitchError),
    /// there is such a service
    #[error("specified service {0} already exists!")]
    Exists(String),
    /// it could not be made durable
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// the loop did not answer
    #[error(transparent)]
    Naming(#[from] NamingError),
}

impl From<QuotaExceeded> for WriteError {
    fn from(error: QuotaExceeded) -> Self {
        Self::Register(error.into())
    }
}

/// Reaches the naming state. Cheap to clone.
#[derive(Clone)]
pub struct NamingHandle {
    requests: Requests,
    store: Store,
    published: Arc<Published>,
    switches: Arc<ArcSwap<Switches>>,
    check_lateness: DurationHistogram,
    edit_locks: Arc<EditLocks>,
}

impl std::fmt::Debug for NamingHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NamingHandle").finish_non_exhaustive()
    }
}

impl NamingHandle {
    /// Over the queue of the loop, the store, and what the loop publishes.
    pub fn new(
        requests: Requests,
        store: Store,
        published: Arc<Published>,
        switches: Arc<ArcSwap<Switches>>,
    ) -> Self {
        let check_lateness = DurationHistogram::new(LATENESS_BOUNDS.map(Duration::from_millis));
        Self { requests, store, published, switches, check_lateness, edit_locks: Arc::default() }
    }

    /// Returns how late health checks started. The executor of checks records it.
    pub fn check_lateness(&self) -> &DurationHistogram {
        &self.check_lateness
    }

    /// What readers see.
    pub fn published(&self) -> &Arc<Published> {
        &self.published
    }

    /// The switches in force.
    pub fn switches(&self) -> arc_swap::Guard<Arc<Switches>> {
        self.switches.load()
    }

    /// Runs `work` with the state and answers what it answers, after its effects were carried out.
    ///
    /// # Errors
    /// [`NamingError`]; `work` did not run then.
    pub async fn step<T, F>(&self, work: F) -> Result<T, NamingError>
    where
        T: Send + 'static,
        F: FnOnce(&mut Naming, Millis) -> T + Send + 'static,
    {
        let mut call = Call { work: Some(work), result: None };
        self.requests.run(&mut call);
        if let Some(result) = call.result {
            return Ok(result);
        }
        let (reply, answer) = oneshot::channel();
        let call = Box::new(Waiting { call, reply });
        match self.requests.queue.try_reserve() {
            Ok(room) => room.send(call),
            Err(_) => self.wait_for_room().await?.send(call),
        }
        answer.await.map_err(|_| NamingError::Stopped)
    }

    /// The same here and now; none where that would be to wait: `work` did not run then.
    fn at_once<T, F>(&self, work: F) -> Option<T>
    where
        T: Send,
        F: FnOnce(&mut Naming, Millis) -> T + Send,
    {
        let mut call = Call { work: Some(work), result: None };
        self.requests.run(&mut call);
        call.result
    }

    async fn wait_for_room(&self) -> Result<tokio::sync::mpsc::Permit<'_, Box<dyn Step>>, NamingError> {
        let room = tokio::time::timeout(PATIENCE, self.requests.queue.reserve()).await;
        room.map_err(|_| NamingError::Overloaded)?.map_err(|_| NamingError::Stopped)
    }

    /// Writes durably; when it answers, this node's readers see the write.
    async fn propose<O: CommandOutcome>(&self, command: Command) -> Result<O, WriteError> {
        let reply = self.store.execute(command).await?;
        self.step(|_, _| ()).await?;
        Ok(reply)
    }

    /// When this answers, this node's readers see every durable write that was acknowledged before, on any node.
    ///
    /// # Errors
    /// [`WriteError`] when no majority of the members can be reached.
    pub async fn read_barrier(&self) -> Result<(), WriteError> {
        self.store.read_barrier().await?;
        Ok(self.step(|_, _| ()).await?)
    }

    /// Registers an instance: published at once when it is ephemeral, durable when it is persistent. `address` is that of
    /// the caller.
    ///
    /// # Errors
    /// [`WriteError`].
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

    /// Registers an ephemeral instance where nothing has to be waited for.
    ///
    /// # Errors
    /// [`WriteError`].
    pub fn register_at_once(
        &self,
        address: &str,
        service: &ServiceKey,
        instance: Instance,
    ) -> Option<Result<(), WriteError>> {
        let client = ClientId::address(&instance.ip, instance.port, true);
        let registered = self.at_once(|naming, now| {
            naming.register_from(now, Some(address), &client, service, vec![instance])
        })?;
        Some(registered.map_err(WriteError::from))
    }

    /// Removes an instance; nothing happens when there is none.
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn deregister(
        &self,
        service: ServiceKey,
        ip: &str,
        port: u16,
        ephemeral: bool,
    ) -> Result<(), WriteError> {
        if ephemeral {
            let client = ClientId::address(ip, port, true);
            return Ok(self.step(move |naming, now| naming.deregister(now, &client, &service)).await?);
        }
        self.propose(Command::DeregisterInstance { service, address: format!("{ip}:{port}") }).await
    }

    /// Takes in a beat. A full one needs the `address` of the caller.
    ///
    /// # Errors
    /// [`WriteError`] when a full beat of an unknown instance cannot be registered.
    pub async fn beat(
        &self,
        address: Option<String>,
        service: ServiceKey,
        beat: Beat,
    ) -> Result<BeatReply, WriteError> {
        Ok(self.step(move |naming, now| naming.beat_from(now, address.as_deref(), &service, beat)).await??)
    }

    /// Takes in a beat where nothing has to be waited for.
    ///
    /// # Errors
    /// As [`Self::beat`].
    pub fn beat_at_once(
        &self,
        address: Option<&str>,
        service: &ServiceKey,
        beat: Beat,
    ) -> Option<Result<BeatReply, WriteError>> {
        let taken = self.at_once(|naming, now| naming.beat_from(now, address, service, beat))?;
        Some(taken.map_err(WriteError::from))
    }

    /// Remembers a subscriber that polls, unless `address` has reached its quota. The rules log that, and the client still sees
    /// changes with its next poll.
    ///
    /// # Errors
    /// [`NamingError`].
    pub async fn subscribe(&self, address: String, subscription: Subscription) -> Result<(), NamingError> {
        self.step(move |naming, now| naming.subscribe_from(now, Some(&address), subscription)).await.map(drop)
    }

    /// The same where nothing has to be waited for; answers whether it was done.
    pub fn subscribe_at_once(&self, address: &str, subscription: Subscription) -> bool {
        self.at_once(|naming, now| naming.subscribe_from(now, Some(address), subscription)).is_some()
    }

    /// Whether there is such a service.
    pub fn service_exists(&self, service: &ServiceKey) -> bool {
        self.published.get(service).is_some()
    }

    /// Creates a service without instances.
    ///
    /// # Errors
    /// [`WriteError::Exists`] and others.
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
        self.step(move |naming, _| naming.check_service_quota(&key)).await??;
        match self.propose(Command::CreateService { service, metadata }).await? {
            CreateOutcome::Exists => Err(WriteError::Exists(grouped)),
            CreateOutcome::Done => Ok(()),
        }
    }

    /// Replaces threshold, metadata and selector of a service.
    ///
    /// # Errors
    /// [`DeleteServiceError::NotFound`] for an unknown service, and others.
    pub async fn update_service(
        &self,
        service: ServiceKey,
        metadata: ServiceMetadata,
    ) -> Result<(), WriteError> {
        let known = self.published.get(&service);
        let known = known.ok_or_else(|| DeleteServiceError::NotFound(service.grouped()))?;
        let ServiceMetadata { protect_threshold, metadata, selector, .. } = metadata;
        let ephemeral = known.snapshot.ephemeral;
        let command = Command::UpdateService { service, ephemeral, protect_threshold, metadata, selector };
        self.propose(command).await
    }

    /// Removes a service without instances.
    ///
    /// # Errors
    /// [`WriteError::Delete`] and others.
    pub async fn delete_service(&self, service: ServiceKey) -> Result<(), WriteError> {
        let key = service.clone();
        self.step(move |naming, _| naming.delete_service(&key)).await??;
        let grouped = service.grouped();
        match self.propose(Command::DeleteService { service }).await? {
            DeleteOutcome::NotEmpty => Err(DeleteServiceError::NotEmpty(grouped).into()),
            DeleteOutcome::Done => Ok(()),
        }
    }

    /// Whether a persistent instance at `host` may come into this cluster, as far as health checks go.
    ///
    /// # Errors
    /// [`WriteError::Register`] when this node may not dial it, and others.
    pub async fn admit_target(
        &self,
        service: ServiceKey,
        cluster: String,
        host: ArcStr,
    ) -> Result<(), WriteError> {
        let judged = self.step(move |naming, _| naming.admit_target(&service, &cluster, &host)).await?;
        Ok(judged.map_err(RegisterError::from)?)
    }

    /// Replaces the settings of one cluster of an existing service.
    ///
    /// # Errors
    /// [`DeleteServiceError::NotFound`] for an unknown service, [`WriteError::Register`] when checks would begin that
    /// this node may not make, and others.
    pub async fn update_cluster(
        &self,
        service: ServiceKey,
        cluster: String,
        settings: ClusterSettings,
    ) -> Result<(), WriteError> {
        let known = self.published.get(&service);
        let known = known.ok_or_else(|| DeleteServiceError::NotFound(service.grouped()))?;
        let ephemeral = known.snapshot.ephemeral;
        let (key, name, new) = (service.clone(), cluster.clone(), settings.clone());
        let _lock = self.edit_locks.lock(&service).await;
        let check = move |naming: &mut Naming, _| -> Result<(), RegisterError> {
            naming.check_cluster_quota(&key, &name)?;
            Ok(naming.admit_checker(&key, &name, &new)?)
        };
        self.step(check).await??;
        self.propose(Command::UpdateCluster { service, ephemeral, cluster, settings }).await
    }

    /// Replaces an operator's overlay.
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn set_overlay(
        &self,
        service: ServiceKey,
        metadata_id: String,
        overlay: Overlay,
    ) -> Result<(), WriteError> {
        self.propose(Command::SetOverlay { service, metadata_id, overlay: Some(overlay) }).await
    }

    /// Changes what is given of an operator's overlay.
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn patch_overlay(
        &self,
        service: ServiceKey,
        metadata_id: String,
        enabled: Option<bool>,
        weight: Option<f64>,
        metadata: Option<Metadata>,
    ) -> Result<(), WriteError> {
        self.propose(Command::PatchOverlay { service, metadata_id, enabled, weight, metadata }).await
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
            let (key, ids, pairs) = (service.clone(), metadata_ids.clone(), pairs.clone());
            self.step(move |naming, _| naming.check_overlay_growth(&key, &ids, &pairs, limit)).await??;
        }
        self.propose(Command::BatchMetadata { service, metadata_ids, edit }).await
    }

    /// Sets the health of a persistent instance by hand. Whether that is allowed is the caller's to ask
    /// ([`Naming::health_is_manual`]).
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn set_health(
        &self,
        service: ServiceKey,
        ip: &str,
        port: u16,
        healthy: bool,
    ) -> Result<(), WriteError> {
        let flips = vec![HealthFlip { service, address: format!("{ip}:{port}"), healthy }];
        self.propose(Command::SetHealth { flips }).await
    }

    /// Sets a switch, on this node alone when `here_only` (N181). An unknown entry changes nothing (N180).
    ///
    /// # Errors
    /// [`WriteError::Switch`] when the value does not fit, and others.
    pub async fn set_switch(&self, entry: String, value: String, here_only: bool) -> Result<(), WriteError> {
        let mut switches = Switches::clone(&self.switches());
        if !switches.set(&entry, &value)? {
            return Ok(());
        }
        if here_only {
            return Ok(self.step(move |naming, now| naming.override_switches(now, switches)).await?);
        }
        self.propose(Command::SetSwitch { entry, value }).await
    }

    /// Hands in how a check ended.
    ///
    /// # Errors
    /// [`NamingError`].
    pub async fn probed(&self, id: TargetId, report: Report) -> Result<(), NamingError> {
        self.step(move |naming, now| naming.probed(now, id, report)).await
    }

    /// Carries out a durable write that the rules asked for.
    ///
    /// # Errors
    /// [`ProposeError`]; the rules ask again.
    pub(crate) async fn carry_out<O: CommandOutcome>(&self, command: Command) -> Result<O, ProposeError> {
        self.store.execute(command).await
    }
}
