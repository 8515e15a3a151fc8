//! Lists and searches services, for HTTP and gRPC.
//!
//! A page is read by position from the index of its namespace. Searches that scan many services or use a
//! regular expression run on a blocking thread.

mod pattern;

pub(crate) use pattern::{NamePattern, PatternError};

use crate::naming::{PublishedServices, SortedKeys};
use muster_core::ServiceKey;
use muster_core::access::{Action, Principal, ResourceKind, ResourceRef};
use muster_protocols::http::PageRequest;
use muster_protocols::slots::{RequestSlot, RequestSlots, SlotOwner};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Maximum number of items that a serving thread scans or encodes for one request: a few
/// milliseconds of work.
pub(crate) const MAX_INLINE_ITEMS: usize = 2_000;
/// Timeout for a search. A short regular expression can still be slow to match.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which a request waits for a slot.
const MAX_SLOT_WAIT: Duration = Duration::from_secs(30);

/// No slot became free in time.
#[derive(Debug, thiserror::Error)]
#[error(
    "too many searches or long lists of services are in progress; finish reading earlier ones, or try \
     again later"
)]
pub(crate) struct SlotsBusy;

/// Error returned when a search fails.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SearchError {
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error(transparent)]
    Busy(#[from] SlotsBusy),
    #[error("the search took more than {SEARCH_TIMEOUT:?}; use a simpler pattern")]
    TimedOut,
    #[error(transparent)]
    Failed(#[from] tokio::task::JoinError),
}

/// The sender of a request.
#[derive(Clone, Debug)]
pub(crate) struct CatalogCaller {
    pub(crate) principal: Principal,
    pub(crate) address: String,
}

impl CatalogCaller {
    /// Waits for one of `slots`, which count against the user, or the address of an anonymous caller.
    async fn acquire(&self, slots: &RequestSlots) -> Result<RequestSlot, SlotsBusy> {
        let owner = SlotOwner(self.principal.name().unwrap_or(&self.address).to_owned());
        tokio::time::timeout(MAX_SLOT_WAIT, slots.acquire(owner))
            .await
            .ok()
            .and_then(Result::ok)
            .ok_or(SlotsBusy)
    }
}

/// Selects services. Those that the caller may not read are always excluded.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServiceSearch {
    /// `None` selects all namespaces.
    pub(crate) namespace: Option<String>,
    /// An exact group name; `None` selects all groups.
    pub(crate) group: Option<String>,
    pub(crate) group_pattern: NamePattern,
    pub(crate) name_pattern: NamePattern,
    pub(crate) skip_empty: bool,
}

/// One page of a search, sorted by namespace, group and name.
#[derive(Debug, Default)]
pub(crate) struct ServicePage {
    /// The number of services on all pages.
    pub(crate) total: usize,
    pub(crate) keys: Vec<ServiceKey>,
}

/// Searches the published services, with concurrency limits for expensive requests.
#[derive(Debug)]
pub(crate) struct ServiceCatalog {
    published: Arc<PublishedServices>,
    searches: RequestSlots,
    /// Separate from `searches`, because a slow reader holds these.
    downloads: RequestSlots,
}

impl ServiceCatalog {
    pub(crate) fn new(published: Arc<PublishedServices>) -> Self {
        Self { published, searches: RequestSlots::new(16, 2), downloads: RequestSlots::new(32, 4) }
    }

    /// Returns one page of the services that `search` selects.
    pub(crate) async fn find(
        &self,
        caller: &CatalogCaller,
        search: ServiceSearch,
        page: PageRequest,
    ) -> Result<ServicePage, SearchError> {
        let start = page.number.saturating_sub(1).saturating_mul(page.size);
        let page_range = start..start.saturating_add(page.size);
        if let Some(found) = search.run_inline(&self.published, &caller.principal, page_range.clone()) {
            return found;
        }
        let published = self.published.clone();
        let principal = caller.principal.clone();
        let cancel = CancellationToken::new();
        let _stop_with_request = cancel.clone().drop_guard();
        self.offload(caller, move || {
            search.scan(&published, &principal, page_range, || cancel.is_cancelled())
        })
        .await?
    }

    /// Runs `work` on a blocking thread, in one of the caller's slots.
    pub(crate) async fn offload<T: Send + 'static>(
        &self,
        caller: &CatalogCaller,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, SearchError> {
        let slot = caller.acquire(&self.searches).await?;
        let task = tokio::task::spawn_blocking(move || {
            let _slot = slot;
            work()
        });
        Ok(tokio::time::timeout(SEARCH_TIMEOUT, task).await.map_err(|_| SearchError::TimedOut)??)
    }

    /// Waits for a slot in which to stream a long response.
    pub(crate) async fn download_slot(&self, caller: &CatalogCaller) -> Result<RequestSlot, SlotsBusy> {
        caller.acquire(&self.downloads).await
    }
}

impl ServiceSearch {
    /// Runs the search if it is cheap, and otherwise returns `None`.
    fn run_inline(
        &self,
        published: &PublishedServices,
        principal: &Principal,
        page_range: Range<usize>,
    ) -> Option<Result<ServicePage, SearchError>> {
        let namespace = self.namespace.as_deref()?;
        let (keys, positions) = self.candidates(published, namespace);
        let group = self.group.as_deref().unwrap_or("*");
        let may_read_all = principal.allows(
            Action::Read,
            &ResourceRef { group, ..ResourceRef::all_in(ResourceKind::Services, namespace) },
        );
        let patterns = [&self.group_pattern, &self.name_pattern];
        if may_read_all && patterns.into_iter().all(NamePattern::is_empty) {
            let position = |offset: usize| positions.start + offset.min(positions.len());
            let page = position(page_range.start)..position(page_range.end);
            let is_short = page.len() <= MAX_INLINE_ITEMS;
            return is_short.then(|| {
                Ok(ServicePage { total: positions.len(), keys: keys.range(page).cloned().collect() })
            });
        }
        let is_cheap =
            positions.len() <= MAX_INLINE_ITEMS && patterns.into_iter().all(NamePattern::is_literal);
        is_cheap.then(|| self.scan(published, principal, page_range, || false))
    }

    /// Scans all candidates and collects the matches within `page_range`.
    fn scan(
        &self,
        published: &PublishedServices,
        principal: &Principal,
        page_range: Range<usize>,
        is_cancelled: impl Fn() -> bool,
    ) -> Result<ServicePage, SearchError> {
        let group = self.group_pattern.compile()?;
        let name = self.name_pattern.compile()?;
        let mut page = ServicePage::default();
        for namespace in self.namespace.clone().map_or_else(|| published.namespaces(), |item| [item].into()) {
            let (keys, positions) = self.candidates(published, &namespace);
            let may_read_all =
                principal.allows(Action::Read, &ResourceRef::all_in(ResourceKind::Services, &namespace));
            for key in keys
                .range(positions)
                .filter(|key| may_read_all || principal.allows(Action::Read, &(*key).into()))
            {
                if is_cancelled() {
                    return Err(SearchError::TimedOut);
                }
                if group.matches(key.group()) && name.matches(key.name()) {
                    page.keys.extend(page_range.contains(&page.total).then(|| key.clone()));
                    page.total += 1;
                }
            }
        }
        Ok(page)
    }

    /// Returns the index to read, and the positions of the selected group in it.
    fn candidates(&self, published: &PublishedServices, namespace: &str) -> (SortedKeys, Range<usize>) {
        let index = published.index(namespace);
        let keys = if self.skip_empty { index.with_instances } else { index.all };
        let positions = match self.group.as_deref() {
            Some(group) => {
                keys.partition_point(|key| key.group() < group)
                    ..keys.partition_point(|key| key.group() <= group)
            }
            None => 0..keys.partition_point(|_| true),
        };
        (keys, positions)
    }
}

#[cfg(test)]
mod tests;
