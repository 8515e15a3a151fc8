//! `ConfigFuzzyWatchRequest` of 3.x clients: notifications when configurations that match a pattern are
//! created or deleted.
//!
//! Source: Nacos `ConfigFuzzyWatchContextService`, `ConfigFuzzyWatchSyncNotifier`.

use super::{ConfigGrpcService, MAX_NOTIFY_ATTEMPTS, invalid};
use crate::ConfigIndex;
use arcstr::ArcStr;
use futures_util::future::BoxFuture;
use muster_base::clock::Clock;
use muster_core::Millis;
use muster_core::access::ResourceKind;
use muster_core::config::ConfigKey;
use muster_core::model::fuzzy::FuzzyPattern;
use muster_protocols::grpc::fuzzy::{SyncMessage, WatchRequest, too_many_matches, too_many_patterns};
use muster_protocols::grpc::{
    Connection, EmptyBody, EncodedMessage, GrpcContext, GrpcResult, HandlerError, ServerRequest,
    encode_server_request,
};
use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

/// Maximum number of distinct patterns on one node.
const MAX_NODE_PATTERNS: usize = 2_000;
/// Maximum number of patterns that one caller may add. Source: Nacos
/// `nacos.config.fuzzy.watch.max.pattern.count`.
const MAX_CALLER_PATTERNS: usize = 20;
/// Maximum number of matches per pattern. Source: Nacos
/// `nacos.config.fuzzy.watch.max.pattern.match.config.count`.
const MAX_MATCHES: usize = 500;
/// Maximum number of configurations in one message. Source: Nacos `nacos.config.push.batchSize`.
const SYNC_BATCH_SIZE: usize = 20;

const ADDED: &str = "ADD_CONFIG";
const CHANGED: &str = "CONFIG_CHANGED";
const DELETED: &str = "DELETE_CONFIG";

/// Watched patterns and their connections.
pub(super) struct FuzzyWatches {
    patterns: Mutex<HashMap<ArcStr, WatchedPattern>>,
    clock: Clock,
}

struct WatchedPattern {
    pattern: FuzzyPattern,
    /// The user or key that added it, or the address if there was no login.
    caller: Box<str>,
    connections: HashMap<ArcStr, Weak<Connection>>,
}

impl FuzzyWatches {
    /// Creates the registry and subscribes it to creations and deletions in `index`.
    pub(super) fn new(index: &ConfigIndex, clock: &Clock) -> Arc<Self> {
        let watches = Arc::new(Self { patterns: Mutex::default(), clock: clock.clone() });
        let observer = Arc::clone(&watches);
        index.on_existence_change(move |key, exists| observer.existence_changed(key, exists));
        watches
    }

    fn patterns(&self) -> MutexGuard<'_, HashMap<ArcStr, WatchedPattern>> {
        self.patterns.lock()
    }

    /// Adds a watch. Returns `false` if there are too many patterns.
    fn add(&self, pattern: &FuzzyPattern, caller: &str, connection: &Arc<Connection>) -> bool {
        let mut patterns = self.patterns();
        let caller_patterns = || patterns.values().filter(|watched| *watched.caller == *caller).count();
        if !patterns.contains_key(pattern.text())
            && (patterns.len() >= MAX_NODE_PATTERNS || caller_patterns() >= MAX_CALLER_PATTERNS)
        {
            return false;
        }
        let new = || WatchedPattern {
            pattern: pattern.clone(),
            caller: caller.into(),
            connections: HashMap::new(),
        };
        let watched = patterns.entry(pattern.text().clone()).or_insert_with(new);
        watched.connections.insert(connection.id.clone(), Arc::downgrade(connection));
        true
    }

    fn cancel(&self, pattern: &str, id: &ArcStr) {
        self.patterns().retain(|text, watched| {
            if &**text == pattern {
                watched.connections.remove(id);
            }
            !watched.connections.is_empty()
        });
    }

    /// Returns the patterns that a connection watches.
    pub(super) fn patterns_of(&self, id: &ArcStr) -> Vec<FuzzyPattern> {
        let patterns = self.patterns();
        let own = patterns.values().filter(|watched| watched.connections.contains_key(id));
        own.map(|watched| watched.pattern.clone()).collect()
    }

    /// Removes all watches of a closed connection.
    pub(super) fn remove_connection(&self, id: &ArcStr) {
        self.patterns().retain(|_, watched| {
            watched.connections.remove(id);
            !watched.connections.is_empty()
        });
    }

    /// Notifies each connection once, however many of its patterns match.
    fn existence_changed(&self, key: &ConfigKey, exists: bool) {
        let patterns = self.patterns();
        let matching = patterns.values().filter(|watched| matches_key(&watched.pattern, key));
        let recipients: HashMap<&ArcStr, &Weak<Connection>> =
            matching.flat_map(|watched| &watched.connections).collect();
        if recipients.is_empty() {
            return;
        }
        let change_type = if exists { CHANGED } else { DELETED };
        let message =
            Arc::new(ConfigWatchMessage::Change { group_key: key.group_key(key.namespace()), change_type });
        for connection in recipients
            .values()
            .filter_map(|connection| connection.upgrade())
            .filter(|recipient| recipient.may_read(key))
        {
            self.notify(&connection, message.clone(), None);
        }
    }

    fn notify(
        &self,
        connection: &Arc<Connection>,
        message: Arc<ConfigWatchMessage>,
        progress: Option<Arc<SyncProgress>>,
    ) {
        let notification = WatchNotification { message, progress, attempts: 1, clock: self.clock.clone() };
        connection.send_request(self.clock.now(), Arc::new(notification));
    }

    /// Sends the difference to the client's known keys. Holds the lock, so that concurrent changes are sent
    /// afterwards.
    fn sync(
        &self,
        connection: &Arc<Connection>,
        pattern: &FuzzyPattern,
        initializing: bool,
        (index, added, removed): (&ConfigIndex, Vec<ConfigKey>, Vec<ConfigKey>),
    ) {
        let _patterns = self.patterns();
        let context = |key: &ConfigKey, changed_type| SyncContext {
            group_key: key.group_key(key.namespace()),
            changed_type,
        };
        let added = added.iter().filter(|key| index.has_formal(key)).map(|key| context(key, ADDED));
        let removed = removed.iter().filter(|key| !index.has_formal(key)).map(|key| context(key, DELETED));
        let contexts: Vec<SyncContext> = added.chain(removed).collect();
        let batches = SyncMessage::batches(pattern.text(), initializing, &contexts, SYNC_BATCH_SIZE);
        let total_batch = batches.len();
        let finish =
            initializing.then(|| Arc::new(ConfigWatchMessage::Sync(SyncMessage::finish(pattern.text(), 0))));
        let progress = Arc::new(SyncProgress { batches: AtomicUsize::new(total_batch), finish });
        for batch in batches {
            self.notify(connection, Arc::new(ConfigWatchMessage::Sync(batch)), Some(progress.clone()));
        }
        if let (0, Some(finish)) = (total_batch, &progress.finish) {
            self.notify(connection, finish.clone(), None);
        }
    }
}

fn matches_key(pattern: &FuzzyPattern, key: &ConfigKey) -> bool {
    pattern.matches(key.namespace(), key.group(), key.data_id())
}

/// The number of unacknowledged sync batches, and the message to send after the last one.
#[derive(Debug)]
struct SyncProgress {
    batches: AtomicUsize,
    finish: Option<Arc<ConfigWatchMessage>>,
}

/// A message to a watcher.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum ConfigWatchMessage {
    /// `ConfigFuzzyWatchSyncRequest`
    Sync(SyncMessage<SyncContext>),
    /// `ConfigFuzzyWatchChangeNotifyRequest`
    #[serde(rename_all = "camelCase")]
    Change { group_key: String, change_type: &'static str },
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SyncContext {
    group_key: String,
    changed_type: &'static str,
}

impl ConfigWatchMessage {
    fn kind(&self) -> &'static str {
        match self {
            Self::Sync(_) => "ConfigFuzzyWatchSyncRequest",
            Self::Change { .. } => "ConfigFuzzyWatchChangeNotifyRequest",
        }
    }
}

/// A pending message to one client.
#[derive(Clone)]
struct WatchNotification {
    message: Arc<ConfigWatchMessage>,
    progress: Option<Arc<SyncProgress>>,
    attempts: u8,
    clock: Clock,
}

impl std::fmt::Debug for WatchNotification {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.message.fmt(f)
    }
}

impl ServerRequest for WatchNotification {
    fn encode(&self, id: u64, _: &Connection) -> EncodedMessage {
        encode_server_request(self.message.kind(), "config", id, &*self.message).into()
    }

    fn on_ack(&self, connection: &Arc<Connection>, _: Millis) {
        let Some(progress) = &self.progress else { return };
        if let (1, Some(finish)) = (progress.batches.fetch_sub(1, Ordering::AcqRel), &progress.finish) {
            let notification =
                Self { message: finish.clone(), progress: None, attempts: 1, clock: self.clock.clone() };
            connection.send_request(self.clock.now(), Arc::new(notification));
        }
    }

    /// Retries until the attempt limit is reached. The client later requests the difference itself.
    fn on_failure<'a>(self: Arc<Self>, connection: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        if self.attempts < MAX_NOTIFY_ATTEMPTS {
            connection.send_request(
                self.clock.now(),
                Arc::new(Self { attempts: self.attempts + 1, ..Self::clone(&self) }),
            );
        }
        Box::pin(std::future::ready(()))
    }
}

pub(super) async fn watch(ctx: &GrpcContext<'_, ConfigGrpcService>, request: WatchRequest) -> GrpcResult {
    let watches = &ctx.app.watches;
    let connection = ctx.connection;
    let index = ctx.app.configs.index();
    let text = request.group_key_pattern.as_str();
    if request.is_cancellation() {
        watches.cancel(text, &connection.id);
        return Ok(ctx.reply(EmptyBody {}));
    }
    let invalid_pattern = || {
        let text = request.quoted_pattern();
        HandlerError::Typed(invalid(format!("invalid pattern {text}: expected namespace>>group>>dataId")))
    };
    let pattern = FuzzyPattern::parse(text).ok_or_else(invalid_pattern)?;
    ctx.authorize(pattern.resource(ResourceKind::Configs))?;
    // A member that is behind would report the newest configurations as deleted. SDKs repeat a failed watch.
    if request.received_group_keys.as_ref().is_some_and(|keys| !keys.is_empty()) {
        ctx.app.ensure_caught_up_with(connection).await?;
    }
    if !watches.add(&pattern, ctx.principal.name().unwrap_or(&connection.ip), connection) {
        return Err(too_many_patterns());
    }
    // Search after adding the watch, so that no change is missed.
    let matches = index.find_keys(pattern.namespace(), MAX_MATCHES, |key| matches_key(&pattern, key));
    let matches: BTreeSet<ConfigKey> = matches.into_iter().collect();
    let is_full = matches.len() >= MAX_MATCHES;
    let received = request.received_group_keys.unwrap_or_default();
    let received: BTreeSet<ConfigKey> =
        received.iter().take(MAX_MATCHES).filter_map(|key| ConfigKey::from_group_key(key)).collect();
    let added = matches.difference(&received).cloned().collect();
    // At the limit, a deleted configuration cannot be distinguished from one that was cut off.
    let removed =
        received.difference(&matches).filter(|key| !is_full && matches_key(&pattern, key)).cloned().collect();
    watches.sync(connection, &pattern, request.initializing, (index, added, removed));
    if connection.is_closed() {
        // The connection closed meanwhile, possibly before the watch was added, so clean up again.
        watches.remove_connection(&connection.id);
    }
    if is_full {
        return Err(too_many_matches());
    }
    Ok(ctx.reply(EmptyBody {}))
}
