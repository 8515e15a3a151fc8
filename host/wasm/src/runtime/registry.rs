//! The plugins that are loaded: a place for each name, whose versions come and go, and the threads that run them.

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

/// What a handle keeps alive.
pub(crate) struct HostInner {
    pub(crate) core: Arc<Core>,
    pub(crate) cache: Option<Cache>,
    /// places for those that are being loaded
    pub(crate) loading: Semaphore,
    pub(crate) checks: Registry<CheckWorld>,
    pub(crate) lookups: Registry<LookupWorld>,
    pub(crate) filters: Registry<FilterWorld>,
    /// what a lookup was asked last, and which one: a new version of it is asked the same
    pub(crate) asked: ArcSwapOption<(Arc<str>, LookupCall)>,
    pub(crate) max_in_flight: usize,
    pub(crate) handle: Handle,
    pub(crate) runtime: Option<Runtime>,
}

/// A plugin's place: its versions come and go.
pub(crate) struct Slot<W: World>(ArcSwap<Plugin<W>>);

impl<W: World> Slot<W> {
    /// The newest version.
    pub(crate) fn current(&self) -> Arc<Plugin<W>> {
        self.0.load_full()
    }
}

/// Which version a handle calls.
pub(crate) enum Of<W: World> {
    /// the newest
    Newest(Arc<Slot<W>>),
    /// this one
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
        // a plain drop would wait for the threads, which must not be done in async code
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl HostInner {
    /// Runs `task` on the guests' threads.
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

/// Whether a plugin is being called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PluginState {
    /// it is
    Ready,
    /// called off after repeated faults
    Quarantined {
        /// when a trial call will be let through
        retry_in: Duration,
    },
    /// called off by an operator
    CalledOff,
}

/// What is known of a loaded plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginInfo {
    /// the word that selects it
    pub name: String,
    /// which of the three kinds
    pub kind: PluginKind,
    /// its own version
    pub version: String,
    /// its outside: world, imports, exports, size, digest
    pub inspection: Inspection,
    /// what it can be told
    pub descriptor: Arc<Descriptor>,
    /// whether it is being called
    pub state: PluginState,
    /// what it did since it was loaded
    pub counters: Counters,
}

pub(crate) fn each<W: World>(registry: &Registry<W>, mut what: impl FnMut(&Arc<Plugin<W>>)) {
    let slots: Vec<_> =
        registry.read().unwrap_or_else(PoisonError::into_inner).values().map(|slot| slot.current()).collect();
    slots.iter().for_each(&mut what);
}

/// Answers the version that was there before, if it was another one.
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
    // outside the lock, for which every check waits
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
