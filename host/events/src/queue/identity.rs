//! The pairing of an event with another member's copy of it.
//!
//! Every member derives the events itself, with its own time and, except for [`shared_id`], its own id. Two
//! copies are taken for the same event if they have the same fingerprint and appear within seconds of each
//! other.

use muster_core::Millis;
use muster_core::events::{Event, EventKind, Subject};
use muster_wasm::HookEvent;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::sync::LazyLock;

/// Fields that depend on when a member observed the event, or on what it knew by then.
const LOCAL_FIELDS: [&str; 6] = ["healthy", "total", "cause", "code", "message", "version"];

/// Groups of kinds in which an event outdates the earlier ones about its subject.
const STATES: [&[EventKind]; 7] = [
    &[EventKind::InstanceUnhealthy, EventKind::InstanceHealthy],
    &[EventKind::InstanceAdded, EventKind::InstanceRemoved],
    &[EventKind::ServiceDown, EventKind::ServiceUp],
    &[EventKind::ServiceNoPrimary, EventKind::ServiceMultiplePrimaries, EventKind::ServiceSinglePrimary],
    &[EventKind::ServiceUnchecked, EventKind::ServiceChecked],
    &[EventKind::ServiceFallback, EventKind::ServiceFallbackEnded],
    &[EventKind::MemberDown, EventKind::MemberUp],
];

/// Randomly keyed, so that a client cannot choose a name that collides with another.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Returns the id that all members give the event, however late they derive it.
pub(super) fn shared_id(event: &Event) -> Option<String> {
    let Subject::Config { change, .. } = &event.subject else { return None };
    Some(format!("{change:016x}-0"))
}

/// Returns the address of the member whose state an event reports.
pub(super) fn subject_member(event: &HookEvent) -> Option<&str> {
    let kinds = [EventKind::MemberDown, EventKind::MemberUp, EventKind::MemberChanged];
    let is_state = kinds.iter().any(|kind| kind.as_str() == event.kind);
    event.fields.iter().find(|(key, _)| is_state && key == "member").map(|(_, address)| address.as_str())
}

/// Returns whether the event reports a state as a member saw it, and not a committed write.
pub(super) fn is_observation(event: &HookEvent) -> bool {
    ["instance.", "service.", "member."].iter().any(|prefix| event.kind.starts_with(prefix))
}

fn fingerprint(event: &HookEvent) -> u64 {
    fingerprint_as(&event.kind, event)
}

fn fingerprint_as(kind: &str, event: &HookEvent) -> u64 {
    let mut hasher = HASHER.build_hasher();
    kind.hash(&mut hasher);
    let shared = event.fields.iter().filter(|(key, _)| !LOCAL_FIELDS.contains(&key.as_str()));
    shared.for_each(|field| field.hash(&mut hasher));
    hasher.finish()
}

/// Returns whether two dates are at most `limit` apart. Either may be the later one, since dates can jump.
pub(super) const fn is_within(a: Millis, b: Millis, limit: Millis) -> bool {
    a.0.abs_diff(b.0) <= limit.0
}

/// Values that wait for a copy of their event, oldest first.
#[derive(Debug)]
pub(super) struct Unpaired<T> {
    by_age: BTreeMap<u64, (u64, T)>,
    by_fingerprint: BTreeSet<(u64, u64)>,
}

impl<T> Default for Unpaired<T> {
    fn default() -> Self {
        Self { by_age: BTreeMap::new(), by_fingerprint: BTreeSet::new() }
    }
}

impl<T> Unpaired<T> {
    /// Adds a value, and drops the oldest one if there are more than `limit`.
    pub(super) fn push(&mut self, event: &HookEvent, value: T, limit: usize) {
        let position = self.by_age.last_key_value().map_or(0, |(last, _)| last + 1);
        let fingerprint = fingerprint(event);
        self.by_age.insert(position, (fingerprint, value));
        self.by_fingerprint.insert((fingerprint, position));
        if self.by_age.len() > limit {
            self.pop_if(|_| true);
        }
    }

    /// Removes the oldest value that waits for `event`.
    pub(super) fn take(&mut self, event: &HookEvent) -> Option<T> {
        let fingerprint = fingerprint(event);
        let key = *self.by_fingerprint.range((fingerprint, 0)..=(fingerprint, u64::MAX)).next()?;
        self.by_fingerprint.remove(&key);
        self.by_age.remove(&key.1).map(|(_, value)| value)
    }

    /// Removes the values that wait for an earlier state of the subject of `event`.
    pub(super) fn remove_outdated(&mut self, event: &HookEvent, is_earlier: impl Fn(&T) -> bool) {
        let states = STATES.into_iter().find(|kinds| kinds.iter().any(|kind| kind.as_str() == event.kind));
        for kind in states.unwrap_or_default() {
            let fingerprint = fingerprint_as(kind.as_str(), event);
            while let Some(&key) =
                self.by_fingerprint.range((fingerprint, 0)..=(fingerprint, u64::MAX)).next()
                && self.by_age.get(&key.1).is_some_and(|(_, value)| is_earlier(value))
            {
                self.by_fingerprint.remove(&key);
                self.by_age.remove(&key.1);
            }
        }
    }

    /// Removes the oldest value if it satisfies `condition`.
    pub(super) fn pop_if(&mut self, condition: impl FnOnce(&T) -> bool) -> Option<T> {
        let oldest = self.by_age.first_entry().filter(|oldest| condition(&oldest.get().1))?;
        let (position, (fingerprint, value)) = oldest.remove_entry();
        self.by_fingerprint.remove(&(fingerprint, position));
        Some(value)
    }

    pub(super) fn into_values(self) -> impl Iterator<Item = T> {
        self.by_age.into_values().map(|(_, value)| value)
    }
}
