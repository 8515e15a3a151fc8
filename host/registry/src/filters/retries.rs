//! Retry schedule for services whose lists were sent after a failed filter call.

use muster_core::ServiceKey;
use muster_wasm::PluginError;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// Interval between checks for due retries.
pub(super) const RETRY_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before the first retry, unless the plugin is quarantined. It doubles after every failed retry: the
/// filter may always fail for one subscriber, and each retry pushes to all of them.
const INITIAL_BACKOFF: Duration = Duration::from_secs(5);
/// Maximum delay between retries.
const MAX_BACKOFF: Duration = Duration::from_secs(600);

/// Pending retries, at most one per service.
#[derive(Default)]
pub(super) struct FilterRetries(HashMap<ServiceKey, RetryState>);

struct RetryState {
    remaining: Duration,
    /// Whether the filter was retried and has not failed since.
    retried: bool,
    next_backoff: Duration,
}

impl FilterRetries {
    /// Records that a list of `service` was sent after a failed call.
    pub(super) fn record_failure(&mut self, service: &ServiceKey, error: &PluginError) {
        if matches!(error, PluginError::Disabled { .. }) {
            return; // Releasing the quarantine pushes the lists again.
        }
        let initial =
            || RetryState { remaining: Duration::ZERO, retried: true, next_backoff: INITIAL_BACKOFF };
        let state = self.0.entry(service.clone()).or_insert_with(initial);
        if !state.retried {
            return;
        }
        let (remaining, next_backoff) = match error {
            // Quarantine has its own backoff. Add one interval, as the next poll may be imminent.
            PluginError::Quarantined { retry_in, .. } => {
                (*retry_in + RETRY_POLL_INTERVAL, state.next_backoff)
            }
            _ => (state.next_backoff, (state.next_backoff * 2).min(MAX_BACKOFF)),
        };
        *state = RetryState { remaining, retried: false, next_backoff };
    }

    /// Advances the timers and returns the services that are due for a retry.
    pub(super) fn advance(&mut self, elapsed: Duration) -> HashSet<ServiceKey> {
        let mut due = HashSet::new();
        self.0.retain(|service, state| {
            state.remaining = state.remaining.saturating_sub(elapsed);
            if !state.remaining.is_zero() {
                return true;
            }
            if state.retried {
                return false; // No failure since the retry.
            }
            due.insert(service.clone());
            state.remaining = state.next_backoff;
            state.retried = true;
            true
        });
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deadline_error() -> PluginError {
        PluginError::Deadline { plugin: "p".into(), after: Duration::ZERO }
    }

    /// Returns the number of seconds until `service` is due.
    fn due_after(retries: &mut FilterRetries, service: &ServiceKey) -> Option<usize> {
        (1..2_000).find(|_| retries.advance(Duration::from_secs(1)).contains(service))
    }

    #[test]
    fn filter_is_retried_after_backoff_or_quarantine() {
        let service = |name| ServiceKey::new("", "", name);
        let mut retries = FilterRetries::default();
        retries.record_failure(&service("off"), &PluginError::Disabled { plugin: "p".into() });
        assert!(retries.0.is_empty(), "releasing the quarantine pushes the lists");
        let retry_in = Duration::from_secs(30);
        let quarantined = |retry_in| PluginError::Quarantined {
            plugin: "p".into(),
            extent: muster_wasm::QuarantineExtent::Plugin,
            retry_in,
        };
        retries.record_failure(&service("quarantined"), &quarantined(retry_in));
        retries.record_failure(&service("late"), &deadline_error());
        assert_eq!(due_after(&mut retries, &service("late")), Some(5));
        assert_eq!(due_after(&mut retries, &service("quarantined")), Some(26));
        // Another service got the quarantine's single trial call.
        retries.record_failure(&service("quarantined"), &quarantined(Duration::from_secs(1)));
        assert_eq!(due_after(&mut retries, &service("quarantined")), Some(2));
        assert_eq!(due_after(&mut retries, &service("late")), None, "the retry succeeded");
        assert!(retries.0.is_empty());
    }

    #[test]
    fn repeated_failures_back_off_exponentially() {
        let service = ServiceKey::new("", "", "s");
        let mut retries = FilterRetries::default();
        let mut waits = Vec::new();
        for _ in 0..9 {
            retries.record_failure(&service, &deadline_error());
            retries.advance(Duration::from_secs(1));
            retries.record_failure(&service, &deadline_error()); // Does not postpone the retry.
            waits.extend(due_after(&mut retries, &service));
        }
        assert_eq!(waits, [4, 9, 19, 39, 79, 159, 319, 599, 599]);
    }
}
