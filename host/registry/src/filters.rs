//! Push filters: their bindings to services, and a cache of their results.
//!
//! A filter is called once per snapshot and class of subscriber. The host records which subscriber attributes
//! the filter read, and reuses the result for every subscriber with the same values.

mod binding;
mod bound;
mod cache;
mod candidates;
mod error;
mod evaluate;
mod explain;
mod last;
mod subscribers;
mod unanswered;

pub(crate) use binding::covers;
pub use bound::Binder;
pub(crate) use bound::{BindError, filter};
pub use error::FilterError;
pub(crate) use evaluate::left_by;
pub use evaluate::{How, Narrowed, TOGETHER};
pub use explain::FilterExplained;
pub use subscribers::{Network, Who};

use crate::secrets::Secrets;
use arc_swap::ArcSwap;
use binding::{Binding, bind, judge};
use cache::{List, ListKey};
use last::Lasts;
use muster_core::persist::Labels;
use muster_settings as settings;
use muster_wasm::PluginHost;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use unanswered::Unanswered;

/// The filters of this node. Cheap to clone.
#[derive(Clone, Default)]
pub struct Filters(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// Most specific scope first; for equal scopes, cluster-wide bindings first.
    bindings: ArcSwap<Vec<Arc<Binding>>>,
    /// Bindings from this node's settings.
    by_file: Vec<Arc<Binding>>,
    /// Longest prefix first; for equal prefixes, cluster-wide labels first.
    subscribers: ArcSwap<Vec<Network>>,
    /// Networks from this node's settings.
    networks_by_file: Vec<Network>,
    memo: Mutex<HashMap<ListKey, Arc<List>>>,
    lasts: Mutex<Lasts>,
    unanswered: Mutex<Unanswered>,
}

impl std::fmt::Debug for Filters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Filters").field("bindings", &self.0.bindings.load().len()).finish_non_exhaustive()
    }
}

impl Filters {
    /// Validates the configured filters and binds them to their plugins.
    ///
    /// # Errors
    /// Returns the [`FilterError`] of the first unusable filter.
    pub async fn load(
        host: &PluginHost,
        secrets: &Secrets,
        filters: &[settings::Filter],
        subscribers: &[settings::Subscriber],
    ) -> Result<Self, FilterError> {
        let mut bindings = Vec::new();
        for filter in filters {
            judge(host, filter).await?;
            bindings.push(Arc::new(bind(host, secrets, filter)?));
        }
        let network = |one: &settings::Subscriber| Network {
            cidr: one.cidr,
            labels: one.labels.clone(),
            is_agreed: false,
        };
        let networks = subscribers.iter().map(network).collect();
        let filters =
            Self(Arc::new(Inner { by_file: bindings, networks_by_file: networks, ..Inner::default() }));
        filters.bound(Vec::new());
        filters.labelled(&Labels::new());
        Ok(filters)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
