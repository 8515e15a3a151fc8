//! Gives every view the same inputs for the states of services.

use super::counts::SubscriberCounts;
use crate::http::NamingApi;
use crate::http::error::ApiError;
use crate::http::ops::service;
use muster_core::ServiceKey;
use muster_core::events::ServiceStates;
use muster_core::naming::{ServiceSnapshot, ServiceState};
use muster_core::views::sites::{CallDestination, DestinationReason};
use std::sync::Arc;

/// The states of services as this member knows them.
pub struct StateView {
    pub(super) states: ServiceStates,
    pub(crate) subscribers: SubscriberCounts,
}

impl StateView {
    /// Reads the outages, and asks the other members for their subscribers.
    pub(crate) async fn fetch(app: &NamingApi) -> Result<Self, ApiError> {
        let subscribers = SubscriberCounts::fetch(app).await?;
        Ok(Self { states: states(app), subscribers })
    }

    /// Like the views, but counts subscribers only while they can decide a series, and only for `patience`.
    pub async fn for_metrics(app: &NamingApi, has_sites: bool, patience: std::time::Duration) -> Self {
        let mut subscribers = SubscriberCounts::default();
        if has_sites || states(app).in_outage().next().is_some() {
            subscribers = SubscriberCounts::fetch_within(app, patience).await;
        }
        Self { states: states(app), subscribers }
    }

    /// Returns whether this member's data is current. If not, every state is unknown.
    pub const fn is_current(&self) -> bool {
        self.states.is_current()
    }

    /// Returns the state of a service.
    pub fn of(&self, service: &ServiceSnapshot) -> ServiceState {
        self.states.of(service, self.is_subscribed(&service.key))
    }

    /// Returns whether a service has subscribers at any member.
    pub fn is_subscribed(&self, service: &ServiceKey) -> bool {
        self.subscribers.of(service) > 0
    }

    /// Returns where the calls of a service go, if to other sites. `lost` are its lost instances' clusters.
    pub fn destination<'a>(
        &self,
        service: &'a ServiceSnapshot,
        lost: impl IntoIterator<Item = &'a str>,
    ) -> Option<CallDestination> {
        let mut destination = CallDestination::with_former_clusters(service, lost)?;
        // The registry removes an empty service long before its outage is forgotten.
        if destination.reason == DestinationReason::Absent && self.states.outage(&service.key).is_some() {
            destination.reason = DestinationReason::Failure;
        }
        Some(destination)
    }

    /// Returns whether a service would be down even without subscribers, so it was not stopped in order.
    pub fn has_failed(&self, service: &ServiceSnapshot) -> bool {
        self.states.of(service, false) == ServiceState::Down
    }

    /// Returns an empty snapshot of each service that no longer `exists`, but is down or has subscribers.
    pub fn removed(
        &self,
        exists: impl Fn(&ServiceKey) -> bool,
    ) -> impl Iterator<Item = Arc<ServiceSnapshot>> {
        self.states.in_outage().filter(move |key| !exists(key)).filter_map(|key| self.missed(key))
    }

    fn missed(&self, key: &ServiceKey) -> Option<Arc<ServiceSnapshot>> {
        let removed = self.states.removed(key)?;
        (self.subscribers.of(key) > 0 || self.has_failed(&removed)).then(|| Arc::new(removed))
    }
}

/// Returns the outages that this member has now.
pub(crate) fn states(app: &NamingApi) -> ServiceStates {
    app.situation.history.read().states(app.clock.date(), app.status.data_current.failure().is_none())
}

/// Returns a service, also one that was [removed](StateView::removed) or that only other sites have, or 404.
pub(crate) async fn find(app: &NamingApi, key: &ServiceKey) -> Result<Arc<ServiceSnapshot>, ApiError> {
    let is_absent = app.lists.current(key)?.is_none();
    if let Some(elsewhere) = app.published().get(key).filter(|_| is_absent) {
        return Ok(elsewhere.snapshot.clone());
    }
    if is_absent
        && states(app).removed(key).is_some()
        && let Some(removed) = StateView::fetch(app).await?.missed(key)
    {
        return Ok(removed);
    }
    service::found(app, key)
}
