//! The plugin host: owns the guest runtime, and loads and lists plugins.

use crate::error::{HostError, LoadError};
use crate::kinds::health_check::{HealthCheck, VersionRef};
use crate::kinds::push_filter::PushFilter;
use crate::net::egress::{HostGrants, HostRule};
use crate::policy::manifest::PluginManifest;
use crate::policy::operator_limits::PluginLimitCaps;
use crate::runtime::backtrace::StackFrame;
use crate::runtime::client_certificates::CheckCertificate;
use crate::runtime::code::{Compiler, LazyCode, run_on_new_thread};
use crate::runtime::code_cache::CodeCache;
use crate::runtime::engine::{self, EpochTicker};
use crate::runtime::loader;
use crate::runtime::plugin::{HostShared, IdleSlots, LoadedPlugin};
use crate::runtime::registry::{self, HostInner, PluginInfo, PluginRegistry};
use crate::sandbox::world::LinkedWorld;
use crate::version::PluginVersion;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_core::verdicts::plugin::{Descriptor, PluginKind};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::Semaphore,
    time::Instant,
};

/// Maximum number of plugins loaded concurrently. Cached code loads in milliseconds, and a starting node
/// serves no clients yet.
const MAX_CONCURRENT_LOADS: usize = 4;
/// Maximum number of blocking threads of the guest runtime. Validators may use half of them.
const MAX_BLOCKING_THREADS: usize = 8;
/// Sockets that one poll reports. It exceeds the default limit of probes, so a timeout misses no response.
const MAX_IO_EVENTS: usize = 32_768;
/// Interval between sweeps for idle instances.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Host-wide options and limits.
#[derive(Clone, Debug)]
pub struct PluginHostOptions {
    /// Directory for compiled code, created with mode 0700. `None` compiles at every start.
    pub cache_dir: Option<PathBuf>,
    /// Maximum number of live instances, from 16 to [`crate::MAX_POOL`].
    pub pool: u32,
    /// Number of threads that run guests.
    pub guest_threads: usize,
    /// Maximum number of concurrent calls across all plugins. The rest of the pool holds idle instances.
    pub max_in_flight: usize,
    /// Hosts besides the target that a health check may reach if its manifest also requests them, by plugin
    /// name.
    pub hosts: BTreeMap<String, Vec<HostRule>>,
    /// Resource caps, by plugin name.
    pub limit_caps: BTreeMap<String, PluginLimitCaps>,
    /// DNS server for resolving those hosts. `None` uses the servers in `/etc/resolv.conf`.
    pub name_server: Option<SocketAddr>,
}

impl Default for PluginHostOptions {
    fn default() -> Self {
        let guest_threads = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
        Self {
            cache_dir: None,
            pool: 1024,
            guest_threads,
            max_in_flight: 921,
            hosts: BTreeMap::new(),
            limit_caps: BTreeMap::new(),
            name_server: None,
        }
    }
}

/// Loads plugins and returns handles to call them. Cloning is cheap. Dropping the last clone or handle stops
/// the guest threads.
#[derive(Clone)]
pub struct PluginHost(Arc<HostInner>);

impl PluginHost {
    /// Starts the engine and the guest threads.
    ///
    /// # Errors
    /// Returns [`HostError`] if the options are invalid or the machine lacks the resources. An untrusted
    /// cache directory only logs a warning; the host then compiles at every start.
    pub fn new(options: PluginHostOptions) -> Result<Self, HostError> {
        if options.max_in_flight == 0 || options.max_in_flight > options.pool as usize {
            return Err(HostError::Options("max_in_flight must be from 1 to the size of the pool".into()));
        }
        let (engine, slots) = engine::engine(options.pool)?;
        let max_in_flight = (options.max_in_flight * slots as usize).div_ceil(options.pool as usize);
        let runtime = runtime(options.guest_threads)?;
        let handle = runtime.handle().clone();
        let shared = HostShared {
            ticker: EpochTicker::start(&engine)?,
            io_watch: Arc::default(),
            guest_threads: options.guest_threads,
            engine,
            compiling: Mutex::new(()),
            in_flight: Semaphore::new(max_in_flight),
            max_in_flight,
            idle: IdleSlots::new(slots as usize - max_in_flight),
            started: Instant::now(),
            host_grants: HostGrants::new(options.hosts),
            limit_caps: options.limit_caps,
            name_server: options.name_server,
            last_backtrace: Mutex::default(),
        };
        let inner = Arc::new(HostInner {
            shared: Arc::new(shared),
            cache: options.cache_dir.as_deref().and_then(open_cache),
            loading: Semaphore::new(MAX_CONCURRENT_LOADS),
            plugins: PluginRegistry::default(),
            validating: Arc::new(Semaphore::new(options.guest_threads.clamp(2, MAX_BLOCKING_THREADS / 2))),
            handle,
            runtime: Some(runtime),
        });
        inner.handle.spawn(sweep(Arc::downgrade(&inner)));
        inner.handle.spawn(Arc::clone(&inner.shared.io_watch).run());
        Ok(Self(inner))
    }

    /// Loads a component under its manifest's name, replacing any version of the same name and kind.
    /// In-flight calls finish on the previous version, and its idle instances are dropped.
    ///
    /// # Errors
    /// Returns [`LoadError`] and leaves the previous version active.
    pub fn load(
        &self,
        wasm: Bytes,
        manifest: PluginManifest,
    ) -> BoxFuture<'_, Result<PluginInfo, LoadError>> {
        Box::pin(async move { Ok(self.activate_loaded(&self.prepare(wasm, manifest).await?)) })
    }

    /// Like [`PluginHost::load`], but compiles the component only when it is first called. The caller vouches
    /// that it compiles, and that `descriptor` is what it reports.
    ///
    /// # Errors
    /// Returns [`LoadError`] and leaves the previous version active.
    pub fn load_deferred(
        &self,
        wasm: Bytes,
        manifest: PluginManifest,
        descriptor: Descriptor,
    ) -> BoxFuture<'_, Result<PluginInfo, LoadError>> {
        Box::pin(async move {
            Ok(self.activate_loaded(&self.prepare_version(wasm, manifest, Some(descriptor)).await?))
        })
    }

    fn activate_loaded(&self, version: &PluginVersion) -> PluginInfo {
        let info = version.info();
        drop(self.activate(version));
        info
    }

    /// Compiles a component and fetches its descriptor. Until [`PluginHost::activate`], it can be called only
    /// through the returned version.
    ///
    /// # Errors
    /// Returns [`LoadError`] if the component is rejected.
    pub fn prepare(
        &self,
        wasm: Bytes,
        manifest: PluginManifest,
    ) -> BoxFuture<'_, Result<PluginVersion, LoadError>> {
        Box::pin(self.prepare_version(wasm, manifest, None))
    }

    async fn prepare_version(
        &self,
        wasm: Bytes,
        manifest: PluginManifest,
        known: Option<Descriptor>,
    ) -> Result<PluginVersion, LoadError> {
        let host = Arc::clone(&self.0);
        let loading =
            async move { Ok(PluginVersion { plugin: host.load(wasm, manifest, known).await?, host }) };
        self.0.handle.spawn(loading).await.map_err(|_| LoadError::Stopped)?
    }

    /// Makes `version` the active version. Returns the previous one, which finishes its in-flight calls and
    /// can be reactivated.
    pub fn activate(&self, version: &PluginVersion) -> Option<PluginVersion> {
        Some(PluginVersion { plugin: self.0.plugins.register(&version.plugin)?, host: Arc::clone(&self.0) })
    }

    /// Removes a plugin. Calls through its existing handles fail until another version is activated.
    pub fn deactivate(&self, kind: PluginKind, name: &str) {
        self.0.plugins.unregister(kind, name);
    }

    /// Returns the active version of a plugin.
    pub fn active(&self, kind: PluginKind, name: &str) -> Option<PluginVersion> {
        Some(PluginVersion {
            plugin: self.0.plugins.slot(kind, name)?.load_full(),
            host: Arc::clone(&self.0),
        })
    }

    /// Replaces the hosts besides its targets that the named health check may reach, provided that its
    /// manifest requests them. Applies from the next dial, to all current and future versions.
    pub fn grant_hosts(&self, name: &str, hosts: Vec<HostRule>) {
        self.0.shared.host_grants.grant(name, hosts);
    }

    /// Takes the backtrace of the latest aborted call that has no report of its own, such as `describe` or
    /// `validate`. It is meant for tools that make one call at a time.
    pub fn take_backtrace(&self) -> Vec<StackFrame> {
        std::mem::take(&mut *self.0.shared.last_backtrace.lock())
    }

    /// Returns whether background calls may start: at least a quarter of the permits are free.
    pub fn has_spare_capacity(&self) -> bool {
        self.0.shared.in_flight.available_permits() > self.0.shared.max_in_flight / 4
    }

    /// Returns whether any call of the named health check holds an instance, or waits for one.
    pub fn check_uses_instances(&self, name: &str) -> bool {
        self.0.plugins.slot(PluginKind::HealthCheck, name).is_some_and(|slot| slot.load().uses_instances())
    }

    /// Returns whether calls of the named health check queue for the CPU.
    pub fn check_is_short_of_cpu(&self, name: &str) -> bool {
        let slot = self.0.plugins.slot(PluginKind::HealthCheck, name);
        slot.is_some_and(|slot| slot.load().compute_queue.is_backlogged())
    }

    /// Returns the name of each health check that uses client certificates, with the one that expires first.
    pub fn check_certificates(&self) -> Vec<(String, CheckCertificate)> {
        let plugins = self.0.plugins.all();
        plugins.filter_map(|one| Some((one.name.to_string(), one.certificates.first_to_expire()?))).collect()
    }

    /// Closes the pooled connections of health checks with their goodbye messages, and pools no more.
    pub fn close_connections(&self) {
        self.0.plugins.of_kind(PluginKind::HealthCheck).iter().for_each(|plugin| drop(plugin.retire()));
    }

    /// Lists all plugins, ordered by kind and name.
    pub fn list(&self) -> Vec<PluginInfo> {
        self.0.plugins.all().map(|plugin| registry::info(&plugin)).collect()
    }

    /// Returns the named health check.
    pub fn health_check(&self, name: &str) -> Option<HealthCheck> {
        let slot = self.0.plugins.slot(PluginKind::HealthCheck, name)?;
        Some(HealthCheck::new(Arc::clone(&self.0), VersionRef::Active(slot)))
    }

    /// Returns the named push filter.
    pub fn push_filter(&self, name: &str) -> Option<PushFilter> {
        Some(PushFilter {
            host: Arc::clone(&self.0),
            slot: self.0.plugins.slot(PluginKind::PushFilter, name)?,
        })
    }

    /// Returns the sorted names of all plugins of one kind.
    pub fn names(&self, kind: PluginKind) -> Vec<String> {
        self.0.plugins.of_kind(kind).iter().map(|plugin| plugin.name.to_string()).collect()
    }

    /// Returns the guest runtime, for callers that schedule calls on it themselves (see `check_inline`).
    #[doc(hidden)]
    pub fn guest_runtime(&self) -> Handle {
        self.0.handle.clone()
    }
}

impl HostInner {
    /// Verifies a component. Unless its descriptor is `known`, also compiles it and asks it for one.
    async fn load(
        self: &Arc<Self>,
        wasm: Bytes,
        manifest: PluginManifest,
        known: Option<Descriptor>,
    ) -> Result<Arc<LoadedPlugin>, LoadError> {
        // The semaphore is never closed.
        let permit = self.loading.acquire().await;
        let inner = Arc::clone(self);
        let plugin = run_on_new_thread(move || {
            let inspection = loader::verify_component(&wasm, &manifest)?;
            let compiler = inner.compiler(wasm, manifest.clone(), inspection.sha256.clone());
            Ok(LoadedPlugin::new(Arc::clone(&inner.shared), manifest, inspection, LazyCode::new(compiler)))
        })
        .await?;
        let descriptor = match known {
            Some(descriptor) => descriptor,
            None => {
                plugin.code.get().await?;
                drop(permit);
                loader::describe(&plugin).await?
            }
        };
        loader::finish(plugin, descriptor).map(Arc::new)
    }

    /// Returns the function that compiles a component.
    fn compiler(
        self: &Arc<Self>,
        wasm: Bytes,
        manifest: PluginManifest,
        digest: String,
    ) -> Compiler<LinkedWorld> {
        // The host owns its plugins.
        let host = Arc::downgrade(self);
        Box::new(move || {
            let host = host.upgrade().ok_or(LoadError::Stopped)?;
            let code = loader::compile(&host.shared, host.cache.as_ref(), &wasm, &manifest, &digest)?;
            if let Some(cache) = &host.cache {
                let in_use = || host.plugins.all().map(|plugin| plugin.inspection.sha256.clone()).collect();
                cache.evict(&host.shared.engine, in_use);
            }
            Ok(code)
        })
    }
}

fn runtime(threads: usize) -> Result<Runtime, HostError> {
    Builder::new_multi_thread()
        .worker_threads(threads.max(1))
        .max_blocking_threads(MAX_BLOCKING_THREADS)
        // A guest may run for a whole epoch between polls of timers and I/O, so poll more often than the
        // default.
        .event_interval(8)
        .max_io_events_per_tick(MAX_IO_EVENTS)
        .thread_name("plugin-guests")
        .enable_all()
        .build()
        .map_err(HostError::Runtime)
}

fn open_cache(dir: &std::path::Path) -> Option<CodeCache> {
    CodeCache::open(dir)
        .inspect_err(|error| {
            tracing::warn!(directory = %dir.display(), %error, "compiled code cache is disabled");
        })
        .ok()
}

async fn sweep(host: Weak<HostInner>) {
    loop {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        let Some(host) = host.upgrade() else { return };
        let now = Instant::now();
        host.plugins.all().for_each(|plugin| plugin.sweep(now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CheckCall, Target};
    use futures_util::FutureExt as _;

    const DEADLINE: Duration = Duration::from_secs(30);

    async fn load(host: &PluginHost, guest: &str) -> Result<PluginInfo, LoadError> {
        let manifest = PluginManifest::bundled("guest", PluginKind::HealthCheck);
        host.load(muster_test_guests::component(guest).into(), manifest).await
    }

    /// Returns a host with one guest thread, and a check that counts the calls of its instance.
    async fn counting_host() -> PluginHost {
        let options =
            PluginHostOptions { pool: 16, guest_threads: 1, max_in_flight: 8, ..Default::default() };
        let host = PluginHost::new(options).unwrap();
        load(&host, "counts_calls").await.unwrap();
        host
    }

    async fn check(host: &PluginHost) -> String {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let target = Target {
            address: address.ip().to_string(),
            port: address.port(),
            namespace: "public".into(),
            group: "DEFAULT_GROUP".into(),
            service: "web".into(),
            cluster: "DEFAULT".into(),
            metadata: Vec::new(),
        };
        let target = target.into();
        let call = CheckCall::new(target, address, Arc::default(), DEADLINE);
        host.health_check("guest").unwrap().check(call).await.result.unwrap().message
    }

    /// A reused store's epoch deadline is in the past, so each call must set its own.
    #[tokio::test]
    async fn pitfall_6_idle_time_is_not_charged_to_the_next_call() {
        let host = counting_host().await;
        host.0.shared.ticker.halt();
        assert_eq!(check(&host).await, "1 from public");
        let before = host.list()[0].counters.cpu_ms;
        host.0.shared.engine.increment_epoch();
        assert_eq!(check(&host).await, "2 from public");
        assert_eq!(host.list()[0].counters.cpu_ms, before);
    }

    /// Components are compiled one at a time, never on the caller's or the guests' threads.
    #[tokio::test]
    async fn pitfall_10_compilation_does_not_block_calls() {
        let host = counting_host().await;
        let shared = Arc::clone(&host.0.shared);
        let ((started, has_started), (finish, finished)) =
            (std::sync::mpsc::channel(), std::sync::mpsc::channel());
        let slow_compilation = std::thread::spawn(move || {
            let _turn_guard = shared.compiling.lock();
            started.send(()).unwrap();
            finished.recv_timeout(DEADLINE)
        });
        has_started.recv().unwrap();
        let mut loading = Box::pin(load(&host, "does_nothing"));
        for number in 1..=100 {
            assert!(loading.as_mut().now_or_never().is_none(), "the load did not wait for its turn");
            assert_eq!(check(&host).await, format!("{number} from public"));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        finish.send(()).unwrap();
        slow_compilation.join().unwrap().unwrap();
        loading.await.unwrap();
        assert_eq!(check(&host).await, "");
    }
}
