//! The desired plugin state of the cluster, as far as this node has applied the Raft log.

use crate::plugins::PluginIdentity;
use arc_swap::ArcSwap;
use muster_core::persist::Labels;
use muster_core::rollout::{DesiredPlugin, FilterBinding};
use muster_core::verdicts::plugin::PluginKind;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Notify;

/// The replicated plugin rows, written by the naming loop in log order. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct DesiredPlugins(Arc<DesiredPluginsInner>);

#[derive(Debug, Default)]
struct DesiredPluginsInner {
    rows: ArcSwap<BTreeMap<PluginIdentity, Arc<DesiredPlugin>>>,
    labels: ArcSwap<Labels>,
    changed: Notify,
}

impl DesiredPlugins {
    /// Inserts or replaces a row.
    pub fn put(&self, identity: PluginIdentity, desired: DesiredPlugin) {
        let mut rows = BTreeMap::clone(&self.0.rows.load());
        rows.insert(identity, Arc::new(desired));
        self.0.rows.store(Arc::new(rows));
        self.0.changed.notify_one();
    }

    /// Replaces the subscriber labels.
    pub fn set_labels(&self, labels: Labels) {
        self.0.labels.store(Arc::new(labels));
        self.0.changed.notify_one();
    }

    /// Returns the cluster-wide subscriber labels, by network.
    pub fn labels(&self) -> Arc<Labels> {
        self.0.labels.load_full()
    }

    /// Returns the row of one plugin.
    pub fn get(&self, identity: &PluginIdentity) -> Option<Arc<DesiredPlugin>> {
        self.0.rows.load().get(identity).cloned()
    }

    /// Returns the rows of all plugins.
    pub fn all(&self) -> Arc<BTreeMap<PluginIdentity, Arc<DesiredPlugin>>> {
        self.0.rows.load_full()
    }

    /// Returns the bindings of all push filters, sorted by plugin name.
    pub fn filter_bindings(&self) -> Vec<(String, FilterBinding)> {
        let rows = self.all();
        let filters = rows.iter().filter(|((kind, _), _)| *kind == PluginKind::PushFilter);
        filters
            .flat_map(|((_, name), row)| row.bindings.iter().map(|bound| (name.clone(), bound.clone())))
            .collect()
    }

    /// Waits until a row has changed since the last call. Supports only one waiting task.
    pub(crate) async fn changed(&self) {
        self.0.changed.notified().await;
    }
}
