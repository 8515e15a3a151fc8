//! Calls filters for subscribers, and applies the fault policy when a call fails.

use super::binding::ActiveBinding;
use super::cache::{CachedList, ListKey};
use super::rollout::{Selected, merge_reads};
use super::subscribers::{ListRecipient, SubscriberInfo};
use super::{PushFilters, lock};
use crate::encoded::InstanceIndices;
use muster_core::ServiceKey;
use muster_core::naming::{InstanceQuery, ServiceSnapshot};
use muster_core::verdicts::plugin::Selection;
use muster_rollout::plugin_failures::{FailureKind, FailureSubject};
use muster_settings::FilterPolicy;
use muster_wasm::{FilterCall, PluginError, PushFilter, SnapshotCandidates, SubscriberReads};
use std::fmt::Display;
use std::sync::Arc;

/// Maximum number of subscribers evaluated in one batch. The first is notified only when the last has a
/// result.
pub const FILTER_BATCH_SIZE: usize = 16;

/// The result of filtering one list for one subscriber.
#[derive(Clone, Debug, PartialEq)]
pub struct FilterResult {
    /// The selected instances.
    pub indices: InstanceIndices,
    /// The origin of the result.
    pub outcome: FilterOutcome,
}

/// The origin of a filter result.
#[derive(Clone, Debug, PartialEq)]
pub enum FilterOutcome {
    /// The filter returned a selection, now or for an equivalent subscriber.
    Selected {
        /// The subscriber attributes that it read, with their values.
        inputs: SubscriberReads,
    },
    /// The filter call failed.
    Fault {
        /// Stable error code.
        code: &'static str,
        /// The policy that was applied.
        policy: FilterPolicy,
        /// Whether a last good result was available. Without one, `last` behaves like `all`.
        used_last_result: bool,
    },
}

impl PushFilters {
    /// Returns, for each client, the instances of `query` that it receives: all of them if no filter is
    /// bound.
    ///
    /// Each client's own clusters override those of `query`.
    pub async fn apply(
        &self,
        snapshot: &Arc<ServiceSnapshot>,
        query: &InstanceQuery<'_>,
        clients: &[(&str, SubscriberInfo<'_>)],
    ) -> Vec<InstanceIndices> {
        let Some(binding) = self.binding(&snapshot.key) else { return vec![None; clients.len()] };
        let recipients = clients.iter().map(|(clusters, client)| self.recipient(clusters, client));
        let results = self.evaluate_batch(&binding, snapshot, query, recipients.collect()).await;
        if let Some((failures, _)) = self.0.failures.get() {
            for ((_, client), result) in clients.iter().zip(&results) {
                if matches!(result.outcome, FilterOutcome::Selected { .. }) {
                    failures.record_success(&failure_subject(&binding, &snapshot.key, client.ip));
                }
            }
        }
        results.into_iter().map(|result| result.indices).collect()
    }

    /// Returns the result for each recipient. On any cache miss, the whole batch is evaluated on the guest
    /// threads.
    pub(super) async fn evaluate_batch(
        &self,
        binding: &Arc<ActiveBinding>,
        snapshot: &Arc<ServiceSnapshot>,
        query: &InstanceQuery<'_>,
        recipients: Arc<[ListRecipient]>,
    ) -> Vec<FilterResult> {
        let InstanceQuery { healthy_only, enabled_only, protection, .. } = *query;
        let query = InstanceQuery { clusters: "", healthy_only, enabled_only, protection };
        let Some(filter) = &binding.filter else {
            // The arrival of the plugin changes the binding, which pushes the lists again.
            let fault = ("plugin.missing", &"this node has no version of the filter" as &dyn Display);
            let fallback = |recipient| {
                let (key, list) = self.list(binding, snapshot, &query, recipient);
                self.apply_policy(binding, &key, recipient, &list, fault)
            };
            return recipients.iter().map(fallback).collect();
        };
        let cached = |recipient| {
            self.cached_result(filter, &self.list(binding, snapshot, &query, recipient).1, recipient)
        };
        let cached: Option<Vec<_>> = recipients.iter().map(cached).collect();
        if let Some(all) = cached {
            return all;
        }
        let filters = self.clone();
        let bound = binding.clone();
        let plugin = filter.clone();
        let shared_snapshot = snapshot.clone();
        let batch = recipients.clone();
        let evaluation = async move {
            let mut all = Vec::with_capacity(batch.len());
            // The threads are shared: a guest yields every millisecond.
            for recipient in &*batch {
                all.push(filters.evaluate((&bound, &plugin), &shared_snapshot, &query, recipient).await);
            }
            all
        };
        filter.on_guest_threads(evaluation).await.unwrap_or_else(|error| {
            let fallback = |recipient| {
                let (key, list) = self.list(binding, snapshot, &query, recipient);
                let cached = self.cached_result(filter, &list, recipient);
                cached.unwrap_or_else(|| self.fallback_result(binding, &key, recipient, &list, &error))
            };
            recipients.iter().map(fallback).collect()
        })
    }

    /// Returns the cached result for an equivalent subscriber.
    fn cached_result(
        &self,
        filter: &PushFilter,
        list: &CachedList,
        recipient: &ListRecipient,
    ) -> Option<FilterResult> {
        let (inputs, indices) = filter.memoise().then(|| list.get(&recipient.subscriber))??;
        Some(FilterResult { indices, outcome: FilterOutcome::Selected { inputs } })
    }

    /// Calls the filter unless the result is cached. Must run on the guest threads.
    async fn evaluate(
        &self,
        (binding, filter): (&Arc<ActiveBinding>, &PushFilter),
        snapshot: &Arc<ServiceSnapshot>,
        query: &InstanceQuery<'static>,
        recipient: &ListRecipient,
    ) -> FilterResult {
        let (key, list) = self.list(binding, snapshot, query, recipient);
        if let Some(cached) = self.cached_result(filter, &list, recipient) {
            return cached;
        }
        match self.select((binding, filter), &snapshot.key, &list, recipient).await {
            Ok((selection, inputs)) => {
                let which = match selection {
                    Selection::All => None,
                    Selection::Only(indices) => Some(indices.into()),
                };
                if binding.policy() == FilterPolicy::Last {
                    lock(&self.0.last_results).record(&key, &inputs, &which, list.candidates.instances());
                }
                if filter.memoise() {
                    list.insert(inputs.clone(), which.clone());
                }
                FilterResult { indices: which, outcome: FilterOutcome::Selected { inputs } }
            }
            Err(error) => self.fallback_result(binding, &key, recipient, &list, &error),
        }
    }

    /// Returns the filter's selection from the query's result. It also sees the failing instances that the
    /// result omits. If it selects only those, it is called again without them.
    async fn select(
        &self,
        (binding, filter): (&ActiveBinding, &PushFilter),
        service: &ServiceKey,
        list: &CachedList,
        recipient: &ListRecipient,
    ) -> Result<Selected, PluginError> {
        let call = |candidates: &Arc<SnapshotCandidates>| FilterCall {
            service: service.clone(),
            subscriber: recipient.subscriber.clone(),
            candidates: candidates.clone(),
            settings: binding.settings.load_full(),
            deadline: binding.timeout,
        };
        let mut discarded = None;
        if let Some((candidates, input)) = &list.with_failing {
            let (selection, reads) =
                self.call_filter((binding, filter), call(candidates), candidates.instances()).await?;
            let Selection::Only(indices) = &selection else { return Ok((selection, reads)) };
            if let Some(indices) = input.to_result_indices(indices) {
                return Ok((Selection::Only(indices), reads));
            }
            discarded = Some((selection, reads));
        }
        let selected =
            self.call_filter((binding, filter), call(&list.candidates), list.candidates.instances()).await?;
        Ok(merge_reads((selected, discarded)))
    }

    /// Schedules a retry and applies the fault policy, after a failed call.
    fn fallback_result(
        &self,
        binding: &ActiveBinding,
        key: &ListKey,
        recipient: &ListRecipient,
        list: &CachedList,
        error: &PluginError,
    ) -> FilterResult {
        tracing::debug!(service = %key.0, error = error as &dyn std::error::Error, "push filter call failed");
        lock(&self.0.retries).record_failure(&key.0, error);
        self.apply_policy(binding, key, recipient, list, (error.code(), error))
    }

    /// Records a fault, and returns the result that the fault policy selects.
    fn apply_policy(
        &self,
        binding: &ActiveBinding,
        key: &ListKey,
        recipient: &ListRecipient,
        list: &CachedList,
        (code, error): (&'static str, &dyn Display),
    ) -> FilterResult {
        if let Some((failures, clock)) = self.0.failures.get() {
            let subject = failure_subject(binding, &key.0, &recipient.subscriber.address);
            failures.record_failure(clock.date(), &subject, code, error);
        }
        let policy = binding.policy();
        let instances = list.candidates.instances();
        let last = match policy {
            FilterPolicy::All | FilterPolicy::None => None,
            FilterPolicy::Last => lock(&self.0.last_results).find(key, &recipient.subscriber, instances),
        };
        let outcome = FilterOutcome::Fault { code, policy, used_last_result: last.is_some() };
        let indices = match policy {
            FilterPolicy::All => None,
            FilterPolicy::None => Some(Arc::from([])),
            FilterPolicy::Last => last.flatten(),
        };
        FilterResult { indices, outcome }
    }
}

fn failure_subject<'a>(
    binding: &'a ActiveBinding,
    service: &'a ServiceKey,
    ip: &'a str,
) -> FailureSubject<'a> {
    FailureSubject::new(FailureKind::Filter, &binding.plugin).with_service(service).with_target(ip)
}
