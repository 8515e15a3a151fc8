//! `ConfigFuzzyWatchRequest` of 3.x clients: notifications when configurations that match a pattern are
//! created or deleted.
//!
//! Source: Nacos `ConfigFuzzyWatchContextService`, `ConfigFuzzyWatchSyncNotifier`.

use super::{Listeners, TRIES, invalid};
use crate::Index;
use arcstr::ArcStr;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_base::clock::Clock;
use muster_core::Millis;
use muster_core::access::Thing;
use muster_core::config::ConfigKey;
use muster_core::fuzzy::Pattern;
use muster_protocols::grpc::{
    Ask, Connection, Empty, Failure, Outcome, Question, Refusal, asked, codes, lenient,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Distinct patterns on one node.
const MAX_NODE_PATTERNS: usize = 2_000;
/// Patterns that one caller may add to them. Source: Nacos `nacos.config.fuzzy.watch.max.pattern.count`.
const MOST_PATTERNS: usize = 20;
/// Maximum number of matches per pattern. Source: Nacos
/// `nacos.config.fuzzy.watch.max.pattern.match.config.count`.
const MOST_MATCHES: usize = 500;
/// Configurations in one message. Source: Nacos `nacos.config.push.batchSize`.
const BATCH: usize = 20;
/// Maximum length of an invalid pattern quoted in an error.
const SHOWN: usize = 256;

const ADDED: &str = "ADD_CONFIG";
const CHANGED: &str = "CONFIG_CHANGED";
const DELETED: &str = "DELETE_CONFIG";
const INIT: &str = "FUZZY_WATCH_INIT_NOTIFY";
const DIFF: &str = "FUZZY_WATCH_DIFF_SYNC_NOTIFY";
const FINISH: &str = "FINISH_FUZZY_WATCH_INIT_NOTIFY";

/// `ConfigFuzzyWatchRequest`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct WatchRequest {
    #[serde(deserialize_with = "lenient::text")]
    group_key_pattern: String,
    /// The keys that the client already has.
    received_group_keys: Option<BTreeSet<String>>,
    #[serde(deserialize_with = "lenient::text")]
    watch_type: String,
    #[serde(deserialize_with = "lenient::flag")]
    initializing: bool,
}

/// Watched patterns and their connections.
pub(super) struct Watches {
    patterns: Mutex<HashMap<ArcStr, Watched>>,
    clock: Clock,
}

struct Watched {
    pattern: Pattern,
    /// The user or key that added it, or the address if there was no login.
    caller: Box<str>,
    by: HashMap<ArcStr, Weak<Connection>>,
}

impl Watches {
    /// Creates the registry and subscribes it to creations and deletions in `index`.
    pub(super) fn of(index: &Index, clock: &Clock) -> Arc<Self> {
        let watches = Arc::new(Self { patterns: Mutex::default(), clock: clock.clone() });
        let told = Arc::clone(&watches);
        index.on_appearance(move |key, is_there| told.appeared(key, is_there));
        watches
    }

    fn patterns(&self) -> MutexGuard<'_, HashMap<ArcStr, Watched>> {
        self.patterns.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a watch. Returns `false` if there are too many patterns.
    fn add(&self, pattern: &Pattern, caller: &str, connection: &Arc<Connection>) -> bool {
        let mut patterns = self.patterns();
        let own = || patterns.values().filter(|watched| *watched.caller == *caller).count();
        if !patterns.contains_key(pattern.text())
            && (patterns.len() >= MAX_NODE_PATTERNS || own() >= MOST_PATTERNS)
        {
            return false;
        }
        let new = || Watched { pattern: pattern.clone(), caller: caller.into(), by: HashMap::new() };
        let watched = patterns.entry(pattern.text().clone()).or_insert_with(new);
        watched.by.insert(connection.id.clone(), Arc::downgrade(connection));
        true
    }

    fn cancel(&self, pattern: &str, id: &ArcStr) {
        self.patterns().retain(|text, watched| {
            if &**text == pattern {
                watched.by.remove(id);
            }
            !watched.by.is_empty()
        });
    }

    /// Removes all watches of a closed connection.
    pub(super) fn forget(&self, id: &ArcStr) {
        self.patterns().retain(|_, watched| {
            watched.by.remove(id);
            !watched.by.is_empty()
        });
    }

    /// Notifies each connection once, however many of its patterns match.
    fn appeared(&self, key: &ConfigKey, is_there: bool) {
        let patterns = self.patterns();
        let matching = patterns.values().filter(|watched| fits(&watched.pattern, key));
        let told: HashMap<&ArcStr, &Weak<Connection>> = matching.flat_map(|watched| &watched.by).collect();
        if told.is_empty() {
            return;
        }
        let change_type = if is_there { CHANGED } else { DELETED };
        let message = Arc::new(Message::Change { group_key: key.group_key(key.namespace()), change_type });
        for connection in
            told.values().filter_map(|connection| connection.upgrade()).filter(|to| to.may_hear_of(key))
        {
            self.tell(&connection, message.clone(), None);
        }
    }

    fn tell(&self, connection: &Arc<Connection>, message: Arc<Message>, open: Option<Arc<Open>>) {
        let telling = Telling { message, open, tries: 1, clock: self.clock.clone() };
        connection.ask(self.clock.now(), Arc::new(telling));
    }

    /// Sends the difference to the client's known keys. Holds the lock, so that concurrent changes are sent
    /// afterwards.
    fn sync(
        &self,
        connection: &Arc<Connection>,
        pattern: &Pattern,
        initializing: bool,
        (index, added, gone): (&Index, Vec<ConfigKey>, Vec<ConfigKey>),
    ) {
        let _patterns = self.patterns();
        let context = |key: &ConfigKey, changed_type| Context {
            group_key: key.group_key(key.namespace()),
            changed_type,
        };
        let added = added.iter().filter(|key| index.has(key)).map(|key| context(key, ADDED));
        let gone = gone.iter().filter(|key| !index.has(key)).map(|key| context(key, DELETED));
        let contexts: Vec<Context> = added.chain(gone).collect();
        let total_batch = contexts.len().div_ceil(BATCH);
        let finish = initializing.then(|| Arc::new(Message::sync(pattern, FINISH, Vec::new(), (0, 0))));
        let open = Arc::new(Open { batches: AtomicUsize::new(total_batch), finish });
        let sync_type = if initializing { INIT } else { DIFF };
        for (at, batch) in contexts.chunks(BATCH).enumerate() {
            let message = Message::sync(pattern, sync_type, batch.to_vec(), (total_batch, at + 1));
            self.tell(connection, Arc::new(message), Some(open.clone()));
        }
        if let (0, Some(finish)) = (total_batch, &open.finish) {
            self.tell(connection, finish.clone(), None);
        }
    }
}

fn fits(pattern: &Pattern, key: &ConfigKey) -> bool {
    pattern.matches(key.namespace(), key.group(), key.data_id())
}

/// The number of unacknowledged sync batches, and the message to send after the last one.
#[derive(Debug)]
struct Open {
    batches: AtomicUsize,
    finish: Option<Arc<Message>>,
}

/// A message to a watcher.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Message {
    /// `ConfigFuzzyWatchSyncRequest`
    #[serde(rename_all = "camelCase")]
    Sync {
        group_key_pattern: ArcStr,
        contexts: Vec<Context>,
        sync_type: &'static str,
        total_batch: usize,
        /// Starts at 1.
        current_batch: usize,
    },
    /// `ConfigFuzzyWatchChangeNotifyRequest`
    #[serde(rename_all = "camelCase")]
    Change { group_key: String, change_type: &'static str },
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Context {
    group_key: String,
    changed_type: &'static str,
}

impl Message {
    fn sync(
        pattern: &Pattern,
        sync_type: &'static str,
        contexts: Vec<Context>,
        (total_batch, current_batch): (usize, usize),
    ) -> Self {
        Self::Sync {
            group_key_pattern: pattern.text().clone(),
            contexts,
            sync_type,
            total_batch,
            current_batch,
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::Sync { .. } => "ConfigFuzzyWatchSyncRequest",
            Self::Change { .. } => "ConfigFuzzyWatchChangeNotifyRequest",
        }
    }
}

/// A pending message to one client.
#[derive(Clone)]
struct Telling {
    message: Arc<Message>,
    open: Option<Arc<Open>>,
    tries: u8,
    clock: Clock,
}

impl std::fmt::Debug for Telling {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.message.fmt(f)
    }
}

impl Question for Telling {
    fn framed(&self, id: u64, _: &Connection) -> (Bytes, Bytes) {
        (asked(self.message.kind(), "config", id, &*self.message), Bytes::new())
    }

    fn taken(&self, by: &Arc<Connection>, _: Millis) {
        let Some(open) = &self.open else { return };
        if let (1, Some(finish)) = (open.batches.fetch_sub(1, Ordering::AcqRel), &open.finish) {
            let telling = Self { message: finish.clone(), open: None, tries: 1, clock: self.clock.clone() };
            by.ask(self.clock.now(), Arc::new(telling));
        }
    }

    /// Retries until the attempt limit is reached. The client later requests the difference itself.
    fn not_taken<'a>(self: Arc<Self>, by: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        if self.tries < TRIES {
            by.ask(self.clock.now(), Arc::new(Self { tries: self.tries + 1, ..Self::clone(&self) }));
        }
        Box::pin(std::future::ready(()))
    }
}

pub(super) async fn watch(ask: &Ask<'_, Listeners>, request: WatchRequest) -> Outcome {
    let (watches, connection, index) = (&ask.app.watches, ask.connection, ask.app.configs.index());
    let text = request.group_key_pattern.as_str();
    if request.watch_type == "CANCEL_WATCH" {
        watches.cancel(text, &connection.id);
        return Ok(ask.reply(Empty {}));
    }
    let wrong = || {
        let text = text.chars().take(SHOWN).collect::<String>();
        Refusal::Own(invalid(format!("invalid pattern {text}: expected namespace>>group>>dataId")))
    };
    let over = |error_code, message: &str| {
        Refusal::Own(Failure { result_code: codes::FAIL, error_code, message: message.into() })
    };
    let pattern = Pattern::parse(text).ok_or_else(wrong)?;
    ask.allow(pattern.place(Thing::Configs))?;
    if !watches.add(&pattern, ask.who.name().unwrap_or(&connection.ip), connection) {
        return Err(over(50310, "fuzzy watch pattern over limit"));
    }
    // Search after adding the watch, so that no change is missed.
    let matches: BTreeSet<ConfigKey> = index
        .some(pattern.place(Thing::Configs).namespace, MOST_MATCHES, |key| fits(&pattern, key))
        .into_iter()
        .collect();
    let is_full = matches.len() >= MOST_MATCHES;
    let received = request.received_group_keys.unwrap_or_default();
    let received: BTreeSet<ConfigKey> =
        received.iter().take(MOST_MATCHES).filter_map(|key| ConfigKey::of_group_key(key)).collect();
    let added = matches.difference(&received).cloned().collect();
    // At the limit, a deleted configuration cannot be distinguished from one that was cut off.
    let gone = received.difference(&matches).filter(|key| !is_full && fits(&pattern, key)).cloned().collect();
    watches.sync(connection, &pattern, request.initializing, (index, added, gone));
    if connection.is_over() {
        // The connection closed meanwhile, possibly before the watch was added, so clean up again.
        watches.forget(&connection.id);
    }
    if is_full {
        return Err(over(50311, "fuzzy watch pattern matched count over limit"));
    }
    Ok(ask.reply(Empty {}))
}
