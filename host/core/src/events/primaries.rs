//! Derives events from the number of primaries of the services that declare a single one.

use super::event::{Event, Subject};
use super::kind::EventKind;
use super::reasons::Reason;
use super::track::Counts;
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::model::listed::Listed;
use crate::naming::ServiceSnapshot;

/// Maximum number of primaries that an event names.
const MAX_NAMED: usize = 5;

/// The last state of each such service, as the kind of event that reports it.
#[derive(Debug, Default)]
pub(super) struct PrimaryTracker(ServiceMap<EventKind>);

impl PrimaryTracker {
    /// Records the state of a service, and returns an event if it has changed.
    pub(super) fn observe(
        &mut self,
        at: Millis,
        service: &ServiceKey,
        snapshot: Option<&ServiceSnapshot>,
    ) -> Option<Event> {
        let Some((snapshot, primaries)) = snapshot.and_then(|found| Some((found, found.primaries()?))) else {
            self.0.remove(service);
            return None;
        };
        let kind = match primaries.len() {
            0 if !self.0.contains_key(service) && awaits_first_checks(snapshot) => return None,
            0 => EventKind::ServiceNoPrimary,
            1 => EventKind::ServiceSinglePrimary,
            _ => EventKind::ServiceMultiplePrimaries,
        };
        let before = self.0.insert(service.clone(), kind).unwrap_or(EventKind::ServiceSinglePrimary);
        (kind != before).then(|| {
            let named: Vec<String> = primaries.iter().take(MAX_NAMED).map(|one| one.address()).collect();
            let reason = (!named.is_empty()).then(|| Reason::new("", &named.join(", ")));
            let service = service.clone();
            let counts = Counts::of(&snapshot.instances);
            Event {
                at,
                kind,
                subject: Subject::Service { service, counts, cause: None, reason, is_stop: false },
            }
        })
    }
}

/// Returns whether a newly declared service may lack a primary only because it is still being set up.
fn awaits_first_checks(snapshot: &ServiceSnapshot) -> bool {
    let is_unchecked = |instance: &Listed| instance.healthy && instance.role().is_none();
    snapshot.instances.is_empty() || snapshot.instances.iter().any(is_unchecked)
}
