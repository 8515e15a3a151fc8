//! A loaded plugin version: its code, limits, idle instances, quarantine state and metrics.

use crate::call_clock::{self, ComputeQueue, IoWatch};
use crate::input::candidates::FilterSubscriber;
use crate::input::requests::CheckCall;
use crate::input::sealed_secrets::{SealedSecrets, guest_settings};
use crate::net::egress::{EgressPolicy, HostGrants};
use crate::policy::call_scope::{CallScope, EgressContext};
use crate::policy::manifest::{InstanceMode, ManifestLimits, PluginManifest};
use crate::policy::operator_limits::{CappedLimits, PluginLimitCaps, apply_caps};
use crate::runtime::backtrace::{BacktraceLog, StackFrame};
use crate::runtime::caller::PluginCaller;
use crate::runtime::circuit_breaker::{CallOutcome, CircuitBreakers, QuarantineScope};
use crate::runtime::client_certificates::ClientCertificates;
use crate::runtime::code::LazyCode;
use crate::runtime::engine::EpochTicker;
use crate::runtime::metrics::PluginMeter;
use crate::sandbox::connection_pool::{PooledConnection, ProbeConnectionPool};
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::sandbox::probe_replay::ProbeReplayCache;
use crate::sandbox::world::{Exports, LinkedWorld};
use crate::{FaultKind, PluginError, QuarantineExtent};
use muster_core::{
    Millis, ServiceKey,
    verdicts::plugin::{Descriptor, PluginKind, Settings},
};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{sync::Semaphore, time::Instant};
use wasmtime::{Engine, Store, UpdateDeadline};

/// Maximum number of bytes that one host call may copy from the guest.
const MAX_HOSTCALL_BYTES: usize = 1 << 20;
/// Epochs for which a hook runs before it yields.
/// It then waits behind all busy probes, and has most to deliver in an outage, when they are many.
const HOOK_TICKS_PER_TURN: u32 = 10;
/// Idle time after which an instance is discarded.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// State shared by all plugins of a host.
pub(crate) struct HostShared {
    pub(crate) engine: Engine,
    /// Serialises compilation, which takes a whole core on a shared machine.
    pub(crate) compiling: Mutex<()>,
    pub(crate) ticker: EpochTicker,
    pub(crate) io_watch: Arc<IoWatch>,
    pub(crate) guest_threads: usize,
    /// Permits for calls across all plugins; fewer than the pool has slots.
    pub(crate) in_flight: Semaphore,
    pub(crate) max_in_flight: usize,
    pub(crate) idle: IdleSlots,
    pub(crate) started: Instant,
    /// Hosts besides their targets that the operator allows health checks to reach, by plugin name.
    pub(crate) host_grants: HostGrants,
    /// The operator's resource caps, by plugin name.
    pub(crate) limit_caps: BTreeMap<String, PluginLimitCaps>,
    /// DNS server for resolving granted hosts. `None` uses the servers in `/etc/resolv.conf`.
    pub(crate) name_server: Option<SocketAddr>,
    /// The backtrace of the latest aborted call that had no tape.
    pub(crate) last_backtrace: Mutex<Vec<StackFrame>>,
}

/// Pool slots for idle instances across all plugins: those not reserved for in-flight calls. One plugin's
/// idle instances therefore never block another's calls.
pub(crate) struct IdleSlots(AtomicUsize);

impl IdleSlots {
    pub(crate) fn new(slots: usize) -> Self {
        Self(AtomicUsize::new(slots))
    }

    fn try_acquire(&self) -> bool {
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, |remaining| remaining.checked_sub(1)).is_ok()
    }

    fn release(&self, slots: usize) {
        self.0.fetch_add(slots, Ordering::Relaxed);
    }
}

/// One version of one plugin.
pub(crate) struct LoadedPlugin {
    pub(crate) name: Arc<str>,
    /// The manifest with the effective limits.
    pub(crate) manifest: PluginManifest,
    /// Limits before the operator's caps were applied.
    requested_limits: ManifestLimits,
    capped: CappedLimits,
    pub(crate) descriptor: Arc<Descriptor>,
    pub(crate) inspection: crate::ComponentInfo,
    pub(crate) shared: Arc<HostShared>,
    pub(crate) meter: PluginMeter,
    pub(super) backtrace_log: BacktraceLog,
    pub(crate) permits: Semaphore,
    pub(crate) compute_queue: Arc<ComputeQueue>,
    pub(crate) certificates: ClientCertificates,
    /// Hosts that it may reach besides its targets.
    pub(crate) egress: Arc<EgressPolicy>,
    /// Secrets hidden from the guest.
    pub(crate) sealed: SealedSecrets,
    pub(crate) replay_cache: ProbeReplayCache,
    /// Connections pooled by its probes.
    pub(crate) pool: ProbeConnectionPool,
    pub(crate) code: Arc<LazyCode<LinkedWorld>>,
    breakers: Mutex<CircuitBreakers>,
    #[expect(
        clippy::vec_box,
        reason = "calls hold an instance by its box, so that their futures stay small"
    )]
    idle: Mutex<Vec<Box<GuestInstance>>>,
    /// Replaced by another version; nothing is pooled any more.
    retired: AtomicBool,
    /// Disabled by an operator.
    disabled: AtomicBool,
    has_secrets: bool,
}

/// One instance. Always boxed because it is moved often.
pub(crate) struct GuestInstance {
    pub(crate) store: Store<GuestState>,
    pub(crate) exports: Exports,
    calls: u32,
    idle_since: Instant,
    tenant: Option<Box<str>>,
}

impl LoadedPlugin {
    /// Creates a plugin with a placeholder descriptor.
    pub(crate) fn new(
        shared: Arc<HostShared>,
        mut manifest: PluginManifest,
        inspection: crate::ComponentInfo,
        code: Arc<LazyCode<LinkedWorld>>,
    ) -> Self {
        let requested = manifest.limits.clone();
        let caps = shared.limit_caps.get(&manifest.plugin.name).copied().unwrap_or_default();
        let capped = apply_caps(caps, &mut manifest);
        let permits = Semaphore::new(manifest.limits.in_flight as usize);
        let placeholder = Descriptor {
            name: manifest.plugin.name.clone(),
            version: String::new(),
            summary: String::new(),
            settings: Vec::new(),
        };
        let granted = shared.host_grants.for_plugin(&manifest.plugin.name);
        // The older world passes the target as an argument, so the host cannot tell whether the check reads
        // it.
        let is_prober = |export: &String| export.starts_with("muster:plugin/prober@");
        let is_pure = manifest.instances.pure && inspection.exports.iter().any(is_prober);
        let egress = EgressPolicy { requested: manifest.grants.hosts.clone(), granted };
        Self {
            name: manifest.plugin.name.as_str().into(),
            manifest,
            requested_limits: requested,
            capped,
            descriptor: Arc::new(placeholder),
            inspection,
            compute_queue: ComputeQueue::new(shared.guest_threads),
            certificates: ClientCertificates::default(),
            shared,
            meter: PluginMeter::default(),
            backtrace_log: BacktraceLog::default(),
            permits,
            egress: Arc::new(egress),
            sealed: SealedSecrets::default(),
            replay_cache: ProbeReplayCache::new(is_pure),
            pool: ProbeConnectionPool::new(),
            code,
            breakers: Mutex::default(),
            idle: Mutex::default(),
            retired: AtomicBool::new(false),
            disabled: AtomicBool::new(false),
            has_secrets: false,
        }
    }

    pub(crate) const fn kind(&self) -> PluginKind {
        self.manifest.plugin.kind
    }

    /// Returns whether the manifest lowers the number of concurrent calls.
    /// That may protect the targets, so it also applies to calls that wait without an instance.
    pub(crate) fn limits_own_calls(&self) -> bool {
        self.manifest.limits.in_flight < ManifestLimits::default().in_flight
    }

    /// Returns whether any call holds an instance, or waits for one.
    pub(crate) fn uses_instances(&self) -> bool {
        self.permits.available_permits() < self.manifest.limits.in_flight as usize
    }

    /// Returns whether half of the instances that its calls may use are taken.
    pub(crate) fn is_short_of_instances(&self) -> bool {
        2 * self.shared.in_flight.available_permits() <= self.shared.max_in_flight
            || 2 * self.permits.available_permits() <= self.manifest.limits.in_flight as usize
    }

    /// Returns the settings as the guest sees them.
    pub(crate) fn guest_settings<'a>(&'a self, settings: &'a Settings) -> Vec<(&'a str, &'a str)> {
        guest_settings(&self.descriptor, &self.sealed, settings)
    }

    /// Returns the manifest as signed, with its requested limits.
    pub(crate) fn signed_manifest(&self) -> PluginManifest {
        PluginManifest { limits: self.requested_limits.clone(), ..self.manifest.clone() }
    }

    /// Sets the validated descriptor.
    pub(crate) fn with_descriptor(self, descriptor: Descriptor, sealed: SealedSecrets) -> Self {
        // Sealed secrets never enter an instance.
        let has_secrets = !sealed.covers_all(&descriptor);
        Self { descriptor: Arc::new(descriptor), sealed, has_secrets, meter: PluginMeter::default(), ..self }
    }

    /// Waits until the plugin is compiled.
    pub(crate) async fn compile(&self) -> Result<(), PluginError> {
        self.code.get().await.map(drop).map_err(|error| PluginError::Fault {
            plugin: self.name.to_string(),
            kind: FaultKind::Internal,
            setting: None,
            message: error.to_string(),
        })
    }

    /// Returns the error for a timeout of an endpoint other than a check's target.
    pub(crate) fn endpoint_timed_out(&self, after: Duration) -> PluginError {
        PluginError::EndpointTimedOut { plugin: self.name.to_string(), after }
    }

    /// Returns the key that isolates instances by namespace. `None` if no secrets are involved, so that all
    /// namespaces share instances.
    pub(crate) fn tenant(&self, namespace: &str) -> Option<Box<str>> {
        self.has_secrets.then(|| namespace.into())
    }

    /// Creates an instance with `call` already started, so that instantiation runs under the call's limits.
    pub(crate) async fn instantiate(
        &self,
        call: CallState,
        tenant: Option<Box<str>>,
    ) -> wasmtime::Result<Box<GuestInstance>> {
        let state = GuestState::new(
            Arc::clone(&self.name),
            &self.manifest,
            EgressContext {
                policy: Arc::clone(&self.egress),
                name_server: self.shared.name_server,
                capped: self.capped,
            },
            call.tape.as_ref(),
        );
        let mut store = Store::new(&self.shared.engine, state);
        store.limiter(|state| &mut state.memory);
        store.set_hostcall_fuel(MAX_HOSTCALL_BYTES);
        let queue = Arc::clone(&self.compute_queue);
        store.epoch_deadline_callback(move |mut store| tick(&mut store.data_mut().call, &queue));
        store.set_epoch_deadline(1);
        store.data_mut().begin_call(call);
        let exports = self.code.get().await?.instantiate(&mut store).await?;
        Ok(Box::new(GuestInstance { store, exports, calls: 0, idle_since: self.shared.started, tenant }))
    }

    /// Takes the most recently used idle instance, if any.
    pub(crate) fn take_idle(&self, tenant: Option<&str>) -> Option<Box<GuestInstance>> {
        let mut idle = self.idle.lock();
        let index = idle.iter().rposition(|guest| guest.tenant.as_deref() == tenant)?;
        self.shared.idle.release(1);
        // Preserve the order: the most recently used instance is warm.
        Some(idle.remove(index))
    }

    /// Pools an instance after a successful call, or discards it if it must not be reused.
    pub(crate) fn release_instance(&self, mut guest: Box<GuestInstance>, now: Instant) {
        let policy = &self.manifest.instances;
        guest.calls += 1;
        guest.idle_since = now;
        // WASI sockets could still be connected to the previous target.
        let is_single_use = policy.mode == InstanceMode::Fresh || self.manifest.grants.wasi_sockets;
        // A validator could show one publisher the content of another.
        let is_single_use = is_single_use || self.kind() == PluginKind::ConfigValidator;
        let state = guest.store.data();
        let is_exhausted = guest.calls >= policy.calls
            || state.memory.is_over_half_full()
            || state.call.open_connections > 0;
        if is_single_use || is_exhausted || self.retired.load(Ordering::Acquire) {
            return;
        }
        let mut idle = self.idle.lock();
        let has_slot = idle.len() < policy.idle && self.shared.idle.try_acquire();
        if has_slot {
            idle.push(guest);
        }
    }

    /// Pools a connection for the next identical probe.
    pub(crate) fn pool_connection(&self, call: &CheckCall, pooled: PooledConnection) {
        if self.manifest.instances.mode == InstanceMode::Fresh {
            // In this mode no state survives a call.
            return;
        }
        self.pool.put(call, pooled);
        // The version may have been retired concurrently.
        if self.retired.load(Ordering::Acquire) {
            drop(self.pool.clear());
        }
    }

    /// Clears the replay cache and the connection pool, because the plugin is quarantined and must prove that
    /// it works, or is retired. Dropping the returned value closes connections, which can be slow.
    #[must_use]
    pub(crate) fn clear_caches(&self) -> impl Sized + use<> {
        self.replay_cache.clear();
        self.pool.clear()
    }

    /// Discards instances and connections that have been idle too long.
    pub(crate) fn sweep(&self, now: Instant) {
        self.pool.sweep(now);
        self.certificates.sweep(now);
        self.breakers.lock().targets.sweep(millis_since(self.shared.started, now));
        let mut idle = self.idle.lock();
        let expired: Vec<_> = idle
            .extract_if(.., |guest| now.saturating_duration_since(guest.idle_since) >= IDLE_TIMEOUT)
            .collect();
        drop(idle);
        self.shared.idle.release(expired.len());
        // Drop outside the lock: tearing down an instance is slow.
        drop(expired);
    }

    /// Retires this version: in-flight calls finish, and nothing more is pooled. Returns the pooled
    /// resources, which are slow to drop.
    #[must_use]
    pub(crate) fn retire(&self) -> impl Sized + use<> {
        self.retired.store(true, Ordering::Release);
        let instances = std::mem::take(&mut *self.idle.lock());
        self.shared.idle.release(instances.len());
        (instances, self.clear_caches())
    }

    /// Marks this version as active again.
    pub(crate) fn reactivate(&self) {
        self.retired.store(false, Ordering::Release);
    }

    pub(crate) fn set_disabled(&self, disabled: bool) {
        self.disabled.store(disabled, Ordering::Release);
    }

    /// Returns whether an operator has disabled the plugin.
    pub(crate) fn is_disabled(&self) -> bool {
        self.disabled.load(Ordering::Acquire)
    }

    /// Returns on whose behalf a filter is called for a subscriber of `service`.
    pub(crate) fn filter_caller(&self, service: &ServiceKey, subscriber: &FilterSubscriber) -> PluginCaller {
        let service = PluginCaller::for_service(service.namespace(), service.group(), service.name());
        self.breakers.lock().filter_caller(service, subscriber)
    }

    /// Admits a call unless the plugin is disabled or quarantined, globally or for this caller.
    pub(crate) fn admit(&self, now: Instant, caller: PluginCaller) -> Result<AdmittedCall<'_>, PluginError> {
        if self.is_disabled() {
            return Err(PluginError::Disabled { plugin: self.name.to_string() });
        }
        let admitted = self.breakers.lock().admit(millis_since(self.shared.started, now), caller);
        admitted
            .map(|()| AdmittedCall {
                breakers: &self.breakers,
                epoch: self.shared.started,
                name: &self.name,
                caller,
            })
            .map_err(|scope| {
                let (extent, remaining) = match scope {
                    QuarantineScope::Global(remaining) => (QuarantineExtent::Plugin, remaining),
                    QuarantineScope::PerCaller(remaining)
                        if matches!(caller, PluginCaller::Subscribers(_)) =>
                    {
                        (QuarantineExtent::Subscribers, remaining)
                    }
                    QuarantineScope::PerCaller(remaining) => (QuarantineExtent::Service, remaining),
                    QuarantineScope::PerTarget(remaining) => (QuarantineExtent::Instance, remaining),
                };
                let retry_in = Duration::from_millis(remaining.0);
                PluginError::Quarantined { plugin: self.name.to_string(), extent, retry_in }
            })
    }

    /// Returns the minimum remaining quarantine if the plugin serves no caller, or `None` if it serves one or
    /// has no recent faults.
    pub(crate) fn quarantined(&self) -> Option<Duration> {
        self.breakers
            .lock()
            .quarantined(millis_since(self.shared.started, Instant::now()))
            .map(|remaining| Duration::from_millis(remaining.0))
    }
}

fn millis_since(epoch: Instant, now: Instant) -> Millis {
    Millis(u64::try_from(now.saturating_duration_since(epoch).as_millis()).unwrap_or(u64::MAX))
}

/// A call admitted by the breaker. If dropped unfinished (the caller cancelled), its outcome is neutral.
pub(crate) struct AdmittedCall<'a> {
    breakers: &'a Mutex<CircuitBreakers>,
    epoch: Instant,
    name: &'a str,
    caller: PluginCaller,
}

impl AdmittedCall<'_> {
    /// Records the call's outcome.
    pub(crate) fn finish(self, outcome: CallOutcome, now: Instant) {
        self.record((outcome, 0), now);
        std::mem::forget(self);
    }

    /// Records a fault that used `cpu_permille` of its CPU limit. Returns whether it triggered a quarantine
    /// that leaves no caller served.
    pub(crate) fn fail(mut self, scope: &CallScope, cpu_permille: u16, now: Instant) -> bool {
        if let CallScope::Filter(view) = scope {
            let now = millis_since(self.epoch, now);
            self.caller = self.breakers.lock().attribute_fault(now, self.caller, &view.reads);
        }
        let quarantined = self.record((CallOutcome::Fault, cpu_permille), now);
        std::mem::forget(self);
        quarantined
    }

    fn record(&self, outcome: (CallOutcome, u16), now: Instant) -> bool {
        let mut breakers = self.breakers.lock();
        let now = millis_since(self.epoch, now);
        let opened = breakers.record_call(now, self.caller, outcome);
        let serves_none = opened.is_some() && breakers.quarantined(now).is_some();
        drop(breakers);
        let plugin = self.name;
        match opened {
            None => {}
            Some(QuarantineScope::PerCaller(Millis(for_ms)))
                if matches!(self.caller, PluginCaller::Subscribers(_)) =>
            {
                tracing::warn!(
                    plugin,
                    for_ms,
                    "plugin quarantined for some subscribers after repeated faults"
                );
            }
            Some(QuarantineScope::PerCaller(Millis(for_ms))) => {
                tracing::warn!(plugin, for_ms, "plugin quarantined for one service after repeated faults");
            }
            Some(QuarantineScope::PerTarget(Millis(for_ms))) => {
                tracing::warn!(plugin, for_ms, "plugin quarantined for one instance after repeated faults");
            }
            Some(QuarantineScope::Global(Millis(for_ms))) => {
                tracing::warn!(plugin, for_ms, "plugin quarantined after repeated faults");
            }
        }
        serves_none
    }
}

impl Drop for AdmittedCall<'_> {
    fn drop(&mut self) {
        self.record((CallOutcome::Neutral, 0), Instant::now());
    }
}

/// The guest exceeded its CPU limit.
#[derive(Debug, thiserror::Error)]
#[error("out of CPU")]
pub(crate) struct OutOfCpu;

/// Handles the end of an epoch. One that elapsed while the guest waited is not charged. Yields through tokio
/// so that timers and I/O are polled, which wasmtime's own yield does not allow (pitfall 1).
fn tick(call: &mut CallState, queue: &Arc<ComputeQueue>) -> wasmtime::Result<UpdateDeadline> {
    if std::mem::take(&mut call.skip_next_tick) {
        return Ok(UpdateDeadline::Continue(1));
    }
    // Epochs also end while the thread is preempted. The measurement lacks the first and the current one.
    let is_overcharged =
        call_clock::cpu_time().is_some_and(|used| used.as_millis() + 2 <= u128::from(call.used_ticks));
    if !is_overcharged {
        call.ticks = call.ticks.checked_sub(1).ok_or(OutOfCpu)?;
        call.used_ticks += 1;
    }
    if matches!(call.scope, CallScope::Hook(..)) && !call.used_ticks.is_multiple_of(HOOK_TICKS_PER_TURN) {
        return Ok(UpdateDeadline::Continue(1));
    }
    call.yielded_at = Some(Instant::now());
    Ok(UpdateDeadline::YieldCustom(1, Box::pin(Arc::clone(queue).yield_thread(call.used_ticks))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hook_yields_less_often_within_the_same_cpu_budget() {
        for (scope, expected_yields) in [(CallScope::Nothing, 30), (CallScope::Hook(Arc::default(), None), 3)]
        {
            let mut call = CallState::without_budget(Instant::now());
            call.scope = scope;
            call.ticks = 30;
            let updates: Vec<_> =
                std::iter::from_fn(|| tick(&mut call, &ComputeQueue::new(1)).ok()).collect();
            let yields = updates.iter().filter(|update| matches!(update, UpdateDeadline::YieldCustom(..)));
            assert_eq!((updates.len(), yields.count()), (30, expected_yields));
        }
    }
}
