//! Retry schedule for services whose lists were sent after a failed filter call.

use muster_core::ServiceKey;
use muster_wasm::PluginError;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// Interval between checks for due retries.
pub(super) const LOOK: Duration = Duration::from_secs(1);
/// Delay before the first retry, unless the plugin is quarantined. It doubles after every failed retry: the
/// filter may always fail for one subscriber, and each retry pushes to all of them.
const RETRY: Duration = Duration::from_secs(5);
/// Maximum delay between retries.
const LONGEST: Duration = Duration::from_secs(600);

/// Pending retries, at most one per service.
#[derive(Default)]
pub(super) struct Unanswered(HashMap<ServiceKey, Wait>);

struct Wait {
    left: Duration,
    /// Whether the filter was retried and has not failed since.
    is_asked: bool,
    next: Duration,
}

impl Unanswered {
    /// Records that a list of `service` was sent after a failed call.
    pub(super) fn note(&mut self, service: &ServiceKey, why: &PluginError) {
        if matches!(why, PluginError::CalledOff { .. }) {
            return; // Releasing the quarantine pushes the lists again.
        }
        let first = || Wait { left: Duration::ZERO, is_asked: true, next: RETRY };
        let wait = self.0.entry(service.clone()).or_insert_with(first);
        if !wait.is_asked {
            return;
        }
        let (left, next) = match why {
            // Quarantine has its own backoff. Add one interval, as the next poll may be imminent.
            PluginError::Quarantined { retry_in, .. } => (*retry_in + LOOK, wait.next),
            _ => (wait.next, (wait.next * 2).min(LONGEST)),
        };
        *wait = Wait { left, is_asked: false, next };
    }

    /// Advances the timers and returns the services that are due for a retry.
    pub(super) fn pass(&mut self, time: Duration) -> HashSet<ServiceKey> {
        let mut due = HashSet::new();
        self.0.retain(|service, wait| {
            wait.left = wait.left.saturating_sub(time);
            if !wait.left.is_zero() {
                return true;
            }
            if wait.is_asked {
                return false; // No failure since the retry.
            }
            due.insert(service.clone());
            (wait.left, wait.is_asked) = (wait.next, true);
            true
        });
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn late() -> PluginError {
        PluginError::Deadline { plugin: "p".into(), after: Duration::ZERO }
    }

    /// Returns the number of seconds until `service` is due.
    fn due_after(unanswered: &mut Unanswered, service: &ServiceKey) -> Option<usize> {
        (1..2_000).find(|_| unanswered.pass(Duration::from_secs(1)).contains(service))
    }

    #[test]
    fn a_filter_is_asked_again_when_it_may_answer() {
        let service = |name| ServiceKey::new("", "", name);
        let mut unanswered = Unanswered::default();
        unanswered.note(&service("off"), &PluginError::CalledOff { plugin: "p".into() });
        assert!(unanswered.0.is_empty(), "releasing the quarantine pushes the lists");
        let retry_in = Duration::from_secs(30);
        let quarantined =
            |retry_in| PluginError::Quarantined { plugin: "p".into(), is_for_all: true, retry_in };
        unanswered.note(&service("quarantined"), &quarantined(retry_in));
        unanswered.note(&service("late"), &late());
        assert_eq!(due_after(&mut unanswered, &service("late")), Some(5));
        assert_eq!(due_after(&mut unanswered, &service("quarantined")), Some(26));
        // Another service got the quarantine's single trial call.
        unanswered.note(&service("quarantined"), &quarantined(Duration::from_secs(1)));
        assert_eq!(due_after(&mut unanswered, &service("quarantined")), Some(2));
        assert_eq!(due_after(&mut unanswered, &service("late")), None, "the retry succeeded");
        assert!(unanswered.0.is_empty());
    }

    #[test]
    fn one_subscriber_without_an_answer_has_the_others_told_ever_less_often() {
        let service = ServiceKey::new("", "", "s");
        let mut unanswered = Unanswered::default();
        let mut waits = Vec::new();
        for _ in 0..9 {
            unanswered.note(&service, &late());
            unanswered.pass(Duration::from_secs(1));
            unanswered.note(&service, &late()); // Does not postpone the retry.
            waits.extend(due_after(&mut unanswered, &service));
        }
        assert_eq!(waits, [4, 9, 19, 39, 79, 159, 319, 599, 599]);
    }
}
