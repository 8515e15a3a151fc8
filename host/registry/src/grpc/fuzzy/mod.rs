//! Fuzzy watch of services for 3.x clients. Source: Nacos `NamingFuzzyWatchContextService`, `…SyncNotifier`.

mod budget;
mod pattern;

pub(super) use pattern::parse_service_key;

use arcstr::ArcStr;
use budget::{OwnedPattern, PatternAdmission};
use muster_core::model::fuzzy::FuzzyPattern;
use muster_core::naming::Quotas;
use muster_core::{Millis, ServiceKey};
use muster_protocols::grpc::fuzzy::{SyncMessage, SyncType};
use pattern::service_key;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of services that one pattern may match. Source: Nacos
/// `nacos.naming.fuzzy.watch.max.pattern.match.service.count`.
pub(super) const MAX_MATCHES: usize = 500;
/// Maximum length of a client's service key that can be reported as deleted.
const MAX_KEY_BYTES: usize = 1_024;
/// Maximum number of services in one message. Source: Nacos `NamingFuzzyWatchSyncNotifier`.
const SYNC_BATCH_SIZE: usize = 10;
/// Delay from a request to its first sync. Source: Nacos `PushConfig`, fuzzy watch delay.
const SYNC_DELAY: Millis = Millis(1_000);
/// Delay from the last acknowledgement to the finish message.
const FINISH_DELAY: Millis = Millis(500);
/// Delay from the end of the restart hold to the held deletions, so that the registry's own notifications go
/// first.
const HOLD_RELEASE_DELAY: Millis = Millis(1_000);
/// Maximum number of held deletions. Further ones are sent at once.
const MAX_HELD_DELETIONS: usize = 1 << 17;
/// Delay before a failed message is retried.
const RETRY_DELAY: Millis = Millis(1_000);

/// A message to a watcher, without the `headers`, `requestId` and `module` fields.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(super) enum WatchMessage {
    /// `NamingFuzzyWatchSyncRequest`
    Sync(SyncMessage<SyncEntry>),
    /// `NamingFuzzyWatchChangeNotifyRequest`
    #[serde(rename_all = "camelCase")]
    Change {
        /// Always `FUZZY_WATCH_RESOURCE_CHANGED`.
        sync_type: &'static str,
        /// The service.
        service_key: String,
        /// Whether it was added or deleted.
        changed_type: &'static str,
    },
}

/// One service of a sync message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SyncEntry {
    service_key: String,
    changed_type: &'static str,
}

const CHANGED: &str = "FUZZY_WATCH_RESOURCE_CHANGED";
const ADD: &str = "ADD_SERVICE";
const DELETE: &str = "DELETE_SERVICE";

impl WatchMessage {
    /// Returns the payload type.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Sync(_) => "NamingFuzzyWatchSyncRequest",
            Self::Change { .. } => "NamingFuzzyWatchChangeNotifyRequest",
        }
    }

    fn pattern(&self) -> Option<&ArcStr> {
        match self {
            Self::Sync(sync) => Some(&sync.group_key_pattern),
            Self::Change { .. } => None,
        }
    }

    /// Returns whether a change notification still reflects the service's state.
    fn is_current(&self, exists: &impl Fn(&str) -> bool) -> bool {
        match self {
            Self::Sync(_) => true,
            Self::Change { service_key, changed_type, .. } => exists(service_key) == (*changed_type == ADD),
        }
    }

    fn is_finish(&self) -> bool {
        matches!(self, Self::Sync(sync) if sync.sync_type == SyncType::Finish)
    }
}

/// The state of an accepted watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WatchStatus {
    Active,
    /// The pattern matches the maximum number of services.
    AtMatchLimit,
}

/// A connection and one of its patterns.
type WatcherId = (ArcStr, ArcStr);
/// A message and its connection id.
pub(super) type OutgoingMessage = (ArcStr, Arc<WatchMessage>);

/// The fuzzy watches of this node. The caller passes the time and polls [`FuzzyWatches::due`].
#[derive(Debug, Default)]
pub(super) struct FuzzyWatches {
    patterns: BTreeMap<ArcStr, OwnedPattern>,
    watchers: BTreeMap<WatcherId, Watcher>,
    /// Delayed messages and retries.
    timers: BTreeMap<(Millis, u64), OutgoingMessage>,
    syncs: BTreeMap<WatcherId, PendingSync>,
    /// Deletions held until the restart hold ends, since the service may still register again.
    held: BTreeMap<WatcherId, Vec<String>>,
    held_until: Millis,
    serial: u64,
}

/// The difference between a watcher's set and the registry. It is checked again before it is sent.
#[derive(Debug)]
struct PendingSync {
    due: Millis,
    initializing: bool,
    added: Vec<String>,
    removed: Vec<String>,
}

#[derive(Debug)]
struct Watcher {
    initializing: bool,
    /// Unacknowledged messages of the initial sync.
    unacknowledged: usize,
}

impl FuzzyWatches {
    /// Creates watches that hold back inferred deletions until `until`.
    pub(super) fn with_hold(until: Millis) -> Self {
        Self { held_until: until + HOLD_RELEASE_DELAY, ..Self::default() }
    }

    /// Returns the patterns that connection `id` watches.
    pub(super) fn patterns_of(&self, id: &ArcStr) -> Vec<FuzzyPattern> {
        let from = self.watchers.range((id.clone(), ArcStr::new())..).map(|(watcher, _)| watcher);
        let own = from.take_while(|(watcher, _)| watcher == id);
        own.filter_map(|(_, text)| Some(self.patterns.get(text)?.pattern.clone())).collect()
    }

    /// Starts a watch for connection `id`. Call [`FuzzyWatches::compare`] next, with services that were
    /// looked up after this call, so that no change is missed.
    ///
    /// Returns the connections whose watch was evicted for this one, or `None` if the pattern limit is
    /// reached.
    pub(super) fn watch(
        &mut self,
        id: &ArcStr,
        user: Option<&str>,
        pattern: FuzzyPattern,
        initializing: bool,
        quotas: &Quotas,
    ) -> Option<Vec<ArcStr>> {
        let text = pattern.text().clone();
        let mut displaced = Vec::new();
        if !self.patterns.contains_key(&text) {
            let owned = OwnedPattern { pattern, user: user.map(ArcStr::from) };
            match budget::admit(&self.patterns, &owned, quotas) {
                PatternAdmission::Accept => {}
                PatternAdmission::Replace(evicted) => {
                    self.patterns.remove(&evicted);
                    displaced.extend(
                        self.watchers.extract_if(.., |(_, text), _| *text == evicted).map(|((id, _), _)| id),
                    );
                }
                PatternAdmission::Refuse => return None,
            }
            self.patterns.insert(text.clone(), owned);
        }
        self.watchers.insert((id.clone(), text), Watcher { initializing, unacknowledged: 0 });
        Some(displaced)
    }

    /// Schedules a sync of the difference between the client's `received` set and `services`.
    pub(super) fn compare<'a>(
        &mut self,
        now: Millis,
        id: &ArcStr,
        pattern: &FuzzyPattern,
        received: &BTreeSet<String>,
        services: impl Iterator<Item = &'a ServiceKey>,
    ) -> WatchStatus {
        let matches = services.filter(|service| pattern_matches(pattern, service)).map(service_key);
        let matches: BTreeSet<String> = matches.take(MAX_MATCHES).collect();
        let is_at_limit = matches.len() >= MAX_MATCHES;
        let watcher = (id.clone(), pattern.text().clone());
        let added: Vec<String> = matches.difference(received).cloned().collect();
        // At the limit, a deleted service is indistinguishable from one beyond the limit.
        let removed = received.difference(&matches).filter(|key| !is_at_limit && key.len() <= MAX_KEY_BYTES);
        let mut removed: Vec<String> = removed.take(MAX_MATCHES).cloned().collect();
        self.held.remove(&watcher);
        let has_capacity =
            || self.held.values().map(Vec::len).sum::<usize>() + removed.len() <= MAX_HELD_DELETIONS;
        if now < self.held_until && !removed.is_empty() && has_capacity() {
            self.held.insert(watcher.clone(), std::mem::take(&mut removed));
        }
        let initializing = self.watchers.get(&watcher).is_some_and(|watcher| watcher.initializing);
        if initializing || !added.is_empty() || !removed.is_empty() {
            self.syncs.insert(watcher, PendingSync { due: now + SYNC_DELAY, initializing, added, removed });
        }
        if is_at_limit { WatchStatus::AtMatchLimit } else { WatchStatus::Active }
    }

    /// Builds the messages for the part of a difference that still holds. Deletions are repeated as separate
    /// messages, because nacos-client 3.2.1 ignores them in a sync.
    fn sync_messages(
        &mut self,
        watcher: &WatcherId,
        sync: PendingSync,
        exists: &impl Fn(&str) -> bool,
    ) -> Vec<OutgoingMessage> {
        let (id, text) = watcher;
        let added = sync.added.iter().filter(|key| exists(key)).map(|key| sync_entry(key, ADD));
        let removed: Vec<&String> = sync.removed.iter().filter(|key| !exists(key)).collect();
        let contexts: Vec<SyncEntry> =
            added.chain(removed.iter().map(|key| sync_entry(key, DELETE))).collect();
        let batches = SyncMessage::batches(text, sync.initializing, &contexts, SYNC_BATCH_SIZE);
        if let Some(watcher) = self.watchers.get_mut(watcher) {
            watcher.unacknowledged = batches.len();
        }
        let batches = batches.into_iter().map(WatchMessage::Sync);
        let finish = (sync.initializing && contexts.is_empty()).then(|| finish_message(text));
        let deletions = removed.iter().map(|key| WatchMessage::Change {
            sync_type: CHANGED,
            service_key: (*key).clone(),
            changed_type: DELETE,
        });
        batches.chain(finish).chain(deletions).map(|message| (id.clone(), Arc::new(message))).collect()
    }

    fn schedule(&mut self, due: Millis, id: &ArcStr, message: Arc<WatchMessage>) {
        self.serial += 1;
        self.timers.insert((due, self.serial), (id.clone(), message));
    }

    /// Ends one watch of a connection.
    pub(super) fn cancel(&mut self, id: &ArcStr, pattern: &str) {
        let is_cancelled =
            |(connection, watched): &(ArcStr, ArcStr)| connection == id && &**watched == pattern;
        self.watchers.retain(|key, _| !is_cancelled(key));
        self.syncs.retain(|key, _| !is_cancelled(key));
        self.held.retain(|key, _| !is_cancelled(key));
        self.timers.retain(|_, (connection, message)| {
            connection != id || message.pattern().is_none_or(|text| &**text != pattern)
        });
        self.drop_unused();
    }

    /// Removes all watches of a connection.
    pub(super) fn remove_connection(&mut self, id: &ArcStr) {
        self.watchers.retain(|(connection, _), _| connection != id);
        self.syncs.retain(|(connection, _), _| connection != id);
        self.held.retain(|(connection, _), _| connection != id);
        self.timers.retain(|_, (connection, _)| connection != id);
        self.drop_unused();
    }

    fn drop_unused(&mut self) {
        let used: BTreeSet<&ArcStr> = self.watchers.keys().map(|(_, pattern)| pattern).collect();
        self.patterns.retain(|text, _| used.contains(text));
    }

    /// Returns the notifications for a service that got its first instance or lost its last.
    pub(super) fn changed(&self, service: &ServiceKey, added: bool) -> Vec<OutgoingMessage> {
        let matching: BTreeSet<&ArcStr> = self
            .patterns
            .values()
            .map(|owned| &owned.pattern)
            .filter(|pattern| pattern_matches(pattern, service))
            .map(FuzzyPattern::text)
            .collect();
        if matching.is_empty() {
            return Vec::new();
        }
        let connections: BTreeSet<&ArcStr> =
            self.watchers.keys().filter(|(_, p)| matching.contains(p)).map(|(id, _)| id).collect();
        let changed_type = if added { ADD } else { DELETE };
        let message =
            WatchMessage::Change { sync_type: CHANGED, service_key: service_key(service), changed_type };
        let message = Arc::new(message);
        connections.into_iter().map(|id| (id.clone(), message.clone())).collect()
    }

    /// Records an acknowledgement. The last one of an initial sync schedules the finish message.
    pub(super) fn acknowledged(&mut self, now: Millis, id: &ArcStr, message: &WatchMessage) {
        let Some(pattern) = message.pattern() else { return };
        let Some(watcher) = self.watchers.get_mut(&(id.clone(), pattern.clone())) else { return };
        if message.is_finish() {
            watcher.initializing = false;
            return;
        }
        watcher.unacknowledged = watcher.unacknowledged.saturating_sub(1);
        if watcher.unacknowledged == 0 && watcher.initializing {
            let message = Arc::new(finish_message(pattern));
            self.schedule(now + FINISH_DELAY, id, message);
        }
    }

    /// Schedules a retry, if the watch still exists.
    pub(super) fn failed(&mut self, now: Millis, id: &ArcStr, message: Arc<WatchMessage>) {
        let is_watched = match message.pattern() {
            Some(pattern) => self.watchers.contains_key(&(id.clone(), pattern.clone())),
            None => self.watchers.keys().any(|(connection, _)| connection == id),
        };
        if is_watched {
            self.schedule(now + RETRY_DELAY, id, message);
        }
    }

    /// Returns when the next message is due.
    pub(super) fn next_deadline(&self) -> Option<Millis> {
        let held = (!self.held.is_empty()).then_some(self.held_until);
        let syncs = self.syncs.values().map(|sync| sync.due).min();
        self.timers.keys().next().map(|(due, _)| *due).into_iter().chain(held).chain(syncs).min()
    }

    /// Removes and returns the messages that are due. Entries that `exists` shows to be outdated are dropped;
    /// their change has been notified separately.
    pub(super) fn due(&mut self, now: Millis, exists: impl Fn(&str) -> bool) -> Vec<OutgoingMessage> {
        let later = self.timers.split_off(&(now + Millis(1), 0));
        let retries = std::mem::replace(&mut self.timers, later).into_values();
        let mut due: Vec<OutgoingMessage> =
            retries.filter(|(_, message)| message.is_current(&exists)).collect();
        let syncs: Vec<_> = self.syncs.extract_if(.., |_, sync| sync.due <= now).collect();
        for (watcher, sync) in syncs {
            due.extend(self.sync_messages(&watcher, sync, &exists));
        }
        if now >= self.held_until {
            for (watcher, removed) in std::mem::take(&mut self.held) {
                let sync = PendingSync { due: now, initializing: false, added: Vec::new(), removed };
                due.extend(self.sync_messages(&watcher, sync, &exists));
            }
        }
        due
    }
}

fn pattern_matches(pattern: &FuzzyPattern, service: &ServiceKey) -> bool {
    pattern.matches(service.namespace(), service.group(), service.name())
}

fn sync_entry(key: &str, changed_type: &'static str) -> SyncEntry {
    SyncEntry { service_key: key.to_owned(), changed_type }
}

fn finish_message(pattern: &ArcStr) -> WatchMessage {
    WatchMessage::Sync(SyncMessage::finish(pattern, 1))
}

#[cfg(test)]
mod tests;
