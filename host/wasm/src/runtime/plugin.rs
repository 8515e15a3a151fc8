//! A loaded plugin version: its code, limits, idle instances, quarantine state and metrics.

use crate::PluginError;
use crate::input::requests::CheckCall;
use crate::input::sealed_secrets::Sealed;
use crate::net::egress::{Beyond, Operator};
use crate::policy::call_scope::Reaching;
use crate::policy::manifest::{InstanceMode, Limits, Manifest};
use crate::policy::operator_limits::{Bounds, Narrowed, narrow};
use crate::runtime::circuit_breaker::{Breakers, End, Off, Party};
use crate::runtime::engine::Ticker;
use crate::runtime::metrics::Meter;
use crate::sandbox::connection_pool::{Kept, Pool};
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::sandbox::probe_replay::Openings;
use crate::sandbox::world::World;
use muster_core::{Millis, plugin::Descriptor};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{sync::Semaphore, time::Instant};
use wasmtime::{Engine, Store, UpdateDeadline};

/// Maximum number of bytes that one host call may copy from the guest.
const HOSTCALL_BYTES: usize = 1 << 20;
/// Idle time after which an instance is discarded.
const IDLE: Duration = Duration::from_secs(60);

/// State shared by all plugins of a host.
pub(crate) struct Core {
    pub(crate) engine: Engine,
    /// Serialises compilation, which takes a whole core on a shared machine.
    pub(crate) compiling: Mutex<()>,
    pub(crate) ticker: Ticker,
    /// Permits for calls across all plugins; fewer than the pool has slots.
    pub(crate) in_flight: Semaphore,
    pub(crate) idle: IdleRoom,
    pub(crate) began: Instant,
    /// Hosts besides their targets that the operator allows health checks to reach, by plugin name.
    pub(crate) granted: Operator,
    /// The operator's resource caps, by plugin name.
    pub(crate) bounds: BTreeMap<String, Bounds>,
    /// DNS server for resolving granted hosts. `None` uses the servers in `/etc/resolv.conf`.
    pub(crate) name_server: Option<SocketAddr>,
}

/// Pool slots for idle instances across all plugins: those not reserved for in-flight calls. One plugin's
/// idle instances therefore never block another's calls.
pub(crate) struct IdleRoom(AtomicUsize);

impl IdleRoom {
    pub(crate) fn new(places: usize) -> Self {
        Self(AtomicUsize::new(places))
    }

    fn take(&self) -> bool {
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
    }

    fn give(&self, places: usize) {
        self.0.fetch_add(places, Ordering::Relaxed);
    }
}

/// One version of one plugin.
pub(crate) struct Plugin<W: World> {
    pub(crate) name: Arc<str>,
    /// The manifest with the effective limits.
    pub(crate) manifest: Manifest,
    /// Limits before the operator's caps were applied.
    asked: Limits,
    narrowed: Narrowed,
    pub(crate) descriptor: Arc<Descriptor>,
    pub(crate) inspection: crate::Inspection,
    pub(crate) core: Arc<Core>,
    pub(crate) meter: Meter,
    pub(crate) permits: Semaphore,
    /// Hosts that it may reach besides its targets.
    pub(crate) beyond: Arc<Beyond>,
    /// Secrets hidden from the guest.
    pub(crate) sealed: Sealed,
    pub(crate) openings: Openings,
    /// Connections pooled by its probes.
    pool: Pool,
    pre: W::Pre,
    breakers: Mutex<Breakers>,
    idle: Mutex<Vec<Box<Guest<W>>>>,
    /// Replaced by another version; nothing is pooled any more.
    retired: AtomicBool,
    /// Disabled by an operator.
    called_off: AtomicBool,
    has_secrets: bool,
}

/// One instance. Always boxed because it is moved often.
pub(crate) struct Guest<W: World> {
    pub(crate) store: Store<GuestState>,
    pub(crate) exports: W::Exports,
    calls: u32,
    since: Instant,
    realm: Option<Box<str>>,
}

impl<W: World> Plugin<W> {
    /// Creates a plugin with a placeholder descriptor.
    pub(crate) fn new(
        core: Arc<Core>,
        mut manifest: Manifest,
        inspection: crate::Inspection,
        pre: W::Pre,
    ) -> Self {
        let asked = manifest.limits.clone();
        let bounds = core.bounds.get(&manifest.plugin.name).copied().unwrap_or_default();
        let narrowed = narrow(bounds, &mut manifest);
        let permits = Semaphore::new(manifest.limits.in_flight as usize);
        let nothing = Descriptor {
            name: manifest.plugin.name.clone(),
            version: String::new(),
            summary: String::new(),
            settings: Vec::new(),
        };
        let granted = core.granted.of(&manifest.plugin.name);
        // The older world passes the target as an argument, so the host cannot tell whether the check reads
        // it.
        let asks = |export: &String| export.starts_with("muster:plugin/prober@");
        let is_pure = manifest.instances.pure && inspection.exports.iter().any(asks);
        let beyond = Beyond { requested: manifest.grants.hosts.clone(), granted };
        Self {
            name: manifest.plugin.name.as_str().into(),
            manifest,
            asked,
            narrowed,
            descriptor: Arc::new(nothing),
            inspection,
            core,
            meter: Meter::default(),
            permits,
            beyond: Arc::new(beyond),
            sealed: Sealed::default(),
            openings: Openings::new(is_pure),
            pool: Pool::new(),
            pre,
            breakers: Mutex::default(),
            idle: Mutex::default(),
            retired: AtomicBool::new(false),
            called_off: AtomicBool::new(false),
            has_secrets: false,
        }
    }

    /// Returns the manifest as signed, with its requested limits.
    pub(crate) fn signed_manifest(&self) -> Manifest {
        Manifest { limits: self.asked.clone(), ..self.manifest.clone() }
    }

    /// Sets the validated descriptor.
    pub(crate) fn described(self, descriptor: Descriptor, sealed: Sealed) -> Self {
        // Sealed secrets never enter an instance.
        let has_secrets = !sealed.has_all(&descriptor);
        Self { descriptor: Arc::new(descriptor), sealed, has_secrets, meter: Meter::default(), ..self }
    }

    /// Returns the error for a timeout of an endpoint other than a check's target.
    pub(crate) fn endpoint_timed_out(&self, after: Duration) -> PluginError {
        PluginError::EndpointTimedOut { plugin: self.name.to_string(), after }
    }

    /// Returns the key that isolates instances by namespace. `None` if no secrets are involved, so that all
    /// namespaces share instances.
    pub(crate) fn realm(&self, namespace: &str) -> Option<Box<str>> {
        self.has_secrets.then(|| namespace.into())
    }

    /// Creates an instance with `call` already started, so that instantiation runs under the call's limits.
    pub(crate) async fn instantiate(
        &self,
        call: CallState,
        realm: Option<Box<str>>,
    ) -> wasmtime::Result<Box<Guest<W>>> {
        let state = GuestState::new(
            Arc::clone(&self.name),
            &self.manifest,
            Reaching {
                beyond: Arc::clone(&self.beyond),
                name_server: self.core.name_server,
                narrowed: self.narrowed,
            },
            call.tape.as_ref(),
        );
        let mut store = Store::new(&self.core.engine, state);
        store.limiter(|state| &mut state.memory);
        store.set_hostcall_fuel(HOSTCALL_BYTES);
        store.epoch_deadline_callback(|mut store| tick(&mut store.data_mut().call));
        store.set_epoch_deadline(1);
        store.data_mut().begin(call);
        let exports = W::instantiate(&self.pre, &mut store).await?;
        Ok(Box::new(Guest { store, exports, calls: 0, since: self.core.began, realm }))
    }

    /// Takes the most recently used idle instance, if any.
    pub(crate) fn take_idle(&self, realm: Option<&str>) -> Option<Box<Guest<W>>> {
        let mut idle = self.idle();
        let at = idle.iter().rposition(|guest| guest.realm.as_deref() == realm)?;
        self.core.idle.give(1);
        // Preserve the order: the most recently used instance is warm.
        Some(idle.remove(at))
    }

    /// Pools an instance after a successful call, or discards it if it is spent.
    pub(crate) fn give_back(&self, mut guest: Box<Guest<W>>, now: Instant) {
        let bounds = &self.manifest.instances;
        guest.calls += 1;
        guest.since = now;
        // WASI sockets could still be connected to the previous target.
        let single = bounds.mode == InstanceMode::Fresh || self.manifest.grants.wasi_sockets;
        let state = guest.store.data();
        let spent = guest.calls >= bounds.calls || state.memory.is_swollen() || state.call.open > 0;
        if single || spent || self.retired.load(Ordering::Acquire) {
            return;
        }
        let mut idle = self.idle();
        let kept = idle.len() < bounds.idle && self.core.idle.take();
        if kept {
            idle.push(guest);
        }
    }

    /// Takes the pooled connection for this probe.
    pub(crate) fn kept(&self, call: &CheckCall) -> Option<Kept> {
        self.pool.take(call)
    }

    /// Pools a connection for the next identical probe.
    pub(crate) fn keep(&self, call: &CheckCall, kept: Kept) {
        if self.manifest.instances.mode == InstanceMode::Fresh {
            // In this mode no state survives a call.
            return;
        }
        self.pool.leave(call, kept);
        // The version may have been retired concurrently.
        if self.retired.load(Ordering::Acquire) {
            drop(self.pool.clear());
        }
    }

    /// Clears the replay cache and the connection pool, because the plugin is quarantined and must prove that
    /// it works, or is retired. Dropping the returned value closes connections, which can be slow.
    #[must_use]
    pub(crate) fn forget(&self) -> impl Sized + use<W> {
        self.openings.forget();
        self.pool.clear()
    }

    /// Discards instances and connections that have been idle too long.
    pub(crate) fn sweep(&self, now: Instant) {
        self.pool.sweep(now);
        let mut idle = self.idle();
        let old: Vec<_> =
            idle.extract_if(.., |guest| now.saturating_duration_since(guest.since) >= IDLE).collect();
        drop(idle);
        self.core.idle.give(old.len());
        // Drop outside the lock: tearing down an instance is slow.
        drop(old);
    }

    /// Retires this version: in-flight calls finish, and nothing more is pooled. Returns the pooled
    /// resources, which are slow to drop.
    #[must_use]
    pub(crate) fn retire(&self) -> impl Sized + use<W> {
        self.retired.store(true, Ordering::Release);
        let old = std::mem::take(&mut *self.idle());
        self.core.idle.give(old.len());
        (old, self.forget())
    }

    /// Marks this version as active again.
    pub(crate) fn revive(&self) {
        self.retired.store(false, Ordering::Release);
    }

    pub(crate) fn call_off(&self, off: bool) {
        self.called_off.store(off, Ordering::Release);
    }

    /// Returns whether an operator has disabled the plugin.
    pub(crate) fn is_called_off(&self) -> bool {
        self.called_off.load(Ordering::Acquire)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Box<Guest<W>>>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Admits a call unless the plugin is disabled or quarantined, globally or for this caller.
    pub(crate) fn admit(&self, now: Instant, party: Party) -> Result<Admitted<'_>, PluginError> {
        if self.is_called_off() {
            return Err(PluginError::CalledOff { plugin: self.name.to_string() });
        }
        let admitted = self.breakers().admit(since(self.core.began, now), party);
        admitted
            .map(|()| Admitted { breakers: &self.breakers, began: self.core.began, name: &self.name, party })
            .map_err(|off| {
                let (is_for_all, left) = match off {
                    Off::All(left) => (true, left),
                    Off::One(left) => (false, left),
                };
                let retry_in = Duration::from_millis(left.0);
                PluginError::Quarantined { plugin: self.name.to_string(), is_for_all, retry_in }
            })
    }

    /// Returns the minimum remaining quarantine if the plugin serves no caller, or `None` if it serves one or
    /// has no recent faults.
    pub(crate) fn quarantined(&self) -> Option<Duration> {
        self.breakers()
            .quarantined(since(self.core.began, Instant::now()))
            .map(|left| Duration::from_millis(left.0))
    }

    fn breakers(&self) -> MutexGuard<'_, Breakers> {
        self.breakers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn since(began: Instant, now: Instant) -> Millis {
    Millis(u64::try_from(now.saturating_duration_since(began).as_millis()).unwrap_or(u64::MAX))
}

/// A call admitted by the breaker. If dropped unfinished (the caller cancelled), its outcome is neutral.
pub(crate) struct Admitted<'a> {
    breakers: &'a Mutex<Breakers>,
    began: Instant,
    name: &'a str,
    party: Party,
}

impl Admitted<'_> {
    /// Records the call's outcome. Returns whether it triggered a quarantine that leaves no caller served.
    pub(crate) fn ended(self, end: End, now: Instant) -> bool {
        let quarantined = self.tell(end, now);
        std::mem::forget(self);
        quarantined
    }

    fn tell(&self, end: End, now: Instant) -> bool {
        let mut breakers = self.breakers.lock().unwrap_or_else(PoisonError::into_inner);
        let now = since(self.began, now);
        let opened = breakers.ended(now, self.party, end);
        let serves_nobody = opened.is_some() && breakers.quarantined(now).is_some();
        drop(breakers);
        let plugin = self.name;
        match opened {
            None => {}
            Some(Off::One(Millis(for_ms))) => {
                tracing::warn!(
                    plugin,
                    for_ms,
                    "plugin quarantined for one service after repeated faults"
                );
            }
            Some(Off::All(Millis(for_ms))) => {
                tracing::warn!(plugin, for_ms, "plugin quarantined after repeated faults");
            }
        }
        serves_nobody
    }
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        self.tell(End::Neither, Instant::now());
    }
}

/// The guest exceeded its CPU limit.
#[derive(Debug, thiserror::Error)]
#[error("out of CPU")]
pub(crate) struct OutOfCpu;

/// Handles the end of an epoch. One that elapsed while the guest waited is not charged. Yields through tokio
/// so that timers and I/O are polled, which wasmtime's own yield does not allow (pitfall 1).
fn tick(call: &mut CallState) -> wasmtime::Result<UpdateDeadline> {
    if std::mem::take(&mut call.credit) {
        return Ok(UpdateDeadline::Continue(1));
    }
    call.ticks = call.ticks.checked_sub(1).ok_or(OutOfCpu)?;
    Ok(UpdateDeadline::YieldCustom(1, Box::pin(tokio::task::yield_now())))
}
