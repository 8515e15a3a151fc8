//! Derives events from the places to which the calls of services go.

use super::event::{Event, Subject};
use super::history::HealthHistory;
use super::kind::EventKind;
use super::reasons::Reason;
use super::track::Counts;
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::naming::{HealthCounts, ServiceSnapshot};
use crate::views::sites::{CallDestination, DestinationReason};

#[derive(Debug)]
struct Fallback {
    destination: CallDestination,
    /// False for a service that has always run elsewhere. That is no news, and neither is its arrival here.
    is_announced: bool,
}

/// The services that fall back to other sites.
#[derive(Debug, Default)]
pub struct FallbackTracker {
    current: ServiceMap<Fallback>,
    /// The services that have lost their last copy, and of which no event has told.
    unserved: Vec<ServiceKey>,
}

fn event(at: Millis, kind: EventKind, service: &ServiceKey, counts: Counts, reason: Reason) -> Event {
    let service = service.clone();
    let subject = Subject::Service { service, counts, cause: None, reason: Some(reason), is_stop: false };
    Event { at, kind, subject }
}

impl FallbackTracker {
    /// Records the state of a service, also of one that only other sites have, and returns the events.
    pub fn observe(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        snapshot: Option<&ServiceSnapshot>,
        history: &mut HealthHistory,
    ) -> Vec<Event> {
        let destination = snapshot.and_then(CallDestination::of);
        // The next listing decides, and it is already requested.
        if destination.is_none() && snapshot.is_some_and(ServiceSnapshot::awaits_site_read) {
            return Vec::new();
        }
        let before = self.current.remove(service);
        let lost_copies = &mut history.service_outages.lost_copies;
        if before.is_none() && destination.is_none() && !lost_copies.contains_key(service) {
            return Vec::new();
        }
        let counts = snapshot.map(|one| Counts::of(&one.instances)).unwrap_or_default();
        let health = snapshot.map(|one| HealthCounts::of(&one.instances)).unwrap_or_default();
        let works_here = health.working + health.pending + health.unchecked > 0;
        let event = |kind, code, message: &str| event(now, kind, service, counts, Reason::new(code, message));
        let retirement = snapshot.and_then(ServiceSnapshot::retirement);
        let may_be_empty = retirement.is_some_and(|one| one.deadline.is_none_or(|deadline| now <= deadline));
        let is_served = works_here || destination.is_some();
        let mut events = Vec::new();
        let ended = if is_served || may_be_empty { lost_copies.remove(service) } else { None };
        if is_served && ended.is_some_and(|loss| loss.is_reported) {
            let place =
                destination.as_ref().map_or_else(|| "it runs at this site".into(), ToString::to_string);
            events.push(event(EventKind::ServiceUp, "", &place));
        }
        if let Some(destination) = destination {
            let is_absent = destination.reason == DestinationReason::Absent;
            let was_announced = before.as_ref().is_some_and(|known| known.is_announced);
            let is_news = match before.as_ref().map(|known| &known.destination) {
                None => !is_absent,
                Some(old) if is_absent || old.reason == DestinationReason::Absent || !was_announced => {
                    was_announced && old.sites != destination.sites
                }
                Some(old) => {
                    (&old.sites, old.reason, &old.only_clusters)
                        != (&destination.sites, destination.reason, &destination.only_clusters)
                }
            };
            if is_news {
                events.push(event(
                    EventKind::ServiceFallback,
                    destination.reason.into(),
                    &destination.to_string(),
                ));
            }
            self.current
                .insert(service.clone(), Fallback { destination, is_announced: was_announced || is_news });
        } else if let Some(Fallback { is_announced, .. }) = before {
            let is_lost = health.is_empty() && !may_be_empty;
            if is_lost {
                history.service_outages.lose_copies(now, service);
            }
            if is_announced {
                let (code, message) = match works_here {
                    true => ("returned", "its calls have returned to this site"),
                    false => ("no-copies", "no other site can take its calls, and no instance works here"),
                };
                events.push(event(EventKind::ServiceFallbackEnded, code, message));
            } else if is_lost {
                self.unserved.push(service.clone());
            }
        }
        events
    }

    /// Returns the services that have lost their last copy since the previous call, and had no instance here.
    /// [Report](Self::report_down) those that have subscribers.
    pub fn take_unserved(&mut self) -> Vec<ServiceKey> {
        std::mem::take(&mut self.unserved)
    }

    /// Returns the event of such a service.
    pub fn report_down(now: Millis, service: &ServiceKey, history: &mut HealthHistory) -> Option<Event> {
        history.service_outages.lost_copies.get_mut(service)?.is_reported = true;
        let reason = Reason::new("no-copies", "it ran only at other sites, and has lost its last copy");
        Some(event(now, EventKind::ServiceDown, service, Counts::default(), reason))
    }
}
