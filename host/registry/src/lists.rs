//! Builds the instance list for a reader: query, push filter, encoding. HTTP, UDP and gRPC all use it, so
//! they agree.

use crate::catalog::Catalog;
use crate::encoded::{Encoded, Hosts, Which, chosen};
use crate::filters::{FilterExplained, Filters, Who};
use crate::naming::Published;
use crate::wire;
use muster_base::status::NodeStatus;
use muster_core::ServiceKey;
use muster_core::naming::{Judged, Protection, Query, Selected, ServiceSnapshot};
use std::sync::Arc;

/// Builds instance lists. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Lists {
    published: Arc<Published>,
    catalog: Arc<Catalog>,
    filters: Filters,
    protection: Protection,
    status: Arc<NodeStatus>,
}

/// The list depends on durable data that is not up to date on this node. The client keeps its list or tries
/// another member.
#[derive(Debug, thiserror::Error)]
#[error("the durable data of this node are not up to date: {0}")]
pub struct NotCurrent(Arc<String>);

impl Lists {
    /// Creates a builder over the published snapshots.
    pub fn new(published: Arc<Published>, filters: Filters, protection: Protection) -> Self {
        let catalog = Arc::new(Catalog::new(published.clone()));
        Self { published, catalog, filters, protection, status: Arc::default() }
    }

    /// Returns the lists of services.
    pub(crate) fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Makes the builder reject lists while the node's durable data is not up to date.
    #[must_use]
    pub fn of(self, status: Arc<NodeStatus>) -> Self {
        Self { status, ..self }
    }

    /// Checks that this node's view of a service is complete. Even the absence of a service depends on
    /// durable data.
    ///
    /// # Errors
    /// Returns [`NotCurrent`] otherwise.
    pub fn is_known(&self, key: &ServiceKey) -> Result<(), NotCurrent> {
        let Some(why) = self.status.data_current.failure() else { return Ok(()) };
        let lives = |found: &ServiceSnapshot| found.ephemeral && !found.instances.is_empty();
        let known = self.published.get(key).is_some_and(|found| lives(&found.snapshot));
        if known { Ok(()) } else { Err(NotCurrent(why)) }
    }

    /// Returns the query for the enabled instances of some service clusters.
    pub fn query<'a>(&self, clusters: &'a str, healthy_only: bool) -> Query<'a> {
        Query { clusters, healthy_only, enabled_only: true, protection: self.protection }
    }

    /// Returns the encoded list, cached per snapshot, or `None` if a push filter is bound to the service.
    pub fn unfiltered(&self, key: &ServiceKey, clusters: &str, healthy_only: bool) -> Option<Hosts> {
        let Some(found) = self.published.get(key) else { return Some((wire::no_hosts(), false)) };
        if self.filters.narrows(key) {
            return None;
        }
        Some(found.lists.list(&found.snapshot, &self.query(clusters, healthy_only), &None))
    }

    /// Returns the encoded list for one subscriber; empty for an unknown service.
    pub async fn hosts(&self, key: &ServiceKey, clusters: &str, healthy_only: bool, who: &Who<'_>) -> Hosts {
        if let Some(hosts) = self.unfiltered(key, clusters, healthy_only) {
            return hosts;
        }
        let Some(found) = self.published.get(key) else { return (wire::no_hosts(), false) };
        let query = self.query(clusters, healthy_only);
        let which = self.filters.narrow(&found.snapshot, &query, &[(clusters, *who)]).await.pop().flatten();
        found.lists.list(&found.snapshot, &query, &which)
    }

    /// Explains a subscriber's list, step by step.
    pub async fn explain(
        &self,
        snapshot: &Arc<ServiceSnapshot>,
        query: &Query<'_>,
        who: &Who<'_>,
    ) -> ListExplained {
        let selected = snapshot.select(query);
        let filter = self.filters.explain(snapshot, query, who).await;
        let which = filter.as_ref().and_then(|filter| filter.narrowed.which.clone());
        let shown = chosen(selected, &which);
        ListExplained { judged: snapshot.judge(query), shown, filter }
    }

    /// Returns the filter's selection for each subscriber, without building their lists.
    pub async fn which(&self, snapshot: &Arc<ServiceSnapshot>, to: &[(&str, Who<'_>)]) -> Vec<Which> {
        self.filters.narrow(snapshot, &self.query("", false), to).await
    }

    /// Encodes a selection once for all subscribers that share it.
    pub fn encode(&self, snapshot: &ServiceSnapshot, clusters: &str, which: &Which) -> Hosts {
        let query = self.query(clusters, false);
        match self.published.get(&snapshot.key) {
            Some(found) if found.snapshot.revision == snapshot.revision => {
                found.lists.list(snapshot, &query, which)
            }
            _ => Encoded::default().list(snapshot, &query, which),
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
pub struct ListExplained {
    /// The query's decision on each instance.
    pub judged: Judged,
    /// The list that the subscriber receives.
    pub shown: Selected,
    /// The filter's decision, if one is bound.
    pub filter: Option<FilterExplained>,
}
