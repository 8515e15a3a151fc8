//! The latest registrations that this node refused, or deregistrations that it ignored, for its status.

use muster_api::members::RefusedRegistration;
use muster_core::ServiceKey;
use muster_core::model::validate::truncate_label;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// When the list is full, its oldest entry is dropped.
const MAX_ENTRIES: usize = 100;
/// The time for which a client stays listed after its last attempt.
const RETENTION: Duration = Duration::from_secs(15 * 60);

/// Bounded list of such requests, with one entry per service and client address.
#[derive(Debug, Default)]
pub struct RefusalLog(Mutex<VecDeque<(Instant, RefusedRegistration)>>);

impl RefusalLog {
    /// Adds or renews an entry. Returns whether it is new.
    pub(crate) fn record(&self, service: &ServiceKey, address: &str, reason: &str) -> bool {
        let refusal = RefusedRegistration {
            service: truncate_label(&service.to_string()).to_owned(),
            address: truncate_label(address).to_owned(),
            reason: truncate_label(reason).to_owned(),
            seconds_ago: 0,
        };
        let mut entries = self.0.lock();
        entries.retain(|(at, _)| at.elapsed() < RETENTION);
        let count = entries.len();
        entries.retain(|(_, old)| (&old.service, &old.address) != (&refusal.service, &refusal.address));
        let is_new = entries.len() == count;
        entries.truncate(MAX_ENTRIES - 1);
        entries.push_front((Instant::now(), refusal));
        is_new
    }

    /// Returns the recent refusals, newest first.
    pub fn recent(&self) -> Vec<RefusedRegistration> {
        let entries = self.0.lock();
        let recent = entries.iter().take_while(|(at, _)| at.elapsed() < RETENTION);
        recent
            .map(|(at, one)| RefusedRegistration { seconds_ago: at.elapsed().as_secs(), ..one.clone() })
            .collect()
    }
}
