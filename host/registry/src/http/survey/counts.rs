//! The number of subscribers of every service.

use crate::http::NamingApi;
use muster_cluster::{Aggregated, BoundedList, MissingMember, RequestKind};
use muster_core::{Millis, ServiceKey};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::Mutex;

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
pub(crate) struct SubscriberCounts {
    local: Counts,
    remote: Arc<Aggregated<Counts>>,
}

impl SubscriberCounts {
    pub(crate) async fn fetch(app: &NamingApi) -> Result<Self, crate::naming::NamingError> {
        let remote = remote(app).await;
        let local = app.naming.step(|naming, _| naming.subscriber_counts()).await?;
        Ok(Self { local: local.into_iter().collect(), remote })
    }

    pub(crate) fn of(&self, service: &ServiceKey) -> usize {
        let count = |counts: &Counts| counts.get(service).copied().unwrap_or_default();
        count(&self.local).saturating_add(count(&self.remote.value))
    }

    pub(crate) fn missing(&self) -> Vec<MissingMember> {
        self.remote.missing.clone()
    }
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
    Some(app.naming.step(|naming, _| naming.subscriber_counts()).await.ok()?.into_iter().collect())
}
