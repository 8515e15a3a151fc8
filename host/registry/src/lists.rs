//! The list of one service as one reader gets it: queried, narrowed by a filter, encoded. One place for HTTP
//! replies, UDP pushes and gRPC, so that all of them agree.

use crate::catalog::Catalog;
use crate::encoded::{Encoded, Hosts, Which, chosen};
use crate::filters::{FilterExplained, Filters, Who};
use crate::naming::Published;
use crate::wire;
use muster_base::status::NodeStatus;
use muster_core::ServiceKey;
use muster_core::naming::{Judged, Protection, Query, Selected, ServiceSnapshot};
use std::sync::Arc;

/// Makes lists. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Lists {
    published: Arc<Published>,
    catalog: Arc<Catalog>,
    filters: Filters,
    protection: Protection,
    status: Arc<NodeStatus>,
}

/// The durable data of this node are not up to date, and this list would depend on them. Who asks keeps the list that it
/// has, or asks another node.
#[derive(Debug, thiserror::Error)]
#[error("the durable data of this node are not up to date: {0}")]
pub struct NotCurrent(Arc<String>);

impl Lists {
    /// Over what is published, narrowed by `filters`.
    pub fn new(published: Arc<Published>, filters: Filters, protection: Protection) -> Self {
        let catalog = Arc::new(Catalog::new(published.clone()));
        Self { published, catalog, filters, protection, status: Arc::default() }
    }

    /// Returns the lists of services.
    pub(crate) fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Of a node whose durable data may not be up to date.
    #[must_use]
    pub fn of(self, status: Arc<NodeStatus>) -> Self {
        Self { status, ..self }
    }

    /// Whether what this node knows of a service is all there is to know: also that there is none needs durable data.
    ///
    /// # Errors
    /// [`NotCurrent`].
    pub fn is_known(&self, key: &ServiceKey) -> Result<(), NotCurrent> {
        let Some(why) = self.status.data_current.failure() else { return Ok(()) };
        let lives = |found: &ServiceSnapshot| found.ephemeral && !found.instances.is_empty();
        let known = self.published.get(key).is_some_and(|found| lives(&found.snapshot));
        if known { Ok(()) } else { Err(NotCurrent(why)) }
    }

    /// The query for the enabled instances of some clusters.
    pub fn query<'a>(&self, clusters: &'a str, healthy_only: bool) -> Query<'a> {
        Query { clusters, healthy_only, enabled_only: true, protection: self.protection }
    }

    /// The encoded list of a service as it is now, the same for everybody who asks; none when a filter narrows it for each. It
    /// is encoded once per snapshot.
    pub fn unfiltered(&self, key: &ServiceKey, clusters: &str, healthy_only: bool) -> Option<Hosts> {
        let Some(found) = self.published.get(key) else { return Some((wire::no_hosts(), false)) };
        if self.filters.narrows(key) {
            return None;
        }
        Some(found.lists.list(&found.snapshot, &self.query(clusters, healthy_only), &None))
    }

    /// The encoded list of a service as `who` gets it; no hosts when nobody knows it.
    pub async fn hosts(&self, key: &ServiceKey, clusters: &str, healthy_only: bool, who: &Who<'_>) -> Hosts {
        if let Some(hosts) = self.unfiltered(key, clusters, healthy_only) {
            return hosts;
        }
        let Some(found) = self.published.get(key) else { return (wire::no_hosts(), false) };
        let query = self.query(clusters, healthy_only);
        let which = self.filters.narrow(&found.snapshot, &query, &[(clusters, *who)]).await.pop().flatten();
        found.lists.list(&found.snapshot, &query, &which)
    }

    /// Why `who` sees what it sees: the same steps, each with what it left.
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

    /// Which of the instances of some clusters each of these subscribers gets. Makes no list of its own for
    /// each.
    pub async fn which(&self, snapshot: &Arc<ServiceSnapshot>, to: &[(&str, Who<'_>)]) -> Vec<Which> {
        self.filters.narrow(snapshot, &self.query("", false), to).await
    }

    /// Encodes what [`Lists::which`] answered, for all subscribers who get the same.
    pub fn encode(&self, snapshot: &ServiceSnapshot, clusters: &str, which: &Which) -> Hosts {
        let query = self.query(clusters, false);
        match self.published.get(&snapshot.key) {
            Some(found) if found.snapshot.revision == snapshot.revision => {
                found.lists.list(snapshot, &query, which)
            }
            _ => Encoded::default().list(snapshot, &query, which),
        }
    }

    /// What is published meanwhile, unless that is older or gone.
    pub fn newest(&self, snapshot: Arc<ServiceSnapshot>) -> Arc<ServiceSnapshot> {
        match self.published.get(&snapshot.key) {
            Some(found) if found.snapshot.revision > snapshot.revision => found.snapshot.clone(),
            _ => snapshot,
        }
    }
}

/// See [`Lists::explain`].
#[derive(Clone, Debug)]
pub struct ListExplained {
    /// what the query does with each instance
    pub judged: Judged,
    /// what the subscriber is sent
    pub shown: Selected,
    /// what the filter did; none when no filter is bound to the service
    pub filter: Option<FilterExplained>,
}
