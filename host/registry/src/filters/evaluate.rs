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

/// Readers of a list whom a filter is asked about in one go. The first hears when there is an answer for the last of them.
pub const TOGETHER: usize = 16;

/// What a filter made of one list for one subscriber.
#[derive(Clone, Debug, PartialEq)]
pub struct Narrowed {
    /// who is on it
    pub which: Which,
    /// how that came about
    pub how: How,
}

/// How an answer came about.
#[derive(Clone, Debug, PartialEq)]
pub enum How {
    /// The filter answered, just now or about a subscriber of which the same is true.
    Answered {
        /// what it wanted to know of the subscriber, with what it was told
        asked: Asked,
    },
    /// The filter gave no answer.
    Fault {
        /// stable word of the fault
        code: &'static str,
        /// what the operator wants then
        policy: FilterPolicy,
        /// whether there was a last answer to go by; without one, `last` means all
        remembered: bool,
    },
}

impl Filters {
    /// Which of the instances that `query` selects each of these gets, who want those of the clusters beside them, whatever
    /// those of the query; all where no filter is bound to the service.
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

    /// What the filter makes of the list for each of these. Where one of them is unlike all before, it is asked about all
    /// in one go.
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
            // others want these threads, too: a guest lets them have a turn whenever a millisecond is over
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

    /// What the filter said of somebody of whom the same is true.
    fn known(&self, binding: &Binding, list: &List, reader: &Reader) -> Option<Narrowed> {
        let (asked, which) = binding.filter.memoise().then(|| list.known(&reader.subscriber))??;
        Some(Narrowed { which, how: How::Answered { asked } })
    }

    /// Asks on the guests' threads, on which it has to run.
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

    /// What holds when a filter gave no answer.
    fn without(
        &self,
        binding: &Binding,
        key: &ListKey,
        reader: &Reader,
        list: &List,
        error: &PluginError,
    ) -> Narrowed {
        tracing::debug!(service = %key.0, error = error as &dyn std::error::Error, "a push filter gave no answer");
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

/// How many instances of a service a version of a filter leaves to somebody of whom nothing is known; none where it has no answer.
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
