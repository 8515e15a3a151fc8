//! The part of a survey that only one member knows: its checks and its subscribers.

use crate::http::NamingApi;
use muster_core::ServiceKey;
use muster_core::incidents::Situation;
use muster_core::naming::SubscribedApplications;
use muster_core::verdicts::concern::Concern;
use serde::{Deserialize, Serialize};

/// Maximum number of services in each list of a report.
pub(super) const MAX_SERVICES: usize = 2_000;
/// Number of services whose concerns are read in one step of the naming state.
const SERVICES_PER_STEP: usize = 200;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct LocalReport {
    concerns: Vec<(ServiceKey, Vec<Concern>)>,
    consumers: Vec<(ServiceKey, SubscribedApplications)>,
}

impl LocalReport {
    /// Reads the concerns of all services, and the consumers of the `affected` ones, in short steps.
    /// Returns `None` if the node is overloaded or shutting down.
    pub(super) async fn read(app: &NamingApi, mut affected: Vec<ServiceKey>) -> Option<Self> {
        let mut report = Self::default();
        while !report.is_truncated() {
            let after = report.concerns.last().map(|(key, _)| key.clone());
            let step = app
                .naming
                .step(move |naming, _| naming.view().service_concerns(after.as_ref(), SERVICES_PER_STEP));
            let page = step.await.ok()?;
            let is_last = page.len() < SERVICES_PER_STEP;
            report.concerns.extend(page);
            if is_last {
                break;
            }
            tokio::task::yield_now().await;
        }
        for concern in report.concerns.iter_mut().flat_map(|(_, concerns)| concerns) {
            concern.since = app.clock.date_of(concern.since);
        }
        affected.sort();
        affected.dedup();
        affected.truncate(MAX_SERVICES);
        let pages =
            app.naming.in_steps(affected, |naming, rest| naming.view().take_applications(rest)).await.ok()?;
        report.consumers.extend(pages.into_iter().flatten());
        Some(report)
    }

    /// Returns whether further services may have concerns.
    pub(super) fn is_truncated(&self) -> bool {
        self.concerns.len() >= MAX_SERVICES
    }

    /// Returns the services whose consumers it has.
    pub(super) fn affected(&self) -> impl Iterator<Item = &ServiceKey> {
        self.consumers.iter().map(|(key, _)| key)
    }

    pub(super) fn add_to(self, situation: &mut Situation) {
        for (key, concerns) in self.concerns {
            situation.services.entry(key).and_modify(|service| service.check_concerns.extend(concerns));
        }
        for (key, consumers) in self.consumers {
            situation.services.entry(key).and_modify(|service| service.consumers.push(consumers));
        }
    }
}
