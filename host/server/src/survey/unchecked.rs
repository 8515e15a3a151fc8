//! Asks the members for the checks that give no verdicts, and publishes the events.
//!
//! The rules are in [`muster_core::cluster::unchecked`].

use muster_base::tasks::Tasks;
use muster_cluster::{RequestHandlers, RequestKind};
use muster_core::ServiceKey;
use muster_core::cluster::unchecked::{UncheckedReport, UncheckedService, UncheckedTracker};
use muster_core::events::{Counts, Event, EventKind, Reason, Subject};
use muster_events::Events;
use muster_registry::http::NamingApi;
use muster_registry::naming::NamingHandle;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Requests a member's [`UncheckedReport`].
const UNCHECKED: RequestKind = RequestKind { name: "unchecked" };
/// Shorter than the time within which hooks take two members' events for the same one.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);

/// Registers the handler for [`UNCHECKED`].
pub(crate) fn member_requests(handlers: &mut RequestHandlers, naming: &NamingHandle) {
    handlers.register_with(UNCHECKED, naming, own_report);
}

async fn own_report(naming: NamingHandle, known: BTreeSet<ServiceKey>) -> Option<UncheckedReport> {
    naming.step(move |naming, _| naming.view().unchecked_report(&known)).await.ok()
}

/// Starts the periodic rounds.
pub(crate) fn start(tasks: &Tasks, registry: Arc<NamingApi>, events: Events) {
    tasks.spawn_until_stopped("unchecked services", async move {
        let mut tracker = UncheckedTracker::default();
        loop {
            tokio::time::sleep(ROUND_INTERVAL).await;
            if events.is_live() {
                events.publish(run_round(&registry, &mut tracker).await);
            }
        }
    });
}

async fn run_round(registry: &NamingApi, tracker: &mut UncheckedTracker) -> Vec<Event> {
    let own = own_report(registry.naming.clone(), tracker.known().clone());
    let responses = registry.peers.gather(UNCHECKED, tracker.known(), own).await.value;
    let reports: Vec<_> = responses.into_iter().map(|response| (response.id, response.value)).collect();
    let (begun, ended) = tracker.observe(&reports);
    let event = |kind, service: ServiceKey, reason| {
        let published = registry.published().get(&service);
        let counts = published.map(|found| Counts::of(&found.snapshot.instances)).unwrap_or_default();
        let subject = Subject::Service { service, counts, cause: None, reason, is_stop: false };
        Event { at: registry.clock.date(), kind, subject }
    };
    let mut events = Vec::new();
    for UncheckedService { service, code, message } in begun {
        tracing::warn!(%service, code, reason = message, "health check gives no verdicts");
        events.push(event(EventKind::ServiceUnchecked, service, Some(Reason::new(&code, &message))));
    }
    for service in ended {
        tracing::info!(%service, "no health check is left without verdicts");
        events.push(event(EventKind::ServiceChecked, service, None));
    }
    events
}
