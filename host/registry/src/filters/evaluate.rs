//! Calls filters for subscribers, and applies the fault policy when a call fails.

use super::binding::Binding;
use super::cache::{List, ListKey};
use super::candidates::SnapshotCandidates;
use super::subscribers::{Reader, Who};
use super::{Filters, lock};
use crate::encoded::Which;
use muster_core::naming::{Query, ServiceSnapshot};
use muster_core::plugin::{Selection, Settings};
use muster_settings::{self as settings, FilterPolicy};
use muster_wasm::{Asked, FilterCall, FilterSubscriber, PluginError, PluginVersion};
use std::sync::Arc;

/// Maximum number of subscribers evaluated in one batch. The first is notified only when the last has a
/// result.
pub const TOGETHER: usize = 16;

/// The result of filtering one list for one subscriber.
#[derive(Clone, Debug, PartialEq)]
pub struct Narrowed {
    /// The selected instances.
    pub which: Which,
    /// How the result was obtained.
    pub how: How,
}

/// How a filter result was obtained.
#[derive(Clone, Debug, PartialEq)]
pub enum How {
    /// The filter returned a selection, now or for an equivalent subscriber.
    Answered {
        /// The subscriber attributes that it read, with their values.
        asked: Asked,
    },
    /// The filter call failed.
    Fault {
        /// Stable error code.
        code: &'static str,
        /// The policy that was applied.
        policy: FilterPolicy,
        /// Whether a last good result was available. Without one, `last` behaves like `all`.
        remembered: bool,
    },
}

impl Filters {
    /// Returns, for each client, the instances of `query` that it receives: all of them if no filter is
    /// bound.
    ///
    /// Each client's own clusters override those of `query`.
    pub async fn narrow(
        &self,
        snapshot: &Arc<ServiceSnapshot>,
        query: &Query<'_>,
        to: &[(&str, Who<'_>)],
    ) -> Vec<Which> {
        let Some(binding) = self.binding(&snapshot.key) else { return vec![None; to.len()] };
        let readers = to.iter().map(|(clusters, who)| self.reader(clusters, who));
        let answers = self.answers(&binding, snapshot, query, readers.collect()).await;
        answers.into_iter().map(|narrowed| narrowed.which).collect()
    }

    /// Returns the result for each recipient. On any cache miss, the whole batch is evaluated on the guest
    /// threads.
    pub(super) async fn answers(
        &self,
        binding: &Arc<Binding>,
        snapshot: &Arc<ServiceSnapshot>,
        query: &Query<'_>,
        readers: Arc<[Reader]>,
    ) -> Vec<Narrowed> {
        let Query { healthy_only, enabled_only, protection, .. } = *query;
        let query = Query { clusters: "", healthy_only, enabled_only, protection };
        let known = |reader| self.known(binding, &self.list(binding, snapshot, &query, reader).1, reader);
        let known: Option<Vec<_>> = readers.iter().map(known).collect();
        if let Some(all) = known {
            return all;
        }
        let (filters, bound, of, asked) = (self.clone(), binding.clone(), snapshot.clone(), readers.clone());
        let asking = async move {
            let mut all = Vec::with_capacity(asked.len());
            // The threads are shared: a guest yields every millisecond.
            for reader in &*asked {
                all.push(filters.answer(&bound, &of, &query, reader).await);
            }
            all
        };
        binding.filter.on_guest_threads(asking).await.unwrap_or_else(|error| {
            let left = |reader| {
                let (key, list) = self.list(binding, snapshot, &query, reader);
                let known = self.known(binding, &list, reader);
                known.unwrap_or_else(|| self.without(binding, &key, reader, &list, &error))
            };
            readers.iter().map(left).collect()
        })
    }

    /// Returns the cached result for an equivalent subscriber.
    fn known(&self, binding: &Binding, list: &List, reader: &Reader) -> Option<Narrowed> {
        let (asked, which) = binding.filter.memoise().then(|| list.known(&reader.subscriber))??;
        Some(Narrowed { which, how: How::Answered { asked } })
    }

    /// Calls the filter unless the result is cached. Must run on the guest threads.
    async fn answer(
        &self,
        binding: &Arc<Binding>,
        snapshot: &Arc<ServiceSnapshot>,
        query: &Query<'static>,
        reader: &Reader,
    ) -> Narrowed {
        let (key, list) = self.list(binding, snapshot, query, reader);
        if let Some(known) = self.known(binding, &list, reader) {
            return known;
        }
        let call = FilterCall {
            service: snapshot.key.clone(),
            subscriber: reader.subscriber.clone(),
            candidates: list.candidates.clone(),
            settings: binding.settings.clone(),
            deadline: binding.timeout,
        };
        match binding.filter.select_here(call).await {
            Ok((selection, asked)) => {
                let which = match selection {
                    Selection::All => None,
                    Selection::Only(indices) => Some(indices.into()),
                };
                if binding.policy() == FilterPolicy::Last {
                    lock(&self.0.lasts).remember(&key, &asked, &which, list.candidates.instances());
                }
                if binding.filter.memoise() {
                    list.remember(asked.clone(), which.clone());
                }
                Narrowed { which, how: How::Answered { asked } }
            }
            Err(error) => self.without(binding, &key, reader, &list, &error),
        }
    }

    /// Applies the fault policy after a failed call.
    fn without(
        &self,
        binding: &Binding,
        key: &ListKey,
        reader: &Reader,
        list: &List,
        error: &PluginError,
    ) -> Narrowed {
        tracing::debug!(service = %key.0, error = error as &dyn std::error::Error, "push filter call failed");
        lock(&self.0.unanswered).note(&key.0, error);
        let (policy, instances) = (binding.policy(), list.candidates.instances());
        let last = match policy {
            FilterPolicy::All | FilterPolicy::None => None,
            FilterPolicy::Last => lock(&self.0.lasts).find(key, &reader.subscriber, instances),
        };
        let how = How::Fault { code: error.code(), policy, remembered: last.is_some() };
        let which = match policy {
            FilterPolicy::All => None,
            FilterPolicy::None => Some(Arc::from([])),
            FilterPolicy::Last => last.flatten(),
        };
        Narrowed { which, how }
    }
}

/// Returns how many instances a filter version selects for an anonymous subscriber, or `None` if the call
/// fails.
pub(crate) async fn left_by(
    version: &PluginVersion,
    snapshot: &ServiceSnapshot,
    settings: &Arc<Settings>,
) -> Option<usize> {
    let service = snapshot.key.clone();
    let candidates =
        Arc::new(SnapshotCandidates::new(service.clone(), snapshot.instances.iter().cloned().collect()));
    let (subscriber, settings) = (FilterSubscriber::default(), settings.clone());
    let call = FilterCall { service, subscriber, candidates, settings, deadline: settings::FILTER_TIMEOUT };
    version.leaves(call)?.await.ok()
}
