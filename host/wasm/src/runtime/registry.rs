//! Registry of loaded plugins, with one slot per name, and the runtime that executes them.

use crate::error::PluginError;
use crate::runtime::code_cache::CodeCache;
use crate::runtime::inspect::ComponentInfo;
use crate::runtime::metrics::PluginCounters;
use crate::runtime::plugin::{HostShared, LoadedPlugin};
use arc_swap::ArcSwap;
use muster_core::verdicts::plugin::{Descriptor, PluginKind};
use parking_lot::{Mutex, RwLock};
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
    pub(crate) plugins: PluginRegistry,
    /// Permits for calls of validators, each of which occupies a blocking thread.
    pub(crate) validating: Arc<Semaphore>,
    pub(crate) handle: Handle,
    pub(crate) runtime: Option<Runtime>,
}

/// Holds the active version of a plugin.
pub(crate) type PluginSlot = Arc<ArcSwap<LoadedPlugin>>;

#[derive(Default)]
pub(crate) struct PluginRegistry {
    /// The slots of each kind, by name.
    slots: [RwLock<BTreeMap<String, PluginSlot>>; PluginKind::ALL.len()],
    /// The slots of removed plugins. Handles that still hold one follow the next version.
    vacant: Mutex<BTreeMap<(PluginKind, String), PluginSlot>>,
}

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

impl PluginRegistry {
    /// Activates `plugin`. Returns the previous version, if different.
    pub(crate) fn register(&self, plugin: &Arc<LoadedPlugin>) -> Option<Arc<LoadedPlugin>> {
        let mut slots = self.slots[plugin.kind() as usize].write();
        plugin.reactivate();
        let Some(slot) = slots.get(&*plugin.name) else {
            let vacant = self.vacant.lock().remove(&(plugin.kind(), plugin.name.to_string()));
            let slot = vacant.unwrap_or_else(|| Arc::new(ArcSwap::new(Arc::clone(plugin))));
            slot.store(Arc::clone(plugin));
            slots.insert(plugin.name.to_string(), slot);
            return None;
        };
        let previous = slot.swap(Arc::clone(plugin));
        if Arc::ptr_eq(&previous, plugin) {
            return None;
        }
        let released = previous.retire();
        drop(slots);
        // Drop outside the lock, which every check takes.
        drop(released);
        Some(previous)
    }

    /// Removes a plugin, and disables its version for the handles that still hold it.
    pub(crate) fn unregister(&self, kind: PluginKind, name: &str) {
        let mut slots = self.slots[kind as usize].write();
        let Some(slot) = slots.remove(name) else { return };
        let plugin = slot.load_full();
        plugin.set_disabled(true);
        self.vacant.lock().insert((kind, name.to_owned()), slot);
        drop(slots);
        drop(plugin.retire());
    }

    pub(crate) fn slot(&self, kind: PluginKind, name: &str) -> Option<PluginSlot> {
        self.slots[kind as usize].read().get(name).cloned()
    }

    /// Returns the active versions of one kind, ordered by name.
    pub(crate) fn of_kind(&self, kind: PluginKind) -> Vec<Arc<LoadedPlugin>> {
        self.slots[kind as usize].read().values().map(|slot| slot.load_full()).collect()
    }

    /// Returns all active versions, ordered by kind and name.
    pub(crate) fn all(&self) -> impl Iterator<Item = Arc<LoadedPlugin>> {
        PluginKind::ALL.into_iter().flat_map(|kind| self.of_kind(kind))
    }
}

pub(crate) fn info(plugin: &LoadedPlugin) -> PluginInfo {
    let state = match plugin.quarantined() {
        _ if plugin.is_disabled() => PluginState::Disabled,
        None => PluginState::Ready,
        Some(retry_in) => PluginState::Quarantined { retry_in },
    };
    PluginInfo {
        name: plugin.name.to_string(),
        kind: plugin.kind(),
        version: plugin.descriptor.version.clone(),
        inspection: plugin.inspection.clone(),
        descriptor: Arc::clone(&plugin.descriptor),
        state,
        counters: plugin.meter.snapshot(),
    }
}
