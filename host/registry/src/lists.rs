//! Builds the instance list for a reader: query, push filter, encoding. HTTP, UDP and gRPC all use it, so
//! they agree.

use crate::catalog::ServiceCatalog;
use crate::encoded::{EncodedHosts, EncodedLists, InstanceIndices, apply_selection};
use crate::filters::{FilterExplanation, PushFilters, SubscriberInfo};
use crate::naming::{PublishedService, PublishedServices};
use crate::wire::{self, KeySet};
use muster_base::status::NodeStatus;
use muster_core::ServiceKey;
use muster_core::naming::{InstanceQuery, Protection, QueryResult, QueryTrace, ServiceSnapshot};
use std::sync::Arc;

/// Builds instance lists. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ListBuilder {
    published: Arc<PublishedServices>,
    catalog: Arc<ServiceCatalog>,
    filters: PushFilters,
    protection: Protection,
    status: Arc<NodeStatus>,
    keys: KeySet,
}

/// The list depends on durable data that is not up to date on this node. The client keeps its list or tries
/// another member.
#[derive(Debug, thiserror::Error)]
#[error("the durable data of this node is not up to date: {0}")]
pub struct NotCurrent(Arc<String>);

impl ListBuilder {
    /// Creates a builder over the published snapshots.
    pub fn new(published: Arc<PublishedServices>, filters: PushFilters, protection: Protection) -> Self {
        let catalog = Arc::new(ServiceCatalog::new(published.clone()));
        Self { published, catalog, filters, protection, status: Arc::default(), keys: KeySet::AllVersions }
    }

    /// Returns a builder of the same lists that encodes them with `keys`.
    pub(crate) fn with_keys(&self, keys: KeySet) -> Self {
        Self { keys, ..self.clone() }
    }

    /// Returns the service catalog.
    pub(crate) const fn filters(&self) -> &PushFilters {
        &self.filters
    }

    pub(crate) fn catalog(&self) -> &ServiceCatalog {
        &self.catalog
    }

    /// Makes the builder reject lists while the node's durable data is not up to date.
    #[must_use]
    pub fn with_status(self, status: Arc<NodeStatus>) -> Self {
        Self { status, ..self }
    }

    /// Checks that this node's view of a service is complete. Even the absence of a service depends on
    /// durable data.
    ///
    /// # Errors
    /// Returns [`NotCurrent`] otherwise.
    pub fn ensure_current(&self, key: &ServiceKey) -> Result<(), NotCurrent> {
        let Some(reason) = self.status.data_current.failure() else { return Ok(()) };
        let is_live = self.published.get(key).is_some_and(|found| found.snapshot.needs_no_durable_data());
        if self.status.fitness().serves_list(is_live) { Ok(()) } else { Err(NotCurrent(reason)) }
    }

    /// Like [`ListBuilder::ensure_current`], for a list from which a client picks a server.
    ///
    /// # Errors
    /// Also fails while the list [is withheld](ServiceSnapshot::is_withheld).
    pub fn ensure_callable(&self, key: &ServiceKey) -> Result<(), NotCurrent> {
        self.ensure_current(key)?;
        self.ensure_verified(key)
    }

    pub(crate) fn ensure_verified(&self, key: &ServiceKey) -> Result<(), NotCurrent> {
        if self.published.get(key).is_some_and(|found| found.snapshot.is_withheld()) {
            return Err(NotCurrent(Arc::new("it has yet to probe the servers of this service".into())));
        }
        Ok(())
    }

    /// Like [`ListBuilder::ensure_current`], for all services.
    pub(crate) fn ensure_all_current(&self) -> Result<(), NotCurrent> {
        self.status.data_current.failure().map_or(Ok(()), |reason| Err(NotCurrent(reason)))
    }

    /// Returns a service whose instances are all known, or `None` if it is known not to exist at this site.
    pub(crate) fn current(&self, key: &ServiceKey) -> Result<Option<Arc<PublishedService>>, NotCurrent> {
        self.ensure_current(key)?;
        Ok(self.published.get_own(key))
    }

    /// Returns when the protection threshold applies.
    pub(crate) const fn protection(&self) -> Protection {
        self.protection
    }

    /// Returns the query for the enabled instances of some service clusters.
    pub fn query<'a>(&self, clusters: &'a str, healthy_only: bool) -> InstanceQuery<'a> {
        InstanceQuery { clusters, healthy_only, enabled_only: true, protection: self.protection }
    }

    /// Returns the encoded list, cached per snapshot, or `None` if a push filter is bound to the service.
    pub fn unfiltered(&self, key: &ServiceKey, clusters: &str, healthy_only: bool) -> Option<EncodedHosts> {
        let Some(found) = self.published.get(key) else { return Some((wire::no_hosts(), false)) };
        if self.filters.applies_to(key) {
            return None;
        }
        Some(found.lists.list(&found.snapshot, &self.query(clusters, healthy_only), &None, self.keys))
    }

    /// Returns the encoded list for one subscriber; empty for an unknown service.
    pub async fn hosts(
        &self,
        key: &ServiceKey,
        clusters: &str,
        healthy_only: bool,
        subscriber: &SubscriberInfo<'_>,
    ) -> EncodedHosts {
        if let Some(hosts) = self.unfiltered(key, clusters, healthy_only) {
            return hosts;
        }
        let Some(found) = self.published.get(key) else { return (wire::no_hosts(), false) };
        let query = self.query(clusters, healthy_only);
        let selection =
            self.filters.apply(&found.snapshot, &query, &[(clusters, *subscriber)]).await.pop().flatten();
        found.lists.list(&found.snapshot, &query, &selection, self.keys)
    }

    /// Explains a subscriber's list, step by step.
    pub async fn explain(
        &self,
        snapshot: &Arc<ServiceSnapshot>,
        query: &InstanceQuery<'_>,
        subscriber: &SubscriberInfo<'_>,
    ) -> ListExplanation {
        let selected = snapshot.select(query);
        let filter = self.filters.explain(snapshot, query, subscriber).await;
        let selection = filter.as_ref().and_then(|filter| filter.result.indices.clone());
        let result = apply_selection(selected, &selection);
        ListExplanation { trace: snapshot.trace(query), result, filter }
    }

    /// Returns the filter's selection for each subscriber, without building their lists.
    pub async fn select_for(
        &self,
        snapshot: &Arc<ServiceSnapshot>,
        subscribers: &[(&str, SubscriberInfo<'_>)],
    ) -> Vec<InstanceIndices> {
        self.filters.apply(snapshot, &self.query("", false), subscribers).await
    }

    /// Encodes a selection once for all subscribers that share it.
    pub fn encode(
        &self,
        snapshot: &ServiceSnapshot,
        clusters: &str,
        selection: &InstanceIndices,
    ) -> EncodedHosts {
        let query = self.query(clusters, false);
        match self.published.get(&snapshot.key) {
            Some(found) if found.snapshot.revision == snapshot.revision => {
                found.lists.list(snapshot, &query, selection, self.keys)
            }
            _ => EncodedLists::default().list(snapshot, &query, selection, self.keys),
        }
    }

    /// Returns the published snapshot if it is newer than `snapshot`.
    pub fn newest(&self, snapshot: Arc<ServiceSnapshot>) -> Arc<ServiceSnapshot> {
        match self.published.get(&snapshot.key) {
            Some(found) if found.snapshot.revision > snapshot.revision => found.snapshot.clone(),
            _ => snapshot,
        }
    }
}

/// Explains one subscriber's list.
#[derive(Clone, Debug)]
pub struct ListExplanation {
    /// The query's decision on each instance.
    pub trace: QueryTrace,
    /// The list that the subscriber receives.
    pub result: QueryResult,
    /// The filter's decision, if one is bound.
    pub filter: Option<FilterExplanation>,
}
