//! What all members have agreed on about the versions of plugins, as far as this node has seen the log.

use crate::plugins::Identity;
use arc_swap::ArcSwap;
use muster_core::persist::Labels;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{Bound, Wanted};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Notify;

/// The rows, written by the naming loop in the order of the log. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Agreed(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    rows: ArcSwap<BTreeMap<Identity, Arc<Wanted>>>,
    labels: ArcSwap<Labels>,
    changed: Notify,
}

impl Agreed {
    /// Takes a row over.
    pub fn put(&self, whom: Identity, wanted: Wanted) {
        let mut rows = BTreeMap::clone(&self.0.rows.load());
        rows.insert(whom, Arc::new(wanted));
        self.0.rows.store(Arc::new(rows));
        self.0.changed.notify_one();
    }

    /// Takes over what filters are told of subscribers.
    pub fn label(&self, labels: Labels) {
        self.0.labels.store(Arc::new(labels));
        self.0.changed.notify_one();
    }

    /// What filters are told of subscribers on all members, by their network.
    pub fn labels(&self) -> Arc<Labels> {
        self.0.labels.load_full()
    }

    /// Returns the row of one plugin.
    pub fn get(&self, whom: &Identity) -> Option<Arc<Wanted>> {
        self.0.rows.load().get(whom).cloned()
    }

    /// Returns the rows of all plugins.
    pub fn all(&self) -> Arc<BTreeMap<Identity, Arc<Wanted>>> {
        self.0.rows.load_full()
    }

    /// What push filters are bound to, in the order of their names.
    pub fn bound(&self) -> Vec<(String, Bound)> {
        let rows = self.all();
        let filters = rows.iter().filter(|((kind, _), _)| *kind == PluginKind::PushFilter);
        filters
            .flat_map(|((_, name), row)| row.bound.iter().map(|bound| (name.clone(), bound.clone())))
            .collect()
    }

    /// Waits until a row changed since this was asked last. For one task.
    pub(crate) async fn changed(&self) {
        self.0.changed.notified().await;
    }
}
