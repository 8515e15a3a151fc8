//! Copies of the other members' backlogs, and the messages that maintain them.
//!
//! An update states which events the sender holds and carries those that the receiver lacks, so a lost one is
//! made good by the next.

use super::backlog::{Backlog, Entry};
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_wasm::HookEvent;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// Size of the events in one update, which shares its connection with Raft's heartbeats.
const MAX_UPDATE_BYTES: usize = 256 << 10;

/// The request that accompanies an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Intent {
    /// Keep a copy.
    Mirror,
    /// Deliver these events in its place.
    HandOver,
    /// Count it out: it is stopping, and has handed over everything.
    Leave,
}

/// The state of a member's backlog.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct QueueUpdate {
    pub(crate) hook: String,
    pub(super) from: NodeId,
    /// Identifies the sender's queue, whose numbers begin at zero.
    pub(super) run: u64,
    /// Orders the updates of a run.
    pub(super) serial: u64,
    pub(super) intent: Intent,
    /// The version of the backlog.
    pub(super) version: u64,
    #[serde(flatten)]
    pub(super) content: UpdateContent,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct UpdateContent {
    /// The numbers of all events in the backlog, ascending.
    held: Vec<Range<u64>>,
    /// `entries` has all events with these numbers.
    pub(super) numbers: Range<u64>,
    entries: Vec<Entry>,
}

/// The response to a [`QueueUpdate`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct UpdateReply {
    /// The receiver has seen the events with lower numbers.
    pub(super) next: u64,
    /// Events that the receiver has queued itself, and that the sender is to drop.
    pub(super) duplicates: Vec<u64>,
    /// Whether the receiver has taken over the events below `next`.
    pub(super) is_adopted: bool,
    /// In the receiver's backlog, the duplicates and the adopted events have lower numbers.
    #[serde(default)]
    pub(super) backlog_end: u64,
}

impl UpdateContent {
    /// Describes `backlog` with as many of the events with these numbers as fit.
    pub(super) fn new(backlog: &Backlog, mut numbers: Range<u64>) -> Self {
        let mut all: Vec<&Entry> = backlog.entries().collect();
        all.sort_by_key(|entry| entry.number);
        let runs = all.chunk_by(|a, b| a.number + 1 == b.number);
        let held = runs.filter_map(|run| Some(run.first()?.number..run.last()?.number + 1)).collect();
        all.retain(|entry| numbers.contains(&entry.number));
        let mut entries = Vec::new();
        let mut bytes = 0;
        for entry in all {
            if bytes >= MAX_UPDATE_BYTES {
                numbers.end = entry.number;
                break;
            }
            let fields = entry.event.fields.iter().map(|(key, value)| key.len() + value.len());
            bytes += entry.event.summary.len() + fields.sum::<usize>();
            entries.push(entry.clone());
        }
        Self { held, numbers, entries }
    }

    fn holds(&self, number: u64) -> bool {
        let index = self.held.partition_point(|range| range.end <= number);
        self.held.get(index).is_some_and(|range| range.contains(&number))
    }
}

/// A copy of another member's backlog.
#[derive(Debug, Default)]
pub(super) struct Mirror {
    pub(super) run: u64,
    serial: u64,
    next: u64,
    events: BTreeMap<u64, Arc<HookEvent>>,
}

impl Mirror {
    pub(super) fn new(run: u64) -> Self {
        Self { run, ..Self::default() }
    }

    pub(super) const fn next(&self) -> u64 {
        self.next
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &str> {
        self.events.values().map(|event| event.id.as_str())
    }

    pub(super) fn has_event_before(&self, date: Millis) -> bool {
        self.events.values().any(|event| event.time_ms < date.0)
    }

    /// Returns the events of `update` that are new here, or `None` if it is outdated or leaves a gap.
    pub(super) fn news<'a>(&self, update: &'a QueueUpdate) -> Option<&'a [Entry]> {
        let UpdateContent { numbers, entries, .. } = &update.content;
        let is_usable = update.serial > self.serial && numbers.start <= self.next;
        is_usable.then(|| &entries[entries.partition_point(|entry| entry.number < self.next)..])
    }

    /// Applies an update with its [`news`](Self::news), and keeps at most `limit` events.
    pub(super) fn apply(&mut self, update: &QueueUpdate, news: &[Entry], limit: usize) {
        self.serial = update.serial;
        self.next = self.next.max(update.content.numbers.end);
        self.events.extend(news.iter().map(|entry| (entry.number, entry.event.clone())));
        self.events.retain(|number, _| update.content.holds(*number));
        while self.events.len() > limit {
            self.events.pop_first();
        }
    }

    /// Returns whether this has every event that the sender of `update` holds and has sent.
    pub(super) fn is_complete(&self, update: &QueueUpdate) -> bool {
        let mut sent = update.content.held.iter().flat_map(|range| range.start..range.end.min(self.next));
        sent.all(|number| self.events.contains_key(&number))
    }

    pub(super) fn forget(&mut self, numbers: &[u64]) {
        numbers.iter().for_each(|number| _ = self.events.remove(number));
    }

    /// Removes the events, oldest first.
    pub(super) fn take_events(&mut self) -> Vec<Arc<HookEvent>> {
        let mut events: Vec<_> = std::mem::take(&mut self.events).into_values().collect();
        events.sort_by_key(|event| event.time_ms);
        events
    }
}
