//! The number of subscribers of every service.

use crate::http::NamingApi;
use muster_cluster::{Aggregated, BoundedList, MissingMember, RequestKind};
use muster_core::{Millis, ServiceKey};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Requests a member's subscriber counts.
pub(crate) const SUBSCRIBER_COUNTS: RequestKind = RequestKind { name: "subscriber-counts" };

/// Consoles refetch their lists every second, and the other members' counts are the largest part of that.
const TTL: Millis = Millis::from_secs(5);
/// An incomplete result expires sooner, so that a member that returns is soon no longer named.
const INCOMPLETE_TTL: Millis = Millis(500);

type Counts = HashMap<ServiceKey, usize>;

/// The other members' subscriber counts, and when they expire.
#[derive(Debug, Default)]
pub struct SubscriberCountCache(Mutex<Option<(Millis, Arc<Aggregated<Counts>>)>>);

/// The subscriber counts of all members.
#[derive(Default)]
pub(crate) struct SubscriberCounts {
    local: Counts,
    remote: Option<Arc<Aggregated<Counts>>>,
}

impl SubscriberCounts {
    pub(crate) async fn fetch(app: &NamingApi) -> Result<Self, crate::naming::NamingError> {
        let remote = Some(remote(app).await);
        Ok(Self { local: local(app).await?, remote })
    }

    /// Returns the counts that arrive within `patience`, and the other members' last ones otherwise.
    pub(super) async fn fetch_within(app: &NamingApi, patience: Duration) -> Self {
        let (local, remote) = tokio::join!(timeout(patience, local(app)), timeout(patience, remote(app)));
        let last = || Some(app.subscriber_counts.0.try_lock().ok()?.as_ref()?.1.clone());
        Self { local: local.ok().and_then(Result::ok).unwrap_or_default(), remote: remote.ok().or_else(last) }
    }

    pub(crate) fn of(&self, service: &ServiceKey) -> usize {
        let count = |counts: &Counts| counts.get(service).copied().unwrap_or_default();
        count(&self.local).saturating_add(self.remote.as_ref().map_or(0, |remote| count(&remote.value)))
    }

    pub(crate) fn missing(&self) -> Vec<MissingMember> {
        self.remote.as_ref().map(|remote| remote.missing.clone()).unwrap_or_default()
    }
}

/// Returns those of `services` that have subscribers, as far as that is known within a second.
pub async fn subscribed(app: Arc<NamingApi>, mut services: Vec<ServiceKey>) -> Vec<ServiceKey> {
    let counts = SubscriberCounts::fetch_within(&app, Duration::from_secs(1)).await;
    services.retain(|service| counts.of(service) > 0);
    services
}

async fn local(app: &NamingApi) -> Result<Counts, crate::naming::NamingError> {
    Ok(app.naming.step(|naming, _| naming.view().subscriber_counts()).await?.into_iter().collect())
}

/// Holds the lock during the request, so that concurrent callers share one.
async fn remote(app: &NamingApi) -> Arc<Aggregated<Counts>> {
    let mut cached = app.subscriber_counts.0.lock().await;
    if let Some((_, counts)) = cached.as_ref().filter(|(expiry, _)| app.clock.now() < *expiry) {
        return counts.clone();
    }
    let Aggregated { value: responses, mut missing } =
        app.peers.request_all::<BoundedList<(ServiceKey, usize)>>(SUBSCRIBER_COUNTS, &()).await;
    let mut value = Counts::new();
    for response in responses {
        if response.value.truncated {
            missing.push(MissingMember::new(&response.member, "it has subscribers of too many services"));
        }
        for (service, count) in response.value.items {
            let total = value.entry(service).or_default();
            *total = total.saturating_add(count);
        }
    }
    let ttl = if missing.is_empty() { TTL } else { INCOMPLETE_TTL };
    let counts = Arc::new(Aggregated { value, missing });
    *cached = Some((app.clock.now() + ttl, counts.clone()));
    counts
}

/// Handles [`SUBSCRIBER_COUNTS`].
pub(crate) async fn respond(app: Arc<NamingApi>, (): ()) -> Option<BoundedList<(ServiceKey, usize)>> {
    Some(app.naming.step(|naming, _| naming.view().subscriber_counts()).await.ok()?.into_iter().collect())
}
