//! Registry of loaded plugins, with one slot per name, and the runtime that executes them.

use crate::error::PluginError;
use crate::runtime::code_cache::CodeCache;
use crate::runtime::inspect::ComponentInfo;
use crate::runtime::metrics::PluginCounters;
use crate::runtime::plugin::{HostShared, LoadedPlugin};
use crate::sandbox::world::{CheckWorld, FilterWorld, HookWorld, LookupWorld, PluginWorld, ValidatorWorld};
use arc_swap::ArcSwap;
use muster_core::plugin::{Descriptor, PluginKind};
use parking_lot::RwLock;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    runtime::{Handle, Runtime},
    sync::Semaphore,
};

/// Host state kept alive by every handle.
pub(crate) struct HostInner {
    pub(crate) shared: Arc<HostShared>,
    pub(crate) cache: Option<CodeCache>,
    /// Permits for concurrent loads.
    pub(crate) loading: Semaphore,
    pub(crate) checks: PluginRegistry<CheckWorld>,
    pub(crate) hooks: PluginRegistry<HookWorld>,
    pub(crate) lookups: PluginRegistry<LookupWorld>,
    pub(crate) filters: PluginRegistry<FilterWorld>,
    pub(crate) validators: PluginRegistry<ValidatorWorld>,
    /// Permits for calls of validators, each of which occupies a blocking thread.
    pub(crate) validating: Arc<Semaphore>,
    pub(crate) max_in_flight: usize,
    pub(crate) handle: Handle,
    pub(crate) runtime: Option<Runtime>,
}

/// Holds the active version of a plugin.
pub(crate) struct PluginSlot<W: PluginWorld>(ArcSwap<LoadedPlugin<W>>);

impl<W: PluginWorld> PluginSlot<W> {
    /// Returns the active version.
    pub(crate) fn current(&self) -> Arc<LoadedPlugin<W>> {
        self.0.load_full()
    }
}

/// The version that a handle calls.
pub(crate) enum VersionRef<W: PluginWorld> {
    /// Whichever is active.
    Active(Arc<PluginSlot<W>>),
    /// A fixed version.
    Pinned(Arc<LoadedPlugin<W>>),
}

impl<W: PluginWorld> VersionRef<W> {
    pub(crate) fn current(&self) -> Arc<LoadedPlugin<W>> {
        match self {
            Self::Active(slot) => slot.current(),
            Self::Pinned(plugin) => Arc::clone(plugin),
        }
    }
}

impl<W: PluginWorld> Clone for VersionRef<W> {
    fn clone(&self) -> Self {
        match self {
            Self::Active(slot) => Self::Active(Arc::clone(slot)),
            Self::Pinned(plugin) => Self::Pinned(Arc::clone(plugin)),
        }
    }
}

pub(crate) type PluginRegistry<W> = RwLock<BTreeMap<String, Arc<PluginSlot<W>>>>;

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
        self.handle.spawn(task).await.map_err(|error| task_error(plugin, &error))
    }
}

/// Returns the error for a call whose task did not finish.
pub(crate) fn task_error(plugin: &str, error: &tokio::task::JoinError) -> PluginError {
    let plugin = plugin.to_owned();
    if error.is_panic() {
        PluginError::Trap { plugin, text: "the host's own function failed".into() }
    } else {
        PluginError::Stopped { plugin }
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
    Disabled,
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
    pub inspection: ComponentInfo,
    /// Descriptor, including the settings schema.
    pub descriptor: Arc<Descriptor>,
    /// Whether it accepts calls.
    pub state: PluginState,
    /// Metrics since it was loaded.
    pub counters: PluginCounters,
}

pub(crate) fn for_each_plugin<W: PluginWorld>(
    registry: &PluginRegistry<W>,
    mut visit: impl FnMut(&Arc<LoadedPlugin<W>>),
) {
    let plugins: Vec<_> = registry.read().values().map(|slot| slot.current()).collect();
    plugins.iter().for_each(&mut visit);
}

/// Activates `plugin`. Returns the previous version, if different.
pub(crate) fn register<W: PluginWorld>(
    registry: &PluginRegistry<W>,
    plugin: Arc<LoadedPlugin<W>>,
) -> Option<Arc<LoadedPlugin<W>>> {
    let mut slots = registry.write();
    plugin.reactivate();
    let Some(slot) = slots.get(&*plugin.name) else {
        let name = plugin.name.to_string();
        slots.insert(name, Arc::new(PluginSlot(ArcSwap::new(plugin))));
        return None;
    };
    let previous = slot.0.swap(Arc::clone(&plugin));
    if Arc::ptr_eq(&previous, &plugin) {
        return None;
    }
    let released = previous.retire();
    drop(slots);
    // Drop outside the lock, which every check takes.
    drop(released);
    Some(previous)
}

pub(crate) fn slot<W: PluginWorld>(registry: &PluginRegistry<W>, name: &str) -> Option<Arc<PluginSlot<W>>> {
    registry.read().get(name).cloned()
}

pub(crate) fn names<W: PluginWorld>(registry: &PluginRegistry<W>) -> Vec<String> {
    registry.read().keys().cloned().collect()
}

pub(crate) fn infos<W: PluginWorld>(registry: &PluginRegistry<W>) -> Vec<PluginInfo> {
    let mut all = Vec::new();
    for_each_plugin(registry, |plugin| all.push(info(plugin)));
    all
}

pub(crate) fn info<W: PluginWorld>(plugin: &LoadedPlugin<W>) -> PluginInfo {
    let state = match plugin.quarantined() {
        _ if plugin.is_disabled() => PluginState::Disabled,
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
        counters: plugin.meter.snapshot(),
    }
}
