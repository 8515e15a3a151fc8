//! Registry of loaded plugins, with one slot per name, and the runtime that executes them.

use crate::error::PluginError;
use crate::input::requests::LookupCall;
use crate::runtime::code_cache::Cache;
use crate::runtime::inspect::Inspection;
use crate::runtime::metrics::Counters;
use crate::runtime::plugin::{Core, Plugin};
use crate::sandbox::world::{CheckWorld, FilterWorld, LookupWorld, World};
use arc_swap::{ArcSwap, ArcSwapOption};
use muster_core::plugin::{Descriptor, PluginKind};
use std::{
    collections::BTreeMap,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};
use tokio::{
    runtime::{Handle, Runtime},
    sync::Semaphore,
};

/// Host state kept alive by every handle.
pub(crate) struct HostInner {
    pub(crate) core: Arc<Core>,
    pub(crate) cache: Option<Cache>,
    /// Permits for concurrent loads.
    pub(crate) loading: Semaphore,
    pub(crate) checks: Registry<CheckWorld>,
    pub(crate) lookups: Registry<LookupWorld>,
    pub(crate) filters: Registry<FilterWorld>,
    /// The most recent lookup call and its plugin, for testing a candidate version with the same input.
    pub(crate) asked: ArcSwapOption<(Arc<str>, LookupCall)>,
    pub(crate) max_in_flight: usize,
    pub(crate) handle: Handle,
    pub(crate) runtime: Option<Runtime>,
}

/// Holds the active version of a plugin.
pub(crate) struct Slot<W: World>(ArcSwap<Plugin<W>>);

impl<W: World> Slot<W> {
    /// Returns the active version.
    pub(crate) fn current(&self) -> Arc<Plugin<W>> {
        self.0.load_full()
    }
}

/// The version that a handle calls.
pub(crate) enum Of<W: World> {
    /// Whichever is active.
    Newest(Arc<Slot<W>>),
    /// A fixed version.
    This(Arc<Plugin<W>>),
}

impl<W: World> Of<W> {
    pub(crate) fn current(&self) -> Arc<Plugin<W>> {
        match self {
            Self::Newest(slot) => slot.current(),
            Self::This(plugin) => Arc::clone(plugin),
        }
    }
}

impl<W: World> Clone for Of<W> {
    fn clone(&self) -> Self {
        match self {
            Self::Newest(slot) => Self::Newest(Arc::clone(slot)),
            Self::This(plugin) => Self::This(Arc::clone(plugin)),
        }
    }
}

pub(crate) type Registry<W> = RwLock<BTreeMap<String, Arc<Slot<W>>>>;

impl Drop for HostInner {
    fn drop(&mut self) {
        // A plain drop would block on the threads, which async code must not do.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl HostInner {
    /// Runs `task` on the guest threads.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        plugin: &str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, PluginError> {
        self.handle.spawn(task).await.map_err(|error| {
            let plugin = plugin.to_owned();
            if error.is_panic() {
                PluginError::Trap { plugin, text: "the host's own function failed".into() }
            } else {
                PluginError::Stopped { plugin }
            }
        })
    }
}

/// Whether a plugin accepts calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PluginState {
    /// It accepts calls.
    Ready,
    /// It is quarantined after repeated faults.
    Quarantined {
        /// Time until a trial call is admitted.
        retry_in: Duration,
    },
    /// An operator has disabled it.
    CalledOff,
}

/// Status of a loaded plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginInfo {
    /// Name that selects the plugin.
    pub name: String,
    /// Plugin kind.
    pub kind: PluginKind,
    /// Version from its descriptor.
    pub version: String,
    /// World, imports, exports, size and digest.
    pub inspection: Inspection,
    /// Descriptor, including the settings schema.
    pub descriptor: Arc<Descriptor>,
    /// Whether it accepts calls.
    pub state: PluginState,
    /// Metrics since it was loaded.
    pub counters: Counters,
}

pub(crate) fn each<W: World>(registry: &Registry<W>, mut what: impl FnMut(&Arc<Plugin<W>>)) {
    let slots: Vec<_> =
        registry.read().unwrap_or_else(PoisonError::into_inner).values().map(|slot| slot.current()).collect();
    slots.iter().for_each(&mut what);
}

/// Activates `plugin`. Returns the previous version, if different.
pub(crate) fn register<W: World>(registry: &Registry<W>, plugin: Arc<Plugin<W>>) -> Option<Arc<Plugin<W>>> {
    let mut slots = registry.write().unwrap_or_else(PoisonError::into_inner);
    plugin.revive();
    let Some(slot) = slots.get(&*plugin.name) else {
        let name = plugin.name.to_string();
        slots.insert(name, Arc::new(Slot(ArcSwap::new(plugin))));
        return None;
    };
    let former = slot.0.swap(Arc::clone(&plugin));
    if Arc::ptr_eq(&former, &plugin) {
        return None;
    }
    let left = former.retire();
    drop(slots);
    // Drop outside the lock, which every check takes.
    drop(left);
    Some(former)
}

pub(crate) fn slot<W: World>(registry: &Registry<W>, name: &str) -> Option<Arc<Slot<W>>> {
    registry.read().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
}

pub(crate) fn names<W: World>(registry: &Registry<W>) -> Vec<String> {
    registry.read().unwrap_or_else(PoisonError::into_inner).keys().cloned().collect()
}

pub(crate) fn infos<W: World>(registry: &Registry<W>) -> Vec<PluginInfo> {
    let mut all = Vec::new();
    each(registry, |plugin| all.push(info(plugin)));
    all
}

pub(crate) fn info<W: World>(plugin: &Plugin<W>) -> PluginInfo {
    let state = match plugin.quarantined() {
        _ if plugin.is_called_off() => PluginState::CalledOff,
        None => PluginState::Ready,
        Some(retry_in) => PluginState::Quarantined { retry_in },
    };
    PluginInfo {
        name: plugin.name.to_string(),
        kind: W::KIND,
        version: plugin.descriptor.version.clone(),
        inspection: plugin.inspection.clone(),
        descriptor: Arc::clone(&plugin.descriptor),
        state,
        counters: plugin.meter.read(),
    }
}
