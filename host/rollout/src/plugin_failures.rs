//! Tracks plugins that keep failing, for the node's status and its log.
//!
//! A failed plugin call changes nothing: an instance keeps its health, and the member list stays.
//! Without this record, an operator would not notice that they are no longer updated.

use muster_core::cluster::plugin_failure::{LastingFailures, PluginFailure};
use muster_core::{Millis, ServiceKey};
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::fmt::Display;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub use muster_core::cluster::plugin_failure::FailureKind;

/// Consecutive failures, and the time that they must span, after which a failure is lasting.
const MIN_FAILURES: u64 = 3;
const MIN_DURATION: Millis = Millis(10_000);
/// The failure of an instance or subscriber is forgotten unless it recurs, since its subject may be gone:
/// after this time, or after [`MISSED_INTERVALS`] times the interval between the last two failures if that is
/// longer.
const MIN_RETENTION: Millis = Millis(30_000);
const MISSED_INTERVALS: u64 = 3;
/// Time for which a first failure is retained. The interval between calls is not known yet.
const FIRST_RETENTION: Millis = Millis(3_600_000);
/// Maximum number of tracked subjects per kind.
const MAX_TRACKED: usize = 1_024;
/// Number of entries that are examined to make room for a new subject.
const EVICTION_SAMPLE: usize = 32;
/// Maximum number of listed failures per kind.
const MAX_LISTED: usize = 25;
const MAX_MESSAGE_CHARS: usize = 400;
/// Code of a call that was not made because of earlier failures, whose cause is more useful.
const QUARANTINED: &str = "plugin.quarantined";
/// Code of a call to a plugin that an operator has disabled.
const DISABLED: &str = "plugin.called-off";

/// The subject of a plugin call.
#[derive(Clone, Copy, Debug, Hash)]
pub struct FailureSubject<'a> {
    kind: FailureKind,
    plugin: &'a str,
    /// Namespace, group and name.
    service: Option<[&'a str; 3]>,
    target: Option<&'a str>,
    port: Option<u16>,
}

impl<'a> FailureSubject<'a> {
    /// Creates the subject for all calls of a plugin.
    pub const fn new(kind: FailureKind, plugin: &'a str) -> Self {
        Self { kind, plugin, service: None, target: None, port: None }
    }

    /// Narrows the subject to a service.
    #[must_use]
    pub fn with_service(self, service: &'a ServiceKey) -> Self {
        self.with_service_names(service.namespace(), service.group(), service.name())
    }

    /// Narrows the subject to the service with these names.
    #[must_use]
    pub const fn with_service_names(self, namespace: &'a str, group: &'a str, name: &'a str) -> Self {
        Self { service: Some([namespace, group, name]), ..self }
    }

    /// Narrows the subject to the address of an instance or subscriber, or to the name of a hook.
    #[must_use]
    pub const fn with_target(self, target: &'a str) -> Self {
        Self { target: Some(target), ..self }
    }

    /// Narrows the subject to a port of its target.
    #[must_use]
    pub const fn with_port(self, port: u16) -> Self {
        Self { port: Some(port), ..self }
    }

    fn first_failure(&self, date: Millis) -> PluginFailure {
        let name = |index: usize| self.service.map(|names| names[index].to_owned());
        PluginFailure {
            kind: self.kind,
            plugin: self.plugin.to_owned(),
            code: String::new(),
            message: String::new(),
            namespace_id: name(0),
            group_name: name(1),
            service_name: name(2),
            target: self.target.map(|target| match self.port {
                Some(port) if target.contains(':') && !target.starts_with('[') => {
                    format!("[{target}]:{port}")
                }
                Some(port) => format!("{target}:{port}"),
                None => target.to_owned(),
            }),
            count: 0,
            since: date,
            last: date,
        }
    }
}

fn is_lasting(failure: &PluginFailure) -> bool {
    failure.count >= MIN_FAILURES && failure.last.since(failure.since) >= MIN_DURATION
}

/// The plugin failures of this node. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct PluginFailures(Arc<Tracker>);

#[derive(Debug, Default)]
struct Tracker {
    /// By kind, whether any subject is tracked. Keeps the lock off the path of successful calls.
    has_entries: [AtomicBool; 4],
    /// By kind and hash of the subject, so that a success allocates nothing.
    entries: [Mutex<HashMap<u64, TrackedFailure>>; 4],
    hasher: RandomState,
}

#[derive(Debug)]
struct TrackedFailure {
    failure: PluginFailure,
    expires: Millis,
}

impl TrackedFailure {
    /// An entry from the future counts as expired: the date was set back.
    ///
    /// Hooks and lookups report their own removal, and may pause for long between attempts. So their failures
    /// never expire.
    fn is_expired(&self, date: Millis) -> bool {
        let can_expire = !matches!(self.failure.kind, FailureKind::Hook | FailureKind::Lookup);
        can_expire && (self.expires <= date || date + MIN_RETENTION < self.failure.last)
    }

    /// Returns whether the entry may be replaced when there is no room.
    fn is_stale(&self, date: Millis) -> bool {
        self.is_expired(date) || (self.failure.count == 1 && self.failure.last + MIN_RETENTION <= date)
    }
}

impl PluginFailures {
    /// Records a failed call, and logs a warning once the failure is lasting.
    pub fn record_failure(
        &self,
        date: Millis,
        subject: &FailureSubject<'_>,
        code: &str,
        error: &dyn Display,
    ) {
        if code == DISABLED {
            self.remove(subject);
            return;
        }
        let key = self.0.hasher.hash_one(subject);
        let mut entries = self.entries(subject.kind as usize);
        if entries.len() >= MAX_TRACKED && !entries.contains_key(&key) {
            // Make room only if that is cheap: thousands of subjects may fail every second.
            let stale = entries.iter().take(EVICTION_SAMPLE).find(|(_, entry)| entry.is_stale(date));
            let Some(stale) = stale.map(|(key, _)| *key) else { return };
            entries.remove(&stale);
        }
        self.0.has_entries[subject.kind as usize].store(true, Ordering::Relaxed);
        let first =
            || TrackedFailure { failure: subject.first_failure(date), expires: date + FIRST_RETENTION };
        let entry = entries.entry(key).or_insert_with(first);
        if entry.is_expired(date) {
            *entry = first();
        }
        let failure = &mut entry.failure;
        let was_lasting = is_lasting(failure);
        if failure.count > 0 {
            let missed = Millis(date.since(failure.last).0.saturating_mul(MISSED_INTERVALS));
            entry.expires = date + missed.max(MIN_RETENTION);
        }
        if failure.count == 0 || code != QUARANTINED {
            code.clone_into(&mut failure.code);
            failure.message = error.to_string().chars().take(MAX_MESSAGE_CHARS).collect();
        }
        failure.count += 1;
        // The failure keeps its duration if the date was set back.
        failure.since = failure.since.since(failure.last.since(date));
        failure.last = date;
        if is_lasting(failure) && !was_lasting {
            let PluginFailure { plugin, code, message, target, count, .. } = &*failure;
            let service = failure.service();
            tracing::warn!(
                plugin,
                service,
                address = target,
                code,
                error = message,
                failures = count,
                "plugin keeps failing"
            );
        }
    }

    /// Records a successful call, which ends the subject's failure.
    pub fn record_success(&self, subject: &FailureSubject<'_>) {
        if let Some(failure) = self.remove(subject).filter(is_lasting) {
            let PluginFailure { plugin, target, count, .. } = &failure;
            tracing::info!(
                plugin,
                service = failure.service(),
                address = target,
                failures = count,
                "plugin recovered"
            );
        }
    }

    /// Forgets the failure of a subject that this node no longer calls.
    pub fn forget(&self, subject: &FailureSubject<'_>) {
        self.remove(subject);
    }

    /// Returns whether the hook of this name has a lasting failure.
    pub fn is_hook_failing(&self, name: &str) -> bool {
        let entries = self.entries(FailureKind::Hook as usize);
        let mut failures = entries.values().map(|entry| &entry.failure);
        failures.any(|failure| failure.target.as_deref() == Some(name) && is_lasting(failure))
    }

    /// Returns whether the last call of the lookup has failed.
    pub fn is_lookup_failing(&self) -> bool {
        !self.entries(FailureKind::Lookup as usize).is_empty()
    }

    /// Returns the lasting failures.
    pub fn lasting(&self, date: Millis) -> LastingFailures {
        let mut all = LastingFailures::default();
        for kind in 0..self.0.entries.len() {
            let mut entries = self.entries(kind);
            entries.retain(|_, entry| !entry.is_expired(date));
            self.0.has_entries[kind].store(!entries.is_empty(), Ordering::Relaxed);
            let failures = entries.values().map(|entry| &entry.failure);
            let mut lasting: Vec<_> = failures.filter(|failure| is_lasting(failure)).collect();
            lasting.sort_by_key(|failure| (failure.since, &failure.target));
            all.total += lasting.len();
            all.items.extend(lasting.into_iter().take(MAX_LISTED).cloned());
        }
        all
    }

    fn remove(&self, subject: &FailureSubject<'_>) -> Option<PluginFailure> {
        let has_entries = &self.0.has_entries[subject.kind as usize];
        if !has_entries.load(Ordering::Relaxed) {
            return None;
        }
        let key = self.0.hasher.hash_one(subject);
        let mut entries = self.entries(subject.kind as usize);
        let removed = entries.remove(&key)?;
        has_entries.store(!entries.is_empty(), Ordering::Relaxed);
        Some(removed.failure)
    }

    fn entries(&self, kind: usize) -> MutexGuard<'_, HashMap<u64, TrackedFailure>> {
        self.0.entries[kind].lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(port: u16) -> FailureSubject<'static> {
        let subject = FailureSubject::new(FailureKind::Check, "REDIS");
        subject.with_service_names("public", "G", "cache").with_target("::1").with_port(port)
    }

    fn fail(failures: &PluginFailures, subject: &FailureSubject<'_>, seconds: &[u64]) {
        for second in seconds {
            failures.record_failure(Millis(second * 1_000), subject, "plugin.trap", &"boom");
        }
    }

    #[test]
    fn failure_is_listed_once_it_lasts_and_until_a_success() {
        let failures = PluginFailures::default();
        fail(&failures, &check(1), &[0, 1, 2, 9]);
        fail(&failures, &check(2), &[0, 10]);
        assert_eq!(failures.lasting(Millis(10_000)).total, 0, "too short, and too few");
        failures.record_failure(Millis(10_000), &check(1), QUARANTINED, &"quarantined");
        failures.record_success(&check(2));
        assert_eq!(
            serde_json::json!(failures.lasting(Millis(10_000))),
            serde_json::json!({"total": 1, "items": [{
                "kind": "check", "plugin": "REDIS", "code": "plugin.trap", "message": "boom", "namespaceId": "public",
                "groupName": "G", "serviceName": "cache", "target": "[::1]:1", "count": 5, "since": 0, "last": 10_000,
            }]})
        );
        failures.record_success(&check(1));
        assert_eq!(failures.lasting(Millis(10_000)).total, 0);
    }

    #[test]
    fn failure_that_does_not_recur_expires() {
        let failures = PluginFailures::default();
        let total = |second: u64| failures.lasting(Millis(second * 1_000)).total;
        fail(&failures, &check(1), &[0, 5, 10]);
        assert_eq!([total(39), total(40)], [1, 0]);
        fail(&failures, &check(2), &[0, 300, 600]);
        assert_eq!([total(1_499), total(1_500)], [1, 0]);
        fail(&failures, &check(3), &[9_000, 9_005, 9_010]);
        assert_eq!([total(9_010), total(2_000)], [1, 0], "the date was set back");
    }

    #[test]
    fn failure_of_a_hook_or_lookup_ends_only_with_a_success_or_its_removal() {
        let hook = FailureSubject::new(FailureKind::Hook, "webhook").with_target("chat");
        let lookup = FailureSubject::new(FailureKind::Lookup, "dns");
        let failures = PluginFailures::default();
        let state =
            |second| (failures.lasting(Millis::from_secs(second)).total, failures.is_hook_failing("chat"));
        for subject in [hook, lookup] {
            // A hook that has several events makes two attempts in a row, and then pauses.
            fail(&failures, &subject, &[9_000, 9_010, 9_010]);
        }
        assert_eq!([state(9_010), state(900_000), state(1)], [(2, true); 3]);
        fail(&failures, &hook, &[100]);
        assert_eq!(state(100), (2, true), "the date was set back");
        failures.record_success(&hook);
        assert_eq!(state(100), (1, false));
        failures.forget(&lookup);
        assert_eq!(state(100), (0, false));
    }

    #[test]
    fn many_failing_checks_are_bounded_and_do_not_hide_the_lookup() {
        let failures = PluginFailures::default();
        (1..2_000).for_each(|port| fail(&failures, &check(port), &[0, 5, 10]));
        fail(&failures, &FailureSubject::new(FailureKind::Lookup, "dns"), &[1, 6, 11]);
        let lasting = failures.lasting(Millis(11_000));
        assert_eq!((lasting.total, lasting.items.len()), (MAX_TRACKED + 1, MAX_LISTED + 1));
        assert_eq!(lasting.items[0].plugin, "dns");
    }
}
