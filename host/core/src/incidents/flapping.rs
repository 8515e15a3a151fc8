//! Finds the instances that keep failing and recovering.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::events::{HealthHistory, HealthState, InstanceAddress, Reason, Transition};
use crate::verdicts::concern::{Concern, ConcernKind};
use std::collections::BTreeMap;

/// An instance flaps while it has failed this often within the window.
const MIN_FAILURES: usize = 3;
const WINDOW: Millis = Millis::from_secs(600);

/// Returns the flapping instances of a service, including those that are no longer listed.
pub(super) fn flapping_instances(
    now: Millis,
    history: &HealthHistory,
    service: &ServiceKey,
) -> Vec<(InstanceAddress, Concern)> {
    let mut by_instance = BTreeMap::<&InstanceAddress, Vec<&Transition>>::new();
    for transition in history.transitions(service).take_while(|one| now.since(one.at) < WINDOW) {
        if let Some(address) = &transition.instance
            && transition.state != HealthState::Unknown
        {
            by_instance.entry(address).or_default().push(transition);
        }
    }
    let concerns = by_instance.into_iter().filter_map(|(address, mut failures)| {
        // A restart may be a loss and then a failed check, without a recovery in between.
        failures.dedup_by_key(|transition| transition.state);
        failures.retain(|transition| transition.state == HealthState::Unhealthy);
        let reason = failures.first().filter(|_| failures.len() >= MIN_FAILURES)?.reason.as_ref();
        let concern = Concern {
            kind: ConcernKind::Flapping,
            instances: 1,
            since: failures.last()?.at,
            code: reason.map_or("", Reason::code).to_owned(),
            message: reason.map_or("", Reason::message).to_owned(),
            failures: failures.len(),
        };
        Some((address.clone(), concern))
    });
    concerns.collect()
}
